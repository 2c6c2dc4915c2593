//! For each mutant, a scenario in which it causes its anomaly and the unmodified core does not.

use splitbrain_consensus::{NodeId, Protocol};
use splitbrain_raft::{MUTANTS, Mutant, Options, ReadMode};
use splitbrain_stage::{MessageFilter, Response};

use crate::cluster::{Cluster, RaftCluster, n};

/// Runs a scenario with or without the mutant, and returns whether the anomaly occurred.
type Scenario = fn(Option<Mutant>) -> bool;

fn scenario(mutant: Mutant) -> Scenario {
    match mutant {
        Mutant::VoteNotPersisted => two_leaders_as_soon_as_a_voter_restarts,
        Mutant::TermNotPersisted => two_leaders_when_a_restarted_voter_has_waited,
        Mutant::VoteWithoutLogCheck => write_lost_to_a_leader_that_lacks_it,
        Mutant::CommitOlderTerm => committed_entry_overwritten_as_in_figure_8,
        Mutant::ConflictNotTruncated => deposed_leader_applies_an_uncommitted_entry,
        Mutant::MajorityAsHalf => two_halves_that_both_commit,
        Mutant::AnswerBeforeCommit => write_acknowledged_without_a_quorum,
        Mutant::ApplyBeforeCommit => follower_shows_an_uncommitted_write,
        Mutant::ReadIndexWithoutHeartbeat => stale_read_index_of_a_deposed_leader,
        Mutant::ReadIndexWithoutOwnTerm => stale_read_index_of_a_new_leader,
        Mutant::FollowerReadWithoutWait => stale_read_of_a_follower_that_is_behind,
        Mutant::SnapshotForgetsLast => write_lost_between_snapshot_and_log,
        Mutant::SnapshotNotRestored => follower_that_kept_its_old_state,
        Mutant::LocalReadAfterRestart => non_monotonic_local_read,
        Mutant::LeaseIgnoresDrift => stale_lease_read_on_drifting_clocks,
        Mutant::AckBeforeSync => acknowledged_write_lost_by_power_failure,
        Mutant::ChangeWithoutJoint => old_and_new_voters_that_both_commit,
        Mutant::ConflictNotProbed => follower_that_never_catches_up,
        Mutant::PreVoteCounted => two_leaders_by_pre_votes,
        Mutant::ReadIndexOfOldRound => stale_read_confirmed_by_a_late_response,
        Mutant::OverwriteNotReplayed => deleted_entry_applied_after_a_restart,
    }
}

#[test]
fn every_mutant_causes_an_anomaly_that_the_unmodified_core_avoids() {
    splitbrain_stage::assert_scenarios_expose_mutants(MUTANTS, scenario);
}

/// Delivers the messages of an election up to the votes, but nothing after them.
fn campaign(cluster: &mut Cluster) {
    for kind in ["PreVote", "PreVoteReply", "RequestVote", "RequestVoteReply"] {
        cluster.deliver(&MessageFilter::of_kind(kind));
    }
}

fn between(from: u16, to: u16) -> MessageFilter {
    MessageFilter::between(n(from), n(to))
}

/// The time until the node's next deadline.
fn time_to_deadline_us(cluster: &Cluster, id: NodeId) -> u64 {
    let deadline = cluster.core(id).expect("a running node").deadline();
    deadline.micros_since(cluster.now(id))
}

/// The mutant does not wait before it votes again.
fn two_leaders_as_soon_as_a_voter_restarts(mutant: Option<Mutant>) -> bool {
    two_leaders_after_a_voter_restarts(mutant, 0)
}

fn two_leaders_when_a_restarted_voter_has_waited(mutant: Option<Mutant>) -> bool {
    two_leaders_after_a_voter_restarts(mutant, 200)
}

/// `n1` and `n3` campaign in the same term. `n2` votes for `n1`, restarts, and receives the request of `n3`
/// after `wait_ms`.
fn two_leaders_after_a_voter_restarts(mutant: Option<Mutant>, wait_ms: u64) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.advance_ms(200, &cluster.ids());
    cluster.time_out(n(1));
    cluster.time_out(n(3));
    cluster.deliver(&MessageFilter::of_kind("PreVote"));
    cluster.deliver(&MessageFilter::of_kind("PreVoteReply"));
    cluster.step(&between(1, 2));
    cluster.step(&between(2, 1));
    assert!(cluster.leads(n(1)));
    cluster.restart(n(2));
    cluster.advance_ms(wait_ms, &[n(2)]);
    cluster.step(&between(3, 2));
    cluster.step(&between(2, 3));
    cluster.leads(n(3)) && cluster.status(n(1)).term == cluster.status(n(3)).term
}

