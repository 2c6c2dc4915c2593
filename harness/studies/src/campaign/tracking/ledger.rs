//! Derives the state of all bugs from the events of each nightly run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assertions::SATISFIED;
use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunVerdict;

use super::bug::{Bug, State, StoredRun};
use super::event::{Event, Found, Investigated, Replayed};
use super::legacy;
use super::targets::{TargetId, Targets};
use crate::bugs::{Faults, Occurrence, Replay};
use crate::campaign::execution::builds::{Builds, Target};
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::record::Record;
use crate::campaign::storage::results::Night;
use crate::campaign::tracking::signature::Signature;

/// The bugs of a campaign after some nightly run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Ledger {
    /// In the order of their discovery.
    pub(crate) bugs: Vec<Bug>,
    /// For each test, the builds on which it passed in the latest nightly run that had a pass.
    passed: BTreeMap<String, Vec<Build>>,
    /// The same, including the complete runs in which only assertions failed. Those hide no other type of bug.
    #[serde(default)]
    consistent: BTreeMap<String, Vec<Build>>,
    pub(super) targets: Targets,
    /// The targets that have been tested.
    tested: BTreeSet<TargetId>,
    /// The latest nightly run, if it was abandoned.
    abandoned: Option<String>,
    /// The unconfirmed findings that no unit of the latest nightly run has, a sentence each.
    #[serde(default)]
    pub(crate) unconfirmed: Vec<String>,
    /// Those of the units of an abandoned run.
    #[serde(default)]
    unseen: Vec<String>,
}

/// An occurrence, with its run and its investigation.
struct Observation<'a> {
    /// The position of its run among those of the nightly run.
    run: usize,
    found: &'a Found,
    occurrence: &'a Occurrence,
    investigation: Option<&'a Investigated>,
}

