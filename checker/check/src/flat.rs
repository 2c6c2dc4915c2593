//! Checks transactions and registers in flat arrays. The outcomes equal those of their calls.

use std::collections::BTreeMap;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{MicroOpKind, Transactions};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Outcome as OpOutcome, VersionScope};
use splitbrain_checker::model::BuiltIn;
use splitbrain_isolation::{Anomaly, Level, Report, check_transactions};

use crate::isolation::{limits, outcome_of, shown};

use crate::registers::{Registers, check_file};
use crate::{CheckOptions, Claim, Counterexample, Model, Outcome, evidence, isolation};

/// Checks that registers are linearizable. `None` for any other claim, or the result needs the calls.
pub(crate) fn check_registers(
    history: &History,
    has_keys: bool,
    claim: &Claim,
    options: &CheckOptions,
) -> Option<Outcome> {
    if claim.initial.is_some() || claim.level().is_some() || claim.consistency() != Consistency::Linearizable
    {
        return None;
    }
    let has_cas = history
        .ops
        .iter()
        .any(|op| matches!(op.action, Action::Cas { .. }));
    let model = match claim.model.map(Model::built_in) {
        None | Some(Some(BuiltIn::Register)) if !has_cas => BuiltIn::Register,
        None | Some(Some(BuiltIn::CasRegister)) => BuiltIn::CasRegister,
        Some(_) => return None,
    };
    let registers = Registers::new(history, Some(VersionScope::None));
    let mut outcome = check_file(registers, Consistency::Linearizable, options);
    if let Some(found) = &mut outcome.counterexample {
        // The calls show whether another initial value would explain the history.
        if sees_unwritten(history) {
            return None;
        }
        found.untimed = history.is_untimed;
        found.key_name = (!has_keys).then(String::new);
    }
    outcome.require(|| evidence::of_registers(history, options));
    outcome.model = Some(model.into());
    Some(outcome)
}

/// Whether the registers may have had an initial value: an op saw a value before any op could have written it. With an initial value,
/// no op sees nil.
pub(crate) fn sees_unwritten(history: &History) -> bool {
    let mut written = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.outcome != OpOutcome::Fail) {
        if let Action::Write { value } | Action::Cas { to: value, .. } = op.action {
            written.entry((op.key, value)).or_insert(op.invoked_ns);
        } else if op.observed == Some(None) {
            return false;
        }
    }
    history
        .ops
        .iter()
        .filter(|op| op.outcome == OpOutcome::Ok)
        .any(|op| {
            let seen = match op.action {
                Action::Cas { from, .. } => Some(from),
                _ => op.observed.flatten(),
            };
            seen.is_some_and(|value| {
                written
                    .get(&(op.key, value))
                    .is_none_or(|first| op.end_ns() < *first)
            })
        })
}

/// Checks transactions against the level of the claim. Without one, it can only show strict serializability.
pub(crate) fn check_txns(
    txns: &Transactions,
    is_too_long: bool,
    claim: &Claim,
    options: &CheckOptions,
) -> Option<Outcome> {
    if claim.model.is_some() || claim.initial.is_some() || claim.consistency() != Consistency::Linearizable {
        return None;
    }
    let asked = claim.level();
    let level = asked.unwrap_or(Level::STRICT);
    let is_last = asked.is_some() || is_too_long;
    // Whoever looks at the calls next has a time limit of their own, so this may not take long.
    let limits = limits(&options.for_part(if is_last { 1 } else { 4 }));
    let report = check_transactions(txns, level, &limits)?;
    let has_time = !options.limits().time_limit.is_some_and(|left| left.is_zero());
    if has_time && report.verdict(level) == Some(ClaimVerdict::Unknown) && !is_too_long {
        return None;
    }
    let mut outcome = match held(txns, &report).filter(|_| asked.is_none()) {
        Some(held) => held,
        None if is_last => outcome_of(txns.len(), &report, level, |anomaly, reason| {
            counterexample(txns, anomaly, level, reason)
        }),
        None => return None,
    };
    let model = model(txns);
    outcome.require(|| evidence::of_transactions(txns, model, options));
    outcome.model = Some(model.into());
    Some(outcome)
}

fn held(txns: &Transactions, report: &Report) -> Option<Outcome> {
    let is_held = report.verdict(Level::STRICT) == Some(ClaimVerdict::Valid);
    is_held.then(|| isolation::held(txns.len(), report.groups, None))
}

/// What [`BuiltIn::suggested`] says of the same calls.
fn model(txns: &Transactions) -> BuiltIn {
    let has = |kind: MicroOpKind| {
        (0..txns.len() as u32).any(|at| txns.micro_ops(at).iter().any(|op| op.kind == kind))
    };
    match has(MicroOpKind::Append) || (has(MicroOpKind::ReadList) && !has(MicroOpKind::Write)) {
        true => BuiltIn::ListAppend,
        false => BuiltIn::MultiRegister,
    }
}

/// An anomaly with its transactions alone, by their places among all.
fn counterexample(txns: &Transactions, anomaly: &Anomaly, level: Level, reason: &str) -> Counterexample {
    let calls = Calls {
        calls: anomaly.calls.iter().map(|at| txns.call(*at)).collect(),
        has_times: txns.has_times(),
        ..Calls::default()
    };
    let places: Vec<u32> = (0..calls.calls.len() as u32).collect();
    let mut shown = shown(&calls, &places, level, reason);
    for (op, at) in shown.ops.iter_mut().zip(&anomaly.calls) {
        op.index = u64::from(*at);
    }
    shown
}
