//! A test that shows a bug. It is stored in the database, so it does not depend on any run directory.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assessment::{ClosedBy, Gap};
use splitbrain_reports::migrate;
use splitbrain_reports::results::RunResults;
use splitbrain_runner::config::registry::Registry;

use crate::assess::names::FAULTS_REACHED_SYSTEM;
use crate::bugs::FailureRate;
use crate::campaign::execution::builds::Target;
use crate::campaign::planning::plan::{Unit, sha256};
use crate::config::options::Options;
use crate::config::plan::Plan;
use crate::failure::{Failure, Result};
use crate::rerun;
use crate::shrink::Setup;
use crate::store::RunDirectory;
use crate::units::Span;

/// What a run takes beyond its load, roughly.
const OVERHEAD: Duration = Duration::from_secs(3);

/// How far a test is extended when its triggers are removed.
const CONTROL_MS_MAX: u64 = 10_000;

const TIME_LIMIT: &str = "--time-limit=";
const FAULT_OPTIONS: [&str; 4] = ["--nemesis=", "--fault-", "--timing=", "--writes-avoid-faults="];

/// The options of `run` and the fault schedule of a test, with its record of failing.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Reproducer {
    /// The target that it was found with.
    pub(crate) target: Target,
    /// The other options.
    pub(crate) arguments: Vec<String>,
    /// The text of its schedule file, unless the seed determines its faults.
    pub(crate) schedule: Option<String>,
    pub(crate) load_ms: u64,
    pub(crate) rate: FailureRate,
    /// The least evidence with which it has shown the bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    baseline: Option<Baseline>,
    /// The options that were defaults when it was stored, and no longer are. They are not part of its ID.
    pub(crate) defaults: Vec<String>,
    /// Always true. Without it, `migrate` gives a short test the fixed times that it had when it was stored.
    has_short_episodes: bool,
}

/// A short test seldom has all the evidence for a pass, although it shows its bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Baseline {
    gaps: BTreeSet<String>,
    /// The number of requests that succeeded.
    ok: u64,
}

impl Reproducer {
    /// Records the evidence of a run that showed the bug.
    pub(crate) fn add_failure(&mut self, results: &RunResults) {
        // Its waits for failovers and triggers are known only now.
        self.load_ms = self.load_ms.max((results.load_seconds * 1e3) as u64);
        let (gaps, ok) = (BTreeSet::new(), results.ops.ok);
        let baseline = self.baseline.get_or_insert(Baseline { gaps, ok });
        let gaps = results.assessment.gaps.iter().filter(|it| is_of_length(it));
        baseline.gaps.extend(gaps.map(|it| it.name.clone()));
        baseline.ok = baseline.ok.min(ok);
    }

    /// Removes and returns the gaps with which it has shown the bug, unless the run served far fewer requests.
    pub(crate) fn excuse_gaps(&self, results: &mut RunResults) -> Vec<Gap> {
        let baseline = self.baseline.as_ref().filter(|it| 2 * results.ops.ok > it.ok);
        let is_excused = |gap: &mut Gap| baseline.is_some_and(|it| it.gaps.contains(&gap.name));
        results.assessment.gaps.extract_if(.., is_excused).collect()
    }

    /// The test of a unit that is not a hunt.
    pub(crate) fn of_unit(unit: &Unit) -> Self {
        let (target, arguments) = Target::split(&unit.arguments);
        Self {
            target,
            arguments,
            schedule: None,
            load_ms: unit.time_limit.as_millis(),
            baseline: None,
            defaults: Vec::new(),
            has_short_episodes: true,
            rate: FailureRate::default(),
        }
    }

    /// The test of a stored run. The run may name a copy of the system file, so the caller knows the `target` better.
    pub(crate) fn of_run(directory: &Path, target: &Target, registry: &Registry) -> Result<Self> {
        let test = splitbrain_runner::read_plan(&RunDirectory::open(directory)?, registry)?;
        Ok(Self::of_test(&test, target))
    }

    pub(crate) fn of_test(test: &Plan, target: &Target) -> Self {
        Self::of_setup(
            test.options.clone(),
            &Setup::new(test, test.faults.schedule.clone()),
            target,
        )
    }

    /// The test of a smaller run, which has its faults in a schedule file.
    pub(crate) fn of_trial(setup: &Setup, target: &Target) -> Self {
        Self::of_setup(setup.options(Some(PathBuf::new())), setup, target)
    }

    fn of_setup(mut options: Options, setup: &Setup, target: &Target) -> Self {
        let has_schedule = options.schedule.take().is_some();
        (options.store, options.name) = (None, None);
        // Another known bug could end each replay early. A repeated schedule would take too long without that.
        let stops = options.stop_on_violation == Some(true) && setup.is_repeated();
        let stops_by_default = !has_schedule && setup.original().is_decided_by_a_violation();
        options.stop_on_violation = (stops || stops_by_default).then_some(stops);
        Self {
            target: target.clone(),
            arguments: target.others(&options.words()),
            schedule: has_schedule.then(|| setup.schedule_text()),
            load_ms: setup.expected().as_millis() as u64,
            baseline: None,
            defaults: Vec::new(),
            has_short_episodes: true,
            rate: FailureRate::default(),
        }
    }

