//! The events of a history in recording order, with Jepsen's field names.

use crate::call::{Call, Calls, Datum, Marks};
use crate::codec::keys;
use crate::history::Outcome;
use crate::sort::SortByInts;

/// An event of an op, by the op's position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OneEvent {
    pub(super) time_ns: u64,
    pub(super) at: usize,
    pub(super) is_completion: bool,
}

/// The events of operations. At equal times, those of one operation precede those of the next, because a process can
/// complete one and invoke another at the same instant. Intervals are closed, so the order is otherwise irrelevant.
pub(super) fn events<T>(ops: &[T], interval: impl Fn(&T) -> (u64, Option<u64>)) -> Vec<OneEvent> {
    let mut events: Vec<OneEvent> = Vec::with_capacity(2 * ops.len());
    for (at, op) in ops.iter().enumerate() {
        let (start, end) = interval(op);
        let event = |time_ns, is_completion| OneEvent {
            time_ns,
            is_completion,
            at,
        };
        events.push(event(start, false));
        events.extend(end.map(|end| event(end, true)));
    }
    events.sort();
    events
}

/// An event of a call, or of a fault injector.
pub(super) enum AnyEvent {
    Call(OneEvent),
    Nemesis(usize),
}

pub(super) fn all_events(calls: &Calls) -> Vec<AnyEvent> {
    let mut all: Vec<(u64, u64, AnyEvent)> =
        events(&calls.calls, |call| (call.invoked_ns, call.completed_ns))
            .into_iter()
            // If invocations were not recorded, writing one between two completions would add an ordering constraint.
            .filter(|event| event.is_completion || was_invoked(&calls.calls[event.at]))
            .map(|event| {
                let (start, end) = calls.calls[event.at].events;
                let number = if event.is_completion {
                    end.unwrap_or(0)
                } else {
                    start
                };
                (event.time_ns, number, AnyEvent::Call(event))
            })
            .collect();
    let nemesis = calls.nemesis.iter().enumerate();
    all.extend(nemesis.map(|(at, event)| (event.time_ns, event.event, AnyEvent::Nemesis(at))));
    // The sort is stable, so events with equal times keep their order.
    all.sort_by_ints(|(time, number, _)| (*time, *number));
    all.into_iter().map(|(.., event)| event).collect()
}

/// Whether the source file had an invocation for this call. Otherwise both its events are the completion.
fn was_invoked(call: &Call) -> bool {
    call.events.1 != Some(call.events.0)
}

/// The fields of an event, in the order in which Jepsen has them.
pub(super) fn fields(
    calls: &Calls,
    marks: &Marks,
    event: &AnyEvent,
    number: u64,
    pairs: bool,
) -> Vec<(&'static str, Datum)> {
    let word = |word: &str| Datum::Keyword(word.into());
    // A name that is not a valid keyword is written as a string, which readers also accept.
    let name = |name: &str| match is_word(name) {
        true => word(name),
        false => Datum::string(name),
    };
    let time = |time_ns: u64| {
        calls
            .has_times
            .then(|| ("time", Datum::Int(time_ns.min(i64::MAX as u64) as i64)))
    };
    let (kind, process, f, key, value, time, error) = match event {
        AnyEvent::Nemesis(at) => {
            let event = &calls.nemesis[*at];
            (
                "info",
                &event.process,
                &event.f,
                None,
                Some(event.value.clone()),
                time(event.time_ns),
                None,
            )
        }
        AnyEvent::Call(event) => {
            let call = &calls.calls[event.at];
            let (kind, value) = match (event.is_completion, call.outcome) {
                (false, _) => ("invoke", Some(&call.argument)),
                (true, Outcome::Ok) => ("ok", call.answer.as_ref()),
                (true, Outcome::Fail) => ("fail", call.answer.as_ref()),
                (true, Outcome::Info) => ("info", call.answer.as_ref()),
            };
            let value = value.map(|value| match call.key.as_ref().filter(|_| pairs) {
                Some(key) => Datum::Vector(vec![key.clone(), value.clone()]),
                None => value.clone(),
            });
            let key = call.key.clone().filter(|_| !pairs);
            let error = call.error.clone().filter(|_| event.is_completion);
            (
                kind,
                &call.process,
                &call.f,
                key,
                value,
                time(event.time_ns),
                error,
            )
        }
    };
    let mark = |name: &'static str, is_marked: fn(&Marks, &Call) -> bool| {
        let is_set = matches!(event, AnyEvent::Call(event) if is_marked(marks, &calls.calls[event.at]));
        is_set.then_some((name, Datum::Bool(true)))
    };
    let fields = [
        Some(("index", Datum::Int(number as i64))),
        time,
        Some(("type", word(kind))),
        Some(("process", process.clone())),
        Some(("f", name(f))),
        key.map(|key| ("key", key)),
        value.map(|value| ("value", value)),
        error.map(|error| ("error", error)),
        mark("final?", Marks::is_final),
        mark("seek-to-beginning?", Marks::seeks_to_beginning),
    ];
    fields.into_iter().flatten().collect()
}

/// Whether EDN reads `:name` as a keyword of this name.
fn is_word(name: &str) -> bool {
    let allowed = |c: char| c.is_alphanumeric() || "-_?!*+./<>=$%&".contains(c);
    !name.is_empty() && name.chars().all(allowed)
}

/// Whether keys can be paired with values, as in Jepsen's `independent` tests. A reader must be able to recognize them
/// as keys; see [`super::super::keys`].
pub(super) fn writes_pairs(calls: &Calls) -> bool {
    let is_pair = |value: &Datum| matches!(value, Datum::Vector(items) if items.len() == 2);
    let is_query = |call: &Call| keys::is_query(&call.f);
    let is_cas = |call: &Call| &*call.f == "cas";
    let reveals_keys = |call: &&Call| is_query(call) || is_cas(call);
    let is_compatible = |call: &Call| match (is_query(call), is_cas(call)) {
        (true, _) => call.argument == Datum::Nil,
        (_, true) => is_pair(&call.argument),
        _ => true,
    };
    let mut all = calls.calls.iter();
    all.all(|call| call.key.is_some() && &*call.f != "txn" && is_compatible(call))
        && calls.calls.iter().any(|call| reveals_keys(&call))
}
