//! The search itself: runs are made, played and learned from until one breaks a claim, or the time is up.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use splitbrain_nemesis::schedule::Schedule;
use splitbrain_reports::results::{Claim, ClaimVerdict, Results, RunVerdict, SystemError};
use tokio::process::Command;
use tokio::runtime;
use tokio::sync::watch;

use super::HuntOptions;
use super::corpus::Corpus;
use super::crash_points::{self, CrashPoints};
use super::field::Field;
use super::generator::Generator;
use super::governor::Governor;
use super::pacing::Pacing;
use super::pool::{Ended, Pool};
use super::progress::Progress;
use super::record::{Failed, Found, Record, Seen, beginning};
use super::seen::sights_of;
use super::simulator::{Caught, Simulator};
use super::stalls::Stalls;
use super::trial::Trial;
use crate::adopt::{settle, take_over};
use crate::exit::Exit;
use crate::failure::{Failure, Result};
use crate::output;
use crate::program::{Stored, last_words, parse_json, this_program};
use crate::report::redraw::redraw;
use crate::report::scenario::scenario;
use crate::report::write::write_results;
use crate::run::interrupt;
use crate::shrink::target::Target;
use crate::store::{RunFolder, point_latest};
use crate::verdict::acceleration::{Acceleration, FasterRun};

/// Where runs are kept meanwhile, in the folder of the search.
const TRIED: &str = "tried";
/// How long a run takes beyond its load, about: none begins that would end later than the search.
const BEYOND_LOAD: Duration = Duration::from_secs(3);
/// How often it is looked whether another run can begin.
const LOOK: Duration = Duration::from_millis(50);
/// So many runs that cannot be started are no accident.
const REFUSED_MAX: u32 = 5;
/// How long nodes may write on after their run was ended.
const LAST_WRITES: Duration = Duration::from_secs(1);
/// How many runs are kept that failed by themselves, each in another way.
const FAILED_MAX: usize = 5;

/// Every so many runs test crash points, while any remain. A hunt of an external system completes far fewer runs.
const CRASH_POINTS_EVERY_BUNDLED: u64 = 12;
const CRASH_POINTS_EVERY: u64 = 4;
/// How long the search for a violation continues after a node of a bundled system has crashed.
const AFTER_CRASH: Duration = Duration::from_secs(15);

/// Why a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    /// A claim is broken.
    Found,
    /// The time is up.
    Budget,
    /// The system does not start.
    NoStart,
    /// A signal.
    Signal(Exit),
}

/// What a search is to do, beside its options.
pub(super) struct Plan {
    /// The arguments of all its runs.
    pub(super) arguments: Vec<String>,
    /// What is simulated at the same time, if anything.
    pub(super) simulated: Option<String>,
    pub(super) seed: u64,
    pub(super) field: Field,
    pub(super) pacing: Pacing,
    pub(super) governor: Governor,
    /// Where the corpus is saved; none if the search is unguided.
    pub(super) memory: Option<PathBuf>,
}

/// A search that goes on.
pub(super) struct Search<'a> {
    folder: &'a Path,
    /// What all runs have.
    arguments: Vec<String>,
    budget: Duration,
    field: Field,
    pacing: Pacing,
    governor: Governor,
    /// The highest speed of any run.
    pub(super) top_speed: u32,
    corpus: Corpus,
    memory: Option<PathBuf>,
    /// The first run in which a node of a bundled system crashed, with its strategy. It is the result unless a claim is violated.
    crashed: Option<(Stored, String, Instant)>,
    /// Whether what was seen decides what is tried.
    is_guided: bool,
    generator: Generator,
    crash_points: CrashPoints,
    stalls: Stalls,
    /// The number of runs that were started.
    started: u64,
    pool: Pool,
    /// What is simulated on the side, if anything is to be.
    simulated: Option<String>,
    simulators: Vec<Simulator>,
    /// How many nodes, where the user says so.
    nodes: Option<u16>,
    progress: Progress,
    begun: Instant,
    /// The seed of the first run, once that is begun.
    first: Option<u64>,
    refused: u32,
    record: Record,
}

