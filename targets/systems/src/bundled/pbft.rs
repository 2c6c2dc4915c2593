//! The bundled Practical Byzantine Fault Tolerance.

use std::process::Command;
use std::sync::LazyLock;

use splitbrain_consensus::NodeId;
use splitbrain_pbft::Size;

use super::command::bundled_command;
use super::object_mutants::and_of_objects;
use super::pbft_mutants::MUTANTS;
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// A consensus protocol that tolerates Byzantine nodes, with three read modes.
#[derive(Clone, Copy, Debug, Default)]
pub struct Pbft;

const READ_ONLY: &str = "read-only";

const READ_MODES: &[ReadModeInfo] = &[
    ReadModeInfo {
        name: "log",
        claim: "linearizable",
        promise: "linearizable while fewer than a third of the nodes are Byzantine",
        how: "the read is ordered like a write and returns the result on which f + 1 nodes agree",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: READ_ONLY,
        claim: "linearizable",
        promise: "linearizable while no node is Byzantine and no value recurs; a single Byzantine node can hide \
             an acknowledged write",
        how: "all nodes are queried at once, and all but f must agree; otherwise the read is ordered like a \
             write",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
    ReadModeInfo {
        name: "local",
        claim: "monotonic-per-node",
        promise: "each node serves a prefix of the order: reads are monotonic, even across restarts, but may be \
             arbitrarily stale, and a single Byzantine node can keep them stale",
        how: "any node responds immediately from its executed state",
        asked: Asked::Voters,
        trusts_clocks: false,
    },
];

fn size(voters: u16) -> Size {
    Size::new((1..=voters).map(NodeId).collect())
}

impl System for Pbft {
    fn name(&self) -> &'static str {
        "pbft"
    }

    fn summary(&self) -> &'static str {
        "Practical Byzantine Fault Tolerance: tolerates f Byzantine nodes out of 3f + 1; three read modes"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        static ALL: LazyLock<Vec<MutantInfo>> = LazyLock::new(|| and_of_objects(MUTANTS));
        Properties {
            era: "view",
            membership: MembershipChanges::Nobody("its membership is fixed when the cluster starts"),
            mutants: &ALL,
            simulated_voters: &[4, 4, 5, 7],
            write_quorum: |voters, _, _| Some(size(voters).quorum()),
            byzantine_nodes_max: |voters| size(u16::try_from(voters).unwrap_or(u16::MAX)).max_faulty(),
            modes_that_trust_nodes: &[READ_ONLY],
            register_only_modes: &[READ_ONLY],
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_pbft::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
