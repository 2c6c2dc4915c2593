//! The state that a core exposes to the simulator's invariants. Other hosts do not use it.

use crate::{NodeId, Version};

/// The fields of a log entry that invariants compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryView {
    /// The term or epoch in which the entry was created.
    pub term: u64,
    /// The entry's position in the total order.
    pub version: Version,
    /// A digest of the entry's content.
    pub digest: u64,
}

/// What a node has promised to candidates or leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The latest term or epoch that the node has accepted.
    pub term: u64,
    /// Whether the promise may have been made, or may be about to be made, to another node.
    pub to_another: bool,
}

/// A protocol's terminology for reporting invariant violations, and which invariants apply to it.
#[derive(Clone, Copy, Debug)]
pub struct Terminology {
    /// `term`, or `epoch`.
    pub term: &'static str,
    /// `entry`, or `transaction`.
    pub entry: &'static str,
    /// Formats a position in the total order, such as `index 7`.
    pub format_position: fn(Version) -> String,
    /// `elected`, or `established`.
    pub elected: &'static str,
    /// The name of the invariant that each term has at most one leader.
    pub one_leader: &'static str,
    /// The name of the invariant that logs with a common entry are identical up to that entry.
    pub log_matching: &'static str,
    /// The name of the invariant that every later leader's log contains all committed entries.
    pub leader_completeness: &'static str,
    /// The name of the invariant that no two nodes commit or apply different entries at the same position.
    pub agreement: &'static str,
    /// Whether log matching applies. It does not in Multi-Paxos, where each slot is decided independently.
    pub has_log_matching: bool,
    /// Whether primary order applies: logs contain only what each term's leader broadcast, in broadcast and
    /// term order.
    pub has_primary_order: bool,
}

impl Terminology {
    /// For a protocol with no leader and no single log, where the log invariants hold vacuously.
    pub const WITHOUT_LOG: Self = Self {
        term: "term",
        entry: "entry",
        format_position: |version| format!("version {}", version.0),
        elected: "elected",
        one_leader: "one-leader",
        log_matching: "log-matching",
        leader_completeness: "leader-completeness",
        agreement: "agreement",
        has_log_matching: false,
        has_primary_order: false,
    };
}

/// A core whose state the simulator can inspect. A *position* counts log entries from the start of the
/// history, beginning at 1. Unlike versions, positions have no gaps. The default methods describe a protocol
/// with no leader and no single log.
pub trait Inspect {
    /// The protocol's terminology and applicable invariants.
    const TERMINOLOGY: Terminology;
    /// The entry at `position`, unless it has been compacted.
    fn entry(&self, position: u64) -> Option<EntryView> {
        let _ = position;
        None
    }
    /// The position before the first retained entry.
    fn base(&self) -> u64 {
        0
    }
    /// The position up to which everything is known to be committed.
    fn committed(&self) -> u64 {
        0
    }
    /// The position of the last entry.
    fn last(&self) -> u64 {
        0
    }
    /// The node's latest promise.
    fn promise(&self) -> Promise {
        Promise {
            term: 0,
            to_another: false,
        }
    }
    /// The key, value and version of each register, if the core stores them itself instead of applying commands.
    fn registers(&self) -> Vec<(u64, i64, Version)> {
        Vec::new()
    }
    /// The current voting members.
    fn voters(&self) -> Vec<NodeId>;
}