impl<'a> Search<'a> {
    pub(super) fn new(folder: &'a Path, options: &HuntOptions, plan: Plan, corpus: Corpus) -> Self {
        let Plan {
            arguments,
            simulated,
            seed,
            field,
            pacing,
            governor,
            memory,
        } = plan;
        Self {
            folder,
            arguments,
            budget: options.budget.0,
            generator: Generator::new(seed, &field),
            crash_points: CrashPoints::new(&field, seed),
            stalls: Stalls::default(),
            started: 0,
            top_speed: 1,
            pool: Pool::new(options.jobs, field.system.is_bundled()),
            field,
            corpus,
            memory,
            crashed: None,
            is_guided: !options.unguided,
            simulated,
            simulators: Vec::new(),
            nodes: options.nodes,
            progress: Progress::start(),
            begun: Instant::now(),
            first: None,
            refused: 0,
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
        }
    }

    /// The folder of the search, which is that of the run that it finds.
    pub(super) fn folder(&self) -> &Path {
        self.folder
    }

    /// Looks until a claim is broken, the time is up, or a signal comes.
    ///
    /// # Errors
    /// [`Failure::Host`] if runs cannot be started, [`Failure::Usage`] if `run` refuses them.
    pub(super) fn run(&mut self) -> Result<Stop> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| Failure::host(format!("starting the runtime: {error}")))?;
        let ended = runtime.block_on(async {
            let interrupts = interrupt::listen();
            let interrupts =
                interrupts.map_err(|error| Failure::host(format!("listening for signals: {error}")))?;
            let ended = self.play(&interrupts).await;
            self.record.simulated = !self.simulators.is_empty();
            self.simulators.clear();
            self.pool.dismiss().await;
            ended
        });
        if let Some((Stored { results, folder }, strategy, _)) =
            self.crashed.take().filter(|_| self.record.found.is_none())
        {
            self.record.failed.retain(|failed| failed.run != folder);
            self.keep(results, &folder, strategy);
        }
        self.progress.finish();
        self.record.seconds = self.begun.elapsed().as_secs_f64();
        ended
    }

    /// What a simulator has found, if one has ended. If something else ended it, that is told, and the search goes on.
    async fn caught_in_simulation(&mut self) -> Option<Caught> {
        let ended = self.simulators.iter().position(Simulator::has_ended)?;
        let caught = self.simulators.swap_remove(ended).caught().await;
        let tell = |error: &io::Error| {
            let line =
                format!("a simulator exited without a finding, and the search continues without it: {error}");
            self.progress.say(&line);
        };
        caught.inspect_err(tell).ok()
    }

    async fn play(&mut self, interrupts: &watch::Receiver<Option<Exit>>) -> Result<Stop> {
        if let Some(subject) = &self.simulated {
            self.simulators = Simulator::start_all(subject, self.nodes, self.record.seed, self.is_guided)?;
        }
        loop {
            if let Some(exit) = *interrupts.borrow() {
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
            let simulators: Vec<u32> = self
                .simulators
                .iter()
                .filter_map(|simulator| simulator.pid)
                .collect();
            let has_room = match self.stalls.is_exclusive() {
                true => self.pool.len() == 0,
                false => self.pool.has_room(start, self.governor.speed() > 1, &simulators),
            };
            if has_room && !self.begin(interrupts)? && self.pool.len() == 0 {
                return Ok(Stop::Budget);
            }
            if let Some(ended) = self.pool.next(LOOK).await?
                && self.take(ended)?
            {
                return Ok(Stop::Found);
            }
            let failed: u32 = self.record.failed.iter().map(|failed| failed.times).sum();
            if (self.record.runs, self.record.ops) == (0, 0) && failed >= REFUSED_MAX {
                return Ok(Stop::NoStart);
            }
            if let Some(caught) = self.caught_in_simulation().await {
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
            let left = self.budget.saturating_sub(self.begun.elapsed());
            self.progress
                .show(&self.record, self.corpus.seen.count(), self.pool.len(), left);
        }
    }

    /// Begins another run, if it would end in time.
    fn begin(&mut self, interrupts: &watch::Receiver<Option<Exit>>) -> Result<bool> {
        let times = self.pacing.times();
        // A stalled run is repeated to confirm its failed recovery, which counts only at speed 1.
        let speed = if self.stalls.is_exclusive() {
            1
        } else {
            self.governor.speed()
        };
        let takes = Duration::from_millis(self.generator.next_ms(times)) / speed + BEYOND_LOAD;
        if self.begun.elapsed() + takes > self.budget {
            if self.first.is_some() {
                return Ok(false);
            }
            let seconds = takes.as_secs();
            self.progress.say(&format!(
                "note: a run takes about {seconds} s, which is more than --budget; running one anyway"
            ));
        }
        // In the system's time, like all times of a trial.
        let left = self
            .budget
            .saturating_sub(self.begun.elapsed() + BEYOND_LOAD)
            .saturating_mul(speed);
        let probe = self.stalls.next(left).or_else(|| {
            self.pacing
                .probe(&self.field, self.record.seed, left + BEYOND_LOAD)
        });
        let (trial, mut fitted) = match probe.or_else(|| self.crash_point_trial(left)) {
            Some(trial) => (trial.clone(), trial),
            None if self.record.only_crash_points => return Ok(false),
            None => {
                let trial =
                    self.generator
                        .next(&self.field, &mut self.corpus, times, left.as_millis() as u64);
                let fitted = self.pacing.fit(&trial, left);
                (trial, fitted)
            }
        };
        if speed > 1 {
            self.governor
                .thin_load(&mut fitted, self.pacing.failover_time().map(|time| time.0));
        }
        self.top_speed = self.top_speed.max(speed);
        self.started += 1;
        self.first.get_or_insert(trial.seed);
        let store = self.folder.join(TRIED);
        fs::create_dir_all(&store).map_err(|error| Failure::not_writable(&store, &error))?;
        let first_node = self
            .field
            .system
            .properties()
            .file
            .map_or(1, splitbrain_systems::SystemFile::first_node);
        let mut command = this_program()?;
        command
            .args([
                "run",
                "--json",
                "--sights",
                "--stop-on-violation",
                &format!("--speed={speed}"),
            ])
            .args(&self.arguments)
            .args(fitted.arguments(&self.faults(&trial), first_node)?)
            .args(
                self.pacing
                    .failover_time()
                    .map(|time| format!("--failover-time={time}")),
            )
            .arg(format!("--store={}", store.display()));
        let has_urgent_runs =
            self.field.has_leases() && !self.record.only_crash_points && !self.stalls.is_exclusive();
        let yields = has_urgent_runs && !trial.is_urgent;
        self.pool
            .begin([trial, fitted], Command::from(command), yields, interrupts)?;
        Ok(true)
    }

    /// A run for crash points, if it is their turn. They need the system's time scale, and are not stretched afterwards.
    fn crash_point_trial(&mut self, left: Duration) -> Option<Trial> {
        let every = match self.field.system.is_bundled() {
            true => CRASH_POINTS_EVERY_BUNDLED,
            false => CRASH_POINTS_EVERY,
        };
        let is_due = self.record.only_crash_points || self.started % every == every - 1;
        let left_ms = left.as_millis() as u64;
        let times = crash_points::affordable(self.pacing.times(), left_ms);
        let needs_ms = crash_points::run_ms(times);
        let fits = self.started == 0 || needs_ms <= left_ms;
        if !fits && self.record.only_crash_points && self.pool.len() == 0 && self.crash_points.has_more() {
            self.progress.say(&format!(
                "note: the next run needs about {} s, but {} s are left; raise --budget",
                needs_ms / 1_000,
                left.as_secs()
            ));
        }
        (is_due && fits && !self.pacing.is_probing()).then(|| self.crash_points.next(&self.field, times))?
    }

    /// Where the faults of a run are written.
    fn faults(&self, trial: &Trial) -> PathBuf {
        self.folder
            .join(TRIED)
            .join(format!("faults-{}.toml", trial.seed))
    }

    /// Takes a run into account that has ended. Returns whether it broke a claim.
    fn take(&mut self, ended: Ended) -> Result<bool> {
        let output = ended.output;
        let output = output.map_err(|error| Failure::host(format!("waiting for a run: {error}")))?;
        let _ = fs::remove_file(self.faults(&ended.trial));
        let stored = Stored::parse(&output.stdout);
        let Speeds {
            acceleration,
            faster_run,
        } = parse_json(&output.stdout).unwrap_or_default();
        let acceleration = faster_run
            .as_ref()
            .map(|run| run.acceleration.clone())
            .or(acceleration);
        let speed = self.governor.speed();
        if let Some(run) = &acceleration {
            self.governor.learn(run, self.pool.len());
        }
        // The times of a starved run are too long.
        match acceleration.is_some_and(|run| run.suggested_speed.is_some()) && self.governor.speed() < speed {
            true => self.pacing.repeat_probe(&ended.trial),
            false => self
                .pacing
                .learn(&ended.trial, stored.as_ref().map(|stored| &stored.results)),
        }
        self.governor
            .observe(self.pacing.failover_time().map(|time| time.0));
        let Some(Stored { results, folder }) = stored else {
            self.crash_points.learn(ended.trial.seed, &[], &[], false);
            if ended.was_cut_short {
                return Ok(false);
            }
            let ended_as = |exit: Exit| output.status.code() == Some(exit.code().into());
            let (is_refused, said) = (ended_as(Exit::Usage), complaint(&output.stderr));
            // If the very first run cannot start, the user must fix something first.
            match self.first == Some(ended.trial.seed) {
                true if is_refused => return Err(Failure::Usage(said)),
                true if ended_as(Exit::Host) => return Err(Failure::host(said)),
                _ => self.refuse(&said, is_refused)?,
            }
            if !is_refused {
                let reason = format!("a run ended without results, {}: {said}", output.status);
                self.note_failed(&reason, self.folder);
            }
            return Ok(false);
        };
        self.refused = 0;
        // One of which nobody can tell whether a claim held has tested nothing.
        let is_judged = |claim: &Claim| claim.verdict != ClaimVerdict::Unknown;
        let is_checked = results.verdict != RunVerdict::HarnessError && results.claims.iter().any(is_judged);
        self.record.runs += u64::from(is_checked);
        self.record.load_seconds += results.load_seconds;
        self.record.faults += results.faults.len() as u64;
        self.record.ops += results.ops.ok;
        if let Some(failovers) = &mut self.record.failovers {
            *failovers += results.failovers.unwrap_or(0);
        }
        let is_complete = self.record.weigh_evidence(&results);
        self.stalls.learn(&ended.fitted, &results);
        let (sights, file_events) = RunFolder::open(&folder)
            .map(|run| sights_of(&run))
            .unwrap_or_default();
        let faults = if is_checked { &results.faults[..] } else { &[] };
        if self.field.learn_syncs(faults, &file_events) {
            output::note(
                "note: the nodes do not sync their files under load, so faults no longer wait for a sync",
            );
        }
        let is_systematic = self
            .crash_points
            .learn(ended.trial.seed, faults, &file_events, is_complete);
        if self.is_guided && !is_systematic {
            self.corpus.learn(&ended.trial, &sights);
            self.save_corpus();
        } else {
            for sight in &sights {
                self.corpus.seen.add(sight);
            }
        }
        // A system that fails before it has served a client is set up wrongly, which is no finding.
        let is_finding = (results.ops.ok > 0 || results.is_only_suite() && !results.faults.is_empty())
            && results
                .error_of_system()
                .is_some_and(|it| it != SystemError::NoStart);
        if results.verdict == RunVerdict::Violation || is_finding && !self.field.system.is_bundled() {
            self.keep(results, &folder, ended.trial.strategy);
            return Ok(true);
        }
        if let Some(FasterRun {
            directory, reason, ..
        }) = &faster_run
            && (results.verdict == RunVerdict::HarnessError || !self.note_failed(reason, directory))
        {
            remove(directory);
        }
        match results.verdict {
            RunVerdict::HarnessError if !ended.was_cut_short => {
                let is_kept = self.note_failed(&results.reason, &folder);
                if is_finding && self.crashed.is_none() {
                    self.crashed = Some((Stored { results, folder }, ended.trial.strategy, Instant::now()));
                } else if !is_kept {
                    remove(&folder);
                }
            }
            // Without a fault's evidence a run has no verdict; that it broke no claim is all that matters here.
            _ => remove(&folder),
        }
        Ok(false)
    }

    /// Saves the corpus. A failure is reported once, and hides no violation.
    fn save_corpus(&mut self) {
        if let Some(Err(failure)) = self.memory.as_ref().map(|path| self.corpus.write(path)) {
            output::note_once(&format!("error: {failure}"));
        }
    }

    fn keep(&mut self, results: Results, run: &Path, strategy: String) {
        if let Err(failure) = self.leave(results, run, strategy) {
            self.progress.say(&format!("error: {failure}"));
        }
    }

    /// Goes on after a run that could not be started, unless none can be.
    fn refuse(&mut self, said: &str, is_refused: bool) -> Result<()> {
        self.refused += 1;
        match self.refused {
            REFUSED_MAX.. => Err(Failure::host(format!(
                "no run can be started; the last one printed:\n{said}"
            ))),
            1 if is_refused => {
                self.progress.say(&format!("a run could not be started: {said}"));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Makes the run that was found the one of this search.
    fn leave(&mut self, mut results: Results, run: &Path, strategy: String) -> Result<()> {
        let broken = Target::all(&results).into_iter().next();
        let system_error = results.error_of_system();
        // First of all: what cannot be written hides no violation.
        let found = self.record.found.insert(Found {
            what: broken.map_or_else(
                || system_error.map_or("a violation", SystemError::label).to_owned(),
                |target| target.to_string(),
            ),
            system_error,
            reason: results.reason.clone(),
            events: scenario(&results, &Schedule::default()),
            strategy: Some(strategy),
            again: crate::rerun::repro(&run.display().to_string()),
            run: Some(run.to_owned()),
        });
        take_over(run, self.folder)?;
        found.run = Some(self.folder.to_owned());
        found.again = crate::rerun::repro(&self.folder.display().to_string());
        if let Some(store) = self.folder.parent().and_then(Path::parent) {
            point_latest(store, self.folder)?;
        }
        let all_read_modes = !results.command.contains(" --read-mode ");
        let (run, test) = settle(self.folder, None, all_read_modes)?;
        results.command.clone_from(&test.command);
        write_results(&run, &results)?;
        if let Err(failure) = redraw(&run) {
            // The page is only another form of what is kept.
            output::note(&format!("error: {failure}"));
        }
        Ok(())
    }

    /// Notes a run that failed by itself: the system may have ended there without being asked to. Returns whether its folder is to be
    /// kept, as the first of its kind.
    fn note_failed(&mut self, reason: &str, folder: &Path) -> bool {
        let failed = &mut self.record.failed;
        if let Some(known) = failed.iter_mut().find(|known| alike(&known.reason, reason)) {
            known.times += 1;
            return false;
        }
        if failed.len() == FAILED_MAX {
            return false;
        }
        failed.push(Failed {
            reason: reason.to_owned(),
            times: 1,
            run: folder.to_owned(),
        });
        let (folder, reason) = (folder.display(), beginning(reason));
        self.progress
            .say(&format!("a run ended with an error: {folder}: {reason}"));
        true
    }

    fn seen(&self) -> Seen {
        let seen = &self.corpus.seen;
        Seen {
            different: seen.count(),
            estimated: seen.estimated(),
            chance_of_new: seen.chance_of_new(),
        }
    }

    /// What came of it.
    pub(super) fn record(&self, subject: String) -> Record {
        Record {
            subject,
            seen: self.seen(),
            crash_points: self.crash_points.points.clone(),
            ..self.record.clone()
        }
    }

    /// Removes what was only there to be tried; runs that are kept stay.
    pub(super) fn tidy(&self) {
        let tried = self.folder.join(TRIED);
        // It leads into one of the runs, which may be kept.
        let _ = fs::remove_file(tried.join("latest"));
        let found = self.record.found.iter().filter_map(|found| found.run.as_deref());
        let failed = self.record.failed.iter().map(|failed| failed.run.as_path());
        let kept: Vec<&Path> = failed.chain(found).collect();
        for family in fs::read_dir(&tried).into_iter().flatten().flatten() {
            for run in fs::read_dir(family.path()).into_iter().flatten().flatten() {
                if !kept.contains(&run.path().as_path()) {
                    remove(&run.path());
                }
            }
            // Only where it is empty, or a file or link.
            let _ = fs::remove_dir(family.path()).or_else(|_| fs::remove_file(family.path()));
        }
        let _ = fs::remove_dir(&tried);
        let _ = fs::remove_dir(self.folder);
    }
}

/// What `run --json` prints about acceleration.
#[derive(Default, serde::Deserialize)]
struct Speeds {
    acceleration: Option<Acceleration>,
    faster_run: Option<FasterRun>,
}

/// Why a run ended without results: its error, or else its last words.
fn complaint(stderr: &[u8]) -> String {
    let said = last_words(stderr);
    let error = said.strip_prefix("error: ");
    let error = error.or_else(|| Some(said.split_once("\nerror: ")?.1));
    error.unwrap_or(&said).to_owned()
}

/// Whether two runs failed in the same way: reasons differ in numbers, such as those of processes, and in how many more nodes did the same.
fn alike(a: &str, b: &str) -> bool {
    let words = |text: &str| -> String {
        let parts = text.split("; ").filter(|part| !part.starts_with("so did "));
        parts
            .flat_map(str::chars)
            .filter(|c| !c.is_ascii_digit())
            .collect()
    };
    words(a) == words(b)
}

/// Removes the folder of a run that nobody will look at. The nodes of one that was just ended may write for some moments yet. If it
/// cannot be removed, that is no reason to end the search.
fn remove(folder: &Path) {
    let begun = Instant::now();
    while fs::remove_dir_all(folder).is_err() && folder.exists() && begun.elapsed() < LAST_WRITES {
        std::thread::sleep(LAST_WRITES / 20);
    }
}

#[cfg(test)]
mod tests {
    use super::{alike, complaint};

    #[test]
    fn a_run_that_ends_with_an_error_is_told_by_that_alone() {
        assert_eq!(
            complaint(b"error: no room\n  make some\n"),
            "no room\n  make some"
        );
        assert_eq!(complaint(b"seed 5\nerror: no room\n"), "no room");
        assert_eq!(complaint(b"seed 5\njudging\n"), "seed 5\njudging");
    }

    #[test]
    fn reasons_are_alike_whatever_their_numbers() {
        assert!(alike(
            "n2 (process 17) ended by itself",
            "n1 (process 4) ended by itself"
        ));
        assert!(alike("n1 ended; so did n2", "n1 ended; so did n2 and n3"));
        assert!(!alike("n1 ended; so did n2", "n1 ended; so did n2; n3 panicked"));
        assert!(!alike("n2 ended by itself", "no node led within 20 s"));
    }
}
