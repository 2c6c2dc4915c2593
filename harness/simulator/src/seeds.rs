//! Runs many seeds in parallel, each on one thread.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, Once};
use std::thread;
use std::time::{Duration, Instant};

use splitbrain_check::Operations;
use splitbrain_checker::Verdict;
use splitbrain_consensus::sim::{Failure, Nemesis, Outcome, SimConfig, features};
use splitbrain_reports::results::Counterexample;

use super::client_config::{ClientConfig, FixedSettings, RATE_DEFAULT};
use super::guided::Guide;
use super::protocols::{CLOCK_DRIFT_PPM, SimulatedSystem};
use super::recording::Invocation;
use super::recording::Recording;
use super::verdict::{CheckedHistory, check};
use crate::config::unpromised;

thread_local! {
    /// Where this thread last panicked.
    static LAST_PANIC: Cell<Option<String>> = const { Cell::new(None) };
    /// Whether this thread is running a simulation, whose panics are caught and reported as findings.
    static SIMULATES: Cell<bool> = const { Cell::new(false) };
}

/// The settings that all seeds of a search share.
#[derive(Clone)]
pub struct Campaign {
    pub(super) system: SimulatedSystem,
    pub(super) mutant: Option<&'static str>,
    /// The configuration of the simulation, except for the parts that each seed generates.
    pub config: SimConfig,
    /// The settings that are fixed instead of generated.
    pub(super) fixed: FixedSettings,
    /// The approximate number of operations that a run's clients invoke per second of virtual time.
    pub rate: u32,
    /// Whether to continue after the first failing seed.
    pub keep_going: bool,
    /// The number of seeds that run in parallel. The default is one per core.
    pub(crate) workers: Option<usize>,
}

/// How a seed failed.
#[derive(Clone, Debug)]
pub enum SeedFailure {
    /// An invariant of the protocol was violated, or the healed cluster made no progress.
    Protocol(Failure),
    /// A claim was violated.
    Claim(Box<Counterexample>),
}

/// The result of a simulated run.
pub(super) struct RunResult {
    pub(super) outcome: Outcome,
    pub(super) history: Operations,
    /// A description of each operation, for workloads other than registers.
    pub(super) texts: Vec<String>,
    pub(super) invocations: Vec<Invocation>,
    /// How it failed, if it did, or why the result is unknown.
    pub(super) failure: Result<Option<SeedFailure>, String>,
}

/// A seed that failed.
#[derive(Clone, Debug)]
pub struct FailingSeed {
    /// The seed.
    pub seed: u64,
    /// How it failed.
    pub failure: SeedFailure,
    /// The run.
    pub outcome: Outcome,
    /// The real time from the start of the search until it failed.
    pub after: Duration,
}

/// A seed for whose history the checker reached no verdict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UncheckedSeed {
    /// The seed.
    pub seed: u64,
    /// Why there is no verdict.
    pub reason: String,
}

/// The result of a search over many seeds.
#[derive(Clone, Debug, Default)]
pub struct Finding {
    /// Seeds that were run.
    pub seeds: u64,
    /// Seeds that failed.
    pub failed: u64,
    /// Seeds for whose history the checker reached no verdict.
    pub undecided: u64,
    /// The lowest of these that was run, and why.
    pub without_verdict: Option<UncheckedSeed>,
    /// The lowest seed that failed, of those that were run.
    pub caught: Option<FailingSeed>,
    /// Virtual time over all seeds, seconds.
    pub virtual_seconds: f64,
    /// Real time, seconds.
    pub real_seconds: f64,
    /// Time of all workers together, seconds.
    pub worker_seconds: f64,
    /// Requests that got a response.
    pub responses: u64,
    /// Terms that had a leader.
    pub elections: u64,
    /// Faults that were injected.
    pub faults: u64,
    /// The events of the last run, if a trace was requested.
    pub trace: Option<String>,
}

/// Receives the progress of a search.
pub trait Watcher: Sync {
    /// Reports that `done` seeds have completed, of which `failed` failed.
    fn seeds_done(&self, done: u64, failed: u64);
}

impl Campaign {
    /// A campaign with the default workload.
    #[must_use]
    pub fn new(system: SimulatedSystem, mutant: Option<&'static str>) -> Self {
        let config = SimConfig {
            clock_drift_ppm: CLOCK_DRIFT_PPM,
            ..SimConfig::default()
        };
        Self {
            system,
            mutant,
            config,
            fixed: FixedSettings::default(),
            rate: RATE_DEFAULT,
            keep_going: false,
            workers: None,
        }
    }

    /// The name of the system or of the mutant, such as `raft/commit-older-term`.
    pub(super) fn subject(&self) -> String {
        let name = self.system.system.name();
        self.mutant
            .map_or(name.to_owned(), |mutant| format!("{name}/{mutant}"))
    }

