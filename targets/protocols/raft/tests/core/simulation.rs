//! Raft under the simulator, with its invariants.

use splitbrain_consensus::sim::{Outcome, SimConfig, simulate};
use splitbrain_raft::{Options, Raft, ReadMode};
use splitbrain_service::Registers;
use splitbrain_stage::simulation::{
    RegisterClients, assert_clean, assert_deterministic, assert_stable_without_faults,
};

fn run(seed: u64, config: &SimConfig) -> Outcome {
    let options = Options {
        snapshot_threshold_entries: 100,
        snapshot_trailing_entries: 10,
        ..Options::default()
    };
    let mut clients = RegisterClients::new(&ReadMode::ALL);
    simulate::<Raft, _, _>(seed, config, options, &Registers::new(), &mut clients)
}

#[test]
fn a_clean_cluster_keeps_its_invariants_and_recovers() {
    assert_clean(16, 300, |seed| run(seed, &SimConfig::default()));
}

#[test]
fn a_cluster_without_faults_has_one_election_and_serves_nearly_every_request() {
    assert_stable_without_faults(SimConfig::default(), 900, run);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    assert_deterministic(SimConfig::default(), run);
}
