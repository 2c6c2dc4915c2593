//! Derives the state of all bugs from the events of each nightly run.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;
use splitbrain_reports::results::RunVerdict;

use super::bug::{Bug, State};
use super::history::History;
use super::targets::{TargetId, Targets};
use crate::bugs::{Identity, Replay};
use crate::campaign::execution::builds::{Builds, Target};
use crate::campaign::planning::plan::Unit;
use crate::campaign::storage::event::{CleanRuns, Event, Replayed};
use crate::campaign::storage::results::Night;

/// A target is not replayed after this many failed starts, until it has started.
const FAILED_STARTS_MAX: usize = 2;

/// The bugs of a campaign after some nightly run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Ledger {
    /// In the order of their discovery.
    pub(crate) bugs: Vec<Bug>,
    /// For each test, the builds on which it passed in the latest nightly run that had a pass.
    pub(super) passed: BTreeMap<String, Vec<Build>>,
    pub(super) targets: Targets,
    history: History,
    /// The latest nightly run, if it was abandoned.
    abandoned: Option<String>,
    /// The unconfirmed findings that no unit of the latest nightly run has, a sentence each.
    pub(crate) unconfirmed: Vec<String>,
    /// Those of the units of an abandoned run.
    unseen: Vec<String>,
}

/// The nightly run that is being added.
pub(super) struct Context<'a> {
    pub(super) name: &'a str,
    pub(super) night: &'a Night,
    pub(super) events: &'a [Event],
    pub(super) builds: &'a Builds,
    pub(super) units: BTreeMap<&'a str, &'a Unit>,
}

impl Context<'_> {
    fn replays(&self) -> impl Iterator<Item = &Replayed> {
        self.events.iter().filter_map(|event| match event {
            Event::Replayed(replay) => Some(replay),
            _ => None,
        })
    }

    /// Whether a target has failed to start repeatedly, and has not started in any replay or unit.
    fn never_starts(&self, target: &Target) -> bool {
        let (key, mut units) = (target.key(), self.night.clean_records());
        let replays = Vec::from_iter(self.replays().filter(|it| it.target == key));
        replays.len() >= FAILED_STARTS_MAX
            && replays.iter().all(|it| it.is_failed_start)
            && !units.any(|(unit, record)| record.load_ms > 0 && Target::of(unit) == *target)
    }
}

impl Ledger {
    /// Adds the next nightly run.
    pub(crate) fn add(&mut self, night: &Night, events: &[Event]) {
        let events = &*Event::complete(night, events);
        let unknown = Builds::default();
        let builds = Event::builds(events).next();
        let context = Context {
            name: &night.plan.header.night,
            night,
            events,
            builds: builds.unwrap_or(&unknown),
            units: night.plan.units.iter().map(|it| (it.id.as_str(), it)).collect(),
        };
        self.begin(&context);
        // Replays come first, because they decide to which bug a finding belongs.
        self.add_replays(&context);
        self.add_findings(&context);
        self.add_clean_runs(&context);
        self.conclude(&context);
        let passed = self.passed_tests(&context);
        // A replay needs a reproducer, and a build to which its result applies.
        for bug in self
            .bugs
            .iter_mut()
            .filter(|it| builds.is_none() || it.reproducers.is_empty())
        {
            bug.age(|test| passed.contains_key(test));
        }
        self.passed.extend(passed);
        self.add_decisions(&context);
    }

    /// The position of the bug with this ID, or with this former ID.
    pub(crate) fn position(&self, id: &str) -> Option<usize> {
        let own = self.bugs.iter().position(|bug| bug.id == id);
        own.or_else(|| self.bugs.iter().position(|bug| bug.other_ids.contains(id)))
    }

    /// The open bugs of a system that have a reproducer, so that their findings need no time.
    pub(crate) fn measured_bugs(&self, system: &str) -> Vec<Identity> {
        let open = self.bugs.iter().filter(|it| it.system == system && it.is_open());
        let measured = open.filter(|it| !it.needs_reproducer());
        measured.flat_map(Bug::identities).cloned().collect()
    }

