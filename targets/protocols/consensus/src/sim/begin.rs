//! What a run begins with: drawn from a seed, or as a script has it.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

use crate::sim::config::SimConfig;
use crate::sim::faults::{Nemesis, PlannedFault, Temper, plan_faults};
use crate::sim::luck::{Chance, Luck, Tape};
use crate::sim::network::NetworkConditions;
use crate::sim::script::{ClockStart, Script};

/// The most that a healthy disk takes to sync, microseconds.
pub(super) const HEALTHY_SYNC_US: u64 = 300;
/// The same for the disks of one run, from healthy to struggling.
const SYNC_US: [u64; 3] = [HEALTHY_SYNC_US, 2_000, 30_000];
/// No client asks before that: the cluster needs a leader first.
const FIRST_ASK_US: u64 = 100_000;

/// What is decided before a run begins.
pub(super) struct Beginning {
    /// All that a script has; its faults are those of the plan where it is drawn.
    pub(super) script: Script,
    /// The faults that choose whom they strike.
    pub(super) planned: Vec<PlannedFault>,
    pub(super) temper: Temper,
    /// When each client asks first, where that is left to chance.
    pub(super) asks_us: Vec<u64>,
    pub(super) luck: Luck,
}

impl Beginning {
    /// Draws one from a seed, for so many client threads.
    pub(super) fn draw(seed: u64, config: &SimConfig, threads: usize) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let conditions = match config.nemesis.contains(&Nemesis::Partition) {
            true => NetworkConditions::draw(&mut rng),
            false => NetworkConditions::draw(&mut rng).lossless(),
        };
        let temper = Temper::draw(&mut rng, &config.nemesis);
        let drift_ppm = match config.nemesis.contains(&Nemesis::Clock) {
            true => config.clock_drift_ppm,
            false => 0,
        };
        let clocks = (0..config.nodes_in_all())
            .map(|_| clock(&mut rng, drift_ppm))
            .collect();
        let planned = plan_faults(&mut rng, config.safety_us, &config.nemesis);
        let ask_us = |_| FIRST_ASK_US + rng.next_u64() % (config.think_us_max + 1);
        let asks_us = (0..threads).map(ask_us).collect();
        let sync_us_max = SYNC_US[rng.next_u32() as usize % SYNC_US.len()];
        let script = Script {
            conditions,
            sync_us_max,
            clocks,
            slow_leaders: temper.slow_leaders,
            faults: Vec::new(),
            heal_us: config.safety_us,
            chance: Chance { tape: None, seed },
        };
        let tape = config.record.then(Tape::default);
        Self {
            script,
            planned,
            temper,
            asks_us,
            luck: Luck::Drawn {
                rng: Box::new(rng),
                tape,
            },
        }
    }

    /// As a script has it.
    pub(super) fn of(script: &Script) -> Self {
        Self {
            planned: Vec::new(),
            temper: Temper {
                ambush: None,
                isolates_changers: false,
                slow_leaders: script.slow_leaders,
            },
            asks_us: Vec::new(),
            luck: Luck::played(script.chance.clone()),
            script: script.clone(),
        }
    }

    /// When a thread asks first.
    pub(super) fn asks_us(&self, thread: usize) -> u64 {
        self.asks_us.get(thread).copied().unwrap_or(FIRST_ASK_US)
    }
}

/// What a seed draws before its run begins, for so many client threads, as labels such as `loss 1000`.
#[must_use]
pub fn features(seed: u64, config: &SimConfig, threads: usize) -> Vec<String> {
    let Beginning {
        script,
        planned,
        temper,
        ..
    } = Beginning::draw(seed, config, threads);
    let network = script.conditions;
    let mut features = vec![
        format!("delay {}", network.delay_us_max),
        format!("stragglers {}", network.straggler_ppm),
        format!("straggling {}", network.straggler_us_max),
        format!("loss {}", network.loss_ppm),
        format!("duplication {}", network.duplication_ppm),
        format!("sync {}", script.sync_us_max),
        format!("ambush {:?}", temper.ambush),
        format!("isolates changers {}", temper.isolates_changers),
        format!("slow leaders {}", temper.slow_leaders),
        format!("faults up to {}", planned.len().next_power_of_two()),
    ];
    let kinds = planned.iter().map(|fault| format!("{:?}", fault.kind));
    features.extend(kinds.collect::<BTreeSet<String>>());
    features
}

fn clock(rng: &mut ChaCha8Rng, drift_ppm: u64) -> ClockStart {
    // Extremes are where bounds break, so they are as likely as all between.
    let drift = match rng.next_u32() % 4 {
        0 => 0,
        1 => 2 * drift_ppm,
        _ => rng.next_u64() % (2 * drift_ppm + 1),
    };
    ClockStart {
        rate_ppm: 1_000_000 - drift_ppm + drift,
        shown_us: rng.next_u64() % 1_000_000_000,
    }
}