impl Observation<'_> {
    /// The faults that it needs, if shrinking has established them.
    fn needs(&self) -> Option<&Faults> {
        self.investigation?.shrunk.as_ref().map(|(faults, _)| faults)
    }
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
            let newly_failing = std::mem::take(&mut bug.tonight).newly_failing;
            match self.abandoned.as_ref() == Some(&bug.changed) {
                true => {
                    context.name.clone_into(&mut bug.changed);
                    bug.tonight.newly_failing = newly_failing;
                }
                false => bug.state = bug.state.max(State::Open),
            }
        }
        self.add_unconfirmed(night, events);
        self.abandoned = events
            .contains(&Event::Abandoned)
            .then(|| context.name.to_owned());
        self.targets.add(&night.plan, context.builds);
        self.reopen_on_bad_builds(&context);
        self.add_findings(&context, night, events);
        self.add_replays(&context, events);
        let tests = self.builds_by_test(&context, night, |_, record| record.verdict == RunVerdict::Pass);
        let consistent = self.builds_by_test(&context, night, |unit, record| {
            is_consistent(unit, record, events)
        });
        self.consistent.extend(consistent);
        legacy::age(&mut self.bugs, |test| tests.contains_key(test), builds.is_none());
        self.passed.extend(tests);
        let tested: BTreeMap<&String, &Unit> = night
            .clean_records()
            .map(|(unit, _)| (&unit.cell, unit))
            .collect();
        for unit in tested.into_values() {
            self.tested.insert(self.targets.id(&Target::of(unit).key()));
        }
    }

    /// For each test, the builds of the selected units.
    fn builds_by_test(
        &self,
        context: &Context<'_>,
        night: &Night,
        is_selected: impl Fn(&Unit, &Record) -> bool,
    ) -> BTreeMap<String, Vec<Build>> {
        let selected = night
            .clean_records()
            .filter(|&(unit, record)| is_selected(unit, record));
        let cells: BTreeMap<&String, &Unit> = selected.map(|(unit, _)| (&unit.cell, unit)).collect();
        let mut tests: BTreeMap<String, Vec<Build>> = BTreeMap::new();
        for unit in cells.into_values() {
            tests
                .entry(self.test_of(unit))
                .or_default()
                .push(context.builds.of(&Target::of(unit)));
        }
        tests
    }

    /// The names of the targets that have shown a bug, or of their replacements.
    pub(crate) fn targets_of(&self, bug: &Bug) -> Vec<String> {
        self.targets.names(&bug.targets)
    }

    /// Whether the latest plan has several targets of a system.
    pub(crate) fn has_several_targets(&self, system: &str) -> bool {
        self.targets.of_system(system, &Builds::default()).len() > 1
    }

    /// Nobody has seen the unconfirmed findings of an abandoned run, so the next one reports them too.
    fn add_unconfirmed(&mut self, night: &Night, events: &[Event]) {
        if self.abandoned.is_none() {
            self.unconfirmed.clear();
        }
        self.unconfirmed.append(&mut self.unseen);
        let name = &night.plan.header.night;
        let sentence = |summary: &str, run: &Path| {
            format!("{summary}; see {} of the campaign run {name}", run.display())
        };
        self.unconfirmed
            .extend(events.iter().filter_map(|event| match event {
                Event::Unconfirmed { summary, run } => Some(sentence(summary, run)),
                _ => None,
            }));
        if events.contains(&Event::Abandoned) {
            let records = night.clean_records().map(|(_, record)| record);
            let records = records.filter(|it| it.failures().any(Signature::is_unconfirmed));
            self.unseen.extend(
                records.map(|it| sentence(&it.reason, Path::new(it.run.as_deref().unwrap_or("runs")))),
            );
        }
    }

    /// A build that has shown a bug on a target has it, even if this nightly run misses it.
    fn reopen_on_bad_builds(&mut self, context: &Context<'_>) {
        for bug in self.bugs.iter_mut().filter(|it| it.state != State::Quiet) {
            let planned = self.targets.of_system(&bug.system, context.builds);
            let inherited = bug.inherited_by(&planned);
            for (id, build) in planned {
                let is_inherited = inherited.contains(&id) && self.targets.has_settings_of(id, &bug.targets);
                if !context.builds.is_empty() && (bug.is_in(id, &build) || is_inherited) {
                    bug.confirm(id, &build, context.name);
                }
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
        for (run, found) in runs.into_iter().chain(&others).enumerate() {
            for occurrence in &found.occurrences {
                let is_of = |it: &&&Investigated| {
                    Some(&it.run) == found.run.as_ref()
                        && it.symptom == occurrence.symptom
                        && it.location == occurrence.location
                };
                let investigation = investigations.iter().find(is_of).copied();
                all.push(Observation {
                    run,
                    found,
                    occurrence,
                    investigation,
                });
            }
        }
        // The best evidence defines a bug, and the rest is matched against it. A replay also shows the bug that it was
        // made for, so a unit is the better reproducer.
        all.sort_by_key(|it| {
            (
                !self.bugs.iter().any(|bug| bug.identity.is_at(it.occurrence)),
                it.needs().is_none(),
                it.investigation.is_none(),
                it.found.unit.is_none(),
                it.occurrence.symptom.is_vague(),
                (it.occurrence.suspects.len(), it.occurrence.preceding.len()),
            )
        });
        // By bug and run.
        let mut stale: BTreeMap<(usize, usize), (&Found, Vec<&str>)> = BTreeMap::new();
        for seen in &all {
            let at = self.add_observation(context, seen);
            if let Some((read_mode, _)) = seen.occurrence.symptom.reads() {
                let (_, read_modes) = stale.entry((at, seen.run)).or_insert((seen.found, Vec::new()));
                read_modes.push(read_mode);
            }
        }
        for ((at, _), (found, read_modes)) in stale {
            let (bug, build) = (&mut self.bugs[at], context.builds.of(&found.reproducer.target));
            let target = self.targets.id(&found.reproducer.target.key());
            for read_mode in bug
                .read_modes
                .add_run(&read_modes, &found.reproducer, target, &build)
            {
                bug.spread_to(format!("the read mode {read_mode}"), context.name);
            }
        }
    }

    /// The place of the known bug that fits an observation best.
    fn find(&self, seen: &Observation<'_>, unit: Option<&Unit>, build: &Build) -> Option<usize> {
        let is_same = |bug: &Bug| match seen.needs() {
            Some(needs) => bug.identity.explains_shrunk(seen.occurrence, needs, build),
            None => bug.identity.explains(seen.occurrence, build),
        };
        let target = self.targets.id(&seen.found.reproducer.target.key());
        // A target that was never tested may have a bug of its own, with the symptom of a known one.
        let is_tested = unit.is_none() || self.tested.contains(&target);
        let is_candidate = |bug: &Bug| {
            (is_tested || bug.state == State::New) && bug.system == seen.found.system && is_same(bug)
        };
        let test = unit.map(|it| self.test_of(it));
        let has_test = |bug: &Bug| match &test {
            Some(test) => bug.tests.contains(test),
            None => bug
                .reproducers
                .iter()
                .any(|it| it.id() == seen.found.reproducer.id()),
        };
        // An occurrence that also fits an open bug of its test is no evidence that a fixed one has returned.
        let rank = |bug: &Bug| {
            (
                seen.needs() != Some(&bug.identity.faults),
                !bug.identity.is_at(seen.occurrence),
                !has_test(bug),
                !bug.targets.contains(&target),
                !bug.is_open(),
                bug.identity.symptom != seen.occurrence.symptom,
            )
        };
        let candidates = (0..).zip(&self.bugs).filter(|(_, bug)| is_candidate(bug));
        candidates.min_by_key(|(_, bug)| rank(bug)).map(|(at, _)| at)
    }

    /// Returns the position of its bug.
    fn add_observation(&mut self, context: &Context<'_>, seen: &Observation<'_>) -> usize {
        let build = context.builds.of(&seen.found.reproducer.target);
        let unit = seen
            .found
            .unit
            .as_deref()
            .and_then(|id| context.units.get(id).copied());
        let test = unit.map(|it| self.test_of(it));
        let target = self.targets.id(&seen.found.reproducer.target.key());
        let good = match seen.occurrence.symptom.is_assertion() {
            true => &self.passed,
            false => &self.consistent,
        };
        let passed = test.as_ref().and_then(|test| good.get(test));
        let last_good = passed
            .filter(|builds| !builds.contains(&build))
            .and_then(|builds| builds.last())
            .cloned();
        let at = self.find(seen, unit, &build).unwrap_or_else(|| {
            let faults = seen.needs().unwrap_or(&seen.occurrence.suspects);
            let mut bug = Bug::new(&seen.found.system, seen.occurrence, faults, &build, context.name);
            // No test has passed for a bug that only a replay or a repetition shows. `bisect` checks the suggested build.
            let previous = self.targets.previous_build(target);
            bug.last_good_build.clone_from(&last_good);
            bug.previous_build = previous.filter(|_| passed.is_none()).cloned();
            while self.bugs.iter().any(|known| known.id == bug.id) {
                bug.id = Bug::id_of(&bug.id);
            }
            self.bugs.push(bug);
            self.bugs.len() - 1
        });
        let bug = &mut self.bugs[at];
        let is_other_target = !bug.targets.is_empty() && !bug.targets.contains(&target);
        bug.confirm(target, &build, context.name);
        // A fix must then also be shown with a test that has no faults.
        bug.is_investigated &= !bug.identity.loses_faults(seen.occurrence, &build);
        if bug.needs_investigation() {
            keep_evidence(bug, context.name, seen);
        }
        if is_other_target {
            bug.add_fallback(&seen.found.reproducer);
        }
        bug.identity.add(seen.occurrence, seen.needs(), &build);
        context.name.clone_into(&mut bug.last_seen);
        (bug.runs, bug.tonight.runs) = (bug.runs + 1, bug.tonight.runs + 1);
        bug.tonight.units.extend(unit.map(|it| it.id.clone()));
        let is_other_test = test.is_some_and(|test| bug.tests.insert(test));
        // Another known bug may have kept all tests of a target from passing. A replay may be its first test.
        let is_new_or_changed = !self.tested.contains(&target) || self.targets.has_changed(target);
        if is_other_test && last_good.is_some() || is_other_target && is_new_or_changed {
            let test = unit.map_or_else(|| "a replay or a repetition".to_owned(), Unit::conditions);
            bug.spread_to(test + &seen.found.reproducer.target.suffix(), context.name);
        }
        at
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
            let (target, build) = (
                self.targets.id(&replay.target),
                context.builds.by_key(&replay.target),
            );
            if replay.outcome == Replay::Failed {
                bug.confirm(target, &build, context.name);
            }
            bug.add_replay(&replay.reproducer, replay.outcome, target, &build);
            bug.tonight.problem = bug.tonight.problem.take().or(replay.problem.clone());
            context.name.clone_into(&mut bug.last_replayed);
        }
        for bug in &mut self.bugs {
            let inherited = bug.inherited_by(&self.targets.of_system(&bug.system, context.builds));
            let targets = self.targets.affected(&(&bug.targets | &inherited));
            let is_fixed = !targets.is_empty() && targets.iter().all(|it| bug.is_fixed_on(*it));
            if is_fixed && bug.is_open() && !bug.tonight.is_build_bad {
                (bug.state, bug.fixed_on) = (State::Fixed, Some(context.name.to_owned()));
            }
            bug.tonight.targets = targets;
        }
    }

    /// Identifies the test of a unit. Unlike its cell, this stays the same when the system file or the release changes.
    fn test_of(&self, unit: &Unit) -> String {
        let (target, mut options) = Target::split(&unit.arguments);
        options.retain(|it| !it.starts_with("--seed="));
        options.push(format!("{:?}", self.targets.id(&target.key())));
        Unit::id_of(options)
    }
}

