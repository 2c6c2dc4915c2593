//! The bundled Chubby.

use std::process::Command;
use std::sync::LazyLock;

use super::chubby_mutants::MUTANTS;
use super::command::bundled_command;
use super::object_mutants::and_of_objects;
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// A lock service with files, which every node caches for its clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct Chubby;

const PROMISE: &str = "linearizable as long as clock drift between nodes stays within the configured bound";

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "log",
        claim: "linearizable",
        promise: "linearizable",
        how: "the read takes a slot in the cell's log, like a write, and returns once that slot is applied",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "master",
        claim: "linearizable",
        promise: PROMISE,
        how: "the master serves the read locally while it holds a lease from a majority",
        asked: Asked::Voters,
        trusts_clocks: true,
    },
    ReadModeInfo {
        name: "cached",
        claim: "linearizable",
        promise: PROMISE,
        how: "the node serves the read from its cache while its session is valid; otherwise it asks the \
             master and caches the result. A write waits until no node caches the old value",
        asked: Asked::Voters,
        trusts_clocks: true,
    },
];

impl System for Chubby {
    fn name(&self) -> &'static str {
        "chubby"
    }

    fn summary(&self) -> &'static str {
        "the Chubby lock service: a master with leases on Paxos, sessions, and caches that are invalidated \
         before a write; three read modes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        static ALL: LazyLock<Vec<MutantInfo>> = LazyLock::new(|| and_of_objects(MUTANTS));
        Properties {
            era: "epoch",
            membership: MembershipChanges::Nobody("its membership is fixed when the cell starts"),
            mutants: &ALL,
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_chubby::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
