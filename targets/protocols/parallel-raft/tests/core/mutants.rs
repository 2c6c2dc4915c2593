//! For each mutant, a scenario that produces its anomaly with the mutant and not without it.

use splitbrain_parallel_raft::message::{Index, Record};
use splitbrain_parallel_raft::{MUTANTS, Mutant, ReadMode};
use splitbrain_stage::{MessageFilter, Response, text};

use crate::cluster::{Cluster, elect, led, n, options};

/// Runs a scenario, with or without a mutant, and returns whether the anomaly occurred.
type Scenario = fn(Option<Mutant>) -> bool;

fn scenario(mutant: Mutant) -> Scenario {
    match mutant {
        Mutant::VoteForgotten => two_leaders_in_one_term,
        Mutant::AckBeforeSync => acknowledged_write_lost_by_power_failure,
        Mutant::MajorityAsHalf => two_halves_that_both_commit,
        Mutant::AnswerBeforeCommit => write_acknowledged_without_replication,
        Mutant::ConflictOvertaken => later_write_undone_by_an_earlier_one,
        Mutant::LookBehindTooShort => later_write_undone_after_the_longest_hole,
        Mutant::MergeForgetsTail => committed_write_forgotten_by_the_next_leader,
        Mutant::HoleFilledBlindly => committed_write_replaced_by_a_noop,
        Mutant::GhostRevived => ghost_applied_after_what_replaced_it,
        Mutant::SnapshotOvertaken => snapshot_includes_entries_after_its_index,
        Mutant::ReadIndexUnconfirmed => stale_read_at_a_deposed_leader,
        Mutant::ReadIndexIgnored => stale_read_behind_a_hole,
        Mutant::LocalReadAfterRestart => non_monotonic_read_after_restart,
    }
}

#[test]
fn scenarios_fail_only_with_their_mutant() {
    splitbrain_stage::assert_scenarios_expose_mutants(MUTANTS, scenario);
}

fn between(from: u16, to: u16) -> MessageFilter {
    MessageFilter::between(n(from), n(to))
}

/// A client of `n1` writes, and `n3` never gets the entry.
fn write_past_n3(cluster: &mut Cluster, assignment: &str) {
    let write = cluster.write(n(1), assignment);
    cluster.lose(&between(1, 3));
    cluster.deliver(&between(1, 2));
    cluster.deliver(&between(2, 1));
    assert_eq!(cluster.result(write), "ok");
    cluster.lose(&MessageFilter::default());
}

fn write(cluster: &mut Cluster, assignment: &str) {
    let write = cluster.write(n(1), assignment);
    cluster.deliver(&MessageFilter::default());
    assert_eq!(cluster.result(write), "ok");
}

/// `n1` and `n3` campaign at the same time, and `n2` restarts between their requests.
fn two_leaders_in_one_term(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::new(3, 0, options(mutant));
    for id in [n(1), n(3)] {
        cluster.time_out(id);
    }
    for kind in ["PreVote", "PreVoteGranted"] {
        cluster.deliver(&MessageFilter::of_kind(kind));
    }
    cluster.deliver(&between(1, 2));
    cluster.restart(n(2));
    cluster.deliver(&between(3, 2));
    cluster.deliver(&between(2, 1));
    cluster.deliver(&between(2, 3));
    cluster.leads(n(1)) && cluster.leads(n(3)) && cluster.status(n(1)).term == cluster.status(n(3)).term
}

