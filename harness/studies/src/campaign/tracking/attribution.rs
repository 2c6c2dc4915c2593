//! Assigns each finding of a nightly run to a bug.
//!
//! A finding belongs to the bug that has its symptom, unless the evidence [rules that bug out](Bug::is_ruled_out). Violations
//! of consistency are one bug if they begin in the same build, or if one test shows them in turn.

use std::collections::BTreeSet;
use std::path::Path;

use splitbrain_reports::build::Build;

use super::bug::{Bug, State, StoredRun};
use super::ledger::{Context, Ledger};
use super::targets::TargetId;
use crate::bugs::{Faults, Occurrence, Symptom};
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::event::{Event, Found, Investigated};

/// An occurrence, with its run and its investigation.
struct Observation<'a> {
    found: &'a Found,
    occurrence: &'a Occurrence,
    investigation: Option<&'a Investigated>,
    unit: Option<&'a Unit>,
    target: TargetId,
    build: Build,
}

/// What decides to which bug an occurrence belongs.
#[derive(Clone, Copy)]
pub(crate) struct Clues<'a> {
    pub(crate) system: &'a str,
    pub(crate) occurrence: &'a Occurrence,
    pub(crate) target: TargetId,
    pub(crate) build: &'a Build,
    pub(crate) unit: Option<&'a Unit>,
    /// The bug whose test was repeated.
    pub(crate) replayed: Option<&'a String>,
    /// See [`Investigated::alternates`].
    pub(crate) alternates: &'a [Occurrence],
}

impl Observation<'_> {
    fn clues(&self) -> Clues<'_> {
        Clues {
            system: &self.found.system,
            occurrence: self.occurrence,
            target: self.target,
            build: &self.build,
            unit: self.unit,
            replayed: self.found.replayed.as_ref(),
            alternates: self.investigation.map_or(&[], |it| &it.alternates),
        }
    }

    /// Whether it is a replay that shows which rule a bug violates.
    fn names_rule_of(&self, bug: &Bug) -> bool {
        self.found.replayed.as_ref() == Some(&bug.id)
            && bug.identity.symptom.lacks_rule_of(&self.occurrence.symptom)
    }

    /// The faults that it needs, if a smaller test has established them.
    fn needs(&self) -> Option<&Faults> {
        self.investigation?.shrunk.as_ref().map(|(faults, _)| faults)
    }
}

impl Ledger {
    pub(super) fn add_findings(&mut self, context: &Context<'_>) {
        let mut all = Vec::new();
        for found in Event::found(context.events) {
            for occurrence in &found.occurrences {
                all.push(Observation {
                    found,
                    occurrence,
                    investigation: found.investigation(occurrence, context.events),
                    unit: found
                        .unit
                        .as_deref()
                        .and_then(|id| context.units.get(id).copied()),
                    target: self.targets.id(&found.reproducer.target.key()),
                    build: context.builds.of(&found.reproducer.target),
                });
            }
        }
        // The best evidence defines a bug, and the rest is matched against it.
        all.sort_by_key(|it| {
            (
                !self
                    .bugs
                    .iter()
                    .any(|bug| bug.identity.is_at(it.occurrence) || it.names_rule_of(bug)),
                it.needs().is_none(),
                it.investigation.is_none(),
                it.found.unit.is_none(),
                it.occurrence.symptom.is_vague(),
                it.occurrence.symptom != Symptom::Updates,
                (it.occurrence.suspects.len(), it.occurrence.preceding.len()),
            )
        });
        // One run can show a bug in several read modes.
        let mut counted = BTreeSet::new();
        for seen in &all {
            let at = self
                .find(seen.clues())
                .unwrap_or_else(|| self.create(context, seen));
            for other in self
                .bugs
                .iter_mut()
                .filter(|it| it.state == State::Fixed && it.system == seen.found.system)
            {
                if other.has_symptom(seen.occurrence, &seen.build) {
                    other.tonight.contested_targets.insert(seen.target);
                }
            }
            self.add_observation(context, seen, at);
            if counted.insert((at, std::ptr::from_ref(seen.found))) {
                self.bugs[at].count_run();
            }
        }
    }

