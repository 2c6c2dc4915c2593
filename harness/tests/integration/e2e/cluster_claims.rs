//! Claims about the cluster as a whole, each violated by a mutant. High thresholds keep snapshots from repairing the damage.

use splitbrain_reports::results::{ClaimVerdict, RunResults};

use crate::support::{Store, Workspace, assert_contains, schedule};

fn violated(results: &RunResults) -> Vec<&str> {
    let claims = results
        .claims
        .iter()
        .filter(|claim| claim.verdict == ClaimVerdict::Invalid);
    claims.map(|claim| claim.read_mode.as_str()).collect()
}

#[test]
fn replicas_with_different_data_are_a_violation() {
    let workspace = Workspace::with_fault_until_others_serve("partition isolated-leader 1s 3400ms");
    let options =
        "zab --mutant diff-skips-one --option snapshot-threshold-txns=4000000000 --key-distribution uniform";
    // Skipping a compare-and-set that fails would be harmless.
    let (results, output) = workspace.run(
        &format!("{options} --keys 5000 --mix read=1,write=1 --schedule faults.toml --time-limit 5s"),
        1,
    );
    assert!(violated(&results).contains(&"replication"), "{output}");
    let claim = results
        .claims
        .iter()
        .find(|claim| claim.read_mode == "replication");
    assert_contains(&claim.unwrap().reason, &["held different data"]);
}

/// `scripts/test` runs these one at a time.
mod exclusive {
    use super::*;

    /// n5 misses writes and an election, and the next leader never sends it what it lacks.
    #[test]
    #[ignore = "needs an idle machine; run make test-exhaustive"]
    fn a_node_that_never_catches_up_is_a_violation() {
        // The verdict is `unknown` if syncs are slow or nodes wait for a CPU, so this uses a tmpfs and runs alone.
        let workspace = Workspace(Store(tempfile::tempdir_in("/dev/shm").unwrap()));
        workspace.write(
            "faults.toml",
            &schedule(&["terminate named 1s 4s n5", "kill primaries 2s 4s"]),
        );
        let options = "--mutant conflict-not-probed --option snapshot-threshold-entries=4000000000 --nodes 5 \
                   --read-mode log --rate 50";
        let (results, output) =
            workspace.run(&format!("{options} --schedule faults.toml --time-limit 5s"), 1);
        assert_eq!(violated(&results), ["recovery"], "{output}");
        assert_contains(&results.reason, &["did not recover", "after 30 s without faults"]);
    }
}
