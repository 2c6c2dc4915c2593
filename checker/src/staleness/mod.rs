//! Measures read staleness: provable lower bounds in versions and in time, computed in O(n log n).
//!
//! This follows Golab, Li and Shah, "Analyzing consistency properties for fun and profit" (PODC 2011). A read is
//! at least as stale as the oldest newer value that some op had *exhibited* (written or returned) when the read
//! was invoked. If ops report versions, values are ordered by version. Otherwise, unique values are ordered by
//! real time: a value is newer than another if its write was invoked after the other value had been exhibited.

mod stable;
mod summary;
mod values;
mod versions;

pub use stable::stable_latencies_ns;
pub use summary::StalenessSummary;

use std::cmp::Reverse;
use std::time::{Duration, Instant};

use crate::budget::Budget;
use crate::history::{Action, History, NodeName, OpIndex, Outcome, ReadModeId};
use crate::linearizable::{Decision, decide};
use crate::lower::{KeyOps, split};
use crate::sort::SortByInts;
use crate::write_index::{Unwritten, WriteIndex, by_key, observed, written};

/// The staleness of one successful read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadStaleness {
    /// The read.
    pub op: OpIndex,
    /// Its read mode.
    pub read_mode: Option<ReadModeId>,
    /// The node that served it.
    pub served_by: Option<NodeName>,
    /// The invocation time, in nanoseconds on the history's clock.
    pub invoked_ns: u64,
    /// A lower bound on the number of newer values of its key that were exhibited before its invocation.
    pub versions_behind: u64,
    /// A lower bound on the time from when the first of these values was exhibited to the invocation, in
    /// nanoseconds. 0 if and only if the read is not provably stale.
    pub behind_ns: u64,
    /// Set if the read returned an impossible value. Such a read does not count as stale.
    pub anomaly: Option<ReadAnomaly>,
}

/// A read of an impossible value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReadAnomaly {
    /// Every write of the value was invoked after the read had returned.
    Future,
    /// The value was never written, or all its writes definitely failed.
    Phantom,
}

/// The staleness of all successful reads of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Staleness {
    /// The reads that could be measured, in invocation order.
    pub reads: Vec<ReadStaleness>,
    /// The number of successful reads that could not be measured, because their key has repeated values and no
    /// versions.
    pub unjudged: u64,
}

/// Measures every successful read of `history`. All writes and the reads of all read modes count as evidence that
/// a value existed. To measure one read mode against its own reads only, pass [`History::for_read_mode`].
#[must_use]
pub fn staleness(history: &History) -> Staleness {
    let write_index = WriteIndex::new(history);
    let mut found = Staleness::default();
    for (_, positions) in by_key(history) {
        let key = KeyReads::new(&write_index, &positions);
        let has_versions = positions.iter().any(|p| write_index.op(*p).version.is_some());
        if has_versions && !key.has_reused_versions() {
            let before = found.reads.len();
            versions::measure(&key, &mut found);
            let of_key = &mut found.reads[before..];
            // A read of a linearizable register is not stale, even if a version is out of order.
            if of_key.iter().any(ReadStaleness::is_stale) && is_linearizable(history, &positions) {
                for read in of_key {
                    (read.versions_behind, read.behind_ns) = (0, 0);
                }
            }
        } else if key.has_unique_values() {
            values::measure(&key, &mut found);
        } else {
            found.unjudged += key.reads().count() as u64;
        }
    }
    found.reads.sort_by_ints(|read| read.op.0);
    found
}

/// The time limit for searching a key whose linearizability cannot be decided from its values alone.
const SEARCH_TIME: Duration = Duration::from_secs(1);
const SEARCH_BYTES: usize = 256 << 20;

/// Whether these ops, which all have the same key, are provably linearizable.
fn is_linearizable(history: &History, positions: &[u32]) -> bool {
    let ops = positions.iter().map(|at| history.ops[*at as usize].clone());
    let part = History {
        ops: ops.collect(),
        ..History::default()
    };
    let budget = Budget::new(Some(Instant::now() + SEARCH_TIME), SEARCH_BYTES);
    let is_linearizable = |key: &KeyOps| matches!(decide(key, &budget).1, Decision::Linearizable);
    split(&part).iter().all(is_linearizable)
}

/// The maximum number of versions by which any of these reads is behind in every order of the writes. Uses real
/// time only and ignores reported versions. The ops must have the same key and unique values.
pub(crate) fn versions_behind_max(write_index: &WriteIndex<'_>, positions: &[u32]) -> u64 {
    let mut found = Staleness::default();
    values::measure(&KeyReads::new(write_index, positions), &mut found);
    let behind = found.reads.iter().map(|read| read.versions_behind);
    behind.max().unwrap_or(0)
}

/// The ops of one key.
struct KeyReads<'a> {
    write_index: &'a WriteIndex<'a>,
    positions: &'a [u32],
}

impl<'a> KeyReads<'a> {
    fn new(write_index: &'a WriteIndex<'a>, positions: &'a [u32]) -> Self {
        Self {
            write_index,
            positions,
        }
    }

    fn has_unique_values(&self) -> bool {
        self.positions.iter().map(|p| self.write_index.op(*p)).all(|op| {
            let writers = written(op).and_then(|value| self.write_index.writers(op.key, value));
            writers.is_none_or(|writers| writers.count == 1)
        })
    }

    /// Whether a write got no greater version than the greatest before its invocation, and that is from an earlier term. The log
    /// was then truncated, and a greater version need not be newer.
    fn has_reused_versions(&self) -> bool {
        let ops = self
            .positions
            .iter()
            .map(|p| self.write_index.op(*p))
            .filter(|op| op.outcome == Outcome::Ok);
        let mut greatest = Vec::from_iter(
            ops.clone()
                .filter_map(|op| Some((op.end_ns(), (op.version?, Reverse(op.term?))))),
        );
        greatest.sort_by_ints(|it| it.0);
        for at in 1..greatest.len() {
            greatest[at].1 = greatest[at].1.max(greatest[at - 1].1);
        }
        ops.filter(|op| op.action != Action::Read).any(|op| {
            let before = greatest[..greatest.partition_point(|it| it.0 < op.invoked_ns)].last();
            before.is_some_and(|(_, (version, Reverse(term)))| {
                op.version.is_some_and(|it| it <= *version) && op.term > Some(*term)
            })
        })
    }

    /// The positions of the successful reads.
    fn reads(&self) -> impl Iterator<Item = u32> {
        let is_read = |p: &u32| {
            let op = self.write_index.op(*p);
            op.action == Action::Read && op.outcome == Outcome::Ok && op.observed.is_some()
        };
        self.positions.iter().copied().filter(is_read)
    }

    fn anomaly(&self, position: u32) -> Option<ReadAnomaly> {
        let op = self.write_index.op(position);
        match self.write_index.unwritten(op, observed(op)?)? {
            Unwritten::Phantom => Some(ReadAnomaly::Phantom),
            Unwritten::Future => Some(ReadAnomaly::Future),
        }
    }

    fn finding(&self, position: u32, versions_behind: u64, behind_ns: u64) -> ReadStaleness {
        let op = self.write_index.op(position);
        ReadStaleness {
            op: self.write_index.history.index_of(position as usize),
            read_mode: op.read_mode,
            served_by: op.served_by,
            invoked_ns: op.invoked_ns,
            versions_behind,
            behind_ns,
            anomaly: self.anomaly(position),
        }
    }
}
