//! The search for proofs. This code need not be trusted, because every proof is validated.

use std::collections::BTreeSet;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Calls;

use super::Proof;
use crate::anomaly::Anomaly;
use crate::choices::Choices;
use crate::counters;
use crate::decide::LevelChecker;
use crate::facts::Facts;
use crate::level::{Isolation, Level, Order};
use crate::limits::{LimitExceeded, Limits, Options};
use crate::naming::fewest;
use crate::observe::observe;
use crate::observed::INITIAL;
use crate::report::Report;
use crate::rows;
use crate::txns::Txns;

/// Builds a proof of the verdict in `report` for `level`. It is returned only if [`Proof::validate`] accepts it.
///
/// # Errors
/// If `report` has no verdict for `level`, a limit was reached, the history is malformed or contains counters or
/// accounts, or the validator rejects the proof.
pub fn prove(calls: &Calls, report: &Report, level: Level, options: &Options) -> Result<Proof, String> {
    if counters::are_in(calls) {
        return Err(
            "a sum does not identify the increments that it includes, so counters and accounts have no \
             witnesses"
                .to_owned(),
        );
    }
    if rows::are_in(calls) {
        return Err(
            "histories with inserts, updates or predicate reads have no witnesses; omit --witness".to_owned(),
        );
    }
    let limits = Limits::new(options);
    let txns = Txns::of(calls, &limits).map_err(|bad| bad.why)?;
    let txns = txns.map_err(|exceeded| exceeded.to_string())?;
    let facts = Facts::of(&txns, &observe(&txns));
    let anomalies = report.anomalies.iter().filter(|anomaly| anomaly.breaks(level));
    let is_cycle = |anomaly: &Anomaly| anomaly.cycle.is_some() || anomaly.steps.len() > 1;
    let proof = match (
        report.verdict(level),
        anomalies.min_by_key(|anomaly| is_cycle(anomaly)),
    ) {
        (Some(ClaimVerdict::Valid), _) => Proof::Valid {
            commits: commits(&facts, level, &limits).map_err(|exceeded| exceeded.to_string())?,
        },
        (Some(ClaimVerdict::Invalid), Some(anomaly)) => Proof::Invalid {
            transactions: match is_cycle(anomaly)
                .then(|| fewest(&facts, &anomaly.calls, level, &limits, usize::MAX))
                .flatten()
            {
                Some(part) => part.call,
                None => BTreeSet::from_iter(anomaly.calls.clone()).into_iter().collect(),
            },
        },
        _ => return Err("there is no verdict".to_owned()),
    };
    match proof.validate_within(calls, level, &limits) {
        Ok(()) => Ok(proof),
        Err(refusal) => (calls.initial.is_some() && matches!(proof, Proof::Valid { .. }))
            .then(|| by_initial_writes(&txns, level, &limits))
            .flatten()
            .filter(|other| other.validate_within(calls, level, &limits).is_ok())
            .ok_or_else(|| format!("the validator rejected it: {refusal}")),
    }
}

/// A proof for a history that writes its initial values, in which the reads of these values saw the writes.
fn by_initial_writes(txns: &Txns<'_>, level: Level, limits: &Limits) -> Option<Proof> {
    let mut observed = observe(txns);
    let choices = Choices::of(txns, &observed)?;
    choices.assign(txns, &mut observed, |read| {
        Some(
            read.likeliest()
                .find(|write| *write != INITIAL)
                .unwrap_or(INITIAL),
        )
    });
    let commits = commits(&Facts::of(txns, &observed), level, limits).ok()?;
    Some(Proof::Valid { commits })
}

/// A commit order for the level. That of a stronger level also works, and is faster to find and to validate.
fn commits(facts: &Facts, level: Level, limits: &Limits) -> Result<Vec<u32>, LimitExceeded> {
    let strong = |order: Order| {
        [Isolation::Serializable, Isolation::SnapshotIsolation].map(|isolation| Level { isolation, order })
    };
    let stronger = Order::ALL.into_iter().rev().flat_map(strong);
    let stronger = stronger.filter(|stronger| !level.isolation.is_quick() && stronger.implies(level));
    let found = stronger
        .chain([level])
        .find_map(|level| LevelChecker::new(facts, limits).commits(level));
    found.ok_or_else(|| limits.reached().unwrap_or(LimitExceeded::Inconclusive))
}
