//! The loop of a hunt: it starts runs until one violates a claim, or the budget is spent.

mod keep;
mod outcomes;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::assessment::{Assessment, Limit};
use splitbrain_reports::hunt::Grid;

use super::HuntOptions;
use super::corpus::Corpus;
use super::crash_points::{self, CrashPoints};
use super::effort::Effort;
use super::field::Field;
use super::findings::Finding;
use super::generator::Generator;
use super::governor::Governor;
use super::observed::Observed;
use super::omitted::{Omitted, omitted};
use super::pacing::Pacing;
use super::record::{Found, Record, Seen};
use super::simulator::{Caught, Simulators};
use super::strategy::Strategy;
use super::swarm::Starts;
use super::throttle::Throttle;
use super::trial::Trial;
use super::{overdue, report};
use crate::executor::capacity::Admission;
use crate::executor::retention::{results_in, runs_in};
use crate::executor::stalls::Stalls;
use crate::executor::status::{Status, roughly};
use crate::executor::{Executor, Priority, Stored, run_command};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output::plural;

use crate::units::Span;

/// The temporary store of the runs, in the hunt's directory.
const TRIED: &str = "tried";
/// About how long a run takes beyond its load. No run starts that would exceed the budget.
const BEYOND_LOAD: Duration = Duration::from_secs(3);
/// A run is planned for at most this part of the budget, unless that is shorter than the second time.
const SHARES: u32 = 4;
const SHARE_MIN: Duration = Duration::from_secs(30);
/// The remaining runs are interrupted once the budget is exceeded by this part of it.
const OVERTIME_SHARES: u32 = 20;

/// How often the hunt checks whether another run can start.
const POLL: Duration = Duration::from_millis(50);
/// How often the progress is printed without a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The hunt ends after this many consecutive runs that cannot start.
const REFUSED_MAX: u32 = 5;

/// A system that fails over more slowly has no election that a delay of the scheduler would decide.
const QUICK_FAILOVER: Duration = Duration::from_millis(500);

