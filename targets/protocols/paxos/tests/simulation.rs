//! Multi-Paxos under the simulator, with its invariants. (The harness runs the same seeds with a checked history.)

use splitbrain_consensus::sim::{
    ClientOutcome, ClientRequest, Clients, Failure, Nemesis, Outcome, SimConfig, simulate,
};
use splitbrain_paxos::{Leadership, MUTANTS, Mutant, Options, Paxos, ReadMode};
use splitbrain_service::{Command, Query, Registers};

/// Clients that write and read a few keys, in both read modes.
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

fn run(seed: u64, config: &SimConfig, options: &Options) -> Outcome {
    let options = Options {
        snapshot_threshold_slots: 100,
        snapshot_trailing_slots: 10,
        ..options.clone()
    };
    let mut clients = Simple { ops: vec![0; 10] };
    simulate::<Paxos, _, _>(seed, config, options, &Registers::new(), &mut clients)
}

#[test]
fn clean_paxos_keeps_its_invariants_and_recovers() {
    let mut answers = 0;
    for seed in 0..60 {
        let outcome = run(seed, &SimConfig::default(), &Options::default());
        assert_eq!(
            outcome.failure, None,
            "seed {seed} at {} us: {:#?}",
            outcome.at_us, outcome.faults
        );
        answers += outcome.stats.answers;
    }
    assert!(answers > 20_000, "the seeds tested little: {answers} answers");
}

#[test]
fn a_cluster_without_faults_has_one_ballot_and_answers_nearly_everything() {
    let config = SimConfig {
        nemesis: Vec::new(),
        ..SimConfig::default()
    };
    let outcome = run(1, &config, &Options::default());
    assert_eq!(outcome.failure, None);
    assert_eq!(outcome.stats.elections, 1);
    assert!(outcome.stats.answers > 900, "{:?}", outcome.stats);
}

/// Nobody promises that they come to an end, but they never disagree.
#[test]
fn rivals_are_slower_and_as_safe() {
    let rivals = Options {
        leader: Leadership::None,
        ..Options::default()
    };
    let config = SimConfig {
        nemesis: vec![Nemesis::Partition, Nemesis::Kill],
        safety_us: 3_000_000,
        liveness_us: 1_000_000,
        ..SimConfig::default()
    };
    let mut answers = [0, 0];
    for seed in 0..10 {
        let outcome = run(seed, &config, &rivals);
        let is_kept = matches!(outcome.failure, None | Some(Failure::Stuck(_)));
        assert!(is_kept, "seed {seed}: {:?}", outcome.failure);
        answers[0] += outcome.stats.answers;
        answers[1] += run(seed, &config, &Options::default()).stats.answers;
    }
    assert!(answers[0] < answers[1], "rivals were served {answers:?}");
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let config = SimConfig {
        trace: true,
        safety_us: 3_000_000,
        ..SimConfig::default()
    };
    let trace = |seed| {
        run(seed, &config, &Options::default())
            .trace
            .expect("it was wanted")
    };
    let first = trace(1);
    assert!(first.lines().count() > 1_000);
    assert_eq!(first, trace(1));
    assert_ne!(first, trace(2));
}

/// What only clients see, the harness looks for with a checked history.
#[test]
fn planted_bugs_break_an_invariant() {
    const SEEN_BY_CLIENTS: [Mutant; 1] = [Mutant::LocalReadAfterRestart];
    let config = SimConfig {
        nodes: 3,
        liveness_us: 5_000_000,
        ..SimConfig::default()
    };
    for mutant in MUTANTS.iter().map(|info| info.mutant) {
        if SEEN_BY_CLIENTS.contains(&mutant) {
            continue;
        }
        let options = Options {
            mutant: Some(mutant),
            ..Options::default()
        };
        let mut failures = (0..400).filter_map(|seed| run(seed, &config, &options).failure);
        assert!(failures.next().is_some(), "{mutant} escaped");
    }
}
