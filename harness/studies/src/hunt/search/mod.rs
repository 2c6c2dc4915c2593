//! The loop of a hunt: it starts runs until one violates a claim, or the budget is spent.

mod keep;
mod launch;
mod outcomes;
mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splitbrain_nemesis::schedule::FaultKind;

use super::HuntOptions;
use super::corpus::Corpus;
use super::crash_points::CrashPoints;
use super::effort::Effort;
use super::events::Records;
use super::field::Field;
use super::findings::Finding;
use super::generator::Generator;
use super::governor::Governor;
use super::groups::Groups;
use super::observed::Observed;
use super::overdue;
use super::pacing::Pacing;
use super::record::{Found, Record};
use super::shares::Shares;
use super::simulator::{Caught, Simulators};
use super::strategy::{Method, Strategy};
use super::swarm::Starts;
use super::trial::Trial;
use super::untested::Untested;
use crate::bugs::{Checks, Identity};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::options::Options;
use crate::output::plural;
use crate::store::RunDirectory;
use crate::trials::RunSummary;
use crate::trials::capacity::Admission;
use crate::trials::retention::{results_in, runs_in};
use crate::trials::stalls::Stalls;
use crate::trials::status::{Status, roughly};
use crate::trials::{Stored, Trials};
use crate::units::Span;

/// The temporary store of the runs, in the hunt's directory.
const TRIED: &str = "tried";

/// How often the hunt checks whether another run can start.
const POLL: Duration = Duration::from_millis(50);
/// How often the progress is printed without a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The hunt ends after this many consecutive runs that cannot start.
const REFUSED_MAX: u32 = 5;

/// How long the search for a violation continues after a node of a bundled system has crashed.
const AFTER_CRASH: Duration = Duration::from_secs(15);

/// How long the last runs may take beyond the budget, unless their cluster recovers more slowly than any before.
const OVERTIME: Duration = Duration::from_secs(8);

/// Why a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// A claim was violated.
    Found,
    /// The budget is spent.
    Budget,
    /// The system does not start.
    NoStart,
    /// A signal.
    Signal(Exit),
}

/// The settings of a hunt that are derived from its options.
pub(super) struct Plan {
    /// The options that all its runs have.
    pub(super) shared: Options,
    /// What is simulated at the same time, if anything.
    pub(super) simulated: Option<String>,
    pub(super) strategies: Vec<Strategy>,
    pub(super) groups: Option<Groups>,
    pub(super) seed: u64,
    pub(super) field: Field,
    pub(super) pacing: Pacing,
    pub(super) governor: Governor,
    /// Where the corpus is saved; none if the search is unguided.
    pub(super) memory: Option<PathBuf>,
}

/// A hunt in progress.
pub(super) struct Search<'a> {
    directory: &'a Path,
    /// The options that all runs have.
    shared: Options,
    field: Field,
    pacing: Pacing,
    governor: Governor,
    /// The lowest rate to which a run was limited.
    pub(super) rate_limit: Option<f64>,
    /// The highest speed of any run.
    pub(super) top_speed: u32,
    /// The functions that its runs have reached, with `--coverage`.
    pub(super) coverage: crate::run::coverage::Coverage,
    corpus: Corpus,
    memory: Option<PathBuf>,
    /// The first run in which a node of a bundled system crashed. It is the result unless a claim is violated.
    crashed: Option<(Stored, Trial, Instant)>,
    /// Whether the hunt updates its corpus, and guides the simulator.
    is_guided: bool,
    events: Records,
    shares: Shares,
    generator: Generator,
    crash_points: CrashPoints,
    /// Whether the crash points are only recorded, because the user has selected other strategies.
    only_surveys: bool,
    /// The selected strategies of which no run has injected a fault yet.
    pub(super) untried: Vec<&'static str>,
    stalls: Stalls<Trial>,
    /// The seeds of the runs in progress that yield to an overdue recovery.
    background: BTreeSet<u64>,
    keeps_runs: bool,
    pub(super) starts: Starts,
    /// The CPU time of the runs that have finished.
    cpu_seconds: f64,
    /// The number of runs that were started.
    started: u64,
    /// Whether the run with the defaults of `run` is still to start.
    needs_default_run: bool,
    /// Whether that run was incomplete, and has been scheduled once more.
    has_repeated_default_run: bool,
    groups: Option<Groups>,
    /// Each run has its trial as it was generated, and as it was fitted to the time scale and the budget.
    trials: Trials<[Trial; 2]>,
    admission: Admission,
    /// The system to simulate at the same time, if any.
    simulated: Option<String>,
    simulators: Option<Simulators>,
    /// The value of `--nodes`.
    nodes: Option<u16>,
    stated_failover_time: Option<Span>,
    status: Status,
    progress_lines: u64,
    /// The seed of the first run, once it has started.
    first: Option<u64>,
    refused: u32,
    /// Whether `--nemesis` names `stall`, and the error if a run has shown that nothing can be stalled.
    names_stall: bool,
    cannot_stall: Option<String>,
    /// Whether the hunt continues after a finding.
    keeps_going: bool,
    /// The distinct findings, if it does.
    pub(super) findings: Vec<Finding>,
    /// The bugs that its campaign need not investigate, and the budget once there is another.
    known_bugs: Vec<Identity>,
    budget_after_finding: Option<Duration>,
    /// The number of complete runs without a finding, by what they checked.
    pub(super) clean_runs: BTreeMap<Checks, u32>,
    /// The runs that have results.
    pub(super) executed: Vec<RunSummary>,
    pub(super) observed: Observed,
    pub(super) effort: Effort,
    /// Whether a pass needs runs with faults. The user may have selected only a strategy without them.
    needs_faults: bool,
    /// The last run that ended without the evidence for a pass.
    pub(super) incomplete: Option<PathBuf>,
    budget: Duration,
    /// The longest time that a complete run took besides its load.
    beyond_load: Duration,
    record: Record,
}

