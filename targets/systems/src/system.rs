//! The [`System`] trait and the types that describe a system.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use splitbrain_consensus::{MutantDescription, NodeId};
use splitbrain_drivers::json_lines::JsonLines;
use splitbrain_drivers::{Action, Driver, Endpoint};

use crate::OfferedMode;
use crate::installation::Missing;
use crate::released::Released;

/// The client port of every node.
pub const CLIENT_PORT: u16 = 7000;
/// The peer port of every node.
pub const PEER_PORT: u16 = 7001;
/// The port of Maelstrom's services, which do not run on a node.
pub const SERVICES_PORT: u16 = 7002;

/// The workload that a system supports by default.
pub const REGISTER: &str = "register";

/// A system under test. This is only a description: it starts no processes and holds no connections.
///
/// The first four methods are required. Override [`properties`](Self::properties) for anything else that differs from
/// the defaults.
pub trait System: Send + Sync {
    /// Its name on the command line and in reports.
    fn name(&self) -> &'static str;

    /// A one-line description.
    fn summary(&self) -> &'static str;

    /// Its read modes, with the strongest claim first.
    fn read_modes(&self) -> &'static [ReadModeInfo];

    /// The command that runs one node in the foreground until SIGTERM.
    fn node_command(&self, spec: &NodeSpec<'_>) -> Command;

    /// Its driver, workloads and capabilities.
    fn properties(&self) -> Properties<'_> {
        Properties::DEFAULT
    }

    /// Checks one `--option`.
    ///
    /// # Errors
    /// A message that names the problem and the available options.
    fn check_option(&self, _name: &str, _value: &str) -> Result<(), String> {
        Err(format!("{} has no options; omit --option", self.name()))
    }

    /// Checks that the options are consistent with each other and with the number of voters. Returns notes for the
    /// user.
    ///
    /// # Errors
    /// A message that names the conflict and what to change.
    fn check_cluster(
        &self,
        _voters: u16,
        _options: &BTreeMap<String, String>,
    ) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }
}

/// The capabilities of a system. Start from [`Properties::DEFAULT`] with `..`, because new fields may be added.
#[derive(Clone, Copy)]
pub struct Properties<'a> {
    /// The protocol that its clients use.
    pub driver: &'a (dyn Driver + 'static),
    /// The names of the workloads that it serves, the default first; `None` for all built-in workloads. A system file
    /// lists them itself.
    pub workloads: Option<&'a [&'a str]>,
    /// The scope of the versions in its responses: `all-keys`, `per-key` or `none`; `None` if that is unknown.
    pub versions: Option<&'a str>,
    /// Its name for a period of leadership: `term`, `epoch` or `ballot`.
    pub era: &'a str,
    /// Whether its nodes report a leader. If not, a fault that targets the leader selects any node.
    pub has_leader: bool,
    /// Whether it claims that no term has two leaders, and that a leader never returns to an earlier term.
    pub has_election_safety: bool,
    /// Whether its registers support compare-and-set.
    pub has_cas: bool,
    /// Whether a client keeps its session when it reconnects: it sends the highest version that it has seen, and a node that is
    /// behind rejects it.
    pub has_sessions: bool,
    /// Whether it supports non-voting nodes.
    pub has_observers: bool,
    /// Whether it is only eventually consistent. Workloads other than registers are then checked for what Maelstrom requires.
    pub is_eventual: bool,
    /// The default size of a cluster and its load.
    pub default_size: ClusterSize,
    /// The highest default rate, in operations per second. It does not apply to `register`, which by default has no fixed rate.
    pub rate_max: f64,
    /// Which nodes can join and leave a running cluster.
    pub membership: MembershipChanges,
    /// Its administrative actions. The driver performs those that no system file defines.
    pub actions: &'a [Action],
    /// How its clocks can be skewed.
    pub clocks: Clocks,
    /// The option that sets the clock drift, in parts per million, which its read modes tolerate.
    pub clock_drift_option: Option<&'a str>,
    /// The reason, if any, why its data cannot be on a fault-injecting disk.
    pub needs_real_disks: Option<&'a str>,
    /// How many voters a write needs.
    pub write_quorum: WriteQuorum,
    /// The maximum number of Byzantine nodes, given the number of voters.
    pub byzantine_nodes_max: fn(usize) -> usize,
    /// The claim of a read mode in workloads that cannot check its own claim: an isolation level, or the workload's own rule.
    pub fallback_claim: fn(&OfferedMode) -> Option<&'static str>,
    /// Read modes whose claims hold only while no node is Byzantine.
    pub modes_that_trust_nodes: &'a [&'a str],
    /// Read modes whose claims hold only for registers with unique values.
    pub register_only_modes: &'a [&'a str],
    /// Options, as `NAME=VALUE`, with which it detects a failed leader as quickly as the bundled Raft. `compare` uses them, so that
    /// it compares protocols and not timeouts.
    pub comparison_options: &'static [&'static str],
    /// Its installed program.
    pub program: &'a dyn Program,
    /// Its release, if it was selected by version.
    pub release: Option<&'a Released>,
    /// What it replicates, if it is part of Splitbrain. Only such a system can be simulated.
    pub bundled: Option<Service>,
    /// The voter counts from which a simulation chooses.
    pub simulated_voters: &'static [u16],
    /// The planted bugs that it can be run with.
    pub mutants: &'static [MutantInfo],
}

