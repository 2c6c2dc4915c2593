//! The tracker's part of a nightly run that is being executed.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use splitbrain_reports::assessment::{FindingKind, Gap};
use splitbrain_reports::results::{RunResults, RunVerdict};

use super::bug::Bug;
use super::event::{Event, Found};
use super::ledger::Ledger;
use super::reproducer::Reproducer;
use super::unmasking::unmasked;
use crate::bugs::Occurrence;
use crate::campaign::execution::builds::{Builds, Target};
use crate::campaign::output::formats::title;
use crate::campaign::planning::partition::Partition;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::directory::CampaignFolder;
use crate::campaign::storage::results::Night;
use crate::campaign::storage::setup::Setup;
use crate::executor::retention::{results_in, runs_below};
use crate::executor::{Batches, Finished};
use crate::exit::Exit;
use crate::failure::Result;

/// Replays and investigations may each take this share of the budget,
const BUDGET_SHARE: f64 = 0.25;
/// or this long if the campaign has none.
const UNBUDGETED: Duration = Duration::from_secs(3600);

/// Why the findings of a run belong to no build.
pub(crate) const BUILD_CHANGED: &str = "in a run during which the build changed";

/// Replays known bugs, records the findings of units, and investigates new bugs.
pub(crate) struct Tonight<'a> {
    pub(super) directory: &'a CampaignFolder,
    pub(super) plan: &'a Plan,
    pub(crate) builds: Builds,
    /// The bugs before this nightly run.
    pub(super) known: Ledger,
    /// How long the replays may take, and how long the investigations.
    pub(crate) share: Duration,
    /// The part of that which the bugs that this process has seen will need after its units.
    pub(crate) reserved: Duration,
}

impl<'a> Tonight<'a> {
    pub(crate) fn new(
        directory: &'a CampaignFolder,
        plan: &'a Plan,
        builds: Builds,
        budget: Option<Duration>,
    ) -> Result<Self> {
        let known = Setup::read(directory)?.ledger;
        if known.is_some() {
            Event::Tracking.store(directory)?;
        }
        Ok(Self {
            directory,
            plan,
            builds,
            known: known.unwrap_or_default(),
            share: budget.map_or(UNBUDGETED, |it| it.mul_f64(BUDGET_SHARE)),
            reserved: Duration::ZERO,
        })
    }

    /// The bugs after what this nightly run has observed so far.
    pub(super) fn ledger(&self) -> Result<Ledger> {
        let mut ledger = self.known.clone();
        ledger.add(&Night::of_folder(self.directory)?, &Event::all(self.directory)?);
        Ok(ledger)
    }

    /// The known bugs that a shard replays.
    pub(super) fn bugs_of(&self, partition: Partition) -> impl Iterator<Item = &Bug> {
        let bugs = (0..).zip(&self.known.bugs);
        bugs.filter(move |(at, _)| partition.has(*at)).map(|(_, bug)| bug)
    }

    /// The time that the replays of a shard have taken, also before a restart.
    pub(crate) fn time_of_replays(&self, partition: Partition) -> Result<Duration> {
        let wall_ms = |event: Event| match event {
            Event::Replayed(it) if self.bugs_of(partition).any(|bug| bug.id == it.bug) => it.wall_ms,
            _ => 0,
        };
        Ok(Duration::from_millis(
            Event::all(self.directory)?.into_iter().map(wall_ms).sum(),
        ))
    }

    /// Records the limits and the bugs of a unit that has ended with these results.
    pub(crate) fn add_unit(&mut self, unit: &Unit, results: &RunResults) -> Result<()> {
        if unit.mutant.is_some() {
            return Ok(());
        }
        let limits = match unit.is_search {
            true => results.assessment.limits.clone(),
            false => results.assessment.relevant_limits().cloned().collect(),
        };
        for limit in limits {
            let system = unit.system.clone();
            Event::Limit { system, limit }.store(self.directory)?;
        }
        if results.assessment.findings.is_empty() {
            return Ok(());
        }
        for error in &results.assessment.errors {
            Event::Error(format!("{}: {error}", title(unit))).store(self.directory)?;
        }
        if let Some(gap) = hidden_gap(results) {
            let (unit, detail) = (unit.id.clone(), gap.detail.clone());
            Event::Gap { unit, detail }.store(self.directory)?;
        }
        match unit.is_search {
            true => self.add_hunt(unit),
            false => self.add_run(unit, results, &self.directory.store(unit).join("latest")),
        }
    }

