//! Models weaker than linearizability, on registers that report no versions.

use std::path::Path;
use std::time::Duration;

use splitbrain_checker::call::{Calls, registers_as_transactions};
use splitbrain_checker::codec::Imported;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::model::{BuiltIn, RuleVerdict, check_sequential, check_sessions, decide_calls};
use splitbrain_isolation::{Isolation, Level, Order, check_level};
use splitbrain_reports::results::ClaimVerdict;

use super::counterexample::bad_call;
use super::{JudgeOptions, Judged, isolation, observations, rules};
use crate::failure::Result;
use crate::output;

/// Sequential consistency, where each op is a transaction.
const SEQUENTIAL: Level = Level {
    isolation: Isolation::Serializable,
    order: Order::Session,
};

/// Most sequential histories have an interleaving that is found in this time.
const SHORT_SEARCH: Duration = Duration::from_secs(2);

/// The result if a short search proves sequential consistency. Other checks explain violations better.
pub(super) fn by_short_search(calls: &Calls, wanted: Consistency, options: &JudgeOptions) -> Option<Judged> {
    let mut limits = options.for_part(8).limits();
    (limits.time_limit, limits.shrink_time_limit) =
        (limits.time_limit.min(Some(SHORT_SEARCH)), Duration::ZERO);
    // An interleaving ignores real time, so it does not exclude a read from the future.
    let holds = wanted == Consistency::Sequential
        && !matches!(
            check_sessions(calls, wanted, &limits).ok()?.verdict,
            RuleVerdict::Invalid(_)
        )
        && check_sequential(calls, &limits).ok()?.verdict == RuleVerdict::Valid;
    holds.then(|| held(calls))
}

/// Checks `wanted` by the models that it implies, which can refute it, and by those that imply it, which can prove it.
pub(super) fn judge(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    wanted: Consistency,
    options: &JudgeOptions,
) -> Result<Judged> {
    let by_sessions = |model| -> Result<Judged> {
        let report =
            check_sessions(calls, model, &options.limits()).map_err(|bad| bad_call(read, file, &bad))?;
        Ok(rules::judged(
            calls,
            report,
            wanted.name(),
            BuiltIn::CasRegister.into(),
            true,
        ))
    };
    let implied = by_sessions(wanted)?;
    if implied.verdict == ClaimVerdict::Invalid {
        return Ok(implied);
    }
    let mut why = format!("`{wanted}` cannot be decided from values alone; report a version with each value");
    if Consistency::Session.implies(wanted) {
        // All four guarantees constrain the order more, which can make it easier to find.
        let stronger = (implied.verdict == ClaimVerdict::Unknown).then(|| by_sessions(Consistency::Session));
        let found = stronger
            .transpose()?
            .filter(|found| found.verdict == ClaimVerdict::Valid)
            .unwrap_or(implied);
        match found.verdict {
            ClaimVerdict::Valid => return Ok(held(calls)),
            ClaimVerdict::Unknown => why = found.reason,
            ClaimVerdict::Invalid => {}
        }
    } else if Consistency::Sequential.implies(wanted) || wanted.implies(Consistency::Sequential) {
        let mut found = as_transactions(read, calls, file, SEQUENTIAL, options)?;
        found
            .counterexample
            .iter_mut()
            .for_each(|found| wanted.name().clone_into(&mut found.model));
        match found.verdict {
            ClaimVerdict::Valid if Consistency::Sequential.implies(wanted) => return Ok(found),
            ClaimVerdict::Invalid if wanted.implies(Consistency::Sequential) => return Ok(found),
            ClaimVerdict::Unknown => why = found.reason,
            ClaimVerdict::Valid | ClaimVerdict::Invalid => {}
        }
    }
    let undecided = Judged {
        reason: why,
        ..Judged::empty(calls.calls.len(), ClaimVerdict::Unknown)
    };
    Ok(by_search(calls, wanted, options, undecided))
}

/// Checks an isolation level that sequential consistency implies.
pub(super) fn by_level(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    level: Level,
    options: &JudgeOptions,
) -> Result<Judged> {
    let judged = as_transactions(read, calls, file, level, options)?;
    Ok(match judged.verdict {
        // Like any model that sequential consistency implies, it can be proved by an interleaving, but not refuted.
        ClaimVerdict::Unknown => by_search(calls, Consistency::Legal, options, judged),
        ClaimVerdict::Valid | ClaimVerdict::Invalid => judged,
    })
}

/// Checks an isolation level, with each op as a transaction.
fn as_transactions(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    level: Level,
    options: &JudgeOptions,
) -> Result<Judged> {
    // Its errors name what is wrong in the terms of registers, and isolation levels do not exclude a read from the future.
    let legal = check_sessions(calls, Consistency::Legal, &options.limits())
        .map_err(|bad| bad_call(read, file, &bad))?;
    if level != SEQUENTIAL
        && matches!(&legal.verdict, RuleVerdict::Invalid(found) if found.kind == "future-read")
    {
        return Ok(rules::judged(
            calls,
            legal,
            "causal",
            BuiltIn::CasRegister.into(),
            true,
        ));
    }
    let (txns, is_exact) = registers_as_transactions(calls, level == SEQUENTIAL);
    let report = check_level(&txns, level, &isolation::limits(&options.for_part(2)))
        .map_err(|bad| bad_call(read, file, &bad))?;
    let mut judged = isolation::judged_by_calls(calls, &report, level);
    if judged.verdict == ClaimVerdict::Valid {
        if is_exact {
            return Ok(held(calls));
        }
        judged.verdict = ClaimVerdict::Unknown;
        "no violation was found, but the value that a cas saw is not known if it failed or timed out"
            .clone_into(&mut judged.reason);
    }
    Ok(judged)
}

/// Searches for a linearization, which proves every model, and for an interleaving. Returns `undecided` if that settles nothing.
fn by_search(calls: &Calls, wanted: Consistency, options: &JudgeOptions, undecided: Judged) -> Judged {
    let (proves, refutes) = (
        Consistency::Sequential.implies(wanted),
        wanted.implies(Consistency::Sequential),
    );
    let linearizing = options.for_part(if proves || refutes { 4 } else { 1 });
    if decide_calls(calls, BuiltIn::CasRegister, &linearizing.limits()) == Ok(Ok(true)) {
        return held(calls);
    }
    let Some(Ok(report)) = (proves || refutes).then(|| check_sequential(calls, &options.limits())) else {
        return undecided;
    };
    match report.verdict {
        RuleVerdict::Valid if proves => held(calls),
        RuleVerdict::Invalid(_) | RuleVerdict::Unknown(_) if refutes => {
            rules::judged(calls, report, wanted.name(), BuiltIn::CasRegister.into(), true)
        }
        _ => undecided,
    }
}

fn held(calls: &Calls) -> Judged {
    let ops = calls.calls.len();
    Judged {
        reason: format!("held over {}", output::plural(ops as u64, "op")),
        warnings: observations::of_calls(calls, BuiltIn::CasRegister.into())
            .map(str::to_owned)
            .into_iter()
            .collect(),
        ..Judged::empty(ops, ClaimVerdict::Valid)
    }
}
