//! A register with values of any type, and read, write and compare-and-set. Its initial value is nil, or
//! [`Calls::initial`]. A delete is a write of nil.

use super::initial::{Touch, unwritten};
use super::lower::{
    BadCall, Named, Names, Part, Symbols, may_have_happened, no_such, objects, ok_result, pair,
};
use super::why::{Case, Change, Question, describe_call};
use super::{Model, Shortcut, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Call, Calls, Datum};
use crate::history::{Key, Outcome};
use crate::lower::{Effect, KeyOp, KeyOps, NEVER};
use crate::necessary::Access;
use crate::sort::SortByInts;
use crate::zones;

/// What an op does to the register. Values are numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Op {
    Read(u32),
    Write(u32),
    Cas {
        from: u32,
        to: u32,
    },
    /// A cas that failed, since the register held something else.
    NotHeld(u32),
}

pub(super) struct Register {
    names: Names,
    /// Whether there is no cas, so that values are independent.
    values_stand_alone: bool,
}

impl Model for Register {
    type State = u32;
    type Op = Op;

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, held: &u32, op: &Op) -> Vec<u32> {
        match *op {
            Op::Write(value) => vec![value],
            Op::Read(value) if value == *held => vec![value],
            Op::Cas { from, to } if from == *held => vec![to],
            Op::NotHeld(value) if value != *held => vec![*held],
            Op::Read(_) | Op::Cas { .. } | Op::NotHeld(_) => vec![],
        }
    }

    fn is_pure(&self, op: &Op) -> bool {
        matches!(op, Op::Read(_) | Op::NotHeld(_))
    }

    fn overwrites(&self, op: &Op) -> bool {
        matches!(op, Op::Write(_))
    }

    /// Zones decide registers whose values are unique.
    fn shortcut(&self, ops: &[TimedOp<Op>], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
        budget.spend_steps(ops.len(), 0)?;
        let Some(key) = key_ops(ops) else { return Ok(None) };
        let positions = |ops: &[u32]| ops.iter().map(|at| key.ops[*at as usize].op).collect();
        Ok(match zones::check(&key) {
            zones::ZoneResult::NotApplicable => None,
            zones::ZoneResult::Linearizable => {
                zones::linearize(&key).map(|order| Shortcut::Linearizable(positions(&order)))
            }
            zones::ZoneResult::Violations(witnesses) => {
                Some(Shortcut::NotLinearizable(positions(&witnesses[0].ops)))
            }
        })
    }

    fn group(&self, op: &Op) -> Option<u32> {
        match op {
            Op::Read(value) | Op::Write(value) if self.values_stand_alone && *value > 0 => Some(*value),
            _ => None,
        }
    }
}

impl Named for Register {
    fn parts(calls: &Calls) -> Result<Vec<Part<Self>>, BadCall> {
        let mut symbols = Symbols::beginning_with(calls.initial.as_ref().unwrap_or(&Datum::Nil));
        let objects = objects(calls, |call| {
            Ok(op(call, calls.is_failed_compare(call), &mut symbols)?.map(|op| (call.key.clone(), op)))
        })?;
        let names = symbols.names();
        let part = |object: super::lower::Object<Op>| {
            let plain = |op: &TimedOp<Op>| matches!(op.op, Op::Read(_) | Op::Write(_));
            let model = Self {
                names: names.clone(),
                values_stand_alone: object.ops.iter().all(plain),
            };
            object.by(model)
        };
        Ok(objects.into_iter().map(part).collect())
    }

    fn show(&self, held: &u32) -> String {
        self.names.of(*held).to_string()
    }

    fn accesses(&self, op: &Op, each: &mut dyn FnMut(Access)) {
        if let Op::Read(value) | Op::Cas { from: value, .. } = *op {
            each(Access::Sees(0, value));
        }
        if let Op::Write(value) | Op::Cas { to: value, .. } = *op {
            each(Access::Writes(0, value));
        }
    }