    /// Records the findings of a hunt that gets no record, with its results if it printed any.
    pub(crate) fn add_unfinished_hunt(&mut self, unit: &Unit, results: Option<&RunResults>) -> Result<()> {
        let store = self.directory.store(unit);
        let findings = results.into_iter().flat_map(|it| &it.assessment.findings);
        for finding in findings.filter(|it| !it.confirmed) {
            self.add_unconfirmed(finding.sentence(), finding.run.as_deref().unwrap_or(&store))?;
        }
        for run in runs_below(&store) {
            if let Some(results) =
                results_in(&run).filter(|it| it.interrupted && it.verdict == RunVerdict::HarnessError)
            {
                self.add_doubtful("in an interrupted run", &results, &run)?;
            }
        }
        self.add_hunt(unit)
    }

    /// A hunt keeps a run for each of its findings. A signal may have ended the nodes of its last runs.
    fn add_hunt(&mut self, unit: &Unit) -> Result<()> {
        for run in runs_below(&self.directory.store(unit)) {
            if let Some(results) =
                results_in(&run).filter(|it| !it.interrupted || it.verdict == RunVerdict::Violation)
            {
                self.add_run(unit, &results, &run)?;
            }
        }
        Ok(())
    }

    fn add_run(&mut self, unit: &Unit, results: &RunResults, run: &Path) -> Result<()> {
        let (occurrences, target) = (Occurrence::all(results), Target::of(unit));
        if occurrences.is_empty() {
            return Ok(());
        }
        let mut reproducer = match unit.is_search {
            true => Reproducer::of_run(run, &target)?,
            false => Reproducer::of_unit(unit),
        };
        // A run without a time limit lasts as long as the system's failovers need.
        reproducer.load_ms = reproducer.load_ms.max((results.load_seconds * 1e3) as u64);
        self.store(Found {
            system: unit.product().to_owned(),
            unit: Some(unit.id.clone()),
            run: self.relative(run),
            occurrences,
            reproducer,
        })
    }

    /// Records what a run that is not a unit showed, apart from the occurrences that are `expected`.
    pub(super) fn add_extra_run(
        &mut self,
        (system, target): (&str, &Target),
        results: &RunResults,
        run: &Path,
        expected: impl Fn(&Occurrence) -> bool,
    ) -> Result<()> {
        let assessment = &results.assessment;
        if results.interrupted && results.verdict == RunVerdict::HarnessError {
            return self.add_doubtful("in an interrupted run", results, run);
        }
        for finding in assessment.findings.iter().filter(|it| !it.confirmed) {
            self.add_unconfirmed(finding.sentence(), run)?;
        }
        for warning in &assessment.warnings {
            self.add_warning(&warning.name, warning.detail.clone(), run)?;
        }
        // The reproducer may no longer fit the system, and a shrunk test may be impossible. The units show real errors.
        for error in &assessment.errors {
            self.add_warning(
                "error",
                format!("a repetition of a bug's test ended with an error: {error}"),
                run,
            )?;
        }
        let mut occurrences = Occurrence::all(results);
        occurrences.retain(|it| !expected(it));
        if occurrences.is_empty() {
            return Ok(());
        }
        self.store(Found {
            system: system.to_owned(),
            unit: None,
            run: self.relative(run),
            occurrences,
            reproducer: Reproducer::of_run(run, target)?,
        })
    }

    /// Records a finding that no unit's result has, and that is not known to be a bug.
    fn add_unconfirmed(&self, summary: String, run: &Path) -> Result<()> {
        let run = self.relative(run).unwrap_or_default();
        Event::Unconfirmed { summary, run }.store(self.directory)
    }

