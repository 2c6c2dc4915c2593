//! The levels as clauses about the commit order, and a solver: a writer that must be visible to a transaction committed
//! before the writer whose value it read (Biswas and Enea, "On the complexity of checking transactional consistency",
//! 2019).

use splitbrain_checker::history::Outcome;

use super::execution::{
    KEYS, appended, done, is_consistent, is_list, is_writer, left, ordered, updates, wrote_before,
};
use super::relation::Relation;
use super::{TestOp, Txn};
use crate::level::{Isolation, Level, Order};

/// The levels of `requested` that hold.
pub(super) fn held(txns: &[Txn], requested: &[Level]) -> Vec<Level> {
    let all: Vec<usize> = (0..txns.len()).collect();
    let is_uncommitted = |level: &&Level| {
        level.isolation == Isolation::ReadUncommitted
            && Clauses::of(&all, &wrote_before(txns, level.order)).is_satisfiable()
    };
    let mut held: Vec<Level> = requested.iter().filter(is_uncommitted).copied().collect();
    let is_consistent = is_consistent(txns);
    let orders = Order::ALL.map(|order| ordered(txns, order));
    for done in done(txns) {
        let Some(reads) = Reads::of(txns, &done) else {
            continue;
        };
        for level in requested {
            let is_atomic = level.isolation >= Isolation::ReadAtomic;
            if level.isolation != Isolation::ReadUncommitted
                && !held.contains(level)
                && (is_consistent || !is_atomic)
                && reads
                    .clauses(&done, &orders[level.order as usize], level.isolation)
                    .is_satisfiable()
            {
                held.push(*level);
            }
        }
    }
    held
}

/// That one transaction committed before another.
type Before = (usize, usize);

/// One of these pairs is so: a bit for each pair of transactions, of which the first has the lower number, and for those that are the
/// other way.
#[derive(Clone, Copy, Default)]
struct Clause {
    is_so: u32,
    is_not: u32,
}

impl Clause {
    fn or(mut self, (a, b): Before) -> Self {
        let bit = |low: usize, high: usize| 1 << (high * (high - 1) / 2 + low);
        match a < b {
            true => self.is_so |= bit(a, b),
            false => self.is_not |= bit(b, a),
        }
        self
    }

    /// If all of `these` are so, then what is added by [`Self::or`].
    fn given(these: &[Before]) -> Self {
        let other_way = |clause: Self, (a, b): &Before| clause.or((*b, *a));
        these.iter().fold(Self::default(), other_way)
    }
}

struct Clauses(Vec<Clause>);

impl Clauses {
    /// That the commits of these are in one order, which has `before`.
    fn of(txns: &[usize], before: &Relation) -> Self {
        let mut clauses = Vec::new();
        for a in txns {
            for b in txns.iter().filter(|b| *b != a) {
                if before.has(*a, *b) {
                    clauses.push(Clause::default().or((*a, *b)));
                }
                let others = txns.iter().filter(|c| *c != a && *c != b);
                clauses.extend(others.map(|c| Clause::given(&[(*a, *b), (*b, *c)]).or((*a, *c))));
            }
        }
        Self(clauses)
    }

    fn is_satisfiable(&self) -> bool {
        self.solve(0, 0)
    }

    /// Whether the pairs that are not yet `known` can be chosen, where those of `so` are so.
    fn solve(&self, mut known: u32, mut so: u32) -> bool {
        let mut open = 0;
        let mut is_new = true;
        while is_new {
            (is_new, open) = (false, 0);
            for Clause { is_so, is_not } in &self.0 {
                let is_always = is_so & is_not != 0;
                if is_always || is_so & so != 0 || is_not & known & !so != 0 {
                    continue;
                }
                let left = (is_so | is_not) & !known;
                match left.count_ones() {
                    0 => return false,
                    1 => {
                        known |= left;
                        so |= left & is_so;
                        is_new = true;
                    }
                    _ => open = left,
                }
            }
        }
        let pair = open.isolate_lowest_one();
        pair == 0 || self.solve(known | pair, so | pair) || self.solve(known | pair, so)
    }
}

/// A read of others.
struct Read {
    txn: usize,
    /// Those whose writes it shows, in order.
    shown: Vec<usize>,
    /// The others that wrote the key, but for its own transaction.
    missed: Vec<usize>,
    updates: bool,
}

struct Reads {
    reads: Vec<Read>,
    /// Who must have committed before whom for what the reads show.
    before: Relation,
    /// By key who wrote it.
    writers: [Vec<usize>; KEYS],
}

impl Reads {
    /// `None` if the transactions that took effect do not explain what was read.
    fn of(txns: &[Txn], done: &[usize]) -> Option<Self> {
        let writers = |key: usize| {
            done.iter()
                .copied()
                .filter(|txn| is_writer(&txns[*txn], key))
                .collect()
        };
        let mut all = Self {
            reads: Vec::new(),
            before: Relation::default(),
            writers: [writers(0), writers(1)],
        };
        for txn in done
            .iter()
            .copied()
            .filter(|txn| txns[*txn].outcome == Outcome::Ok)
        {
            for (op, micro_op) in txns[txn].ops.iter().enumerate() {
                let (key, before) = (micro_op.key(), &txns[txn].ops[..op]);
                let shown = match micro_op {
                    TestOp::Append(..) | TestOp::Write(..) => continue,
                    TestOp::Read(_, value) if left(before, key).is_some() && left(before, key) == *value => {
                        continue;
                    }
                    TestOp::Read(_, None) => Vec::new(),
                    TestOp::Read(_, value) => {
                        let wrote = |other: &&usize| left(&txns[**other].ops, key) == *value;
                        vec![*all.writers[key].iter().find(wrote)?]
                    }
                    TestOp::List(_, list) => {
                        let own = appended(before, key);
                        let others = list.strip_suffix(&own[..]).unwrap_or(list);
                        all.appenders(txns, key, others)?
                    }
                };
                if shown.contains(&txn) {
                    return None;
                }
                all.add(txn, key, shown, updates(&txns[txn], op), is_list(txns, key));
            }
        }
        Some(all)
    }

