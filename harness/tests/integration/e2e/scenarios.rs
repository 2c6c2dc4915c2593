//! The scenarios of `compare`, without the random faults that usually precede them.

use std::fs;

use splitbrain_reports::comparison::{Cell, Comparison, Outcome};
use splitbrain_reports::read_cost::Role;
use splitbrain_reports::results::RunResults;

use crate::support::{Workspace, assert_contains, repository};

fn compare(options: &str, code: i32) -> (Comparison, String, Workspace) {
    let workspace = Workspace::new();
    let shared = "--nodes 3 --observers 0 --nemesis none --time-limit 2s --rate 200 --seed 1";
    let output = workspace.expect(&format!("compare {options} {shared}"), code);
    let comparison = serde_json::from_str(&workspace.read("store/latest/comparison.json")).unwrap();
    (comparison, output, workspace)
}

/// The cells of a comparison with one scenario, and the strongest model of each read mode.
fn cells<const N: usize>(comparison: &Comparison) -> [(&Cell, &str); N] {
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
    // The anomaly has another name if the missed write overlapped the previous one.
    assert_eq!(cell.refuted.as_deref(), Some("linearizable"));
    assert_contains(&output, &["scenario idle-leader", "✗: violates the claim"]);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_stalled_clock_refutes_a_lease_but_does_not_count_against_it() {
    let (comparison, ..) = compare("raft --read-mode lease --scenario stalled-clock", 0);
    let [(cell, strongest)] = cells(&comparison);
    assert_eq!(
        (cell.outcome, strongest),
        (Outcome::AssumptionBroken, "linearizable")
    );
    let run = &comparison.scenarios[0].runs[0];
    assert_contains(&run.command, &["--consistency legal"]);
    assert_eq!(run.faults_proven, 6);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_stalled_clock_does_not_excuse_the_stale_reads_of_followers() {
    let workspace = Workspace::new();
    let file = fs::read_to_string(repository("scripts/plain-raft.toml")).unwrap();
    let file = file.replace("monotonic-per-node", "linearizable");
    workspace.write(
        "system.toml",
        &file.replace(
            "\"splitbrain\"",
            &format!("{:?}", env!("CARGO_BIN_EXE_splitbrain")),
        ),
    );
    let options = "--read-mode follower-local --scenario stalled-clock --nodes 3 --latency 20ms";
    let command = format!("compare system.toml {options} --nemesis kill --time-limit 4s --rate 200 --seed 1");
    workspace.expect(&command, 1);
    assert_contains(
        &workspace.read("store/latest/comparison.json"),
        &["the stalled clock does not explain"],
    );
}

#[test]
fn a_system_without_a_leader_is_not_tested_with_a_deposed_one() {
    let (comparison, output, _) = compare("gossip --scenario paused-leader", 0);
    let [(cell, _)] = cells(&comparison);
    assert_eq!(cell.outcome, Outcome::NotTested);
    assert_contains(&output, &["it reports no leader"]);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_leader_that_resumes_serves_stale_local_reads() {
    let (comparison, ..) = compare(
        "raft --read-mode read-index,leader-local --scenario paused-leader",
        0,
    );
    let [(index, _), (local, _)] = cells(&comparison);
    assert_eq!((index.outcome, local.outcome), (Outcome::Held, Outcome::Allowed));
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_restart_refutes_reads_that_do_not_wait_for_the_node_to_catch_up() {
    for (system, code, expected) in [("raft", 0, false), ("raft/local-read-after-restart", 1, true)] {
        let (comparison, ..) = compare(
            &format!("{system} --read-mode follower-local --scenario restart"),
            code,
        );
        let [(cell, _)] = cells(&comparison);
        assert_ne!(cell.outcome, Outcome::NotTested);
        assert_eq!(cell.outcome == Outcome::Violation, expected);
        // A follower may also be stale without the fault.
        assert_eq!(cell.refused, cell.outcome == Outcome::Held);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_long_partition_bounds_the_staleness_of_zab_but_not_of_raft() {
    let (comparison, output, workspace) = compare(
        "raft zab --read-mode follower-local,local --scenario long-partition",
        0,
    );
    assert_contains(
        &output,
        &[
            "Bounded staleness: zab (local).",
            "Unbounded staleness: raft (follower-local).",
        ],
    );
    let [(raft, _), (zab, _)] = cells(&comparison);
    let serves =
        |cell: &Cell| Vec::from_iter(cell.isolations.iter().map(|it| (it.role, it.steady.served > 0)));
    assert_eq!(serves(raft), [(Role::Follower, true), (Role::Leader, true)]);
    assert_eq!(serves(zab), [(Role::Follower, false), (Role::Leader, false)]);
    assert_contains(
        &workspace.read("store/latest/comparison.html"),
        &["Staleness at an isolated follower"],
    );
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn no_measured_cost_contradicts_its_protocol() {
    let (comparison, ..) = compare("raft zab --scenario read-cost", 0);
    let costs = comparison.scenarios[0].cells.iter().flat_map(|cell| &cell.costs);
    assert!(costs.filter_map(|it| it.round_trips).count() > 0);
    for cell in &comparison.scenarios[0].cells {
        // The round trips at the leader and at a follower, and whether the read is written to the log.
        let (round_trips, is_logged) = match cell.read_mode.as_str() {
            "log" | "quorum" => ([1.0, 2.0], true),
            "read-index" | "follower-read-index" => ([1.0, 2.0], false),
            "lease" | "leader-local" | "sync-local" => ([0.0, 1.0], false),
            _ => ([0.0, 0.0], false),
        };
        assert_eq!(cell.costs.len(), 2, "{cell:?}");
        // A busy host may withhold a figure, but must not change it.
        for (cost, expected) in cell.costs.iter().zip(round_trips) {
            assert!(cost.round_trips.is_none_or(|it| it == expected), "{cost}");
            assert!(cost.syncs.is_none_or(|it| (it > 0.5) == is_logged), "{cost}");
            assert!(expected == 0.0 || cost.bytes != Some(0), "{cost}");
        }
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_lease_that_is_checked_under_clock_faults_keeps_its_option() {
    let workspace = Workspace::new();
    let command = "run raft --read-mode lease --consistency linearizable --nemesis clock:one-ahead --rate 100 --time-limit 2s";
    workspace.command(command).output().unwrap();
    assert_contains(
        &workspace.read("store/latest/test.json"),
        &["--consistency linearizable"],
    );
}

#[test]
fn latency_delays_the_nodes_and_leaves_faults_working() {
    let workspace = Workspace::new();
    let options = "--read-mode read-index --nodes 3 --rate 100 --time-limit 4s --nemesis delay --seed 1";
    workspace.expect(&format!("run raft --latency 15 {options}"), 0);
    let results: RunResults = serde_json::from_str(&workspace.read("store/latest/results.json")).unwrap();
    assert!(
        results.latency_ms.p50 >= 30.0 && !results.faults.is_empty(),
        "{:?}",
        results.latency_ms
    );
}
