//! Checks the rule of a workload, eventual consistency, or the rule of a custom checker.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use splitbrain_checker::call::{Call, Calls};
use splitbrain_checker::codec::{Format, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::Outcome as OpOutcome;
use splitbrain_checker::model::{
    BuiltIn, CallsCounterexample, RuleReport, Violation, check_eventual, check_rule,
};
use splitbrain_checker::{ClaimVerdict, Verdict};

use crate::calls::has_unordered_sessions;
use crate::counterexample::{bad_call, counterexample};
use crate::custom::{self, Checker, Details, describe, describe_briefly};
use crate::explanation::Explanation;
use crate::{
    CheckOptions, Claim, CounterexampleOp, EVENTUAL, Error, Model, OWN_RULE, Outcome, Result, plural,
};

/// How many operations of a counterexample a long value is compared with.
const COMPARED_MAX: usize = 32;

/// Checks the rule of the model, or eventual consistency. `None` if the claim is neither.
pub(crate) fn check(
    read: &Imported,
    calls: &Calls,
    model: BuiltIn,
    file: &Path,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Option<Outcome>> {
    let consistency = claim.consistency();
    let usage = |message: String| Err(Error::Usage(message));
    let check = match (consistency == Consistency::Eventual, model.has_rule()) {
        (false, false) => return Ok(None),
        (true, _) if matches!(model, BuiltIn::Register | BuiltIn::CasRegister) => return Ok(None),
        (true, _) if !model.is_eventual() => {
            return usage(format!(
                "`{EVENTUAL}` applies only to registers, sets, counters and `--model queue`, but {} is checked as `{model}`; \
                 omit --consistency",
                file.display()
            ));
        }
        (true, _) => check_eventual,
        (false, true) if consistency != Consistency::Linearizable => {
            return usage(format!(
                "{} is checked as `{model}`, which has its own rule and cannot be checked for \
                 `{consistency}`; omit --consistency",
                file.display()
            ));
        }
        (false, true) => check_rule,
    };
    if options.certifies {
        return usage(format!(
            "only linearizable objects have witnesses, but {} is checked as `{model}` for `{}`, where the \
             counterexample is the evidence; omit --witness",
            file.display(),
            claim.name(model.into())
        ));
    }
    let report =
        check(calls, read.marks(), model, &options.limits()).map_err(|bad| bad_call(read, file, &bad))?;
    let rule = claim.name(model.into());
    Ok(Some(of_report(
        calls,
        report,
        rule,
        model.into(),
        claim.model.is_some(),
    )))
}

/// Checks the rule of a bank without overdrafts.
pub(crate) fn of_bank(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Outcome> {
    let report = check_rule(calls, read.marks(), BuiltIn::Bank, &options.limits());
    let report = report.map_err(|bad| bad_call(read, file, &bad))?;
    let is_named = claim.model.is_some();
    Ok(of_report(calls, report, OWN_RULE, BuiltIn::Bank.into(), is_named))
}

/// The verdict on a history without invocations, given the verdict on the order of its file.
fn from_file_order(verdict: custom::Verdict, format: Format) -> custom::Verdict {
    match verdict {
        custom::Verdict::Invalid(_) => custom::Verdict::Unknown(sessions_unchecked(format)),
        other => other,
    }
}

fn sessions_unchecked(format: Format) -> String {
    let advice = if format.has_only_sessions() {
        ""
    } else {
        "; record invocations"
    };
    format!(
        "the ops are valid in some order, but not provably in the order of each process, because the history \
         has no invocations{advice}"
    )
}

/// The calls, one after another. A custom model may know only real time, so only a pass in this order proves that
/// the order of each process is possible.
fn in_file_order(calls: &[Call]) -> Vec<Call> {
    let serial = |(at, call): (u64, &Call)| Call {
        invoked_ns: 2 * at,
        completed_ns: call.completed_ns.map(|_| 2 * at + 1),
        ..call.clone()
    };
    (0..).zip(calls).map(serial).collect()
}

/// Checks calls with a checker from another crate.
pub(crate) fn by_custom(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    checker: &'static dyn Checker,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Outcome> {
    let name = checker.name();
    if claim.guarantee.is_some() || options.certifies {
        return Err(Error::Usage(format!(
            "the model `{name}` has its own rule and no witnesses; omit --consistency and --witness"
        )));
    }
    let exists = |call: &u32| (*call as usize) < calls.calls.len();
    // The run must still get its results and its report.
    let checked = catch_unwind(AssertUnwindSafe(|| {
        match checker.check_in_detail(&calls.calls, &options.limits()) {
            Ok((custom::Verdict::Valid, _)) if has_unordered_sessions(read, calls) => {
                let verdict = checker.check(&in_file_order(&calls.calls), &options.limits())?;
                Ok((from_file_order(verdict, read.format), Details::default()))
            }
            checked => checked,
        }
    }));
    let checked = checked.map_err(|_| Error::Panicked(name))?;
    let (verdict, Details { rules, expected }) = checked.map_err(|bad| bad_call(read, file, &bad))?;
    let verdict = match verdict {
        custom::Verdict::Valid => Verdict::Valid,
        custom::Verdict::Unknown(why) => Verdict::Unknown(why),
        custom::Verdict::Invalid(found) if exists(&found.culprit) && found.calls.iter().all(exists) => {
            let shown: BTreeSet<u32> = found.calls.into_iter().chain([found.culprit]).collect();
            Verdict::Invalid(Box::new(Violation {
                kind: found.kind,
                counterexample: CallsCounterexample {
                    object: None,
                    culprit: found.culprit,
                    reason: found.reason,
                    calls: shown.into_iter().collect(),
                    minimal: false,
                    verified: false,
                    dead: Vec::new(),
                },
                allowed_by: None,
            }))
        }
        custom::Verdict::Invalid(_) => Verdict::Unknown(format!(
            "the counterexample of the checker `{name}` names a call that does not exist; correct the checker"
        )),
    };
    let keys: BTreeSet<_> = calls.calls.iter().map(|call| &call.key).collect();
    let ok = calls
        .calls
        .iter()
        .filter(|call| call.outcome == OpOutcome::Ok)
        .count();
    let report = RuleReport {
        verdict,
        objects: keys.len(),
        counts: vec![("ok", ok as u64)],
        warnings: Vec::new(),
    };
    let mut outcome = of_report(calls, report, OWN_RULE, Model::Custom(checker), true);
    if outcome.verdict == ClaimVerdict::Invalid {
        let others = rules.iter().skip(1).map(|it| format!("; also, {}", it.reason));
        outcome.reason.extend(others);
        outcome.rules = rules;
    }
    outcome
        .explanation
        .iter_mut()
        .for_each(Explanation::forget_minimality);
    if let Some(found) = &mut outcome.counterexample {
        let call = |op: &CounterexampleOp| &calls.calls[op.index as usize];
        let last = found.ops.iter().rev().take(COMPARED_MAX).map(call);
        let values = last.flat_map(|call| call.answer.iter().chain([&call.argument]));
        let values = Vec::from_iter(values.map(ToString::to_string));
        for op in &mut found.ops {
            let others = if op.culprit && !expected.is_empty() {
                &expected
            } else {
                &values
            };
            (op.text, op.in_short) = (describe(call(op)), Some(describe_briefly(call(op), others)));
            op.in_short.take_if(|short| *short == op.text);
        }
    }
    Ok(outcome)
}

pub(crate) fn of_report(
    calls: &Calls,
    report: RuleReport,
    rule: &str,
    model: Model,
    is_named: bool,
) -> Outcome {
    of_excerpt(calls, calls.calls.len(), report, rule, model, is_named)
}

/// The same if `calls` need only include the counterexample. The history has `ops` operations.
pub(crate) fn of_excerpt(
    calls: &Calls,
    ops: usize,
    report: RuleReport,
    rule: &str,
    model: Model,
    is_named: bool,
) -> Outcome {
    let RuleReport {
        verdict,
        objects,
        counts,
        warnings,
    } = report;
    let figures: Vec<String> = (counts.iter().filter(|(_, count)| *count > 0))
        .map(|(name, count)| format!("{name} {count}"))
        .collect();
    let mut outcome = Outcome {
        reason: format!(
            "held over {} on {}: {}",
            plural(ops as u64, "op"),
            plural(objects as u64, "object"),
            match figures.is_empty() {
                true => "nothing was counted".to_owned(),
                false => figures.join(", "),
            }
        ),
        ..Outcome::empty(ops, ClaimVerdict::Valid)
    };
    let mut kind = None;
    match verdict {
        Verdict::Valid => outcome.warnings = warnings,
        Verdict::Unknown(why) => (outcome.verdict, outcome.reason) = (ClaimVerdict::Unknown, why),
        Verdict::Invalid(violation) => {
            let found = &violation.counterexample;
            outcome.reason.clone_from(&found.reason);
            outcome.verdict = ClaimVerdict::Invalid;
            // Nobody said which of the two was promised.
            if let (Some(other), false) = (violation.allowed_by, is_named) {
                outcome.verdict = ClaimVerdict::Unknown;
                outcome.reason.push_str(&format!(
                    "; the history does not show whether that is allowed: pass --model {other} if it is, or \
                     --model {model} if it is not"
                ));
            } else {
                let mut found = counterexample(calls, found);
                rule.clone_into(&mut found.model);
                // A rule looks at all ops as they ended.
                found.ops.iter_mut().for_each(|op| op.counts_as = None);
                outcome.counterexample = Some(found);
                kind = Some(violation.kind);
            }
        }
    }
    outcome.explanation = Some(Explanation::of_rule(kind, counts));
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_in_the_order_of_the_file_keeps_its_reason() {
        let verdict = from_file_order(
            custom::Verdict::Unknown("time limit".to_owned()),
            Format::JepsenEdn,
        );
        assert!(matches!(verdict, custom::Verdict::Unknown(why) if why == "time limit"));
    }

    #[test]
    fn invocations_are_suggested_only_if_the_format_has_them() {
        assert!(sessions_unchecked(Format::JepsenEdn).ends_with("record invocations"));
        assert!(!sessions_unchecked(Format::Plume).contains("record invocations"));
    }
}
