//! The rule that a node serves again what it has served, and the time that it gets for that.

use splitbrain::assessment::FindingKind;
use splitbrain::results::{RunResults, RunVerdict};

use crate::support::{CORRECT, Workspace, assert_finding};

fn run(defect: &str, (workload, claim): (&str, &str), recovery_time: &str, options: &str) -> RunResults {
    let workspace = Workspace::new();
    workspace.write_system(defect, workload, claim);
    let file = std::fs::read_to_string(workspace.path("system.toml")).unwrap();
    workspace.write(
        "system.toml",
        &format!("recovery-time = '{recovery_time}'\n{file}"),
    );
    let kill = |at| format!("{{ kind = 'kill', variant = 'all', start = '{at}s', stop = '{at}100ms' }}");
    workspace.write(
        "twice.toml",
        &format!("wait-for-load = true\nfault = [{}, {}]", kill(1), kill(9)),
    );
    let line = format!("run system.toml --json --seed 1 --rate 150 --concurrency 6 {options}");
    serde_json::from_str(&workspace.execute(&line).1).unwrap()
}

const REGISTERS: (&str, &str) = ("register", "linearizable");

/// On a busy host, lost service is a gap with the same text.
#[track_caller]
fn assert_lost(results: &RunResults, text: &str) {
    assert!(
        results.verdict != RunVerdict::Pass && results.reason.contains(text),
        "{}",
        results.reason
    );
    if !results.stalled_on_busy_host {
        assert_finding(text, results, Some(FindingKind::Liveness));
    }
}

#[test]
fn a_later_restart_does_not_hide_lost_service() {
    let options = "--schedule twice.toml --time-limit 10s";
    assert_lost(
        &run("read-only-once", REGISTERS, "3s", options),
        "the store is frozen",
    );
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn an_outage_within_the_recovery_time_is_no_finding() {
    for defect in ["read-only-once", CORRECT] {
        assert_finding(
            defect,
            &run(defect, REGISTERS, "60s", "--schedule twice.toml --time-limit 10s"),
            None,
        );
    }
}

#[test]
fn the_default_load_shows_that_half_of_the_keys_are_read_only() {
    let results = run(
        "freezes-odd-keys",
        REGISTERS,
        "4s",
        "--schedule kill.toml --time-limit 8s",
    );
    assert_lost(&results, "the shard is frozen");
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn values_that_cannot_be_read_after_a_restart_are_lost_service() {
    let options = "--schedule kill.toml --time-limit 8s";
    let results = run("damages-values", REGISTERS, "4s", options);
    assert_lost(&results, "the value has a wrong checksum");
}

fn assert_waits_for_convergence(workload: &str) {
    for (recovery_time, expected) in [("60s", None), ("10s", Some(FindingKind::Violation))] {
        let results = run(
            "publishes-late",
            (workload, "eventual"),
            recovery_time,
            "--time-limit 2s",
        );
        assert_finding(recovery_time, &results, expected);
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn an_eventually_consistent_set_gets_the_recovery_time() {
    assert_waits_for_convergence("set");
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn the_option_overrides_the_recovery_time_of_the_file() {
    let options = "--time-limit 2s --recovery-time 10s";
    let results = run("publishes-late", ("set", "eventual"), "60s", options);
    assert_finding(options, &results, Some(FindingKind::Violation));
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn an_eventually_consistent_queue_gets_the_recovery_time() {
    assert_waits_for_convergence("queue");
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn a_counter_that_also_decreases_gets_the_recovery_time() {
    assert_waits_for_convergence("pn-counter");
}
