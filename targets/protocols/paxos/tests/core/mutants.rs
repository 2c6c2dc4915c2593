//! For each mutant, a scenario in which it causes its anomaly and the unmodified core does not.

use splitbrain_paxos::{MUTANTS, Mutant, Options, ReadMode};
use splitbrain_stage::{MessageFilter, Response};

use crate::cluster::{Cluster, elect, led, n, on_disk, start_with};

/// Runs a scenario with or without the mutant, and returns whether the anomaly occurred.
type Scenario = fn(Option<Mutant>) -> bool;

fn scenario(mutant: Mutant) -> Scenario {
    match mutant {
        Mutant::PromiseForgotten => value_accepted_in_a_ballot_that_was_given_up,
        Mutant::AcceptanceForgotten => acknowledged_write_lost_when_all_restart,
        Mutant::AcceptedBeforeSync => acknowledged_write_lost_by_power_failure,
        Mutant::AcceptsBelowPromise => value_accepted_below_a_promise,
        Mutant::BallotsShared => two_leaders_in_one_ballot,
        Mutant::AcceptedIgnored => chosen_write_replaced_by_the_next_leader,
        Mutant::FirstAcceptedTaken => value_of_a_lower_ballot_proposed_again,
        Mutant::GapNotFilled => nothing_is_applied_behind_a_gap,
        Mutant::MajorityAsHalf => two_halves_that_both_decide,
        Mutant::AnswerBeforeChosen => write_acknowledged_without_a_quorum,
        Mutant::AnyBallotChosen => learner_takes_its_own_value_for_the_chosen_one,
        Mutant::AppliedOutOfOrder => slots_applied_in_another_order,
        Mutant::SnapshotForgetsLast => write_lost_between_snapshot_and_log,
        Mutant::LocalReadAfterRestart => non_monotonic_local_read,
    }
}

#[test]
fn every_mutant_causes_an_anomaly_that_the_unmodified_core_avoids() {
    splitbrain_stage::assert_scenarios_expose_mutants(MUTANTS, scenario);
}

fn with(members: u16, mutant: Option<Mutant>, settings: &[(&str, &str)]) -> Cluster {
    let mut options = Options {
        mutant,
        ..Options::default()
    };
    for (name, value) in settings {
        options.set(name, value).expect("a known option");
    }
    Cluster::new(members, 0, options)
}

fn between(from: u16, to: u16) -> MessageFilter {
    MessageFilter::between(n(from), n(to))
}

/// `n2` promises a higher ballot to `n3`, which then stalls. `n2` optionally restarts, and `n1` proposes in
/// the lower ballot.
fn accepted_below_a_promise(mutant: Option<Mutant>, restarts: bool) -> bool {
    let mut cluster = led(mutant);
    cluster.partition(&[n(1)]);
    cluster.advance_ms(200, &[n(2)]);
    cluster.lose(&MessageFilter::default());
    cluster.time_out(n(3));
    for kind in ["Suspect", "Concur", "Prepare"] {
        cluster.deliver(&MessageFilter::of_kind(kind));
    }
    cluster.lose(&MessageFilter::default());
    if restarts {
        cluster.restart(n(2));
    }
    cluster.heal();
    cluster.write(n(1), "x=1");
    cluster.deliver(&between(1, 2));
    !on_disk(&cluster, n(2)).is_empty()
}

fn value_accepted_in_a_ballot_that_was_given_up(mutant: Option<Mutant>) -> bool {
    accepted_below_a_promise(mutant, true)
}

fn value_accepted_below_a_promise(mutant: Option<Mutant>) -> bool {
    accepted_below_a_promise(mutant, false)
}

fn acknowledged_write_lost_when_all_restart(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant);
    let write = cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::default());
    assert_eq!(cluster.result(write), "ok");
    for id in cluster.ids() {
        cluster.restart(id);
    }
    elect(&mut cluster, n(1));
    cluster.state(n(1)).is_empty()
}

/// The disks are slow, and the power fails everywhere.
fn acknowledged_write_lost_by_power_failure(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant);
    cluster.manual_sync = true;
    let write = cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::default());
    let answered = cluster.answer(write).is_some();
    cluster.manual_sync = false;
    for id in cluster.ids() {
        cluster.restart(id);
    }
    elect(&mut cluster, n(1));
    answered && cluster.state(n(1)).is_empty()
}

/// `n1` and `n3` start ballots at the same time, and `n2` receives both `Prepare`s.
fn two_leaders_in_one_ballot(mutant: Option<Mutant>) -> bool {
    let mut cluster = with(3, mutant, &[]);
    for id in [n(1), n(3)] {
        cluster.time_out(id);
    }
    for kind in ["Suspect", "Concur"] {
        cluster.deliver(&MessageFilter::of_kind(kind));
    }
    for (from, to) in [(1, 2), (2, 1), (3, 2), (2, 3)] {
        cluster.deliver(&between(from, to));
    }
    cluster.leads(n(1)) && cluster.leads(n(3)) && cluster.status(n(1)).term == cluster.status(n(3)).term
}

