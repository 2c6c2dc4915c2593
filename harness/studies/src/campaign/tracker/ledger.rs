//! Derives the state of all bugs from the events of each nightly run.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunVerdict;

use super::bug::{Activity, Bug, State, StoredRun};
use super::event::{Event, Found, Investigated, Replayed};
use super::legacy;
use crate::bugs::{Occurrence, Replay};
use crate::campaign::builds::{Builds, Target};
use crate::campaign::night::Night;
use crate::campaign::plan::Unit;

/// The bugs of a campaign after some nightly run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ledger {
    /// In the order of their discovery.
    pub(crate) bugs: Vec<Bug>,
    /// For each test, the builds on which it passed in the latest nightly run that had a pass.
    passed: BTreeMap<String, Vec<Build>>,
    /// The configurations that have been tested.
    configurations: BTreeSet<String>,
    /// The latest nightly run, if it was abandoned.
    abandoned: Option<String>,
}

/// The nightly run that is being added.
struct Context<'a> {
    name: &'a str,
    builds: &'a Builds,
    units: BTreeMap<&'a str, &'a Unit>,
}

impl Ledger {
    /// Adds the next nightly run.
    pub(crate) fn add(&mut self, night: &Night, events: &[Event]) {
        let unknown = Builds::default();
        let builds = Event::builds(events).next();
        let context = Context {
            name: &night.plan.header.night,
            builds: builds.unwrap_or(&unknown),
            units: night.plan.units.iter().map(|it| (it.id.as_str(), it)).collect(),
        };
        for bug in &mut self.bugs {
            bug.tonight = Activity::default();
            match self.abandoned.as_ref() == Some(&bug.changed) {
                true => context.name.clone_into(&mut bug.changed),
                false => bug.state = bug.state.max(State::Open),
            }
        }
        self.abandoned = events
            .contains(&Event::Abandoned)
            .then(|| context.name.to_owned());
        self.reopen_on_bad_builds(&context, &Target::all(&night.plan));
        self.add_findings(&context, night, events);
        self.add_replays(&context, events);
        let passed = night
            .clean_records()
            .filter(|(_, it)| it.verdict == RunVerdict::Pass);
        let passed: BTreeMap<&String, &Unit> = passed.map(|(unit, _)| (&unit.cell, unit)).collect();
        let mut tests: BTreeMap<String, Vec<Build>> = BTreeMap::new();
        for unit in passed.into_values() {
            tests
                .entry(test_of(unit))
                .or_default()
                .push(context.builds.of(&Target::of(unit)));
        }
        legacy::age(&mut self.bugs, |test| tests.contains_key(test), builds.is_none());
        self.passed.extend(tests);
        let tested: BTreeMap<&String, &Unit> = night
            .clean_records()
            .map(|(unit, _)| (&unit.cell, unit))
            .collect();
        self.configurations
            .extend(tested.into_values().map(configuration_of));
    }

    /// A build that has shown a bug has it, even if no run of this nightly run meets it.
    fn reopen_on_bad_builds(&mut self, context: &Context<'_>, targets: &[(&str, Target)]) {
        for bug in self.bugs.iter_mut().filter(|it| it.state != State::Quiet) {
            let of_system = targets.iter().filter(|(system, _)| *system == bug.system);
            let mut builds = of_system.map(|(_, target)| context.builds.of(target));
            if let Some(build) = builds.find(|it| !context.builds.is_empty() && bug.is_in(it)) {
                bug.confirm(&build, context.name);
            }
        }
    }

