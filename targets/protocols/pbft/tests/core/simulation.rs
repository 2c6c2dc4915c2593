//! The protocol under the simulator, with its invariants.

use splitbrain_consensus::sim::{Failure, Nemesis, Outcome, SimConfig, simulate};
use splitbrain_pbft::{Options, Pbft, ReadMode};
use splitbrain_service::Registers;
use splitbrain_stage::simulation::{
    RegisterClients, assert_clean, assert_deterministic, assert_stable_without_faults,
};

fn run(seed: u64, config: &SimConfig) -> Outcome {
    let options = Options {
        checkpoint_interval: 40,
        ..Options::default()
    };
    let mut clients = RegisterClients::new(&ReadMode::ALL);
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
fn invariants_hold_and_the_cluster_recovers_with_one_traitor() {
    assert_clean(10, 125, |seed| {
        let mut config = four_nodes();
        config.nemesis.extend((seed % 2 == 0).then_some(Nemesis::Traitor));
        run(seed, &config)
    });
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn two_traitors_among_four_nodes_violate_safety() {
    let config = SimConfig {
        traitors: 2,
        safety_us: 20_000_000,
        nemesis: vec![Nemesis::Traitor],
        ..four_nodes()
    };
    let failures: Vec<_> = (0..10).map(|seed| run(seed, &config).failure).collect();
    let violations = failures
        .iter()
        .filter(|failure| matches!(failure, Some(Failure::Invariant(_))));
    assert!(violations.count() >= 8, "{failures:#?}");
}

#[test]
fn a_cluster_without_faults_has_one_election_and_serves_nearly_every_request() {
    assert_stable_without_faults(four_nodes(), 400, run);
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    let mut config = four_nodes();
    config.nemesis.push(Nemesis::Traitor);
    assert_deterministic(config, run);
}
