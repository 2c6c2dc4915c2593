//! Whether a history that holds together tells anything: where nothing was read, no answer could have been wrong.

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::{Action, History, Op, Outcome};

/// What is wrong with a verdict on a history in which no op saw anything.
const NOTHING_READ: &str =
    "nothing was read: no op returned a result that could have been wrong, so this verdict is weak evidence";
/// The same where some cas were answered.
const ONLY_CAS: &str = "no read completed: only cas results could have been wrong, so this verdict is weaker evidence than \
     usual";

/// What is wrong with a verdict on registers that hold together; `None` where some read returned.
pub(super) fn of_registers(history: &History) -> Option<&'static str> {
    let is_read = |op: &Op| op.outcome == Outcome::Ok && op.action == Action::Read;
    if history.ops.iter().any(is_read) {
        return None;
    }
    // That a cas found another value is an answer too.
    let is_answered = |op: &Op| op.outcome != Outcome::Info && matches!(op.action, Action::Cas { .. });
    let has_cas = history.ops.iter().any(is_answered);
    Some(if has_cas { ONLY_CAS } else { NOTHING_READ })
}

/// What is wrong with a verdict on calls that hold together; `None` where something was read.
pub(super) fn of_calls(calls: &Calls) -> Option<&'static str> {
    let is_read = |step: &&Datum| {
        let f = step.elements().and_then(|step| step.first()?.as_name());
        f.is_some_and(|f| f.starts_with(['r', 'p']))
    };
    let sees = |call: &Call| match &*call.f {
        // Without a value nobody was told what was read.
        "txn" => {
            let steps = call.answer.as_ref().and_then(Datum::elements);
            steps.unwrap_or_default().iter().any(is_read)
        }
        "write" | "w" | "put" | "append" | "add" | "remove" | "enqueue" | "push" => false,
        "inc" | "increment" | "dec" | "decrement" | "broadcast" | "transfer" | "send" => false,
        "assign" | "subscribe" | "crash" => false,
        _ => true,
    };
    let mut returned = calls.calls.iter().filter(|call| match &*call.f {
        "cas" => call.outcome != Outcome::Info,
        _ => call.outcome == Outcome::Ok,
    });
    unless(returned.any(sees))
}

/// What is wrong with a verdict, unless somebody was told something.
pub(super) fn unless(is_told: bool) -> Option<&'static str> {
    (!is_told).then_some(NOTHING_READ)
}