    /// The arguments of a planned target.
    pub(crate) fn target(&self, id: TargetId) -> &Target {
        self.targets.target(id)
    }

    /// The names of the targets that have shown a bug, or of their replacements.
    pub(crate) fn targets_of(&self, bug: &Bug) -> Vec<String> {
        self.targets.names(&bug.targets)
    }

    /// Whether a target of a bug had another build before its current one.
    pub(crate) fn has_earlier_build(&self, bug: &Bug) -> bool {
        bug.targets
            .iter()
            .any(|it| self.targets.previous_build(*it).is_some())
    }

    /// Whether the latest plan has several targets of a system.
    pub(crate) fn has_several_targets(&self, system: &str) -> bool {
        self.targets.of_system(system, &Builds::default()).len() > 1
    }

    /// Identifies the test of a unit. Unlike its cell, this stays the same when the system file or the release changes.
    pub(super) fn test_of(&self, unit: &Unit) -> String {
        let (target, mut options) = Target::split(&unit.arguments);
        options.retain(|it| !it.starts_with("--seed="));
        options.push(format!("{:?}", self.targets.id(&target.key())));
        Unit::id_of(options)
    }

    fn begin(&mut self, context: &Context<'_>) {
        self.add_unconfirmed(context);
        let reconfigured = self.targets.add(&context.night.plan, context.builds);
        for bug in &mut self.bugs {
            let spread = std::mem::take(&mut bug.tonight).spread;
            // Nobody has seen the report of an abandoned run.
            if self.abandoned.as_ref() == Some(&bug.changed) {
                (bug.changed, bug.tonight.spread) = (context.name.to_owned(), spread);
            } else {
                bug.state = bug.state.max(State::Open);
            }
            reconfigured
                .iter()
                .for_each(|it| bug.evidence.forget_bad_builds(*it));
            if bug.state > State::Fixed || context.builds.is_empty() {
                continue;
            }
            // A build that has shown a bug on a target has it, even if this nightly run misses it.
            let planned = self.targets.of_system(&bug.system, context.builds);
            let inherited = bug.inherited_by(&planned);
            for (id, build) in planned {
                if bug.is_in(id, &build)
                    || inherited.contains(&id) && self.targets.has_settings_of(id, &bug.targets)
                {
                    bug.tonight.known_bad_targets.insert(id);
                    bug.confirm(id, &build, context.name);
                }
            }
        }
        self.abandoned = context
            .events
            .contains(&Event::Abandoned)
            .then(|| context.name.to_owned());
    }

    /// Nobody has seen the unconfirmed findings of an abandoned run, so the next one reports them too.
    fn add_unconfirmed(&mut self, context: &Context<'_>) {
        if self.abandoned.is_none() {
            self.unconfirmed.clear();
        }
        self.unconfirmed.append(&mut self.unseen);
        let sentence = |summary: &str, run: &Path| {
            format!(
                "{summary}; see {} of the nightly run {}",
                run.display(),
                context.name
            )
        };
        self.unconfirmed
            .extend(context.events.iter().filter_map(|event| match event {
                Event::Unconfirmed { summary, run } => Some(sentence(summary, run)),
                _ => None,
            }));
        if context.events.contains(&Event::Abandoned) {
            let records = context.night.clean_records().map(|(_, record)| record);
            let records = records.filter(|it| it.has_unconfirmed());
            self.unseen.extend(
                records.map(|it| sentence(&it.reason, Path::new(it.run.as_deref().unwrap_or("runs")))),
            );
        }
    }

    fn add_replays(&mut self, context: &Context<'_>) {
        let mut replays = Vec::from_iter(context.replays());
        replays.sort_by_key(|it| it.outcome != Replay::Failed);
        for replay in replays {
            let Some(at) = self.position(&replay.bug) else {
                continue;
            };
            let (bug, target) = (&mut self.bugs[at], self.targets.id(&replay.target));
            let build = context.builds.by_key(&replay.target);
            if replay.outcome == Replay::Failed {
                bug.confirm(target, &build, context.name);
            }
            bug.add_replay(&replay.reproducer, replay.outcome, target, &build);
            let problem = match replay.is_failed_start {
                true => Some("the cluster did not start".to_owned()),
                false => replay.problem.clone(),
            };
            bug.tonight.problem = bug.tonight.problem.take().or(problem);
            context.name.clone_into(&mut bug.last_replayed);
        }
    }

