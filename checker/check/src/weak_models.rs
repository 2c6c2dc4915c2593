//! Chooses the algorithm for a model of registers that is weaker than linearizability, for runs and files alike.
//!
//! Each method decides some model. If that holds, so do all that it implies. If it is violated, so are all that imply it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::time::Duration;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Calls, Datum, registers_as_transactions};
use splitbrain_checker::codec::to_calls;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::history::{Action, History, Outcome as OpOutcome};
use splitbrain_checker::model::{
    BadCall, BuiltIn, RuleReport, check_sequential, check_sessions, decide_calls,
};
use splitbrain_isolation::{Isolation, Level, Order, check_level};

use crate::{CheckOptions, Outcome, isolation, plural, rules};

/// Sequential consistency, where each op is a transaction.
const SEQUENTIAL: Level = Level {
    isolation: Isolation::Serializable,
    order: Order::Session,
};

/// Most sequential histories have an interleaving that is found in this time, and this much more for each op.
const SHORT_SEARCH: Duration = Duration::from_secs(2);
const SHORT_SEARCH_PER_OP: Duration = Duration::from_micros(400);

/// The error code of a cas whose comparison failed.
const PRECONDITION_FAILED: u16 = 22;

#[derive(Clone, Copy)]
enum Method {
    /// The order of versions, or else a linearization.
    Versions,
    /// The session guarantees that this model implies, in any order of the writes.
    Sessions(Consistency),
    /// A short search for an interleaving. It only proves, because other methods explain violations better.
    ShortSearch,
    /// Sequential consistency as serializability, which needs unique values.
    Transactions,
    Linearization,
    Interleaving,
}

impl Method {
    /// Whether its verdict `valid` proves `wanted`, and whether its verdict `invalid` refutes it.
    fn decides(self, wanted: Consistency) -> (bool, bool) {
        let sequential = Consistency::Sequential;
        match self {
            Self::Versions => (true, true),
            Self::Sessions(model) => (
                Consistency::Session.implies(wanted) && model.implies(wanted),
                wanted.implies(model),
            ),
            Self::ShortSearch => (sequential.implies(wanted), false),
            Self::Linearization => (true, false),
            Self::Transactions | Self::Interleaving => {
                (sequential.implies(wanted), wanted.implies(sequential))
            }
        }
    }
}

/// Checks the compact form of a history, within these limits.
pub(crate) type ByVersions<'a> = &'a dyn Fn(&CheckOptions) -> Outcome;

/// Checks `wanted` with the first method that decides it. `by_versions` is absent if the history has no compact form, and
/// comes first if that `has_order`. The `calls` are built only if the values must decide.
pub(crate) fn check<'a>(
    calls: impl Fn() -> Cow<'a, Calls>,
    (by_versions, has_order): (Option<ByVersions<'_>>, bool),
    wanted: Consistency,
    options: &CheckOptions,
) -> Result<Outcome, BadCall> {
    // `session` takes a pass for each process, so a sequential order is searched for first.
    let first = if wanted.implies(Consistency::Sequential) {
        Consistency::SessionPerKey
    } else {
        wanted
    };
    let mut methods = vec![Method::Sessions(first), Method::ShortSearch];
    // All four guarantees constrain the order more than one does, which can make it easier to find.
    methods.extend((wanted != Consistency::Session).then_some(Method::Sessions(Consistency::Session)));
    match by_versions {
        Some(_) if has_order || !Consistency::Sequential.implies(wanted) => {
            methods.insert(0, Method::Versions);
        }
        Some(_) => methods.push(Method::Versions),
        None => methods.push(Method::Linearization),
    }
    methods.extend([Method::Transactions, Method::Interleaving]);
    let (built, mut undecided) = (OnceCell::new(), None::<Outcome>);
    let calls = || &**built.get_or_init(&calls);
    for method in methods {
        let (proves, refutes) = method.decides(wanted);
        let mut found = match (method, by_versions) {
            _ if !proves && !refutes => continue,
            (Method::Versions, Some(check)) => check(&options.for_part(if has_order { 1 } else { 4 })),
            _ => by_values(method, calls(), options)?,
        };
        found
            .counterexample
            .iter_mut()
            .for_each(|it| wanted.name().clone_into(&mut it.model));
        match found.verdict {
            ClaimVerdict::Valid if proves => return Ok(found),
            ClaimVerdict::Invalid if refutes => return Ok(found),
            // If the check of the versions reached a limit, another order of the writes must not pass in their place.
            ClaimVerdict::Unknown if has_order && found.undecided.is_some() => return Ok(found),
            // Missing versions are the reason only if the values cannot decide the model.
            ClaimVerdict::Unknown
                if proves && refutes && (undecided.is_none() || !matches!(method, Method::Versions)) =>
            {
                undecided = Some(found);
            }
            _ => {}
        }
    }
    Ok(undecided.unwrap_or_else(|| {
        let why = format!("`{wanted}` cannot be decided from values alone; report a version with each value");
        Outcome::unknown(calls().calls.len(), &why)
    }))
}

