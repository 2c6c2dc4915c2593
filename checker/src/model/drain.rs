//! Drains of queues: Jepsen's `total-queue` ends with a `drain` of each thread, which removes elements until it finds none, and
//! returns them all.

use rustc_hash::FxHashMap;

use super::lower::{BadCall, wrong_value};
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;

/// Replaces each `drain` with one `dequeue` per element, within the drain's interval. If a drain is the queue's last
/// call to complete, it also found the queue empty, so any element that never came out was lost. An earlier drain may
/// have ended with a timeout.
///
/// # Errors
/// If a drain is indeterminate, so that its elements are unknown, or its result is not a collection.
pub fn expand_drains(calls: &mut Calls) -> Result<(), BadCall> {
    let is_drain = |call: &Call| &*call.f == "drain";
    if !calls.calls.iter().any(is_drain) {
        return Ok(());
    }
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
        expanded.extend(found.map(|element| Call {
            answer: Some(element.clone()),
            ..dequeue.clone()
        }));
    }
    calls.calls = expanded;
    Ok(())
}
