//! Runs of the bundled systems with workloads other than registers.

use crate::support::{Workspace, assert_contains};

fn passes(system: &str, workloads: &[&str]) {
    for workload in workloads {
        let workspace = Workspace::with_fault_until_others_serve("kill primaries 500ms 2400ms");
        let options = format!("{system} --workload {workload} --schedule faults.toml --time-limit 4s");
        let (results, output) = workspace.run(&options, 0);
        assert!(results.ops.ok > 100 && results.failovers > Some(0), "{output}");
        // Staleness is defined only for registers.
        assert!(
            !workspace
                .read("store/latest/report.html")
                .contains("Stale per million")
        );
    }
}

#[test]
fn raft_passes_workloads_through_a_failover() {
    passes("raft", &["fifo-queue", "list-append", "bank", "watch"]);
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn zab_passes_workloads_through_a_failover() {
    passes("zab", &["counter", "log", "rw-register", "lock"]);
}

/// The workload's slow clients write after their lease has expired.
#[test]
fn a_lock_without_fencing_tokens_is_unsafe() {
    let (results, output) =
        Workspace::new().run("--workload unfenced-lock --time-limit 60s --stop-on-violation", 1);
    let found = results.counterexample.unwrap();
    let count = |f: &str| found.ops.iter().filter(|op| op.text.starts_with(f)).count();
    assert_eq!((count("acquire"), count("write")), (2, 2), "{output}");
}

#[test]
fn unsupported_workloads_and_faults_are_refused() {
    const NO_LOG: &str = "zookeeper does not support the workload log";
    for (line, text) in [
        ("run zookeeper --workload log", NO_LOG),
        ("compare raft zookeeper --workload log", NO_LOG),
    ] {
        assert_contains(&Workspace::new().expect(line, 2), &[text]);
    }
}
