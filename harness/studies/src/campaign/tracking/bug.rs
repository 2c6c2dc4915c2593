//! One bug, and the evidence for its state.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use super::read_modes::ReadModes;
use super::reproducer::Reproducer;
use super::targets::TargetId;
use crate::bugs::{Faults, Identity, Occurrence, Replay};
use crate::campaign::planning::plan::sha256;

/// A bug is fixed when its clean replays would happen with at most this probability if it were still there.
const FIXED_RISK: f64 = 0.01;
/// How many reproducers a bug keeps.
const REPRODUCERS_MAX: usize = 4;

/// The state of a bug after a nightly run. Lists show them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum State {
    New,
    /// It was fixed before this nightly run, and is back.
    Regressed,
    Open,
    Fixed,
    /// An earlier release found it and then no longer saw it. Those recorded no builds, so it cannot be called fixed.
    Quiet,
}

/// The directory of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredRun {
    pub(crate) night: String,
    /// Relative to the directory of that nightly run.
    pub(crate) path: PathBuf,
}

/// A replay that did not fail, on a build that is not known to have the bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct CleanReplay {
    target: TargetId,
    reproducer: String,
    build: Build,
}

/// A bug of one system.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bug {
    pub(crate) id: String,
    pub(crate) state: State,
    pub(crate) system: String,
    #[serde(flatten)]
    pub(crate) identity: Identity,
    /// The finding of its first run.
    pub(crate) summary: String,

    pub(crate) first_seen: String,
    pub(crate) last_seen: String,
    /// The nightly run on which it was last new or regressed, or spread to a test that had passed.
    pub(crate) changed: String,
    /// The nightly run on which it was last fixed.
    pub(crate) fixed_on: Option<String>,
    /// The build before the one with which it appeared or returned.
    pub(crate) last_good_build: Option<Build>,
    /// The build before its first one, if no test of it has passed. It may have the bug too.
    #[serde(default)]
    pub(crate) previous_build: Option<Build>,
    /// The number of runs that showed it.
    pub(crate) runs: u64,
    pub(crate) example: Option<StoredRun>,
    /// The text that selects it among the bugs of its example.
    #[serde(default)]
    pub(crate) selector: String,
    pub(crate) reproducers: Vec<Reproducer>,
    /// The nightly run of its last replay.
    pub(super) last_replayed: String,
    /// Whether it was investigated since it appeared or returned.
    pub(super) is_investigated: bool,

    /// The targets that have shown it.
    pub(super) targets: BTreeSet<TargetId>,
    /// The tests in which it occurred.
    pub(super) tests: BTreeSet<String>,
    #[serde(default)]
    pub(super) read_modes: ReadModes,

    /// Each build that has shown it, and on which targets. Other settings of that build need not have it.
    bad_builds: Vec<(Build, BTreeSet<TargetId>)>,
    clean_replays: Vec<CleanReplay>,
    /// For a bug of an earlier release, on how many consecutive nightly runs its tests passed.
    pub(super) quiet_nights: u64,
    #[serde(skip)]
    pub(crate) tonight: Activity,
}

/// What happened to a bug in the latest nightly run.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Activity {
    /// The number of runs that showed it.
    pub(crate) runs: u64,
    /// The units among them.
    pub(crate) units: BTreeSet<String>,
    /// The tests to which it has spread, and the read modes to which it has returned.
    pub(crate) newly_failing: BTreeSet<String>,
    /// The targets on which it is replayed. It is fixed when it is fixed on all of them.
    pub(super) targets: Vec<TargetId>,
    /// The target, the reproducer and the outcome of each replay.
    pub(super) replays: Vec<(TargetId, String, Replay)>,
    /// Why a replay was inconclusive.
    pub(crate) problem: Option<String>,
    /// Whether a tested build is known to have it,
    pub(crate) is_build_bad: bool,
    /// and the targets with such a build.
    pub(super) bad_targets: BTreeSet<TargetId>,
    /// A run that can be investigated, and its occurrence.
    pub(super) candidate: Option<(PathBuf, Occurrence, Reproducer)>,
}

impl Activity {
    /// Whether it was replayed, with a conclusive result for each target of those replays.
    pub(crate) fn is_conclusive(&self) -> bool {
        let has_result = |target: TargetId| {
            let mut replays = self.replays.iter();
            replays.any(|(of, _, outcome)| *of == target && *outcome != Replay::Inconclusive)
        };
        !self.replays.is_empty() && self.replays.iter().all(|(target, ..)| has_result(*target))
    }
}

impl Bug {
    pub(super) fn new(system: &str, found: &Occurrence, faults: &Faults, build: &Build, night: &str) -> Self {
        let identity = serde_json::to_string(&(system, &found.symptom, faults)).expect("it is plain data");
        Self {
            id: Self::id_of(&identity),
            state: State::New,
            system: system.to_owned(),
            identity: Identity::new(found, build),
            summary: found.summary.clone(),
            first_seen: night.to_owned(),
            last_seen: night.to_owned(),
            changed: night.to_owned(),
            fixed_on: None,

            last_good_build: None,
            previous_build: None,
            runs: 0,
            example: None,
            selector: String::new(),
            reproducers: Vec::new(),
            last_replayed: String::new(),
            is_investigated: false,

            targets: BTreeSet::new(),
            tests: BTreeSet::new(),
            read_modes: ReadModes::default(),

            bad_builds: Vec::new(),
            clean_replays: Vec::new(),
            quiet_nights: 0,
            tonight: Activity::default(),
        }
    }

    pub(super) fn id_of(identity: &str) -> String {
        format!("{:.8}", sha256(identity.as_bytes()))
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state <= State::Open
    }

