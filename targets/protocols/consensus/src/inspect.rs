//! What the simulator's invariants may see of a core. Hosts in production have no use for it.

use crate::{NodeId, Version};

/// An entry of a log, as far as invariants compare it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryView {
    /// The term or epoch of its creation.
    pub term: u64,
    /// Its place in the total order.
    pub version: Version,
    /// A digest of all that it carries.
    pub digest: u64,
}

/// What a node has promised to candidates or leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The latest term or epoch that it heeds.
    pub term: u64,
    /// Whether it may have been given, or may be about to be, to another node.
    pub to_another: bool,
}

/// The words in which a protocol's invariants are told, and which of them hold for it at all.
#[derive(Clone, Copy, Debug)]
pub struct Words {
    /// `term`, or `epoch`.
    pub term: &'static str,
    /// `entry`, or `transaction`.
    pub entry: &'static str,
    /// A place in the total order: `index 7`.
    pub place: fn(Version) -> String,
    /// `elected`, or `established`.
    pub elected: &'static str,
    /// The name of: at most one leader in each term.
    pub one_leader: &'static str,
    /// The name of: logs that hold the same entry are equal up to there.
    pub log_matching: &'static str,
    /// The name of: what was committed is in the log of every later leader.
    pub leader_completeness: &'static str,
    /// The name of: no two nodes commit or apply different things at one place.
    pub agreement: &'static str,
    /// Whether two logs that hold the same entry are equal up to there. In Multi-Paxos each place is decided on its own.
    pub has_log_matching: bool,
    /// Whether logs hold only what the leader of its term broadcast, in its order, and terms in theirs.
    pub has_primary_order: bool,
}

impl Words {
    /// Those of a protocol that has neither a leader nor one log, so that no invariant on them says anything.
    pub const WITHOUT_LOG: Self = Self {
        term: "term",
        entry: "entry",
        place: |version| format!("version {}", version.0),
        elected: "elected",
        one_leader: "one-leader",
        log_matching: "log-matching",
        leader_completeness: "leader-completeness",
        agreement: "agreement",
        has_log_matching: false,
        has_primary_order: false,
    };
}

/// A core that can be looked into. A *position* counts the entries of its log from the beginning of history, from 1:
/// unlike versions, positions have no gaps. What is given here is true of a protocol without one log and without a leader.
pub trait Inspect {
    /// How its invariants are told.
    const WORDS: Words;
    /// The entry at `position`, if the log still holds it.
    fn entry(&self, position: u64) -> Option<EntryView> {
        let _ = position;
        None
    }
    /// The position before the first entry that the log still holds.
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
    /// What it has promised.
    fn promise(&self) -> Promise {
        Promise {
            term: 0,
            to_another: false,
        }
    }
    /// The voting members in force.
    fn voters(&self) -> Vec<NodeId>;
}
