//! What an operation does to the state of a system.

use splitbrain_checker::history::{Action, Value};

/// Whether an operation reads, writes or does both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// It only reads, so other operations can be checked without it.
    Reads,
    /// It only writes.
    Writes,
    /// It both reads and writes, as a compare-and-set does.
    Both,
}

impl Effect {
    /// The register action that represents this effect. An operation that returns data counts as a read.
    #[must_use]
    pub fn as_action(self) -> Action {
        match self {
            Self::Reads | Self::Both => Action::Read,
            Self::Writes => Action::Write { value: Value(0) },
        }
    }
}
