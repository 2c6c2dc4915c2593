//! Checks transactions against an isolation level, and finds the levels that held.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;
use splitbrain_checker::call::Calls;
use splitbrain_checker::codec::{Content, Imported};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::model::{BuiltIn, CallsCounterexample, check_calls};
use splitbrain_checker::{ClaimVerdict, Verdict};
use splitbrain_isolation::{
    Anomaly, Isolation, Level, Options, Order, Report, check_level, check_levels, prove,
};

use crate::counterexample::{bad_call, counterexample};
use crate::{
    Certified, CheckOptions, Claim, Counterexample, CycleStep, Error, Model, Outcome, Result, evidence,
    plural, rules,
};

/// The reason of a level that held over so many transactions, with the anomalies that it `allowed`.
pub fn held_despite(txns: usize, allowed: &[String]) -> String {
    let held = format!("held over {}", plural(txns as u64, "transaction"));
    allowed.iter().fold(held, |reason, name| {
        format!("{reason}, despite the anomaly `{name}`")
    })
}

/// That an isolation level is asked of what has none.
pub fn refusal(file: &Path, level: Level, what: &str) -> Error {
    let models = Vec::from_iter(Consistency::all().map(Consistency::name)).join(", ");
    Error::Usage(format!(
        "`{level}` is a transaction isolation level, but {} contains {what}; check it for one of {models}",
        file.display()
    ))
}

/// Whether the ops of a model are transactions. Where these are linearizable, that is called strictly serializable.
#[must_use]
pub fn has_transactions(model: BuiltIn) -> bool {
    matches!(model, BuiltIn::ListAppend | BuiltIn::MultiRegister)
}

/// The strongest isolation levels that transactions kept; `None` where they kept none, or it is not known.
pub fn strongest_held(calls: &Calls, model: BuiltIn, limits: &Options) -> (Option<String>, bool) {
    let Some(Ok(report)) = has_transactions(model).then(|| check_levels(calls, limits)) else {
        return (None, true);
    };
    let is_complete = Level::all().all(|level| report.verdict(level) != Some(ClaimVerdict::Unknown));
    (strongest(&report.strongest_held()), is_complete)
}

/// The names of those of these levels that no other implies.
pub fn strongest(held: &[Level]) -> Option<String> {
    let names: Vec<&str> = Level::strongest(held).into_iter().map(Level::name).collect();
    (!names.is_empty()).then(|| names.join(", "))
}

/// What a check of levels may cost.
#[must_use]
pub fn limits(options: &CheckOptions) -> Options {
    let options = options.limits();
    Options {
        time_limit: options.time_limit,
        memory_limit_bytes: Some(options.memory_limit_bytes),
    }
}

/// The limits for describing a violation by the levels that held. No verdict depends on that search, and a few hundred
/// transactions can make it exponential.
pub fn limits_of_description(options: &CheckOptions, calls: &Calls) -> Options {
    // A run stores the levels for comparisons, whereas `check` can be asked for any of them.
    let per_txn = Duration::from_micros(if options.run.is_some() { 2_000 } else { 10 });
    let (limits, time) = (
        limits(options),
        Duration::from_secs(5) + per_txn * calls.calls.len() as u32,
    );
    Options {
        time_limit: Some(limits.time_limit.map_or(time, |limit| limit.min(time))),
        ..limits
    }
}

