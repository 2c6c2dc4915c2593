//! The input data of a campaign's page. The caller computes all verdicts.

use std::collections::BTreeMap;

use crate::results::RunVerdict;

/// One nightly run of a campaign, with the earlier ones.
#[derive(Clone, Debug, PartialEq)]
pub struct Campaign {
    /// Its name.
    pub name: String,
    /// The reported subset of the units, if it is not all of them: `slice:2/5`.
    pub part: Option<String>,
    /// The version of the harness.
    pub version: String,
    /// The hash of the nightly run's plan.
    pub plan: String,
    /// The verdict of the nightly run.
    pub verdict: RunVerdict,
    /// The reason for the verdict, and the new findings.
    pub reason: String,
    /// Other reasons why the nightly run cannot pass, one sentence each.
    pub doubts: Vec<String>,
    /// The command that prints this report in a terminal.
    pub command: String,
    /// The nightly runs, oldest first. The last one is the subject of the report.
    pub nights: Vec<Night>,
    /// The observed failures, most important first.
    pub failures: Vec<Failure>,
}

/// One nightly run.
#[derive(Clone, Debug, PartialEq)]
pub struct Night {
    /// Its date, which is also its sort key.
    pub name: String,
    /// Its verdict.
    pub verdict: RunVerdict,
    /// Every unit that was planned, in the plan's order.
    pub units: Vec<Unit>,
}

/// The result of a unit or of one of its read modes, in ascending order of severity. A group shows its
/// maximum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    /// Every claim held, with evidence.
    Pass,
    /// There is no result.
    NotRun,
    /// There is no verdict.
    Unknown,
    /// The harness or the host failed.
    HarnessError,
    /// A claim was violated.
    Violation,
}

/// The faults of a run that has none.
pub const NO_FAULTS: &str = "no faults";

/// One planned run, hunt or compared system, or one run of these.
#[derive(Clone, Debug, PartialEq)]
pub struct Unit {
    /// Its id.
    pub id: String,
    /// The system or mutant: `raft/commit-older-term`.
    pub subject: String,
    /// Whether it is a mutant, which is expected to cause violations.
    pub planted: bool,
    /// The workload.
    pub workload: String,
    /// The faults: `partition+kill targeted`.
    pub faults: String,
    /// The cluster size and duration: `5 nodes, 30s`.
    pub shape: String,
    /// The seed.
    pub seed: u64,
    /// The result of the run.
    pub state: State,
    /// The result of each read mode.
    pub modes: Vec<(String, State)>,
    /// By read mode, the number of stale reads.
    pub stale_reads: BTreeMap<String, u64>,
    /// The reason for the result. Empty if the unit was not run.
    pub reason: String,
    /// The time from cluster start to the completion of the op that exposes the violation, in milliseconds.
    pub detected_ms: Option<u64>,
    /// How long checking took, milliseconds; none where nothing was checked.
    pub check_ms: Option<u64>,
    /// How long it took from start to end, milliseconds.
    pub wall_ms: Option<u64>,
    /// The ids of the failures that it showed.
    pub failures: Vec<String>,
    /// The command that repeats the run.
    pub command: String,
    /// The stored artifacts of the run.
    pub kept: Kept,
    /// Whether it is a hunt.
    pub is_hunt: bool,
    /// The runs of a hunt or a comparison.
    pub runs: Vec<Unit>,
}

impl Night {
    /// Its runs. A hunt or a comparison stands for its own, and is also listed if none of them has its result.
    pub(crate) fn runs(&self) -> impl Iterator<Item = &Unit> {
        self.units.iter().flat_map(|unit| {
            let is_shown = unit.runs.iter().any(|run| run.state >= unit.state);
            (!is_shown).then_some(unit).into_iter().chain(&unit.runs)
        })
    }
}

/// The stored artifacts of a run that the page can link to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kept {
    /// The path of its report, relative to the campaign's page.
    Page(String),
    /// The run passed, and its report was removed to save space.
    Smaller,
    /// The run was not found in this store.
    Nothing,
}

/// A failure signature and its occurrences.
#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    /// The signature's id.
    pub id: String,
    /// The system or mutant.
    pub subject: String,
    /// Whether it is a mutant.
    pub planted: bool,
    /// The read mode, or several that were checked together.
    pub read_mode: String,
    /// The violated model and the anomaly, as a phrase.
    pub headline: String,
    /// The shapes of the smallest histories that showed it, the most frequent first.
    pub shapes: Vec<Shape>,
    /// Its state in the reported nightly run.
    pub state: FailureState,
    /// The first nightly run in which it occurred.
    pub first_seen: String,
    /// The last nightly run in which it occurred.
    pub last_seen: String,
    /// How many runs showed it.
    pub count: u64,
    /// The number of those runs in the reported nightly run.
    pub tonight: u64,
    /// The failure rate, as a percentage of the runs that could have shown it.
    pub per_hundred_runs: f64,
    /// The command that repeats a run that showed it.
    pub command: String,
    /// The stored artifacts of that run.
    pub kept: Kept,
    /// The place of the failure in its report.
    pub anchor: Option<String>,
}

/// A shape in which a failure was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shape {
    /// `write a > write b > read a`.
    pub text: String,
    /// The number of runs with this shape.
    pub count: u64,
    /// Whether this is a new shape of a failure that was known before the reported nightly run.
    pub is_new: bool,
}

/// The state of a failure in the reported nightly run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureState {
    /// Seen for the first time.
    New,
    /// Seen again after several nightly runs without it.
    Regressed,
    /// Seen as before.
    Ongoing,
    /// Not seen in this many nightly runs that could have shown it.
    Quiet(u64),
    /// Seen, with no other nightly run to compare with.
    Alone,
}

impl State {
    /// All states, least severe first.
    pub const ALL: [Self; 5] = [
        Self::Pass,
        Self::NotRun,
        Self::Unknown,
        Self::HarnessError,
        Self::Violation,
    ];

    /// Its index in [`Self::ALL`].
    pub(crate) fn place(self) -> usize {
        self as usize
    }
}

impl From<RunVerdict> for State {
    fn from(verdict: RunVerdict) -> Self {
        match verdict {
            RunVerdict::Pass => Self::Pass,
            RunVerdict::Unknown => Self::Unknown,
            RunVerdict::HarnessError => Self::HarnessError,
            RunVerdict::Violation => Self::Violation,
        }
    }
}
