//! Reconciling a completion with its invocation. As in Knossos and Elle, it may fill in values, but not contradict
//! them.

use rustc_hash::FxHashSet;

use super::keys::{is_empty, is_query, is_steps};
use crate::call::{Call, CallError, Datum, contrasted, short};
use crate::history::Outcome;

/// The fix for a contradicting value.
const FIX_VALUE: &str = "repeat the value of the invocation, or complete with nil; if only the completion knows the value, invoke with nil";
const FIX_EFFECT: &str =
    "record an op that had no effect as `:fail`, and complete any other with the value of its invocation";
const FIX_TXN: &str =
    "the completion must have the same steps as the invocation, with the values that the reads returned";
const FIX_UNKNOWN: &str = "a read may have returned what it wrote, so invoke it with its value";

/// Matching reordered steps takes quadratic time.
const REORDERED_MAX: usize = 1000;

/// Settles every call, and checks what only the whole history shows. Returns whether the value of an indeterminate update
/// remains unknown. An error includes the index of its event.
pub(super) fn settle_all(calls: &mut [Call]) -> Result<bool, (u64, CallError)> {
    let is_set_read = |call: &Call| {
        matches!(&*call.f, "read" | "read-all") && result(call).is_some_and(|all| all.elements().is_some())
    };
    let has_sets = calls.iter().any(|call| is_set_update(&call.f)) && calls.iter().any(is_set_read);
    let has_members = calls.iter().any(|call| matches!(&*call.f, "contains" | "remove"));
    let (mut is_any_filled, mut unknown) = (false, None);
    for call in calls.iter_mut() {
        let event = call.events.1.unwrap_or(call.events.0);
        // The `add` of a counter may return the new total, and adds 1 if it has no amount.
        if &*call.f == "add" && !has_sets && !has_members {
            continue;
        }
        let was_open = written(call).any(|value| *value == Datum::Nil);
        settle(call).map_err(|error| (event, error))?;

        if has_sets
            && is_set_update(&call.f)
            && let Some(response) = result(call).filter(|response| response.as_name().is_none())
            && *response != Datum::Nil
            && *response != call.argument
            && is_of_one_kind(&call.argument, response)
        {
            return Err((event, contradiction(&call.f, &call.argument, response, FIX_VALUE)));
        }
        if was_open {
            let is_open = written(call).any(|value| *value == Datum::Nil);
            is_any_filled |= !is_open;
            unknown = unknown.or((is_open && call.outcome == Outcome::Info).then_some(event));
        }
    }
    match unknown.filter(|_| is_any_filled && has_unwritten_result(calls)) {
        Some(event) => Err((
            event,
            CallError::OtherValue {
                invoked: "an indeterminate update without a value".to_owned(),
                completed: Datum::Nil.to_string(),
                fix: FIX_UNKNOWN,
            },
        )),
        None => Ok(is_any_filled && unknown.is_some()),
    }
}

/// Fills in the argument of a call from its completion, unless it failed.
pub(super) fn settle(call: &mut Call) -> Result<(), CallError> {
    let Some(response) = call.answer.as_ref().filter(|response| **response != Datum::Nil) else {
        return Ok(());
    };
    if call.outcome == Outcome::Fail || call.argument == *response {
        return Ok(());
    }
    if call.outcome == Outcome::Info {
        let is_update = is_write(&call.f) || is_set_update(&call.f) || matches!(&*call.f, "cas" | "txn");
        if is_update && !may_be_error(response) {
            fill_indeterminate(&mut call.argument, response, &*call.f == "txn");
        }
        return Ok(());
    }
    match &*call.f {
        // Transactions have other names in some tests, such as `read`.
        f if is_steps(&call.argument) && (f == "txn" || !is_empty(&call.argument)) => {
            same_steps(&call.argument, response)?;
        }
        // Some clients answer whether the compare succeeded.
        "cas" if *response == Datum::Bool(false) => call.outcome = Outcome::Fail,
        // A row count. Another number may be a version.
        "cas"
            if response.as_int() == Some(0)
                && call
                    .argument
                    .as_sequence()
                    .is_none_or(|values| !values.contains(response)) =>
        {
            return Err(contradiction(&call.f, &call.argument, response, FIX_EFFECT));
        }
        f if *response == Datum::Bool(false)
            && (matches!(f, "acquire" | "lock" | "broadcast")
                || is_write(f) && call.argument != Datum::Nil) =>
        {
            return Err(contradiction(&call.f, &call.argument, response, FIX_EFFECT));
        }
        // A boolean reports whether the set changed.
        f if is_set_update(f) => {
            let is_value = !is_acknowledgement(response) && !matches!(response, Datum::Bool(_));
            if is_value && fills(&call.argument, response) {
                call.argument = response.clone();
            }
        }
        f if (f == "cas" || is_write(f)) && !is_acknowledgement(response) => {
            if fills(&call.argument, response) {
                call.argument = response.clone();
            } else if is_of_one_kind(&call.argument, response) {
                return Err(contradiction(&call.f, &call.argument, response, FIX_VALUE));
            }
        }
        _ => {}
    }
    Ok(())
}

