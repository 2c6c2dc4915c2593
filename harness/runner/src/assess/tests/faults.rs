//! Whether the faults of a run tested its system.

use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::RunVerdict::{Pass, Unknown};

use super::{Run, gaps, unmet};
use crate::recording::Event;

/// In `disks`, n1 and then n4 lose power, and only n4 has files.
#[test]
fn each_type_of_disk_fault_needs_the_files_of_any_node_once() {
    let results = Run::of("disks").expect(Pass, &[]);
    assert!(
        results.reason.contains("1 more had no effect"),
        "{}",
        results.reason
    );
    let run = Run::of("disks").edit_fault(1, |it| it.kind = "slow-disk".to_owned());
    assert_eq!(
        run.expect(Unknown, &[]).reason,
        "power had no effect, because n1 wrote nothing to the disk"
    );
}

/// In `no-syncs`, the disk of n4 is slow. Only n4 has files, and it never syncs them.
#[test]
fn a_slow_disk_is_only_a_limit_if_its_node_writes_and_no_node_syncs() {
    assert_eq!(unmet(&Run::of("no-syncs").expect(Pass, &[])), ["disk-syncs"]);
    let run = Run::of("disks").without_fault(1);
    let run = run.edit_fault(0, |it| it.kind = "slow-disk".to_owned());
    run.expect(Unknown, &["slow-disk had no effect"]);
}

/// In `application`, n1 writes outside its disk. It loses power first, and then its database does.
#[test]
fn a_file_of_an_application_outside_its_disk_voids_only_its_own_disk_faults() {
    let text = "n1 synced nothing in its data directory";
    Run::of("application").expect(Pass, &[text]);
    Run::of("application").without_fault(1).expect(Unknown, &[text]);
}

/// In `idle-scope`, the second of two partitions separates groups that exchange no packets.
#[test]
fn a_scope_of_a_schedule_without_traffic_prevents_a_pass() {
    let results = Run::of("idle-scope").expect(Unknown, &["the scope db/cache"]);
    assert_eq!(gaps(&results), ["scopes-reached"]);
    Run::of("idle-scope").without_fault(1).expect(Pass, &[]);
}

/// In `exited-node`, n3 exits as planned, and n1 is then paused.
#[test]
fn a_fault_of_a_node_that_has_exited_does_not_count() {
    Run::of("exited-node").expect(Pass, &[]);
    for kind in ["pause", "partition"] {
        let run = Run::of("exited-node").edit_fault(0, |it| {
            (it.kind, it.nodes) = (kind.to_owned(), vec!["n3".to_owned()]);
        });
        run.expect(
            Unknown,
            &[&format!("{kind} had no effect, because n3 had exited")],
        );
    }
}

#[test]
fn a_node_that_exits_after_the_faults_began_prevents_a_pass() {
    let run = Run::of("exited-node");
    let mut reach = crate::recording::Facts::read(&run.directory())
        .unwrap()
        .reach
        .unwrap();
    reach
        .exits_ns
        .push((Node(1), run.results().faults[0].stop_ns.unwrap()));
    run.with([Event::Reach(reach)])
        .expect(Unknown, &["n1 exited after the faults began"]);
}

/// In `existing-cluster`, the commands of a pause succeed, but do not stop the server.
#[test]
fn a_confirmed_fault_of_an_existing_cluster_counts_only_if_it_affected_the_server() {
    assert_eq!(
        Run::of("existing-cluster").expect(Unknown, &[]).reason,
        "pause had no effect, because n1 kept serving every request"
    );
}

/// In `rejected-action`, the command of the only action fails during a kill.
#[test]
fn every_action_may_be_rejected_only_during_another_fault() {
    Run::of("rejected-action").expect(Pass, &["fail was rejected"]);
    let reason = Run::of("rejected-action")
        .without_fault(0)
        .expect(Unknown, &[])
        .reason;
    assert!(
        reason.contains("every action was rejected: `false` failed"),
        "{reason}"
    );
}

#[test]
fn a_program_that_cannot_be_stalled_is_a_limit_unless_a_schedule_has_nothing_else_to_stall() {
    let run = |has_code| {
        let unlocated = ["the code of server cannot be located".to_owned()].into();
        Run::of("disks").with([Event::Programs(crate::recording::Programs {
            has_code,
            unlocated,
        })])
    };
    assert_eq!(unmet(&run(true).expect(Pass, &[])), ["stall-sites"]);
    assert_eq!(
        gaps(&run(false).expect(Unknown, &["the code of server"])),
        ["stall-sites"]
    );
}

#[test]
fn a_program_without_code_does_not_excuse_an_idle_stall_of_a_schedule_in_another() {
    let programs = crate::recording::Programs {
        has_code: true,
        unlocated: ["the code of helper cannot be located".to_owned()].into(),
    };
    let run = Run::of("disks").edit_fault(0, |it| {
        (it.kind, it.no_effect) = ("stall".to_owned(), Some("no thread was stopped".to_owned()));
    });
    run.with([Event::Programs(programs)])
        .expect(Unknown, &["stall had no effect"]);
}