    fn add_clean_runs(&mut self, context: &Context<'_>) {
        let stored = context.events.iter().filter_map(|event| match event {
            Event::Clean(runs) => Some(runs),
            _ => None,
        });
        for CleanRuns { unit, runs, .. } in stored {
            let Some(unit) = context.units.get(unit.as_str()) else {
                continue;
            };
            let target = Target::of(unit);
            let (id, build) = (self.targets.id(&target.key()), context.builds.of(&target));
            for (checks, count) in runs {
                self.history.add(id, &build, (checks, *count));
                for bug in self.bugs.iter_mut().filter(|it| it.system == unit.product()) {
                    bug.add_clean_runs((checks, *count), !unit.is_run(), (id, &build));
                }
            }
        }
    }

    /// Decides which bugs are fixed, and where the new ones began.
    fn conclude(&mut self, context: &Context<'_>) {
        for bug in &mut self.bugs {
            let inherited = bug.inherited_by(&self.targets.of_system(&bug.system, context.builds));
            let targets = self.targets.affected(&(&bug.targets | &inherited));
            let is_fixed = !targets.is_empty() && targets.iter().all(|it| bug.is_fixed_on(*it));
            if is_fixed && bug.is_open() && !bug.tonight.is_present() {
                (bug.state, bug.fixed_on) = (State::Fixed, Some(context.name.to_owned()));
            }
            let unstarted = targets
                .iter()
                .filter(|it| context.never_starts(self.targets.target(**it)));
            bug.tonight.unstarted_targets = unstarted.copied().collect();
            bug.tonight.targets = targets;
            if let Some(target) = bug
                .tonight
                .bad_targets
                .first()
                .filter(|_| bug.first_seen == context.name)
            {
                bug.last_good_build = self.history.last_good(bug, *target, bug.evidence.planned_rate);
            }
            let has_worsened = bug.state == State::Regressed || !bug.tonight.spread.is_empty();
            if has_worsened && !context.events.contains(&Event::KnownIssuesRenewed) {
                bug.worsened = Some(context.name.to_owned());
            }
            // A released report could not have asked for a renewal.
            if !bug.tonight.doubts.is_empty() && context.events.contains(&Event::KnownIssuesByReproducer) {
                bug.worsened = Some(context.name.to_owned());
            }
        }
    }

    /// For each test that has passed, its builds.
    fn passed_tests(&self, context: &Context<'_>) -> BTreeMap<String, Vec<Build>> {
        let passed = context
            .night
            .clean_records()
            .filter(|(_, it)| it.verdict == RunVerdict::Pass);
        let cells: BTreeMap<&String, &Unit> = passed.map(|(unit, _)| (&unit.cell, unit)).collect();
        let mut tests: BTreeMap<String, Vec<Build>> = BTreeMap::new();
        for unit in cells.into_values() {
            let build = context.builds.of(&Target::of(unit));
            tests.entry(self.test_of(unit)).or_default().push(build);
        }
        tests
    }

    /// Applies `campaign close`, in the order of its invocations.
    fn add_decisions(&mut self, context: &Context<'_>) {
        let decisions = BTreeSet::from_iter(context.events.iter().filter_map(|event| match event {
            Event::Closed {
                number,
                bug,
                duplicate_of,
            } => Some((number, bug, duplicate_of)),
            _ => None,
        }));
        for (_, id, duplicate_of) in decisions {
            let original = duplicate_of.as_ref().map(|it| self.position(it));
            match (self.position(id), original) {
                (Some(at), None) => self.bugs[at].close(context.name),
                (Some(at), Some(Some(original))) if at != original => {
                    let duplicate = self.bugs.remove(at);
                    self.bugs[original - usize::from(at < original)].absorb(duplicate);
                }
                _ => {}
            }
        }
    }
}