/// `n3` lacks a committed write, and campaigns when the leader has crashed.
fn write_lost_to_a_leader_that_lacks_it(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(3)]);
    let write = cluster.write(n(1), "x=1");
    cluster.deliver_all();
    assert_eq!(cluster.result(write), "ok");
    cluster.crash(n(1), 0);
    cluster.heal();
    cluster.elect(n(3));
    cluster.leads(n(3)) && cluster.state(n(3)).is_empty()
}

/// `n3` was partitioned, and rejects the entries after the write that it missed.
fn follower_that_never_catches_up(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(3)]);
    let write = cluster.write(n(1), "x=1");
    cluster.deliver_all();
    assert_eq!(cluster.result(write), "ok");
    cluster.heal();
    for _ in 0..10 {
        cluster.advance_ms(50, &cluster.ids());
        cluster.deliver_all();
    }
    assert!(cluster.leads(n(1)));
    cluster.state(n(3)).is_empty()
}

/// Figure 8 up to (d): an entry of term 2 reaches a majority in term 4, and a leader of term 5 lacks it.
fn committed_entry_overwritten_as_in_figure_8(mutant: Option<Mutant>) -> bool {
    let options = Options {
        append_entries_max: 1,
        mutant,
        ..Options::default()
    };
    let mut cluster = Cluster::new(5, 0, options);
    for (id, term, terms) in [
        (1, 2, [1, 2].as_slice()),
        (2, 2, &[1, 2]),
        (3, 3, &[1]),
        (4, 3, &[1]),
    ] {
        cluster.start_with_log(n(id), term, None, terms);
    }
    cluster.start_with_log(n(5), 3, Some(n(5)), &[1, 3]);
    cluster.crash(n(5), 0);
    // It sends a pre-vote for term 3, learns that this term is taken, and campaigns in term 4.
    cluster.elect(n(1));
    cluster.time_out(n(1));
    campaign(&mut cluster);
    assert!(cluster.leads(n(1)));
    for (from, to) in [(1, 2), (2, 1), (1, 3), (3, 1), (1, 3), (3, 1)] {
        cluster.step(&MessageFilter {
            count: Some(1),
            ..between(from, to)
        });
    }
    assert_eq!(cluster.terms(n(3)), [1, 2], "2@2 is on a majority");
    let committed = cluster.status(n(1)).committed.0 == 2;

    cluster.crash(n(1), 0);
    cluster.lose(&MessageFilter::default());
    cluster.start(n(5));
    cluster.elect(n(5));
    cluster.time_out(n(5));
    cluster.deliver_all();
    assert!(cluster.leads(n(5)));
    cluster.write(n(5), "w=1");
    cluster.deliver_all();
    committed && cluster.terms(n(3))[1] == 3
}

/// A partitioned leader logs a write, and then learns that another leader has a different entry at that
/// index.
fn deposed_leader_applies_an_uncommitted_entry(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(1)]);
    cluster.write(n(1), "a=lost");
    cluster.elect(n(2));
    cluster.write(n(2), "b=kept");
    cluster.deliver_all();
    cluster.heal();
    cluster.time_out(n(2));
    cluster.deliver_all();
    assert_eq!(cluster.state(n(2)), "b=kept");
    cluster.state(n(1)) != "b=kept"
}

/// A cluster of four is partitioned into two halves.
fn two_halves_that_both_commit(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(4, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(1), n(2)]);
    cluster.elect(n(3));
    let writes = [cluster.write(n(1), "x=1"), cluster.write(n(3), "x=3")];
    cluster.deliver_all();
    let ok = Response::Result("ok".into());
    writes.iter().all(|write| cluster.answer(*write) == Some(&ok))
}

fn write_acknowledged_without_a_quorum(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(1)]);
    let write = cluster.write(n(1), "x=1");
    cluster.answer(write).is_some()
}

/// The leader and a follower are partitioned from the majority.
fn follower_shows_an_uncommitted_write(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(5, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(1), n(2)]);
    cluster.write(n(1), "x=1");
    cluster.deliver_all();
    let read = cluster.read(n(2), ReadMode::FollowerLocal, "x");
    cluster.result(read) == "x=1"
}

