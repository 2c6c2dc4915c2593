//! Histories that are too long to load, and memory that does not suffice.

use splitbrain_reports::results::{ClaimVerdict, RunVerdict};

use crate::support::{Workspace, assert_contains, finish};

/// Each read returns all these accounts, so few ops make a long history.
const BANK: &str = "--workload bank --keys 1000 --nodes 1 --read-mode log --rate 200 --time-limit 6s";

/// A busy machine completes too few operations for a long history, so this runs alone.
mod exclusive {
    use super::*;

    #[test]
    #[ignore = "needs an idle machine; run make test-exhaustive"]
    fn a_long_run_is_checked_and_reported_without_loading_its_history() {
        let workspace = Workspace::new();
        let (results, _) = workspace.run(BANK, 0);
        assert!(workspace.read("store/latest/history.jsonl").len() > 2 << 20);
        // With this limit, no history of more than 1 MiB can be loaded.
        let limited = |line: &str, code| {
            finish(
                workspace
                    .command(line)
                    .env("SPLITBRAIN_MAX_MEMORY_MIB", "1")
                    .spawn()
                    .unwrap(),
                code,
            )
        };
        assert_contains(
            &limited("check store/latest", 0),
            &[&format!("held over {} ops", results.ops.total)],
        );
        assert_contains(
            &limited("check store/latest/history.jsonl", 2),
            &["out of memory"],
        );
        let report = workspace.read("store/latest/report.html");
        limited("report store/latest", 0);
        assert!(workspace.read("store/latest/report.html") == report);
    }
}

#[test]
fn a_run_without_enough_memory_is_unknown_and_keeps_its_history() {
    let workspace = Workspace::new();
    // The load lasts until this trigger fires, so the history has about 3 MiB on any host. Reading checks the memory after 1 MiB.
    workspace.write(
        "faults.toml",
        "[[fault]]\nkind = 'pause'\nvariant = 'one'\nstart = '100ms'\nstop = '150ms'\nat = { event = 'ack', count = 350, within-ms = 120000 }\n",
    );
    // Long lists make a long history, and one that ends before its keys are replaced is checked as a whole.
    let mut run = workspace.run_command("--workload list-append --keys 1 --ops-per-key 5000 --nodes 1 --read-mode log --schedule faults.toml --time-limit 1s");
    finish(run.env("SPLITBRAIN_MAX_MEMORY_MIB", "1").spawn().unwrap(), 3);
    let results = workspace.results();
    assert_eq!(
        (results.verdict, results.claims[0].verdict),
        (RunVerdict::Unknown, ClaimVerdict::Unknown)
    );
    assert_contains(&results.reason, &["not enough memory", "the history is kept in"]);
    let checked = workspace.expect("check store/latest", 0);
    assert_contains(&checked, &[&format!("held over {} ops", results.ops.total)]);
}
