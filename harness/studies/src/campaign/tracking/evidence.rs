//! The runs that show whether a bug is fixed: the replays of its reproducers, and every planned run that could have shown it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use super::bug::Bug;
use super::reproducer::Reproducer;
use super::targets::TargetId;
use crate::bugs::{Checks, FailureRate, Occurrence, Replay};

/// A bug is absent when its clean runs would occur with at most this probability if it were present.
pub(crate) const RISK: f64 = 0.01;
/// The same for the good build of a bisection.
pub(super) const GOOD_BUILD_RISK: f64 = 0.05;
/// A type of fault counts as passed after this many clean runs of a hunt, whose schedules vary, or one of a planned test.
const HUNT_RUNS_PASSED: u32 = 3;
/// Stands for the time before the first fault, which every run has.
const NO_FAULT: &str = "";

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Evidence {
    /// Each build that has shown the bug, and on which targets. Other settings of that build need not have it.
    bad_builds: Vec<(Build, BTreeSet<TargetId>)>,
    /// The replays since it last occurred, on other builds.
    clean_replays: Vec<CleanReplay>,
    /// By target and build, the number of planned runs since then that could have shown it.
    clean_runs: Vec<(TargetId, Build, u32)>,
    /// How many of such runs have shown it on the bad builds.
    pub(super) planned_rate: FailureRate,
    /// By type of fault, the clean runs on those builds.
    passed_faults: BTreeMap<String, u32>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct CleanReplay {
    target: TargetId,
    reproducer: String,
    build: Build,
}

impl Evidence {
    /// Adds the bad builds of a duplicate, and discards the clean runs.
    pub(super) fn restart(&mut self, duplicate: Self) {
        self.bad_builds.extend(duplicate.bad_builds);
        self.clean_replays.clear();
        self.clean_runs.clear();
    }

    /// Forgets which builds have the bug on a target, because its configuration has changed.
    pub(super) fn forget_bad_builds(&mut self, target: TargetId) {
        self.bad_builds
            .retain_mut(|(_, targets)| !targets.remove(&target) || !targets.is_empty());
    }
}

impl Bug {
    /// Whether a build has shown it on a target. A start can fail for reasons outside the build.
    pub(super) fn is_in(&self, target: TargetId, build: &Build) -> bool {
        let mut bad_builds = self.evidence.bad_builds.iter();
        !self.is_failed_start && bad_builds.any(|(bad, targets)| bad == build && targets.contains(&target))
    }

    /// The `planned` targets whose build has shown it only on targets that no longer have that build, as when a build of
    /// the main branch becomes the stable one.
    pub(super) fn inherited_by(&self, planned: &[(TargetId, Build)]) -> BTreeSet<TargetId> {
        let has_moved = |build: &Build| {
            self.targets.iter().any(|it| self.is_in(*it, build))
                && !planned.iter().any(|(id, it)| it == build && self.is_in(*id, it))
        };
        let heirs = planned.iter().filter(|it| has_moved(&it.1));
        heirs.map(|it| it.0).collect()
    }

    /// Records a bad build. The earlier clean runs have missed the bug, unless it `was_fixed` in between.
    pub(super) fn add_bad_build(&mut self, target: TargetId, build: &Build, was_fixed: bool) {
        let has_missed = |of: &Build| of == build || !was_fixed;
        let evidence = &mut self.evidence;
        for (_, of, count) in evidence.clean_runs.extract_if(.., |it| it.0 == target) {
            evidence.planned_rate.runs += if has_missed(&of) { count } else { 0 };
        }
        match evidence.bad_builds.iter_mut().find(|(bad, _)| bad == build) {
            Some((_, targets)) => targets.extend([target]),
            None => evidence
                .bad_builds
                .push((build.clone(), BTreeSet::from([target]))),
        }
        let replays = Vec::from_iter(evidence.clean_replays.extract_if(.., |it| it.target == target));
        for replay in replays.iter().filter(|it| has_missed(&it.build)) {
            self.count(&replay.reproducer, false);
        }
    }

    /// Records a replay. A failure has been [confirmed](Self::confirm) before.
    pub(super) fn add_replay(&mut self, reproducer: &str, outcome: Replay, target: TargetId, build: &Build) {
        self.tonight
            .replays
            .push((target, reproducer.to_owned(), outcome));
        match outcome {
            Replay::Failed => self.count(reproducer, true),
            Replay::Clean if self.tonight.bad_targets.contains(&target) => self.count(reproducer, false),
            Replay::Clean => self.evidence.clean_replays.push(CleanReplay {
                target,
                reproducer: reproducer.to_owned(),
                build: build.clone(),
            }),
            Replay::Inconclusive => {}
        }
    }

    fn count(&mut self, reproducer: &str, has_failed: bool) {
        if let Some(known) = self.reproducers.iter_mut().find(|it| it.id() == reproducer) {
            known.rate.runs += 1;
            known.rate.failed += u32::from(has_failed);
        }
    }

    /// Records so many planned runs without a finding.
    pub(super) fn add_clean_runs(
        &mut self,
        (run, count): (&Checks, u32),
        is_hunt: bool,
        (target, build): (TargetId, &Build),
    ) {
        let relevant = if self.could_show_in(run) { count } else { 0 };
        let evidence = &mut self.evidence;
        if !self.tonight.bad_targets.contains(&target) {
            let mut known = evidence.clean_runs.iter_mut();
            match known.find(|it| it.0 == target && it.1 == *build) {
                Some(known) => known.2 += relevant,
                None if relevant > 0 && self.state <= super::State::Open => {
                    evidence.clean_runs.push((target, build.clone(), relevant));
                }
                None => {}
            }
        } else if run.cover(&self.identity.symptom) {
            evidence.planned_rate.runs += relevant;
            for fault in run.faults.iter().map(String::as_str).chain([NO_FAULT]) {
                let weight = if is_hunt { count } else { HUNT_RUNS_PASSED };
                *evidence.passed_faults.entry(fault.to_owned()).or_default() += weight;
            }
        }
    }

    /// Whether an occurrence of its symptom on a later build is another bug: its reproducer is clean on that build, or the
    /// occurrence follows only faults that have never preceded this bug, and with which its builds have passed.
    pub(super) fn is_ruled_out(&self, found: &Occurrence, target: TargetId, build: &Build) -> bool {
        let is_later = *build != self.first_bad_build && !self.tonight.known_bad_targets.contains(&target);
        if !is_later || found.symptom.is_specific() {
            return false;
        }
        // Replays of earlier builds count only while they continue, because a fix may have been reverted since.
        let is_replayed = self.is_open() && self.tonight.count(target, Replay::Clean) > 0;
        let is_on_build = |it: &CleanReplay| it.target == target && (is_replayed || it.build == *build);
        let has_passed = |fault: &str| self.evidence.passed_faults.get(fault) >= Some(&HUNT_RUNS_PASSED);
        let is_elsewhere = match found.preceding.is_empty() {
            true => has_passed(NO_FAULT),
            false => {
                self.preceding.is_disjoint(&found.preceding)
                    && found.preceding.iter().any(|it| has_passed(it))
            }
        };
        // A regression is the return of the defect that the reproducer shows.
        if self.state == super::State::Fixed && (self.passes_reproducer(target) || self.lacks_faults(found)) {
            return true;
        }
        // A second entry needs stronger evidence than a fix, so the run that found the bug does not count.
        self.chance_of_replays(is_on_build, |it| it.rate) <= RISK || is_elsewhere && !self.faults.is_empty()
    }

    /// Whether its replays in this nightly run were clean on a target whose build is not known to have it.
    pub(super) fn passes_reproducer(&self, target: TargetId) -> bool {
        self.tonight.count(target, Replay::Clean) > 0
            && self.tonight.count(target, Replay::Failed) == 0
            && !self.tonight.known_bad_targets.contains(&target)
    }

    /// The probability that the selected replays are all clean although the bug is present.
    fn chance_of_replays(
        &self,
        is_selected: impl Fn(&CleanReplay) -> bool,
        rate: fn(&Reproducer) -> FailureRate,
    ) -> f64 {
        let chance = |reproducer: &Reproducer| {
            let (id, replays) = (reproducer.id(), self.evidence.clean_replays.iter());
            let clean = replays
                .filter(|it| it.reproducer == id && is_selected(it))
                .count();
            rate(reproducer).chance_of_clean(clean as u32)
        };
        self.reproducers.iter().map(chance).product()
    }

    fn clean_runs(&self, is_selected: impl Fn(TargetId, &Build) -> bool) -> u32 {
        let runs = self.evidence.clean_runs.iter();
        runs.filter(|it| is_selected(it.0, &it.1)).map(|it| it.2).sum()
    }

    /// The probability of the clean runs on a target if the bug were still present: those of one build, or of all.
    fn chance_on(&self, target: TargetId, build: Option<&Build>) -> f64 {
        let is_selected = |on: TargetId, of: &Build| on == target && build.is_none_or(|it| it == of);
        let chance = self.chance_of_replays(|it| is_selected(it.target, &it.build), Reproducer::rate_for_fix)
            * self
                .evidence
                .planned_rate
                .chance_of_clean(self.clean_runs(is_selected));
        // One successful start is enough.
        if self.is_failed_start && chance < 1.0 {
            0.0
        } else {
            chance
        }
    }

    /// Whether a target has enough clean runs.
    pub(crate) fn is_fixed_on(&self, target: TargetId) -> bool {
        self.chance_on(target, None) <= RISK
    }

    /// The latest build before a regression that has enough clean runs of its own. An earlier build may lack the fix, and a
    /// later one may have the regression.
    pub(super) fn last_fixed_build(&self, target: TargetId, bad: &Build) -> Option<Build> {
        let runs = self.evidence.clean_runs.iter().map(|it| &it.1);
        let mut builds = runs.chain(self.evidence.clean_replays.iter().map(|it| &it.build));
        builds
            .rfind(|it| *it != bad && self.chance_on(target, Some(*it)) <= GOOD_BUILD_RISK)
            .cloned()
    }

    /// How many more clean replays of a reproducer show that it is fixed on a target. They also suffice to give a later
    /// finding with its symptom a new entry, because a hunt may leave no time for more.
    pub(crate) fn replays_missing(&self, reproducer: &Reproducer, target: TargetId) -> u32 {
        let (id, mut rate) = (reproducer.id(), reproducer.rate);
        let replays = self.evidence.clean_replays.iter();
        rate.runs += replays
            .filter(|it| it.target == target && it.reproducer == id)
            .count() as u32;
        match self.is_failed_start {
            true => u32::from(!self.is_fixed_on(target)),
            false => {
                rate.clean_runs_needed(RISK / self.chance_of_replays(|it| it.target == target, |it| it.rate))
            }
        }
    }

    /// The numbers of clean replays and of other clean runs since it last occurred, for the target that has the fewest.
    pub(crate) fn clean_counts(&self) -> (usize, u32) {
        let counts = |target: &TargetId| {
            let replays = self.evidence.clean_replays.iter();
            (
                replays.filter(|it| it.target == *target).count(),
                self.clean_runs(|on, _| on == *target),
            )
        };
        let fewest = self.tonight.targets.iter().map(counts).min();
        fewest.unwrap_or((self.evidence.clean_replays.len(), 0))
    }

    /// How many clean replays of its first reproducer alone show that it is fixed.
    pub(crate) fn replays_needed(&self) -> u32 {
        let rate = self
            .reproducers
            .first()
            .map(Reproducer::rate_for_fix)
            .unwrap_or_default();
        match self.is_failed_start {
            true => 1,
            false => rate.clean_runs_needed(RISK),
        }
    }
}