    /// The same test without any fault.
    pub(crate) fn without_faults(&self) -> Self {
        let mut test = self.clone();
        for words in [&mut test.arguments, &mut test.defaults] {
            words.retain(|word| !FAULT_OPTIONS.iter().any(|it| word.starts_with(it)));
        }
        if test.schedule.take().is_some() {
            // The time limit of a schedule does not include its waits for triggers.
            let limit = test.arguments.iter_mut().find(|it| it.starts_with(TIME_LIMIT));
            if let Some(word) = limit {
                let planned = word[TIME_LIMIT.len()..].parse().map_or(0, Span::as_millis);
                test.load_ms = test.load_ms.min(CONTROL_MS_MAX).max(planned);
                *word = format!("{TIME_LIMIT}{}", Span::millis(test.load_ms));
            }
        }
        (test.rate, test.baseline) = (FailureRate::default(), None);
        test
    }

    pub(crate) fn has_test_of(&self, other: &Self) -> bool {
        (&self.arguments, &self.schedule) == (&other.arguments, &other.schedule)
    }

    /// Its rate with the run that found the bug. That run alone was selected among many, and suggests no rate.
    pub(super) fn rate_for_fix(&self) -> FailureRate {
        if self.rate.runs == 0 {
            self.rate
        } else {
            self.rate.with_failure()
        }
    }

    /// Whether it has failed repeatedly, and in at least half of its runs.
    pub(crate) fn is_reliable(&self) -> bool {
        self.rate.failed >= 2 && 2 * self.rate.failed >= self.rate.runs
    }

    /// Identifies the test, whatever its target and its rate.
    pub(crate) fn id(&self) -> String {
        let arguments = Vec::from_iter(self.arguments.iter().map(|it| migrate::hashed_argument(it)));
        let text = serde_json::to_string(&(arguments, &self.schedule)).expect("they are strings");
        format!("{:.16}", sha256(text.as_bytes()))
    }

    /// How long a run of it takes, roughly.
    pub(crate) fn wall_time(&self) -> Duration {
        Duration::from_millis(self.load_ms) + OVERHEAD
    }

    /// The arguments that give it its original load and faults.
    fn options(&self) -> Vec<String> {
        [&self.arguments[..], &self.defaults].concat()
    }

    /// The options that run it against `target`, in `store`.
    pub(crate) fn run_options(&self, target: &Target, store: &Path) -> Result<Options> {
        let mut options = stored_options(&[target.arguments(), &target.others(&self.options())].concat())?;
        options.store = Some(store.to_owned());
        if let Some(schedule) = &self.schedule {
            let path = options.schedule.insert(store.join(format!("{}.toml", self.id())));
            std::fs::create_dir_all(store).map_err(|error| Failure::not_writable(store, &error))?;
            RunDirectory::write(path, schedule.as_bytes())?;
        }
        Ok(options)
    }

    /// The same as a line for a shell, unless it needs a schedule file.
    pub(crate) fn command_line(&self) -> Option<String> {
        let options = self.options();
        let words = self.target.arguments().iter().chain(&options);
        let words: Vec<String> = words.map(|word| rerun::quoted(word)).collect();
        self.schedule
            .is_none()
            .then(|| format!("{} run {}", rerun::program(), words.join(" ")))
    }
}

/// The options in the arguments of a unit or a reproducer.
pub(crate) fn stored_options(arguments: &[String]) -> Result<Options> {
    Options::from_stored(arguments).map_err(|error| {
        Failure::Input(format!(
            "a stored test has options that this version rejects; upgrade Splitbrain: {error}"
        ))
    })
}

/// Whether a longer test would close a gap. A fault without an effect is never excused.
fn is_of_length(gap: &Gap) -> bool {
    [ClosedBy::AnyRun, ClosedBy::AnySchedule].contains(&gap.closed_by()) && gap.name != FAULTS_REACHED_SYSTEM
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::synthetic;
    use crate::samples;

    #[test]
    fn only_the_gaps_of_a_failed_run_are_excused_and_only_with_a_similar_load() {
        let run = |ok, gaps: &[&str]| {
            let mut results = samples::run(&[]);
            results.ops.ok = ok;
            results.assessment.gaps = gaps.iter().map(|it| Gap::new(it, "", None)).collect();
            results
        };
        let mut test = Reproducer::of_unit(&synthetic::plan("2026-01-01", 2).units[0]);
        test.add_failure(&run(100, &["served", "history-checked"]));
        let remaining = |ok, gap| {
            let mut results = run(ok, &[gap]);
            let excused = test.excuse_gaps(&mut results);
            assert_eq!(excused.len() + results.assessment.gaps.len(), 1);
            results.assessment.gaps.len()
        };
        let cases = [
            (90, "served"),
            (40, "served"),
            (90, "failover"),
            (90, "history-checked"),
        ];
        assert_eq!(cases.map(|(ok, gap)| remaining(ok, gap)), [0, 1, 1, 1]);
    }

    #[test]
    fn a_stored_reproducer_keeps_its_id_its_load_and_its_faults() {
        let arguments = ["--workload=register", "--nemesis=kill", "--claim=legal"];
        let stored = serde_json::json!({"found": {"reproducer": {
            "target": ["--system=raft"], "arguments": arguments, "schedule": null, "load-ms": 30_000,
            "rate": FailureRate::default(),
        }}});
        let test = Reproducer::deserialize(&migrate::event(stored).unwrap()["found"]["reproducer"]).unwrap();
        assert_eq!(
            test.options()[2..],
            [
                "--consistency=legal",
                "--key-distribution=hot-and-cold",
                "--timing=scheduled"
            ]
        );
        assert_eq!(
            test.without_faults().defaults,
            ["--key-distribution=hot-and-cold"]
        );
        let hashed = serde_json::to_vec(&(arguments, ())).unwrap();
        assert_eq!(test.id(), sha256(&hashed)[..16]);
    }
}
