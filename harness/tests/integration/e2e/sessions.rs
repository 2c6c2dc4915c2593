//! Session guarantees across servers. n1 is isolated for two seconds, during which clients keep changing nodes.

use splitbrain_reports::results::RunResults;

use crate::support::{Workspace, assert_contains};

/// It has no compare-and-set: on one contended key, a busy host lets too few of them succeed for a pass.
const LOAD: &str = "--schedule faults.toml --time-limit 4s --keys 1 --mix read=1,write=1 --concurrency 12 --writes-avoid-faults";

fn run(options: &str, code: i32) -> RunResults {
    let workspace = Workspace::with_fault_until_others_serve("partition one 500ms 2800ms n1");
    workspace.run(&format!("{options} {LOAD}"), code).0
}

fn clients_moved(results: &RunResults) -> Option<bool> {
    let condition = results.evidence.iter().find(|it| it.name == "clients-moved");
    condition.map(|it| it.met)
}

#[test]
fn a_raft_client_goes_back_in_time_when_it_changes_nodes() {
    let results = run(
        "raft --read-mode follower-local --consistency ordered-sequential --move-every 50ms",
        1,
    );
    assert_contains(&results.reason, &["went back in time"]);
    assert_eq!(
        results.claims[0].strongest_model.as_deref(),
        Some("monotonic-per-node")
    );
}

#[test]
fn a_zab_session_holds_across_servers() {
    let results = run("zab --read-mode local --move-every 50ms", 0);
    assert_eq!(clients_moved(&results), Some(true));
}

#[test]
fn a_claim_per_connection_or_per_node_is_checked_that_way() {
    for claim in ["ordered-sequential-per-connection", "monotonic-per-node"] {
        let results = run(
            &format!("raft --read-mode follower-local --consistency {claim} --move-every 50ms"),
            0,
        );
        assert!(results.claims[0].staleness.stale_reads > 0, "{claim}");
        assert_eq!(clients_moved(&results), None, "{claim}");
        assert_eq!(results.claims[0].claim, claim);
        assert_eq!(results.claims[0].strongest_model.as_deref(), Some(claim));
    }
}

#[test]
fn a_session_claim_without_a_move_is_reported_as_per_connection() {
    let claim = "raft --read-mode follower-local --consistency sequential";
    let results = run(claim, 0);
    let unmet = results.evidence.iter().find(|it| !it.met).unwrap();
    assert_contains(&unmet.detail, &["sequential was checked only per connection"]);
    assert_eq!(clients_moved(&results), Some(false));
}
