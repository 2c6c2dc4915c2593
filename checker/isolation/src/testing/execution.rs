//! What a history says by itself, before any level is asked: who wrote what, who ran before whom, and what reads saw if the writers
//! of each key came in a given order.

use splitbrain_checker::history::Outcome;

use super::relation::Relation;
use super::{TestOp, Txn};
use crate::level::Order;

/// Histories have two keys.
pub(super) const KEYS: usize = 2;

/// What one execution did.
pub(super) struct Execution {
    /// By key who wrote it, in order.
    pub(super) writers: [Vec<usize>; KEYS],
    /// By transaction each read of others.
    pub(super) reads: Vec<Vec<Seen>>,
}

/// A read of others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) key: usize,
    /// How many writers came before.
    pub(super) count: usize,
    /// Whether the transaction wrote the key as well, and the read has all that it wrote until then.
    pub(super) updates: bool,
}

impl Execution {
    /// Whose writes a read shows: of a list all that came before.
    pub(super) fn shown(&self, txns: &[Txn], seen: Seen) -> &[usize] {
        let first = match is_list(txns, seen.key) {
            true => 0,
            false => seen.count.saturating_sub(1),
        };
        &self.writers[seen.key][first..seen.count]
    }

    /// The place of a transaction among the writers of a key.
    pub(super) fn place(&self, txn: usize, key: usize) -> Option<usize> {
        self.writers[key].iter().position(|writer| *writer == txn)
    }
}

pub(super) fn writes(micro_op: &TestOp, key: usize) -> bool {
    matches!(micro_op, TestOp::Append(of, _) | TestOp::Write(of, _) if *of == key)
}

pub(super) fn is_writer(txn: &Txn, key: usize) -> bool {
    txn.ops.iter().any(|micro_op| writes(micro_op, key))
}

pub(super) fn is_list(txns: &[Txn], key: usize) -> bool {
    let mut all = txns.iter().flat_map(|txn| &txn.ops);
    all.any(|micro_op| matches!(micro_op, TestOp::List(of, _) | TestOp::Append(of, _) if *of == key))
}

/// What a transaction left in a register.
pub(super) fn left(micro_op: &[TestOp], key: usize) -> Option<i64> {
    micro_op.iter().rev().find_map(|micro_op| match micro_op {
        TestOp::Write(of, value) if *of == key => Some(*value),
        _ => None,
    })
}

pub(super) fn appended(micro_op: &[TestOp], key: usize) -> Vec<i64> {
    let element = |micro_op: &TestOp| match micro_op {
        TestOp::Append(of, element) if *of == key => Some(*element),
        _ => None,
    };
    micro_op.iter().filter_map(element).collect()
}

/// The sets of transactions that may be those that took effect.
pub(super) fn done(txns: &[Txn]) -> impl Iterator<Item = Vec<usize>> {
    let of = |outcome: Outcome| (0..txns.len()).filter(move |txn| txns[*txn].outcome == outcome);
    let unsure: Vec<usize> = of(Outcome::Info).collect();
    let sure: Vec<usize> = of(Outcome::Ok).collect();
    (0..1_u32 << unsure.len()).map(move |some| {
        let some = (0..).zip(&unsure).filter(|(at, _)| some >> at & 1 == 1);
        let mut done = sure.clone();
        done.extend(some.map(|(_, txn)| *txn));
        done.sort_unstable();
        done
    })
}

