//! Session guarantees across servers. n1 is isolated for two seconds, during which clients keep changing nodes.

use splitbrain_reports::results::RunResults;

use crate::support::Workspace;

/// It has no compare-and-set: on one contended key, a busy host lets too few of them succeed for a pass.
const LOAD: &str = "--schedule faults.toml --time-limit 4s --keys 1 --mix read=1,write=1 --concurrency 12 --writes-avoid-faults";

fn run(options: &str) -> RunResults {
    let workspace = Workspace::with_fault_until_others_serve("partition one 500ms 2800ms n1");
    workspace.run(&format!("{options} {LOAD}"), 0).0
}

fn clients_moved(results: &RunResults) -> Option<bool> {
    let condition = results.evidence.iter().find(|it| it.name == "clients-moved");
    condition.map(|it| it.met)
}

#[test]
fn a_zab_session_holds_across_servers() {
    let results = run("zab --read-mode local --move-every 50ms");
    assert_eq!(clients_moved(&results), Some(true));
}

#[test]
fn a_claim_per_connection_is_checked_that_way() {
    let claim = "ordered-sequential-per-connection";
    let results = run(&format!(
        "raft --read-mode follower-local --consistency {claim} --move-every 50ms"
    ));
    assert!(results.claims[0].staleness.stale_reads > 0);
    assert_eq!(clients_moved(&results), None);
    assert_eq!(results.claims[0].claim, claim);
    assert_eq!(results.claims[0].strongest_model.as_deref(), Some(claim));
}
