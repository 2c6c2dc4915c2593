//! One bug and its attributes.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_reports::build::Build;

use super::evidence::Evidence;
use super::reproducer::Reproducer;
use super::signature_history::QUIET_NIGHTS_MIN;
use super::targets::TargetId;
use crate::bugs::{Checks, Faults, Identity, Occurrence, Replay, Symptom};
use crate::campaign::planning::plan::sha256;

/// How many reproducers a bug keeps.
const REPRODUCERS_MAX: usize = 4;
/// A bug that cannot be shrunk or reproduced is investigated only this often.
const INVESTIGATIONS_MAX: u32 = 3;

/// The state of a bug after a nightly run. Lists show them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum State {
    New,
    /// It was fixed or closed before this nightly run, and is back.
    Regressed,
    Open,
    Fixed,
    /// The user has closed it, or it is [quiet](Bug::is_quiet).
    Closed,
}

/// The directory of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredRun {
    pub(crate) night: String,
    /// Relative to the directory of that nightly run.
    pub(crate) path: PathBuf,
}

/// A bug of one system. Planned directories store it, so a new field needs a default.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Bug {
    pub(crate) id: String,
    /// The IDs of its duplicates, and the others under which it was reported.
    #[serde(default)]
    pub(crate) other_ids: BTreeSet<String>,
    pub(crate) state: State,
    pub(crate) system: String,
    #[serde(flatten)]
    pub(crate) identity: Identity,
    /// The bugs that the user has marked as its duplicates.
    #[serde(default)]
    duplicates: Vec<Identity>,
    /// The finding of its latest failed replay, or else of the run with which it appeared or returned.
    pub(crate) summary: String,
    /// The published bugs that this finding fits.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) notes: Vec<String>,
    /// The faults that provoke it. It is empty if the bug occurs without any.
    pub(crate) faults: Faults,
    /// Whether a smaller test has confirmed them. Otherwise they are suspects.
    pub(crate) is_shrunk: bool,
    /// The sets of faults that are known to suffice for it.
    #[serde(default)]
    sufficient: BTreeSet<Faults>,
    /// Every fault that has preceded it in some run.
    #[serde(default)]
    pub(super) preceding: Faults,
    /// Whether it has only ever prevented the start of the cluster.
    #[serde(default)]
    pub(crate) is_failed_start: bool,

    pub(crate) first_seen: String,
    pub(crate) last_seen: String,
    /// The nightly run on which it was last new, or failed a test that had passed.
    pub(crate) changed: String,
    /// The nightly run on which it last regressed or spread. An earlier acknowledgement does not cover that.
    #[serde(default)]
    pub(crate) worsened: Option<String>,
    /// The nightly run on which it was last fixed or closed.
    pub(crate) fixed_on: Option<String>,
    /// The build with which it appeared or returned.
    pub(crate) first_bad_build: Build,
    /// The latest build before that one with enough clean runs.
    pub(crate) last_good_build: Option<Build>,
    /// The number of runs that showed it.
    pub(crate) runs: u64,
    pub(crate) example: Option<StoredRun>,
    /// The text that selects it among the bugs of its example.
    #[serde(default)]
    pub(crate) selector: String,
    /// The most reliable first.
    pub(crate) reproducers: Vec<Reproducer>,
    /// The nightly run of its last replay.
    pub(crate) last_replayed: String,
    #[serde(default)]
    pub(crate) investigations: u32,

    /// The targets that have shown it.
    pub(super) targets: BTreeSet<TargetId>,
    /// The tests in which it occurred.
    pub(super) tests: BTreeSet<String>,
    #[serde(flatten)]
    pub(super) evidence: Evidence,
    /// For a bug that cannot be replayed, on how many consecutive nightly runs its tests passed.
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
    /// The tests, targets and anomalies to which it has spread.
    pub(crate) spread: BTreeSet<String>,
    /// Why a run with its symptom may have shown another defect. Its known issue does not cover that run.
    pub(crate) doubts: BTreeSet<String>,
    /// The targets on which its symptom has recurred as another bug. More replays can still show that it has regressed.
    pub(crate) contested_targets: BTreeSet<TargetId>,
    /// The targets on which it is replayed. It is fixed when it is fixed on all of them.
    pub(crate) targets: Vec<TargetId>,
    /// Those of them whose cluster does not start, so that a replay would test nothing.
    pub(crate) unstarted_targets: BTreeSet<TargetId>,
    /// The target, the reproducer and the outcome of each replay.
    pub(crate) replays: Vec<(TargetId, String, Replay)>,
    /// Why a replay was inconclusive.
    pub(crate) problem: Option<String>,
    /// The targets whose build has it,
    pub(crate) bad_targets: BTreeSet<TargetId>,
    /// and those for which an earlier nightly run has shown that.
    pub(crate) known_bad_targets: BTreeSet<TargetId>,
    /// A run that can be investigated, and its occurrence.
    pub(crate) candidate: Option<(PathBuf, Occurrence, Reproducer)>,
}

