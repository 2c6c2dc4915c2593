//! Chubby in the simulator, with the Paxos invariants and clients that detect stale reads. The harness runs the same
//! seeds with a checked history.

use std::collections::BTreeMap;

use splitbrain_chubby::{Chubby, Mutant, Options, ReadMode};
use splitbrain_consensus::sim::{
    ClientOutcome, ClientRequest, Clients, Nemesis, Outcome, SimConfig, simulate,
};
use splitbrain_service::{Command, Query, Registers, Response};
use splitbrain_stage::simulation::{assert_detected, assert_deterministic, cases};

/// The number of registers. It is small so that they are constantly cached and written.
const KEYS: u64 = 3;
const DRIFT_PPM: u64 = 300_000;

/// Clients that write and read a few registers. Slots order all writes, so a read is stale if it returns an earlier
/// version than any client had observed before the read was invoked.
struct StaleReadDetector {
    modes: &'static [ReadMode],
    threads: Vec<Thread>,
    /// The highest version that any client has observed, by key.
    seen: BTreeMap<u64, u64>,
    stale_reads: u64,
}

#[derive(Clone, Default)]
struct Thread {
    ops: u64,
    key: u64,
    /// The key's highest observed version when the operation was invoked.
    seen_before: u64,
}

impl StaleReadDetector {
    fn new(modes: &'static [ReadMode]) -> Self {
        Self {
            modes,
            threads: vec![Thread::default(); 10],
            seen: BTreeMap::new(),
            stale_reads: 0,
        }
    }
}

impl Clients<ReadMode> for StaleReadDetector {
    fn threads(&self) -> usize {
        self.threads.len()
    }

    fn invoke(&mut self, at: usize, _now_us: u64) -> Option<ClientRequest<ReadMode>> {
        let thread = &mut self.threads[at];
        thread.ops += 1;
        let op = thread.ops;
        let key = (op / 2 + at as u64) % KEYS;
        thread.key = key;
        thread.seen_before = self.seen.get(&key).copied().unwrap_or(0);
        if op.is_multiple_of(4) {
            let value = (at as u64 * 1_000_000 + op).cast_signed();
            return Some(ClientRequest::Write(Command::Write { key, value }.encode()));
        }
        Some(ClientRequest::Read {
            mode: self.modes[op as usize % self.modes.len()],
            query: Query::Read { key }.encode(),
        })
    }

    fn complete(&mut self, at: usize, _now_us: u64, outcome: ClientOutcome) {
        let ClientOutcome::Result { result, .. } = outcome else {
            return;
        };
        let version = match Response::decode(&result).expect("an answer of the service") {
            Response::Value { version, .. } | Response::Written { version } => version.0,
            other => panic!("nobody asked for {other:?}"),
        };
        let thread = &self.threads[at];
        self.stale_reads += u64::from(version < thread.seen_before);
        let seen = self.seen.entry(thread.key).or_default();
        *seen = version.max(*seen);
    }
}

const ALL: &[ReadMode] = &[ReadMode::Cached, ReadMode::Master, ReadMode::Log];

fn run(seed: u64, config: &SimConfig, mutant: Option<Mutant>, modes: &'static [ReadMode]) -> (Outcome, u64) {
    let mut options = Options {
        clock_drift_bound_ppm: DRIFT_PPM,
        mutant,
        ..Options::default()
    };
    if seed % 2 == 1 {
        // Sessions must outlast a failover, or every cache is empty by the time there is a new master.
        options.session_lease_us = 1_000_000;
        options.master_lease_us = 60_000;
        options.cell.election_timeout_us = 60_000;
        options.cell.heartbeat_interval_us = 12_000;
    }
    options.cell.snapshot_threshold_slots = 100;
    options.cell.snapshot_trailing_slots = 10;
    let mut clients = StaleReadDetector::new(modes);
    let outcome = simulate::<Chubby, _, _>(seed, config, options, &Registers::new(), &mut clients);
    (outcome, clients.stale_reads)
}

fn config(nemesis: &[Nemesis]) -> SimConfig {
    SimConfig {
        nodes: 3,
        nemesis: nemesis.to_vec(),
        clock_drift_ppm: DRIFT_PPM,
        think_us_max: 40_000,
        ..SimConfig::default()
    }
}

#[test]
fn invariants_hold_and_no_read_is_stale() {
    let mut answers = 0;
    for seed in 0..cases(10) {
        let config = SimConfig {
            clock_drift_ppm: DRIFT_PPM,
            ..SimConfig::default()
        };
        let (outcome, stale_reads) = run(seed, &config, None, ALL);
        assert_eq!(
            (outcome.failure, stale_reads),
            (None, 0),
            "seed {seed} at {} us: {:#?}",
            outcome.at_us,
            outcome.faults
        );
        answers += outcome.stats.responses;
    }
    assert!(answers > 325 * cases(10), "only {answers} responses");
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    assert_deterministic(SimConfig::default(), |seed, config| {
        run(seed, config, None, ALL).0
    });
}

const CACHED: &[ReadMode] = &[ReadMode::Cached];
const MASTER: &[ReadMode] = &[ReadMode::Master];

/// Each mutant returns a stale value with a seed for which the clean core returns none. The lock-delay does not affect
/// reads, and a golden script covers a master that forgets sessions.
#[test]
fn mutants_return_stale_values() {
    use Nemesis::{Clock, Kill, Partition};
    let pinned: [((Mutant, &[Nemesis], _), u64); 7] = [
        ((Mutant::WriteBeforeInvalidation, &[Partition], CACHED), 0),
        ((Mutant::CachedWhileWritten, &[Partition], CACHED), 0),
        ((Mutant::OvertakenAnswerCached, &[Partition], CACHED), 1),
        ((Mutant::CacheOutlivesSession, &[Partition], CACHED), 0),
        ((Mutant::FailOverIgnored, &[Partition, Kill], CACHED), 1),
        ((Mutant::MasterOutlivesLease, &[Partition], MASTER), 1),
        ((Mutant::LeaseIgnoresDrift, &[Partition, Clock], CACHED), 90),
    ];
    assert_detected(&pinned, |(mutant, nemesis, modes), seed| {
        let stale = |mutant| run(seed, &config(nemesis), mutant, modes).1;
        let is_detected = stale(Some(mutant)) > 0;
        assert!(
            !is_detected || stale(None) == 0,
            "the clean core fails seed {seed}"
        );
        is_detected
    });
}