fn has_seed(run: &Path, seed: u64) -> bool {
    run.to_string_lossy().ends_with(&format!("-{seed}"))
}

impl<'a> Search<'a> {
    pub(super) fn new(
        directory: &'a Path,
        options: &HuntOptions,
        plan: Plan,
        corpus: Corpus,
    ) -> Result<Self> {
        let Plan {
            shared,
            simulated,
            strategies,
            groups,
            seed,
            mut field,
            pacing,
            governor,
            memory,
        } = plan;
        let is_named =
            |it: &&Strategy| !options.strategy.is_empty() && !matches!(it.method, Method::CrashPoints);
        let selected = strategies.iter().filter(is_named);
        let needs_faults = !field.kinds.is_empty()
            && strategies
                .iter()
                .any(|it| !matches!(it.method, Method::Contention));
        field.untested = Untested::new(&field, options, needs_faults);
        // The runs for the groups have its episodes.
        field.untested.default_run = groups.is_none()
            && options.strategy.is_empty()
            && !options.crash_points
            && Generator::default_cluster(&field).is_some();
        let untried = Vec::from_iter(BTreeSet::from_iter(selected.map(|strategy| strategy.name)));
        Ok(Self {
            directory,
            shared,
            events: Records::default(),
            shares: Shares::new(&strategies),
            generator: Generator::new(seed, &field),
            needs_default_run: field.untested.default_run,
            has_repeated_default_run: false,
            groups,
            crash_points: CrashPoints::new(&field, seed),
            only_surveys: !options.strategy.is_empty(),
            untried,
            stalls: Stalls::default(),
            background: BTreeSet::new(),
            keeps_runs: options.keep_runs,
            starts: Starts::new(&field.varied),
            cpu_seconds: 0.0,
            started: 0,
            top_speed: 1,
            rate_limit: None,
            coverage: crate::run::coverage::Coverage::default(),
            trials: Trials::new(Some(options.budget.0))?,
            admission: Admission::new(options.jobs, field.system.is_bundled()),
            field,
            corpus,
            memory,
            crashed: None,
            is_guided: !options.unguided,
            simulated,
            simulators: None,
            nodes: options.nodes,
            stated_failover_time: options.failover_time,
            status: Status::start(None),
            progress_lines: 0,
            first: None,
            refused: 0,
            names_stall: FaultKind::Stall.is_named_in(&options.nemesis),
            cannot_stall: None,
            keeps_going: options.keep_going,
            findings: Vec::new(),
            known_bugs: options.known_bugs.clone(),
            executed: Vec::new(),
            budget_after_finding: options.budget_after_finding.map(|it| it.0),
            clean_runs: BTreeMap::new(),
            incomplete: None,
            observed: Observed::default(),
            effort: Effort::default(),
            needs_faults,
            budget: options.budget.0,
            beyond_load: Duration::ZERO,
            record: Record {
                splitbrain: env!("CARGO_PKG_VERSION").to_owned(),
                seed,
                only_crash_points: options.crash_points,
                failovers: pacing.awaits_failover().then_some(0),
                requires_failover: pacing.requires_failover(),
                ..Record::default()
            },
            pacing,
            governor,
        })
    }

    /// The hunt's directory, to which a failing run is moved.
    pub(super) fn directory(&self) -> &Path {
        self.directory
    }

    /// Searches until a claim is violated, the budget is spent, or a signal arrives.
    ///
    /// # Errors
    /// [`Failure::Host`] if runs cannot be started, [`Failure::Usage`] if `run` refuses them.
    pub(super) fn run(&mut self) -> Result<Stop> {
        let ended = self.play();
        self.record.simulated = self.simulators.take().is_some_and(|it| it.is_running());
        self.trials.cancel();
        self.allow_full_load();
        // A run may have ended meanwhile, or have been cancelled while it repeated an accelerated finding.
        for run in runs_in(&self.directory.join(TRIED)) {
            results_in(&run).inspect(|results| self.observed.add_cancelled(results, &run));
        }
        if let Some((
            Stored {
                results,
                directory: run,
                ..
            },
            trial,
            _,
        )) = self.crashed.take().filter(|_| self.record.found.is_none())
        {
            self.record.failed.retain(|failed| failed.run != run);
            self.keep(results, &run, &trial);
        }
        self.status.finish();
        self.record.seconds = self.trials.elapsed().as_secs_f64();
        ended
    }