impl Properties<'_> {
    /// A system of five nodes with a leader, which serves registers over the JSON client protocol.
    pub const DEFAULT: Self = Self {
        driver: &JsonLines,
        workloads: Some(&[REGISTER]),
        versions: None,
        era: "term",
        has_leader: true,
        has_election_safety: false,
        has_cas: true,
        has_sessions: false,
        has_observers: false,
        is_eventual: false,
        default_size: ClusterSize {
            voters: 5,
            clients: 2,
        },
        rate_max: f64::INFINITY,
        membership: MembershipChanges::Nobody("its membership is fixed"),
        clocks: Clocks::Fixed("its description does not say how to skew its clocks"),
        actions: &[],
        clock_drift_option: None,
        needs_real_disks: None,
        write_quorum: |_, _, _| None,
        byzantine_nodes_max: |_| 0,
        fallback_claim: |_| None,
        modes_that_trust_nodes: &[],
        register_only_modes: &[],
        comparison_options: &[],
        program: &NoProgram,
        release: None,
        bundled: None,
        simulated_voters: &[3, 5],
        mutants: &[],
    };

    /// The defaults of the bundled systems.
    pub(crate) const BUNDLED: Self = Self {
        workloads: None,
        versions: Some("all-keys"),
        clocks: Clocks::Orders,
        clock_drift_option: Some("clock-drift-bound-ppm"),
        bundled: Some(Service::Objects),
        ..Self::DEFAULT
    };
}

/// How many voters a write needs, given their number, whether an operation may span several objects, and the options. `None` means
/// a majority.
pub type WriteQuorum = fn(u16, bool, &BTreeMap<String, String>) -> Option<usize>;

/// The state machine of a bundled system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// Registers and the objects of the other workloads.
    Objects,
    /// etcd's data model, on Raft.
    Kv,
    /// ZooKeeper's data model, on ZAB.
    Znodes,
}

/// The server program of a system. In each method, `program` is a path that replaces the installed one.
pub trait Program {
    /// What is missing on this machine to run it, if anything.
    fn missing(&self, _program: Option<&Path>) -> Option<Missing> {
        None
    }

    /// A command that prints its version.
    fn version_command(&self, _program: Option<&Path>) -> Option<Command> {
        None
    }

    /// The settings that its nodes start with, given these options. Bug reports list them.
    fn settings(&self, _chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        Vec::new()
    }
}

struct NoProgram;

impl Program for NoProgram {}

/// The size of a cluster and its load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSize {
    /// The number of voting nodes.
    pub voters: u16,
    /// The number of clients per node and read mode.
    pub clients: usize,
}

/// How the clocks of a system's nodes can be skewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clocks {
    /// The nodes accept clock commands: see [`NodeSpec::clock_control`].
    Orders,
    /// A preloaded library intercepts the calls that read the time.
    Preload,
    /// The system provides no means, for this reason. Clock faults give its nodes virtual clocks.
    Fixed(&'static str),
}

/// Which nodes can join and leave a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChanges {
    /// The voting members.
    Voters,
    /// Only the observers. The set of voters is fixed.
    Observers,
    /// No nodes, for this reason.
    Nobody(&'static str),
}

/// A read mode: a way in which a system serves reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadModeInfo {
    /// Its name on the command line, in requests and in reports.
    pub name: &'static str,
    /// The consistency model that it claims, as the checker names it.
    pub claim: &'static str,
    /// The guarantee and its conditions, as text for users.
    pub promise: &'static str,
    /// How a read is served.
    pub how: &'static str,
    /// The nodes to which its clients send requests.
    pub asked: Asked,
    /// Whether the claim holds only while the nodes' clocks run at about the same rate and do not jump.
    pub trusts_clocks: bool,
}

