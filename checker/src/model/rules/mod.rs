//! Rules over a whole history, for workloads that are not sequential objects or that promise less than linearizability.
//! Examples: all IDs are distinct, the total balance is constant, acknowledged writes are present at the end. Each rule
//! follows the tool that defines the workload, as far as the history alone can decide it. Otherwise the verdict is
//! unknown and includes the reason.
//!
//! A rule is a function of the history ([`Rule`]) that records its results in [`Findings`]. Rules take O(n log n) time
//! in the length of the history, except for [`check_sequential`], which searches. A rule that accepts any [`Source`]
//! also checks histories that are too long to load.

mod adya;
mod bank;
mod causal_reverse;
mod echo;
mod eventual;
mod findings;
mod growing;
mod interleaving;
mod kafka;
mod lease_expiry;
mod leased_lock;
mod long_fork;
mod sequential;
mod sessions;
mod set_full;
mod source;
mod table;
mod unique_ids;
mod watch;

use std::time::Instant;

pub(super) use adya::{check as adya, key as adya_key};
pub(super) use bank::{check as bank, check_with_overdrafts as overdraft_bank, is_accounts};
pub(super) use causal_reverse::check as causal_reverse;
pub(super) use echo::check as echo;
pub(super) use eventual::set as eventual_set;
pub(super) use findings::{Example, Findings};
pub(super) use kafka::{check as kafka, is_on_logs};
pub(super) use lease_expiry::check as lease_expiry;
pub(super) use leased_lock::check as leased_lock;
pub(super) use long_fork::check as long_fork;
pub(super) use sequential::check as sequential;
pub(super) use set_full::check as set_full;
pub(super) use source::Source;
pub(super) use table::Table;
pub(super) use unique_ids::check as unique_ids;
pub(super) use watch::check as watch;

use super::BuiltIn;
use super::lower::BadCall;
use super::report::{CallReport, CallsCounterexample};
use crate::Verdict;
use crate::budget::{Budget, LimitExceeded, Undecided};
use crate::call::{Calls, Datum, Marks};
use crate::consistency::Consistency;
use crate::linearizable::{Options, UnknownReason};

/// The reason for an unknown verdict if a violation depends on times that were adjusted.
const UNSORTED: &str = "a lease may have had the wrong duration, but the timestamps are not monotonic; sort the events by `:time`";

/// The result of checking a history against a rule. Calls are identified by their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleReport {
    /// The verdict.
    pub verdict: Verdict<Violation, String>,
    /// The number of objects in the history.
    pub objects: usize,
    /// Named counts in display order: the acknowledged operations, then each kind of anomaly.
    pub counts: Vec<(&'static str, u64)>,
    /// Limitations of a valid verdict, one sentence each.
    pub warnings: Vec<String>,
}

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The kind of violation, which is also the name of its count.
    pub kind: &'static str,
    /// The calls that demonstrate it.
    pub counterexample: CallsCounterexample,
    /// A model that allows it, if the operations do not show which of the two models was promised.
    pub allowed_by: Option<BuiltIn>,
}

/// The input of a rule and its budget.
pub(super) struct RuleInput<'a, S = Calls> {
    pub(super) calls: &'a S,
    pub(super) marks: &'a Marks,
    pub(super) budget: Budget,
}

/// The reason why a rule did not finish.
pub(super) enum Stop {
    Bad(BadCall),
    LimitExceeded(LimitExceeded),
    /// The source failed, and reports the cause itself.
    Unreadable,
}

impl From<BadCall> for Stop {
    fn from(bad: BadCall) -> Self {
        Self::Bad(bad)
    }
}

impl From<LimitExceeded> for Stop {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::LimitExceeded(exceeded)
    }
}

