//! Reconciling a completion with its invocation. As in Knossos and Elle, it may fill in values, but not contradict
//! them.

use super::keys::{is_empty, is_steps};
use crate::call::{Call, CallError, Datum, short};
use crate::history::Outcome;

/// The fix for a contradicting value.
const FIX_VALUE: &str = "repeat the value of the invocation, or complete with nil; if only the completion knows the value, invoke with nil";
const FIX_TXN: &str =
    "the completion must have the same steps as the invocation, with the values that the reads returned";

/// Matching reordered steps takes quadratic time.
const REORDERED_MAX: usize = 1000;

/// Fills in the argument of a successful call from its completion. Failed and indeterminate calls are unchanged.
pub(super) fn settle(call: &mut Call) -> Result<(), CallError> {
    let Some(answer) = call.answer.as_ref().filter(|answer| **answer != Datum::Nil) else {
        return Ok(());
    };
    if call.outcome != Outcome::Ok || call.argument == *answer {
        return Ok(());
    }
    match &*call.f {
        // Transactions have other names in some tests, such as `read`.
        f if is_steps(&call.argument) && (f == "txn" || !is_empty(&call.argument)) => {
            same_steps(&call.argument, answer)?;
        }
        // Some clients answer whether the compare succeeded.
        "cas" if *answer == Datum::Bool(false) => call.outcome = Outcome::Fail,
        "cas" | "write" | "w" | "put" | "enqueue" | "push" | "append" if !is_acknowledgement(answer) => {
            if fills(&call.argument, answer) {
                call.argument = answer.clone();
            } else if is_of_one_kind(&call.argument, answer) {
                return Err(contradiction(
                    &format!("{} {}", short(&call.f), short(&call.argument.to_string())),
                    answer,
                    FIX_VALUE,
                ));
            }
        }
        _ => {}
    }
    Ok(())
}

fn contradiction(invoked: &str, completed: &Datum, fix: &'static str) -> CallError {
    CallError::OtherValue {
        invoked: invoked.to_owned(),
        completed: short(&completed.to_string()).into_owned(),
        fix,
    }
}

/// Whether `told` equals `asked`, except where that has nil.
fn fills(asked: &Datum, told: &Datum) -> bool {
    match (asked, told) {
        (Datum::Nil, _) => true,
        (Datum::Vector(asked), Datum::Vector(told)) => {
            asked.len() == told.len() && asked.iter().zip(told).all(|(asked, told)| fills(asked, told))
        }
        _ => asked == told,
    }
}

/// Whether a completion is a mere acknowledgement, as from Redis. For an object that holds text, it would look like a
/// value.
fn is_acknowledgement(told: &Datum) -> bool {
    told.as_name().is_some_and(|name| name.eq_ignore_ascii_case("ok"))
}

/// Whether both can be values of one object. Otherwise the completion reports something else, such as a version.
fn is_of_one_kind(asked: &Datum, told: &Datum) -> bool {
    std::mem::discriminant(asked) == std::mem::discriminant(told)
}

/// Checks that a transaction completes with the steps that it was invoked with.
fn same_steps(asked: &Datum, told: &Datum) -> Result<(), CallError> {
    let (Some(asked), Some(told)) = (asked.elements(), told.elements()) else {
        return Ok(());
    };
    if asked.len() != told.len() {
        let steps = |count: usize| format!("{count} {}", if count == 1 { "step" } else { "steps" });
        return Err(CallError::OtherValue {
            invoked: format!("a transaction of {}", steps(asked.len())),
            completed: format!("one of {}", steps(told.len())),
            fix: FIX_TXN,
        });
    }
    let differs = |(asked, told): &(&Datum, &Datum)| match (asked.elements(), told.elements()) {
        (Some(asked), Some(told)) => !is_same_step(&asked, &told),
        _ => false,
    };
    let first = asked.iter().copied().zip(told.iter().copied()).find(differs);
    // Some clients list the steps in the order in which they ran them, which is the one that counts.
    let is_reordered = || {
        let mut left = told.clone();
        asked.iter().all(|asked| {
            let same = left.iter().position(|told| !differs(&(asked, told)));
            same.map(|at| left.swap_remove(at)).is_some()
        })
    };
    match first.filter(|_| asked.len() > REORDERED_MAX || !is_reordered()) {
        Some((asked, told)) => Err(contradiction(&short(&asked.to_string()), told, FIX_TXN)),
        None => Ok(()),
    }
}

fn is_same_step(asked: &[&Datum], told: &[&Datum]) -> bool {
    let f = |step: &[&Datum]| step.first().and_then(|f| f.as_name().map(str::to_owned));
    match (f(asked).as_deref(), asked, told) {
        _ if f(asked) != f(told) => false,
        (Some("w" | "write" | "append" | "add" | "inc" | "increment"), [_, asked @ ..], [_, told @ ..]) => {
            let adds_version = matches!((asked, told), ([_, _], [_, _, _]));
            (asked.len() == told.len() || adds_version)
                && asked.iter().zip(told).all(|(asked, told)| fills(asked, told))
        }
        (Some("r" | "read" | "delete" | "del" | "d"), [_, asked, ..], [_, told, ..]) => fills(asked, told),
        _ => true,
    }
}
