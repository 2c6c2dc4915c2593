//! Selects the algorithm for a history of calls.

use std::path::Path;

use splitbrain_checker::call::{Call, Calls};
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::VersionScope;
use splitbrain_checker::linearizable::UnknownReason;
use splitbrain_checker::model::{BuiltIn, CallsCounterexample, check_calls, check_eventual, check_registers};
use splitbrain_checker::{ClaimVerdict, Verdict};
use splitbrain_isolation::{Isolation, Level, Order};

use crate::counterexample::{bad_call, counterexample};
use crate::explanation::Explanation;
use crate::registers::{check_file, check_named};
use crate::{
    Certified, CheckOptions, Claim, Error, Left, Model, Outcome, Registers, Result, as_registers, flat,
    ignored, isolation, plural, rules, weak_models,
};

/// Checks calls against the model of the claim, or the one that they suggest.
pub(crate) fn check(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Outcome> {
    // The model of an empty history does not matter.
    let of_nothing = calls.calls.is_empty().then_some(BuiltIn::Register.into());
    let named = claim.model.or(of_nothing);
    let model = named.map_or_else(|| BuiltIn::suggested(calls).map(Model::from), Ok);
    let model = model.map_err(|what_to_do| {
        Error::Usage(format!(
            "cannot infer the model from the ops in {}; {what_to_do}",
            file.display()
        ))
    })?;
    if let Some(initial) = &claim.initial {
        let custom = || Err(format!("the model `{model}` has no configurable initial value"));
        (model
            .built_in()
            .map_or_else(custom, |model| model.admits_initial(initial)))
        .map_err(|why| Error::Usage(format!("--initial {initial}: {why}")))?;
    }
    if calls.calls.is_empty() && !options.certifies {
        return Ok(Outcome {
            model: Some(model),
            ..Outcome::unknown(0, "there are no ops to check")
        });
    }
    let mut outcome = match model {
        Model::BuiltIn(model) => by_built_in(read, calls, file, model, claim, options)?,
        Model::Custom(checker) => rules::by_custom(read, calls, file, checker, claim, options)?,
    };
    outcome.model = Some(model);
    Ok(outcome)
}

/// The verdict on a history whose timestamps contradict the order of its file. `by_file` stands only if the history
/// `by_time` has the same verdict.
pub fn in_both_orders(
    by_file: Outcome,
    by_time: &Imported,
    file: &Path,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Outcome> {
    let Content::Calls(calls) = &by_time.content else {
        return Ok(by_file);
    };
    if by_file.verdict == ClaimVerdict::Unknown {
        return Ok(by_file);
    }
    let by_time = check(
        by_time,
        calls,
        file,
        claim,
        &options.without_certificate().renewed(),
    )?;
    let (order, other) = match (by_file.verdict, by_time.verdict) {
        (one, other) if one == other => return Ok(by_file),
        (ClaimVerdict::Invalid, _) => ("the file", &by_file),
        _ => ("the timestamps", &by_time),
    };
    let why = format!(
        "the verdict depends on whether the file or its timestamps order the events; sort them by `:time`, or remove \
         `:time` if the file has the true order. In the order of {order}: {}",
        other.reason
    );
    Ok(Outcome {
        model: by_file.model,
        ..Outcome::unknown(by_file.ops, &why)
    })
}

fn by_built_in(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    model: BuiltIn,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Outcome> {
    let is_register = matches!(model, BuiltIn::Register | BuiltIn::CasRegister);
    let consistency = claim.consistency();
    let bad = |bad| bad_call(read, file, &bad);
    if let Some(level) = claim.level() {
        if is_register && level.isolation == Isolation::Causal && level.order == Order::Session {
            return weak_models::by_level(calls, level, options).map_err(bad);
        }
        return isolation::check(read, calls, file, model, level, claim, options);
    }
    if let Some(outcome) = rules::check(read, calls, model, file, claim, options)? {
        return Ok(outcome);
    }
    if is_register && consistency != Consistency::Linearizable {
        return check_named(read, calls, consistency, options).map_err(bad);
    }
    if let Some(history) = as_registers(read, model) {
        let versions = read.versions.unwrap_or(VersionScope::None);
        let mut outcome = check_file(Registers::new(&history, Some(versions)), consistency, options);
        if let Some(found) = &mut outcome.counterexample {
            found.untimed = !calls.has_times;
            if calls.calls.iter().all(|call| call.key.is_none()) {
                found.key_name = Some(String::new());
            }
        }
        let suggests_initial = || outcome.verdict == ClaimVerdict::Invalid && flat::sees_unwritten(&history);
        if suggests_initial() {
            note_initial_value(&mut outcome, calls, model, options);
        }
        return Ok(outcome);
    }
    if consistency != Consistency::Linearizable {
        return Err(Error::Usage(format!(
            "{} can only be checked for `linearizable`{}: `{consistency}` applies only to registers",
            file.display(),
            if isolation::has_transactions(model) {
                " or an isolation level"
            } else {
                ""
            }
        )));
    }
    let strict = isolation::Strict::of(calls, model, options);
    if let Some(mut outcome) = strict.as_ref().and_then(|strict| strict.held(calls)) {
        note_initial_value(&mut outcome, calls, model, options);
        return Ok(outcome);
    }
    // The search may find a simpler cause than a cycle, but can take far longer.
    let options = match &strict {
        Some(strict) if strict.is_broken() => &options.for_explanation(calls.calls.len()),
        _ => options,
    };
    // Of transactions the levels that they kept are looked for as well.
    let searching = match strict {
        Some(_) => &options.but_for_part(4),
        None => options,
    };
    let check = if is_register && !options.certifies {
        check_registers
    } else {
        check_calls
    };
    let report = match check(calls, model, &searching.limits()) {
        Ok(report) => report,
        // The search takes no sets, counters or versions, and no registers beside lists.
        Err(_) if let Some(outcome) = strict.as_ref().and_then(|strict| strict.broken(calls)) => {
            return Ok(outcome);
        }
        Err(_) if isolation::has_transactions(model) => {
            return isolation::check(read, calls, file, model, Level::STRICT, claim, options);
        }
        Err(bad) => return Err(bad_call(read, file, &bad)),
    };
    if matches!(report.verdict, Verdict::Valid) && needs_session_order(read, model) {
        return isolation::check(read, calls, file, model, Level::STRICT, claim, options);
    }
    // A cycle explains more than a long prefix of the history.
    if let (Verdict::Invalid(found), Some(strict)) = (&report.verdict, &strict)
        && !found.minimal
        && let Some(mut outcome) = strict.broken(calls)
    {
        note_initial_value(&mut outcome, calls, model, options);
        return Ok(outcome);
    }
    let mut outcome = of_calls(calls, &report.verdict, report.objects);
    if let (Verdict::Unknown(UnknownReason::LimitExceeded(_)), Some(strict)) = (&report.verdict, &strict) {
        outcome = strict.broken(calls).unwrap_or(outcome);
    }
    if let (Verdict::Invalid(found), Some(strict)) = (&report.verdict, &strict)
        && model.names_cause(calls, found) == Ok(false)
        && let Some(mut specific) = strict.broken(calls)
    {
        specific
            .counterexample
            .iter_mut()
            .for_each(|found| consistency.name().clone_into(&mut found.model));
        outcome = Outcome {
            explanation: outcome.explanation,
            ..specific
        };
    }
    if outcome.verdict == ClaimVerdict::Valid {
        // A linearization says nothing about what its model ignores.
        if is_register && read.versions.is_some() {
            let by_versions = check_named(read, calls, consistency, options).map_err(bad)?;
            if by_versions.verdict != ClaimVerdict::Valid {
                return Ok(by_versions);
            }
        } else if let Some(found) = ignored::violation(calls, model, &options.limits()) {
            outcome = of_calls(calls, &Verdict::Invalid(Box::new(found)), report.objects);
            // A later result may be what shows that results count.
            let shown = outcome.counterexample.iter_mut().flat_map(|found| &mut found.ops);
            shown.for_each(|op| op.counts_as = None);
            outcome
                .explanation
                .iter_mut()
                .for_each(Explanation::forget_minimality);
            return Ok(outcome);
        } else if let Some(why) = ignored::contradiction(calls, model, &options.limits()) {
            return Ok(Outcome::unknown(outcome.ops, &why));
        }
    }
    if outcome.verdict == ClaimVerdict::Invalid
        && options.run.is_none()
        && converges(read, calls, model, options)
    {
        let advice = "; however, the updates do converge: if that is all the system promises, pass --consistency eventual";
        outcome.reason.push_str(advice);
        outcome
            .counterexample
            .iter_mut()
            .for_each(|found| found.reason.push_str(advice));
    }
    if options.certifies {
        let certificate = model.certificate(calls, &report);
        outcome.certificate = certificate
            .map_err(|bad| bad_call(read, file, &bad))?
            .map(|certificate| Certified::Linearizability(Ok(certificate)));
    }
    note_initial_value(&mut outcome, calls, model, options);
    Ok(outcome)
}

/// Whether the history has final reads, and is eventually consistent.
fn converges(read: &Imported, calls: &Calls, model: BuiltIn, options: &CheckOptions) -> bool {
    let check = || check_eventual(calls, read.marks(), model, &options.limits());
    read.marks().has_finals() && check().is_ok_and(|report| report.verdict == Verdict::Valid)
}

/// Whether a linearization may reorder the transactions of a process, because the history has no invocations. It then
/// does not prove strict serializability.
#[must_use]
pub fn needs_session_order(read: &Imported, model: BuiltIn) -> bool {
    let Content::Calls(calls) = &read.content else {
        return false;
    };
    isolation::has_transactions(model) && has_unordered_sessions(read, calls)
}

/// Whether the calls of a process overlap because the history has no invocations.
pub(crate) fn has_unordered_sessions(read: &Imported, calls: &Calls) -> bool {
    let lacks_invocation = |call: &Call| call.events.1 == Some(call.events.0);
    (read.format.has_only_sessions() || calls.calls.iter().any(lacks_invocation))
        && !isolation::has_serial_sessions(calls)
}

/// Adds the specified initial value to the reason, or suggests one that would explain the history.
fn note_initial_value(outcome: &mut Outcome, calls: &Calls, model: BuiltIn, options: &CheckOptions) {
    let objects = match model {
        BuiltIn::Counter => "counters",
        _ => "registers",
    };
    let told = match &calls.initial {
        _ if options.run.is_some() => return,
        Some(initial) => format!("; the {objects} started as {initial} (--initial)"),
        None if outcome.verdict != ClaimVerdict::Invalid => return,
        None => match model.missing_initial(calls, &options.limits()) {
            Ok(Some(initial)) => format!(
                "; however, all ops can be explained if the {objects} started as {initial}: in that case \
                 pass --initial {}",
                (options.host.quote)(&initial.to_string())
            ),
            _ => return,
        },
    };
    outcome.reason.push_str(&told);
    if let Some(found) = &mut outcome.counterexample {
        found.reason.push_str(&told);
    }
}

fn of_calls(calls: &Calls, verdict: &Verdict<CallsCounterexample>, objects: usize) -> Outcome {
    let ops = calls.calls.len();
    let outcome = Outcome::empty(ops, ClaimVerdict::Unknown);
    match verdict {
        Verdict::Valid => Outcome {
            verdict: ClaimVerdict::Valid,
            reason: format!(
                "held over {} on {}",
                plural(ops as u64, "op"),
                plural(objects as u64, "object")
            ),
            ..outcome
        },
        Verdict::Invalid(found) => Outcome {
            verdict: ClaimVerdict::Invalid,
            reason: found.reason.clone(),
            counterexample: Some(counterexample(calls, found)),
            explanation: Some(Explanation::of_calls(calls, found)),
            ..outcome
        },
        Verdict::Unknown(reason) => Outcome {
            reason: reason.to_string(),
            undecided: Left::of(reason),
            ..outcome
        },
    }
}