/// Checks transactions against one level.
pub(crate) fn check(
    read: &Imported,
    calls: &Calls,
    file: &Path,
    model: BuiltIn,
    level: Level,
    claim: &Claim,
    options: &CheckOptions,
) -> Result<Outcome> {
    let is_bank = matches!(model, BuiltIn::Bank | BuiltIn::OverdraftBank);
    if !has_transactions(model) && !is_bank {
        return Err(refusal(file, level, &format!("objects of the model `{model}`")));
    }
    if is_bank && Model::from(model).has_only_reads(&calls.calls) {
        return Err(Error::Usage(format!(
            "{} contains no transfers, so no isolation level can be checked; omit --consistency",
            file.display()
        )));
    }
    let report = check_level(calls, level, &limits(&options.but_for_part(4)))
        .map_err(|bad| bad_call(read, file, &bad))?;
    let mut outcome = outcome_of_calls(calls, &report, level);
    if outcome.verdict == ClaimVerdict::Unknown && has_transactions(model) {
        outcome = by_other_means(calls, model, level, &report, options).unwrap_or(outcome);
    }
    // Levels know no overdrafts. Serializable transfers make none, since each looks at the balance first.
    if model == BuiltIn::Bank
        && level.isolation == Isolation::Serializable
        && outcome.verdict != ClaimVerdict::Invalid
    {
        let by_rule = rules::of_bank(read, calls, file, claim, options)?;
        if by_rule.verdict != ClaimVerdict::Valid {
            return Ok(by_rule);
        }
    }
    let proof = options
        .certifies
        .then(|| prove(calls, &report, level, &limits(options)));
    Ok(Outcome {
        certificate: proof.map(|proof| Certified::Isolation(level, proof)),
        ..outcome
    })
}

/// What `check` would find out about an undecided level if none had been named: by the search for a serial order, which needs no
/// unique values, or by the other levels.
fn by_other_means(
    calls: &Calls,
    model: BuiltIn,
    level: Level,
    report: &Report,
    options: &CheckOptions,
) -> Option<Outcome> {
    let txns = calls.calls.len();
    match check_calls(calls, model, &options.but_for_part(4).limits()).map(|found| found.verdict) {
        Ok(Verdict::Valid) if level.order == Order::Free || has_serial_sessions(calls) => {
            let reason = format!("held over {}", plural(txns as u64, "transaction"));
            return Some(Outcome::new(txns, ClaimVerdict::Valid, reason));
        }
        Ok(Verdict::Invalid(found)) if level == Level::STRICT => {
            let mut shown = counterexample(calls, &found);
            level.name().clone_into(&mut shown.model);
            return Some(Outcome {
                counterexample: Some(shown),
                ..Outcome::new(txns, ClaimVerdict::Invalid, found.reason)
            });
        }
        _ => {}
    }
    report.limit.as_ref()?;
    let mut all = check_levels(calls, &limits(options)).ok()?;
    all.anomalies.retain(|anomaly| anomaly.breaks(level));
    Some(outcome_of_calls(calls, &all, level)).filter(|outcome| outcome.verdict != ClaimVerdict::Unknown)
}

/// Whether each transaction returned before the next of its process began, so that real time implies the order of sessions.
pub(crate) fn has_serial_sessions(calls: &Calls) -> bool {
    let mut ends = BTreeMap::new();
    calls.calls.iter().all(|call| {
        let end = ends.entry(&call.process).or_insert(None);
        let is_after = *end < Some(call.invoked_ns);
        *end = call.end_ns().max(*end);
        is_after
    })
}

pub(crate) fn outcome_of_calls(calls: &Calls, report: &Report, level: Level) -> Outcome {
    outcome_of(calls.calls.len(), report, level, |anomaly, reason| {
        shown(calls, &anomaly.calls, level, reason)
    })
}