impl Activity {
    /// Whether a tested build has the bug.
    pub(crate) fn is_present(&self) -> bool {
        !self.bad_targets.is_empty()
    }

    /// The number of replays with this outcome on a target.
    pub(crate) fn count(&self, target: TargetId, outcome: Replay) -> usize {
        let replays = self.replays.iter();
        replays.filter(|it| (it.0, it.2) == (target, outcome)).count()
    }

    /// Whether it was replayed, with a conclusive result for each target of those replays.
    pub(crate) fn is_conclusive(&self) -> bool {
        let has_result = |target| self.count(target, Replay::Failed) + self.count(target, Replay::Clean) > 0;
        !self.replays.is_empty() && self.replays.iter().all(|(target, ..)| has_result(*target))
    }
}

impl Bug {
    pub(super) fn new(id: String, system: &str, found: &Occurrence, build: &Build, night: &str) -> Self {
        Self {
            id,
            other_ids: BTreeSet::new(),
            state: State::New,
            system: system.to_owned(),
            identity: Identity::new(found, build),
            duplicates: Vec::new(),
            summary: found.summary.clone(),
            notes: found.known_bugs.clone(),
            faults: found.suspects.clone(),
            is_shrunk: false,
            sufficient: BTreeSet::new(),
            preceding: Faults::new(),
            is_failed_start: found.is_failed_start,
            first_seen: night.to_owned(),
            last_seen: night.to_owned(),
            changed: night.to_owned(),
            worsened: None,
            fixed_on: None,
            first_bad_build: build.clone(),
            last_good_build: None,
            runs: 0,
            example: None,
            selector: String::new(),
            reproducers: Vec::new(),
            last_replayed: String::new(),
            investigations: 0,
            targets: BTreeSet::new(),
            tests: BTreeSet::new(),
            evidence: Evidence::default(),
            quiet_nights: 0,
            tonight: Activity::default(),
        }
    }

    pub(super) fn id_of(text: &str) -> String {
        format!("{:.8}", sha256(text.as_bytes()))
    }

    /// The ID of a bug with this symptom. Stored IDs fix the hashed form, which ends with an empty list.
    pub(super) fn id_for(system: &str, symptom: &Symptom) -> String {
        Self::id_of(&serde_json::to_string(&(system, symptom, Faults::new())).expect("it is plain data"))
    }

    /// Whether it could not be replayed, and was closed because its tests passed in several nightly runs.
    pub(crate) fn is_quiet(&self) -> bool {
        self.quiet_nights >= QUIET_NIGHTS_MIN
    }

    /// Counts a nightly run that could not replay it.
    pub(super) fn age(&mut self, has_passed: impl Fn(&String) -> bool) {
        if self.state == State::Open && !self.tonight.is_present() {
            self.quiet_nights += u64::from(self.tests.iter().any(has_passed));
            if self.is_quiet() {
                self.state = State::Closed;
            }
        }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.state <= State::Open
    }

    /// Its own identity, and those of its duplicates.
    pub(crate) fn identities(&self) -> impl Iterator<Item = &Identity> {
        [&self.identity].into_iter().chain(&self.duplicates)
    }

    /// Whether an occurrence on this build has one of its symptoms.
    pub(crate) fn has_symptom(&self, found: &Occurrence, build: &Build) -> bool {
        self.identities().any(|it| it.is(found, build))
    }

    /// Whether a run without findings could have shown it.
    pub(super) fn could_show_in(&self, run: &Checks) -> bool {
        let faults = if self.is_shrunk {
            &self.faults
        } else {
            &self.preceding
        };
        run.cover(&self.identity.symptom) && (self.faults.is_empty() || !faults.is_disjoint(&run.faults))
    }

    /// Whether a target that showed it was removed, so that it is replayed on the others.
    pub(crate) fn has_lost_target(&self) -> bool {
        let replayed = &self.tonight.targets;
        !replayed.is_empty() && self.targets.iter().any(|it| !replayed.contains(it))
    }

    /// Whether it still needs a reproducer that fails reliably. Every test reproduces a failed start.
    pub(crate) fn needs_reproducer(&self) -> bool {
        !self.is_failed_start
            && self.investigations < INVESTIGATIONS_MAX
            && !self.reproducers.iter().any(Reproducer::is_reliable)
    }

    /// Whether it needs that, or its faults are only suspects.
    pub(crate) fn needs_investigation(&self) -> bool {
        self.needs_reproducer() || self.investigations < INVESTIGATIONS_MAX && !self.is_shrunk
    }

    /// Whether an occurrence lacks the faults that this bug needs, as far as those are known.
    pub(super) fn lacks_faults(&self, found: &Occurrence) -> bool {
        match self.sufficient.is_empty() {
            true => !self.faults.is_empty() && self.preceding.is_disjoint(&found.preceding) && self.runs > 0,
            false => !self.sufficient.iter().any(|it| it.is_subset(&found.preceding)),
        }
    }