    /// What a simulator has found, if one has ended. Any other exit is reported, and the hunt continues.
    fn caught_in_simulation(&mut self) -> Option<Caught> {
        let caught = self.simulators.as_mut()?.poll();
        let report = |error: &Failure| {
            let line =
                format!("a simulator exited without a finding, and the search continues without it: {error}");
            self.status.print(&line);
        };
        caught.inspect_err(report).ok()?
    }

    fn play(&mut self) -> Result<Stop> {
        if let Some(subject) = &self.simulated {
            self.simulators = Simulators::start(subject, self.nodes, self.record.seed, self.is_guided)?;
        }
        loop {
            if let Some(exit) = self.trials.interrupted() {
                return Ok(Stop::Signal(exit));
            }
            if self
                .crashed
                .as_ref()
                .is_some_and(|(.., at)| at.elapsed() > AFTER_CRASH)
            {
                return Ok(Stop::Found);
            }
            let start = Duration::from_millis(self.pacing.times().start_ms) / self.governor.speed();
            let simulators = self.simulators.as_ref().map_or(&[][..], |it| &it.pids);
            let running = self.trials.running();
            let has_room = match self.stalls.is_exclusive() {
                true => running == 0,
                false => self
                    .admission
                    .admits(running, start, self.governor.speed() > 1, simulators),
            };
            // A loss of service counts only if its nodes did not wait for a CPU. The runs that start meanwhile therefore yield
            // to it, and no run of normal priority starts until they have ended.
            let overdue = if has_room && running > 0 {
                overdue::runs(
                    &self.directory.join(TRIED),
                    self.pacing.times(),
                    self.governor.speed(),
                )
            } else {
                Vec::new()
            };
            let may_begin = match overdue.is_empty() {
                true => has_room && self.background.is_empty(),
                false => !overdue
                    .iter()
                    .any(|run| self.background.iter().any(|seed| has_seed(run, *seed))),
            };
            if may_begin && !self.begin(!overdue.is_empty())? && running == 0 {
                return Ok(Stop::Budget);
            }
            if let Some((trials, child)) = self.trials.next(POLL)
                && self.take(trials, &child?)?
            {
                return Ok(Stop::Found);
            }
            let failed: u32 = self.record.failed.iter().map(|failed| failed.times).sum();
            if (self.record.runs, self.record.ops) == (0, 0) && failed >= REFUSED_MAX {
                return Ok(Stop::NoStart);
            }
            if self.invalid_options().is_some() {
                return Ok(Stop::NoStart);
            }
            if let Some(caught) = self.caught_in_simulation() {
                self.record.found = Some(Found {
                    what: caught.anomaly.clone(),
                    reason: caught.what.clone(),
                    events: None,
                    strategy: None,
                    run: None,
                    system_error: None,
                    again: caught.again().to_owned(),
                });
                return Ok(Stop::Found);
            }
            self.end_on_time()?;
            self.show_progress();
        }
    }

    /// Ends the load of the runs that exceed the budget. They still recover and read their data back. One run must finish
    /// first, so that even a short budget tests something, and the repetition of a stalled run must be complete.
    fn end_on_time(&self) -> Result<()> {
        let has_finished_run = self.started > self.trials.running() as u64;
        let file = RunDirectory::end_of_load(&self.directory.join(TRIED));
        if has_finished_run && self.load_time_left().is_zero() && !self.stalls.is_running() && !file.exists()
        {
            RunDirectory::write(&file, b"")?;
        }
        Ok(())
    }

    /// How long runs may still have load, so that they recover and are checked in time.
    fn load_time_left(&self) -> Duration {
        self.trials
            .left()
            .saturating_sub(self.beyond_load.saturating_sub(OVERTIME))
    }

    fn allow_full_load(&self) {
        let _ = std::fs::remove_file(RunDirectory::end_of_load(&self.directory.join(TRIED)));
    }

    fn show_progress(&mut self) {
        let text = format!(
            "{} finished with {}, {} running; {}",
            plural(self.record.runs, "run"),
            plural(self.record.faults, "fault"),
            self.trials.running(),
            match self.trials.left() {
                Duration::ZERO => "waiting for the last verdicts".to_owned(),
                left => format!("{} left", roughly(left)),
            }
        );
        let lines = self.trials.elapsed().as_secs() / PROGRESS_INTERVAL.as_secs();
        self.status
            .show(text, std::mem::replace(&mut self.progress_lines, lines) < lines);
    }
}