fn stale_read_index_of_a_deposed_leader(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.write(n(1), "x=old");
    cluster.deliver_all();
    cluster.partition(&[n(1)]);
    cluster.elect(n(2));
    let write = cluster.write(n(2), "x=new");
    cluster.deliver_all();
    assert_eq!(cluster.result(write), "ok");
    let read = cluster.read(n(1), ReadMode::ReadIndex, "x");
    cluster.write(n(1), "y=1");
    cluster.answer(read) == Some(&Response::Result("x=old".into()))
}

/// `n1` and `n2` commit `x=1`. `n2` becomes leader before it learns of the commit. `n3` lacks the entry, so
/// its response confirms the leadership of `n2` without committing anything.
fn stale_read_index_of_a_new_leader(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(3)]);
    let write = cluster.write(n(1), "x=1");
    cluster.step(&MessageFilter::default());
    cluster.step(&MessageFilter::default());
    assert_eq!(cluster.result(write), "ok");
    cluster.lose(&MessageFilter::default());
    cluster.heal();
    cluster.partition(&[n(1)]);
    cluster.advance_ms(200, &cluster.ids());
    cluster.time_out(n(2));
    campaign(&mut cluster);
    assert!(cluster.leads(n(2)));
    let read = cluster.read(n(2), ReadMode::ReadIndex, "x");
    cluster.deliver_all();
    cluster.result(read) == "x=none"
}

fn stale_read_of_a_follower_that_is_behind(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.hold(MessageFilter {
        to: Some(n(3)),
        ..MessageFilter::of_kind("AppendEntries")
    });
    let write = cluster.write(n(1), "x=1");
    cluster.deliver_all();
    assert_eq!(cluster.result(write), "ok");
    let read = cluster.read(n(3), ReadMode::FollowerReadIndex, "x");
    cluster.deliver_all();
    cluster.release();
    cluster.deliver_all();
    cluster.result(read) == "x=none"
}

fn write_lost_between_snapshot_and_log(mutant: Option<Mutant>) -> bool {
    let options = Options {
        snapshot_threshold_entries: 3,
        snapshot_trailing_entries: 0,
        mutant,
        ..Options::default()
    };
    let mut cluster = Cluster::new(1, 0, options);
    cluster.elect(n(1));
    cluster.write(n(1), "a=1");
    cluster.write(n(1), "b=2");
    assert_eq!(cluster.state(n(1)), "a=1 b=2");
    assert_eq!(cluster.replayed(n(1)).snapshot_index(), 3);
    cluster.restart(n(1));
    cluster.elect(n(1));
    cluster.state(n(1)) != "a=1 b=2"
}

/// `n3` falls so far behind that it receives a snapshot.
fn follower_that_kept_its_old_state(mutant: Option<Mutant>) -> bool {
    let options = Options {
        snapshot_threshold_entries: 3,
        snapshot_trailing_entries: 0,
        mutant,
        ..Options::default()
    };
    let mut cluster = Cluster::new(3, 0, options);
    cluster.elect(n(1));
    cluster.write(n(1), "a=1");
    cluster.deliver_all();
    cluster.partition(&[n(3)]);
    for value in 2..6 {
        cluster.write(n(1), &format!("a={value}"));
        cluster.deliver_all();
    }
    cluster.heal();
    for _ in 0..3 {
        cluster.time_out(n(1));
        cluster.deliver_all();
    }
    assert_eq!(cluster.status(n(3)).applied, cluster.status(n(1)).applied);
    let read = cluster.read(n(3), ReadMode::FollowerReadIndex, "a");
    cluster.deliver_all();
    cluster.result(read) != "a=5"
}

/// A node exposes a write, restarts, and receives another read before any message.
fn non_monotonic_local_read(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.write(n(1), "a=1");
    cluster.deliver_all();
    cluster.time_out(n(1));
    cluster.deliver_all();
    let before = cluster.read(n(3), ReadMode::FollowerLocal, "a");
    assert_eq!(cluster.result(before), "a=1");
    cluster.restart(n(3));
    let after = cluster.read(n(3), ReadMode::FollowerLocal, "a");
    cluster.answer(after) == Some(&Response::Result("a=none".into()))
}