    /// Adds an occurrence, and the faults that it `needs` if a smaller test has shown them.
    pub(super) fn add(&mut self, found: &Occurrence, needs: Option<&Faults>, build: &Build) {
        let is_duplicate = self.duplicates.iter().any(|it| it.is(found, build));
        if !is_duplicate {
            self.identity.add(found, build);
        }
        self.is_failed_start &= found.is_failed_start;
        self.preceding.extend(found.preceding.iter().cloned());
        let needs = needs.or(Some(&found.preceding).filter(|it| it.is_empty()));
        let is_another_way = !self.sufficient.is_empty() && self.lacks_faults(found);
        self.sufficient
            .extend(needs.or(is_another_way.then_some(&found.suspects)).cloned());
        match needs {
            // Another anomaly may have a second cause, with other faults.
            _ if !is_duplicate && !self.identity.symptom.matches(&found.symptom) => {}
            Some(needs) if needs.is_empty() || !self.is_shrunk => {
                (self.faults, self.is_shrunk) = (needs.clone(), true);
            }
            _ if self.faults.is_empty() => {}
            Some(needs) => self.faults.extend(needs.iter().cloned()),
            None if self.faults.is_disjoint(&found.preceding) => {
                self.faults.extend(found.suspects.iter().cloned());
            }
            None => {}
        }
    }

    pub(super) fn count_run(&mut self) {
        (self.runs, self.tonight.runs) = (self.runs + 1, self.tonight.runs + 1);
    }

    /// Records that the build of a target in this nightly run has the bug.
    pub(super) fn confirm(&mut self, target: TargetId, build: &Build, night: &str) {
        if !self.is_open() {
            self.last_good_build = self.last_fixed_build(target, build);
            (self.state, self.first_bad_build, self.example) = (State::Regressed, build.clone(), None);
            self.investigations = self.investigations.min(1);
            night.clone_into(&mut self.changed);
            self.add_bad_build(target, build, true);
        } else {
            let was_fixed = self.is_fixed_on(target);
            if was_fixed {
                self.spread_to("a build on which it seemed to be fixed".to_owned(), night);
            } else if !self.targets.contains(&target) && !self.tonight.known_bad_targets.contains(&target) {
                self.spread_to("another target".to_owned(), night);
            }
            self.add_bad_build(target, build, was_fixed);
        }
        self.targets.insert(target);
        self.tonight.bad_targets.insert(target);
        self.quiet_nights = 0;
    }

    /// Records that an open bug shows where it did not before. That may be a second bug with its symptom.
    pub(super) fn spread_to(&mut self, place: String, night: &str) {
        if self.state == State::Open {
            self.tonight.spread.insert(place);
            night.clone_into(&mut self.changed);
        }
    }

    /// Adds reproducers, or their runs if they are known.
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
        // Among reliable ones, the smaller and newer come first.
        let rank = |it: &Reproducer| if it.is_reliable() { 1.0 } else { it.rate.expected() };
        new.sort_by(|one, other| rank(other).total_cmp(&rank(one)));
        new.truncate(REPRODUCERS_MAX);
        self.reproducers = new;
    }

    /// Keeps a test whose failure rate is not measured.
    pub(super) fn add_fallback(&mut self, test: &Reproducer) {
        let is_known = self.reproducers.iter().any(|it| it.id() == test.id());
        if !is_known && !test.arguments.is_empty() && self.reproducers.len() < REPRODUCERS_MAX {
            self.reproducers.push(test.clone());
        }
    }

    /// Closes it at the user's request. It regresses if a run shows it again.
    pub(super) fn close(&mut self, night: &str) {
        (self.state, self.fixed_on) = (State::Closed, Some(night.to_owned()));
        (self.evidence, self.quiet_nights) = (Evidence::default(), 0);
    }

    /// Takes over a bug that the user has marked as its duplicate.
    pub(super) fn absorb(&mut self, other: Self) {
        if other.is_open() {
            // The clean runs of one say nothing about the other.
            self.state = self.state.min(State::Open);
            self.evidence.restart(other.evidence);
            self.reproducers.splice(0..0, other.reproducers);
            self.reproducers.truncate(REPRODUCERS_MAX);
        }
        self.other_ids
            .extend(other.other_ids.into_iter().chain([other.id]));
        self.duplicates
            .extend(other.duplicates.into_iter().chain([other.identity]));
        self.preceding.extend(other.preceding);
        self.sufficient.extend(other.sufficient);
        self.targets.extend(other.targets);
        self.tests.extend(other.tests);
        self.runs += other.runs;
        self.last_seen = other.last_seen.max(std::mem::take(&mut self.last_seen));
        self.tonight.runs += other.tonight.runs;
        self.tonight.units.extend(other.tonight.units);
        self.tonight.bad_targets.extend(other.tonight.bad_targets);
    }
}
