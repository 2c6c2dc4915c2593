//! The bugs of the nightly runs that earlier releases stored, which have only signatures or lack some events.

use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::results::RunVerdict;

use super::bug::{Bug, State};
use super::ledger::Context;
use super::reproducer::Reproducer;
use crate::bugs::{Checks, Faults, Occurrence, Symptom};
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::event::{CleanRuns, Found};
use crate::campaign::storage::record::Record;
use crate::campaign::tracking::signature::Signature;
use crate::campaign::tracking::signature_history::QUIET_NIGHTS_MIN;

/// The bugs of a unit, if it has any. All its faults are suspects.
pub(super) fn found(unit: &Unit, record: &Record) -> Option<Found> {
    let occurrence =
        |signature| Occurrence::new(symptom(signature), &record.reason, faults(unit), faults(unit));
    let confirmed = record.failures().filter(|it| !it.is_unconfirmed());
    let occurrences: Vec<Occurrence> = confirmed.map(occurrence).collect();
    if occurrences.is_empty() {
        return None;
    }
    let mut reproducer = Reproducer::of_unit(unit);
    reproducer.has_current_defaults = false;
    if unit.is_search {
        // Those are options of `hunt`, so the bug cannot be replayed until it recurs.
        reproducer.arguments.clear();
    }
    Some(Found {
        system: unit.product().to_owned(),
        unit: Some(unit.id.clone()),
        run: record.run.as_ref().map(Into::into),
        occurrences,
        reproducer,
        replayed: None,
    })
}

fn faults(unit: &Unit) -> Faults {
    let kinds = unit.nemesis.iter().filter_map(|name| name.split(':').next());
    kinds.map(str::to_owned).collect()
}

/// The passes of release 4c60f84, which recorded builds, but not what its runs had checked.
pub(super) fn clean_runs<'a>(context: &'a Context<'_>) -> impl Iterator<Item = CleanRuns> + 'a {
    let is_needed = context.is_of_earlier_release && !context.builds.is_empty();
    let records = context.night.clean_records();
    let passed =
        records.filter(move |(unit, it)| is_needed && !unit.is_search && it.verdict == RunVerdict::Pass);
    passed.map(|(unit, record)| {
        let claims = record
            .claims
            .iter()
            .map(|it| (it.read_mode.clone(), it.claim.clone()));
        let checks = Checks {
            faults: faults(unit),
            claims: claims.collect(),
            ..Checks::default()
        };
        CleanRuns {
            unit: unit.id.clone(),
            nonce: 0,
            runs: vec![(checks, 1)],
        }
    })
}

fn symptom(signature: &Signature) -> Symptom {
    let Signature { read_mode, model, .. } = signature;
    let kind = match (read_mode.as_str(), model.as_str()) {
        _ if signature.is_of_updates() => return Symptom::Updates,
        ("node", "running") => FindingKind::Crash,
        ("response", "valid") => FindingKind::CorruptResponse,
        ("recovery", "complete") | ("availability", "sufficient") => FindingKind::Liveness,
        (_, SATISFIED) => FindingKind::Assertion,
        _ => FindingKind::Violation,
    };
    let mut finding = Finding::new(kind, read_mode, model, "");
    finding.anomaly = Some(signature.anomaly.clone());
    Symptom::of_finding(&finding)
}

/// Applies the released rule for quiet signatures to the bugs that cannot be replayed: all after a nightly run of an
/// earlier release, and those without a reproducer after any nightly run.
pub(super) fn age(bugs: &mut [Bug], has_passed: impl Fn(&String) -> bool, is_earlier_release: bool) {
    let absent = bugs
        .iter_mut()
        .filter(|bug| bug.state == State::Open && !bug.tonight.is_present());
    for bug in absent.filter(|bug| is_earlier_release || bug.reproducers.is_empty()) {
        bug.quiet_nights += u64::from(bug.tests.iter().any(&has_passed));
        if bug.quiet_nights >= QUIET_NIGHTS_MIN {
            bug.state = State::Quiet;
        }
    }
}
