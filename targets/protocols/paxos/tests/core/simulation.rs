//! Multi-Paxos under the simulator, with its invariants.

use splitbrain_consensus::sim::{Failure, Nemesis, Outcome, SimConfig, simulate};
use splitbrain_paxos::{Leadership, MUTANTS, Mutant, Options, Paxos, ReadMode};
use splitbrain_service::Registers;
use splitbrain_stage::simulation::{
    RegisterClients, assert_clean, assert_detected, assert_deterministic, assert_stable_without_faults, cases,
};

fn run(seed: u64, config: &SimConfig, options: &Options) -> Outcome {
    let options = Options {
        snapshot_threshold_slots: 100,
        snapshot_trailing_slots: 10,
        ..options.clone()
    };
    let mut clients = RegisterClients::new(&ReadMode::ALL);
    simulate::<Paxos, _, _>(seed, config, options, &Registers::new(), &mut clients)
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

/// Dueling proposers are not guaranteed to make progress, but they never disagree.
#[test]
fn dueling_proposers_are_slower_but_safe() {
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
    for seed in 0..cases(2) {
        let outcome = run(seed, &config, &rivals);
        let is_kept = matches!(outcome.failure, None | Some(Failure::Stuck(_)));
        assert!(is_kept, "seed {seed}: {:?}", outcome.failure);
        answers[0] += outcome.stats.responses;
        answers[1] += run(seed, &config, &Options::default()).stats.responses;
    }
    assert!(answers[0] < answers[1], "rivals were served {answers:?}");
}

/// The other mutants change only what clients see. The harness detects them with a checked history.
#[test]
fn mutants_break_an_invariant() {
    let pinned = [
        (Mutant::PromiseForgotten, 31),
        (Mutant::AcceptanceForgotten, 2),
        (Mutant::AcceptedBeforeSync, 95),
        (Mutant::AcceptsBelowPromise, 0),
        (Mutant::BallotsShared, 4),
        (Mutant::AcceptedIgnored, 0),
        (Mutant::FirstAcceptedTaken, 3),
        (Mutant::GapNotFilled, 204),
        (Mutant::MajorityAsHalf, 0),
        (Mutant::AnswerBeforeChosen, 5),
        (Mutant::AnyBallotChosen, 6),
        (Mutant::AppliedOutOfOrder, 0),
        (Mutant::SnapshotForgetsLast, 1),
    ];
    assert_eq!(pinned.len() + 1, MUTANTS.len(), "pin a seed for the new mutant");
    let config = SimConfig {
        nodes: 3,
        liveness_us: 5_000_000,
        ..SimConfig::default()
    };
    assert_detected(&pinned, |mutant, seed| {
        let options = Options {
            mutant: Some(mutant),
            ..Options::default()
        };
        run(seed, &config, &options).failure.is_some()
    });
}