    /// The command that runs `seed` again.
    #[must_use]
    pub fn replay_command(&self, seed: u64) -> String {
        let name = self.system.system.name();
        let mut command = format!("{} simulate --system {name}", crate::rerun::program());
        if let Some(workload) = self.fixed.workload {
            command += &format!(" --workload {}", workload.name);
        }
        if let Some(mutant) = self.mutant {
            command += &format!(" --mutant {name}/{mutant}");
        }
        if self.config.nemesis != Nemesis::DEFAULT {
            let families = Nemesis::ALL
                .iter()
                .filter(|(family, _)| self.config.nemesis.contains(family));
            let names: Vec<_> = families.map(|(_, name)| *name).collect();
            command += &format!(" --nemesis {}", names.join(","));
        }
        if let Some(nodes) = self.fixed.nodes {
            command += &format!(" --nodes {nodes}");
        }
        if let Some(traitors) = self.fixed.traitors {
            command += &format!(" --traitors {traitors}");
        }
        if let Some(observers) = self.fixed.observers {
            command += &format!(" --observers {observers}");
        }
        if !self.fixed.read_modes.is_empty() {
            let modes: Vec<_> = self
                .fixed
                .read_modes
                .iter()
                .map(|mode| mode.name.clone())
                .collect();
            command += &format!(" --read-mode {}", modes.join(","));
        }
        if let Some(claim) = self.fixed.claim {
            command += &format!(" --consistency {claim}");
        }
        if self.rate != RATE_DEFAULT {
            command += &format!(" --rate {}", self.rate);
        }
        if self.config.safety_us != SimConfig::default().safety_us {
            command += &format!(" --safety-time {}ms", self.config.safety_us / 1000);
        }
        command + &format!(" --seeds {seed}")
    }

    /// The maximum think time with which `threads` clients reach the rate. It is capped so that the healed cluster has
    /// time to respond.
    fn think_us_max(&self, threads: usize) -> u64 {
        (2 * 1_000_000 * threads as u64 / u64::from(self.rate)).min(self.config.liveness_us / 2)
    }

    /// The number of parallel runs.
    pub(super) fn workers(&self) -> usize {
        let cores = || thread::available_parallelism().map_or(1, usize::from);
        self.workers.unwrap_or_else(cores).max(1)
    }

    /// Runs one seed.
    pub(super) fn run(&self, seed: u64) -> RunResult {
        let (client_config, config) = self.generate(seed);
        self.run_and_check(&client_config, || {
            (self.system.run)(seed, &config, self.mutant, &client_config)
        })
    }

    /// Runs the candidate with the highest score instead of `seed`, and records its coverage. Returns the seed that
    /// ran.
    fn run_guided(&self, seed: u64, guide: &Mutex<Guide>) -> (u64, RunResult) {
        let guide = || guide.lock().expect("no worker panics while it holds the lock");
        let seeds = guide().candidates(seed);
        let candidate = |seed| {
            let features = self.features(seed);
            (guide().score(&features), seed, features)
        };
        let best = seeds
            .into_iter()
            .map(candidate)
            .max_by(|a, b| a.0.total_cmp(&b.0));
        let (_, seed, features) = best.expect("a seed is its own candidate");
        let run_result = self.run(seed);
        guide().learn(
            features,
            &run_result.outcome.observations,
            run_result.outcome.stats.events,
        );
        (seed, run_result)
    }

    /// The features that a seed generates, as labels such as `nodes 3`.
    fn features(&self, seed: u64) -> Vec<String> {
        let (client_config, config) = self.generate(seed);
        let mut features = features(seed, &config, client_config.threads);
        features.push(format!("nodes {}", client_config.nodes));
        features.push(format!("observers {}", client_config.observers));
        features.push(format!("patience {}", client_config.op_timeout_us));
        let options = client_config.options.iter();
        features.extend(options.map(|(name, value)| format!("{name} {value}")));
        features
    }

    /// The configuration of the clients and of the cluster that a seed generates.
    pub(super) fn generate(&self, seed: u64) -> (ClientConfig, SimConfig) {
        let client_config = ClientConfig::generate(&self.system, &self.fixed, self.rate, seed);
        let config = SimConfig {
            nodes: client_config.nodes,
            observers: client_config.observers,
            traitors: self.traitors(client_config.nodes),
            op_timeout_us: client_config.op_timeout_us,
            think_us_max: self.think_us_max(client_config.threads),
            liveness_us: self.config.liveness_us + client_config.convergence_us(),
            ..self.config.clone()
        };
        (client_config, config)
    }

    /// The number of Byzantine nodes in a cluster of this size, if that fault is enabled.
    fn traitors(&self, nodes: u16) -> u16 {
        let tolerated = (self.system.system.properties().byzantine_nodes_max)(nodes.into());
        let usual = u16::try_from(tolerated).unwrap_or(u16::MAX).max(1);
        self.fixed.traitors.unwrap_or(usual)
    }