/// The nodes to which the clients of a read mode send requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// The voting members.
    Voters,
    /// The observers. The mode is unavailable in a cluster without observers.
    Observers,
}

/// A planted bug, and how to detect it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MutantInfo {
    /// Its name, without the system prefix.
    pub name: &'static str,
    /// The rule that it violates, with a reference to the paper.
    pub breaks: &'static str,
    /// The anomaly to expect.
    pub anomaly: &'static str,
    /// Where it can be detected in a reasonable time.
    pub venue: Venue,
    /// The faults that expose it there, in the syntax of `--nemesis`.
    pub nemesis: &'static str,
    /// Additional options that make it likely to occur, as `--name=value`. They are options of `splitbrain run`, or of
    /// `splitbrain simulate` if it runs in the simulator.
    pub args: &'static [&'static str],
}

impl MutantInfo {
    /// A planted bug that a workload detects without any fault.
    pub(crate) const fn seen_by<M>(
        planted: &MutantDescription<M>,
        workload: &'static [&'static str],
    ) -> Self {
        Self::of(planted, Venue::Processes, "none", workload)
    }

    /// A planted bug with the execution mode, faults and options that detect it.
    pub(crate) const fn of<M>(
        planted: &MutantDescription<M>,
        venue: Venue,
        nemesis: &'static str,
        args: &'static [&'static str],
    ) -> Self {
        Self {
            name: planted.name,
            breaks: planted.breaks,
            anomaly: planted.anomaly,
            venue,
            nemesis,
            args,
        }
    }
}

/// Where to test for a planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Venue {
    /// In a cluster of real processes.
    Processes,
    /// In the simulator, because real processes rarely trigger it.
    Simulator,
}

/// The addresses on which a node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeAddrs {
    /// The node.
    pub id: NodeId,
    /// The address for clients.
    pub client: SocketAddr,
    /// The address for other nodes.
    pub peer: SocketAddr,
}

impl NodeAddrs {
    /// The addresses of a node that has its own IP address and uses the standard ports.
    #[must_use]
    pub fn at(id: NodeId, ip: IpAddr) -> Self {
        Self {
            id,
            client: SocketAddr::new(ip, CLIENT_PORT),
            peer: SocketAddr::new(ip, PEER_PORT),
        }
    }

    /// The endpoint at which a driver connects to the node.
    #[must_use]
    pub fn endpoint(&self, timeout: Duration) -> Endpoint {
        Endpoint {
            node: self.id,
            addr: self.client,
            timeout,
        }
    }
}

/// The parameters for starting one node.
#[derive(Clone, Copy, Debug)]
pub struct NodeSpec<'a> {
    /// The `splitbrain` executable, which contains the bundled systems.
    pub binary: &'a Path,
    /// Which of `nodes` to start.
    pub id: NodeId,
    /// Every node that may ever join the cluster, including this one.
    pub nodes: &'a [NodeAddrs],
    /// The voting members of a new cluster.
    pub members: &'a [NodeId],
    /// Its non-voting members. A node that is in neither list waits to be added.
    pub observers: &'a [NodeId],
    /// The directory for this node's persistent data. The node must create it.
    pub data: &'a Path,
    /// The seed of the cluster. Each node and each restart derives different random numbers from it.
    pub seed: u64,
    /// The name of the planted bug to enable.
    pub mutant: Option<&'a str>,
    /// The system's options, as names and values.
    pub options: &'a [(String, String)],
    /// The minimum log level: `error`, `warn`, `info`, `debug` or `trace`.
    pub log: &'a str,
    /// The socket on which the node accepts clock commands: `show`, `jump MICROS` and `rate FACTOR`. It responds to
    /// each with its clock reading in microseconds.
    pub clock_control: Option<&'a Path>,
    /// The address of Maelstrom's services, for programs written for Maelstrom.
    pub services: Option<SocketAddr>,
    /// The executable to use instead of the installed one.
    pub program: Option<&'a Path>,
}

impl NodeSpec<'_> {
    /// The addresses of the node to start.
    ///
    /// # Panics
    /// If it is not among `nodes`.
    #[must_use]
    pub fn addrs(&self) -> NodeAddrs {
        *self
            .nodes
            .iter()
            .find(|node| node.id == self.id)
            .expect("the node to start is among the nodes")
    }
}
