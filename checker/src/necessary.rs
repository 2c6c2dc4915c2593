//! Necessary conditions for linearizability, checked in O(n log n) before any search. They detect an impossible
//! response regardless of how many indeterminate ops precede it.
//!
//! A model describes its ops as [`Access`]es. The certificate validator checks the same conditions with its own code.

use rustc_hash::FxHashMap;

use crate::lower::NEVER;
use crate::sort::sort_packed;

/// The effect of an op on a part of the state. A cell initially holds 0 and is only changed by `Writes`.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Access {
    /// The cell holds this value right before the op.
    Sees(u64, u32),
    /// The cell holds this value right after the op.
    Writes(u64, u32),
    /// The op adds this amount to a sum, which is initially 0.
    Adds(i64),
    /// The sum has this value, modulo 2^64.
    Counts(i64),
    /// After the op, this is the greatest token so far. With `true`, the op issues the token, so all earlier tokens are
    /// smaller.
    Token(i64, bool),
}

/// Calls its second argument with each access of the op at a position.
pub(crate) type Accesses<'a> = &'a dyn Fn(u32, &mut dyn FnMut(Access));

/// An op that no linearization explains.
#[derive(Debug)]
pub(crate) struct Impossible {
    pub(crate) culprit: u32,
    /// The ops that contradict it: the last write of its value and a later write, or an earlier read of the sum.
    pub(crate) because: Vec<u32>,
}

/// The first op to return that violates a condition. `intervals` are closed, and end with [`NEVER`] if the outcome is unknown.
pub(crate) fn check(intervals: &[(u64, u64)], accesses: Accesses<'_>) -> Option<Impossible> {
    let event = |time: u64, op: u32| u128::from(time) << 64 | u128::from(op);
    let (mut starts, mut ends) = (
        Vec::with_capacity(intervals.len()),
        Vec::with_capacity(intervals.len()),
    );
    for (op, (start, end)) in (0..).zip(intervals) {
        starts.push(event(*start, op));
        if *end != NEVER {
            ends.push(event(*end, op));
        }
    }
    // Each list is almost sorted already, unlike the two together.
    sort_packed(&mut starts);
    sort_packed(&mut ends);
    let (mut starts, mut ends) = (starts.into_iter().peekable(), ends.into_iter().peekable());
    let (mut cells, mut sums) = (Cells::default(), Sums::default());
    // The greatest token among the ops that returned, with its op, and its value when each op began.
    let (mut greatest, mut floors) = (None, FxHashMap::default());
    while let Some(next_end) = ends.peek() {
        // An invocation is ordered before a return at the same time.
        let (op, is_return) = match starts.next_if(|start| start >> 64 <= next_end >> 64) {
            Some(start) => (start as u32, false),
            None => (ends.next()? as u32, true),
        };
        let (start, end) = intervals[op as usize];
        let mut because = None;
        accesses(op, &mut |access| match (access, is_return) {
            (Access::Writes(cell, value), false) => {
                let last = cells.last.entry((cell, value)).or_insert((end, op));
                *last = (end, op).max(*last);
            }
            (Access::Writes(cell, _), true) => {
                let returned = cells.returned.entry(cell).or_default();
                if returned.last().is_none_or(|(latest, ..)| *latest < start) {
                    returned.push((start, end, op));
                }
            }
            (Access::Sees(cell, value), true) if because.is_none() => {
                because = cells.contradict(cell, value, start);
            }
            (Access::Sees(..), _) => {}
            (Access::Adds(amount), _) => sums.add(amount, is_return, end != NEVER),
            (Access::Token(..), false) => floors.extend(greatest.map(|floor| (op, floor))),
            (Access::Token(token, is_new), true) => {
                let floor = floors
                    .remove(&op)
                    .filter(|(floor, _)| token < *floor || (is_new && token == *floor));
                because = floor.map(|(_, earlier)| vec![earlier]).or(because.take());
                greatest = greatest.max(Some((token, op)));
            }
            (Access::Counts(_), false) => drop(sums.open.insert(op, (sums.returned, sums.last))),
            (Access::Counts(sum), true) => because = sums.contradict(op, sum.into()),
        });
        if let Some(because) = because {
            return Some(Impossible { culprit: op, because });
        }
    }
    None
}

#[derive(Default)]
struct Cells {
    /// For each value, the end and position of the invoked write that ends last.
    last: FxHashMap<(u64, u32), (u64, u32)>,
    /// The writes of each cell that returned, as start, end and position, ascending in both times.
    returned: FxHashMap<u64, Vec<(u64, u64, u32)>>,
}

impl Cells {
    /// The ops that show that an op which began at `start` and returns now cannot have observed the value.
    fn contradict(&self, cell: u64, value: u32, start: u64) -> Option<Vec<u32>> {
        let last = self.last.get(&(cell, value));
        if last.is_none() && value != 0 {
            return Some(Vec::new());
        }
        let returned = self.returned.get(&cell)?;
        let (since, _, overwrite) =
            returned[..returned.partition_point(|(_, end, _)| *end < start)].last()?;
        match last {
            None => Some(vec![*overwrite]),
            Some((end, write)) => (end < since).then(|| vec![*write, *overwrite]),
        }
    }
}

/// The total of some increments, and the magnitude of some decrements.
type Totals = [i128; 2];

/// A read that returned.
#[derive(Clone, Copy)]
struct Read {
    op: u32,
    sum: i128,
    /// The totals of the updates that had returned when the read began, and of the determinate updates that had been
    /// invoked when it returned.
    returned: Totals,
    certain: Totals,
}

#[derive(Default)]
struct Sums {
    invoked: Totals,
    certain: Totals,
    returned: Totals,
    last: Option<Read>,
    /// `returned` and `last` when each open read began.
    open: FxHashMap<u32, (Totals, Option<Read>)>,
}

impl Sums {
    fn add(&mut self, amount: i64, is_return: bool, is_certain: bool) {
        let (side, size) = (usize::from(amount < 0), i128::from(amount).abs());
        if is_return {
            self.returned[side] += size;
        } else {
            self.invoked[side] += size;
            self.certain[side] += if is_certain { size } else { 0 };
        }
    }

    /// Checks a read that returns now against Jepsen's bounds and the bounds that follow from the previous read.
    /// Returns the contradicting ops if it is out of bounds.
    fn contradict(&mut self, op: u32, sum: i128) -> Option<Vec<u32>> {
        let (returned, before) = self.open.remove(&op)?;
        let read = Read {
            op,
            sum,
            returned,
            certain: self.certain,
        };
        self.last = Some(read);
        if self.invoked[0] + self.invoked[1] > i64::MAX.into() {
            // The sum may have wrapped around.
            return None;
        }
        let follows = |from: Read| {
            let least = |side: usize| (returned[side] - from.certain[side]).max(0);
            let most = |side: usize| self.invoked[side] - from.returned[side];
            (least(0) - most(1)..=most(0) - least(1)).contains(&(sum - from.sum))
        };
        let at_first = Read {
            op,
            sum: 0,
            returned: [0; 2],
            certain: [0; 2],
        };
        if !follows(at_first) {
            return Some(Vec::new());
        }
        before
            .filter(|before| !follows(*before))
            .map(|before| vec![before.op])
    }
}