/// The verdict on a level that was looked at, of so many transactions; `show` makes a counterexample of an anomaly and its reason.
pub(crate) fn outcome_of(
    txns: usize,
    report: &Report,
    level: Level,
    show: impl Fn(&Anomaly, &str) -> Counterexample,
) -> Outcome {
    let is_held = report.verdict(level) == Some(ClaimVerdict::Valid);
    let suspicious = report.suspicious.iter().filter(|_| is_held);
    let allowed: Vec<String> = suspicious.clone().map(ToString::to_string).collect();
    let anomaly = report.anomalies.first();
    let (verdict, reason) = match report.verdict(level) {
        Some(ClaimVerdict::Valid) => (ClaimVerdict::Valid, held_despite(txns, &allowed)),
        Some(ClaimVerdict::Invalid) => (ClaimVerdict::Invalid, violation(&report.anomalies)),
        _ => {
            let whys = [&report.limit, &report.unclear].into_iter().flatten();
            let whys: Vec<&str> = whys.map(String::as_str).collect();
            (ClaimVerdict::Unknown, whys.join("; "))
        }
    };
    let mut warnings: Vec<String> = report.unused.iter().cloned().collect();
    for found in suspicious {
        warnings.push(format!(
            "{level} allows this anomaly, but it usually indicates a bug: {}",
            in_words(found)
        ));
    }
    let step = |(txn, dependency): (&str, &str)| CycleStep {
        txn: txn.to_owned(),
        dependency: dependency.to_owned(),
    };
    let counterexample = anomaly.map(|anomaly| Counterexample {
        cycle: anomaly.dependencies().map(step).collect(),
        ..show(anomaly, &reason)
    });
    Outcome {
        counterexample,
        warnings,
        allowed,
        ..Outcome::new(txns, verdict, reason)
    }
}

/// Whether transactions are strictly serializable, as far as their reads show it without a search.
pub(crate) struct Strict(Report);

impl Strict {
    /// `None` where nothing is known, or a witness is wanted, which needs a search.
    pub(crate) fn of(calls: &Calls, model: BuiltIn, options: &CheckOptions) -> Option<Self> {
        if !has_transactions(model) || options.certifies {
            return None;
        }
        // The search, which comes next, needs time as well.
        let report = check_level(calls, Level::STRICT, &limits(&options.for_part(2)));
        report.ok().map(Self)
    }

    /// That they are: then they are linearizable, which is the same of transactions.
    pub(crate) fn held(&self, calls: &Calls) -> Option<Outcome> {
        let Self(report) = self;
        if report.verdict(Level::STRICT) != Some(ClaimVerdict::Valid) {
            return None;
        }
        Some(held(calls.calls.len(), report.groups, report.unused.as_deref()))
    }

    /// That they are not, with a cycle in the place of what a search would show.
    pub(crate) fn broken(&self, calls: &Calls) -> Option<Outcome> {
        self.is_broken()
            .then(|| outcome_of_calls(calls, &self.0, Level::STRICT))
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.0.verdict(Level::STRICT) == Some(ClaimVerdict::Invalid)
    }
}

/// That so many transactions are strictly serializable, on keys that are in so many groups.
pub(crate) fn held(txns: usize, groups: usize, warning: Option<&str>) -> Outcome {
    let (ops, objects) = (plural(txns as u64, "op"), plural(groups as u64, "object"));
    Outcome {
        warnings: warning.into_iter().map(str::to_owned).collect(),
        ..Outcome::new(txns, ClaimVerdict::Valid, format!("held over {ops} on {objects}"))
    }
}

/// The first anomaly with its explanation, and the names of the others.
fn violation(anomalies: &[Anomaly]) -> String {
    match anomalies {
        [] => String::new(),
        [only] => in_words(only),
        [first, others @ ..] => {
            let others = Vec::from_iter(others.iter().map(named)).join(", ");
            format!("{}. Other anomalies: {others}", in_words(first))
        }
    }
}

fn named(anomaly: &Anomaly) -> String {
    match anomaly.known_as() {
        Some(name) => format!("{anomaly} ({name})"),
        None => anomaly.to_string(),
    }
}

/// An anomaly with the reason for each step.
fn in_words(anomaly: &Anomaly) -> String {
    let cycle = anomaly
        .cycle
        .as_ref()
        .map_or_else(String::new, |cycle| format!(", {cycle}"));
    format!("{}{cycle}: {}", named(anomaly), anomaly.steps.join("; "))
}

