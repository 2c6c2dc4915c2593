//! The protocols that a node can run, by name. Each has a module here with the details that the shell needs, and an
//! entry below.

mod chubby;
mod commit;
mod gossip;
mod parallel_raft;
mod paxos;
mod pbft;
mod quorum;
mod raft;
mod zab;

use splitbrain_chubby::Chubby;
use splitbrain_commit::{ThreePhase, TwoPhase};
use splitbrain_consensus::options::Configurable;
use splitbrain_consensus::sim::Simulated;
use splitbrain_consensus::{Protocol, Setup, Time, UnknownMutant};
use splitbrain_gossip::Gossip;
use splitbrain_parallel_raft::ParallelRaft;
use splitbrain_paxos::Paxos;
use splitbrain_pbft::Pbft;
use splitbrain_quorum::{Quorum, Waro};
use splitbrain_raft::Raft;
use splitbrain_service::wire::Era;
use splitbrain_zab::Zab;

use crate::args::NodeArgs;
use crate::serve::{self, NodeError};
use crate::services;

/// Chooses one of several values.
pub type Pick<'a> = &'a mut dyn FnMut(&[u64]) -> u64;

/// The details of a protocol that hosts need beyond the contract.
pub trait Hosted: Protocol<Options: Configurable> {
    /// The read mode of a client that names none.
    const DEFAULT_READ_MODE: Self::ReadMode;

    /// Whether a connection is a session, whose requests take effect in the order in which they were sent. Each is
    /// passed to the core after the previous one has completed.
    const HAS_SESSIONS: bool;

    /// The number of connections to each peer. A lost or delayed packet blocks only its own connection, so
    /// with several, messages can be reordered. Not every protocol benefits from that.
    const CONNECTIONS: usize = 1;

    /// The protocol's word for [`splitbrain_consensus::Status::term`], with its number.
    const ERA: fn(u64) -> Era;

    /// The settings before the command line changes them.
    fn default_options() -> Self::Options {
        Self::Options::default()
    }

    /// Parses the protocol's settings from the command line: a mutant, and `key=value` pairs.
    ///
    /// # Errors
    /// A sentence for the user that names what is unknown and lists what is known.
    fn options(mutant: Option<&str>, pairs: &[(String, String)]) -> Result<Self::Options, String> {
        let mut options = Self::default_options();
        if let Some(name) = mutant
            && let Err(mut known) = options.enable_mutant(name)
        {
            known.extend(splitbrain_service::MUTANTS.iter().map(|info| info.name));
            return Err(format!("unknown mutant `{name}`; known: {}.", known.join(", ")));
        }
        for (name, value) in pairs {
            options
                .configure(name, value)
                .map_err(|error| format!("{error}."))?;
        }
        Ok(options)
    }

    /// Starts a core with a mutant of the benchmark for `splitbrain hunt`.
    ///
    /// # Errors
    /// If the benchmark has no mutant of this name for the protocol.
    fn start_benchmark(
        mutant: &str,
        _setup: Setup<Self::Options>,
        _records: Vec<Self::Record>,
        _now: Time,
    ) -> Result<Self, UnknownMutant> {
        Err(UnknownMutant(mutant.to_owned()))
    }

    /// Settings with which a simulated run of a few seconds, at the given rate of ops, reaches the states
    /// that take a real run minutes. The simulated clocks drift by up to `drift_ppm` parts per million.
    fn simulated_options(pick: Pick<'_>, rate: u32, drift_ppm: u64) -> Vec<(&'static str, u64)> {
        let _ = (pick, rate, drift_ppm);
        Vec::new()
    }
}

/// An operation that is generic over the protocol.
pub trait ForProtocol {
    /// The operation's result.
    type Output;
    /// Runs the operation with the protocol `P`.
    fn with<P: Hosted + Simulated + 'static>(self) -> Self::Output;
}

macro_rules! protocols {
    ($($name:literal => $protocol:ty,)*) => {
        const NAMES: &[&str] = &[$($name),*];

        /// Runs `what` with the protocol of this name. Returns `None` if there is no such protocol.
        pub fn with_protocol<F: ForProtocol>(name: &str, what: F) -> Option<F::Output> {
            match name {
                $($name => Some(what.with::<$protocol>()),)*
                _ => None,
            }
        }
    };
}

protocols! {
    "raft" => Raft,
    "paxos" => Paxos,
    "pbft" => Pbft,
    "parallel-raft" => ParallelRaft,
    "zab" => Zab,
    "gossip" => Gossip,
    "quorum" => Quorum,
    "waro" => Waro,
    "2pc" => TwoPhase,
    "3pc" => ThreePhase,
    "chubby" => Chubby,
}

/// Runs a node as this process.
struct Run<'a>(&'a NodeArgs);

impl ForProtocol for Run<'_> {
    type Output = Result<(), NodeError>;

    fn with<P: Hosted + Simulated + 'static>(self) -> Self::Output {
        serve::run::<P>(self.0)
    }
}

/// Runs a node of the protocol that the arguments name, or of a service with its own protocol, until the process
/// receives a termination signal.
///
/// # Errors
/// If the arguments are invalid, or the node cannot start or continue safely.
pub fn run_named(args: &NodeArgs) -> Result<(), NodeError> {
    let service = services::run_named(args);
    service
        .or_else(|| with_protocol(&args.protocol, Run(args)))
        .unwrap_or_else(|| {
            Err(NodeError::Configuration(format!(
                "Unknown protocol {:?}; known: {}.",
                args.protocol,
                [NAMES, services::NAMES].concat().join(", ")
            )))
        })
}
