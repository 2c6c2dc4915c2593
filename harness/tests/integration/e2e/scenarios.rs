//! The scenarios of `compare`, without the random faults that usually precede them.

use splitbrain_reports::comparison::{Cell, DetailedComparison, Outcome};

use crate::support::{Workspace, assert_contains};

fn compare(options: &str, code: i32) -> (DetailedComparison, String, Workspace) {
    let workspace = Workspace::new();
    let shared = "--nodes 3 --observers 0 --nemesis none --time-limit 2s --rate 200 --seed 1";
    let output = workspace.expect(&format!("compare {options} {shared}"), code);
    let comparison = serde_json::from_str(&workspace.read("store/latest/comparison.json")).unwrap();
    (comparison, output, workspace)
}

/// The cells of a comparison with one scenario, and the strongest model of each read mode.
fn cells<const N: usize>(comparison: &DetailedComparison) -> [(&Cell, &str); N] {
    let rows = comparison.settings[0].rows.iter();
    let models = rows.map(|row| row.strongest_model.as_deref().unwrap_or_default());
    let cells: Vec<_> = comparison.scenarios[0].cells.iter().zip(models).collect();
    cells.try_into().unwrap()
}

#[test]
fn moving_clients_tell_raft_from_zab() {
    let (comparison, output, workspace) = compare(
        "raft zab --read-mode follower-local,local --scenario lagging-node",
        0,
    );
    let [(raft, of_raft), (zab, of_zab)] = cells(&comparison);
    assert_eq!((raft.outcome, raft.goes_back()), (Outcome::Allowed, true));
    assert_eq!(of_raft, "monotonic-per-node");
    assert!(zab.clients_moved && !zab.goes_back(), "{zab:?}");
    assert!(["ordered-sequential", "linearizable"].contains(&of_zab));
    assert_contains(
        &output,
        &["Stale, and clients went back in time: raft (follower-local)."],
    );
    let report = raft.example.as_ref().and_then(|example| example.report.as_ref());
    assert!(workspace.path("store/latest").join(report.unwrap()).is_file());
    // Only the runs without faults count for these figures.
    assert_eq!(comparison.runs.len(), 2);
    assert_eq!(
        comparison.settings[0].rows[0].availability.without_quorum.total,
        0
    );
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn sync_is_stale_on_an_idle_deposed_leader() {
    let (comparison, ..) = compare("zab --read-mode quorum,sync-local --scenario idle-leader", 0);
    let [(quorum, of_quorum), (sync, _)] = cells(&comparison);
    assert_eq!((quorum.outcome, of_quorum), (Outcome::Held, "linearizable"));
    assert_eq!((sync.outcome, sync.is_stale()), (Outcome::Allowed, true));
}

#[test]
fn a_scenario_that_violates_a_claim_fails_the_comparison() {
    let (comparison, output, _) = compare(
        "raft/read-index-without-heartbeat --read-mode read-index --scenario idle-leader",
        1,
    );
    let [(cell, _)] = cells(&comparison);
    assert_eq!(cell.outcome, Outcome::Violation);
    assert_contains(&output, &["scenario idle-leader", "✗stale"]);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_stalled_clock_does_not_count_against_a_lease() {
    let (comparison, ..) = compare("raft --read-mode lease --scenario stalled-clock", 0);
    let [(_, strongest)] = cells(&comparison);
    assert_eq!(strongest, "linearizable");
    let run = &comparison.scenarios[0].runs[0];
    assert_contains(&run.command, &["--consistency legal"]);
    assert_eq!(run.faults_proven, 6);
}

#[test]
fn a_system_without_a_leader_is_not_tested_with_a_deposed_one() {
    let (comparison, output, _) = compare("gossip --scenario paused-leader", 0);
    let [(cell, _)] = cells(&comparison);
    assert_eq!(cell.outcome, Outcome::NotTested);
    assert_contains(&output, &["it reports no leader"]);
}