/// Whether a unit passed, or would have passed without its failed assertions and forbidden lines.
fn is_consistent(unit: &Unit, record: &Record, events: &[Event]) -> bool {
    let is_assertion = |it: &Signature| it.model == SATISFIED && !it.is_unconfirmed();
    let is_gap = |event: &Event| matches!(event, Event::Gap { unit: id, .. } if *id == unit.id);
    match record.verdict {
        RunVerdict::Pass => true,
        // A hunt with a finding records only a lack of evidence, and not its other gaps.
        RunVerdict::Violation if !unit.is_search && record.failures().next().is_some() => {
            record.failures().all(is_assertion) && !events.iter().any(is_gap)
        }
        _ => false,
    }
}

/// Keeps the reproducers and the example of an investigation, or else a run for one.
fn keep_evidence(bug: &mut Bug, night: &str, seen: &Observation<'_>) {
    let Observation {
        found,
        occurrence,
        investigation,
        ..
    } = *seen;
    let set_example = |bug: &mut Bug, path: &Path| {
        bug.example = Some(StoredRun {
            night: night.to_owned(),
            path: path.to_owned(),
        });
        bug.selector = occurrence.selector();
    };
    match investigation {
        Some(it) => {
            bug.add_reproducers(it.reproducers.clone());
            set_example(bug, it.shrunk.as_ref().map_or(&it.run, |(_, run)| run));
            bug.is_investigated = true;
        }
        None if bug.tonight.candidate.is_some() => {}
        None => {
            if bug.reproducers.is_empty() && !found.reproducer.arguments.is_empty() {
                bug.reproducers.push(found.reproducer.clone());
            }
            if let Some(run) = &found.run {
                if !bug.is_investigated {
                    set_example(bug, run);
                }
                bug.tonight.candidate = Some((run.clone(), occurrence.clone(), found.reproducer.clone()));
            }
        }
    }
}
