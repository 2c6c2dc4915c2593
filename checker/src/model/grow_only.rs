//! Decides grow-only sets with unique elements without a search, in O(n log n) plus the length of the reads.
//!
//! Successive reads see more and more elements, so they form a chain by inclusion. Each element was added between the
//! last read that lacks it and the first that has it. These constraints, and those of single-element queries, are the
//! only ones besides real time. Each operation is placed at the earliest time that they allow, and the set is
//! linearizable if and only if that is never after its end.

use rustc_hash::FxHashMap;

use super::set::{Op, doubled};
use super::{Shortcut, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::sort::SortByInts;

/// The stage of elements that no full read contains.
const UNREAD: usize = usize::MAX;

/// The addition of an element.
struct Added {
    op: u32,
    start: u64,
    /// The index of the first distinct read that contains it.
    stage: usize,
    /// Whether it was seen, which proves that it took effect.
    is_seen: bool,
}

/// The maximum memory per operation: an entry in each of two tables, and its position in the order.
const BYTES_PER_OP: usize = 160;

/// Decides whether `ops` are linearizable as a set. `None` if an element may be added twice, or is removed.
pub(super) fn decide(ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
    budget.spend(ops.len() * BYTES_PER_OP)?;
    let mut added: FxHashMap<u32, Added> = FxHashMap::default();
    let mut reads: Vec<(&[u32], u32)> = Vec::new();
    for (at, op) in (0..).zip(ops) {
        budget.spend(0)?;
        match &op.op {
            Op::Remove(_) => return Ok(None),
            Op::Add(value) => {
                let add = Added {
                    op: at,
                    start: op.start_ns,
                    stage: UNREAD,
                    is_seen: op.end_ns.is_some(),
                };
                if added.insert(*value, add).is_some() {
                    return Ok(None);
                }
            }
            Op::Read(all) if op.end_ns.is_some() => {
                if doubled(all).next().is_some() {
                    return Ok(Some(Shortcut::NotLinearizable(vec![at])));
                }
                reads.push((all, at));
            }
            Op::Read(_) | Op::Contains(..) | Op::Nothing => {}
        }
    }
    let plan = Plan { ops, added, budget };
    Ok(Some(match plan.linearization(reads) {
        Ok(order) => Shortcut::Linearizable(order),
        Err(Stop::Refuted) => Shortcut::NotLinearizable(Vec::new()),
        Err(Stop::LimitExceeded(exceeded)) => return Err(exceeded),
    }))
}

/// Why there is no order.
enum Stop {
    /// There is none.
    Refuted,
    LimitExceeded(LimitExceeded),
}

impl From<LimitExceeded> for Stop {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::LimitExceeded(exceeded)
    }
}

struct Plan<'a> {
    ops: &'a [TimedOp<Op>],
    added: FxHashMap<u32, Added>,
    budget: &'a Budget,
}

impl Plan<'_> {
    fn linearization(mut self, mut reads: Vec<(&[u32], u32)>) -> Result<Vec<u32>, Stop> {
        reads.sort_by_ints(|(all, at)| (all.len(), *at));
        let stages: Vec<&[(&[u32], u32)]> = reads.chunk_by(|a, b| a.0.len() == b.0.len()).collect();
        let mut before: &[u32] = &[];
        for (stage, same) in stages.iter().enumerate() {
            let all = same[0].0;
            for (other, _) in *same {
                self.budget.spend_steps(1 + other.len(), 0)?;
                if *other != all {
                    return Err(Stop::Refuted);
                }
            }
            if !self.add_before(stage, before, all) {
                return Err(Stop::Refuted);
            }
            before = all;
        }
        // Moment, stage, what comes first at one moment, op. Ops of one moment keep to their stages.
        let mut placed: Vec<(u64, usize, u8, u32)> = Vec::new();
        let not_before = self.earliest_times(&mut placed).ok_or(Stop::Refuted)?;
        let mut adds: Vec<(&u32, &Added)> = self.added.iter().filter(|(_, add)| add.is_seen).collect();
        adds.sort_by_ints(|(_, add)| (add.stage, add.op));
        let mut adds = adds.into_iter().peekable();
        let mut times: FxHashMap<u32, u64> = FxHashMap::default();
        let mut opened = 0;
        for stage in (0..stages.len()).chain([UNREAD]) {
            let mut closed = opened;
            while let Some((value, add)) = adds.next_if(|(_, add)| add.stage == stage) {
                self.budget.spend(0)?;
                let earliest = not_before.get(value).copied().unwrap_or(0);
                let time = add.start.max(opened).max(earliest);
                self.place(&mut placed, (time, stage, 1, add.op))?;
                times.insert(*value, time);
                closed = closed.max(time);
            }
            for (_, at) in stages.get(stage).copied().unwrap_or_default() {
                let time = self.ops[*at as usize].start_ns.max(closed);
                self.place(&mut placed, (time, stage, 2, *at))?;
                opened = opened.max(time);
            }
            opened = opened.max(closed);
        }
        for (at, op) in (0..).zip(self.ops) {
            if let (Op::Contains(value, true), Some(_)) = (&op.op, op.end_ns) {
                let time = op.start_ns.max(*times.get(value).ok_or(Stop::Refuted)?);
                self.place(&mut placed, (time, self.added[value].stage, 3, at))?;
            }
        }
        self.budget.spend_steps(placed.len(), 0)?;
        placed.sort();
        Ok(placed.into_iter().map(|(.., op)| op).collect())
    }

    /// Assigns this stage to the elements of `all` that `before` lacks. Returns `false` if `before` is not a subset,
    /// or an element was never added.
    fn add_before(&mut self, stage: usize, before: &[u32], all: &[u32]) -> bool {
        let mut before = before.iter().peekable();
        for value in all {
            if before.next_if_eq(&value).is_some() {
                continue;
            }
            let Some(add) = self.added.get_mut(value) else {
                return false;
            };
            (add.stage, add.is_seen) = (stage, true);
        }
        before.next().is_none()
    }

    /// Places each query that missed its element at its start, and returns the last such time for each element.
    /// `None` if a query found an element that was never added.
    fn earliest_times(&mut self, placed: &mut Vec<(u64, usize, u8, u32)>) -> Option<FxHashMap<u32, u64>> {
        let mut not_before: FxHashMap<u32, u64> = FxHashMap::default();
        for (at, op) in (0..).zip(self.ops) {
            let (Op::Contains(value, is_in), Some(_)) = (&op.op, op.end_ns) else {
                continue;
            };
            let add = self.added.get_mut(value);
            if *is_in {
                add?.is_seen = true;
            } else {
                let stage = add.map_or(0, |add| add.stage);
                placed.push((op.start_ns, stage, 0, at));
                let last = not_before.entry(*value).or_default();
                *last = (*last).max(op.start_ns);
            }
        }
        Some(not_before)
    }

    /// Places an operation at a time. The history is refuted if that is after its end.
    fn place(&self, placed: &mut Vec<(u64, usize, u8, u32)>, at: (u64, usize, u8, u32)) -> Result<(), Stop> {
        let end = self.ops[at.3 as usize].end_ns;
        placed.push(at);
        match end {
            Some(end) if at.0 > end => Err(Stop::Refuted),
            _ => Ok(()),
        }
    }
}