    /// The position of the bug that fits an occurrence. Among several, the first difference decides: it crashed at that
    /// line, its replays have not left it fixed, it has followed one of these faults, it is open, this is its own symptom,
    /// and it has the same test or suspects. Otherwise the newest is chosen, because the others were ruled out when it was found.
    pub(crate) fn find(&self, seen: Clues<'_>) -> Option<usize> {
        let (found, build) = (seen.occurrence, seen.build);
        let alternates_with = |bug: &Bug| {
            let mut alternates = seen.alternates.iter();
            alternates.any(|it| bug.has_symptom(it, build) && !bug.is_ruled_out(it, seen.target, build))
        };
        let test = seen.unit.map(|it| self.test_of(it));
        let fits = |bug: &Bug| match bug.has_symptom(found, build) {
            true if bug.identity.symptom.lacks_rule_of(&found.symptom) => seen.replayed == Some(&bug.id),
            true => !bug.is_ruled_out(found, seen.target, build),
            false => {
                bug.is_open()
                    && bug.identity.may_vary_as(found)
                    && (bug.first_bad_build == *build || alternates_with(bug))
            }
        };
        let rank = |bug: &Bug| {
            (
                bug.identity.is_at(found),
                bug.is_open() || bug.tonight.replays.is_empty(),
                bug.faults.is_empty() || !bug.preceding.is_disjoint(&found.preceding),
                bug.is_open(),
                // An ambiguous symptom counts only for a bug that this build is known to have.
                bug.identities().any(|it| it.symptom.matches(&found.symptom))
                    && (!found.symptom.is_vague() || bug.tonight.is_present()),
                seen.replayed == Some(&bug.id) || test.as_ref().is_some_and(|it| bug.tests.contains(it)),
                !bug.faults.is_disjoint(&found.suspects),
            )
        };
        let candidates = (0..)
            .zip(&self.bugs)
            .filter(|(_, bug)| bug.system == seen.system && fits(bug));
        candidates.max_by_key(|(_, bug)| rank(bug)).map(|(at, _)| at)
    }

    /// Whether another bug of the same system has the symptom of an occurrence. Beside an open bug, only open ones count.
    pub(crate) fn has_other_bug(&self, bug: &Bug, found: &Occurrence, build: &Build) -> bool {
        let mut others = self
            .bugs
            .iter()
            .filter(|it| it.id != bug.id && it.system == bug.system);
        others.any(|it| (it.is_open() || !bug.is_open()) && it.has_symptom(found, build))
    }

    /// Adds a new bug, and returns its position.
    fn create(&mut self, context: &Context<'_>, seen: &Observation<'_>) -> usize {
        let reported = &seen.occurrence.reported_id;
        let own = || Bug::id_for(&seen.found.system, &seen.occurrence.symptom);
        let mut id = reported.clone().unwrap_or_else(own);
        // An acknowledgement of another bug must not cover this one.
        let is_taken =
            |bug: &Bug, id: &String| bug.id == *id || reported.is_none() && bug.other_ids.contains(id);
        while self.bugs.iter().any(|bug| is_taken(bug, &id)) {
            id = Bug::id_of(&id);
        }
        let bug = Bug::new(id, &seen.found.system, seen.occurrence, &seen.build, context.name);
        self.bugs.push(bug);
        self.bugs.len() - 1
    }

