//! The bundled atomic commit protocols: two systems that differ in their phases and their guarantees.

use std::process::Command;

use super::command::bundled_command;
use super::commit_mutants::{OF_THREE_PHASES, OF_TWO_PHASES};
use crate::system::{Asked, MembershipChanges, MutantInfo, NodeSpec, Properties, ReadModeInfo, System};

/// A system with transactions over objects that are each stored on one node.
#[derive(Clone, Copy, Debug)]
pub struct AtomicCommit {
    name: &'static str,
    summary: &'static str,
    read_modes: &'static [ReadModeInfo],
    versions: &'static str,
    mutants: &'static [MutantInfo],
}

/// Two-phase commit.
pub const TWO_PHASE: AtomicCommit = AtomicCommit {
    name: "2pc",
    summary: "two-phase commit: atomic, but in-doubt transactions keep their locks until a failed coordinator \
         recovers",
    read_modes: &[
        ReadModeInfo {
            name: "locked",
            claim: "linearizable",
            promise: "linearizable; transactions are strict serializable",
            how: LOCKED,
            asked: Asked::Voters,
            trusts_clocks: false,
        },
        ReadModeInfo {
            name: "committed",
            claim: "monotonic-per-node",
            promise: "reads of each object are monotonic, but may miss an acknowledged write; transactions see \
                 no uncommitted data, but may see part of another transaction",
            how: COMMITTED,
            asked: Asked::Voters,
            trusts_clocks: false,
        },
    ],
    versions: "per-key",
    mutants: OF_TWO_PHASES,
};

/// Three-phase commit.
///
/// An acknowledged write may be lost, and later operations proceed without it. Versions therefore do not order the
/// responses, and no claim is made about them.
pub const THREE_PHASE: AtomicCommit = AtomicCommit {
    name: "3pc",
    summary: "three-phase commit: non-blocking, but not atomic under a network partition",
    read_modes: &[
        ReadModeInfo {
            name: "locked",
            claim: "legal",
            promise: "same as 2pc as long as every message arrives in time; under a partition, acknowledged \
                 writes are lost and a transaction may be applied on only some nodes",
            how: LOCKED,
            asked: Asked::Voters,
            trusts_clocks: false,
        },
        ReadModeInfo {
            name: "committed",
            claim: "legal",
            promise: "same as 2pc as long as every message arrives in time; otherwise only that every value read \
                 was written",
            how: COMMITTED,
            asked: Asked::Voters,
            trusts_clocks: false,
        },
    ],
    versions: "none",
    mutants: OF_THREE_PHASES,
};

const LOCKED: &str =
    "like any transaction, the read locks its objects, so readers and writers block each other";
const COMMITTED: &str =
    "the node that owns an object immediately returns its last committed value, ignoring locks";

impl System for AtomicCommit {
    fn name(&self) -> &'static str {
        self.name
    }

    fn summary(&self) -> &'static str {
        self.summary
    }

    fn read_modes(&self) -> &'static [ReadModeInfo] {
        self.read_modes
    }

    fn properties(&self) -> Properties<'_> {
        Properties {
            versions: Some(self.versions),
            has_leader: false,
            // An object stays locked while its transaction writes to disk twice, and some workloads have only one
            // object.
            rate_max: RATE_MAX,
            membership: MembershipChanges::Nobody(
                "each object is stored on one node, and the membership is fixed",
            ),
            mutants: self.mutants,
            // Transactions see only committed data, even if reads are not claimed to be linearizable.
            fallback_claim: |_| Some("read-committed"),
            // Each object is stored on a single node, so a transaction over several objects may need all nodes.
            write_quorum: |voters, spans_objects, _| spans_objects.then_some(voters.into()),
            ..Properties::BUNDLED
        }
    }

    fn check_option(&self, name: &str, value: &str) -> Result<(), String> {
        splitbrain_commit::Options::default()
            .set(name, value)
            .map_err(|error| error.to_string())
    }

    fn node_command(&self, spec: &NodeSpec<'_>) -> Command {
        bundled_command(self.name(), spec)
    }
}

/// The rate that even a single object can sustain, in operations per second.
const RATE_MAX: f64 = 100.0;
