//! Drains of queues: Jepsen's `total-queue` ends with a `drain` of each thread, which removes elements until it finds none, and
//! returns them all.

use rustc_hash::FxHashMap;

use super::lower::{BadCall, wrong_value};
use crate::call::{Call, Calls, Datum, ordered_drains};
use crate::history::Outcome;

/// Replaces each `drain` with one `dequeue` per element, within the drain's interval. If a drain is the queue's last
/// call to complete, it also found the queue empty, so any element that never came out was lost. An earlier drain may
/// have ended with a timeout.
///
/// The dequeues are consecutive if no other call on the queue began or ended during the drain, and concurrent otherwise.
/// If such a drain is too short for that, later times increase by up to two nanoseconds per element.
///
/// # Errors
/// If a drain is indeterminate, so that its elements are unknown, or its result is not a collection.
pub fn expand_drains(calls: &mut Calls) -> Result<(), BadCall> {
    expand(calls, true)
}

/// As [`expand_drains`], but all dequeues of a drain are concurrent. The witnesses of earlier releases refer to these calls.
///
/// # Errors
/// As [`expand_drains`].
pub fn expand_drains_unordered(calls: &mut Calls) -> Result<(), BadCall> {
    expand(calls, false)
}

fn expand(calls: &mut Calls, is_ordered: bool) -> Result<(), BadCall> {
    let is_drain = |call: &Call| &*call.f == "drain";
    if !calls.calls.iter().any(is_drain) {
        return Ok(());
    }
    let drains = ordered_drains(&calls.calls).into_iter();
    let isolated: Vec<usize> = drains
        .filter_map(|(at, is_isolated)| (is_ordered && is_isolated).then_some(at))
        .collect();
    lengthen(calls, &isolated);
    // The last call to complete on each queue. Failed calls have no effect.
    let mut last: FxHashMap<Option<Datum>, (u64, u32)> = FxHashMap::default();
    let counts = |(_, call): &(u32, &Call)| call.outcome != Outcome::Fail;
    for (at, call) in (0..).zip(&calls.calls).filter(counts) {
        let end = (call.end_ns().unwrap_or(0), at);
        let known = last.entry(call.key.clone()).or_insert(end);
        *known = end.max(*known);
    }
    let mut expanded = Vec::with_capacity(calls.calls.len());
    for (at, call) in (0..).zip(std::mem::take(&mut calls.calls)) {
        if !is_drain(&call) {
            expanded.push(call);
            continue;
        }
        let bad = |why| BadCall {
            call: at,
            event: call.events.1.unwrap_or(call.events.0),
            why,
        };
        let elements = match (call.outcome, call.answer.as_ref().unwrap_or(&Datum::Nil)) {
            (Outcome::Fail, _) => continue,
            (Outcome::Info, _) => {
                return Err(bad(
                    "it is unknown how much an indeterminate `drain` removed".to_owned()
                ));
            }
            (Outcome::Ok, Datum::Nil) => Vec::new(),
            (Outcome::Ok, answer) => answer
                .elements()
                .ok_or_else(|| bad(wrong_value(&call, "a list of elements", answer)))?,
        };
        let is_last = last.get(&call.key).is_some_and(|(_, last)| *last == at);
        let found = elements.into_iter().chain(is_last.then_some(&Datum::Nil));
        // The result is removed first, because each element would copy all of it.
        let dequeue = Call {
            f: "dequeue".into(),
            argument: Datum::Nil,
            answer: None,
            ..call.clone()
        };
        let first = expanded.len();
        expanded.extend(found.map(|element| Call {
            answer: Some(element.clone()),
            ..dequeue.clone()
        }));
        if isolated.binary_search(&(at as usize)).is_ok() {
            for next in first + 1..expanded.len() {
                let end_ns = expanded[next - 1].invoked_ns.saturating_add(1);
                expanded[next - 1].completed_ns = Some(end_ns);
                expanded[next].invoked_ns = end_ns.saturating_add(1);
            }
        }
    }
    if is_ordered {
        // A call on another queue may have begun during a drain.
        expanded.sort_by_key(|call| call.invoked_ns);
    }
    calls.calls = expanded;
    Ok(())
}

/// Makes each of these drains last long enough for consecutive dequeues. All events keep their order.
fn lengthen(calls: &mut Calls, drains: &[usize]) {
    let shortfall = |at: &usize| {
        let drain = &calls.calls[*at];
        let (end_ns, elements) = (drain.end_ns()?, drain.answer.as_ref()?.as_sequence()?);
        let needed_ns = 2 * elements.len() as u64 + 1;
        Some((
            end_ns,
            needed_ns.saturating_sub(end_ns.saturating_sub(drain.invoked_ns)),
        ))
    };
    // From each of these times on, the total delay.
    let mut delays: Vec<(u64, u64)> = drains.iter().filter_map(shortfall).collect();
    delays.sort_unstable();
    for next in 1..delays.len() {
        delays[next].1 += delays[next - 1].1;
    }
    let delay = |time_ns: &mut u64| {
        let earlier = &delays[..delays.partition_point(|(from_ns, _)| *from_ns <= *time_ns)];
        *time_ns = time_ns.saturating_add(earlier.last().map_or(0, |(_, delay_ns)| *delay_ns));
    };
    for call in &mut calls.calls {
        delay(&mut call.invoked_ns);
        call.completed_ns.iter_mut().for_each(delay);
    }
    calls
        .nemesis
        .iter_mut()
        .for_each(|event| delay(&mut event.time_ns));
}