    fn add_findings(&mut self, context: &Context<'_>, night: &Night, events: &[Event]) {
        let (mut runs, mut investigations) = (Vec::new(), Vec::new());
        for event in events {
            match event {
                Event::Found(found) => runs.push(found),
                Event::Investigated(it) => investigations.push(it),
                _ => {}
            }
        }
        let recorded: BTreeSet<&String> = runs.iter().filter_map(|it| it.unit.as_ref()).collect();
        let others = night
            .clean_records()
            .filter(|(unit, _)| !recorded.contains(&unit.id));
        let others: Vec<Found> = others
            .filter_map(|(unit, record)| legacy::found(unit, record))
            .collect();
        let mut all = Vec::new();
        for found in runs.into_iter().chain(&others) {
            for occurrence in &found.occurrences {
                let is_of = |it: &&&Investigated| {
                    Some(&it.run) == found.run.as_ref() && it.symptom == occurrence.symptom
                };
                all.push((found, occurrence, investigations.iter().find(is_of).copied()));
            }
        }
        // The best evidence defines a bug, and the rest is matched against it. A replay also shows the bug that it was
        // made for, so a unit is the better reproducer.
        all.sort_by_key(|(found, occurrence, investigation)| {
            let is_shrunk = investigation.is_some_and(|it| it.shrunk.is_some());
            let faults = (occurrence.suspects.len(), occurrence.preceding.len());
            (
                !is_shrunk,
                investigation.is_none(),
                found.unit.is_none(),
                occurrence.symptom.is_vague(),
                faults,
            )
        });
        for (found, occurrence, investigation) in all {
            self.add_occurrence(context, found, occurrence, investigation);
        }
    }

    fn add_occurrence(
        &mut self,
        context: &Context<'_>,
        found: &Found,
        occurrence: &Occurrence,
        investigation: Option<&Investigated>,
    ) {
        let build = context.builds.of(&found.reproducer.target);
        let shrunk = investigation.and_then(|it| it.shrunk.as_ref());
        let unit = found.unit.as_deref().and_then(|id| context.units.get(id));
        let test = unit.map(|unit| test_of(unit));
        let passed = test.as_ref().and_then(|test| self.passed.get(test));
        let passed = passed
            .filter(|builds| !builds.contains(&build))
            .and_then(|builds| builds.last());
        let has_faults = |bug: &Bug| shrunk.is_some_and(|(faults, _)| bug.faults == *faults);
        let is_same = |bug: &Bug| match shrunk {
            _ if has_faults(bug) => bug.has_symptom(&occurrence.symptom, &build),
            Some(_) if bug.is_shrunk => false,
            _ => bug.explains(occurrence, &build),
        };
        // Settings that were never tested may have a bug of their own, with the symptom of a known one.
        let is_tested = unit.is_none_or(|unit| self.configurations.contains(&configuration_of(unit)));
        let bugs = (0..)
            .zip(&self.bugs)
            .filter(|(_, bug)| is_tested || bug.state == State::New);
        let candidates = bugs.filter(|(_, bug)| bug.system == found.system && is_same(bug));
        let has_test = |bug: &Bug| match &test {
            Some(test) => bug.tests.contains(test),
            None => bug.reproducers.iter().any(|it| it.id() == found.reproducer.id()),
        };
        // An occurrence that also fits an open bug of its test is no evidence that a fixed one has returned.
        let rank = |bug: &Bug| {
            (
                !has_faults(bug),
                !has_test(bug),
                !bug.is_open(),
                bug.symptom != occurrence.symptom,
            )
        };
        let known = candidates.min_by_key(|(_, bug)| rank(bug));
        let at = known.map(|(at, _)| at).unwrap_or_else(|| {
            let faults = shrunk.map_or(&occurrence.suspects, |(faults, _)| faults);
            let mut bug = Bug::new(&found.system, occurrence, faults.clone(), context.name);
            (bug.first_bad_build, bug.last_good_build) = (build.clone(), passed.cloned());
            while self.bugs.iter().any(|known| known.id == bug.id) {
                bug.id = Bug::id_of(&bug.id);
            }
            self.bugs.push(bug);
            self.bugs.len() - 1
        });
        let bug = &mut self.bugs[at];
        bug.confirm(&build, context.name);
        match bug.symptom.matches(&occurrence.symptom) {
            true => bug.symptom.refine(&occurrence.symptom),
            false if bug.variants.contains(&occurrence.symptom) => {}
            false => bug.variants.push(occurrence.symptom.clone()),
        }
        let needs_evidence = bug.needs_investigation();
        if let Some((faults, _)) = shrunk {
            (bug.faults, bug.is_shrunk) = (faults.clone(), true);
        }
        context.name.clone_into(&mut bug.last_seen);
        (bug.runs, bug.tonight.runs) = (bug.runs + 1, bug.tonight.runs + 1);
        if let Some((unit, test)) = unit.zip(test) {
            bug.tonight.units.insert(unit.id.clone());
            if bug.tests.insert(test) && passed.is_some() && bug.state == State::Open {
                bug.tonight.newly_failing.insert(unit.conditions());
                context.name.clone_into(&mut bug.changed);
            }
        }
        if shrunk.is_some() && !bug.explains(occurrence, &build) {
            bug.aliases.retain(|(_, of)| *of == build);
            bug.aliases.push((occurrence.suspects.clone(), build));
        }
        if needs_evidence {
            keep_evidence(bug, context.name, found, occurrence, investigation);
        }
    }

