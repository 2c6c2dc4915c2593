//! Clients and assertions for tests that run a protocol in the simulator. The harness runs the same protocols with a
//! checked history.

use std::fmt::Debug;

use proptest::test_runner::Config;
use splitbrain_consensus::sim::{ClientOutcome, ClientRequest, Clients, Outcome, SimConfig};
use splitbrain_service::{Command, Query};

/// The number of cases for a randomized test: `usual` times `SPLITBRAIN_TEST_FACTOR`.
///
/// # Panics
/// If the variable is not a number.
#[must_use]
pub fn cases(usual: u64) -> u64 {
    let factor = std::env::var("SPLITBRAIN_TEST_FACTOR").map_or(Ok(1), |factor| factor.parse());
    usual * factor.expect("SPLITBRAIN_TEST_FACTOR must be a positive integer")
}

/// Settings for a property test that generates the same [`cases`] on every run.
#[must_use]
pub fn seeded(usual: u64) -> Config {
    Config {
        cases: u32::try_from(cases(usual)).unwrap_or(u32::MAX),
        failure_persistence: None,
        ..Config::default()
    }
}

/// Ten clients that write and read four keys, in every read mode.
pub struct RegisterClients<M> {
    modes: Vec<M>,
    ops: [u64; 10],
}

impl<M: Copy> RegisterClients<M> {
    /// Takes the protocol's `ReadMode::ALL`.
    pub fn new(modes: &[(M, &str)]) -> Self {
        Self {
            modes: modes.iter().map(|(mode, _)| *mode).collect(),
            ops: [0; 10],
        }
    }
}

impl<M: Copy> Clients<M> for RegisterClients<M> {
    fn threads(&self) -> usize {
        self.ops.len()
    }

    fn invoke(&mut self, thread: usize, _now_us: u64) -> Option<ClientRequest<M>> {
        self.ops[thread] += 1;
        let op = self.ops[thread];
        let key = op % 4;
        if op.is_multiple_of(2) {
            let value = (thread as u64 * 1_000_000 + op).cast_signed();
            return Some(ClientRequest::Write(Command::Write { key, value }.encode()));
        }
        Some(ClientRequest::Read {
            mode: self.modes[(op / 2) as usize % self.modes.len()],
            query: Query::Read { key }.encode(),
        })
    }

    fn complete(&mut self, _thread: usize, _now_us: u64, _outcome: ClientOutcome) {}
}

/// Asserts that [`cases`]`(seeds)` runs keep their invariants and recover, with `responses_min` responses on average.
pub fn assert_clean(seeds: u64, responses_min: u64, run: impl Fn(u64) -> Outcome) {
    let mut responses = 0;
    for seed in 0..cases(seeds) {
        let outcome = run(seed);
        let (at_us, faults) = (outcome.at_us, &outcome.faults);
        assert_eq!(outcome.failure, None, "seed {seed} at {at_us} us: {faults:#?}");
        responses += outcome.stats.responses;
    }
    assert!(
        responses > responses_min * cases(seeds),
        "only {responses} responses"
    );
}

/// Asserts that a run without faults has one election and more than `responses_min` responses.
pub fn assert_stable_without_faults(
    mut config: SimConfig,
    responses_min: u64,
    run: impl Fn(u64, &SimConfig) -> Outcome,
) {
    config.nemesis.clear();
    let outcome = run(1, &config);
    assert_eq!(outcome.failure, None);
    assert_eq!(outcome.stats.elections, 1);
    assert!(outcome.stats.responses > responses_min, "{:?}", outcome.stats);
}

/// Asserts that the seed, and nothing else, determines the trace and the faults.
pub fn assert_deterministic(mut config: SimConfig, run: impl Fn(u64, &SimConfig) -> Outcome) {
    (config.trace, config.safety_us) = (true, 3_000_000);
    let trace = |seed| {
        let outcome = run(seed, &config);
        (outcome.trace.expect("it was requested"), outcome.faults)
    };
    let first = trace(1);
    assert!(first.0.lines().count() > 1_000);
    assert_eq!(first, trace(1));
    assert_ne!(first, trace(2));
}

/// Asserts that each mutant is detected by the seed pinned for it.
///
/// # Panics
/// If one is not. A change to a core or to the simulator can move a detection to another seed, so the message names
/// the seeds to pin instead.
pub fn assert_detected<M: Copy + Debug>(pinned: &[(M, u64)], detects: impl Fn(M, u64) -> bool) {
    const SEEDS_MAX: u64 = 2_000;
    let missed = pinned.iter().filter(|(mutant, seed)| !detects(*mutant, *seed));
    let search = |(mutant, _): &(M, u64)| (*mutant, (0..SEEDS_MAX).find(|seed| detects(*mutant, *seed)));
    let missed: Vec<_> = missed.map(search).collect();
    assert!(
        missed.is_empty(),
        "pinned seeds no longer detect these mutants; pin these instead: {missed:?}"
    );
}