/// A counterexample of the calls at these places.
pub(crate) fn shown(calls: &Calls, places: &[u32], level: Level, reason: &str) -> Counterexample {
    let found = CallsCounterexample {
        object: None,
        culprit: places[0],
        reason: reason.to_owned(),
        calls: places.to_vec(),
        minimal: false,
        verified: false,
        dead: Vec::new(),
    };
    let mut shown = counterexample(calls, &found);
    level.name().clone_into(&mut shown.model);
    // The transactions show it together.
    shown.key_name = Some(String::new());
    for (number, op) in (1..).zip(&mut shown.ops) {
        for text in op.in_short.iter_mut().chain([&mut op.text]) {
            *text = format!("T{number}: {text}");
        }
        (op.culprit, op.counts_as) = (false, None);
    }
    shown
}

/// What `--json` says of isolation levels.
#[derive(Debug, Serialize)]
pub struct IsolationReport {
    /// The strongest levels that held.
    pub held: Vec<&'static str>,
    /// The weakest that were broken.
    pub broken: Vec<&'static str>,
    /// The anomalies that violate them.
    pub anomalies: Vec<ShownAnomaly>,
    /// Whether the search for the levels that held reached a limit.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
}

/// An anomaly of an [`IsolationReport`].
#[derive(Debug, Serialize)]
pub struct ShownAnomaly {
    /// Its name.
    pub name: String,
    /// The transactions that show it, by their index in the history: T1, T2 and so on of `steps`.
    ops: Vec<u32>,
    cycle: Option<String>,
    steps: Vec<String>,
    /// Its description.
    #[serde(skip)]
    pub in_words: String,
}

impl IsolationReport {
    /// Of a history of transactions that was checked without a level, and did not pass. `None` if no level is decided, or if all
    /// held: the verdict then has another cause, which applies to them too.
    pub fn of(read: &Imported, model: BuiltIn, options: &CheckOptions) -> Option<Self> {
        let Content::Calls(calls) = &read.content else {
            return None;
        };
        // What the search takes may be more than this knows, such as a key that is a list here and a register there.
        let mut report = check_levels(calls, &limits_of_description(options, calls)).ok()?;
        if report.verdict(Level::STRICT) == Some(ClaimVerdict::Valid) {
            return None;
        }
        // A history that violates a level evidently could fail.
        let could_fail =
            || !report.anomalies.is_empty() || evidence::of_calls(calls, model.into(), options).is_empty();
        let can_pass = !read.is_cut_off() && could_fail();
        let mut is_incomplete = report.limit.is_some();
        for (level, verdict) in &mut report.levels {
            let lacks_times = level.order == Order::RealTime && read.format.has_only_sessions();
            if *verdict == ClaimVerdict::Valid && (!can_pass || lacks_times) {
                (*verdict, is_incomplete) = (ClaimVerdict::Unknown, true);
            }
        }
        let is_known = |(_, standing): &(Level, ClaimVerdict)| *standing != ClaimVerdict::Unknown;
        report.levels.iter().any(is_known).then(|| Self {
            incomplete: is_incomplete,
            ..Self::new(&report)
        })
    }

    /// That these levels held, and no others were checked.
    #[must_use]
    pub fn passed(levels: &[Level]) -> Self {
        Self {
            held: Level::strongest(levels).into_iter().map(Level::name).collect(),
            broken: Vec::new(),
            anomalies: Vec::new(),
            incomplete: false,
        }
    }

    fn new(report: &Report) -> Self {
        let names = |levels: Vec<Level>| levels.into_iter().map(Level::name).collect();
        let anomaly = |anomaly: &Anomaly| ShownAnomaly {
            name: anomaly.to_string(),
            ops: anomaly.calls.clone(),
            cycle: anomaly.cycle.clone(),
            steps: anomaly.steps.clone(),
            in_words: in_words(anomaly),
        };
        Self {
            held: names(report.strongest_held()),
            broken: names(report.weakest_violated()),
            anomalies: report.anomalies.iter().map(anomaly).collect(),
            incomplete: report.limit.is_some(),
        }
    }
}
