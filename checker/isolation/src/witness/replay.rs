//! Commits transactions one at a time, as far as a level allows.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_checker::call::Calls;
use splitbrain_checker::history::Outcome;

use super::accesses::Read;
use super::record::Record;
use crate::level::{Isolation, Level, Order};
use crate::limits::{LimitExceeded, Limits};

/// The maximum number of commits that a search tries.
const TRIES_MAX: u32 = 20_000_000;

/// The replay of a subset of a history's transactions.
pub(super) struct Replay<'a> {
    calls: &'a Calls,
    record: &'a Record,
    level: Level,
    limits: &'a Limits,
    /// For each transaction, those that must commit before it, and the objects that it writes.
    needs: Vec<Vec<usize>>,
    writes: Vec<Vec<usize>>,
    /// The uncommitted transactions, by completion time.
    open: BTreeSet<(u64, usize)>,
    /// The committed transactions in order, and the same for the writers of each object.
    commits: Vec<usize>,
    writers: Vec<Vec<usize>>,
    is_committed: Vec<bool>,
    tries: u32,
}

impl<'a> Replay<'a> {
    /// The state before any of `txns`, which must be sorted, has committed.
    pub(super) fn new(
        calls: &'a Calls,
        record: &'a Record,
        level: Level,
        txns: &[usize],
        limits: &'a Limits,
    ) -> Self {
        let count = calls.calls.len();
        let (mut needs, mut writes) = (vec![Vec::new(); count], vec![Vec::new(); count]);
        let is_among = |txn: &usize| txns.binary_search(txn).is_ok();
        for (number, object) in record.objects.iter().enumerate() {
            let mut last = None;
            for (at, txn) in object
                .ordered
                .iter()
                .chain(&object.rest)
                .enumerate()
                .filter(|(_, txn)| is_among(txn))
            {
                needs[*txn].extend(last.filter(|last| last != txn));
                writes[*txn].push(number);
                if at < object.ordered.len() {
                    last = Some(*txn);
                }
            }
        }
        let mut sessions = BTreeMap::new();
        for txn in txns.iter().copied() {
            if level.isolation != Isolation::ReadUncommitted {
                let reads = record.reads[txn].iter();
                needs[txn].extend(reads.filter_map(|read| read.shown.iter().copied().rfind(is_among)));
            }
            let call = &calls.calls[txn];
            needs[txn].extend(sessions.get(&call.process));
            if level.order != Order::Free && call.outcome == Outcome::Ok {
                sessions.insert(&call.process, txn);
            }
        }
        Self {
            calls,
            record,
            level,
            limits,
            needs,
            writes,
            open: txns.iter().map(|txn| (end(calls, *txn), *txn)).collect(),
            commits: Vec::new(),
            writers: vec![Vec::new(); record.objects.len()],
            is_committed: vec![false; count],
            tries: 0,
        }
    }

    /// Whether the remaining transactions can commit in some order.
    pub(super) fn has_order(&mut self) -> Result<bool, LimitExceeded> {
        for (_, txn) in self.open.clone() {
            self.tries += 1;
            if self.tries > TRIES_MAX {
                return Err(LimitExceeded::Work);
            }
            if self.commit(txn)? {
                if self.has_order()? {
                    return Ok(true);
                }
                self.undo(txn);
            }
        }
        Ok(self.open.is_empty())
    }

    /// Commits a transaction if it can be next, and returns whether it could.
    pub(super) fn commit(&mut self, txn: usize) -> Result<bool, LimitExceeded> {
        let is_early = self.needs[txn].iter().any(|needed| !self.is_committed[*needed])
            || self
                .open
                .first()
                .is_some_and(|(_, first)| self.is_ordered(*first, txn));
        if is_early {
            return Ok(false);
        }
        let reads = self.record.reads[txn].iter();
        for read in reads.filter(|_| self.level.isolation > Isolation::ReadCommitted) {
            let last = read.shown.iter().rfind(|writer| self.is_committed[**writer]);
            // If the writer of a register is not in the subset, the later writes are unknown.
            if last.is_none() && !read.shown.is_empty() && !self.record.objects[read.object].is_list {
                continue;
            }
            for missed in self.writers[read.object]
                .iter()
                .rev()
                .take_while(|writer| Some(*writer) != last)
            {
                if self.must_see(txn, read, *missed)? {
                    return Ok(false);
                }
            }
        }
        self.open.remove(&(end(self.calls, txn), txn));
        self.commits.push(txn);
        self.is_committed[txn] = true;
        self.writes[txn]
            .iter()
            .for_each(|object| self.writers[*object].push(txn));
        Ok(true)
    }

    fn undo(&mut self, txn: usize) {
        self.open.insert((end(self.calls, txn), txn));
        self.commits.pop();
        self.is_committed[txn] = false;
        for object in &self.writes[txn] {
            self.writers[*object].pop();
        }
    }

    /// Whether a read of `txn` must see a committed `writer`. This is the definition of the levels.
    fn must_see(&self, txn: usize, read: &Read, writer: usize) -> Result<bool, LimitExceeded> {
        self.limits.check(0)?;
        let mut since = self
            .commits
            .iter()
            .rev()
            .copied()
            .take_while(|later| *later != writer);
        Ok(match self.level.isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => false,
            Isolation::CursorStability => read.updates,
            Isolation::MonotonicAtomicView => {
                let mut reads = self.record.reads[txn].iter();
                reads.any(|earlier| earlier.step < read.step && earlier.shown.contains(&writer))
            }
            Isolation::ReadAtomic => self.sees(txn, writer),
            // Visibility is transitive.
            Isolation::Causal | Isolation::ParallelSnapshotIsolation => {
                let mut past = vec![txn];
                for other in since.chain([writer]) {
                    self.limits.check(0)?;
                    if past.iter().rev().any(|later| self.sees(*later, other)) {
                        past.push(other);
                    }
                }
                past.last() == Some(&writer)
            }
            // A transaction that sees another also sees all that committed before it.
            Isolation::SnapshotIsolation => {
                self.sees(txn, writer) || since.any(|later| self.sees(txn, later))
            }
            Isolation::RepeatableRead | Isolation::Serializable => true,
        })
    }

    /// Whether a transaction directly sees one that committed `before` it.
    fn sees(&self, txn: usize, before: usize) -> bool {
        let have_write_conflict = || {
            self.writes[txn]
                .iter()
                .any(|object| self.writes[before].contains(object))
        };
        self.is_ordered(before, txn)
            || self.record.reads[txn]
                .iter()
                .any(|read| read.shown.contains(&before))
            || (self.level.isolation.implies(Isolation::ParallelSnapshotIsolation) && have_write_conflict())
    }

    /// Whether session order or real time, as far as the level requires them, orders `one` before `other`.
    fn is_ordered(&self, one: usize, other: usize) -> bool {
        let (first, second) = (&self.calls.calls[one], &self.calls.calls[other]);
        let by_session = one < other && first.outcome == Outcome::Ok && first.process == second.process;
        match self.level.order {
            Order::Free => false,
            Order::Session => by_session,
            Order::RealTime => by_session || end(self.calls, one) < second.invoked_ns,
        }
    }
}

/// A transaction's completion time, which is infinite if its outcome is unknown.
fn end(calls: &Calls, txn: usize) -> u64 {
    let call = &calls.calls[txn];
    call.end_ns().map_or(u64::MAX, |end| end.max(call.invoked_ns))
}
