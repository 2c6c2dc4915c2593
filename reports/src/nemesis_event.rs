//! The format of `nemesis.jsonl`.

use serde::{Deserialize, Serialize};

/// One line of `nemesis.jsonl`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case")]
pub enum NemesisEvent {
    /// A fault took effect.
    Start {
        /// Nanoseconds on the history's clock.
        time: u64,
        /// The [`id`](crate::results::FaultRecord::id) of the fault.
        fault: u32,
        /// Its [`kind`](crate::results::FaultRecord::kind).
        kind: String,
        /// Its [`variant`](crate::results::FaultRecord::variant).
        variant: String,
        /// The affected nodes.
        nodes: Vec<String>,
    },
    /// A fault was healed.
    Stop {
        /// Nanoseconds on the history's clock.
        time: u64,
        /// The [`id`](crate::results::FaultRecord::id) of the fault.
        fault: u32,
        /// Whether its effect was confirmed.
        proven: bool,
        /// The evidence.
        evidence: Vec<String>,
    },
    /// A node has changed its role or term, or has restarted.
    Node {
        /// Nanoseconds on the history's clock.
        time: u64,
        /// The node.
        node: String,
        /// `leader`, `follower`, `candidate`, `observer`, `down` or `paused`; `blocked` by an in-doubt transaction; `unknown` if
        /// it runs but reports no role.
        role: String,
        /// Its term or epoch.
        term: u64,
    },
    /// The last observation that confirmed a node's latest [`NemesisEvent::Node`], before a change or at the end.
    Seen {
        /// Nanoseconds on the history's clock.
        time: u64,
        /// The node.
        node: String,
    },
    /// The clock of a node's process was read, in a run with clock faults.
    Clock {
        /// Nanoseconds on the history's clock.
        time: u64,
        /// The node.
        node: String,
        /// The lower bound of its gain on the history's clock since it was first read in this process, in
        /// microseconds; negative if it is behind.
        least_us: i64,
        /// The upper bound.
        most_us: i64,
    },
}
