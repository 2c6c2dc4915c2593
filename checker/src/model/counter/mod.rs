//! A counter with `add n`, `increment`, `decrement` and `read`. Its initial value is 0, or [`Calls::initial`].

mod beam;
mod outlook;
mod relaxed;

use std::collections::BTreeSet;

use super::lower::{
    BadCall, Named, Object, Part, int, may_have_happened, no_such, objects, ok_result, reject_false,
};
use super::why::Case;
use super::{Model, Shortcut, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Call, Calls, Datum};
use crate::necessary::Access;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Op {
    Add(i64),
    Read(i64),
}

pub(super) struct Counter {
    pub(super) initial: i64,
    /// Whether the count never decreases: no addition is negative, and their sum does not overflow.
    grows: bool,
}

impl Model for Counter {
    type State = i64;
    type Op = Op;

    fn initial(&self) -> i64 {
        self.initial
    }

    fn step(&self, count: &i64, op: &Op) -> Vec<i64> {
        match op {
            Op::Add(more) => vec![count.wrapping_add(*more)],
            Op::Read(seen) if seen == count => vec![*count],
            Op::Read(_) => vec![],
        }
    }

    fn is_pure(&self, op: &Op) -> bool {
        matches!(op, Op::Read(_) | Op::Add(0))
    }

    fn commutes(&self) -> bool {
        true
    }

    fn may_reach(&self, count: &i64, op: &Op) -> bool {
        !matches!(op, Op::Read(seen) if self.grows && seen <= count)
    }

    fn shortcut(&self, ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
        if self.grows && relaxed::refutes(self.initial, ops, &budget.share(1, 8)) {
            return Ok(Some(Shortcut::NotLinearizable(Vec::new())));
        }
        // The rest of the time is for the search, which can also refute.
        Ok(beam::find(self.initial, ops, &budget.share(1, 2)).map(Shortcut::Linearizable))
    }
}

impl Named for Counter {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let is_keyed = calls.calls.iter().all(|call| added_to(call).is_some());
        let objects = objects(calls, |call| keyed_op(call, is_keyed))?;
        let initial = calls.initial.as_ref().and_then(Datum::as_int).unwrap_or(0);
        let part = |object: Object<Op>| {
            let total = object.ops.iter().try_fold(initial, |sum, op| match op.op {
                Op::Add(more) => sum.checked_add(more).filter(|_| more >= 0),
                Op::Read(_) => Some(sum),
            });
            object.by(Self {
                initial,
                grows: total.is_some(),
            })
        };
        Ok(objects.into_iter().map(part).collect())
    }

    fn show(&self, count: &i64) -> String {
        count.to_string()
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        each(match *op {
            Op::Add(more) => Access::Adds(more),
            Op::Read(seen) => Access::Counts(seen.wrapping_sub(self.initial)),
        });
    }

    /// Explains a read outside the bounds that follow from all earlier operations, or from an earlier read.
    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        let Op::Read(seen) = *case.culprit() else {
            return None;
        };
        let who = case.who(case.culprit);
        let wrong = |(low, high): (i128, i128)| match i128::from(seen) {
            _ if low == high && i128::from(seen) != low => Some(low.to_string()),
            seen if seen < low => Some(format!("at least {low}")),
            seen if seen > high => Some(format!("at most {high}")),
            _ => None,
        };
        if let Some(count) = wrong(bounds(case, None, self.initial)) {
            return Some(format!(
                "{who} read {seen}, but the increments up to then sum to {count}"
            ));
        }
        let out_of_bounds = case.before().find_map(|(at, op)| {
            let Op::Read(before) = op.op else { return None };
            let count = wrong(bounds(case, Some(op), before))?;
            Some(format!(
                "{who} read {seen}, but it was {count}: {}",
                case.returned(at)
            ))
        });
        out_of_bounds.or_else(|| {
            let reads = case.before().filter(|(_, op)| matches!(op.op, Op::Read(_)));
            let (at, read) = reads.max_by_key(|(_, op)| op.end_ns)?;
            let Op::Read(before) = read.op else { return None };
            let difference = i128::from(seen) - i128::from(before);
            (!differences(case, read)?.contains(&difference)).then(|| {
                format!(
                    "{who} read {seen}, but {}, and no increments since then add up to the difference of {difference}",
                    case.returned(at)
                )
            })
        })
    }

    /// The first read's value minus all earlier additions. A single wrong read more likely indicates a lost update.
    fn beginnings(&self, ops: &[TimedOp<Op>]) -> Vec<Datum> {
        let reads = ops.iter().filter_map(|op| match op.op {
            Op::Read(seen) => Some((op.end_ns?, op.start_ns, seen)),
            Op::Add(_) => None,
        });
        let Some((_, start, seen)) = reads.clone().min().filter(|_| reads.count() > 1) else {
            return Vec::new();
        };
        let added = ops.iter().filter_map(|op| match op.op {
            Op::Add(more) if op.end_ns.is_some_and(|end| end < start) => Some(more),
            _ => None,
        });
        let initial = added.fold(seen, i64::wrapping_sub);
        let is_other = initial != self.initial;
        is_other.then_some(Datum::Int(initial)).into_iter().collect()
    }
}