/// How long the search for a violation continues after a node of a bundled system has crashed.
const AFTER_CRASH: Duration = Duration::from_secs(15);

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
    /// The arguments of all its runs.
    pub(super) arguments: Vec<String>,
    /// What is simulated at the same time, if anything.
    pub(super) simulated: Option<String>,
    pub(super) turns: Vec<Strategy>,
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
    /// The arguments of every run.
    arguments: Vec<String>,
    field: Field,
    pacing: Pacing,
    governor: Governor,
    pub(super) throttle: Throttle,
    /// The highest speed of any run.
    pub(super) top_speed: u32,
    corpus: Corpus,
    memory: Option<PathBuf>,
    /// The first run in which a node of a bundled system crashed, with its strategy. It is the result unless a claim is violated.
    crashed: Option<(Stored, String, Instant)>,
    /// Whether coverage guides the generation of runs.
    is_guided: bool,
    generator: Generator,
    crash_points: CrashPoints,
    /// Whether the crash points are only recorded, because the user has selected other strategies.
    only_surveys: bool,
    /// The selected strategies of which no run has injected a fault yet.
    pub(super) untried: Vec<&'static str>,
    stalls: Stalls<Trial>,
    pub(super) starts: Starts,
    /// The number of runs that were started.
    started: u64,
    /// Which of them, counted from 1, had the defaults of `run`.
    default_runs: Vec<u64>,
    /// Each run has its trial as it was generated, and as it was fitted to the time scale and the budget.
    executor: Executor<[Trial; 2]>,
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
    /// Whether the hunt continues after a finding.
    keeps_going: bool,
    /// The distinct findings, if it does.
    pub(super) findings: Vec<Finding>,
    pub(super) observed: Observed,
    pub(super) effort: Effort,
    /// Whether a pass needs runs with faults. The user may have selected only a strategy without them.
    needs_faults: bool,
    /// The first run that ended without the evidence for a pass.
    pub(super) incomplete: Option<PathBuf>,
    budget: Duration,
    /// Whether the remaining runs were interrupted, because they exceeded it.
    is_late: bool,
    /// Those whose recovery was overdue then.
    overdue: Vec<PathBuf>,
    interrupted_runs: u64,
    record: Record,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        directory: &'a Path,
        options: &HuntOptions,
        plan: Plan,
        corpus: Corpus,
    ) -> Result<Self> {
        let Plan {
            arguments,
            simulated,
            turns,
            seed,
            field,
            pacing,
            governor,
            memory,
        } = plan;
        let selected = turns.iter().filter(|_| !options.strategy.is_empty());
        let needs_faults =
            !field.kinds.is_empty() && turns.iter().any(|it| !matches!(it, Strategy::Contention));
        let untried = selected.map(|strategy| strategy.name()).collect();
        Ok(Self {
            directory,
            arguments,
            generator: Generator::new(seed, &field, turns),
            crash_points: CrashPoints::new(&field, seed),
            only_surveys: !options.strategy.is_empty(),
            untried,
            stalls: Stalls::default(),
            starts: Starts::new(&field.varied),
            started: 0,
            default_runs: Vec::new(),
            top_speed: 1,
            throttle: Throttle::default(),
            executor: Executor::new(Some(options.budget.0))?,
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
            keeps_going: options.keep_going,
            findings: Vec::new(),
            incomplete: None,
            observed: Observed::default(),
            effort: Effort::default(),
            needs_faults,
            is_late: false,
            overdue: Vec::new(),
            interrupted_runs: 0,
            budget: options.budget.0,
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
        self.executor.cancel();
        // A run may have ended meanwhile, or have been cancelled while it repeated an accelerated finding.
        for run in runs_in(&self.directory.join(TRIED)) {
            results_in(&run).inspect(|results| self.observed.add(results, &run));
        }
        if let Some((
            Stored {
                results,
                directory: run,
                ..
            },
            strategy,
            _,
        )) = self.crashed.take().filter(|_| self.record.found.is_none())
        {
            self.record.failed.retain(|failed| failed.run != run);
            self.keep(results, &run, strategy);
        }
        self.status.finish();
        self.record.seconds = self.executor.elapsed().as_secs_f64();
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
            if let Some(exit) = self.executor.interrupted() {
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
            let running = self.executor.running();
            let has_room = match self.stalls.is_exclusive() {
                true => running == 0,
                false => self
                    .admission
                    .admits(running, start, self.governor.speed() > 1, simulators),
            };
            // A loss of service counts only on an idle host.
            let may_begin = has_room && (running == 0 || self.overdue_runs().is_empty());
            if may_begin && !self.begin()? && running == 0 {
                return Ok(Stop::Budget);
            }
            if let Some((trials, child)) = self.executor.next(POLL)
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
            self.end_on_time();
            self.show_progress();
        }
    }

    /// Interrupts the runs that exceed the budget. One run must finish first, so that even a short budget tests something.
    fn end_on_time(&mut self) {
        let has_finished_run = self.started > self.executor.running() as u64;
        let is_due = has_finished_run && self.executor.overtime() > self.budget / OVERTIME_SHARES;
        if is_due && !self.is_late && !self.is_confirming() {
            self.is_late = true;
            self.overdue = self.overdue_runs();
            self.executor.interrupt();
        }
    }

    fn overdue_runs(&self) -> Vec<PathBuf> {
        overdue::runs(&self.directory.join(TRIED), self.pacing.times())
    }

    /// Whether a run in progress has stored a finding, which it is repeating at speed 1.
    fn is_confirming(&self) -> bool {
        let mut runs = runs_in(&self.directory.join(TRIED));
        runs.retain(|run| self.observed.runs().all(|known| known != run));
        let mut results = runs.iter().filter_map(|run| results_in(run));
        results.any(|it| it.assessment.findings.iter().any(|finding| !finding.confirmed))
    }

    fn show_progress(&mut self) {
        let text = format!(
            "{}, {} in parallel; {}; {} distinct behaviors; {} left",
            plural(self.record.runs, "run"),
            self.executor.running(),
            plural(self.record.faults, "fault"),
            self.corpus.seen.count(),
            roughly(self.executor.left())
        );
        let lines = self.executor.elapsed().as_secs() / PROGRESS_INTERVAL.as_secs();
        self.status
            .show(text, std::mem::replace(&mut self.progress_lines, lines) < lines);
    }

    /// Starts another run, if it would end within the budget.
    fn begin(&mut self) -> Result<bool> {
        let times = self.pacing.times();
        // A stalled run is repeated to confirm its failed recovery, which counts only at speed 1.
        let speed = if self.stalls.is_exclusive() {
            1
        } else {
            self.governor.speed()
        };
        let takes = Duration::from_millis(self.generator.next_ms(times)) / speed + BEYOND_LOAD;
        if takes > self.executor.left() {
            if self.first.is_some() {
                return Ok(false);
            }
            let seconds = takes.as_secs();
            self.status.print(&format!(
                "note: a run takes about {seconds} s, which is more than --budget; running one anyway"
            ));
        }
        // In the system's time, like all times of a trial.
        let left = self
            .executor
            .left()
            .saturating_sub(BEYOND_LOAD)
            .saturating_mul(speed);
        let probe = self.stalls.next(left).or_else(|| {
            self.pacing
                .probe(&self.field, self.record.seed, left + BEYOND_LOAD)
        });
        let share = match self.record.only_crash_points {
            true => left,
            false => left.min(SHARE_MIN.max(self.budget / SHARES).saturating_mul(speed)),
        };
        let (trial, mut fitted) = match probe
            .or_else(|| self.default_run(left))
            .or_else(|| self.crash_point_trial(share))
        {
            Some(trial) => (trial.clone(), trial),
            None if self.record.only_crash_points => return Ok(false),
            None => {
                let mut trial =
                    self.generator
                        .next(&self.field, &mut self.corpus, times, share.as_millis() as u64);
                self.field.corruptions.apply(&mut trial.schedule);
                let fitted = self.pacing.fit(&trial, share);
                (trial, fitted)
            }
        };
        if speed > 1 {
            self.governor
                .thin_load(&mut fitted, self.pacing.failover_time().map(|time| time.0));
        }
        // A lower rate could hide what made the first run stall.
        if !self.stalls.is_exclusive() {
            self.throttle.apply(&mut fitted, &self.field);
        }
        self.top_speed = self.top_speed.max(speed);
        self.started += 1;
        self.first.get_or_insert(trial.seed);
        let store = self.directory.join(TRIED);
        fs::create_dir_all(&store).map_err(|error| Failure::not_writable(&store, &error))?;
        let first_node = self
            .field
            .system
            .spec()
            .map_or(1, splitbrain_systems::SystemSpec::first_node);
        // With its defaults, `run` measures the failover time itself.
        let failover_time = match self.default_runs.contains(&self.started) {
            true => self.stated_failover_time,
            false => self.pacing.failover_time(),
        };
        let mut command = run_command()?;
        command
            .args(["--coverage", "--stop-on-violation", &format!("--speed={speed}")])
            .args(&self.arguments)
            .args(fitted.arguments(&self.faults(&trial), first_node)?)
            .args(failover_time.map(|time| format!("--failover-time={time}")))
            .arg(format!("--store={}", store.display()));
        let is_quick = self
            .pacing
            .failover_time()
            .is_some_and(|time| time.0 <= QUICK_FAILOVER);
        let has_urgent_runs = (self.field.has_leases() || is_quick && !self.only_surveys)
            && !self.record.only_crash_points
            && !self.stalls.is_exclusive();
        let yields = has_urgent_runs && !trial.is_urgent && self.admission.jobs.is_none();
        let priority = if yields { Priority::Low } else { Priority::Normal };
        self.executor.start([trial, fitted], command, priority)?;
        Ok(true)
    }

    /// A run with the defaults of `run`, which finds the most common bugs. It follows the first short run and the measurement
    /// of a failover. If no other run could start beside it, it is repeated with another seed.
    fn default_run(&mut self, left: Duration) -> Option<Trial> {
        let is_due = match self.default_runs[..] {
            [] => self.generator.has_begun() && !self.pacing.is_probing() && !self.only_surveys,
            [number] => {
                number == self.started
                    && self.executor.running() == 0
                    && self.executor.elapsed() < self.budget / 2
            }
            _ => false,
        };
        let most_ms = left.as_millis() as u64 / 2;
        let trial = is_due.then(|| {
            self.generator
                .default_run(&self.field, self.pacing.times(), most_ms)
        })??;
        self.default_runs.push(self.started + 1);
        Some(trial)
    }

    /// A run for crash points, if it is their turn. They need the system's time scale, and are not stretched afterwards.
    fn crash_point_trial(&mut self, left: Duration) -> Option<Trial> {
        if self.only_surveys && !self.crash_points.points().is_empty() {
            return None;
        }
        let can_wait = self.pacing.times().start_ms < crash_points::QUICK_START_MS && !self.only_surveys;
        let is_due = self.record.only_crash_points
            || self
                .crash_points
                .is_due(self.started, self.record.load_seconds, can_wait);
        let left_ms = left.as_millis() as u64;
        let times = crash_points::affordable(self.pacing.times(), left_ms);
        let needs_ms = crash_points::run_ms(times)
            + if self.record.only_crash_points || self.only_surveys {
                0
            } else {
                crash_points::outages_ms(&self.field, times)
            };
        let fits = self.started == 0 || needs_ms <= left_ms;
        if !fits
            && self.record.only_crash_points
            && self.executor.running() == 0
            && self.crash_points.has_more()
        {
            self.status.print(&format!(
                "note: the next run needs about {} s, but {} s are left; raise --budget",
                needs_ms / 1_000,
                left.as_secs()
            ));
        }
        (is_due && fits && !self.pacing.is_probing()).then(|| self.crash_points.next(&self.field, times))?
    }

    /// Where the faults of a run are written.
    fn faults(&self, trial: &Trial) -> PathBuf {
        self.directory
            .join(TRIED)
            .join(format!("faults-{}.toml", trial.seed))
    }

    fn seen(&self) -> Seen {
        let seen = &self.corpus.seen;
        Seen {
            different: seen.count(),
            estimated: seen.estimated(),
            chance_of_new: seen.chance_of_new(),
        }
    }

    /// The error for the values of `[swarm]` that prevent every start, although the system starts with others.
    pub(super) fn invalid_options(&self) -> Option<String> {
        self.starts.error().filter(|_| self.record.runs > 0)
    }

    pub(super) fn omitted(&self) -> Vec<Omitted> {
        if self.record.only_crash_points || self.only_surveys && self.untried.is_empty() {
            return Vec::new();
        }
        let mut all = omitted(&self.field, self.pacing.times());
        let has_ended_early = self.record.found.is_some() || self.executor.interrupted().is_some();
        if self.field.has_kind(FaultKind::Power)
            && !has_ended_early
            && !self.effort.0.contains_key(crash_points::STRATEGY)
        {
            all.push(Omitted {
                strategies: crash_points::STRATEGY,
                enabled_by: "a larger --budget".to_owned(),
            });
        }
        all
    }

    /// The strategies that never had a turn.
    pub(super) fn without_turn(&self) -> Vec<&'static str> {
        match self.record.only_crash_points {
            true => Vec::new(),
            false => self.generator.without_turn(),
        }
    }

    /// Everything that its runs have observed, and the evidence that is missing.
    pub(super) fn assessment(&self, record: &Record) -> Assessment {
        let mut assessment = self.observed.assessment(record);
        if self.needs_faults && record.found.is_none() && record.missing_evidence().is_none() {
            assessment
                .gaps
                .extend(self.effort.gap(record.seconds, record.only_crash_points));
        }
        let unfinished = [
            (
                "interrupted-runs",
                self.interrupted_runs,
                "the end of the budget interrupted",
                "run",
                "before the final reads",
            ),
            (
                "unserved-probes",
                self.generator.steps.waiting() as u64,
                "no time was left to repeat",
                "episode",
                "whose probe was not served",
            ),
        ];
        for (name, count, before, noun, after) in unfinished
            .into_iter()
            .filter(|it| it.1 > 0 && record.found.is_none())
        {
            let detail = format!("{before} {} {after}", plural(count, noun));
            assessment.limits.push(Limit::of_run(name, detail, None));
        }
        assessment
    }

    pub(super) fn grid(&self) -> Grid {
        let (steps, has_episodes) = (
            &self.generator.steps,
            self.pacing.times().has_episodes(&self.field, self.field.sizes[0]),
        );
        let is_selected = !self.record.only_crash_points && (!self.only_surveys || !steps.counts.is_empty());
        match has_episodes && is_selected {
            true => report::grid(&steps.all, &steps.counts, &self.corpus.combinations),
            false => Grid::default(),
        }
    }

    /// The results so far.
    pub(super) fn record(&self, subject: String) -> Record {
        Record {
            subject,
            seen: self.seen(),
            crash_points: match self.only_surveys {
                true => Vec::new(),
                false => self.crash_points.points(),
            },
            ..self.record.clone()
        }
    }
}