/// `n1` and `n2` choose `x=1`. `n1` crashes before it can announce that.
fn chosen_write_replaced_by_the_next_leader(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant);
    let write = cluster.write(n(1), "x=1");
    cluster.deliver(&between(1, 2));
    cluster.deliver(&between(2, 1));
    assert_eq!(cluster.result(write), "ok");
    cluster.lose(&MessageFilter::default());
    cluster.crash(n(1), 0);
    elect(&mut cluster, n(3));
    cluster.leads(n(3)) && cluster.state(n(3)).is_empty()
}

/// The proposer accepted one value in ballot 1, and the other nodes chose a different one in ballot 2.
fn value_of_a_lower_ballot_proposed_again(mutant: Option<Mutant>) -> bool {
    let mut cluster = with(3, mutant, &[]);
    start_with(&mut cluster, n(1), 1, &[(1, 1)]);
    start_with(&mut cluster, n(2), 2, &[(1, 2)]);
    start_with(&mut cluster, n(3), 2, &[(1, 2)]);
    elect(&mut cluster, n(1));
    cluster.state(n(1)) == "v=1@b1"
}

fn nothing_is_applied_behind_a_gap(mutant: Option<Mutant>) -> bool {
    let mut cluster = with(3, mutant, &[]);
    start_with(&mut cluster, n(1), 1, &[(2, 1)]);
    elect(&mut cluster, n(1));
    let write = cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::default());
    assert!(cluster.leads(n(1)));
    cluster.answer(write).is_none()
}

/// A cluster of four is partitioned into two halves.
fn two_halves_that_both_decide(mutant: Option<Mutant>) -> bool {
    let mut cluster = with(4, mutant, &[]);
    elect(&mut cluster, n(1));
    cluster.partition(&[n(1), n(2)]);
    elect(&mut cluster, n(3));
    let writes = [cluster.write(n(1), "x=1"), cluster.write(n(3), "x=3")];
    cluster.deliver(&MessageFilter::default());
    let ok = Response::Result("ok".into());
    writes.iter().all(|write| cluster.answer(*write) == Some(&ok))
}

fn write_acknowledged_without_a_quorum(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant);
    cluster.partition(&[n(1)]);
    let write = cluster.write(n(1), "x=1");
    cluster.answer(write).is_some()
}

/// `n3` has accepted a value that was never chosen, and learns that the slot is decided.
fn learner_takes_its_own_value_for_the_chosen_one(mutant: Option<Mutant>) -> bool {
    let mut cluster = with(3, mutant, &[]);
    start_with(&mut cluster, n(3), 2, &[(1, 2)]);
    cluster.partition(&[n(3)]);
    elect(&mut cluster, n(1));
    cluster.write(n(1), "v=chosen");
    cluster.deliver(&MessageFilter::default());
    cluster.heal();
    cluster.time_out(n(1));
    cluster.deliver(&MessageFilter::default());
    cluster.state(n(3)) != "v=chosen"
}

/// Slot 2 is chosen first.
fn slots_applied_in_another_order(mutant: Option<Mutant>) -> bool {
    let mut cluster = with(3, mutant, &[("message-slots-max", "1")]);
    elect(&mut cluster, n(1));
    cluster.write_all(n(1), &["x=1", "x=2"]);
    let first = MessageFilter {
        count: Some(1),
        ..between(1, 2)
    };
    cluster.deliver(&first);
    let accepted = cluster
        .in_flight()
        .iter()
        .rposition(|envelope| envelope.from == n(2));
    let late = cluster
        .in_flight()
        .remove(accepted.expect("n2 has accepted"))
        .expect("it is there");
    cluster.deliver(&first);
    cluster.deliver(&between(2, 1));
    cluster.deliver_envelope(late);
    cluster.state(n(1)) == "x=1"
}

/// All nodes restart from snapshots that claim to include the last write.
fn write_lost_between_snapshot_and_log(mutant: Option<Mutant>) -> bool {
    let settings = [
        ("snapshot-threshold-slots", "2"),
        ("snapshot-trailing-slots", "0"),
    ];
    let mut cluster = with(3, mutant, &settings);
    elect(&mut cluster, n(1));
    for command in ["x=1", "y=2"] {
        cluster.write(n(1), command);
        cluster.deliver(&MessageFilter::default());
    }
    assert_eq!(cluster.state(n(1)), "x=1 y=2");
    cluster.restart(n(1));
    cluster.state(n(1)) != "x=1 y=2"
}

fn non_monotonic_local_read(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant);
    cluster.write(n(1), "x=1");
    cluster.deliver(&MessageFilter::default());
    let before = cluster.read(n(3), ReadMode::Local, "x");
    assert_eq!(cluster.result(before), "x=1");
    cluster.restart(n(3));
    let after = cluster.read(n(3), ReadMode::Local, "x");
    cluster.answer(after) == Some(&Response::Result("x=none".into()))
}
