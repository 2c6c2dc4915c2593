//! Applies the algorithms for integer registers to registers with any keys, values, processes and initial value.

use super::lower::{BadCall, Named, Part};
use super::register::{Op, Register};
use super::report::{CallReport, CallsCounterexample};
use super::{BuiltIn, check_calls};
use crate::call::{Call, Calls, Datum};
use crate::counterexample::{Counterexample, Weakening};
use crate::history::{self, Action, History, Key, Outcome, ProcessId, Value};
use crate::linearizable::{Options, UnknownReason, Verdict, check_linearizable};
use crate::lower::PRECONDITION_FAILED;
use crate::sort::SortByInts;

/// Like [`check_calls`] for a register model, but faster and with smaller counterexamples. The verdict has no orders,
/// and cannot be certified.
///
/// # Errors
/// If a call is not a register operation.
pub fn check_registers(calls: &Calls, model: BuiltIn, options: &Options) -> Result<CallReport, BadCall> {
    model.admits(calls)?;
    let parts = Register::parts(calls)?;
    let (history, origin) = history(&parts);
    let verdict = match check_linearizable(&history, options).verdict {
        Verdict::Valid => Some(Verdict::Valid),
        Verdict::Invalid(found) => restate(calls, &origin, &found, options),
        Verdict::Unknown(UnknownReason::LimitExceeded(mut undecided)) => {
            // The name is that of a renumbered key.
            undecided.furthest.iter_mut().for_each(|(name, _)| *name = None);
            Some(Verdict::Unknown(UnknownReason::LimitExceeded(undecided)))
        }
        Verdict::Unknown(_) => None,
    };
    let objects = parts.len();
    verdict.map_or_else(
        || check_calls(calls, model, options),
        |verdict| Ok(CallReport::new(verdict, objects)),
    )
}

/// The history, and the call of each operation. Each key begins with a write of its initial value, which may be written again.
fn history(parts: &[Part<Register>]) -> (History, Vec<Option<u32>>) {
    let mut ops = Vec::new();
    for (key, part) in (0..).zip(parts) {
        let initial = history::Op {
            process: ProcessId(0),
            key: Key(key),
            action: Action::Write { value: Value(0) },
            outcome: Outcome::Ok,
            invoked_ns: 0,
            completed_ns: Some(0),
            observed: None,
            version: None,
            read_mode: None,
            node: None,
            served_by: None,
            term: None,
            error: None,
        };
        for (timed, call) in part.ops.iter().zip(&part.calls) {
            let mut op = history::Op {
                process: ProcessId(u64::from(*call) + 1),
                outcome: timed.end_ns.map_or(Outcome::Info, |_| Outcome::Ok),
                invoked_ns: timed.start_ns.saturating_add(1),
                completed_ns: timed.end_ns.map(|end| end.saturating_add(1)),
                ..initial.clone()
            };
            let number = |value: u32| Value(value.into());
            match timed.op {
                Op::Read(value) => (op.action, op.observed) = (Action::Read, Some(Some(number(value)))),
                Op::Write(value) => op.action = Action::Write { value: number(value) },
                Op::Cas { from, to } => {
                    op.action = Action::Cas {
                        from: number(from),
                        to: number(to),
                    }
                }
                Op::NotHeld(from) => {
                    op.action = Action::Cas {
                        from: number(from),
                        to: number(from),
                    };
                    (op.outcome, op.error) = (Outcome::Fail, Some(PRECONDITION_FAILED));
                }
            }
            ops.push((Some(*call), op));
        }
        ops.push((None, initial));
    }
    ops.sort_by_ints(|(call, _)| *call);
    let (origin, ops) = ops.into_iter().unzip();
    (
        History {
            ops,
            ..History::default()
        },
        origin,
    )
}

/// Checks the calls of a counterexample again, which explains it with the original names. `None` if that does not confirm it.
fn restate(
    calls: &Calls,
    origin: &[Option<u32>],
    found: &Counterexample,
    options: &Options,
) -> Option<Verdict<CallsCounterexample>> {
    let (mut kept, mut positions, mut as_writes) = (Vec::<Call>::new(), Vec::new(), Vec::new());
    for evidence in &found.ops {
        let Some(position) = origin[evidence.index.0 as usize] else {
            continue;
        };
        let mut call = calls.calls[position as usize].clone();
        if matches!(
            evidence.weakened,
            Some(Weakening::AsWrite | Weakening::AsPendingWrite)
        ) && &*call.f == "cas"
        {
            let stored: Datum = (*call.argument.elements()?.last()?).clone();
            (call.f, call.answer, call.argument) = ("write".into(), Some(stored.clone()), stored);
            as_writes.push(position);
        }
        kept.push(call);
        positions.push(position);
    }
    let excerpt = Calls {
        calls: kept,
        nemesis: Vec::new(),
        initial: calls.initial.clone(),
        ..*calls
    };
    let Verdict::Invalid(mut restated) = check_calls(&excerpt, BuiltIn::CasRegister, options).ok()?.verdict
    else {
        return None;
    };
    let orders = restated.dead.iter_mut().flat_map(|dead| &mut dead.order);
    for call in restated
        .calls
        .iter_mut()
        .chain(orders)
        .chain([&mut restated.culprit])
    {
        *call = positions[*call as usize];
    }
    if restated.calls.iter().any(|call| as_writes.contains(call)) {
        restated.reason += "; a cas counts as a write here if its comparison is irrelevant";
    }
    Some(Verdict::Invalid(restated))
}
