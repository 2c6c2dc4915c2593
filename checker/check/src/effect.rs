//! What an operation does to the state of a system.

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
