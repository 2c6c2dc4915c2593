//! Records what the runs of a shard observe, as the events from which the state of the bugs is derived.

use std::path::{Path, PathBuf};

use splitbrain_reports::assessment::{FindingKind, Gap, Limit};
use splitbrain_reports::results::{RunResults, RunVerdict};
use splitbrain_runner::config::registry::Registry;

use super::builds::{Builds, Target};
use super::hunts::unexplained_gap;
use super::pool::Budget;
use super::run::Execution;
use crate::bugs::{Checks, Occurrence, Replay};
use crate::campaign::output::formats::title;
use crate::campaign::planning::partition::Partition;
use crate::campaign::planning::plan::{Plan, Unit};
use crate::campaign::storage::directory::CampaignDirectory;
use crate::campaign::storage::event::{CleanRuns, Event, Found};
use crate::campaign::storage::results::Night;
use crate::campaign::storage::setup::Setup;
use crate::campaign::tracking::{Bug, Ledger, Reproducer};
use crate::exit::Exit;
use crate::failure::Result;
use crate::options::Options;
use crate::store::compaction::{self, Keep};
use crate::trials::Finished;
use crate::trials::RunSummary;
use crate::trials::Trial;
use crate::trials::retention::{results_in, runs_below};

/// Why the findings of a run belong to no build.
pub(crate) const BUILD_CHANGED: &str = "in a run during which the build changed";

/// The state that all phases of a shard share.
pub(super) struct Tracker<'a> {
    pub(super) directory: &'a CampaignDirectory,
    pub(super) plan: &'a Plan,
    pub(super) builds: Builds,
    /// The bugs before this nightly run.
    pub(super) known: Ledger,
    pub(super) partition: Partition,
    keep: Keep,
    pub(super) budget: Budget,
    /// Whether this process has seen a bug that needs time for an investigation.
    pub(super) has_new_bug: bool,
}

impl<'a> Tracker<'a> {
    /// Its budget is unlimited until the caller has determined how much was spent.
    pub(super) fn new(
        directory: &'a CampaignDirectory,
        plan: &'a Plan,
        options: &Execution,
        registry: &Registry,
    ) -> Result<Self> {
        // A nightly run that is resumed keeps the format of its IDs.
        if Builds::recorded(directory)?.is_none() {
            Event::IdentityBySymptom.store(directory)?;
            Event::KnownIssuesByReproducer.store(directory)?;
        }
        let builds = Builds::record(directory, plan, options.build.as_deref(), registry)?;
        let known = Setup::read(directory)?.ledger;
        if known.is_some() {
            Event::Tracking.store(directory)?;
        }
        Ok(Self {
            directory,
            plan,
            builds,
            known: known.unwrap_or_default(),
            partition: options.partition,
            keep: options.keep,
            budget: Budget::new(None, std::time::Duration::ZERO),
            has_new_bug: false,
        })
    }

    /// The bugs after what this nightly run has observed so far.
    pub(super) fn ledger(&self) -> Result<Ledger> {
        let mut ledger = self.known.clone();
        ledger.add(&Night::of_folder(self.directory)?, &Event::all(self.directory)?);
        Ok(ledger)
    }

    /// The known bugs that this shard replays.
    pub(super) fn bugs_of_shard(&self) -> impl Iterator<Item = &Bug> {
        let bugs = (0..).zip(&self.known.bugs);
        bugs.filter(|(at, _)| self.partition.has(*at)).map(|(_, bug)| bug)
    }

    /// Records the runs of a unit that had no finding. Equal events are stored once, so the `nonce` must tell
    /// other runs apart.
    pub(super) fn add_clean_runs(&self, unit: &Unit, nonce: u64, runs: Vec<(Checks, u32)>) -> Result<()> {
        if runs.is_empty() || unit.mutant.is_some() {
            return Ok(());
        }
        let unit = unit.id.clone();
        Event::Clean(CleanRuns { unit, nonce, runs }).store(self.directory)
    }

    /// Records the runs of a hunt or a comparison.
    pub(super) fn add_runs(&self, unit: &Unit, runs: Vec<RunSummary>) -> Result<()> {
        if runs.is_empty() {
            return Ok(());
        }
        let unit = unit.id.clone();
        Event::Runs { unit, runs }.store(self.directory)
    }