    fn add_observation(&mut self, context: &Context<'_>, seen: &Observation<'_>, at: usize) {
        let (target, build, night) = (seen.target, &seen.build, context.name);
        let test = seen.unit.map(|it| self.test_of(it));
        let previous = self.targets.previous_build(target);
        let passed = test.as_ref().and_then(|it| self.passed.get(it));
        let has_passed = passed
            .zip(previous)
            .is_some_and(|(all, previous)| all.contains(previous));
        let bug = &mut self.bugs[at];
        if let Some(id) = &seen.occurrence.reported_id {
            // A second bug with the same ID was reported under the hash of that ID.
            bug.other_ids.extend([Bug::id_of(id), id.clone()]);
            bug.other_ids.remove(&bug.id);
        }
        let is_other_target = !bug.targets.is_empty() && !bug.targets.contains(&target);
        let was_known = previous.is_some_and(|it| bug.is_in(target, it));
        if bug.state == State::Open {
            add_doubts(bug, seen, night);
        }
        bug.confirm(target, build, night);
        if !bug.has_symptom(seen.occurrence, build) {
            bug.spread_to(format!("another anomaly, {}", seen.occurrence.symptom), night);
        }
        if let (Some(unit), Some(test)) = (seen.unit, test) {
            let is_other_test = bug.tests.insert(test);
            if has_passed && !bug.tonight.known_bad_targets.contains(&target) {
                if is_other_test {
                    bug.spread_to(unit.conditions() + &seen.found.reproducer.target.suffix(), night);
                } else if !was_known {
                    night.clone_into(&mut bug.changed);
                }
            }
            bug.tonight.units.insert(unit.id.clone());
            bug.evidence.planned_rate = bug.evidence.planned_rate.with_failure();
        }
        // The reproducers of what may be a second bug would hide the fix of the first.
        if seen.clues().alternates.is_empty() || bug.reproducers.is_empty() {
            keep_evidence(bug, night, seen);
        }
        if is_other_target {
            bug.add_fallback(&seen.found.reproducer);
        }
        bug.add(seen.occurrence, seen.needs(), build);
        night.clone_into(&mut bug.last_seen);
    }
}

/// Records why an observation with the symptom of an open bug may be another defect.
fn add_doubts(bug: &mut Bug, seen: &Observation<'_>, night: &str) {
    let found = seen.occurrence;
    if seen.found.replayed.as_ref() == Some(&bug.id) || found.is_failed_start {
        return;
    }
    let mut doubts = Vec::new();
    if bug.passes_reproducer(seen.target) && seen.build != bug.first_bad_build {
        doubts.push("its reproducer passed".to_owned());
    }
    if bug.lacks_faults(found) {
        doubts.push("it occurred without the faults of its earlier runs".to_owned());
    }
    if !doubts.is_empty() && !found.symptom.is_specific() {
        night.clone_into(&mut bug.changed);
    }
    bug.tonight.doubts.extend(doubts);
}

/// Keeps the reproducers and the example of an investigation, or else a run for one.
fn keep_evidence(bug: &mut Bug, night: &str, seen: &Observation<'_>) {
    let (found, occurrence) = (seen.found, seen.occurrence);
    let set_example = |bug: &mut Bug, path: &Path| {
        let (night, path) = (night.to_owned(), path.to_owned());
        (bug.example, bug.selector) = (Some(StoredRun { night, path }), occurrence.selector());
    };
    if let Some(it) = seen.investigation {
        bug.add_reproducers(it.reproducers.clone());
        let smaller = it.shrunk.as_ref().map(|(_, run)| run).or(it.example.as_ref());
        set_example(bug, smaller.unwrap_or(&it.run));
        bug.investigations += 1;
        // The repetitions of a planned test measure its failure rate too.
        let is_same_test =
            |test: &&_| seen.unit.is_some_and(Unit::is_run) && found.reproducer.has_test_of(test);
        if let Some(test) = it.reproducers.iter().find(is_same_test) {
            bug.evidence.planned_rate.failed += test.rate.failed;
            bug.evidence.planned_rate.runs += test.rate.runs;
        }
        return;
    }
    if bug.reproducers.is_empty() || bug.state == State::Regressed && found.unit.is_some() {
        bug.add_fallback(&found.reproducer);
    }
    if let Some(run) = &found.run {
        // A failed replay shows what the bug looks like in this build, which may differ after a partial fix.
        let is_outdated = |example: &StoredRun| {
            found.replayed.as_ref() == Some(&bug.id)
                && (example.night != night || bug.state == State::Regressed)
        };
        if bug.example.as_ref().is_none_or(is_outdated) {
            set_example(bug, run);
            bug.summary.clone_from(&occurrence.summary);
            bug.notes.clone_from(&occurrence.known_bugs);
        }
        let candidate = (run.clone(), occurrence.clone(), found.reproducer.clone());
        bug.tonight.candidate.get_or_insert(candidate);
    }
}
