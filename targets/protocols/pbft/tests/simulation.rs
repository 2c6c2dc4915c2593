//! The protocol under the simulator, with its invariants. (The harness runs the same seeds with a checked history.)

use splitbrain_consensus::sim::{
    ClientOutcome, ClientRequest, Clients, Failure, Nemesis, Outcome, SimConfig, simulate,
};
use splitbrain_pbft::{Options, Pbft, ReadMode};
use splitbrain_service::{Command, Query, Registers};

/// Clients that write and read a few keys, in all read modes.
struct Simple {
    ops: Vec<u64>,
}

impl Clients<ReadMode> for Simple {
    fn threads(&self) -> usize {
        self.ops.len()
    }

    fn invoke(&mut self, thread: usize, _now_us: u64) -> Option<ClientRequest<ReadMode>> {
        self.ops[thread] += 1;
        let op = self.ops[thread];
        let key = op % 4;
        if op.is_multiple_of(2) {
            let value = (thread as u64 * 1_000_000 + op).cast_signed();
            return Some(ClientRequest::Write(Command::Write { key, value }.encode()));
        }
        let (mode, _) = ReadMode::ALL[(op / 2) as usize % ReadMode::ALL.len()];
        Some(ClientRequest::Read {
            mode,
            query: Query::Read { key }.encode(),
        })
    }

    fn complete(&mut self, _thread: usize, _now_us: u64, _outcome: ClientOutcome) {}
}

fn run(seed: u64, config: &SimConfig) -> Outcome {
    let options = Options {
        checkpoint_interval: 40,
        ..Options::default()
    };
    let mut clients = Simple { ops: vec![0; 10] };
    simulate::<Pbft, _, _>(seed, config, options, &Registers::new(), &mut clients)
}

fn four_nodes() -> SimConfig {
    SimConfig {
        nodes: 4,
        safety_us: 5_000_000,
        ..SimConfig::default()
    }
}

#[test]
fn clean_nodes_keep_their_invariants_and_recover_though_one_of_them_lies() {
    let mut answers = 0;
    for seed in 0..40 {
        let mut config = four_nodes();
        if seed % 2 == 0 {
            config.nemesis.push(Nemesis::Traitor);
        }
        let outcome = run(seed, &config);
        assert_eq!(
            outcome.failure, None,
            "seed {seed} at {} us: {:#?}",
            outcome.at_us, outcome.faults
        );
        answers += outcome.stats.answers;
    }
    assert!(answers > 5_000, "the seeds tested little: {answers} answers");
}

#[test]
fn two_liars_of_four_nodes_divide_the_others() {
    let config = SimConfig {
        traitors: 2,
        safety_us: 20_000_000,
        nemesis: vec![Nemesis::Traitor],
        ..four_nodes()
    };
    let failures: Vec<_> = (0..10).map(|seed| run(seed, &config).failure).collect();
    let broken = failures
        .iter()
        .filter(|failure| matches!(failure, Some(Failure::Invariant(_))));
    assert!(broken.count() >= 8, "{failures:#?}");
}

#[test]
fn a_cluster_without_faults_has_one_primary_and_answers_nearly_everything() {
    let config = SimConfig {
        nemesis: Vec::new(),
        ..four_nodes()
    };
    let outcome = run(1, &config);
    assert_eq!(outcome.failure, None);
    assert_eq!(outcome.stats.elections, 1);
    assert!(outcome.stats.answers > 400, "{:?}", outcome.stats);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let mut config = SimConfig {
        trace: true,
        safety_us: 2_000_000,
        ..four_nodes()
    };
    config.nemesis.push(Nemesis::Traitor);
    let trace = |seed| run(seed, &config).trace.expect("it was wanted");
    let first = trace(1);
    assert!(first.lines().count() > 1_000);
    assert_eq!(first, trace(1));
    assert_ne!(first, trace(2));
}
