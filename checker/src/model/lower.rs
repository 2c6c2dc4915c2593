//! Converting calls to the operations of a model, shared by the built-in models.

use std::fmt::Display;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::why::Case;
use super::{Model, TimedOp};
use crate::call::{Call, Calls, Datum, short};
use crate::history::{Outcome, sane_interval};
use crate::necessary::Access;

/// A call that does not belong to the model.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{why}")]
pub struct BadCall {
    /// Its position among the calls.
    pub call: u32,
    /// The index of the offending event in the file.
    pub event: u64,
    /// What is wrong with it.
    pub why: String,
}

impl BadCall {
    /// The error for a call, located at its completion if it has one.
    pub(super) fn of(position: u32, call: &Call, why: String) -> Self {
        Self {
            call: position,
            event: call.events.1.unwrap_or(call.events.0),
            why,
        }
    }
}

/// A built-in model, instantiated for one independent part of a history.
pub(super) trait Named: Model + Sized + Sync {
    /// The parts of a history.
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall>;

    /// Describes a state.
    fn show(&self, state: &Self::State) -> String;

    /// Describes the state after these operations, which supply the unobserved details that states omit.
    fn show_after(&self, state: &Self::State, order: &mut dyn Iterator<Item = (&Self::Op, &Call)>) -> String {
        let _ = order;
        self.show(state)
    }

    /// A specific reason for the violation, as a sentence without a full stop, if a few operations show one.
    fn why(&self, case: &Case<'_, Self::Op>) -> Option<String> {
        let _ = case;
        None
    }

    /// Describes an op for the conditions that are checked before a search. An op that changes a cell must report it.
    fn accesses(&self, op: &Self::Op, each: &mut dyn FnMut(Access)) {
        let _ = (op, each);
    }

    /// The initial values that would explain otherwise impossible observations in `ops`.
    fn beginnings(&self, ops: &[TimedOp<Self::Op>]) -> Vec<Datum> {
        let _ = ops;
        Vec::new()
    }
}

/// A part of a history: locality lets each be checked on its own (Herlihy and Wing 1990, theorem 1).
pub(super) struct Part<M: Model> {
    /// The object, where there are several.
    pub(super) label: Option<String>,
    pub(super) model: M,
    /// Within the bounds of time of [`sane_interval`].
    pub(super) ops: Vec<TimedOp<M::Op>>,
    /// The call index of each operation.
    pub(super) calls: Vec<u32>,
}

/// The calls of one object.
pub(super) struct Object<O> {
    pub(super) key: Option<Datum>,
    pub(super) ops: Vec<TimedOp<O>>,
    pub(super) calls: Vec<u32>,
}

impl<O> Object<O> {
    /// Converts it to a part with this model.
    pub(super) fn by<M: Model<Op = O>>(self, model: M) -> Part<M> {
        Part {
            label: self.key.map(|key| key.to_string()),
            model,
            ops: self.ops,
            calls: self.calls,
        }
    }
}

/// Interns values. 0 is nil, or the initial value of registers.
pub(super) struct Symbols {
    numbers: FxHashMap<Datum, u32>,
    names: Vec<Datum>,
}

impl Symbols {
    pub(super) fn new() -> Self {
        Self::beginning_with(&Datum::Nil)
    }

    /// The symbols for registers whose initial value is `initial`.
    pub(super) fn beginning_with(initial: &Datum) -> Self {
        Self {
            numbers: std::iter::once((initial.clone(), 0)).collect(),
            names: vec![initial.clone()],
        }
    }

    pub(super) fn number(&mut self, value: &Datum) -> u32 {
        if let Some(number) = self.numbers.get(value) {
            return *number;
        }
        let number =
            u32::try_from(self.names.len()).expect("a value comes with an op, and a u32 counts those");
        self.names.push(value.clone());
        self.numbers.insert(value.clone(), number);
        number
    }

    /// The values by number.
    pub(super) fn names(self) -> Names {
        Names(self.names.into())
    }
}

/// The value of each number.
#[derive(Clone)]
pub(super) struct Names(Arc<[Datum]>);

impl Names {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn of(&self, number: u32) -> &Datum {
        &self.0[number as usize]
    }

    /// Several, separated by commas.
    pub(super) fn list(&self, numbers: impl IntoIterator<Item = u32>) -> String {
        let names: Vec<String> = numbers.into_iter().map(|n| self.of(n).to_string()).collect();
        names.join(", ")
    }
}

/// Converts each relevant call to an operation, and groups them by key, in order of first occurrence. `op` returns
/// `None` for a call without constraints, and an error for one that does not belong to the model.
pub(super) fn objects<O>(
    calls: &Calls,
    mut op: impl FnMut(&Call) -> Result<Option<(Option<Datum>, O)>, String>,
) -> Result<Vec<Object<O>>, BadCall> {
    let mut slots: FxHashMap<Option<Datum>, usize> = FxHashMap::default();
    let mut objects: Vec<Object<O>> = Vec::new();
    for (position, call) in (0..).zip(&calls.calls) {
        let made = op(call).map_err(|why| BadCall::of(position, call, why))?;
        let Some((key, op)) = made else { continue };
        let slot = *slots.entry(key.clone()).or_insert_with(|| {
            objects.push(Object {
                key,
                ops: Vec::new(),
                calls: Vec::new(),
            });
            objects.len() - 1
        });
        objects[slot].calls.push(position);
        let (start_ns, end_ns) = sane_interval(call.invoked_ns, call.end_ns());
        objects[slot].ops.push(TimedOp { op, start_ns, end_ns });
    }
    Ok(objects)
}

/// Whether the call may have taken effect. Otherwise it usually has no constraint.
pub(super) fn may_have_happened(call: &Call) -> bool {
    call.outcome != Outcome::Fail
}

/// The result of a successful call, which is nil if its completion has no value.
pub(super) fn ok_result(call: &Call) -> Option<&Datum> {
    (call.outcome == Outcome::Ok).then(|| call.answer.as_ref().unwrap_or(&Datum::Nil))
}

/// The error for an unknown function.
pub(super) fn no_such(model: impl Display, call: &Call, has: &str) -> String {
    format!("the model `{model}` has no `{}`, only {has}", short(&call.f))
}

/// The error for inserting nil into a queue or stack, whose removal would look like an empty one.
pub(super) fn inserts_nil(call: &Call) -> String {
    format!("{} of nil: a removal that returns nil found nothing", call.f)
}

/// The error for a value of the wrong type.
pub(super) fn wrong_value(call: &Call, expected: &str, found: &Datum) -> String {
    format!(
        "the value of `{}` must be {expected}, but is {}, {}",
        short(&call.f),
        found.kind(),
        short(&found.to_string())
    )
}

/// Rejects an update that completed with `false`, in a model that would count it as applied.
pub(super) fn reject_false(call: &Call) -> Result<(), String> {
    match ok_result(call) {
        Some(Datum::Bool(false)) => Err(format!(
            "`{}` completed with false; record an op that had no effect as `:fail`",
            short(&call.f)
        )),
        _ => Ok(()),
    }
}

/// The two elements of a pair.
pub(super) fn pair<'a>(
    call: &Call,
    value: &'a Datum,
    expected: &str,
) -> Result<(&'a Datum, &'a Datum), String> {
    match value.elements().as_deref() {
        Some([first, second]) => Ok((first, second)),
        _ => Err(wrong_value(call, expected, value)),
    }
}

/// An integer.
pub(super) fn int(call: &Call, value: &Datum) -> Result<i64, String> {
    value
        .as_int()
        .ok_or_else(|| wrong_value(call, "an integer", value))
}