fn is_write(f: &str) -> bool {
    matches!(f, "write" | "w" | "put" | "enqueue" | "push" | "append")
}

fn is_set_update(f: &str) -> bool {
    matches!(f, "add" | "insert" | "broadcast" | "remove")
}

fn result(call: &Call) -> Option<&Datum> {
    call.answer.as_ref().filter(|_| call.outcome == Outcome::Ok)
}

/// Whether the value of an indeterminate completion may describe its error.
fn may_be_error(value: &Datum) -> bool {
    let first = value.as_sequence().and_then(<[Datum]>::first);
    first.unwrap_or(value).as_name().is_some() || matches!(value, Datum::Map(_) | Datum::Bool(_))
}

/// Fills in what an indeterminate update wrote. The reads of a transaction remain unknown.
fn fill_indeterminate(argument: &mut Datum, response: &Datum, is_txn: bool) {
    match (argument, response.as_sequence()) {
        (Datum::Vector(steps), Some(completed)) if is_txn && steps.len() == completed.len() => {
            for (step, completed) in steps.iter_mut().zip(completed) {
                if written_by_step(step).is_some() && fills(step, completed) {
                    *step = completed.clone();
                }
            }
        }
        (argument, _) if !is_txn && fills(argument, response) => *argument = response.clone(),
        _ => {}
    }
}

fn written_by_step(step: &Datum) -> Option<&Datum> {
    match step.as_sequence()? {
        [f, _, value] if matches!(f.as_name(), Some("w" | "write" | "append" | "add")) => Some(value),
        _ => None,
    }
}

/// The values that a call writes.
fn written(call: &Call) -> impl Iterator<Item = &Datum> {
    let (value, steps) = match &*call.f {
        "txn" => (
            None,
            result(call)
                .and_then(Datum::as_sequence)
                .or(call.argument.as_sequence()),
        ),
        "cas" => (call.argument.as_sequence().and_then(<[Datum]>::last), None),
        f => ((is_write(f) || is_set_update(f)).then_some(&call.argument), None),
    };
    value
        .into_iter()
        .chain(steps.into_iter().flatten().filter_map(written_by_step))
}

/// Whether a call returned a value, or a collection with an element, that no call is known to have written.
fn has_unwritten_result(calls: &[Call]) -> bool {
    let possible = calls.iter().filter(|call| call.outcome != Outcome::Fail);
    let known: FxHashSet<&Datum> = possible.flat_map(written).chain([&Datum::Nil]).collect();
    let is_unwritten = |value: &Datum| {
        !known.contains(value)
            && value
                .elements()
                .is_none_or(|all| all.iter().any(|it| !known.contains(it)))
    };
    calls.iter().any(|call| match (&*call.f, result(call)) {
        ("txn", Some(steps)) => (steps.as_sequence().into_iter().flatten())
            .filter_map(|step| step.as_sequence()?.get(2))
            .any(is_unwritten),
        ("cas", Some(_)) => call
            .argument
            .as_sequence()
            .and_then(<[Datum]>::first)
            .is_some_and(is_unwritten),
        (f, Some(value)) => is_query(f) && is_unwritten(value),
        (_, None) => false,
    })
}

fn contradiction(f: &str, invoked: &Datum, completed: &Datum, fix: &'static str) -> CallError {
    let [invoked, completed] = contrasted([invoked, completed]);
    CallError::OtherValue {
        invoked: format!("{} {invoked}", short(f)).trim_start().to_owned(),
        completed,
        fix,
    }
}

