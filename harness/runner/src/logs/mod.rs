//! The event log of a run: what the nodes logged, on the run's clock, merged with what the harness observed.
//!
//! Nodes write to their log files directly, so nothing here can block them. During the run, threads follow those files and copy each
//! line with its time to `logs/NODE/SOURCE.jsonl`. Readers merge these files as streams.

pub(crate) mod capture;
mod changes;
pub(crate) mod excerpt;
mod follower;
pub(crate) mod merge;
pub(crate) mod operations;
mod pattern;
pub(crate) mod search;

pub use merge::{timeline, untimed_lines};
pub use operations::of_key;

/// The sources of the events that are not lines of a log.
pub mod source {
    /// The start and the end of a fault, and its evidence.
    pub const FAULT: &str = "fault";
    /// A node's role or process state has changed.
    pub const ROLE: &str = "role";
    /// An error that a client received.
    pub const CLIENT: &str = "client";
    /// A completed operation.
    pub const OPERATION: &str = "op";
    /// The operation that violates a claim.
    pub const VIOLATION: &str = "violation";
    /// A failed assertion or test command.
    pub const ASSERTION: &str = "assertion";

    /// Whether the harness reports the events of a source, as opposed to a program or a client.
    #[must_use]
    pub fn is_harness(source: &str) -> bool {
        [FAULT, ROLE, OPERATION, VIOLATION, ASSERTION].contains(&source)
    }
}
