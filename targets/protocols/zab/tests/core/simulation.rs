//! ZAB under the simulator, with its invariants.

use splitbrain_consensus::sim::{Failure, Outcome, SimConfig, simulate};
use splitbrain_service::Registers;
use splitbrain_stage::simulation::{
    RegisterClients, assert_clean, assert_detected, assert_deterministic, assert_stable_without_faults,
};
use splitbrain_zab::{MUTANTS, Mutant, Options, ReadMode, Zab};

fn run(seed: u64, config: &SimConfig, mutant: Option<Mutant>) -> Outcome {
    let options = Options {
        mutant,
        snapshot_threshold_txns: 100,
        snapshot_trailing_txns: 10,
        ..Options::default()
    };
    let mut clients = RegisterClients::new(&ReadMode::ALL);
    simulate::<Zab, _, _>(seed, config, options, &Registers::new(), &mut clients)
}

#[test]
fn a_clean_cluster_keeps_its_invariants_and_recovers() {
    for observers in [0, 2] {
        let config = SimConfig {
            observers,
            ..SimConfig::default()
        };
        assert_clean(8, 200, |seed| run(seed, &config, None));
    }
}

#[test]
fn a_cluster_without_faults_has_one_election_and_serves_nearly_every_request() {
    assert_stable_without_faults(SimConfig::default(), 900, |seed, config| run(seed, config, None));
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    assert_deterministic(SimConfig::default(), |seed, config| run(seed, config, None));
}

/// The other mutants change only what clients see. The harness detects them with a checked history.
#[test]
fn mutants_break_an_invariant() {
    let pinned = [
        (Mutant::CurrentEpochNotPersisted, 14),
        (Mutant::AcceptedEpochNotPersisted, 1),
        (Mutant::TruncIgnored, 8),
        (Mutant::ServesBeforeSynchronized, 1),
        (Mutant::VotesByMyid, 1),
        (Mutant::CommitWithoutQuorum, 1),
        (Mutant::AckBeforeSync, 46),
        (Mutant::ObserversCounted, 1),
        (Mutant::DiffSkipsOne, 0),
        (Mutant::SnapLosesProposals, 12),
        (Mutant::AnswerBeforeCommit, 18),
        (Mutant::EpochBeforeHistory, 14),
        (Mutant::NewLeaderAckedEarly, 575),
        (Mutant::TruncNotPersisted, 8),
        (Mutant::SnapNotPersisted, 87),
    ];
    assert_eq!(pinned.len() + 3, MUTANTS.len(), "pin a seed for the new mutant");
    let config = SimConfig {
        nodes: 3,
        observers: 2,
        ..SimConfig::default()
    };
    assert_detected(&pinned, |mutant, seed| {
        matches!(
            run(seed, &config, Some(mutant)).failure,
            Some(Failure::Invariant(_))
        )
    });
}
