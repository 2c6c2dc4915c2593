//! Compares latency with Raft, for the same requests and network, in virtual time. To print the figures:
//! `cargo test -p splitbrain-parallel-raft --test core latency -- --nocapture`.

use splitbrain_consensus::sim::{
    ClientOutcome, ClientRequest, Clients, ClockStart, NetworkConditions, RandomSource, Script, SimConfig,
    Simulated, replay,
};
use splitbrain_service::{Command, Query, Registers, command_keys, query_keys};

const NODES: u16 = 3;
const CLIENTS: usize = 30;
/// How long the network delays messages.
const LASTS_US: u64 = 4_000_000;

/// Clients that write and read 100 keys and record the latencies.
struct Timed<M> {
    mode: M,
    ops: Vec<u64>,
    invoked_us: Vec<u64>,
    latencies_us: Vec<u64>,
}

impl<M: Copy> Clients<M> for Timed<M> {
    fn threads(&self) -> usize {
        CLIENTS
    }

    fn invoke(&mut self, thread: usize, now_us: u64) -> Option<ClientRequest<M>> {
        self.ops[thread] += 1;
        self.invoked_us[thread] = now_us;
        let key = (self.ops[thread] * 31 + thread as u64 * 7) % 100;
        Some(if self.ops[thread].is_multiple_of(2) {
            let query = Query::Read { key }.encode();
            ClientRequest::Read {
                mode: self.mode,
                query,
            }
        } else {
            ClientRequest::Write(Command::Write { key, value: 1 }.encode())
        })
    }

    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome) {
        if now_us < LASTS_US && matches!(outcome, ClientOutcome::Result { .. }) {
            self.latencies_us.push(now_us - self.invoked_us[thread]);
        }
    }
}

/// The median and the 99th percentile, microseconds.
fn latency_us<P: Simulated>(
    name: &str,
    options: P::Options,
    mode: &str,
    late_ppm: u32,
    overtakes: bool,
) -> [u64; 2] {
    let script = Script {
        conditions: NetworkConditions {
            delay_us_min: 100,
            delay_us_max: 1_000,
            straggler_ppm: late_ppm,
            straggler_us_max: 100_000,
            loss_ppm: 0,
            duplication_ppm: 0,
        },
        sync_us_max: 300,
        clocks: vec![
            ClockStart {
                offset_us: 0,
                rate_ppm: 1_000_000,
            };
            NODES.into()
        ],
        slow_leaders: false,
        faults: Vec::new(),
        heal_us: LASTS_US,
        random_source: RandomSource { tape: None, seed: 1 },
    };
    let config = SimConfig {
        nodes: NODES,
        think_us_max: 40_000,
        ..SimConfig::default()
    };
    let mut clients = Timed {
        mode: P::read_mode(mode).expect("a mode of both"),
        ops: vec![0; CLIENTS],
        invoked_us: vec![0; CLIENTS],
        latencies_us: Vec::new(),
    };
    let blank = Registers::new().overtaken(overtakes);
    let outcome = replay::<P, _, _>(&script, &config, options, &blank, &mut clients);
    assert_eq!(outcome.failure, None, "{name}");
    let mut all = clients.latencies_us;
    all.sort_unstable();
    let [p50, p99] = [50, 99].map(|percent| all[all.len() * percent / 100]);
    let late = f64::from(late_ppm) / 10_000.0;
    eprintln!(
        "{late} % late, {name}: {} answers, p50 {p50} us, p99 {p99} us",
        all.len()
    );
    [p50, p99]
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_median_is_lower_than_in_raft_and_the_tail_no_worse_by_much() {
    for late_ppm in [0, 10_000] {
        let raft = splitbrain_raft::Options::default();
        let raft = latency_us::<splitbrain_raft::Raft>("raft", raft, "log", late_ppm, false);
        let parallel = splitbrain_parallel_raft::Options {
            command_keys,
            query_keys,
            ..splitbrain_parallel_raft::Options::default()
        };
        let parallel = latency_us::<splitbrain_parallel_raft::ParallelRaft>(
            "parallel-raft",
            parallel,
            "log",
            late_ppm,
            true,
        );
        let is_no_worse = parallel[0] < raft[0] && parallel[1] < raft[1] * 3 / 2;
        assert!(is_no_worse, "{parallel:?} beside {raft:?}");
    }
}
