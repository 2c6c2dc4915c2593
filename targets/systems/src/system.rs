//! What a system must tell of itself.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use splitbrain_consensus::{NodeId, Planted};
use splitbrain_drivers::{Driver, Endpoint, json_lines};

use crate::foreign::Missing;
use crate::own::OwnSystem;
use crate::released::{Release, Released};

/// The port for clients, on every node.
pub const CLIENT_PORT: u16 = 7000;
/// The port for other nodes, on every node.
pub const PEER_PORT: u16 = 7001;
/// The port of the services that Maelstrom provides, which are on no node.
pub const SERVICES_PORT: u16 = 7002;

/// The workload that every system is taken to serve that says nothing else.
pub const REGISTER: &str = "register";

/// A system under test.
pub trait System: Send + Sync {
    /// Its name on the command line and in reports.
    fn name(&self) -> &'static str;

    /// What it is, in one line.
    fn summary(&self) -> &'static str;

    /// The ways in which it serves reads, the strongest claim first.
    fn read_modes(&self) -> &'static [ReadModeInfo];

    /// The planted bugs that it can be run with.
    fn mutants(&self) -> &'static [MutantInfo];

    /// How it counts the versions that it reports, by the checker's name of it; `None` where nobody says so. The bundled
    /// systems count all writes together, as etcd and ZooKeeper do.
    fn versions(&self) -> Option<&str> {
        Some("all-keys")
    }

    /// Its word for the number by which it counts its leaders: `term`, `epoch` or `ballot`.
    fn era(&self) -> &'static str;

    /// Whether nodes without a vote can take part.
    fn has_observers(&self) -> bool;

    /// How large a cluster and its load are where nobody says.
    fn usual_size(&self) -> UsualSize {
        UsualSize {
            voters: 5,
            clients: 2,
        }
    }

    /// Which of its nodes can come and go while it runs.
    fn coming_and_going(&self) -> ComingAndGoing;

    /// How many of so many voters may lie without breaking what it claims: none, unless it says otherwise.
    fn traitors_borne(&self, voters: usize) -> usize {
        let _ = voters;
        0
    }

    /// Whether what a read mode claims holds only while no node lies, though the system bears some that do.
    fn trusts_nodes(&self, mode: &ReadModeInfo) -> bool {
        let _ = mode;
        false
    }

    /// Whether what a read mode claims holds of registers alone, each value of which is written once. Other workloads then leave it out.
    fn is_for_registers(&self, mode: &ReadModeInfo) -> bool {
        let _ = mode;
        false
    }

    /// How many voters simulated clusters of it have, one choice as likely as another.
    fn simulated_voters(&self) -> &'static [u16] {
        &[3, 5]
    }

    /// Whether a client has a session, which it takes along when it connects anew, to the same node or to another: it
    /// tells the highest version that it has seen, and a node that is behind refuses it.
    fn has_sessions(&self) -> bool;

    /// What its clients speak.
    fn driver(&self) -> &'static dyn Driver {
        &json_lines::JsonLines
    }

    /// Whether its nodes tell who leads. Else nobody is taken to, and a fault that aims at the leader strikes another node.
    fn tells_roles(&self) -> bool {
        true
    }

    /// Whether it is a part of this program, and so can be simulated, and compared with the others at once.
    fn is_bundled(&self) -> bool {
        true
    }

    /// The workloads that it serves, by their names, the usual one first; `None` where it serves all.
    fn workloads(&self) -> Option<Vec<&str>> {
        Some(vec![REGISTER])
    }

    /// What ops with reads of this mode are held to, by the checker's name of it, where the workload shows nothing of the mode's own claim:
    /// an isolation level of transactions, or the workload's own rule.
    fn isolation(&self, mode: &ReadModeInfo) -> Option<&'static str> {
        let _ = mode;
        None
    }

    /// Whether its registers can be compared and set in one step.
    fn has_cas(&self) -> bool {
        true
    }

    /// Whether its nodes agree only in the end. What it claims of registers then says nothing of other workloads: each is held to what
    /// Maelstrom asks, that a set or a counter has everything in the end, or that no id comes twice.
    fn is_eventual(&self) -> bool {
        false
    }

    /// How many ops of a workload that has a rate it is asked for in a second at most, where nobody says more.
    fn rate_max(&self) -> f64 {
        f64::INFINITY
    }

    /// What its file says, where it is described by one.
    fn own(&self) -> Option<&OwnSystem> {
        None
    }

    /// What this machine lacks to run it, or to run the `program` that lies elsewhere.
    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        let _ = program;
        None
    }

    /// The released versions of it that can be fetched.
    fn releases(&self) -> &'static [Release] {
        &[]
    }

    /// Which of them it is, where its name tells one.
    fn released(&self) -> Option<&Released> {
        None
    }

    /// A command that prints its version, or that of the `program` that lies elsewhere.
    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        let _ = program;
        None
    }

    /// How its clocks can be bent.
    fn clocks(&self) -> Clocks {
        Clocks::Orders
    }

    /// Why its data must lie on a file system of the machine, and not on one of the run's own, which faults of disks need.
    fn needs_real_disks(&self) -> Option<&'static str> {
        None
    }

    /// The settings that its nodes are started with, and their values where these are chosen; of a system that others have written.
    fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        let _ = chosen;
        Vec::new()
    }

    /// Settings, as `NAME=VALUE`, under which it detects a failed leader as quickly as the bundled Raft. A comparison uses them, so
    /// that it shows differences between protocols and not between timeouts.
    fn comparison_options(&self) -> &'static [&'static str] {
        &[]
    }

    /// Whether it knows this setting and can take this value.
    ///
    /// # Errors
    /// What is wrong, with the settings that it knows.
    fn check_option(&self, name: &str, value: &str) -> Result<(), String>;

    /// Whether its settings fit each other, and a cluster of so many voters. Returns what a user should know of them, a
    /// sentence each.
    ///
    /// # Errors
    /// What contradicts what, with what to change.
    fn check_cluster(&self, voters: u16, options: &BTreeMap<String, String>) -> Result<Vec<String>, String> {
        let _ = (voters, options);
        Ok(Vec::new())
    }

    /// How many of so many voters it needs with these settings to serve its clients; `None` where it is a majority of those
    /// who vote. An op may be on several objects at once if `spans_objects`.
    fn enough(&self, voters: u16, spans_objects: bool, options: &BTreeMap<String, String>) -> Option<Enough> {
        let _ = (voters, spans_objects, options);
        None
    }

    /// The command that runs one node in the foreground until SIGTERM. It prints a line that begins with
    /// `listening` to standard output when clients can connect.
    fn node_command(&self, spec: &NodeSpec<'_>) -> Command;
}

