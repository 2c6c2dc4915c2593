//! Every defect in every workload, through `run` and through each way of checking its history again.

use serde_json::Value;
use splitbrain::results::{ClaimVerdict, RunResults, RunVerdict};
use splitbrain_runner::check::long::Long;
use splitbrain_runner::check::run_options;
use splitbrain_runner::config::plan::Plan;

use crate::support::{CORRECT, CORRUPTION, DATA_DEFECTS, OUTAGES, Workspace, assert_result};
use splitbrain_runner::config::registry::Registry;

/// The verdict of `check` with these arguments, and the model that it used.
fn check(workspace: &Workspace, arguments: &str) -> (ClaimVerdict, String) {
    let output = workspace.execute(&format!("check --json {arguments}")).1;
    let mut report: Value = serde_json::from_str(&output).unwrap();
    let verdict = serde_json::from_value(report["verdict"].take()).expect(&output);
    (verdict, report["model"].as_str().unwrap().to_owned())
}

/// The verdict on the history by the algorithms for long runs, if the workload has any.
fn check_as_long(workspace: &Workspace, results: &RunResults) -> Option<ClaimVerdict> {
    let test = Plan::read(&workspace.path("store/latest/test.json"), &Registry::default()).unwrap();
    let history = workspace.path("store/latest/history.jsonl");
    let long = Long::regardless_of_size(&test, &history, results.ops.total)?;
    let outcome = long.check(&run_options(test.check_time_limit), &mut |_| {});
    let claims = outcome.unwrap().checked.claims;
    let mut verdicts = claims.iter().map(|claim| claim.verdict);
    Some(
        verdicts
            .find(|it| *it != ClaimVerdict::Valid)
            .unwrap_or(ClaimVerdict::Valid),
    )
}

/// Runs the workload on the server with this defect. It `breaks` the claim, or is harmless to it.
fn test(workload: &str, defect: &str, breaks: bool) {
    // A lock holds no data after the load, so nothing could show the loss.
    if workload == "lock" && defect.starts_with("loses-data") {
        return;
    }
    let (workspace, what) = (Workspace::new(), format!("{workload}, {defect}"));
    workspace.write_system(defect, workload, "linearizable");
    // A queue must not be empty when its data is lost.
    let mix = if workload.ends_with("queue") {
        "--mix read=1,write=2"
    } else {
        ""
    };
    let results = workspace.run(
        "system.toml",
        defect,
        &format!("--rate 150 --concurrency 6 {mix}"),
    );
    assert_result(workload, defect, &results, breaks);

    let (of_run, model) = check(&workspace, "store/latest");
    assert_eq!(of_run == ClaimVerdict::Valid, !breaks, "{what}, check RUN");
    let of_file = check(&workspace, &format!("--model {model} store/latest/history.jsonl")).0;
    for (path, verdict) in [
        ("check FILE", Some(of_file)),
        ("long run", check_as_long(&workspace, &results)),
    ] {
        let Some(verdict) = verdict else { continue };
        match results.verdict {
            RunVerdict::Pass => assert_eq!(verdict, ClaimVerdict::Valid, "{what}, {path}"),
            RunVerdict::Violation if !OUTAGES.contains(&defect) => {
                assert_ne!(verdict, ClaimVerdict::Valid, "{what}, {path}: {}", results.reason);
            }
            // Only the run knows that a node stopped serving, or never caught up.
            _ => assert_ne!(verdict, ClaimVerdict::Invalid, "{what}, {path}"),
        }
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn defects_of_deletes_watches_and_leases_are_violations() {
    for (workload, defect, anomaly) in [
        ("register-delete", "keeps-deleted-keys", "delete "),
        // A later change or a progress notification exposes the gap, whichever comes first.
        ("mvcc-watch", "hides-deletes", ", which deleted "),
        ("mvcc-watch", "premature-progress", "premature-progress"),
        ("mvcc-watch", "hides-compaction", "premature-progress"),
        ("lease-expiry", "fast-clock", "early-expiry"),
        ("lease-expiry", "stopped-clock", "late-expiry"),
    ] {
        let workspace = Workspace::new();
        workspace.write_system(defect, workload, "linearizable");
        let options = "--seed 1 --rate 150 --concurrency 6 --time-limit 60s --stop-on-violation";
        let (code, output) = workspace.execute(&format!("run system.toml --json {options}"));
        assert!(code == 1 && output.contains(anomaly), "{defect}: {output}");
    }
}

/// A sample of the matrix for `make test`: each defect of the data in another workload, and a control.
#[test]
fn each_data_defect_fails_a_workload() {
    test("register", CORRECT, false);
    let workloads: [_; DATA_DEFECTS.len()] = ["set", "log", "register", "counter", "list-append"];
    for (workload, defect) in workloads.into_iter().zip(DATA_DEFECTS) {
        test(workload, defect, true);
    }
}

/// Two tests for each workload. It lists the defects that do not break its claim, with the reason.
macro_rules! matrix {
    ($($name:ident: $workload:literal tolerates [$($harmless:literal),*];)*) => {$(
        mod $name {
            use super::*;

            const HARMLESS: &[&str] = &[$($harmless),*];

            #[test]
            #[ignore = "slow; run make test-exhaustive"]
            fn each_defect_causes_its_finding() {
                test($workload, CORRECT, false);
                for defect in DATA_DEFECTS.iter().chain(&OUTAGES).chain(&[CORRUPTION]) {
                    test($workload, defect, !HARMLESS.contains(defect));
                }
            }

            #[test]
            #[ignore = "slow; run make test-exhaustive"]
            fn delays_and_timeouts_hide_no_defect() {
                test($workload, &format!("{CORRECT}+unreliable"), false);
                for defect in DATA_DEFECTS.iter().filter(|defect| !HARMLESS.contains(defect)) {
                    test($workload, &format!("{defect}+unreliable"), true);
                }
            }
        }
    )*};
}

matrix! {
    // Their updates are idempotent.
    register: "register" tolerates ["applies-twice"];
    register_delete: "register-delete" tolerates ["applies-twice"];
    rw_register: "rw-register" tolerates ["applies-twice"];
    set: "set" tolerates [];
    broadcast: "broadcast" tolerates [];
    list_append: "list-append" tolerates [];
    counter: "counter" tolerates [];
    pn_counter: "pn-counter" tolerates [];
    log: "log" tolerates [];
    watch: "watch" tolerates [];
    mvcc_watch: "mvcc-watch" tolerates [];
    // Its updates are idempotent.
    lease_expiry: "lease-expiry" tolerates ["applies-twice"];
    // A dequeue is an update, so there are no reads that could be stale.
    queue: "queue" tolerates ["stale-reads"];
    fifo_queue: "fifo-queue" tolerates ["stale-reads"];
    // A second attempt is rejected, or wastes an ID.
    lock: "lock" tolerates ["stale-reads", "applies-twice"];
    unique_ids: "unique-ids" tolerates ["stale-reads", "applies-twice"];
    // Every state of the store has the right total.
    bank: "bank" tolerates ["drops-writes", "loses-data", "stale-reads", "applies-twice", "no-sync"];
    // It stores nothing.
    echo: "echo" tolerates ["becomes-read-only", "drops-writes", "loses-data", "stale-reads", "applies-twice", "no-sync"];
}
