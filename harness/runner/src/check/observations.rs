//! Whether a history that holds together tells anything: where nothing was read, no answer could have been wrong.

use splitbrain_checker::call::Calls;
use splitbrain_checker::history::{Action, History, Op, Outcome};

use crate::workload::Model;

/// What is wrong with a verdict on a history in which no op saw anything.
const NOTHING_READ: &str =
    "nothing was read: no op returned a result that could have been wrong, so this verdict is weak evidence";
const NO_DECLARED_READ: &str =
    "nothing was read by an op that the model declares as a read, so this verdict may be weak evidence";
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

/// What is wrong with a verdict on calls that are valid; `None` if something was read.
pub(super) fn of_calls(calls: &Calls, model: Model) -> Option<&'static str> {
    let weakness = unless(calls.calls.iter().any(|call| model.observes(call)))?;
    // Its other operations may have returned results that were checked.
    Some(if matches!(model, Model::Custom(_)) {
        NO_DECLARED_READ
    } else {
        weakness
    })
}

/// What is wrong with a verdict, unless somebody was told something.
pub(super) fn unless(is_told: bool) -> Option<&'static str> {
    (!is_told).then_some(NOTHING_READ)
}
