//! The initial conditions of a run, generated from a seed or taken from a script.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::sim::config::SimConfig;
use crate::sim::faults::{Nemesis, PlannedFault, Triggers, plan_faults};
use crate::sim::network::NetworkConditions;
use crate::sim::random::{RandomSource, Randomness, Tape};
use crate::sim::script::{ClockStart, Script};

/// The maximum sync latency of a healthy disk, in microseconds.
pub(super) const HEALTHY_SYNC_US: u64 = 300;
/// The maximum sync latencies that a run chooses from.
const SYNC_US: [u64; 3] = [HEALTHY_SYNC_US, 2_000, 30_000];
/// Clients start no earlier than this, because the cluster needs a leader first.
const FIRST_REQUEST_US: u64 = 100_000;

/// Everything that is decided before a run starts.
pub(super) struct InitialConditions {
    /// The run's script. In a generated run, the faults are in `planned` instead.
    pub(super) script: Script,
    /// Faults whose targets are chosen at injection time.
    pub(super) planned: Vec<PlannedFault>,
    pub(super) triggers: Triggers,
    /// The time of each client's first request, in a generated run.
    pub(super) first_request_us: Vec<u64>,
    pub(super) random: Randomness,
}

impl InitialConditions {
    /// Generates the initial conditions from a seed, for `threads` client threads.
    pub(super) fn generate(seed: u64, config: &SimConfig, threads: usize) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let conditions = match config.nemesis.contains(&Nemesis::Partition) {
            true => NetworkConditions::generate(&mut rng),
            false => NetworkConditions::generate(&mut rng).lossless(),
        };
        let triggers = Triggers::generate(&mut rng, &config.nemesis);
        let drift_ppm = match config.nemesis.contains(&Nemesis::Clock) {
            true => config.clock_drift_ppm,
            false => 0,
        };
        let clocks = (0..config.total_nodes())
            .map(|_| clock(&mut rng, drift_ppm))
            .collect();
        let planned = plan_faults(&mut rng, config.safety_us, &config.nemesis);
        let request_us = |_| FIRST_REQUEST_US + rng.next_u64() % (config.think_us_max + 1);
        let first_request_us = (0..threads).map(request_us).collect();
        let sync_us_max = SYNC_US[rng.next_u32() as usize % SYNC_US.len()];
        let script = Script {
            conditions,
            sync_us_max,
            clocks,
            slow_leaders: triggers.slow_leaders,
            faults: Vec::new(),
            heal_us: config.safety_us,
            random_source: RandomSource { tape: None, seed },
        };
        let tape = config.record.then(Tape::default);
        Self {
            script,
            planned,
            triggers,
            first_request_us,
            random: Randomness::Generated {
                rng: Box::new(rng),
                tape,
            },
        }
    }

    /// Takes the initial conditions from a script.
    pub(super) fn of(script: &Script) -> Self {
        Self {
            planned: Vec::new(),
            triggers: Triggers {
                ambush: None,
                isolates_changers: false,
                slow_leaders: script.slow_leaders,
            },
            first_request_us: Vec::new(),
            random: Randomness::replayed(script.random_source.clone()),
            script: script.clone(),
        }
    }

    /// The time of a thread's first request.
    pub(super) fn first_request_us(&self, thread: usize) -> u64 {
        self.first_request_us
            .get(thread)
            .copied()
            .unwrap_or(FIRST_REQUEST_US)
    }
}

/// The initial conditions that a seed generates for `threads` client threads, as labels such as `loss 1000`.
#[must_use]
pub fn features(seed: u64, config: &SimConfig, threads: usize) -> Vec<String> {
    let InitialConditions {
        script,
        planned,
        triggers,
        ..
    } = InitialConditions::generate(seed, config, threads);
    let network = script.conditions;
    let mut features = vec![
        format!("delay {}", network.delay_us_max),
        format!("stragglers {}", network.straggler_ppm),
        format!("straggling {}", network.straggler_us_max),
        format!("loss {}", network.loss_ppm),
        format!("duplication {}", network.duplication_ppm),
        format!("sync {}", script.sync_us_max),
        format!("ambush {:?}", triggers.ambush),
        format!("isolates changers {}", triggers.isolates_changers),
        format!("slow leaders {}", triggers.slow_leaders),
        format!("faults up to {}", planned.len().next_power_of_two()),
    ];
    let kinds = planned.iter().map(|fault| format!("{:?}", fault.kind));
    features.extend(kinds.collect::<BTreeSet<String>>());
    features
}

fn clock(rng: &mut ChaCha8Rng, drift_ppm: u64) -> ClockStart {
    // Bugs tend to appear at the bounds, so the two extremes together are as likely as all other values.
    let drift = match rng.next_u32() % 4 {
        0 => 0,
        1 => 2 * drift_ppm,
        _ => rng.next_u64() % (2 * drift_ppm + 1),
    };
    ClockStart {
        rate_ppm: 1_000_000 - drift_ppm + drift,
        offset_us: rng.next_u64() % 1_000_000_000,
    }
}
