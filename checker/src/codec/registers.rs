//! Converting register calls to a [`History`], which the fast algorithms and the register explanations need.

use rustc_hash::FxHashMap;

use crate::call::{Call, Calls, Datum};
use crate::history::{Action, History, Key, Op, OpIndex, Outcome, ProcessId, Value};

/// The error code "precondition failed", of a cas that found another value.
const PRECONDITION_FAILED: u16 = 22;
/// The error code of a request that had no effect for another reason.
pub(super) const ABORT: u16 = 14;

/// The first placeholder. It has more digits than any count, and exceeds any version that is a timestamp.
const PLACEHOLDER_MIN: i64 = 9_100_000_000_000_000_000;

/// Returns the integer that represents a key, a value or a process.
pub(super) type Numbering<'a> = &'a mut dyn FnMut(&Datum) -> Option<i64>;

/// Integers that represent the keys, values and processes for which a [`History`] has no type.
#[derive(Debug, Default)]
pub struct Placeholders {
    numbers: FxHashMap<Datum, i64>,
    names: Vec<Datum>,
}

impl Placeholders {
    /// An ordinary integer represents itself, and nil has no number.
    pub(crate) fn number(&mut self, name: &Datum) -> Option<i64> {
        match name {
            Datum::Nil => None,
            Datum::Int(number @ 0..PLACEHOLDER_MIN) => Some(*number),
            _ => Some(*self.numbers.entry(name.clone()).or_insert_with(|| {
                self.names.push(name.clone());
                PLACEHOLDER_MIN + (self.names.len() - 1) as i64
            })),
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        3 * size_of_val(&self.names[..])
    }

    /// Replaces each placeholder in a message with its name.
    #[must_use]
    pub fn restore(&self, message: &str) -> String {
        let name = |digits: &str| {
            let number = digits.parse::<i64>().ok()?.checked_sub(PLACEHOLDER_MIN)?;
            self.names.get(usize::try_from(number).ok()?)
        };
        let restore = |piece: &str| {
            let digits = piece.trim_end_matches(|c: char| !c.is_ascii_digit());
            name(digits).map_or_else(
                || piece.to_owned(),
                |name| format!("{name}{}", &piece[digits.len()..]),
            )
        };
        message
            .split_inclusive(|c: char| !c.is_ascii_digit())
            .map(restore)
            .collect()
    }
}

/// Converts calls to a register history, with the same indices. Returns `None` unless all are register operations with
/// integer keys and values, and the initial value is nil.
#[must_use]
pub fn to_registers(calls: &Calls) -> Option<History> {
    convert(calls, &mut Datum::as_int)
}

pub(super) fn convert(calls: &Calls, number: Numbering<'_>) -> Option<History> {
    if calls.initial.is_some() {
        return None;
    }
    let mut ops = Vec::with_capacity(calls.calls.len());
    for call in &calls.calls {
        ops.push(op(call, calls.is_failed_compare(call), number)?);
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
pub(super) fn op(call: &Call, is_failed_compare: bool, number: Numbering<'_>) -> Option<Op> {
    let mut int = |value: &Datum| number(value).map(Value);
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
    let is_aborted_cas = &*call.f == "cas" && call.outcome == Outcome::Fail && call.error.is_some();
    let key = match &call.key {
        None => 0,
        Some(key) => u64::try_from(number(key)?).ok()?,
    };
    Some(Op {
        process: ProcessId(u64::try_from(number(&call.process)?).ok()?),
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
        error: is_failed_compare
            .then_some(PRECONDITION_FAILED)
            .or(is_aborted_cas.then_some(ABORT)),
    })
}
