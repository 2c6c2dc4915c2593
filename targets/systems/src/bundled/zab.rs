//! The bundled ZAB.

use std::process::Command;
use std::sync::LazyLock;

use super::command::bundled_command;
use super::object_mutants::and_of_objects;
use super::zab_mutants::MUTANTS;
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// ZAB, the atomic broadcast protocol of ZooKeeper.
#[derive(Clone, Copy, Debug, Default)]
pub struct Zab;

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "quorum",
        claim: "linearizable",
        promise: "linearizable",
        how: "the read is broadcast as a no-op transaction and returns once the originating server has \
             applied it",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "sync-local",
        claim: "ordered-sequential",
        promise: "linearizable unless the leader changes; then it may be stale, but is ordered like local reads",
        how: "like ZooKeeper's sync: the leader replies after its committed transactions, without contacting \
             a quorum, and the client's server then reads its applied state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "local",
        claim: "ordered-sequential",
        promise: "ordered sequential: each session sees its own writes and reads monotonically, but may see \
             stale values",
        how: "any follower or leader responds immediately from its applied state",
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

impl System for Zab {
    fn name(&self) -> &'static str {
        "zab"
    }

    fn summary(&self) -> &'static str {
        "ZAB as in ZooKeeper, with fast leader election, observers and four read modes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        static ALL: LazyLock<Vec<MutantInfo>> = LazyLock::new(|| and_of_objects(MUTANTS));
        Properties {
            era: "epoch",
            has_sessions: true,
            has_observers: true,
            membership: MembershipChanges::Observers,
            // Raft starts an election after 200 to 400 ms of silence. By default ZAB takes 600 ms, and then waits 200 ms for better votes.
            comparison_options: &[
                "tick-ms=70",
                "init-limit=29",
                "sync-limit=29",
                "election-wait-ms=40",
            ],
            mutants: &ALL,
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_zab::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