    /// Who appended these elements, each all of its own.
    fn appenders(&self, txns: &[Txn], key: usize, mut elements: &[i64]) -> Option<Vec<usize>> {
        let mut appenders = Vec::new();
        while let Some(first) = elements.first() {
            let starts = |txn: &&usize| appended(&txns[**txn].ops, key).first() == Some(first);
            let by = *self.writers[key].iter().find(starts)?;
            elements = elements.strip_prefix(&appended(&txns[by].ops, key)[..])?;
            appenders.push(by);
        }
        Some(appenders)
    }

    fn add(&mut self, txn: usize, key: usize, shown: Vec<usize>, updates: bool, is_list: bool) {
        let others = self.writers[key]
            .iter()
            .copied()
            .filter(|writer| !shown.contains(writer));
        let others: Vec<usize> = others.collect();
        if let Some(last) = shown.last() {
            shown
                .windows(2)
                .for_each(|pair| self.before.add(pair[0], pair[1]));
            self.before.add(*last, txn);
            if is_list {
                others.iter().for_each(|other| self.before.add(*last, *other));
            }
        }
        self.reads.push(Read {
            txn,
            shown,
            missed: others.into_iter().filter(|other| *other != txn).collect(),
            updates,
        });
    }

    fn clauses(&self, done: &[usize], order: &Relation, isolation: Isolation) -> Clauses {
        let mut clauses = Clauses::of(done, &(self.before | *order));
        let mut sees = Relation::default();
        for read in &self.reads {
            read.shown.iter().for_each(|writer| sees.add(*writer, read.txn));
        }
        let sees = sees | *order;
        for (at, read) in self.reads.iter().enumerate() {
            let earlier = self.reads[..at].iter().filter(|earlier| earlier.txn == read.txn);
            let earlier: Vec<usize> = earlier.flat_map(|earlier| earlier.shown.clone()).collect();
            for missed in read.missed.iter().copied() {
                // By what follows from what the missed one would be visible.
                let always = |is_visible: bool| if is_visible { vec![Vec::new()] } else { Vec::new() };
                let visible: Vec<Vec<Before>> = match isolation {
                    Isolation::ReadUncommitted | Isolation::ReadCommitted => Vec::new(),
                    Isolation::CursorStability if !read.updates => Vec::new(),
                    Isolation::CursorStability | Isolation::RepeatableRead | Isolation::Serializable => {
                        vec![vec![(missed, read.txn)]]
                    }
                    Isolation::MonotonicAtomicView => always(earlier.contains(&missed)),
                    Isolation::ReadAtomic => always(sees.has(missed, read.txn)),
                    Isolation::Causal => always(sees.closure().has(missed, read.txn)),
                    Isolation::ParallelSnapshotIsolation => self.ways(done, &sees, missed, read.txn),
                    Isolation::SnapshotIsolation => self.snapshots(done, &sees, missed, read.txn),
                };
                let wrote_before = |given: Vec<Before>| {
                    let clause = Clause::given(&given);
                    read.shown
                        .last()
                        .map_or(clause, |seen| clause.or((missed, *seen)))
                };
                clauses.0.extend(visible.into_iter().map(wrote_before));
            }
        }
        clauses
    }

    /// Whether one is visible to the other where it committed before: always, if so, or because they wrote one key.
    fn step(&self, sees: &Relation, a: usize, b: usize) -> Option<Vec<Before>> {
        let have_write_conflict = || {
            self.writers
                .iter()
                .any(|writers| writers.contains(&a) && writers.contains(&b))
        };
        match sees.has(a, b) {
            true => Some(Vec::new()),
            false => have_write_conflict().then(|| vec![(a, b)]),
        }
    }

    /// Each way on which `from` is visible to `to` over others, by what must be so for it.
    fn ways(&self, open: &[usize], sees: &Relation, from: usize, to: usize) -> Vec<Vec<Before>> {
        let mut ways: Vec<Vec<Before>> = self.step(sees, from, to).into_iter().collect();
        let open: Vec<usize> = open.iter().copied().filter(|txn| *txn != from).collect();
        for over in open.iter().copied().filter(|over| *over != to) {
            let Some(first) = self.step(sees, from, over) else {
                continue;
            };
            let rest = self.ways(&open, sees, over, to).into_iter();
            ways.extend(rest.map(|rest| [first.clone(), rest].concat()));
        }
        ways
    }

    /// Each way on which `from` is in the snapshot of `to`: whatever committed before something that is visible to it.
    fn snapshots(&self, done: &[usize], sees: &Relation, from: usize, to: usize) -> Vec<Vec<Before>> {
        let others = done.iter().copied().filter(|last| *last != to);
        let snapshot = |last: usize| {
            let mut given = self.step(sees, last, to)?;
            given.extend((last != from).then_some((from, last)));
            Some(given)
        };
        others.filter_map(snapshot).collect()
    }
}
