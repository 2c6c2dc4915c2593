//! The drains of a queue whose order can be checked.

use rustc_hash::FxHashMap;

use super::{Call, Datum};
use crate::history::Outcome;

/// The position of each drain that returned a list, and whether it is isolated: no other call on its queue began or
/// ended during it. The dequeues of an isolated drain can be given consecutive intervals without excluding any
/// linearization in which they keep their order.
pub(crate) fn ordered_drains(calls: &[Call]) -> Vec<(usize, bool)> {
    let is_ordered = |(_, call): &(usize, &Call)| {
        let elements = || call.answer.as_ref().and_then(Datum::as_sequence);
        &*call.f == "drain" && call.outcome == Outcome::Ok && elements().is_some_and(|all| all.len() > 1)
    };
    let drains: Vec<(usize, &Call)> = calls.iter().enumerate().filter(is_ordered).collect();
    if drains.is_empty() {
        return Vec::new();
    }
    let mut times: FxHashMap<&Option<Datum>, Vec<u64>> = FxHashMap::default();
    for call in calls.iter().filter(|call| call.outcome != Outcome::Fail) {
        let times = times.entry(&call.key).or_default();
        times.push(call.invoked_ns);
        times.extend(call.end_ns());
    }
    for times in times.values_mut() {
        times.sort_unstable();
    }
    let is_isolated = |drain: &Call| {
        let times = &times[&drain.key];
        let first = times.partition_point(|time| *time < drain.invoked_ns);
        times.partition_point(|time| Some(*time) <= drain.end_ns()) == first + 2
    };
    drains
        .into_iter()
        .map(|(at, drain)| (at, is_isolated(drain)))
        .collect()
}
