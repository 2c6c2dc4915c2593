//! Random small histories of a store that sees snapshots of one order of transactions, and errs now and then.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_checker::history::Outcome;

use super::{TestOp, Txn};

/// What the keys hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Objects {
    Lists,
    Registers,
    /// A list and a register.
    Both,
}

struct Random(ChaCha8Rng);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        (self.0.next_u64() % end as u64) as usize
    }

    fn one_in(&mut self, of: usize) -> bool {
        self.below(of) == 0
    }
}

/// A history of two to `max` transactions on two keys.
pub(crate) fn history(seed: u64, objects: Objects, max: usize) -> Vec<Txn> {
    let mut rng = Random(ChaCha8Rng::seed_from_u64(seed));
    let count = 2 + rng.below(max - 1);
    let mut txns = intervals(&mut rng, count);
    let is_list = |key: usize| match objects {
        Objects::Lists => true,
        Objects::Registers => false,
        Objects::Both => key == 0,
    };
    // Writes first, so that reads can see them.
    let mut next = 1;
    for txn in &mut txns {
        for _ in 0..=rng.below(3) {
            let key = rng.below(2);
            txn.ops.push(match (rng.one_in(2), is_list(key)) {
                (true, true) => TestOp::List(key, Vec::new()),
                (true, false) => TestOp::Read(key, None),
                (false, true) => TestOp::Append(key, next),
                (false, false) => TestOp::Write(key, next),
            });
            next += 1;
        }
    }
    let mut serial: Vec<usize> = (0..count).collect();
    for at in (1..count).rev() {
        if rng.one_in(2) {
            serial.swap(at, rng.below(at + 1));
        }
    }
    for at in 0..count {
        fill_in_reads(&mut rng, &mut txns, &serial, at);
    }
    txns
}

/// Inserts a written or unwritten value at a random position of one read.
pub(super) fn garble(seed: u64, txns: &mut [Txn]) {
    let mut rng = Random(ChaCha8Rng::seed_from_u64(!seed));
    let mut all: Vec<&mut TestOp> = txns.iter_mut().flat_map(|txn| &mut txn.ops).collect();
    let value = 1 + rng.below(all.len()) as i64;
    match all.swap_remove(rng.below(all.len())) {
        TestOp::List(_, list) => list.insert(rng.below(list.len() + 1), value),
        TestOp::Read(_, read) => *read = Some(value),
        TestOp::Append(..) | TestOp::Write(..) => {}
    }
}

/// Transactions without micro-ops, each process one after the other.
fn intervals(rng: &mut Random, count: usize) -> Vec<Txn> {
    let processes = 1 + rng.below(3);
    let mut open: Vec<Option<usize>> = vec![None; processes];
    let mut txns: Vec<Txn> = Vec::new();
    let mut now = 0;
    while txns.len() < count || open.iter().any(Option::is_some) {
        now += 1;
        let process = rng.below(processes);
        match open[process].take() {
            Some(at) => txns[at].end = now,
            None if txns.len() < count => {
                open[process] = Some(txns.len());
                let outcome = match rng.below(16) {
                    0 | 1 => Outcome::Info,
                    2 => Outcome::Fail,
                    _ => Outcome::Ok,
                };
                txns.push(Txn {
                    process: process as i64,
                    start: now,
                    end: now,
                    outcome,
                    ops: Vec::new(),
                });
            }
            None => {}
        }
    }
    txns
}

/// Lets a transaction read: mostly from the snapshot before its place in `serial`.
fn fill_in_reads(rng: &mut Random, txns: &mut [Txn], serial: &[usize], at: usize) {
    let place = serial.iter().position(|txn| *txn == at).expect("all are in it");
    let snapshot = if rng.one_in(4) {
        rng.below(serial.len() + 1)
    } else {
        place
    };
    for op in 0..txns[at].ops.len() {
        let until = if rng.one_in(12) {
            rng.below(serial.len() + 1)
        } else {
            snapshot
        };
        let seen = serial[..until].iter().filter(|txn| **txn != at);
        let seen = seen.filter(|txn| txns[**txn].outcome != Outcome::Fail || rng.one_in(8));
        let others: Vec<TestOp> = seen.flat_map(|txn| txns[*txn].ops.clone()).collect();
        let own = txns[at].ops[..op].to_vec();
        let sees_own = !rng.one_in(30);
        let partly = rng.one_in(20);
        match &mut txns[at].ops[op] {
            TestOp::List(key, list) => {
                let appended = |all: &[TestOp]| -> Vec<i64> {
                    let element = |micro_op: &TestOp| match micro_op {
                        TestOp::Append(of, element) if of == key => Some(*element),
                        _ => None,
                    };
                    all.iter().filter_map(element).collect()
                };
                *list = appended(&others);
                if partly && !list.is_empty() {
                    let (at, last) = (rng.below(list.len()), list.len() - 1);
                    match rng.below(3) {
                        0 => list.truncate(last),
                        1 => drop(list.remove(at)),
                        _ => list.swap(at, last),
                    }
                }
                if sees_own {
                    list.extend(appended(&own));
                }
            }
            TestOp::Read(key, value) => {
                let written = |micro_op: &TestOp| match micro_op {
                    TestOp::Write(of, value) if of == key => Some(*value),
                    _ => None,
                };
                let mut others = others.iter().rev().filter_map(written).skip(usize::from(partly));
                let own = own.iter().rev().find_map(written).filter(|_| sees_own);
                *value = own.or_else(|| others.next());
            }
            TestOp::Append(..) | TestOp::Write(..) => {}
        }
    }
}
