//! The bundled Raft.

use std::process::Command;
use std::sync::LazyLock;

use super::command::bundled_command;
use super::object_mutants::and_of_objects;
use super::raft_mutants::MUTANTS;
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// Raft, with six read modes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Raft;

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "log",
        claim: "linearizable",
        promise: "linearizable",
        how: "the read is appended to the log and returns once it is applied",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "read-index",
        claim: "linearizable",
        promise: "linearizable",
        how: "the leader confirms its leadership with a round of heartbeats, after committing an entry in \
             its own term",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "follower-read-index",
        claim: "linearizable",
        promise: "linearizable",
        how: "a follower asks the leader for its read index and responds once it has applied that index",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "lease",
        claim: "linearizable",
        promise: "linearizable as long as clock drift between nodes stays within the configured bound",
        how: "the leader responds immediately while it holds a lease from its followers",
        asked: Asked::Voters,
        trusts_clocks: true,
    },
    ReadModeInfo {
        name: "leader-local",
        claim: "monotonic-per-leader",
        promise: "a session's reads are monotonic while there is one leader; a deposed leader returns stale \
             values",
        how: "any node that considers itself the leader responds immediately",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "follower-local",
        claim: "monotonic-per-node",
        promise: "each node serves a prefix of the log: reads are monotonic, even across restarts, but may be \
             arbitrarily stale",
        how: "any node responds immediately from its applied state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
];

impl System for Raft {
    fn name(&self) -> &'static str {
        "raft"
    }

    fn summary(&self) -> &'static str {
        "Raft with pre-vote, joint consensus, snapshots and six read modes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        static ALL: LazyLock<Vec<MutantInfo>> = LazyLock::new(|| and_of_objects(MUTANTS));
        Properties {
            membership: MembershipChanges::Voters,
            actions: &[splitbrain_drivers::json_lines::TRANSFER_LEADERSHIP],
            mutants: &ALL,
            has_election_safety: true,
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_raft::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
