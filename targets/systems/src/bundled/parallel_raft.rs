//! The bundled ParallelRaft.

use std::process::Command;
use std::sync::LazyLock;

use super::command::bundled_command;
use super::object_mutants::and_of_objects;
use super::parallel_raft_mutants::MUTANTS;
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// A Raft variant that commits and applies entries out of order, with three read modes.
#[derive(Clone, Copy, Debug, Default)]
pub struct ParallelRaft;

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "log",
        claim: "linearizable",
        promise: "linearizable",
        how: "the read is appended to the log and waits only for earlier writes to its keys",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "read-index",
        claim: "linearizable",
        promise: "linearizable",
        how: "the leader confirms its leadership and reports the last committed write to the key; the node \
             waits only for that write. A multi-key read goes through the log",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "local",
        claim: "monotonic-per-node",
        promise: "reads of each key are monotonic at each node, even across restarts; but a key may be \
             arbitrarily stale, and staler than another: a node's state is not a prefix of the log",
        how: "any node responds immediately from its applied state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
];

impl System for ParallelRaft {
    fn name(&self) -> &'static str {
        "parallel-raft"
    }

    fn summary(&self) -> &'static str {
        "Raft that commits and applies entries for different keys out of order, as in PolarFS; three read \
         modes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        static ALL: LazyLock<Vec<MutantInfo>> = LazyLock::new(|| and_of_objects(MUTANTS));
        Properties {
            // Versions are positions in one log, but a node may expose a later entry before an earlier entry for
            // another key.
            versions: Some("per-key"),
            membership: MembershipChanges::Nobody("its membership is fixed when the cluster starts"),
            mutants: &ALL,
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_parallel_raft::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
