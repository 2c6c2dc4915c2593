//! What a system must tell of itself.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use splitbrain_consensus::{NodeId, Planted};
use splitbrain_drivers::json_lines::JsonLines;
use splitbrain_drivers::{Action, Driver, Endpoint};

use crate::file::SystemFile;
use crate::installation::Missing;
use crate::released::{Release, Released};

/// The port for clients, on every node.
pub const CLIENT_PORT: u16 = 7000;
/// The port for other nodes, on every node.
pub const PEER_PORT: u16 = 7001;
/// The port of the services that Maelstrom provides, which are on no node.
pub const SERVICES_PORT: u16 = 7002;

/// The workload that every system is taken to serve that says nothing else.
pub const REGISTER: &str = "register";

/// A system under test: a description, which starts no process and holds no connection.
///
/// The first four methods are required. Whatever else differs from the defaults goes into [`properties`](Self::properties).
pub trait System: Send + Sync {
    /// Its name on the command line and in reports.
    fn name(&self) -> &'static str;

    /// What it is, in one line.
    fn summary(&self) -> &'static str;

    /// The ways in which it serves reads, the strongest claim first.
    fn read_modes(&self) -> &'static [ReadModeInfo];

    /// The command that runs one node in the foreground until SIGTERM.
    fn node_command(&self, spec: &NodeSpec<'_>) -> Command;

    /// Its driver, workloads and abilities.
    fn properties(&self) -> Properties<'_> {
        Properties::DEFAULT
    }

    /// Checks one `--option`.
    ///
    /// # Errors
    /// What is wrong, and which options exist.
    fn check_option(&self, _name: &str, _value: &str) -> Result<(), String> {
        Err(format!("{} has no options; omit --option", self.name()))
    }

    /// Checks that the options fit each other and the number of voters. Returns notes for the user.
    ///
    /// # Errors
    /// The contradiction, and what to change.
    fn check_cluster(
        &self,
        _voters: u16,
        _options: &BTreeMap<String, String>,
    ) -> Result<Vec<String>, String> {
        Ok(Vec::new())
    }

    // Systems that were written before `properties` override the following methods, so the harness must read these properties
    // through them.

    /// Returns [`Properties::mutants`].
    fn mutants(&self) -> &'static [MutantInfo] {
        self.properties().mutants
    }

    /// Returns [`Properties::era`].
    fn era(&self) -> &'static str {
        self.properties().era
    }

    /// Returns [`Properties::has_observers`].
    fn has_observers(&self) -> bool {
        self.properties().has_observers
    }

    /// Returns [`Properties::membership`].
    fn coming_and_going(&self) -> MembershipChanges {
        self.properties().membership
    }

    /// Whether [`Properties::has_sessions`] is set, or its driver has sessions.
    fn has_sessions(&self) -> bool {
        let properties = self.properties();
        properties.has_sessions || properties.driver.has_sessions()
    }

    /// Whether [`Properties::bundled`] is set.
    fn is_bundled(&self) -> bool {
        self.properties().bundled.is_some()
    }
}

/// What a system can do. Start from [`Properties::DEFAULT`] with `..`, because new fields may be added.
#[derive(Clone, Copy)]
pub struct Properties<'a> {
    /// The protocol that its clients use.
    pub driver: &'static dyn Driver,
    /// The names of the workloads that it serves, the default first; `None` for all built-in workloads.
    pub workloads: Option<&'a [&'a str]>,
    /// The scope of the versions in its responses: `all-keys`, `per-key` or `none`; `None` if that is unknown.
    pub versions: Option<&'a str>,
    /// What it calls the number of a leader's reign: `term`, `epoch` or `ballot`.
    pub era: &'static str,
    /// Whether its nodes report a leader. If not, a fault that targets the leader selects any node.
    pub has_leader: bool,
    /// Whether its registers support compare-and-set.
    pub has_cas: bool,
    /// Whether a client keeps its session when it reconnects: it sends the highest version that it has seen, and a node that is
    /// behind rejects it.
    pub has_sessions: bool,
    /// Whether it supports nodes without a vote.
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
    pub clock_drift_option: Option<&'static str>,
    /// Why its data cannot be on a fault-injecting disk, if that is so.
    pub needs_real_disks: Option<&'static str>,
    /// How many voters a write needs.
    pub write_quorum: WriteQuorum,
    /// How many of so many voters may be Byzantine.
    pub byzantine_nodes_max: fn(usize) -> usize,
    /// The claim of a read mode in workloads that cannot check its own claim: an isolation level, or the workload's own rule.
    pub fallback_claim: fn(&ReadModeInfo) -> Option<&'static str>,
    /// Read modes whose claims hold only while no node is Byzantine.
    pub modes_that_trust_nodes: &'a [&'a str],
    /// Read modes whose claims hold only for registers with unique values.
    pub register_only_modes: &'a [&'a str],
    /// Read modes that exist to demonstrate a known bug. `hunt` does not select them.
    pub unsafe_modes: &'a [&'a str],
    /// Options, as `NAME=VALUE`, with which it detects a failed leader as quickly as the bundled Raft. `compare` uses them, so that
    /// it compares protocols and not timeouts.
    pub comparison_options: &'static [&'static str],
    /// Its installed program.
    pub program: &'a dyn Program,
    /// The file that describes it, if there is one.
    pub file: Option<&'a SystemFile>,
    /// Its release, if it was selected by version.
    pub release: Option<&'a Released>,
    /// What it replicates, if it is part of Splitbrain. Only such a system can be simulated.
    pub bundled: Option<Service>,
    /// The numbers of voters from which a simulation draws.
    pub simulated_voters: &'static [u16],
    /// The deliberate bugs that it can be run with.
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
        unsafe_modes: &[],
        comparison_options: &[],
        program: &NoProgram,
        file: None,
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
    /// What this machine lacks to run it.
    fn missing(&self, _program: Option<&Path>) -> Option<Missing> {
        None
    }

    /// A command that prints its version.
    fn version_command(&self, _program: Option<&Path>) -> Option<Command> {
        None
    }

    /// The versions that can be downloaded, for a built-in system.
    fn releases(&self) -> &'static [Release] {
        &[]
    }

    /// The settings that its nodes start with, given these options. Bug reports list them.
    fn settings(&self, _chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        Vec::new()
    }
}

