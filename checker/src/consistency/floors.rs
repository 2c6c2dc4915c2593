//! The cross-key conditions for a history that is checked a few keys at a time, with versions that span all keys.
//!
//! Other keys constrain an operation only through its *floors*: the greatest version that its session or node had shown
//! when it was invoked, and for some models that of all writes. Floors are computed while the history is streamed, and
//! later compared with the writes of the operation's own key. A model holds if it holds on each key and no operation is
//! below its floors. `session` has the floors of `sequential`, which can prove it but not refute it.

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use super::Consistency;
use super::finding::Known;
use crate::history::{History, Key, Op, Outcome, VersionScope};
use crate::write_index::{shown, written};

/// A version that had been shown, and its key.
pub type Floor = Option<(u64, Key)>;

/// A session, a node in a term, or with `None` all writes.
type Group = Option<(u64, u64)>;

/// The floors of one model.
#[derive(Debug)]
pub struct Floors {
    model: Consistency,
    /// The times at which each group's greatest version increased, with the new version and its key.
    rises: FxHashMap<Group, VecDeque<(u64, u64, Key)>>,
    is_complete: bool,
}

impl Floors {
    /// Returns `None` if `model` holds whenever it holds on each key.
    #[must_use]
    pub fn new(model: Consistency) -> Option<Self> {
        use Consistency as C;
        let is_local = matches!(
            model,
            C::Linearizable | C::Regular | C::MonotonicReads | C::ReadYourWrites | C::Eventual | C::Legal
        );
        (!is_local).then(|| Self {
            model,
            rises: FxHashMap::default(),
            is_complete: true,
        })
    }

    /// Whether every op that raises a floor reported its version. Otherwise a violation may go unnoticed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.is_complete
    }

    fn is_by_node(&self) -> bool {
        matches!(
            self.model,
            Consistency::MonotonicPerNode | Consistency::MonotonicPerLeader
        )
    }

    /// The floors of the next op, in the order of [`stream_native`](crate::history::stream_native) and with its horizon.
    pub fn push(&mut self, op: &Op, horizon_ns: u64) -> [Floor; 2] {
        let is_write = written(op).is_some();
        let own = match self.model {
            Consistency::MonotonicPerNode => op.served_by.map(|node| (node.0.into(), 0)),
            Consistency::MonotonicPerLeader => op.served_by.map(|node| node.0.into()).zip(op.term),
            _ => Some((op.process.0, 0)),
        };
        let raises = match self.model {
            Consistency::Prefix | Consistency::WritesFollowReads => !is_write,
            Consistency::MonotonicWrites => is_write,
            _ => true,
        };
        let of_writes = is_write && self.model == Consistency::OrderedSequential;
        let floors = [
            own.and_then(|_| self.floor(own, op, raises, horizon_ns)),
            of_writes
                .then(|| self.floor(None, op, true, horizon_ns))
                .flatten(),
        ];
        if op.outcome == Outcome::Info && !self.is_by_node() {
            // The session has ended.
            self.rises.remove(&own);
        }
        floors
    }

    fn floor(&mut self, group: Group, op: &Op, raises: bool, horizon_ns: u64) -> Floor {
        let value = shown(op)?;
        let is_session = group.is_some() && !self.is_by_node();
        let rises = self.rises.entry(group).or_default();
        while rises.get(1).is_some_and(|(since_ns, ..)| *since_ns < horizon_ns) {
            rises.pop_front();
        }
        // The earlier operations of a session come first, even if their timestamps are equal.
        let before = rises.partition_point(|(since_ns, ..)| is_session || *since_ns < op.invoked_ns);
        let floor = before.checked_sub(1).map(|last| (rises[last].1, rises[last].2));
        if raises && op.outcome != Outcome::Info {
            match value.map_or(Some(0), |_| op.version.map(|version| version.0)) {
                None => self.is_complete = false,
                Some(version) if rises.back().is_none_or(|(_, highest, _)| *highest < version) => {
                    rises.push_back((op.end_ns(), version, op.key));
                }
                Some(_) => {}
            }
        }
        floor
    }

    /// Two keys that together may violate the model. `part` has all operations of its keys, and `floors` their floors.
    #[must_use]
    pub fn suspects(&self, part: &History, floors: &[[Floor; 2]]) -> Option<[Key; 2]> {
        use Consistency as C;
        let known = Known::new(part, VersionScope::AllKeys);
        part.ops.iter().zip(floors).find_map(|(op, [own, of_writes])| {
            let (version, is_write) = (known.write_index.version(op)?, written(op).is_some());
            let (comes_after, sees_all) = match self.model {
                C::Prefix => (false, !is_write),
                C::SessionPerKey | C::MonotonicWrites | C::WritesFollowReads => (is_write, false),
                C::MonotonicPerNode | C::MonotonicPerLeader => (false, op.outcome != Outcome::Info),
                _ => (is_write, true),
            };
            let misses = |floor: u64| {
                known
                    .next_write(op.key, version)
                    .is_some_and(|next| next.version <= floor)
            };
            let below =
                own.filter(|(floor, _)| (comes_after && version <= *floor) || (sees_all && misses(*floor)));
            let (_, other) = below.or(of_writes.filter(|(floor, _)| version <= *floor))?;
            Some([op.key, other])
        })
    }
}
