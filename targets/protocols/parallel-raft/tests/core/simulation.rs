//! ParallelRaft under the simulator, with its invariants.

use splitbrain_consensus::sim::{Outcome, SimConfig, simulate};
use splitbrain_parallel_raft::{MUTANTS, Mutant, Options, ParallelRaft, ReadMode};
use splitbrain_service::{Registers, command_keys, query_keys};
use splitbrain_stage::simulation::{
    RegisterClients, assert_clean, assert_detected, assert_deterministic, assert_stable_without_faults,
};

fn run(seed: u64, config: &SimConfig, options: &Options) -> Outcome {
    let options = Options {
        snapshot_threshold_entries: 100,
        snapshot_trailing_entries: 10,
        message_entries_max: 1,
        command_keys,
        query_keys,
        ..options.clone()
    };
    let mut clients = RegisterClients::new(&ReadMode::ALL);
    let blank = Registers::new().overtaken(true);
    simulate::<ParallelRaft, _, _>(seed, config, options, &blank, &mut clients)
}

#[test]
fn a_clean_cluster_keeps_its_invariants_and_recovers() {
    assert_clean(12, 330, |seed| {
        run(seed, &SimConfig::default(), &Options::default())
    });
}

#[test]
fn a_cluster_without_faults_has_one_election_and_serves_nearly_every_request() {
    assert_stable_without_faults(SimConfig::default(), 900, |seed, config| {
        run(seed, config, &Options::default())
    });
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    assert_deterministic(SimConfig::default(), |seed, config| {
        run(seed, config, &Options::default())
    });
}

/// The other mutants change only what clients see. The harness detects them with a checked history.
#[test]
fn mutants_break_an_invariant() {
    let pinned = [
        (Mutant::VoteForgotten, 117),
        (Mutant::AckBeforeSync, 3),
        (Mutant::MajorityAsHalf, 0),
        (Mutant::AnswerBeforeCommit, 0),
        (Mutant::ConflictOvertaken, 0),
        (Mutant::LookBehindTooShort, 0),
        (Mutant::MergeForgetsTail, 3),
        (Mutant::HoleFilledBlindly, 0),
        (Mutant::GhostRevived, 145),
        (Mutant::SnapshotOvertaken, 38),
    ];
    assert_eq!(pinned.len() + 3, MUTANTS.len(), "pin a seed for the new mutant");
    let config = SimConfig {
        nodes: 3,
        liveness_us: 5_000_000,
        ..SimConfig::default()
    };
    assert_detected(&pinned, |mutant, seed| {
        let options = Options {
            mutant: Some(mutant),
            look_behind_entries: 2,
            // Some mutants are detected only if holes persist for a long time.
            missing_entry_timeout_us: 1_000_000,
            ..Options::default()
        };
        run(seed, &config, &options).failure.is_some()
    });
}
