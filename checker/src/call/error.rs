//! Errors in the sequence of events of a history.

use thiserror::Error;

use super::Process;

/// Why an event cannot follow the events before it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum CallError {
    /// A completion without an invocation.
    #[error("process {process} completes an op that it has not invoked")]
    NotInvoked {
        /// The process.
        process: Process,
    },
    /// A process that looked like a fault injector, and then invokes an op.
    #[error("process {process} invokes an op after an earlier `info` event that had no invocation")]
    InfoBeforeInvoke {
        /// The process.
        process: Process,
    },
    /// A second invocation while the first is open.
    #[error("process {process} invokes an op while its {open} is still open")]
    StillOpen {
        /// The process.
        process: Process,
        /// The open call.
        open: String,
    },
    /// Operations have no process, and two with the same function are open at once.
    #[error(
        "two ops with the same `f` are open at once, and there is no `process` to match their completions; \
         add a `process` to each op"
    )]
    NoProcess,
    /// Some operations have a process, and others do not.
    #[error("some ops have a `process` and some do not; add it to all of them")]
    MixedProcesses,
    /// A completion whose function or key differs from its invocation's.
    #[error("process {process} completes {completed}, but its open op is {invoked}")]
    OtherCall {
        /// The process.
        process: Process,
        /// The invocation.
        invoked: String,
        /// The completion.
        completed: String,
    },
    /// A completion whose value contradicts its invocation's.
    #[error("{invoked} was completed with {completed}; {fix}")]
    OtherValue {
        /// The invoked value.
        invoked: String,
        /// The completed value.
        completed: String,
        /// How to fix the history.
        fix: &'static str,
    },
    /// A completion earlier than the invocation.
    #[error("time goes backward, from {before} ns to {now} ns")]
    TimeBackward {
        /// The time of the previous event.
        before: u64,
        /// The time of this event.
        now: u64,
    },
    /// Some events have a time, and others do not.
    #[error("some events have a time and some do not; add it to all of them or to none")]
    MixedTimes,
    /// Some values have a key, and others do not.
    #[error(
        "some ops have a key and some do not; use [key value] in all invocations and completions, or in none"
    )]
    MixedKeys,
    /// All values are pairs and reads are invoked with their results, so the first element may or may not be a
    /// key.
    #[error(
        "every value is a pair, and it is ambiguous whether the first element is a key; invoke reads with \
         [key nil], or put the key in its own field"
    )]
    KeysOrPairs,
    /// Reads return `[version value]`, but this operation has no such pair.
    #[error("reads return [version value], but {found} is not such a pair")]
    NoVersion {
        /// The operation.
        found: String,
    },
    /// The history has too many calls for 32-bit indices.
    #[error("more than {} ops in one history", u32::MAX - 1)]
    TooManyCalls,
}