/// How large a cluster and its load are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UsualSize {
    /// The nodes with a vote.
    pub voters: u16,
    /// The clients of each node and read mode.
    pub clients: usize,
}

/// How many nodes must be there, and reach each other, for clients to be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Enough {
    /// For every read.
    pub reads: usize,
    /// For every write.
    pub writes: usize,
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
pub enum ComingAndGoing {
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
    /// The folder for what must survive a restart: this node's alone.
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

/// The command of a bundled system: the hidden subcommand of the harness's own program.
pub(crate) fn bundled_command(protocol: &str, spec: &NodeSpec<'_>) -> Command {
    let mut command = Command::new(spec.binary);
    let list = |nodes: &[NodeId]| {
        let numbers: Vec<_> = nodes.iter().map(|NodeId(id)| id.to_string()).collect();
        numbers.join(",")
    };
    command
        .args(["node", "--protocol", protocol])
        .arg(format!("--id={}", spec.id.0))
        .arg(format!("--members={}", list(spec.members)))
        .arg(format!("--client-addr={}", spec.addrs().client))
        .arg(format!("--seed={}", spec.seed))
        .arg(format!("--log={}", spec.log))
        .arg("--data")
        .arg(spec.data);
    if !spec.observers.is_empty() {
        command.arg(format!("--observers={}", list(spec.observers)));
    }
    if let Some(path) = spec.clock_control {
        command.arg("--clock-control").arg(path);
    }
    for node in spec.nodes {
        command.arg(format!("--peer={}={}", node.id.0, node.peer));
    }
    if let Some(mutant) = spec.mutant {
        command.arg(format!("--mutant={mutant}"));
    }
    for (key, value) in spec.options {
        command.arg(format!("--option={key}={value}"));
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Raft;

    #[test]
    fn a_node_command_says_all_that_the_node_needs() {
        let ip = |last| IpAddr::from([10, 77, 0, last]);
        let nodes = [NodeAddrs::at(NodeId(1), ip(1)), NodeAddrs::at(NodeId(2), ip(2))];
        let command = Raft.node_command(&NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(2),
            nodes: &nodes,
            members: &[NodeId(2)],
            observers: &[NodeId(1)],
            data: Path::new("data"),
            seed: 7,
            mutant: Some("commit-older-term"),
            options: &[("heartbeat_ms".to_owned(), "20".to_owned())],
            log: "info",
            clock_control: Some(Path::new("clock")),
            services: None,
            program: None,
        });
        let args: Vec<_> = command.get_args().map(|arg| arg.to_str().unwrap()).collect();
        let expected = [
            "node",
            "--protocol",
            "raft",
            "--id=2",
            "--members=2",
            "--client-addr=10.77.0.2:7000",
            "--seed=7",
            "--log=info",
            "--data",
            "data",
            "--observers=1",
            "--clock-control",
            "clock",
            "--peer=1=10.77.0.1:7001",
            "--peer=2=10.77.0.2:7001",
            "--mutant=commit-older-term",
            "--option=heartbeat_ms=20",
        ];
        assert_eq!(args, expected);
    }
}