    /// Records the limits and the bugs of a unit that has ended with these results.
    pub(super) fn add_unit(&mut self, unit: &Unit, results: &RunResults, registry: &Registry) -> Result<()> {
        if unit.mutant.is_some() {
            return Ok(());
        }
        let limits = match unit.is_search {
            true => results.assessment.limits.clone(),
            false => results.assessment.relevant_limits().cloned().collect(),
        };
        self.add_limits(&unit.system, limits)?;
        let is_complete = results.assessment.gaps.is_empty() && results.assessment.errors.is_empty();
        let checks = Checks::of_clean_run(results).filter(|_| is_complete && !unit.is_search);
        self.add_clean_runs(unit, unit.seed, Vec::from_iter(checks.map(|it| (it, 1))))?;
        if results.assessment.findings.is_empty() {
            return Ok(());
        }
        for error in &results.assessment.errors {
            Event::Error(format!("{}: {error}", title(unit))).store(self.directory)?;
        }
        let of_hunt = || unexplained_gap(results).filter(|_| unit.is_search);
        self.add_gap(unit, hidden_gap(results).or_else(of_hunt))?;
        match unit.is_search {
            true => self.add_hunt(unit, registry),
            false => self.add_run(
                unit,
                results,
                &self.directory.store(unit).join("latest"),
                registry,
            ),
        }
    }

    pub(super) fn add_limits(&self, system: &str, limits: impl IntoIterator<Item = Limit>) -> Result<()> {
        limits.into_iter().try_for_each(|limit| {
            let system = system.to_owned();
            Event::Limit { system, limit }.store(self.directory)
        })
    }

    /// Records that a unit with a finding also lacks evidence, if it has a `gap`.
    pub(super) fn add_gap(&self, unit: &Unit, gap: Option<&Gap>) -> Result<()> {
        gap.map_or(Ok(()), |gap| {
            let (unit, detail) = (unit.id.clone(), gap.detail.clone());
            Event::Gap { unit, detail }.store(self.directory)
        })
    }

    /// Records the [excused gaps](Reproducer::excuse_gaps) of a run as limits, if it counts as clean.
    pub(super) fn add_excused_gaps(&self, bug: &Bug, outcome: Replay, gaps: &[Gap]) -> Result<()> {
        let limits = gaps
            .iter()
            .filter(|_| outcome == Replay::Clean)
            .map(|Gap { name, .. }| {
                let detail =
                    format!("a replay counted as clean despite the gap `{name}`, which a failed run had too");
                Limit::of_run(&format!("excused-{name}"), detail, None)
            });
        self.add_limits(&bug.system, limits)
    }

    /// Records the findings of a hunt that gets no record, with its results if it printed any.
    pub(super) fn add_unfinished_hunt(
        &mut self,
        unit: &Unit,
        results: Option<&RunResults>,
        registry: &Registry,
    ) -> Result<()> {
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
        self.add_hunt(unit, registry)
    }

    /// A hunt keeps a run for each of its findings. A signal may have ended the nodes of its last runs.
    fn add_hunt(&mut self, unit: &Unit, registry: &Registry) -> Result<()> {
        for run in runs_below(&self.directory.store(unit)) {
            if let Some(results) =
                results_in(&run).filter(|it| !it.interrupted || it.verdict == RunVerdict::Violation)
            {
                self.add_run(unit, &results, &run, registry)?;
            }
        }
        Ok(())
    }

    pub(super) fn add_run(
        &mut self,
        unit: &Unit,
        results: &RunResults,
        run: &Path,
        registry: &Registry,
    ) -> Result<()> {
        let (occurrences, target) = (Occurrence::all(results), Target::of(unit));
        if occurrences.is_empty() {
            return Ok(());
        }
        let mut reproducer = match unit.is_run() {
            true => Reproducer::of_unit(unit),
            false => Reproducer::of_run(run, &target, registry)?,
        };
        reproducer.add_failure(results);
        let (build, measured) = (self.builds.of(&target), self.known.measured_bugs(unit.product()));
        let is_measured = |found| measured.iter().any(|it| it.is(found, &build));
        self.has_new_bug |= !occurrences.iter().all(is_measured);
        self.store(Found {
            system: unit.product().to_owned(),
            unit: Some(unit.id.clone()),
            run: self.relative(run),
            occurrences,
            reproducer,
            replayed: None,
        })
    }

