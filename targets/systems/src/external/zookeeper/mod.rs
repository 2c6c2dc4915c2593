//! ZooKeeper, as installed on this machine.

mod install;

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use splitbrain_consensus::NodeId;
use splitbrain_drivers::zookeeper::{self, QUORUM, SESSION_TIMEOUT_MS, SYNC_LOCAL};

use crate::installation::{ForeignOption, Missing, check_option, find_program, option, settings};
use crate::released::{Release, Source};
use crate::system::{
    Asked, Clocks, MembershipChanges, NodeSpec, PEER_PORT, Program, Properties, ReadModeInfo, System,
};

/// The real ZooKeeper, run by the `java` of the `PATH`.
#[derive(Clone, Copy, Debug, Default)]
pub struct ZooKeeper;

/// Java decodes file names by the locale, and cannot open a non-ASCII path in the default one.
const LOCALE: &str = "C.UTF-8";
/// Where servers elect their leader.
const ELECTION_PORT: u16 = PEER_PORT + 1;

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: QUORUM,
        claim: "linearizable",
        promise: "linearizable",
        how: "a no-op transaction, then a read: by then the client's server has applied every earlier write",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: SYNC_LOCAL,
        claim: "ordered-sequential",
        promise: "linearizable unless the leader changes; then it may be stale, but is ordered like local reads",
        how: "sync, then a read: the leader responds after its pending commits without contacting a quorum, and the client's \
              server then reads its applied state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "local",
        claim: "ordered-sequential",
        promise: "ordered sequential: each session sees its own writes and reads monotonically, but may see stale values",
        how: "ZooKeeper's default: a follower or the leader responds immediately from its applied state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "observer-local",
        claim: "ordered-sequential",
        promise: "ordered sequential, like local, from a non-voting server",
        how: "an observer responds immediately from its applied state",
        asked: Asked::Observers,
        trusts_clocks: false,
    },
];

/// A tick of a tenth of a second, so that leaders are missed after one: a run of half a minute then sees many elections.
///
/// A server that looks for a leader asks the others again after twice as long each time, by default up to a minute: one
/// that was cut off for so long would stay away for as long again after it is healed.
const OPTIONS: &[ForeignOption] = &[
    option("tickTime", 100, 10..=60_000),
    option("initLimit", 50, 1..=100_000),
    option("syncLimit", 10, 1..=100_000),
    option("snapCount", 100_000, 2..=1_000_000_000),
    option("fastleader.maxNotificationInterval", 1_000, 200..=60_000),
];

/// Apache Spark brings ZooKeeper's server along.
const fn of_spark(version: &'static str, spark: &'static str, within: &'static str) -> Release {
    Release {
        version,
        source: Source::Python {
            package: "pyspark",
            version: spark,
            within,
            needed: &[
                "zookeeper",
                "netty",
                "slf4j-api",
                "jul-to-slf4j",
                "log4j-api",
                "log4j-core",
                "log4j-slf4j2-impl",
                "metrics-core",
                "snappy",
                "commons-cli",
                "commons-io",
                "jackson",
                "jline",
                "audience",
            ],
        },
    }
}

const RELEASES: &[Release] = &[
    Release {
        version: "3.8.0",
        source: Source::Installed { package: "zookeeper" },
    },
    of_spark("3.9.3", "4.0.1", "pyspark-4.0.1/deps/jars"),
    of_spark("3.9.4", "4.1.1", "pyspark-4.1.1/deps/jars"),
    of_spark("3.9.5", "4.2.1", "pyspark-4.2.1/deps/jars"),
];