    /// Whether a target that showed it was removed, so that it is replayed on the others.
    pub(crate) fn has_lost_target(&self) -> bool {
        let replayed = &self.tonight.targets;
        !replayed.is_empty() && self.targets.iter().any(|it| !replayed.contains(it))
    }

    /// Whether its failure rate is not measured, or its faults are only suspects.
    pub(super) fn needs_investigation(&self) -> bool {
        !self.is_investigated || !self.identity.is_shrunk && !self.identity.faults.is_empty()
    }

    pub(super) fn is_in(&self, target: TargetId, build: &Build) -> bool {
        self.bad_builds
            .iter()
            .any(|(bad, targets)| bad == build && targets.contains(&target))
    }

    /// The `planned` targets whose build has shown it only on targets that no longer have that build, as when a build of
    /// the main branch becomes the stable one.
    pub(super) fn inherited_by(&self, planned: &[(TargetId, Build)]) -> BTreeSet<TargetId> {
        let has_moved = |build: &Build| {
            self.bad_builds.iter().any(|(bad, _)| bad == build)
                && !planned.iter().any(|(id, it)| it == build && self.is_in(*id, it))
        };
        planned
            .iter()
            .filter(|it| has_moved(&it.1))
            .map(|it| it.0)
            .collect()
    }

    /// Records that the build of a target in this nightly run has the bug.
    pub(super) fn confirm(&mut self, target: TargetId, build: &Build, night: &str) {
        let was_fixed = !self.is_open() || self.is_fixed_on(target);
        if !self.is_open() {
            (self.state, self.is_investigated) = (State::Regressed, false);
            night.clone_into(&mut self.changed);
            self.identity.first_bad_build = build.clone();
            let mut clean = self.clean_replays.iter().rev();
            let good = clean.find(|it| it.target == target && it.build != *build);
            self.last_good_build = good.map(|it| it.build.clone());
        } else if was_fixed {
            // Another target has kept it open.
            self.spread_to("its reproducer, on a target that was fixed".to_owned(), night);
        }
        // These replays missed the bug, unless it was fixed in between.
        for clean in std::mem::take(&mut self.clean_replays) {
            if clean.target != target {
                self.clean_replays.push(clean);
            } else if clean.build == *build || !was_fixed {
                self.count(&clean.reproducer, false);
            }
        }
        match self.bad_builds.iter().position(|(bad, _)| bad == build) {
            Some(at) => self.bad_builds[at].1.extend([target]),
            None => self.bad_builds.push((build.clone(), BTreeSet::from([target]))),
        }
        self.targets.insert(target);
        self.tonight.bad_targets.insert(target);
        (self.quiet_nights, self.tonight.is_build_bad) = (0, true);
    }

    /// Records that an open bug shows in a test that did not show it on the previous build.
    pub(super) fn spread_to(&mut self, test: String, night: &str) {
        if self.state == State::Open {
            self.tonight.newly_failing.insert(test);
            night.clone_into(&mut self.changed);
        }
    }

    /// Records a replay. A failure has been [confirmed](Self::confirm) before.
    pub(super) fn add_replay(&mut self, reproducer: &str, outcome: Replay, target: TargetId, build: &Build) {
        self.tonight
            .replays
            .push((target, reproducer.to_owned(), outcome));
        match outcome {
            Replay::Failed => self.count(reproducer, true),
            Replay::Clean if self.is_in(target, build) => self.count(reproducer, false),
            Replay::Clean => self.clean_replays.push(CleanReplay {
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

    /// Puts these reproducers before the known ones.
    pub(super) fn add_reproducers(&mut self, mut new: Vec<Reproducer>) {
        for known in std::mem::take(&mut self.reproducers) {
            match new.iter_mut().find(|it| it.id() == known.id()) {
                Some(same) => {
                    same.rate.runs += known.rate.runs;
                    same.rate.failed += known.rate.failed;
                }
                None => new.push(known),
            }
        }
        new.truncate(REPRODUCERS_MAX);
        self.reproducers = new;
    }

    /// Keeps the test of another target, which the known reproducers may not fit.
    pub(super) fn add_fallback(&mut self, test: &Reproducer) {
        let is_known = self.reproducers.iter().any(|it| it.id() == test.id());
        if !is_known && !test.arguments.is_empty() && self.reproducers.len() < REPRODUCERS_MAX {
            self.reproducers.push(test.clone());
        }
    }

    /// The number of clean replays on other builds since it last failed, for the target that has the fewest.
    pub(crate) fn clean_replays(&self) -> usize {
        let count = |target: &TargetId| {
            self.clean_replays
                .iter()
                .filter(|it| it.target == *target)
                .count()
        };
        let fewest = self.tonight.targets.iter().map(count).min();
        fewest.unwrap_or(self.clean_replays.len())
    }

    /// The accepted probability of those replays if the bug were still there. Each build is another chance to be wrong.
    fn risk(&self) -> f64 {
        FIXED_RISK / self.bad_builds.len().max(1) as f64
    }

    /// Whether a target has enough clean replays.
    pub(super) fn is_fixed_on(&self, target: TargetId) -> bool {
        let chance = |reproducer: &Reproducer| {
            let id = reproducer.id();
            let of_target = self.clean_replays.iter().filter(|it| it.target == target);
            let clean = of_target.filter(|it| it.reproducer == id).count();
            reproducer.rate.chance_of_clean(clean as u32)
        };
        self.reproducers.iter().map(chance).product::<f64>() <= self.risk()
    }

    /// How many clean replays of its first reproducer show that it is fixed.
    pub(crate) fn replays_needed(&self) -> u32 {
        let rate = self.reproducers.first().map(|it| it.rate);
        rate.unwrap_or_default().clean_runs_needed(self.risk())
    }
}
