//! The levels by what each transaction must see: over every order of commits, each has a set of others that are visible to it, and reads
//! of each key what the last of them wrote (Cerone, Bernardi and Gotsman, "A framework for transactional consistency models with atomic
//! visibility", 2015).

use super::Txn;
use super::execution::{
    Execution, done, explain, is_consistent, is_writer, ordered, permutations, wrote_before,
};
use super::relation::{Relation, TXNS_MAX};
use crate::level::{Isolation, Level, Order};

/// The levels of `requested` that hold.
pub(super) fn held(txns: &[Txn], requested: &[Level]) -> Vec<Level> {
    let mut held = Vec::new();
    let returned: Vec<usize> = (0..txns.len()).collect();
    let is_uncommitted = |level: &&Level| level.isolation == Isolation::ReadUncommitted;
    for level in requested.iter().filter(is_uncommitted) {
        let before = wrote_before(txns, level.order);
        if permutations(&returned)
            .iter()
            .any(|commits| Commits::of(commits).keep(&before))
        {
            held.push(*level);
        }
    }
    let orders = Order::ALL.map(|order| ordered(txns, order));
    let is_consistent = is_consistent(txns);
    for commits in done(txns).flat_map(|done| permutations(&done)) {
        let writers = |key: usize| {
            commits
                .iter()
                .copied()
                .filter(|txn| is_writer(&txns[*txn], key))
                .collect()
        };
        let Some(execution) = explain(txns, [writers(0), writers(1)]) else {
            continue;
        };
        let run = Run::new(txns, execution, Commits::of(&commits));
        for level in requested.iter().filter(|level| !is_uncommitted(level)) {
            let is_atomic = level.isolation >= Isolation::ReadAtomic;
            if !held.contains(level)
                && (is_consistent || !is_atomic)
                && run.keeps(&orders[level.order as usize], level.isolation)
            {
                held.push(*level);
            }
        }
    }
    held
}

/// By transaction those that committed before, as bits; and all that did.
struct Commits([u8; TXNS_MAX], u8);

impl Commits {
    fn of(commits: &[usize]) -> Self {
        let (mut before, mut all) = ([0; TXNS_MAX], 0);
        for txn in commits {
            before[*txn] = all;
            all |= 1 << txn;
        }
        Self(before, all)
    }

    /// Whether who is related to another committed before it.
    fn keep(&self, relation: &Relation) -> bool {
        let before = relation.reversed();
        (0..TXNS_MAX).all(|txn| before.of(txn) & !self.0[txn] == 0)
    }
}

/// An execution with an order of commits.
struct Run {
    execution: Execution,
    commits: Commits,
    /// By transaction those whose writes it saw, and those that committed before it and wrote a key that it writes too.
    seen: [u8; TXNS_MAX],
    conflicts: [u8; TXNS_MAX],
    /// By transaction what it saw of each read, in order.
    shown: Vec<Vec<u8>>,
}

impl Run {
    fn new(txns: &[Txn], execution: Execution, commits: Commits) -> Self {
        let bits = |txns: &[usize]| txns.iter().fold(0, |all, txn| all | 1 << txn);
        let of_reads = |reads: &Vec<_>| {
            reads
                .iter()
                .map(|seen| bits(execution.shown(txns, *seen)))
                .collect()
        };
        let shown: Vec<Vec<u8>> = execution.reads.iter().map(of_reads).collect();
        let (mut seen, mut conflicts) = ([0; TXNS_MAX], [0; TXNS_MAX]);
        for (txn, shown) in shown.iter().enumerate() {
            seen[txn] = shown.iter().fold(0, |all, some| all | some);
        }
        for writers in &execution.writers {
            for (at, writer) in writers.iter().enumerate() {
                conflicts[*writer] |= bits(&writers[..at]);
            }
        }
        Self {
            execution,
            commits,
            seen,
            conflicts,
            shown,
        }
    }

    fn keeps(&self, order: &Relation, isolation: Isolation) -> bool {
        let before = order.reversed();
        let is_late = |txn: usize| {
            let Commits(earlier, all) = &self.commits;
            all >> txn & 1 == 1 && (before.of(txn) | self.seen[txn]) & !earlier[txn] != 0
        };
        if (0..self.shown.len()).any(is_late) {
            return false;
        }
        match isolation {
            Isolation::ReadUncommitted | Isolation::ReadCommitted => true,
            Isolation::CursorStability => self.loses_no_update(),
            Isolation::MonotonicAtomicView => (0..self.shown.len()).all(|txn| {
                let mut visible = 0;
                (0..self.shown[txn].len()).all(|read| {
                    let is_last = self.reads_last(txn, read, visible);
                    visible |= self.shown[txn][read];
                    is_last
                })
            }),
            _ => {
                let visible = self.visible(&before, isolation);
                (0..self.shown.len()).all(|txn| {
                    (0..self.shown[txn].len()).all(|read| self.reads_last(txn, read, visible[txn]))
                })
            }
        }
    }

    /// The least sets of transactions that are visible to each.
    fn visible(&self, before: &Relation, isolation: Isolation) -> [u8; TXNS_MAX] {
        let mut visible: [u8; TXNS_MAX] = std::array::from_fn(|txn| before.of(txn) | self.seen[txn]);
        if isolation == Isolation::ReadAtomic {
            return visible;
        }
        if matches!(isolation, Isolation::Serializable | Isolation::RepeatableRead) {
            return self.commits.0;
        }
        if isolation != Isolation::Causal {
            (0..TXNS_MAX).for_each(|txn| visible[txn] |= self.conflicts[txn]);
        }
        // Visibility is transitive. A snapshot also includes everything that committed before a visible transaction.
        for _ in 0..TXNS_MAX {
            for txn in 0..TXNS_MAX {
                let seen = visible[txn];
                for other in (0..TXNS_MAX).filter(|other| seen >> other & 1 == 1) {
                    visible[txn] |= match isolation {
                        Isolation::SnapshotIsolation => self.commits.0[other],
                        _ => visible[other],
                    };
                }
            }
        }
        visible
    }

    /// Whether a read saw the last of the writes that are visible to its transaction.
    fn reads_last(&self, txn: usize, read: usize, visible: u8) -> bool {
        let seen = self.execution.reads[txn][read];
        let later = &self.execution.writers[seen.key][seen.count..];
        !later
            .iter()
            .any(|writer| *writer != txn && visible >> writer & 1 == 1)
    }

    /// Whether no other transaction wrote a key between a transaction's read and write of it.
    fn loses_no_update(&self) -> bool {
        let is_kept = |txn: usize, key: usize, count: usize| {
            let later = &self.execution.writers[key][count..];
            later.iter().all(|writer| self.commits.0[txn] >> writer & 1 == 0)
        };
        let mut all = self.execution.reads.iter().enumerate();
        all.all(|(txn, reads)| {
            reads
                .iter()
                .all(|seen| !seen.updates || is_kept(txn, seen.key, seen.count))
        })
    }
}
