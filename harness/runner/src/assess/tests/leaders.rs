//! Failovers and election safety.

use std::fs;

use splitbrain_reports::results::RunVerdict::{HarnessError, Pass, Unknown, Violation};

use super::{Run, unmet};

/// The same run with a boolean key in its system file.
fn declare(run: Run, key: &str, value: bool) -> Run {
    run.edit_plan(|plan| plan["own_system"][key] = value.into())
}

/// In `fixed-leader`, n1 is paused, and no other node replaces it.
#[test]
fn a_missing_failover_is_reported_and_required_only_if_the_file_promises_one() {
    let unstated = Run::of("fixed-leader").expect(Pass, &["limit: no failover happened"]);
    assert_eq!(
        (unstated.failovers, unmet(&unstated)),
        (Some(0), vec!["failover"])
    );
    let promising = |value| declare(Run::of("fixed-leader"), "failover", value);
    let promised = promising(true).expect(Unknown, &["hint: omit --time-limit"]);
    assert_eq!(unmet(&promised), ["failover"]);
    assert_eq!(unmet(&promising(false).expect(Pass, &["failovers: 0"])), [""; 0]);
}

/// In `group-without-failover`, the leader of an application's etcd is paused for less than its election timeout.
#[test]
fn a_fault_at_the_leader_of_a_group_needs_a_failover() {
    let reason = Run::of("group-without-failover")
        .expect(Unknown, &["wait-for-failover"])
        .reason;
    assert!(reason.contains("no failover happened in etcd"), "{reason}");
}

#[test]
fn election_safety_does_not_pass_without_terms() {
    let run = declare(Run::of("fixed-leader"), "election-safety", true);
    run.expect(Pass, &[]);
    let path = run.directory().nemesis();
    let roles = fs::read_to_string(&path).unwrap();
    fs::write(path, roles.replace(r#""term":1"#, r#""term":0"#)).unwrap();
    run.expect(Unknown, &["no leader reported a term"]);
}

/// In `two-leaders`, every node reports that it leads, so the cluster never becomes ready.
#[test]
fn two_leaders_in_one_term_are_a_violation_only_if_election_safety_is_claimed() {
    for (is_claimed, verdict) in [(false, HarnessError), (true, Violation)] {
        let run = declare(Run::of("two-leaders"), "election-safety", is_claimed);
        run.expect(verdict, &["both reported that they lead term 7"]);
    }
}
