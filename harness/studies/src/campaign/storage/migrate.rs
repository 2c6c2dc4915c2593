//! Adds the events that a nightly run of an earlier release lacks.
//!
//! This is the part of [`splitbrain_reports::migrate`] that needs the types of this crate.

use std::collections::BTreeSet;

use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::assessment::{Finding, FindingKind};
use splitbrain_reports::migrate::former_defaults;
use splitbrain_reports::results::RunVerdict;

use super::event::{CleanRuns, Event, Found};
use super::record::Record;
use super::results::Night;
use crate::bugs::{Checks, Faults, Occurrence, Symptom};
use crate::campaign::planning::plan::Unit;
use crate::campaign::tracking::signature::Signature;
use crate::campaign::tracking::{Bug, Reproducer};

/// The events of a nightly run as the current release would have stored them.
pub(crate) fn events(night: &Night, stored: &[Event]) -> Vec<Event> {
    let recorded: BTreeSet<&String> = Event::found(stored).filter_map(|it| it.unit.as_ref()).collect();
    let others = night
        .clean_records()
        .filter(|(unit, _)| !recorded.contains(&unit.id));
    let mut events = stored.to_vec();
    events.extend(others.filter_map(|(unit, record)| found(unit, record).map(Event::Found)));
    if stored.contains(&Event::IdentityBySymptom) {
        return events;
    }
    for event in &mut events {
        if let Event::Found(found) = event {
            let ids = Vec::from_iter(found.occurrences.iter().map(|it| former_id(found, it, stored)));
            for (occurrence, id) in found.occurrences.iter_mut().zip(ids) {
                occurrence.reported_id = Some(id);
            }
        }
    }
    // Only the nightly run in which a bug spread or regressed ignored its known issue.
    events.push(Event::KnownIssuesRenewed);
    if Event::builds(stored).any(|builds| !builds.is_empty()) {
        events.extend(clean_runs(night).map(Event::Clean));
    }
    events
}

/// Up to release 4c60f84, the ID of a bug depended on its faults.
fn former_id(found: &Found, occurrence: &Occurrence, events: &[Event]) -> String {
    let shrunk = found
        .investigation(occurrence, events)
        .and_then(|it| it.shrunk.as_ref());
    let faults = shrunk.map_or(&occurrence.suspects, |(faults, _)| faults);
    Bug::id_for(&found.system, &occurrence.symptom, faults)
}

/// The bugs of a unit that has only signatures. All its faults are suspects.
fn found(unit: &Unit, record: &Record) -> Option<Found> {
    let occurrence =
        |signature| Occurrence::new(symptom(signature), &record.reason, faults(unit), faults(unit));
    let confirmed = record.failures().filter(|it| !it.is_unconfirmed());
    let occurrences: Vec<Occurrence> = confirmed.map(occurrence).collect();
    if occurrences.is_empty() {
        return None;
    }
    let mut reproducer = Reproducer::of_unit(unit);
    if unit.is_search {
        // Those are options of `hunt`, so the bug cannot be replayed until it recurs.
        reproducer.arguments.clear();
    }
    reproducer.defaults = former_defaults(&reproducer.arguments);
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
fn clean_runs(night: &Night) -> impl Iterator<Item = CleanRuns> {
    let records = night.clean_records();
    let passed = records.filter(|(unit, it)| !unit.is_search && it.verdict == RunVerdict::Pass);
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