/// The disks are slow, and the power fails everywhere.
fn acknowledged_write_lost_by_power_failure(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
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

/// Two of four are cut off from the other two.
fn two_halves_that_both_commit(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::new(4, 0, options(mutant));
    elect(&mut cluster, n(1));
    cluster.partition(&[n(1), n(2)]);
    elect(&mut cluster, n(3));
    let writes = [cluster.write(n(1), "x=1"), cluster.write(n(3), "x=3")];
    cluster.deliver(&MessageFilter::default());
    let ok = Response::Result("ok".into());
    writes.iter().all(|write| cluster.answer(*write) == Some(&ok))
}

fn write_acknowledged_without_replication(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    cluster.partition(&[n(1)]);
    let write = cluster.write(n(1), "x=1");
    cluster.answer(write).is_some()
}

/// `n3` lacks the first of two writes of one key, and gets it later.
fn write_undone(mut cluster: Cluster) -> bool {
    write_past_n3(&mut cluster, "x=1");
    write(&mut cluster, "x=2");
    cluster.run_ms(200);
    assert_eq!(cluster.state(n(1)), "x=2@2");
    cluster.state(n(3)) != "x=2@2"
}

fn later_write_undone_by_an_earlier_one(mutant: Option<Mutant>) -> bool {
    write_undone(led(mutant, &[]))
}

fn later_write_undone_after_the_longest_hole(mutant: Option<Mutant>) -> bool {
    write_undone(led(mutant, &[("look-behind-entries", "1")]))
}

/// `n1` and `n2` commit `x=1`, and `n1` crashes before it sends the commit notification.
fn committed_write_forgotten_by_the_next_leader(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    write_past_n3(&mut cluster, "x=1");
    cluster.crash(n(1), 0);
    elect(&mut cluster, n(3));
    assert!(cluster.leads(n(3)));
    cluster.state(n(3)).is_empty()
}

/// As above, but `n3` has a later entry.
fn committed_write_replaced_by_a_noop(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    write_past_n3(&mut cluster, "x=1");
    write(&mut cluster, "y=2");
    cluster.crash(n(1), 0);
    elect(&mut cluster, n(3));
    assert!(cluster.leads(n(3)));
    cluster.state(n(3)) != "x=1@1 y=2@2"
}

/// Only `n1` has `x=ghost`. The next leader, `n3`, appends `y=1` at that index without replicating it, and commits
/// `x=2` after it. Then `n3` crashes and `n1` rejoins.
fn ghost_applied_after_what_replaced_it(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    cluster.partition(&[n(1)]);
    cluster.write(n(1), "x=ghost");
    elect(&mut cluster, n(3));
    cluster.write(n(3), "y=1");
    cluster.lose(&MessageFilter::default());
    let write = cluster.write(n(3), "x=2");
    cluster.deliver(&MessageFilter::default());
    assert_eq!(cluster.result(write), "ok");
    cluster.crash(n(3), 0);
    cluster.heal();
    // The first election only makes `n1` step down.
    elect(&mut cluster, n(2));
    elect(&mut cluster, n(2));
    assert!(cluster.leads(n(2)));
    cluster.run_ms(200);
    cluster.state(n(2)) != "x=2@2"
}

/// `n3` has applied the fifth entry and lacks two before it. It gets them one by one, and a snapshot is due after the first.
fn snapshot_includes_entries_after_its_index(mutant: Option<Mutant>) -> bool {
    let settings = [("snapshot-threshold-entries", "3"), ("message-entries-max", "1")];
    let mut cluster = led(mutant, &settings);
    write(&mut cluster, "a=1");
    write(&mut cluster, "a=2");
    write_past_n3(&mut cluster, "b=3");
    write_past_n3(&mut cluster, "c=4");
    write(&mut cluster, "d=5");
    assert_eq!(cluster.state(n(3)), "a=2@2 d=5@5");
    cluster.run_ms(200);
    cluster.synced(n(3)).iter().any(|record| match record {
        Record::Snapshot(snapshot) => snapshot.index < Index(5) && text(&snapshot.data).contains("d=5"),
        _ => false,
    })
}

/// `n1` does not know yet that `n3` leads.
fn stale_read_at_a_deposed_leader(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    cluster.partition(&[n(1)]);
    elect(&mut cluster, n(3));
    let write = cluster.write(n(3), "x=1");
    cluster.deliver(&MessageFilter::default());
    assert_eq!(cluster.result(write), "ok");
    let read = cluster.read(n(1), ReadMode::ReadIndex, "x");
    cluster.answer(read) == Some(&Response::Result("x=none".into()))
}

fn stale_read_behind_a_hole(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    write_past_n3(&mut cluster, "x=1");
    let read = cluster.read(n(3), ReadMode::ReadIndex, "x");
    cluster.deliver(&MessageFilter::default());
    cluster.answer(read) == Some(&Response::Result("x=none".into()))
}

fn non_monotonic_read_after_restart(mutant: Option<Mutant>) -> bool {
    let mut cluster = led(mutant, &[]);
    write(&mut cluster, "x=1");
    let before = cluster.read(n(3), ReadMode::Local, "x");
    assert_eq!(cluster.result(before), "x=1@1");
    cluster.restart(n(3));
    let after = cluster.read(n(3), ReadMode::Local, "x");
    cluster.answer(after) == Some(&Response::Result("x=none".into()))
}