struct NoProgram;

impl Program for NoProgram {}

/// How large a cluster and its load are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClusterSize {
    /// The nodes with a vote.
    pub voters: u16,
    /// The clients of each node and read mode.
    pub clients: usize,
}

/// How the clocks of a system's nodes can be bent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clocks {
    /// They take orders, see [`NodeSpec::clock_control`].
    Orders,
    /// By a library that is loaded before all others, and answers for the kernel what time it is.
    Preload,
    /// Not at all, for this reason.
    Fixed(&'static str),
}

/// Which nodes of a system can come and go while it runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipChanges {
    /// The voting members.
    Voters,
    /// The observers. Who votes never changes.
    Observers,
    /// None, for this reason.
    Nobody(&'static str),
}

/// A way in which a system serves reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadModeInfo {
    /// Its name on the command line, in requests and in reports.
    pub name: &'static str,
    /// The consistency model that it claims, by the checker's name of it.
    pub claim: &'static str,
    /// The claim with its conditions, in words.
    pub promise: &'static str,
    /// How a read is served.
    pub how: &'static str,
    /// Which nodes its clients ask.
    pub asked: Asked,
    /// Whether it claims that only while the nodes' clocks run at about the same rate, and never jump.
    pub trusts_clocks: bool,
}

/// Which nodes the clients of a read mode ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asked {
    /// The voting members.
    Voters,
    /// The observers: without any, there is no such mode.
    Observers,
}

/// A planted bug, and how it is best caught.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MutantInfo {
    /// Its name, without the system's.
    pub name: &'static str,
    /// The rule that it breaks, with its place in the paper.
    pub breaks: &'static str,
    /// The anomaly to expect.
    pub anomaly: &'static str,
    /// Where it shows within a reasonable time.
    pub venue: Venue,
    /// The faults that expose it there, as `--nemesis` takes them.
    pub nemesis: &'static str,
    /// Further options that make its window wide enough, written `--name=value`: of `splitbrain run`, or of `splitbrain simulate` where
    /// that is its venue.
    pub args: &'static [&'static str],
}

impl MutantInfo {
    /// A planted bug that the workload sees whose promise it breaks, without a fault.
    pub(crate) const fn seen_by<M>(planted: &Planted<M>, workload: &'static [&'static str]) -> Self {
        Self::of(planted, Venue::Processes, "none", workload)
    }

    /// A planted bug with the way to catch it.
    pub(crate) const fn of<M>(
        planted: &Planted<M>,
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

/// Where a planted bug is looked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Venue {
    /// In a cluster of real processes.
    Processes,
    /// In the simulator, because real processes seldom hit its window.
    Simulator,
}

/// Where one node listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeAddrs {
    /// The node.
    pub id: NodeId,
    /// For clients.
    pub client: SocketAddr,
    /// For other nodes.
    pub peer: SocketAddr,
}

impl NodeAddrs {
    /// A node that has an address of its own, with the usual ports.
    #[must_use]
    pub fn at(id: NodeId, ip: IpAddr) -> Self {
        Self {
            id,
            client: SocketAddr::new(ip, CLIENT_PORT),
            peer: SocketAddr::new(ip, PEER_PORT),
        }
    }

    /// Where a driver reaches the node.
    #[must_use]
    pub fn endpoint(&self, timeout: Duration) -> Endpoint {
        Endpoint {
            node: self.id,
            addr: self.client,
            timeout,
        }
    }
}

/// All that it takes to start one node.
#[derive(Clone, Copy, Debug)]
pub struct NodeSpec<'a> {
    /// The `splitbrain` program, which carries the bundled nodes.
    pub binary: &'a Path,
    /// Which of `nodes` to start.
    pub id: NodeId,
    /// Every node that may ever take part, this one included.
    pub nodes: &'a [NodeAddrs],
    /// The voting members of a new cluster.
    pub members: &'a [NodeId],
    /// Its members without a vote. Nodes that are neither wait to be added.
    pub observers: &'a [NodeId],
    /// This node's directory for what must survive a restart. The node must create it.
    pub data: &'a Path,
    /// The seed of the cluster; nodes and restarts draw different numbers from the same seed.
    pub seed: u64,
    /// The planted bug, by the system's name of it.
    pub mutant: Option<&'a str>,
    /// Settings of the system, as it knows them.
    pub options: &'a [(String, String)],
    /// The least severe events to log: `error`, `warn`, `info`, `debug` or `trace`.
    pub log: &'a str,
    /// The socket at which the node takes orders that bend its clock: `show`, `jump MICROS`, `rate FACTOR`, each
    /// answered by the microseconds that it shows.
    pub clock_control: Option<&'a Path>,
    /// Where the services are that Maelstrom provides, for the programs that were written for it.
    pub services: Option<SocketAddr>,
    /// The system's own program, where it is not the installed one.
    pub program: Option<&'a Path>,
}

impl NodeSpec<'_> {
    /// Where the node to start listens.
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