    /// Records the findings of a run that does not count, as unconfirmed.
    pub(crate) fn add_doubtful(&self, why: &str, results: &RunResults, run: &Path) -> Result<()> {
        let mut findings = results.assessment.findings.iter();
        findings.try_for_each(|it| self.add_unconfirmed(format!("{why}: {}", it.summary), run))
    }

    pub(super) fn add_warning(&self, name: &str, summary: String, run: &Path) -> Result<()> {
        let (name, run) = (name.to_owned(), self.relative(run).unwrap_or_default());
        Event::Warning { name, summary, run }.store(self.directory)
    }

    fn store(&mut self, found: Found) -> Result<()> {
        let build = self.builds.of(&found.reproducer.target);
        let bugs = self.known.bugs.iter();
        let known = bugs.filter(|bug| bug.system == found.system && bug.is_open() && bug.is_investigated);
        let bug_of = |it: &Occurrence| known.clone().find(|bug| bug.identity.explains(it, &build));
        let needed = match found
            .occurrences
            .iter()
            .map(bug_of)
            .collect::<Option<Vec<&Bug>>>()
        {
            None => self.share,
            Some(bugs) => {
                let tests = found.unit.iter().flat_map(|_| unmasked(&found.reproducer, &bugs));
                tests.map(|it| it.wall_time()).sum()
            }
        };
        self.reserved = self.share.min(self.reserved + needed);
        Event::Found(found).store(self.directory)
    }

    /// A path below the nightly run's directory, relative to that.
    pub(super) fn relative(&self, path: &Path) -> Option<PathBuf> {
        let night = self.directory.path().canonicalize().ok()?;
        Some(path.canonicalize().ok()?.strip_prefix(night).ok()?.to_owned())
    }

    /// Executes a child that tests `target`. Its results count only if the build is still the same afterward.
    pub(super) fn execute(
        &self,
        executor: &mut Batches,
        command: Command,
        target: &Target,
    ) -> Result<Finished> {
        self.directory.check_room()?;
        let child = executor.run(command)?;
        if let Err(failure) = self.builds.verify(target, self.plan) {
            if let Some(run) = child.stored() {
                self.add_doubtful(BUILD_CHANGED, &run.results, &run.directory)?;
            }
            return Err(failure);
        }
        Ok(child)
    }

    /// The command of one run of a reproducer, for the bug with this ID.
    pub(super) fn command(&self, reproducer: &Reproducer, target: &Target, bug: &str) -> Result<Command> {
        let mut command = reproducer.command(target, &self.store_of(bug))?;
        command
            .arg(format!("--name={}", self.plan.header.campaign))
            .args(self.builds.label_option());
        Ok(command)
    }

    /// The store for the runs that concern one bug.
    pub(super) fn store_of(&self, bug: &str) -> PathBuf {
        self.directory.path().join("bugs").join(bug)
    }

    /// Where the lock for a bug lies, behind those of the units.
    pub(super) fn lock_place(&self, bug: &str) -> usize {
        self.plan.units.len() + usize::from_str_radix(bug.get(..7).unwrap_or_default(), 16).unwrap_or(0)
    }
}

/// The first gap of a run whose findings hide that it tested too little. A crash, a violation or lost service explains
/// the gaps of its run, unless no request succeeded. A run of test commands alone sends none.
pub(super) fn hidden_gap(results: &RunResults) -> Option<&Gap> {
    let is_explained = results
        .assessment
        .confirmed()
        .any(|it| it.kind != FindingKind::Assertion);
    let has_served = results.ops.ok > 0 || results.ops.total == 0 && results.load_seconds > 0.0;
    let is_hidden = results.verdict > RunVerdict::Unknown && !(is_explained && has_served);
    results.assessment.gaps.first().filter(|_| is_hidden)
}

/// The exit code of the signal that interrupted a phase, if one did.
pub(super) type Interruption = Option<Exit>;
