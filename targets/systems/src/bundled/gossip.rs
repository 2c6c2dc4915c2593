//! The bundled gossip store.

use std::process::Command;

use super::command::bundled_command;
use super::gossip_mutants::MUTANTS;
use crate::system::{Asked, MembershipChanges, NodeSpec, Properties, REGISTER, ReadModeInfo, System};

/// Leaderless replicas that all accept writes and propagate them by gossip.
#[derive(Clone, Copy, Debug, Default)]
pub struct Gossip;

const READ_MODES: &[ReadModeInfo] = &[ReadModeInfo {
    name: "local",
    claim: "monotonic-per-node",
    promise: "reads are monotonic at each node, even across restarts, but may be arbitrarily stale; all nodes \
         eventually converge",
    how: "any node responds immediately from its local disk",
    asked: Asked::Voters,
    trusts_clocks: false,
}];

impl System for Gossip {
    fn name(&self) -> &'static str {
        "gossip"
    }

    fn summary(&self) -> &'static str {
        "leaderless replicas that all accept writes and spread them by gossip and anti-entropy: mergeable \
         sets, counters and registers"
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        READ_MODES
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            workloads: Some(&[
                REGISTER,
                "set",
                "counter",
                "pn-counter",
                "broadcast",
                "unique-ids",
                "echo",
            ]),
            // Timestamps increase within a key, but seeing a timestamp on one key does not imply seeing all earlier
            // writes to other keys.
            versions: Some("per-key"),
            has_leader: false,
            has_cas: false,
            is_eventual: true,
            membership: MembershipChanges::Nobody("its membership is fixed"),
            mutants: MUTANTS,
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_gossip::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}
