//! Scenarios that expose a mutant and pass without it. The remaining mutants need the simulator.

use splitbrain_pbft::message::Message;
use splitbrain_pbft::{Mutant, ReadMode};
use splitbrain_stage::{MessageFilter, Response};

use crate::cluster::{Cluster, forge, four, n};

/// Runs a scenario, with or without a mutant, and returns whether the anomaly occurred.
type Scenario = fn(Option<Mutant>) -> bool;

const SCENARIOS: &[(Mutant, Scenario)] = &[
    (Mutant::PreparedByTwoF, views_that_never_begin),
    (Mutant::QuorumOfFPlusOne, two_values_at_one_number),
    (Mutant::VotesCountedTwice, commit_by_duplicate_votes),
    (
        Mutant::PreparedForgotten,
        acknowledged_write_lost_when_all_restart,
    ),
    (Mutant::FirstAnswerBelieved, forged_reply_accepted),
    (Mutant::RequestNotChecked, fabricated_write_executed),
    (Mutant::LocalReadAfterRestart, non_monotonic_read_after_restart),
];

#[test]
fn scenarios_fail_only_with_their_mutant() {
    let false_positives = SCENARIOS.iter().filter(|(_, seen_in)| seen_in(None));
    let false_positives: Vec<_> = false_positives.map(|(mutant, _)| mutant).collect();
    assert!(
        false_positives.is_empty(),
        "the clean core shows the anomalies of {false_positives:?}"
    );
    let undetected = SCENARIOS
        .iter()
        .filter(|(mutant, seen_in)| !seen_in(Some(*mutant)));
    let undetected: Vec<_> = undetected.map(|(mutant, _)| mutant).collect();
    assert!(undetected.is_empty(), "{undetected:?} do not show");
}

/// Runs long enough for a view change to complete.
fn change_view(cluster: &mut Cluster) {
    cluster.run_ms(2_000);
}

/// `n1` sends one value to `n2` and another to `n3` and `n4`, then votes for whichever each one accepted.
fn two_values_at_one_number(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::of_kind("Request"));
    forge(&mut cluster, n(1), n(2), "null");
    cluster.deliver(&MessageFilter::of_kind("PrePrepare"));
    // `n1` echoes the vote of `n2`, as a traitor would.
    let is_of_2 = |message: &Message| matches!(message, Message::Prepare { .. });
    let in_flight = cluster.in_flight();
    let mut echo = in_flight
        .iter()
        .find(|envelope| envelope.from == n(2) && is_of_2(&envelope.message))
        .cloned()
        .expect("n2 votes");
    (echo.from, echo.to) = (n(1), n(2));
    if let Message::Prepare { view, votes } = echo.message.clone() {
        echo.message = Message::Commit { view, votes };
    }
    in_flight.push_front(echo);
    cluster.deliver(&MessageFilter::default());
    let held = |id| cluster.status(id).committed.0 >= 1 && cluster.state(id).is_empty();
    held(n(2)) && cluster.state(n(3)) == "x=1"
}

/// `n1` sends each backup a different value and crashes. If each considers its value prepared, no later view can
/// decide.
fn views_that_never_begin(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    cluster.write_all(n(1), &["x=1", "y=2"]);
    cluster.deliver(&MessageFilter::of_kind("Request"));
    forge(&mut cluster, n(1), n(2), "null");
    for envelope in cluster.in_flight() {
        if let (true, Message::PrePrepare { values, .. }) = (envelope.to == n(4), &mut envelope.message) {
            values.reverse();
        }
    }
    cluster.deliver(&MessageFilter::of_kind("PrePrepare"));
    cluster.lose(&MessageFilter::default());
    cluster.crash(n(1), 0);
    let write = cluster.write(n(2), "z=3");
    change_view(&mut cluster);
    cluster.answer(write).is_none()
}

/// A partition isolates two of four replicas, which retransmit their votes.
fn commit_by_duplicate_votes(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    cluster.partition(&[n(3), n(4)]);
    let write = cluster.write(n(1), "x=1");
    cluster.run_ms(250);
    cluster.answer(write).is_some()
}

fn acknowledged_write_lost_when_all_restart(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    let write = cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::default());
    assert_eq!(cluster.result(write), "ok");
    for id in cluster.ids() {
        cluster.restart(id);
    }
    change_view(&mut cluster);
    !cluster.state(n(3)).contains("x=1")
}

/// Only `n2` replies to the client of `n3`, with a forged result.
fn forged_reply_accepted(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    let read = cluster.read(n(3), ReadMode::ReadOnly, "x");
    cluster.deliver(&MessageFilter::of_kind("Ask"));
    for envelope in cluster.in_flight() {
        if let (true, Message::Reply { result, .. }) = (envelope.from == n(2), &mut envelope.message) {
            *result = b"x=lie".to_vec();
        }
    }
    cluster.deliver(&MessageFilter::between(n(2), n(3)));
    cluster.answer(read).is_some()
}

fn fabricated_write_executed(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    cluster.write(n(1), "x=1");
    for to in [2, 3, 4] {
        forge(&mut cluster, n(1), n(to), "x=9");
    }
    cluster.deliver(&MessageFilter::default());
    cluster.state(n(3)) == "x=9"
}

fn non_monotonic_read_after_restart(mutant: Option<Mutant>) -> bool {
    let mut cluster = four(mutant, &[]);
    cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::default());
    let before = cluster.read(n(3), ReadMode::Local, "x");
    assert_eq!(cluster.result(before), "x=1");
    cluster.restart(n(3));
    let after = cluster.read(n(3), ReadMode::Local, "x");
    cluster.answer(after) == Some(&Response::Result("x=none".into()))
}
