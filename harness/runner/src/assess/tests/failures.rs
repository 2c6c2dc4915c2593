//! Nodes that exit or stop serving.

use splitbrain_reports::results::RunVerdict::{HarnessError, Unknown, Violation};

use super::{Run, crash, gaps};
use crate::recording::Event;

#[test]
fn a_run_in_which_a_node_exits_is_still_checked() {
    let run = Run::of("failover").with([Event::Crash(crash())]);
    let results = run.expect(HarnessError, &["⊘ node crashed", "read mode"]);
    assert_eq!(results.reason, "n2 exited with status 1: entry 41 is missing");
    assert_eq!((results.ended.len(), results.ops.total), (1, 463));
}

/// In `undeclared-exit`, a process with a restart policy panics when it is asked to shut down.
#[test]
fn an_undeclared_exit_suggests_its_declaration() {
    Run::of("undeclared-exit").expect(HarnessError, &[r#"expected-exits = ["panic: nil map"]"#]);
}

/// In `hanging-server`, the only node stops responding to clients after 150 requests.
#[test]
fn a_system_that_stops_serving_is_a_violation_unless_the_host_is_busy() {
    Run::of("hanging-server").expect(Violation, &["the cluster did not recover: n1 served no"]);
    let run = Run::of("hanging-server").edit(|events| {
        for event in events {
            if let Event::Service(Some(unserved)) = event {
                unserved.overload = Ok(0.9);
            }
        }
    });
    let results = run.expect(Unknown, &[]);
    assert!(results.stalled_on_busy_host && gaps(&results).contains(&"service-resumed"));
}