pub(super) fn permutations(of: &[usize]) -> Vec<Vec<usize>> {
    if of.is_empty() {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for at in 0..of.len() {
        let mut rest = of.to_vec();
        let first = rest.remove(at);
        let of_rest = permutations(&rest).into_iter();
        all.extend(of_rest.map(|rest| [vec![first], rest].concat()));
    }
    all
}

/// Whether the read at `op`, which shows something of others, is one that its transaction's write of that key rests on.
pub(super) fn updates(txn: &Txn, op: usize) -> bool {
    let (key, before) = (txn.ops[op].key(), &txn.ops[..op]);
    let has_own = match &txn.ops[op] {
        TestOp::List(_, list) => list.ends_with(&appended(before, key)),
        _ => left(before, key).is_none(),
    };
    has_own && txn.ops.iter().any(|micro_op| writes(micro_op, key))
}

/// What each read saw, if this order of writers explains all of them.
pub(super) fn explain(txns: &[Txn], writers: [Vec<usize>; KEYS]) -> Option<Execution> {
    let mut reads = vec![Vec::new(); txns.len()];
    let returned = |(_, txn): &(usize, &Txn)| txn.outcome == Outcome::Ok;
    for (at, txn) in txns.iter().enumerate().filter(returned) {
        for (op, micro_op) in txn.ops.iter().enumerate() {
            let (key, before) = (micro_op.key(), &txn.ops[..op]);
            let count = match micro_op {
                TestOp::List(_, list) => {
                    let own = appended(before, key);
                    let others = list.strip_suffix(&own[..]).unwrap_or(list);
                    count_of(txns, &writers[key], key, others)?
                }
                TestOp::Read(_, value) if left(before, key).is_some() && left(before, key) == *value => {
                    continue;
                }
                TestOp::Read(_, None) => 0,
                TestOp::Read(_, value) => {
                    1 + writers[key]
                        .iter()
                        .position(|txn| left(&txns[*txn].ops, key) == *value)?
                }
                TestOp::Append(..) | TestOp::Write(..) => continue,
            };
            if writers[key][..count].contains(&at) {
                return None;
            }
            let updates = updates(txn, op);
            reads[at].push(Seen { key, count, updates });
        }
    }
    Some(Execution { writers, reads })
}

/// How many writers, from the first on, appended just these elements.
fn count_of(txns: &[Txn], writers: &[usize], key: usize, elements: &[i64]) -> Option<usize> {
    let mut left = elements;
    for (count, writer) in writers.iter().enumerate() {
        if left.is_empty() {
            return Some(count);
        }
        left = left.strip_prefix(&appended(&txns[*writer].ops, key)[..])?;
    }
    left.is_empty().then_some(writers.len())
}

/// Who comes before whom by an order of its own.
pub(super) fn ordered(txns: &[Txn], order: Order) -> Relation {
    let mut before = Relation::default();
    for (a, first) in txns.iter().enumerate() {
        for (b, second) in txns.iter().enumerate() {
            let is_related = match order {
                Order::Free => false,
                Order::Session => first.process == second.process,
                Order::RealTime => true,
            };
            if is_related && first.outcome == Outcome::Ok && first.end < second.start {
                before.add(a, b);
            }
        }
    }
    before
}

/// Whether every transaction sees its own writes, and no key change but by them.
pub(super) fn is_consistent(txns: &[Txn]) -> bool {
    txns.iter().filter(|txn| txn.outcome == Outcome::Ok).all(|txn| {
        let mut lists: [Option<Vec<i64>>; KEYS] = [None, None];
        let mut registers: [Option<Option<i64>>; KEYS] = [None, None];
        txn.ops.iter().enumerate().all(|(op, micro_op)| match micro_op {
            TestOp::Append(..) => true,
            TestOp::Write(key, value) => {
                registers[*key] = Some(Some(*value));
                true
            }
            TestOp::List(key, list) => {
                let others = list.strip_suffix(&appended(&txn.ops[..op], *key)[..]);
                others.is_some_and(|others| lists[*key].get_or_insert_with(|| others.to_vec()) == others)
            }
            TestOp::Read(key, value) => registers[*key].get_or_insert(*value) == value,
        })
    })
}

/// Which of the transactions that returned wrote before which, as far as the reads of lists agree on an order, and which ran before
/// which: what must have no cycle where nothing else is asked for.
pub(super) fn wrote_before(txns: &[Txn], order: Order) -> Relation {
    let mut before = ordered(txns, order);
    for key in 0..KEYS {
        let returned = txns.iter().filter(|txn| txn.outcome == Outcome::Ok);
        let reads = returned.flat_map(|txn| {
            txn.ops
                .iter()
                .enumerate()
                .filter_map(move |(op, micro_op)| match micro_op {
                    TestOp::List(of, list) if *of == key => {
                        let own = appended(&txn.ops[..op], key);
                        Some(list.strip_suffix(&own[..]).unwrap_or(list).to_vec())
                    }
                    _ => None,
                })
        });
        let reads: Vec<Vec<i64>> = reads.collect();
        let Some(longest) = reads.iter().max_by_key(|list| list.len()) else {
            continue;
        };
        let is_shared = |count: &usize| {
            reads.iter().all(|list| {
                let common = list.len().min(*count);
                list[..common] == longest[..common]
            })
        };
        let shared = (0..=longest.len()).filter(is_shared).max().unwrap_or(0);
        let place = |element: &i64| {
            let place = longest[..shared].iter().position(|other| other == element);
            place.unwrap_or(shared)
        };
        for (a, first) in txns.iter().enumerate() {
            for (b, second) in txns.iter().enumerate() {
                let (ones, mut others) = (appended(&first.ops, key), appended(&second.ops, key));
                // An element that got lost has no place. The last one of a transaction may be yet to come.
                let last = others.last().copied();
                others.retain(|other| place(other) < shared || Some(*other) == last);
                let returned = first.outcome == Outcome::Ok && second.outcome == Outcome::Ok;
                let is_before = |one: &i64| others.iter().any(|other| place(one) < place(other));
                if a != b && returned && ones.iter().any(is_before) {
                    before.add(a, b);
                }
            }
        }
    }
    before
}