/// The leader's clock is 10% slow and the others' are 10% fast, which the bound allows. They elect a new
/// leader after their election timeout, before that much time has passed on the old leader's clock.
fn stale_lease_read_on_drifting_clocks(mutant: Option<Mutant>) -> bool {
    const HEARTBEATS_MAX: u32 = 1_000;
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.write(n(1), "x=old");
    // Repeat until n2 draws a short election timeout and n3 a longer one.
    let mut impatient = false;
    for _ in 0..HEARTBEATS_MAX {
        cluster.time_out(n(1));
        cluster.deliver_all();
        impatient =
            time_to_deadline_us(&cluster, n(2)) < 210_000 && time_to_deadline_us(&cluster, n(3)) > 210_000;
        if impatient {
            break;
        }
    }
    assert!(impatient, "no election timeout was short");
    let fast_us = time_to_deadline_us(&cluster, n(2));
    cluster.partition(&[n(1)]);
    cluster.advance_us(fast_us, &[n(2), n(3)]);
    cluster.deliver_all();
    assert!(cluster.leads(n(2)));
    let write = cluster.write(n(2), "x=new");
    cluster.deliver_all();
    assert_eq!(cluster.result(write), "ok");
    cluster.advance_us(fast_us * 9 / 11, &[n(1)]);
    let read = cluster.read(n(1), ReadMode::Lease, "x");
    cluster.answer(read) == Some(&Response::Result("x=old".into()))
}

/// The power fails at a majority before the disks have synced.
fn acknowledged_write_lost_by_power_failure(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.partition(&[n(3)]);
    cluster.manual_sync = true;
    let write = cluster.write(n(1), "x=1");
    cluster.deliver_all();
    let answered = cluster.answer(write).is_some();
    for id in [n(1), n(2)] {
        cluster.restart(id);
    }
    let lost = cluster.ids().iter().all(|id| {
        let core = cluster.core(*id).expect("all run");
        core.status().last.0 == 1
    });
    assert!(lost, "only the no-op was synced");
    answered
}

/// `n4` replaces `n3` while they are on different sides of a partition (figure 10).
fn old_and_new_voters_that_both_commit(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.add(n(4));
    cluster.elect(n(1));
    cluster.partition(&[n(1), n(4)]);
    assert!(cluster.change_members(n(1), &[n(1), n(2), n(4)]));
    cluster.elect(n(2));
    let writes = [cluster.write(n(1), "x=1"), cluster.write(n(2), "x=2")];
    cluster.deliver_all();
    let ok = Response::Result("ok".into());
    writes.iter().all(|write| cluster.answer(*write) == Some(&ok))
}

fn two_leaders_by_pre_votes(mutant: Option<Mutant>) -> bool {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.advance_ms(200, &cluster.ids());
    cluster.time_out(n(1));
    cluster.time_out(n(3));
    cluster.deliver(&MessageFilter::of_kind("PreVote"));
    cluster.deliver(&MessageFilter::of_kind("PreVoteReply"));
    cluster.leads(n(1)) && cluster.leads(n(3))
}

/// A cluster whose leader `n1` has committed `x=old`.
fn with_old_value(mutant: Option<Mutant>) -> Cluster {
    let mut cluster = Cluster::with_mutant(3, mutant);
    cluster.elect(n(1));
    cluster.write(n(1), "x=old");
    cluster.deliver_all();
    cluster
}

fn stale_read_confirmed_by_a_late_response(mutant: Option<Mutant>) -> bool {
    let mut cluster = with_old_value(mutant);
    cluster.time_out(n(1));
    cluster.deliver(&MessageFilter::of_kind("AppendEntries"));
    let late = cluster.in_flight().pop_front().expect("a response");
    cluster.partition(&[n(1)]);
    cluster.elect(n(2));
    cluster.write(n(2), "x=new");
    cluster.deliver_all();
    let read = cluster.read(n(1), ReadMode::ReadIndex, "x");
    cluster.deliver_envelope(late);
    cluster.answer(read) == Some(&Response::Result("x=old".into()))
}

fn deleted_entry_applied_after_a_restart(mutant: Option<Mutant>) -> bool {
    let mut cluster = with_old_value(mutant);
    cluster.partition(&[n(1)]);
    cluster.write(n(1), "x=lost");
    cluster.elect(n(2));
    cluster.write(n(2), "y=kept");
    cluster.heal();
    for is_restarted in [false, true] {
        if is_restarted {
            cluster.restart(n(1));
        }
        cluster.time_out(n(2));
        cluster.deliver_all();
    }
    cluster.state(n(1)) != "x=old y=kept"
}