/// The additions that may lie between `read`, or the beginning, and the culprit, each with whether it certainly does.
fn additions(case: &Case<'_, Op>, read: Option<&TimedOp<Op>>) -> impl Iterator<Item = (i128, bool)> {
    let start_ns = case.ops[case.culprit as usize].start_ns;
    case.others().filter_map(move |(_, op)| {
        let Op::Add(more) = op.op else { return None };
        let is_counted = read.is_some_and(|read| op.end_ns.is_some_and(|end| end < read.start_ns));
        let is_later = read.is_none_or(|read| read.end_ns.is_some_and(|end| end < op.start_ns));
        let is_certain = is_later && op.end_ns.is_some_and(|end| end < start_ns);
        (!is_counted).then_some((more.into(), is_certain))
    })
}

/// The bounds of the count that the culprit may have seen, given `count` initially or at `read`.
fn bounds(case: &Case<'_, Op>, read: Option<&TimedOp<Op>>, count: i64) -> (i128, i128) {
    additions(case, read).fold(
        (count.into(), count.into()),
        |(low, high), addition| match addition {
            (more, true) => (low + more, high + more),
            (more, false) => (low + more.min(0), high + more.max(0)),
        },
    )
}

/// By how much the count may have changed between `read` and the culprit, unless there are too many possibilities.
fn differences(case: &Case<'_, Op>, read: &TimedOp<Op>) -> Option<BTreeSet<i128>> {
    const SUMS_MAX: usize = 1 << 14;
    additions(case, Some(read)).try_fold(BTreeSet::from([0]), |sums, (more, is_certain)| {
        let without = sums.iter().copied().filter(|_| !is_certain);
        let sums = BTreeSet::from_iter(sums.iter().map(|sum| sum + more).chain(without));
        (sums.len() <= SUMS_MAX).then_some(sums)
    })
}

/// The key and amount of an `add [key number]`. Without reads, the only sign of keys is that a counter cannot add a
/// pair.
pub(super) fn added_to(call: &Call) -> Option<(&Datum, &Datum)> {
    match &call.argument {
        Datum::Vector(pair) if call.key.is_none() && &*call.f == "add" => match &pair[..] {
            [key, number] => Some((key, number)),
            _ => None,
        },
        _ => None,
    }
}

/// The key and the operation of a call. `is_keyed` says that every call of the history is an `add [key number]`.
pub(super) fn keyed_op(call: &Call, is_keyed: bool) -> Result<Option<(Option<Datum>, Op)>, String> {
    match added_to(call).filter(|_| is_keyed) {
        Some((key, argument)) => {
            let call = Call {
                argument: argument.clone(),
                ..call.clone()
            };
            Ok(op(&call)?.map(|op| (Some(key.clone()), op)))
        }
        None => Ok(op(call)?.map(|op| (call.key.clone(), op))),
    }
}

fn op(call: &Call) -> Result<Option<Op>, String> {
    let by = |default: i64| {
        reject_false(call)?;
        match &call.argument {
            Datum::Nil => Ok(default),
            value => int(call, value).map(|n| n.wrapping_mul(default)),
        }
    };
    Ok(match &*call.f {
        "read" => match ok_result(call) {
            // A store has no value for a counter before its first update.
            Some(Datum::Nil) => Some(Op::Read(0)),
            Some(value) => Some(Op::Read(int(call, value)?)),
            None => None,
        },
        "add" | "inc" | "increment" if may_have_happened(call) => Some(Op::Add(by(1)?)),
        "dec" | "decrement" if may_have_happened(call) => Some(Op::Add(by(-1)?)),
        "add" | "inc" | "increment" | "dec" | "decrement" => None,
        _ => return Err(no_such("counter", call, "add, increment, decrement and read")),
    })
}