fn by_values(method: Method, calls: &Calls, options: &CheckOptions) -> Result<Outcome, BadCall> {
    let mut limits = options.limits();
    let found = match method {
        Method::Sessions(model) => of_rule(calls, check_sessions(calls, model, &limits)?),
        Method::ShortSearch => {
            let time = SHORT_SEARCH + SHORT_SEARCH_PER_OP * calls.calls.len() as u32;
            limits.time_limit = limits.time_limit.map(|left| time.min(left / 4));
            limits.shrink_time_limit = Duration::ZERO;
            of_rule(calls, check_sequential(calls, &limits)?)
        }
        Method::Interleaving => of_rule(calls, check_sequential(calls, &limits)?),
        Method::Transactions => as_transactions(calls, SEQUENTIAL, options)?,
        Method::Versions | Method::Linearization => {
            match decide_calls(calls, BuiltIn::CasRegister, &options.for_part(4).limits())? {
                Ok(true) => held(calls),
                _ => Outcome::empty(calls.calls.len(), ClaimVerdict::Unknown),
            }
        }
    };
    Ok(match found.verdict {
        ClaimVerdict::Valid => held(calls),
        _ => found,
    })
}

/// Checks the level `causal`, which sequential consistency implies.
pub(crate) fn by_level(calls: &Calls, level: Level, options: &CheckOptions) -> Result<Outcome, BadCall> {
    // Its errors use the terms of registers, and isolation levels do not exclude a read from the future.
    let mut legal = by_values(Method::Sessions(Consistency::Legal), calls, options)?;
    if legal.class() == Some("future-read") {
        legal
            .counterexample
            .iter_mut()
            .for_each(|it| level.name().clone_into(&mut it.model));
        return Ok(legal);
    }
    let found = as_transactions(calls, level, options)?;
    for method in [Method::Linearization, Method::Interleaving] {
        if found.verdict == ClaimVerdict::Unknown
            && by_values(method, calls, options)?.verdict == ClaimVerdict::Valid
        {
            return Ok(held(calls));
        }
    }
    Ok(found)
}

/// Checks an isolation level, with each op as a transaction.
fn as_transactions(calls: &Calls, level: Level, options: &CheckOptions) -> Result<Outcome, BadCall> {
    let (txns, is_exact) = registers_as_transactions(calls, level == SEQUENTIAL);
    let report = check_level(&txns, level, &isolation::limits(&options.for_part(2)))?;
    let found = isolation::outcome_of_calls(calls, &report, level);
    Ok(match found.verdict {
        ClaimVerdict::Valid if is_exact => held(calls),
        ClaimVerdict::Valid => Outcome::unknown(
            calls.calls.len(),
            "no violation was found, but the value that a cas saw is not known if it failed or timed out",
        ),
        _ => found,
    })
}

fn of_rule(calls: &Calls, report: RuleReport) -> Outcome {
    rules::of_report(calls, report, "", BuiltIn::CasRegister.into(), true)
}

fn held(calls: &Calls) -> Outcome {
    let ops = calls.calls.len();
    Outcome {
        reason: format!("held over {}", plural(ops as u64, "op")),
        ..Outcome::empty(ops, ClaimVerdict::Valid)
    }
}

/// The calls of a compact history. A failed cas that reports the value it found is a read. One that does not constrains
/// only a total order.
pub(crate) fn calls_of(history: &History, wanted: Consistency) -> Calls {
    let mut calls = to_calls(history);
    (calls.has_times, calls.failed_cas_observes) =
        (!history.is_untimed, wanted.implies(Consistency::Sequential));
    for (call, op) in calls.calls.iter_mut().zip(&history.ops) {
        match (op.action, op.outcome, op.observed) {
            (Action::Cas { .. }, OpOutcome::Fail, Some(found)) => {
                (call.f, call.argument, call.outcome) = ("read".into(), Datum::Nil, OpOutcome::Ok);
                call.answer = Some(found.map_or(Datum::Nil, |value| Datum::Int(value.0)));
            }
            // A failure without an error counts as a failed comparison.
            (_, OpOutcome::Fail, _) => {
                call.error = (op.error != Some(PRECONDITION_FAILED)).then_some(Datum::Nil);
            }
            _ => {}
        }
    }
    calls
}
