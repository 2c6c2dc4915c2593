//! The replicated state and the client protocol. To the host, a service is only a state machine and a listener.

mod handle;
mod kv;
mod lines;
mod requester;
mod timers;
mod znodes;

use splitbrain_consensus::{MutantDescription, StateMachine, Time, UnknownMutant};
use splitbrain_kv::Kv;
use splitbrain_raft::Raft;
use splitbrain_zab::Zab;
use splitbrain_znodes::Znodes;
use tokio::net::TcpListener;

pub(crate) use handle::{NodeHandle, accept};
pub(crate) use lines::Lines;
pub(crate) use requester::{CoreReply, Payload, Requester};
pub(crate) use timers::{Timer, Timers};

use crate::args::NodeArgs;
use crate::protocols::Hosted;
use crate::serve::{NodeError, run_with};

/// A service on the protocol `P`.
pub(crate) trait Service<P: Hosted>: StateMachine + Send + 'static {
    /// Whether it ever has [timers](Self::timers).
    const HAS_TIMERS: bool;

    /// Serves clients forever.
    fn listen(clients: TcpListener, handle: NodeHandle) -> impl Future<Output = ()> + Send + 'static;

    /// Adds local information that the replicated state lacks, such as the time, to a client's command.
    fn complete(&mut self, command: Vec<u8>, now: Time) -> Vec<u8> {
        let _ = now;
        command
    }

    /// A digest of all applied commands, if the service has one for comparing replicas.
    fn digest(&self) -> Option<u64> {
        None
    }

    /// The commands to propose after a delay, unless the state changes first: the expiry of a lease or session.
    fn timers(&self) -> Vec<Timer> {
        Vec::new()
    }
}

/// The services that run on a protocol of their own choice, instead of [`Lines`] on any.
pub(crate) const NAMES: &[&str] = &["kv", "znodes"];

/// Runs a node of the service that the arguments name. Returns `None` if there is no such service.
pub(crate) fn run_named(args: &NodeArgs) -> Option<Result<(), NodeError>> {
    let name = args.mutant.as_deref();
    Some(match args.protocol.as_str() {
        "kv" => find_mutant(name, splitbrain_kv::MUTANTS)
            .and_then(|mutant| run_with::<Raft, _>(args, None, Kv::with(mutant))),
        "znodes" => find_mutant(name, splitbrain_znodes::MUTANTS)
            .and_then(|mutant| run_with::<Zab, _>(args, None, Znodes::with(mutant))),
        _ => return None,
    })
}

/// Finds a service's mutant by name.
fn find_mutant<M: Copy>(name: Option<&str>, known: &[MutantDescription<M>]) -> Result<Option<M>, NodeError> {
    let found = name.map(|name| MutantDescription::named(known, name)).transpose();
    found.map_err(|error: UnknownMutant| {
        let known: Vec<_> = known.iter().map(|info| info.name).collect();
        NodeError::Configuration(format!("{error}; known: {}.", known.join(", ")))
    })
}
