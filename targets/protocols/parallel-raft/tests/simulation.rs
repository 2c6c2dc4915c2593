//! ParallelRaft under the simulator, with its invariants. (The harness runs the same seeds with a checked history.)

use splitbrain_consensus::sim::{ClientOutcome, ClientRequest, Clients, Outcome, SimConfig, simulate};
use splitbrain_parallel_raft::{MUTANTS, Mutant, Options, ParallelRaft, ReadMode};
use splitbrain_service::{Command, Query, Registers, command_concerns, query_concerns};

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

fn run(seed: u64, config: &SimConfig, options: &Options) -> Outcome {
    let options = Options {
        snapshot_threshold_entries: 100,
        snapshot_trailing_entries: 10,
        message_entries_max: 1,
        command_concerns,
        query_concerns,
        ..options.clone()
    };
    let mut clients = Simple { ops: vec![0; 10] };
    let blank = Registers::new().overtaken(true);
    simulate::<ParallelRaft, _, _>(seed, config, options, &blank, &mut clients)
}

#[test]
fn clean_parallel_raft_keeps_its_invariants_and_recovers() {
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
fn a_cluster_without_faults_has_one_term_and_answers_nearly_everything() {
    let config = SimConfig {
        nemesis: Vec::new(),
        ..SimConfig::default()
    };
    let outcome = run(1, &config, &Options::default());
    assert_eq!(outcome.failure, None);
    assert_eq!(outcome.stats.elections, 1);
    assert!(outcome.stats.answers > 900, "{:?}", outcome.stats);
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
    const LEFT_TO_THE_HARNESS: [Mutant; 3] = [
        Mutant::ReadIndexUnconfirmed,
        Mutant::ReadIndexIgnored,
        Mutant::LocalReadAfterRestart,
    ];
    let config = SimConfig {
        nodes: 3,
        liveness_us: 5_000_000,
        ..SimConfig::default()
    };
    for mutant in MUTANTS.iter().map(|info| info.mutant) {
        if LEFT_TO_THE_HARNESS.contains(&mutant) {
            continue;
        }
        let options = Options {
            mutant: Some(mutant),
            look_behind_entries: 2,
            // Some show only where entries are missing for long.
            missing_entry_timeout_us: 1_000_000,
            ..Options::default()
        };
        let mut failures = (0..2_000).filter_map(|seed| run(seed, &config, &options).failure);
        assert!(failures.next().is_some(), "{mutant} escaped");
    }
}
