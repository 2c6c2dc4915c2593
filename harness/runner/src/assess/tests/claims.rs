//! What the history of a run, or its test suite, shows about its claims.

use splitbrain_reports::results::RunVerdict::{Pass, Unknown, Violation};

use super::{Run, unmet};
use crate::recording::{Event, SuiteOutcome};

/// In `moving-clients`, clients change nodes every 50 ms, and read from Raft followers of which one is isolated.
#[test]
fn a_claim_per_node_is_checked_that_way() {
    let results = Run::of("moving-clients").expect(Pass, &[]);
    let claim = &results.claims[0];
    assert!(claim.staleness.stale_reads > 0);
    assert_eq!(
        (claim.claim.as_str(), claim.strongest_model.as_deref()),
        ("monotonic-per-node", Some("monotonic-per-node"))
    );
    assert!(results.evidence.iter().all(|it| it.name != "clients-moved"));
}

#[test]
fn a_client_that_goes_back_in_time_when_it_changes_nodes_violates_a_session_claim() {
    let run = Run::of("moving-clients")
        .edit_plan(|plan| plan["read_modes"][0]["claim"] = "ordered-sequential".into());
    let results = run.expect(Violation, &[]);
    assert!(results.reason.contains("went back in time"), "{}", results.reason);
    assert_eq!(
        results.claims[0].strongest_model.as_deref(),
        Some("monotonic-per-node")
    );
}

/// `stationary-clients` is like `moving-clients`, but it claims `sequential`, and its clients keep their nodes.
#[test]
fn a_session_claim_without_a_move_is_reported_as_per_connection() {
    let results = Run::of("stationary-clients").expect(Pass, &["sequential was checked only per connection"]);
    assert_eq!(unmet(&results), ["clients-moved"]);
}

/// In `stale-read`, the leader n1 serves reads while it is isolated.
#[test]
fn a_stale_read_names_the_node_that_served_it_its_role_its_term_and_the_fault() {
    let sentence = "n1, partitioned and still leading term 1, returned 29";
    let results = Run::of("stale-read").expect(Violation, &[sentence]);
    let claim = &results.claims[0];
    assert_eq!(claim.anomaly.as_deref(), Some("stale-read"));
    assert!(claim.staleness.stale_reads > 0);
    let found = results.counterexample.unwrap();
    assert_eq!(
        Vec::from_iter(found.ops.iter().map(|op| op.culprit)),
        [false, false, true]
    );
    let wrong = &found.answered[0];
    assert_eq!(
        (wrong.node.as_str(), wrong.role.as_deref(), wrong.term),
        ("n1", Some("leader"), Some(1))
    );
    assert_eq!(
        (wrong.faults[0].kind.as_str(), wrong.text.as_str()),
        ("partition", sentence)
    );
}

/// In `lost-writes`, an isolated leader acknowledges writes that it discards after the partition heals.
#[test]
fn an_acknowledged_write_that_disappears_is_reported_as_lost() {
    let reason = Run::of("lost-writes").expect(Violation, &[]).reason;
    assert!(
        reason.starts_with("the system is not durable: at least 8 acknowledged writes were lost"),
        "{reason}"
    );
}

/// In both recordings, every fifth increment of a linearizable counter is indeterminate.
#[test]
fn indeterminate_increments_do_not_hide_a_duplicate() {
    assert!(Run::of("counter").expect(Pass, &[]).ops.info > 0);
    assert!(Run::of("counter-duplicate").expect(Violation, &[]).ops.info > 0);
}

/// The server acknowledges every update, and discards it. The registers claim only `legal`.
#[test]
fn a_store_that_keeps_nothing_does_not_pass() {
    let results = Run::of("empty-log").expect(Unknown, &["no final poll returned"]);
    assert_eq!(unmet(&results), ["writes-read-back"]);
    Run::of("empty-registers").expect(Violation, &["was lost"]);
}

#[test]
fn a_suite_that_checks_nothing_does_not_pass() {
    let suite = SuiteOutcome {
        is_complete: true,
        ..SuiteOutcome::default()
    };
    Run::of("exited-node")
        .with([Event::Suite(suite)])
        .expect(Unknown, &["no test command completed"]);
}
