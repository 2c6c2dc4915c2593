//! Converting register calls to a [`History`], which the fast algorithms and the register explanations need.

use crate::call::{Call, Calls, Datum};
use crate::history::{Action, History, Key, Op, OpIndex, Outcome, ProcessId, Value};

/// The error code "precondition failed", of a cas that found another value.
const PRECONDITION_FAILED: u16 = 22;

/// Converts calls to a register history, with the same indices. Returns `None` unless all are register operations with
/// integer keys and values, and the initial value is nil.
#[must_use]
pub fn to_registers(calls: &Calls) -> Option<History> {
    if calls.initial.is_some() {
        return None;
    }
    let mut ops = Vec::with_capacity(calls.calls.len());
    for call in &calls.calls {
        ops.push(op(call, calls.is_failed_compare(call))?);
    }
    Some(History {
        ops,
        origin: Vec::<OpIndex>::new(),
        read_modes: Vec::new(),
        nodes: Vec::new(),
        is_untimed: !calls.has_times,
    })
}

/// Converts a call to a register operation, if it is one.
pub(super) fn op(call: &Call, is_failed_compare: bool) -> Option<Op> {
    let int = |value: &Datum| value.as_int().map(Value);
    let action = match &*call.f {
        "read" | "r" => Action::Read,
        "write" | "w" => Action::Write {
            value: int(&call.argument)?,
        },
        "cas" => match call.argument.elements().as_deref() {
            Some([from, to]) => Action::Cas {
                from: int(from)?,
                to: int(to)?,
            },
            _ => return None,
        },
        _ => return None,
    };
    let observed = match (action, call.outcome, call.answer.as_ref()) {
        (Action::Read, Outcome::Ok, None | Some(Datum::Nil)) => Some(None),
        (Action::Read, Outcome::Ok, Some(value)) => Some(Some(int(value)?)),
        _ => None,
    };
    let key = match &call.key {
        None => 0,
        Some(key) => u64::try_from(key.as_int()?).ok()?,
    };
    Some(Op {
        process: ProcessId(u64::try_from(call.process.as_int()?).ok()?),
        key: Key(key),
        action,
        outcome: call.outcome,
        invoked_ns: call.invoked_ns,
        completed_ns: call.completed_ns,
        observed,
        version: None,
        read_mode: None,
        node: None,
        served_by: None,
        term: None,
        error: is_failed_compare.then_some(PRECONDITION_FAILED),
    })
}