/// Whether `completed` equals `invoked`, except where that has nil.
fn fills(invoked: &Datum, completed: &Datum) -> bool {
    match (invoked, completed) {
        (Datum::Nil, _) => true,
        (Datum::Vector(invoked), Datum::Vector(completed)) => {
            invoked.len() == completed.len()
                && invoked
                    .iter()
                    .zip(completed)
                    .all(|(invoked, completed)| fills(invoked, completed))
        }
        _ => invoked == completed,
    }
}

/// Whether a completion is a mere acknowledgement, as from Redis. For an object that holds text, it would look like a
/// value.
fn is_acknowledgement(completed: &Datum) -> bool {
    completed
        .as_name()
        .is_some_and(|name| name.eq_ignore_ascii_case("ok"))
}

/// Whether both can be values of one object. Otherwise the completion reports something else, such as a version.
fn is_of_one_kind(invoked: &Datum, completed: &Datum) -> bool {
    std::mem::discriminant(invoked) == std::mem::discriminant(completed)
}

/// Checks that a transaction completes with the steps that it was invoked with.
fn same_steps(invoked: &Datum, completed: &Datum) -> Result<(), CallError> {
    let (Some(invoked), Some(completed)) = (invoked.elements(), completed.elements()) else {
        return Ok(());
    };
    if invoked.len() > completed.len() && omits_only_conditional_steps(&invoked, &completed) {
        return Ok(());
    }
    if invoked.len() != completed.len() {
        let steps = |count: usize| format!("{count} {}", if count == 1 { "step" } else { "steps" });
        return Err(CallError::OtherValue {
            invoked: format!("a transaction of {}", steps(invoked.len())),
            completed: format!("one of {}", steps(completed.len())),
            fix: FIX_TXN,
        });
    }
    let differs = |(invoked, completed): &(&Datum, &Datum)| match (invoked.elements(), completed.elements()) {
        (Some(invoked), Some(completed)) => !is_same_step(&invoked, &completed),
        _ => false,
    };
    let first = invoked
        .iter()
        .copied()
        .zip(completed.iter().copied())
        .find(differs);
    // Some clients list the steps in the order in which they ran them, which is the one that counts.
    let is_reordered = || {
        let mut left = completed.clone();
        invoked.iter().all(|invoked| {
            let same = left.iter().position(|completed| !differs(&(invoked, completed)));
            same.map(|at| left.swap_remove(at)).is_some()
        })
    };
    match first.filter(|_| invoked.len() > REORDERED_MAX || !is_reordered()) {
        Some((invoked, completed)) => Err(contradiction("", invoked, completed, FIX_TXN)),
        None => Ok(()),
    }
}

/// Whether a completion lacks only writes that may have matched no row. Jepsen's SQL library omits those.
fn omits_only_conditional_steps(invoked: &[&Datum], completed: &[&Datum]) -> bool {
    let mut completed = completed
        .iter()
        .map(|step| step.elements().unwrap_or_default())
        .peekable();
    let all_fit = invoked.iter().all(|step| {
        let step = step.elements().unwrap_or_default();
        match step.first().and_then(|f| f.as_name()) {
            Some("insert" | "update" | "delete") => {
                completed.next_if(|next| *next == step);
                true
            }
            _ => completed.next().is_some_and(|next| is_same_step(&step, &next)),
        }
    });
    all_fit && completed.next().is_none()
}

fn is_same_step(invoked: &[&Datum], completed: &[&Datum]) -> bool {
    let f = |step: &[&Datum]| step.first().and_then(|f| f.as_name().map(str::to_owned));
    match (f(invoked).as_deref(), invoked, completed) {
        _ if f(invoked) != f(completed) => false,
        (
            Some("w" | "write" | "append" | "add" | "inc" | "increment"),
            [_, invoked @ ..],
            [_, completed @ ..],
        ) => {
            let adds_version = matches!((invoked, completed), ([_, _], [_, _, _]));
            (invoked.len() == completed.len() || adds_version)
                && invoked
                    .iter()
                    .zip(completed)
                    .all(|(invoked, completed)| fills(invoked, completed))
        }
        (Some("r" | "read" | "delete" | "del" | "d"), [_, invoked, ..], [_, completed, ..]) => {
            fills(invoked, completed)
        }
        _ => true,
    }
}