    /// Why no guarantee applies to the run of a seed, if it has more Byzantine nodes than the system tolerates.
    pub(super) fn why_no_guarantee(&self, seed: u64) -> Option<String> {
        let is_byzantine = self.config.nemesis.contains(&Nemesis::Traitor);
        let nodes = self.generate(seed).0.nodes;
        is_byzantine.then(|| unpromised(&self.system.system, self.traitors(nodes).into(), nodes.into()))?
    }

    /// Runs a simulation on this thread, and checks its history.
    pub(super) fn run_and_check(
        &self,
        client_config: &ClientConfig,
        run: impl FnOnce() -> (Outcome, Recording),
    ) -> RunResult {
        SIMULATES.set(true);
        let (mut outcome, recording) = run();
        SIMULATES.set(false);
        if let (Some(Failure::Panicked(what)), Some(place)) = (&mut outcome.failure, LAST_PANIC.take()) {
            *what = format!("{what} ({place})");
        }
        let CheckedHistory {
            history,
            texts,
            invocations,
            verdict,
        } = check(
            recording,
            client_config,
            self.fixed.claim,
            outcome.failure.is_none(),
        );
        let failure = match (&outcome.failure, verdict) {
            (Some(failure), _) => Ok(Some(SeedFailure::Protocol(failure.clone()))),
            (None, Verdict::Valid) => Ok(None),
            (None, Verdict::Invalid(counterexample)) => Ok(Some(SeedFailure::Claim(counterexample))),
            (None, Verdict::Unknown(reason)) => Err(reason),
        };
        RunResult {
            outcome,
            history,
            texts,
            invocations,
            failure,
        }
    }
}

/// Runs the seeds in ascending order, until one fails or all are done. A guided campaign replaces most with other
/// seeds.
pub fn hunt(campaign: &Campaign, seeds: Range<u64>, watcher: &impl Watcher) -> Finding {
    let started = Instant::now();
    let next = AtomicU64::new(seeds.start);
    let stop = AtomicBool::new(false);
    let finding = Mutex::new(Finding::default());
    let guide = campaign.config.observe.then(|| Mutex::new(Guide::default()));
    let workers = campaign.workers();
    record_panics();
    thread::scope(|scope| {
        for _ in 0..workers {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    let take = |seed| (seed < seeds.end).then(|| seed + 1);
                    let Ok(seed) = next.try_update(Ordering::Relaxed, Ordering::Relaxed, take) else {
                        break;
                    };
                    let began = Instant::now();
                    let (seed, RunResult { outcome, failure, .. }) = match &guide {
                        Some(guide) => campaign.run_guided(seed, guide),
                        None => (seed, campaign.run(seed)),
                    };
                    let mut finding = finding.lock().expect("no worker panics while it holds the lock");
                    finding.worker_seconds += began.elapsed().as_secs_f64();
                    if matches!(failure, Ok(Some(_))) && !campaign.keep_going {
                        stop.store(true, Ordering::Relaxed);
                    }
                    finding.note(seed, outcome, failure, started.elapsed());
                    watcher.seeds_done(finding.seeds, finding.failed);
                }
            });
        }
    });
    let mut finding = finding
        .into_inner()
        .expect("no worker panics while it holds the lock");
    finding.real_seconds = started.elapsed().as_secs_f64();
    finding
}

/// Installs a panic hook that records the location of a simulation's panic for its finding. Other panics are printed as
/// usual.
pub(super) fn record_panics() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let previous_hook = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            LAST_PANIC.set(info.location().map(ToString::to_string));
            if !SIMULATES.get() {
                previous_hook(info);
            }
        }));
    });
}

impl Finding {
    fn note(
        &mut self,
        seed: u64,
        mut outcome: Outcome,
        failure: Result<Option<SeedFailure>, String>,
        after: Duration,
    ) {
        self.seeds += 1;
        self.virtual_seconds += outcome.stats.virtual_us as f64 / 1e6;
        self.responses += outcome.stats.responses;
        self.elections += outcome.stats.elections;
        self.faults += outcome.faults.len() as u64;
        self.trace = outcome.trace.take();
        let failure = match failure {
            Ok(None) => return,
            Ok(Some(failure)) => failure,
            Err(reason) => {
                self.undecided += 1;
                if self
                    .without_verdict
                    .as_ref()
                    .is_none_or(|first| seed < first.seed)
                {
                    self.without_verdict = Some(UncheckedSeed { seed, reason });
                }
                return;
            }
        };
        self.failed += 1;
        if self.caught.as_ref().is_none_or(|caught| seed < caught.seed) {
            self.caught = Some(FailingSeed {
                seed,
                failure,
                outcome,
                after,
            });
        }
    }
}
