//! Rules over a whole history, for what is no object that answers one call after the other, or promises less: that all ids differ,
//! that no money is made, that what was acknowledged is there in the end. Each is the rule of the tool whose workload it
//! is, as far as the history alone can tell; where it cannot, the verdict is unknown and says why.
//!
//! A rule is one function of the history ([`Rule`]), which puts what it finds into [`Findings`]. It takes O(n log n) of the
//! length of the history, so that none needs a search.

mod adya;
mod bank;
mod causal_reverse;
mod echo;
mod eventual;
mod findings;
mod growing;
mod interleaving;
mod kafka;
mod leased_lock;
mod long_fork;
mod sequential;
mod sessions;
mod set_full;
mod unique_ids;
mod watch;

use std::time::Instant;

pub(super) use adya::{check as adya, key as adya_key};
pub(super) use bank::{check as bank, check_with_overdrafts as overdraft_bank, is_accounts};
pub(super) use causal_reverse::check as causal_reverse;
pub(super) use echo::check as echo;
pub(super) use eventual::{counter as eventual_counter, queue as eventual_queue, set as eventual_set};
pub(super) use findings::{Example, Findings};
pub(super) use kafka::{check as kafka, is_on_logs};
pub(super) use leased_lock::check as leased_lock;
pub(super) use long_fork::check as long_fork;
pub(super) use sequential::check as sequential;
pub(super) use set_full::check as set_full;
pub(super) use unique_ids::check as unique_ids;
pub(super) use watch::check as watch;

use super::BuiltIn;
use super::lower::BadCall;
use super::report::{CallReport, CallVerdict, CallsCounterexample};
use crate::budget::{Budget, Spent, Undecided};
use crate::call::{Calls, Datum, Marks};
use crate::consistency::Consistency;
use crate::linearizable::Options;

/// What a rule found on a history. Calls are given by their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RuleReport {
    /// The verdict.
    pub verdict: RuleVerdict,
    /// How many objects the history has.
    pub objects: usize,
    /// What was counted, by name, in the order in which it is told: what was acknowledged, and then what went wrong of each kind.
    pub counts: Vec<(&'static str, u64)>,
    /// Why a valid history says less than it seems to, a sentence each.
    pub warnings: Vec<String>,
}

/// A verdict by a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RuleVerdict {
    /// The rule holds.
    Valid,
    /// It does not, and this shows it.
    Invalid(Box<Violation>),
    /// The history does not tell, or a limit was reached: why.
    Unknown(String),
}

/// What breaks a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Its kind, by the name under which it is counted.
    pub kind: &'static str,
    /// The calls that show it.
    pub counterexample: CallsCounterexample,
    /// The model that allows it, where the ops do not tell which of the two was promised.
    pub allowed_by: Option<BuiltIn>,
}

/// What a rule looks at, and with which means.
pub(super) struct Whole<'a> {
    pub(super) calls: &'a Calls,
    pub(super) marks: &'a Marks,
    pub(super) budget: Budget,
}

/// Why a rule came to no end.
pub(super) enum Stop {
    Bad(BadCall),
    Spent(Spent),
}

impl From<BadCall> for Stop {
    fn from(bad: BadCall) -> Self {
        Self::Bad(bad)
    }
}

impl From<Spent> for Stop {
    fn from(spent: Spent) -> Self {
        Self::Spent(spent)
    }
}

/// A rule.
pub(super) type Rule = fn(&Whole<'_>) -> Result<RuleReport, Stop>;

/// Judges `calls` by the rule of `model`, within the limits of `options`; `marks` are what their file says beyond them.
///
/// # Errors
/// If a call is none of the model's, or the model has no rule: see [`BuiltIn::has_rule`].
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

/// Judges whether what was acknowledged is there in the end, whenever it came: eventual consistency, as far as a history can
/// tell. The reads that count are those that `marks` say are final; where there are none, the last of each process, and what
/// these lack makes no violation, as it may yet have come.
///
/// # Errors
/// If a call is none of the model's, or the model has no such rule: see [`BuiltIn::is_eventual`].
pub fn check_eventual(
    calls: &Calls,
    marks: &Marks,
    model: BuiltIn,
    options: &Options,
) -> Result<RuleReport, BadCall> {
    let rule = model.eventual_rule();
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
/// If a call is not one of a register.
pub fn check_sessions(calls: &Calls, model: Consistency, options: &Options) -> Result<RuleReport, BadCall> {
    run(
        calls,
        &Marks::default(),
        &|whole| sessions::check(whole, model),
        options,
    )
}

/// Checks registers without versions for sequential consistency, with a process as a session. Values may repeat. Unlike the other
/// rules, this one searches.
///
/// # Errors
/// If a call is not one of a register.
pub fn check_sequential(calls: &Calls, options: &Options) -> Result<RuleReport, BadCall> {
    let rule = |whole: &Whole<'_>| interleaving::check(whole, options.shrink_time_limit);
    run(calls, &Marks::default(), &rule, options)
}

/// The number that a name stands for: JSON has only strings as keys of maps. Where the number prints as another text, as that of
/// `01` does, the name is none.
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
    rule: &dyn Fn(&Whole<'_>) -> Result<RuleReport, Stop>,
    options: &Options,
) -> Result<RuleReport, BadCall> {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let whole = Whole {
        calls,
        marks,
        budget: Budget::new(deadline, options.memory_limit_bytes),
    };
    match rule(&whole) {
        Ok(report) if calls.calls.is_empty() => Ok(RuleReport {
            verdict: RuleVerdict::Unknown("there are no ops to check".to_owned()),
            ..report
        }),
        Ok(report) => Ok(report),
        Err(Stop::Bad(bad)) => Err(bad),
        Err(Stop::Spent(spent)) => Ok(RuleReport {
            verdict: RuleVerdict::Unknown(format!("{spent} before there was a verdict")),
            objects: 1,
            counts: Vec::new(),
            warnings: Vec::new(),
        }),
    }
}

/// The verdict of a rule as one on calls, which has no orders to show, and no reason where the history does not tell.
pub(super) fn as_calls(report: RuleReport) -> CallReport {
    let RuleReport { verdict, objects, .. } = report;
    let verdict = match verdict {
        RuleVerdict::Valid => CallVerdict::Valid(Vec::new()),
        RuleVerdict::Invalid(violation) => CallVerdict::Invalid(Box::new(violation.counterexample)),
        RuleVerdict::Unknown(_) => CallVerdict::Unknown(Undecided {
            spent: Spent::Untold,
            objects,
            of: objects,
            furthest: None,
        }),
    };
    CallReport { verdict, objects }
}
