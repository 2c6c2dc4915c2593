//! The levels as Adya has them: over every order of the versions of each key, by the cycles of dependencies.

use super::Txn;
use super::execution::{
    Execution, done, explain, is_consistent, is_writer, ordered, permutations, wrote_before,
};
use super::relation::Relation;
use crate::level::{Isolation, Level, Order};

/// The levels of `requested` that hold.
pub(super) fn held(txns: &[Txn], requested: &[Level]) -> Vec<Level> {
    let uncommitted = |level: &&Level| {
        level.isolation == Isolation::ReadUncommitted && !wrote_before(txns, level.order).has_cycle()
    };
    let mut held: Vec<Level> = requested.iter().filter(uncommitted).copied().collect();
    let is_consistent = is_consistent(txns);
    for done in done(txns) {
        let orders = |key: usize| {
            let writers = done.iter().copied().filter(|txn| is_writer(&txns[*txn], key));
            permutations(&writers.collect::<Vec<_>>())
        };
        let second = orders(1);
        for first in orders(0) {
            for second in &second {
                let Some(execution) = explain(txns, [first.clone(), second.clone()]) else {
                    continue;
                };
                let dependencies = Dependencies::of(txns, &execution, is_consistent);
                for level in requested {
                    if level.isolation != Isolation::ReadUncommitted
                        && !held.contains(level)
                        && dependencies.keep(txns, &execution, *level)
                    {
                        held.push(*level);
                    }
                }
            }
        }
    }
    held
}

/// Who depends on whom, by each order of transactions.
struct Dependencies {
    /// Wrote an earlier version, was read by, and did not see.
    ww: Relation,
    wr: Relation,
    rw: Relation,
    /// Whose writes were seen by whom.
    sees: Relation,
    orders: [Relation; 3],
    is_consistent: bool,
}

impl Dependencies {
    fn of(txns: &[Txn], execution: &Execution, is_consistent: bool) -> Self {
        let none = Relation::default();
        let (mut ww, mut wr, mut rw, mut sees) = (none, none, none, none);
        for writers in &execution.writers {
            for (at, writer) in writers.iter().enumerate() {
                writers[at + 1..].iter().for_each(|later| ww.add(*writer, *later));
            }
        }
        for (txn, reads) in execution.reads.iter().enumerate() {
            for seen in reads {
                let (before, after) = execution.writers[seen.key].split_at(seen.count);
                before.last().into_iter().for_each(|writer| wr.add(*writer, txn));
                let others = after.iter().filter(|writer| **writer != txn);
                others.for_each(|writer| rw.add(txn, *writer));
                let shown = execution.shown(txns, *seen).iter();
                shown.for_each(|writer| sees.add(*writer, txn));
            }
        }
        Self {
            ww,
            wr,
            rw,
            sees,
            orders: Order::ALL.map(|order| ordered(txns, order)),
            is_consistent,
        }
    }

    fn keep(&self, txns: &[Txn], execution: &Execution, level: Level) -> bool {
        let order = self.orders[level.order as usize];
        let flow = self.ww | self.wr | order;
        if flow.has_cycle() {
            return false;
        }
        match level.isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => true,
            Isolation::CursorStability => execution.reads.iter().enumerate().all(|(txn, reads)| {
                let is_next = |key: usize, count: usize| execution.writers[key].get(count) == Some(&txn);
                reads
                    .iter()
                    .all(|seen| !seen.updates || is_next(seen.key, seen.count))
            }),
            Isolation::MonotonicAtomicView => execution.reads.iter().enumerate().all(|(txn, reads)| {
                (0..reads.len()).all(|at| {
                    let shown = execution.shown(txns, reads[at]);
                    let missed = |other: &usize| {
                        let mut later = reads[at + 1..].iter();
                        later.any(|seen| misses(execution, txn, *other, seen.key, seen.count))
                    };
                    !shown.iter().any(missed)
                })
            }),
            Isolation::ReadAtomic => self.is_consistent && keeps(execution, self.sees | order),
            Isolation::Causal => {
                let visible = (self.sees | order).closure();
                self.is_consistent && !visible.has_self_loop() && keeps(execution, visible)
            }
            Isolation::ParallelSnapshotIsolation => {
                self.is_consistent && !flow.closure().then(&self.rw).has_self_loop()
            }
            Isolation::SnapshotIsolation => self.is_consistent && !(flow | flow.then(&self.rw)).has_cycle(),
            Isolation::RepeatableRead | Isolation::Serializable => {
                self.is_consistent && !(flow | self.rw).has_cycle()
            }
        }
    }
}

/// Whether a transaction that is to see another reads something older.
fn misses(execution: &Execution, txn: usize, other: usize, key: usize, count: usize) -> bool {
    other != txn && execution.place(other, key).is_some_and(|place| place >= count)
}

/// Whether every transaction sees all that are visible to it.
fn keeps(execution: &Execution, visible: Relation) -> bool {
    execution.reads.iter().enumerate().all(|(txn, reads)| {
        let others = (0..execution.reads.len()).filter(|other| visible.has(*other, txn));
        let is_missed = |other: usize| {
            let mut reads = reads.iter();
            reads.any(|seen| misses(execution, txn, other, seen.key, seen.count))
        };
        !others.into_iter().any(is_missed)
    })
}
