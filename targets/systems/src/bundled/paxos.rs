//! The bundled Multi-Paxos.

use std::process::Command;
use std::sync::LazyLock;

use super::command::bundled_command;
use super::object_mutants::and_of_objects;
use super::paxos_mutants::MUTANTS;
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// Multi-Paxos, with two read modes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Paxos;

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "log",
        claim: "linearizable",
        promise: "linearizable",
        how: "the read is chosen in its own slot, like a write, and returns once that slot is applied",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "local",
        claim: "monotonic-per-node",
        promise: "each node serves a prefix of the log: reads are monotonic, even across restarts, but may be \
             arbitrarily stale",
        how: "any node responds immediately from its applied state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
];

impl System for Paxos {
    fn name(&self) -> &'static str {
        "paxos"
    }

    fn summary(&self) -> &'static str {
        "Multi-Paxos with a stable leader or dueling proposers; two read modes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        static ALL: LazyLock<Vec<MutantInfo>> = LazyLock::new(|| and_of_objects(MUTANTS));
        Properties {
            era: "ballot",
            membership: MembershipChanges::Nobody("its membership is fixed when the cluster starts"),
            mutants: &ALL,
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_paxos::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
