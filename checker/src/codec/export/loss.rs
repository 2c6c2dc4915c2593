//! Information that a format cannot represent.

use std::fmt;

use super::native;
use crate::call::{Call, Calls, Datum};
use crate::codec::json::json_value;
use crate::codec::{Content, Format, Imported};
use crate::history::{Action, History, Op, Outcome};

/// Information in a history that was lost in an export.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    /// A plural noun phrase for it.
    pub what: &'static str,
    /// The number of affected operations or events.
    pub count: usize,
}

/// Formats it as `the versions of 12 ops`.
impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let s = if self.count == 1 { "" } else { "s" };
        write!(f, "{} of {} op{s}", self.what, self.count)
    }
}

fn losses<const N: usize>(counts: [(&'static str, usize); N]) -> Vec<Loss> {
    let lost = counts.into_iter().filter(|(_, count)| *count > 0);
    lost.map(|(what, count)| Loss { what, count }).collect()
}

/// What is lost when registers are converted to calls.
pub(super) fn of_history(history: &History) -> Vec<Loss> {
    let count = |is: fn(&Op) -> bool| history.ops.iter().filter(|op| is(op)).count();
    let overflows = |op: &Op| op.completed_ns.unwrap_or(op.invoked_ns) > i64::MAX as u64;
    losses([
        ("the versions", count(|op| op.version.is_some())),
        ("the read modes", count(|op| op.read_mode.is_some())),
        (
            "the nodes",
            count(|op| op.node.is_some() || op.served_by.is_some()),
        ),
        ("the terms", count(|op| op.term.is_some())),
        (
            "the values found by failed cas",
            count(|op| op.action != Action::Read && op.observed.is_some()),
        ),
        (
            "the meaning of the error 22 (the compare failed)",
            count(|op| matches!(op.action, Action::Cas { .. }) && op.error == Some(22)),
        ),
        (
            "the process numbers beyond 63 bits",
            count(|op| op.process.0 > i64::MAX as u64),
        ),
        ("the times beyond 63 bits", count(overflows)),
    ])
}

/// What is lost of the information that a file has in addition to its calls.
pub(super) fn of_file(read: &Imported, keeps_marks: bool) -> Vec<Loss> {
    let Content::Calls(calls) = &read.content else {
        return Vec::new();
    };
    let is_marked = |call: &&Call| read.marks.is_final(call) || read.marks.seeks_to_beginning(call);
    let marked = calls.calls.iter().filter(is_marked).count();
    let has_initial = read.format == Format::Plume;
    losses([
        ("the versions", read.versions_of_calls.iter().flatten().count()),
        (
            "the original times",
            if read.marks.shift_ns() > 0 {
                calls.calls.len()
            } else {
                0
            },
        ),
        (
            "the fields `:final?` and `:seek-to-beginning?`",
            if keeps_marks { 0 } else { marked },
        ),
        (
            "the initial state (check with --initial 0)",
            if has_initial { calls.calls.len() } else { 0 },
        ),
    ])
}

/// What is lost in EDN or JSON.
pub(super) fn of_calls(calls: &Calls, format: Format) -> Vec<Loss> {
    let count = |is: &dyn Fn(&Call) -> bool| calls.calls.iter().filter(|call| is(call)).count();
    let failed_cas = |call: &Call| calls.is_failed_compare(call);
    let is_json = format == Format::ElleJson;
    let kinds = |call: &Call| {
        let values = [
            Some(&call.process),
            call.key.as_ref(),
            Some(&call.argument),
            call.answer.as_ref(),
            call.error.as_ref(),
        ];
        is_json && values.into_iter().flatten().any(has_other_kind)
    };
    losses([
        (
            "the meaning of a failure (the compare failed)",
            count(&failed_cas),
        ),
        (
            "the value types (JSON represents keywords and symbols as strings, and lists and sets as arrays)",
            count(&kinds),
        ),
    ])
}

/// What is lost when a history is split by key: the names of processes that continued after an indeterminate operation
/// or during another, and nemesis events, which have no key.
pub(super) fn of_parts(renamed: usize, of_injector: usize) -> Vec<Loss> {
    losses([(RENAMED, renamed), (OF_INJECTOR, of_injector)])
}

const RENAMED: &str = "the names of processes that continued after an indeterminate op";
const OF_INJECTOR: &str = "the nemesis events, a total";

/// What is lost in the native format.
pub(super) fn to_native(calls: &Calls, ops: &[Op]) -> Vec<Loss> {
    let count = |is: fn(&Call) -> bool| calls.calls.iter().filter(|call| is(call)).count();
    let has_other_result = |call: &Call| {
        let is_read = matches!(&*call.f, "read" | "r") && call.outcome == Outcome::Ok;
        !is_read
            && call
                .answer
                .as_ref()
                .is_some_and(|answer| *answer != call.argument && *answer != Datum::Nil)
    };
    let untimed = if calls.has_times { 0 } else { calls.calls.len() };
    losses([
        ("the errors", count(|call| call.error.is_some())),
        (
            "the completion values that are irrelevant to the register",
            count(has_other_result),
        ),
        (RENAMED, native::renamed(ops)),
        (
            "the absence of timestamps (event numbers are written as nanoseconds)",
            untimed,
        ),
        (OF_INJECTOR, calls.nemesis.len()),
    ])
}

/// Whether JSON cannot represent this value exactly.
pub(super) fn has_other_kind(value: &Datum) -> bool {
    match value {
        Datum::Nil | Datum::Bool(_) | Datum::Int(_) | Datum::Str(_) => false,
        Datum::Number(text) => json_value(text).is_none_or(|number| number.to_string() != **text),
        Datum::Vector(items) => items.iter().any(has_other_kind),
        Datum::Map(entries) => {
            let is_other =
                |(key, value): &(Datum, Datum)| !matches!(key, Datum::Str(_)) || has_other_kind(value);
            entries.iter().any(is_other)
        }
        Datum::Keyword(_)
        | Datum::Symbol(_)
        | Datum::Char(_)
        | Datum::List(_)
        | Datum::Set(_)
        | Datum::Tagged(..) => true,
    }
}