    fn add_replays(&mut self, context: &Context<'_>, events: &[Event]) {
        let replays = events.iter().filter_map(|event| match event {
            Event::Replayed(replay) => Some(replay),
            _ => None,
        });
        let mut replays: Vec<&Replayed> = replays.collect();
        replays.sort_by_key(|it| it.outcome != Replay::Failed);
        for replay in replays {
            let Some(bug) = self.bugs.iter_mut().find(|bug| bug.id == replay.bug) else {
                continue;
            };
            let build = context.builds.by_key(&replay.target);
            if replay.outcome == Replay::Failed {
                bug.confirm(&build, context.name);
            }
            bug.add_replay(&replay.reproducer, replay.outcome, &build);
            bug.tonight.problem = bug.tonight.problem.take().or(replay.problem.clone());
            context.name.clone_into(&mut bug.last_replayed);
        }
        for bug in self
            .bugs
            .iter_mut()
            .filter(|it| it.is_open() && !it.tonight.is_build_bad)
        {
            if bug.has_enough_clean_replays() {
                (bug.state, bug.fixed_on) = (State::Fixed, Some(context.name.to_owned()));
            }
        }
    }
}

/// Identifies the test of a unit. Unlike its cell, this stays the same when the system file or the release changes.
fn test_of(unit: &Unit) -> String {
    let (_, options) = Target::split(&unit.arguments);
    let options = options.into_iter().filter(|it| !it.starts_with("--seed="));
    Unit::id_of(options.chain([unit.product().to_owned()]))
}

/// Identifies the system of a unit and its settings.
fn configuration_of(unit: &Unit) -> String {
    let (_, options) = Target::split(&unit.arguments);
    let settings = options.into_iter().filter(|it| it.starts_with("--option="));
    Unit::id_of(settings.chain([unit.product().to_owned()]))
}

/// Keeps the reproducers and the example of an investigation, or else a run for one.
fn keep_evidence(
    bug: &mut Bug,
    night: &str,
    found: &Found,
    occurrence: &Occurrence,
    investigation: Option<&Investigated>,
) {
    let stored = |path: &std::path::PathBuf| StoredRun {
        night: night.to_owned(),
        path: path.clone(),
    };
    match investigation {
        Some(it) => {
            bug.add_reproducers(it.reproducers.clone());
            bug.example = Some(stored(it.shrunk.as_ref().map_or(&it.run, |(_, run)| run)));
            bug.is_investigated = true;
        }
        None if bug.tonight.candidate.is_some() => {}
        None => {
            if bug.reproducers.is_empty() && !found.reproducer.arguments.is_empty() {
                bug.reproducers.push(found.reproducer.clone());
            }
            if let Some(run) = &found.run {
                if !bug.is_investigated {
                    bug.example = Some(stored(run));
                }
                bug.tonight.candidate = Some((run.clone(), occurrence.clone(), found.reproducer.clone()));
            }
        }
    }
}
