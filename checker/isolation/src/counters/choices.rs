//! Enumerating the sets of increments that explain each sum, if there are few.

use std::collections::BTreeMap;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Datum;
use splitbrain_checker::model::BadCall;

use super::{Counted, Counter, Step};
use crate::anomaly::{Anomalies, AnomalyKind};
use crate::level::Level;
use crate::limits::Limits;
use crate::micro_ops::{MicroOp, MicroOpKind};
use crate::report::{Report, check_traceable};

/// The maximum number of increments of a counter.
const INCREMENTS_MAX: usize = 12;
/// The maximum number of micro-ops that are checked, over all combinations.
const OPS_MAX: usize = 100_000;

/// A read, by call and position, with each set of increments that it may have seen.
type Choice = ((u32, usize), Vec<Datum>);

/// Checks the counters as sets, for every combination. Returns `None` if there are too many.
pub(super) fn check(
    counted: &Counted<'_>,
    requested: &[Level],
    limits: &Limits,
) -> Result<Option<Report>, BadCall> {
    let Some(choices) = choices(counted, limits) else {
        return Ok(None);
    };
    let mut ops = BTreeMap::new();
    for (key, counter) in &counted.counters {
        let add = |step: &Step| {
            (
                (step.txn, step.at),
                MicroOp::new(MicroOpKind::Add, key, &element(step)).datum(),
            )
        };
        ops.extend(counter.increments.iter().map(add));
    }
    let mut reports = Vec::new();
    for mut way in 0..choices.iter().map(|(_, sets)| sets.len()).product() {
        for (read, sets) in &choices {
            ops.insert(*read, sets[way % sets.len()].clone());
            way /= sets.len();
        }
        let report = check_traceable(&counted.with(&ops), requested, limits)?;
        if report.levels_with(ClaimVerdict::Valid).len() == requested.len() {
            return Ok(Some(report));
        }
        reports.push(report);
    }
    Ok(best_of(&reports))
}

/// An increment as a set element, named as it appears in explanations.
fn element(increment: &Step) -> Datum {
    let Step { txn, at, value } = increment;
    Datum::Symbol(format!("{value:+} (op {txn}, step {})", at + 1).into())
}

fn choices(counted: &Counted<'_>, limits: &Limits) -> Option<Vec<Choice>> {
    let mut work: usize = counted.ops.iter().map(Vec::len).sum();
    let mut choices = Vec::new();
    for (key, counter) in &counted.counters {
        for read in &counter.reads {
            limits.check(0).ok()?;
            let sets = sets(counter, read.value)?;
            work = work.checked_mul(sets.len()).filter(|work| *work <= OPS_MAX)?;
            let reads = sets
                .iter()
                .map(|set| MicroOp::new(MicroOpKind::Read, key, set).datum());
            choices.push(((read.txn, read.at), reads.collect()));
        }
    }
    Some(choices)
}

/// The sets of increments that bring a counter to `sum`. If there is none, a set with an element that was never
/// added.
fn sets(counter: &Counter, sum: i128) -> Option<Vec<Datum>> {
    let initial = counter
        .initial
        .filter(|_| counter.increments.len() <= INCREMENTS_MAX)?;
    let chosen = |bits: u32| {
        (0..)
            .zip(&counter.increments)
            .filter(move |(at, _)| bits >> at & 1 == 1)
            .map(|(_, step)| step)
    };
    let fits = |bits: &u32| initial + chosen(*bits).map(|step| step.value).sum::<i128>() == sum;
    let all = (0..1 << counter.increments.len()).filter(fits);
    let mut sets: Vec<Datum> = all
        .map(|bits| Datum::Vector(chosen(bits).map(element).collect()))
        .collect();
    if sets.is_empty() {
        sets.push(Datum::Vector(vec![Datum::Symbol(sum.to_string().into())]));
    }
    Some(sets)
}

/// A level holds if it holds for one combination, and is violated if it is violated for all. The explanation comes
/// from the combination with the fewest violations.
fn best_of(reports: &[Report]) -> Option<Report> {
    let mut best = reports
        .iter()
        .min_by_key(|report| report.levels_with(ClaimVerdict::Invalid).len())?
        .clone();
    if reports.len() == 1 {
        return Some(best);
    }
    for (level, verdict) in &mut best.levels {
        let is_in_some = |requested: &ClaimVerdict| {
            reports
                .iter()
                .any(|report| report.verdict(*level) == Some(*requested))
        };
        *verdict = [ClaimVerdict::Valid, ClaimVerdict::Unknown]
            .into_iter()
            .find(is_in_some)
            .unwrap_or(ClaimVerdict::Invalid);
    }
    best.limit = reports.iter().find_map(|report| report.limit.clone());
    let mut anomalies = Anomalies::default();
    for level in best.weakest_violated() {
        let mut anomaly = best
            .anomalies
            .iter()
            .find(|anomaly| anomaly.breaks(level))?
            .clone();
        let has_it = |report: &Report| {
            report
                .anomalies
                .iter()
                .any(|other| (other.kind, other.order) == (anomaly.kind, anomaly.order))
        };
        if !reports.iter().all(has_it) {
            (anomaly.kind, anomaly.order) = (AnomalyKind::against(level.isolation, false), level.order);
        }
        anomaly.steps.push(format!(
            "this is one of {} ways to explain the sums that were read, and each violates {level}",
            reports.len()
        ));
        anomalies.merge(vec![anomaly]);
    }
    best.anomalies = anomalies.0;
    Some(best)
}