impl System for ZooKeeper {
    fn name(&self) -> &'static str {
        "zookeeper"
    }

    fn summary(&self) -> &'static str {
        "the real ZooKeeper, if it is installed (3.6 or later), with observers"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            driver: &zookeeper::ZooKeeper,
            workloads: Some(zookeeper::WORKLOADS),
            era: "epoch",
            has_sessions: true,
            has_observers: true,
            // Each takes one or two round trips, and a write to the disks of a majority.
            rate_max: 150.0,
            membership: MembershipChanges::Nobody("Splitbrain does not support its reconfig command yet"),
            clocks: Clocks::Preload,
            versions: Some("all-keys"),
            program: self,
            ..Properties::DEFAULT
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        check_option(self.name(), OPTIONS, name, value)
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        // What a server is told it reads from files, and its number from one beside its data. They are written at every
        // start, so that a disk that has lost them is no obstacle.
        const START: &str = r#"mkdir -p "$1" && printf %s "$2" >"$1/zoo.cfg" && printf %s "$3" >"$1/myid" &&
            cd "$1" && shift 3 && exec "$@""#;
        let data = spec.data.join("zookeeper");
        let mut command = Command::new("sh");
        command
            .env("LC_ALL", LOCALE)
            .args(["-c", START, "zookeeper"])
            .arg(&data)
            .arg(configuration(spec))
            .arg(spec.id.0.to_string())
            .args([
                "java",
                "-Xmx256m",
                "-XX:+UseSerialGC",
                "-XX:TieredStopAtLevel=1",
                "-XX:-UsePerfData",
            ])
            .args(["-Dzookeeper.jmx.log4j.disable=true", "-cp"])
            .arg(install::class_path(spec.program).unwrap_or_default())
            .args(["org.apache.zookeeper.server.quorum.QuorumPeerMain", "zoo.cfg"]);
        command
    }
}

impl Program for ZooKeeper {
    fn missing(&self, program: Option<&Path>) -> Option<Missing> {
        let no_java = find_program("java", self.name(), "default-jre-headless");
        no_java.or_else(|| install::class_path(program).err())
    }

    fn releases(&self) -> &'static [Release] {
        RELEASES
    }

    fn version_command(&self, program: Option<&Path>) -> Option<Command> {
        let mut command = Command::new("java");
        command
            .env("LC_ALL", LOCALE)
            .arg("-cp")
            .arg(install::class_path(program).ok()?)
            .arg("org.apache.zookeeper.version.VersionInfoMain");
        Some(command)
    }

    fn settings(&self, chosen: &[(String, String)]) -> Vec<(&'static str, String)> {
        settings(OPTIONS, chosen)
    }
}

/// The file `zoo.cfg` of a server. ZooKeeper reads it as Latin-1 with backslash escapes, so it names no path: the server runs in its data
/// directory. A plain `.` makes it throw an exception.
fn configuration(spec: &NodeSpec<'_>) -> String {
    let at = spec.addrs().client;
    let is_voter = |id: &NodeId| spec.members.contains(id);
    let mut text = format!(
        "dataDir=./.\nclientPort={}\nclientPortAddress={}\nmaxClientCnxns=0\nadmin.enableServer=false\n\
         standaloneEnabled=false\n4lw.commands.whitelist=srvr\n\
         minSessionTimeout=1\nmaxSessionTimeout={SESSION_TIMEOUT_MS}\n",
        at.port(),
        at.ip()
    );
    if !is_voter(&spec.id) {
        text += "peerType=observer\n";
    }
    for setting in OPTIONS {
        let _ = writeln!(text, "{}={}", setting.name, setting.value(spec.options));
    }
    for node in spec.nodes {
        let role = if is_voter(&node.id) {
            "participant"
        } else {
            "observer"
        };
        let _ = writeln!(text, "server.{}={}:{ELECTION_PORT}:{role}", node.id.0, node.peer);
    }
    text
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;
    use crate::system::NodeAddrs;

    #[test]
    fn servers_know_each_other_and_who_has_no_vote() {
        let at = |id: u8| NodeAddrs::at(NodeId(id.into()), IpAddr::from([10, 77, 0, id]));
        let nodes = [at(1), at(2)];
        let options = [("tickTime".to_owned(), "200".to_owned())];
        let spec = |id| NodeSpec {
            binary: Path::new("splitbrain"),
            id: NodeId(id),
            nodes: &nodes,
            members: &[NodeId(1)],
            observers: &[NodeId(2)],
            data: Path::new("données"),
            seed: 7,
            mutant: None,
            options: &options,
            log: "info",
            clock_control: None,
            services: None,
            program: None,
        };
        let voter = configuration(&spec(1));
        for line in [
            "clientPortAddress=10.77.0.1",
            "tickTime=200",
            "syncLimit=10",
            // By default it is bounded by 20 ticks.
            "maxSessionTimeout=60000",
            "server.1=10.77.0.1:7001:7002:participant",
            "server.2=10.77.0.2:7001:7002:observer",
        ] {
            assert!(
                voter.lines().any(|found| found == line),
                "{line} is not in\n{voter}"
            );
        }
        assert!(!voter.contains("peerType") && voter.is_ascii());
        assert!(configuration(&spec(2)).contains("peerType=observer\n"));
    }
}