    /// Records what a repetition of a bug's test showed, apart from the occurrences that are `expected`.
    pub(super) fn add_extra_run(
        &self,
        bug: &Bug,
        target: &Target,
        (results, run): (&RunResults, &Path),
        expected: impl Fn(&Occurrence) -> bool,
        registry: &Registry,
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
        let mut reproducer = Reproducer::of_run(run, target, registry)?;
        reproducer.add_failure(results);
        self.store(Found {
            system: bug.system.clone(),
            unit: None,
            run: self.relative(run),
            occurrences,
            reproducer,
            replayed: Some(bug.id.clone()),
        })
    }

    /// Records a finding that no unit's result has, and that is not known to be a bug.
    pub(super) fn add_unconfirmed(&self, summary: String, run: &Path) -> Result<()> {
        let run = self.relative(run).unwrap_or_default();
        Event::Unconfirmed { summary, run }.store(self.directory)
    }

    /// Records the findings of a run that does not count, as unconfirmed.
    pub(super) fn add_doubtful(&self, why: &str, results: &RunResults, run: &Path) -> Result<()> {
        let mut findings = results.assessment.findings.iter();
        findings.try_for_each(|it| self.add_unconfirmed(format!("{why}: {}", it.summary), run))
    }

    pub(super) fn add_warning(&self, name: &str, summary: String, run: &Path) -> Result<()> {
        let (name, run) = (name.to_owned(), self.relative(run).unwrap_or_default());
        Event::Warning { name, summary, run }.store(self.directory)
    }

    fn store(&self, found: Found) -> Result<()> {
        Event::Found(found).store(self.directory)
    }

    /// A path below the nightly run's directory, relative to that.
    pub(super) fn relative(&self, path: &Path) -> Option<PathBuf> {
        let night = self.directory.path().canonicalize().ok()?;
        Some(path.canonicalize().ok()?.strip_prefix(night).ok()?.to_owned())
    }

    /// Fails if the build has changed while a child tested `target`. Its results then do not count.
    pub(super) fn verify_build(&self, target: &Target, child: &Finished, registry: &Registry) -> Result<()> {
        let result = self.builds.verify(target, self.plan, registry);
        if let Some(run) = child.stored().filter(|_| result.is_err()) {
            self.add_doubtful(BUILD_CHANGED, &run.results, &run.directory)?;
        }
        result
    }

    /// One run of a reproducer, for the bug with this ID.
    pub(super) fn repetition(&self, reproducer: &Reproducer, target: &Target, bug: &str) -> Result<Trial> {
        self.directory.check_room()?;
        self.trial(reproducer.run_options(target, &self.store_of(bug))?)
    }

    /// A run with the campaign's name and the label of its build.
    pub(super) fn trial(&self, options: Options) -> Result<Trial> {
        Trial::run(&Options {
            name: Some(self.plan.header.campaign.clone()),
            build: self.builds.label(),
            ..options
        })
    }

    /// The store for the runs that concern one bug.
    pub(super) fn store_of(&self, bug: &str) -> PathBuf {
        self.directory.path().join("bugs").join(bug)
    }

    /// Compacts the runs of a bug, if it has any.
    pub(super) fn compact(&self, bug: &str) -> Result<()> {
        let store = Some(self.store_of(bug)).filter(|it| it.is_dir());
        store.map_or(Ok(()), |it| compaction::collect(&it, self.keep).map(drop))
    }

    /// Where the lock for a bug lies, behind those of the units.
    pub(super) fn lock_place(&self, bug: &str) -> usize {
        self.plan.units.len() + usize::from_str_radix(bug.get(..7).unwrap_or_default(), 16).unwrap_or(0)
    }
}

/// The first gap of a run whose findings hide that it tested too little. A crash, a violation or lost service explains
/// the gaps of its run, unless no request succeeded. A run of test commands alone sends none.
pub(crate) fn hidden_gap(results: &RunResults) -> Option<&Gap> {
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