    fn why(&self, case: &Case<'_, Op>) -> Option<String> {
        let (seen, is_cas) = match *case.culprit() {
            Op::Read(seen) => (seen, false),
            Op::Cas { from, .. } => (from, true),
            Op::Write(_) | Op::NotHeld(_) => return None,
        };
        let takes = matches!(case.culprit(), Op::Cas { from, to } if from != to);
        let change = |op: &Op| match *op {
            Op::Write(new) | Op::Cas { to: new, .. } if new == seen => Change::So,
            Op::Cas { from, .. } if takes && from == seen => Change::Takes,
            Op::Write(_) | Op::Cas { .. } => Change::Not,
            Op::Read(_) | Op::NotHeld(_) => Change::Nothing,
        };
        let name = self.names.of(seen);
        case.explain_question(&Question {
            saw: match is_cas {
                true => format!("{} succeeded", describe_call(case.call(case.culprit))),
                false => format!("{} read {}", case.who(case.culprit), case.value(name)),
            },
            made: format!("wrote {}", case.value(name)),
            at_first: seen == 0,
            change: &change,
            shows_not: &|op| match *op {
                Op::Read(other) => other != seen,
                Op::NotHeld(other) => other == seen,
                Op::Write(_) | Op::Cas { .. } => false,
            },
            showed: "",
            ended: "",
            failed: &|call| match &*call.f {
                "cas" => call
                    .argument
                    .elements()
                    .is_some_and(|pair| pair.last() == Some(&name)),
                f => f.starts_with('w') && call.argument == *name,
            },
        })
    }

    fn beginnings(&self, ops: &[TimedOp<Op>]) -> Vec<Datum> {
        unwritten(ops, &self.names, |op| match *op {
            Op::Read(value) => vec![Touch::Sees(0, value)],
            Op::Write(value) => vec![Touch::Writes(0, value)],
            Op::Cas { from, to } => vec![Touch::Sees(0, from), Touch::Writes(0, to)],
            Op::NotHeld(_) => vec![],
        })
    }
}

/// The ops as zones take them. `None` if the initial value is written again, which zones do not expect.
fn key_ops(ops: &[TimedOp<Op>]) -> Option<KeyOps> {
    let after_initial = |time_ns: u64| time_ns.saturating_add(1).min(NEVER - 1);
    let mut lowered = Vec::with_capacity(ops.len());
    for (op, timed) in (0..).zip(ops) {
        let effect = match timed.op {
            Op::Read(value) => Effect::Read(value),
            Op::Cas { from, to } if from == to => Effect::Read(from),
            Op::Write(0) | Op::Cas { to: 0, .. } => return None,
            Op::Write(value) => Effect::Write(value),
            Op::Cas { from, to } => Effect::Cas { from, to },
            Op::NotHeld(value) => Effect::NotHeld(value),
        };
        let (start, end) = (
            after_initial(timed.start_ns),
            timed.end_ns.map_or(NEVER, after_initial),
        );
        lowered.extend((end != NEVER || !effect.is_pure()).then_some(KeyOp {
            op,
            effect,
            start,
            end,
        }));
    }
    lowered.sort_by_ints(|op| op.start);
    let key = KeyOps {
        key: Key(0),
        ops: lowered,
        values: 0,
    };
    Some(key.compact())
}

fn op(call: &Call, is_failed_compare: bool, symbols: &mut Symbols) -> Result<Option<Op>, String> {
    match &*call.f {
        "read" | "r" => Ok(ok_result(call).map(|value| Op::Read(symbols.number(value)))),
        "write" | "w" => Ok(may_have_happened(call).then(|| Op::Write(symbols.number(&call.argument)))),
        "delete" => Ok(may_have_happened(call).then(|| Op::Write(symbols.number(&Datum::Nil)))),
        "cas" => {
            let (from, to) = pair(call, &call.argument, "a pair, [from to]")?;
            let (from, to) = (symbols.number(from), symbols.number(to));
            Ok(match call.outcome {
                Outcome::Fail if is_failed_compare => Some(Op::NotHeld(from)),
                Outcome::Fail => None,
                Outcome::Ok | Outcome::Info => Some(Op::Cas { from, to }),
            })
        }
        _ => Err(no_such("cas-register", call, "read, write, delete and cas")),
    }
}