/// A rule.
pub(super) type Rule<S = Calls> = fn(&RuleInput<'_, S>) -> Result<RuleReport, Stop>;

/// The rule of `model`, if it accepts any source.
pub(super) fn in_passes<S: Source>(model: BuiltIn) -> Option<Rule<S>> {
    Some(match model {
        BuiltIn::Bank => bank,
        BuiltIn::OverdraftBank => overdraft_bank,
        BuiltIn::UniqueIds => unique_ids,
        BuiltIn::Kafka => kafka,
        BuiltIn::Broadcast => eventual_set,
        BuiltIn::LeasedLock => leased_lock,
        BuiltIn::LeaseExpiry => lease_expiry,
        BuiltIn::Watch => watch,
        BuiltIn::Echo => echo,
        _ => return None,
    })
}

/// The rule for the eventual consistency of `model`.
pub(super) fn eventual<S: Source>(model: BuiltIn) -> Option<Rule<S>> {
    Some(match model {
        BuiltIn::Set | BuiltIn::Broadcast => eventual::set,
        BuiltIn::Counter => eventual::counter,
        BuiltIn::Queue => eventual::queue,
        _ => return None,
    })
}

/// Checks `calls` against the rule of `model`, within the limits of `options`. `marks` holds the additional information
/// from the history file.
///
/// # Errors
/// If a call is not an operation of the model, or the model has no rule: see [`BuiltIn::has_rule`].
pub fn check_rule(
    calls: &Calls,
    marks: &Marks,
    model: BuiltIn,
    options: &Options,
) -> Result<RuleReport, BadCall> {
    run(
        calls,
        marks,
        &model.rule().ok_or_else(|| no_rule(model, "of its own"))?,
        options,
    )
}

/// Checks that acknowledged updates are present in the final state, regardless of when they took effect. This is
/// eventual consistency, as far as a history can show it.
///
/// The check uses the reads that `marks` identifies as final. If there are none, it uses the last read of each process.
/// An update missing from such a read is not a violation, because it may have arrived later.
///
/// # Errors
/// If a call is not an operation of the model, or the model has no such rule: see [`BuiltIn::is_eventual`].
pub fn check_eventual(
    calls: &Calls,
    marks: &Marks,
    model: BuiltIn,
    options: &Options,
) -> Result<RuleReport, BadCall> {
    let rule = eventual::<Calls>(model);
    run(
        calls,
        marks,
        &rule.ok_or_else(|| no_rule(model, "for the final state"))?,
        options,
    )
}

/// Checks the session guarantees that `model` implies on registers without versions, and that every value that was read had been
/// written. They hold if some order of the writes satisfies them. A value that was written twice makes the verdict unknown, unless
/// the other values show a violation.
///
/// # Errors
/// If a call is not a register operation.
pub fn check_sessions(calls: &Calls, model: Consistency, options: &Options) -> Result<RuleReport, BadCall> {
    run(
        calls,
        &Marks::default(),
        &|input| sessions::check(input, model),
        options,
    )
}

/// Checks registers without versions for sequential consistency, with a process as a session. Values may repeat. Unlike the other
/// rules, this one searches.
///
/// # Errors
/// If a call is not a register operation.
pub fn check_sequential(calls: &Calls, options: &Options) -> Result<RuleReport, BadCall> {
    let rule = |input: &RuleInput<'_>| interleaving::check(input, options.shrink_time_limit);
    run(calls, &Marks::default(), &rule, options)
}

/// Converts a string key to the number that it represents, because JSON only allows strings as map keys. Returns `None`
/// if the number would print differently, as with `01`.
fn numbered(name: &Datum) -> Option<Datum> {
    let Datum::Str(text) = name else { return None };
    let number: i64 = text.parse().ok()?;
    (number.to_string() == **text).then_some(Datum::Int(number))
}

fn no_rule(model: BuiltIn, what: &str) -> BadCall {
    BadCall {
        call: 0,
        event: 0,
        why: format!("the model `{model}` has no rule {what}"),
    }
}

fn run(
    calls: &Calls,
    marks: &Marks,
    rule: &dyn Fn(&RuleInput<'_>) -> Result<RuleReport, Stop>,
    options: &Options,
) -> Result<RuleReport, BadCall> {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let input = RuleInput {
        calls,
        marks,
        budget: Budget::new(deadline, options.memory_limit_bytes),
    };
    conclude(rule(&input), calls.calls.is_empty())
}

/// The report for the result of a rule. An empty history and a rule that did not finish have no verdict.
pub(super) fn conclude(result: Result<RuleReport, Stop>, is_empty: bool) -> Result<RuleReport, BadCall> {
    let why = match result {
        Ok(report) if is_empty => {
            let verdict = Verdict::Unknown("there are no ops to check".to_owned());
            return Ok(RuleReport { verdict, ..report });
        }
        Ok(report) => return Ok(report),
        Err(Stop::Bad(bad)) => return Err(bad),
        Err(Stop::LimitExceeded(exceeded)) => format!("{exceeded} before there was a verdict"),
        Err(Stop::Unreadable) => "the history could not be read".to_owned(),
    };
    Ok(RuleReport {
        verdict: Verdict::Unknown(why),
        objects: 1,
        counts: Vec::new(),
        warnings: Vec::new(),
    })
}

/// Converts a rule's verdict to a [`CallReport`], which then has no linearizations and no reason for an unknown
/// verdict.
pub(super) fn as_calls(report: RuleReport) -> CallReport {
    let RuleReport { verdict, objects, .. } = report;
    let verdict = match verdict {
        Verdict::Valid => Verdict::Valid,
        Verdict::Invalid(violation) => Verdict::Invalid(Box::new(violation.counterexample)),
        Verdict::Unknown(_) => Verdict::Unknown(UnknownReason::LimitExceeded(Undecided {
            exceeded: LimitExceeded::Inconclusive,
            objects,
            of: objects,
            furthest: None,
        })),
    };
    CallReport::new(verdict, objects)
}
