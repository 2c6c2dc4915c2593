use super::*;

const SECOND: u64 = 1_000_000_000;
const NOW: u64 = 1_000 * SECOND;
const LEADER: Option<bool> = Some(true);
const FOLLOWER: Option<bool> = Some(false);

/// Sends a write to each node at each of these seconds. A node has a role, and serves or refuses.
fn send(service: &Service, seconds: std::ops::Range<u64>, nodes: [(Option<bool>, bool); 3]) {
    for second in seconds {
        for (node, (is_leader, serves)) in nodes.into_iter().enumerate() {
            service.record(&Attempt {
                node,
                operation: Operation {
                    name: "write",
                    read_mode: None,
                },
                key: None,
                invoked_ns: second * SECOND,
                duration: Duration::ZERO,
                is_leader,
                error: (!serves).then_some(("refused", Cause::Rejection)),
                receiver: Some(node),
            });
        }
    }
}

/// The nodes that must still serve the write, if the cluster behaves in these ways before and after a fault.
fn unserved(before: [(Option<bool>, bool); 3], after: [(Option<bool>, bool); 3]) -> Vec<usize> {
    let service = Service::new(3);
    send(&service, 0..5, before);
    service.expect(10 * SECOND);
    send(&service, 10..15, after);
    let pending = service.pending(&after.map(|(role, _)| role), NOW);
    pending
        .iter()
        .filter(|it| !it.has_moved)
        .map(|it| it.node)
        .collect()
}

#[test]
fn a_former_leader_must_serve_what_followers_serve() {
    let all = [(LEADER, true), (FOLLOWER, true), (FOLLOWER, true)];
    assert_eq!(unserved(all, all), [0; 0]);
    assert_eq!(
        unserved(all, [(FOLLOWER, false), (LEADER, true), (FOLLOWER, true)]),
        [0]
    );
    assert_eq!(
        unserved(all, [(LEADER, true), (None, false), (FOLLOWER, true)]),
        [1]
    );
}

#[test]
fn what_only_the_leader_serves_moves_with_the_leadership() {
    let before = [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)];
    assert_eq!(
        unserved(before, [(FOLLOWER, false), (LEADER, true), (FOLLOWER, false)]),
        [0; 0]
    );
    assert_eq!(
        unserved(before, [(FOLLOWER, false), (LEADER, false), (FOLLOWER, false)]),
        [1]
    );
    assert_eq!(
        unserved(before, [(LEADER, false), (FOLLOWER, false), (FOLLOWER, false)]),
        [0]
    );
}

#[test]
fn what_only_followers_serve_is_not_required_of_a_new_leader() {
    let before = [(LEADER, false), (FOLLOWER, true), (FOLLOWER, true)];
    assert_eq!(
        unserved(before, [(FOLLOWER, true), (LEADER, false), (FOLLOWER, true)]),
        [0; 0]
    );
}

#[test]
fn roles_that_the_status_does_not_show_may_move_but_not_vanish() {
    let before = [(None, true), (None, false), (None, false)];
    assert_eq!(
        unserved(before, [(None, false), (None, true), (None, false)]),
        [0; 0]
    );
    assert_eq!(unserved(before, [(None, false); 3]), [0]);
}

#[test]
fn a_write_that_precedes_the_news_of_an_election_does_not_show_that_followers_serve_it() {
    let service = Service::new(3);
    send(
        &service,
        0..5,
        [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
    );
    send(
        &service,
        7..8,
        [(None, false), (FOLLOWER, true), (FOLLOWER, false)],
    );
    service.expect(10 * SECOND);
    send(
        &service,
        10..15,
        [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
    );
    assert_eq!(service.pending(&[LEADER, FOLLOWER, FOLLOWER], NOW), []);
}

#[test]
fn writes_at_the_edges_of_two_leaderships_do_not_show_that_followers_serve_them() {
    let (service, usual) = (
        Service::new(3),
        [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
    );
    for start in [0, 10] {
        send(&service, start..start + 5, usual);
        send(
            &service,
            start + 7..start + 8,
            [(None, false), (FOLLOWER, true), (FOLLOWER, false)],
        );
    }
    send(&service, 20..30, usual);
    assert_eq!(service.pending(&[LEADER, FOLLOWER, FOLLOWER], NOW), []);
}

#[test]
fn a_former_leader_stays_exempt_while_its_role_is_unknown() {
    let service = Service::new(3);
    send(
        &service,
        0..5,
        [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
    );
    send(
        &service,
        5..200,
        [(FOLLOWER, false), (LEADER, true), (FOLLOWER, false)],
    );
    assert_eq!(service.pending(&[None, LEADER, FOLLOWER], NOW), []);
}

#[test]
fn without_faults_an_operation_is_pending_if_its_last_request_failed() {
    let service = Service::new(3);
    send(&service, 0..2, [(None, true); 3]);
    send(&service, 2..4, [(None, true), (None, false), (None, true)]);
    service.expect_failed();
    let pending = service.pending(&[None; 3], NOW);
    assert_eq!(
        (pending.len(), pending[0].node, pending[0].since_ns),
        (1, 1, SECOND)
    );
    send(&service, 4..5, [(None, true); 3]);
    assert_eq!(service.pending(&[None; 3], NOW), []);
}

#[test]
fn a_node_that_starts_slowly_does_not_replace_one_that_stops() {
    for role in [None, FOLLOWER] {
        let after = [(role, true), (role, false), (role, true)];
        assert_eq!(unserved([(role, true), (role, true), (role, false)], after), [1]);
        assert_eq!(unserved([(role, false), (role, true), (role, false)], after), [1]);
    }
}

#[test]
fn refusals_of_a_cluster_that_is_starting_make_no_node_a_successor() {
    let service = Service::new(3);
    send(&service, 0..4, [(None, false); 3]);
    send(&service, 4..6, [(None, true); 3]);
    send(&service, 6..9, [(None, false), (None, false), (None, true)]);
    service.expect_failed();
    let moved: Vec<_> = service
        .pending(&[None; 3], NOW)
        .iter()
        .map(|it| it.has_moved)
        .collect();
    assert_eq!(moved, [false, false]);
}

#[test]
fn a_hidden_role_may_move_without_a_fault_and_with_its_rare_operations() {
    let service = Service::new(3);
    let cas = |node, second: u64, error| {
        let operation = Operation {
            name: "cas",
            read_mode: None,
        };
        service.record(&Attempt {
            node,
            receiver: None,
            operation,
            key: None,
            invoked_ns: second * SECOND,
            duration: Duration::ZERO,
            is_leader: None,
            error,
        });
    };
    cas(0, 0, None);
    send(&service, 0..5, [(None, true), (None, false), (None, false)]);
    send(&service, 5..9, [(None, false), (None, true), (None, false)]);
    cas(0, 9, Some(("refused", Cause::Rejection)));
    cas(1, 9, None);
    service.expect_failed();
    let moved: Vec<_> = service
        .pending(&[None; 3], NOW)
        .iter()
        .map(|it| it.has_moved)
        .collect();
    assert_eq!(moved, [true, true]);
}

#[test]
fn the_time_in_another_role_does_not_count() {
    let service = Service::new(3);
    send(
        &service,
        0..300,
        [(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)],
    );
    send(
        &service,
        300..302,
        [(FOLLOWER, false), (LEADER, false), (FOLLOWER, false)],
    );
    service.expect_failed();
    let pending = service.pending(&[FOLLOWER, LEADER, FOLLOWER], NOW);
    assert_eq!(
        (pending.len(), pending[0].since_ns, pending[0].interval_ns),
        (1, 300 * SECOND, SECOND)
    );
}

#[test]
fn an_error_that_the_serving_nodes_also_return_may_be_a_result() {
    let may_be_result = |others_fail: bool| {
        let service = Service::new(3);
        send(&service, 0..2, [(None, true); 3]);
        service.expect(2 * SECOND);
        let operation = Operation {
            name: "read",
            read_mode: None,
        };
        service.record(&Attempt {
            node: 1,
            receiver: None,
            operation,
            key: None,
            invoked_ns: 2 * SECOND,
            duration: Duration::ZERO,
            is_leader: None,
            error: None,
        });
        send(
            &service,
            2..3,
            [(None, !others_fail), (None, false), (None, !others_fail)],
        );
        send(&service, 3..4, [(None, true), (None, false), (None, true)]);
        service.pending(&[None; 3], NOW)[0].may_be_result
    };
    assert_eq!([true, false].map(may_be_result), [true, false]);
}

#[test]
fn only_a_late_response_to_a_request_after_the_faults_is_kept() {
    let service = Service::new(3);
    send(&service, 0..5, [(None, true); 3]);
    service.expect(10 * SECOND);
    send(&service, 10..15, [(None, false); 3]);
    let write = Operation {
        name: "write",
        read_mode: None,
    };
    for (node, second, error) in [(0, 9, "partitioned"), (1, 11, "frozen")] {
        let response = LateResponse {
            phrase: error.to_owned(),
            is_success: false,
        };
        service.record_late(node, write, second * SECOND, response);
    }
    let responses = service
        .pending(&[None; 3], NOW)
        .into_iter()
        .map(|it| it.late_response);
    assert_eq!(Vec::from_iter(responses), [None, Some("frozen".to_owned()), None]);
}

const WRITE: Operation = Operation {
    name: "write",
    read_mode: None,
};

#[test]
fn an_outage_between_the_faults_counts_from_the_healing() {
    let (service, recovery_time) = (Service::new(3), Duration::from_secs(15));
    let wedged = [(None, true), (None, false), (None, true)];
    let lost = |second| {
        let pending = service.pending(&[None; 3], NOW).into_iter();
        Vec::from_iter(
            pending
                .filter(|it| it.is_lost(second * SECOND, recovery_time))
                .map(|it| it.node),
        )
    };
    send(&service, 0..2, [(None, true); 3]);
    service.suspend();
    send(&service, 2..30, wedged);
    assert_eq!(lost(30), [0; 0]);
    service.expect(30 * SECOND);
    send(&service, 30..44, wedged);
    assert_eq!((lost(44), lost(45)), (vec![], vec![1]));
}

#[test]
fn a_hidden_role_may_move_back() {
    let (service, first) = (Service::new(3), [(None, true), (None, false), (None, false)]);
    send(&service, 0..5, first);
    send(&service, 5..15, [(None, false), (None, true), (None, false)]);
    send(&service, 15..25, first);
    let pending = service.pending(&[None; 3], NOW);
    assert!(pending.len() == 1 && pending[0].has_moved);
}

/// Writes keys 0 and 1 at two nodes, before and after a fault. Returns the nodes and keys that must be served again.
fn lost_keys(before: [[bool; 2]; 2], after: [[bool; 2]; 2]) -> Vec<(usize, Option<u64>)> {
    let service = Service::new(2);
    for second in 0..20 {
        if second == 10 {
            service.expect(second * SECOND);
        }
        for (node, key) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let serves = if second < 10 { before } else { after }[node][key];
            service.record(&Attempt {
                node,
                receiver: Some(node),
                operation: WRITE,
                key: Some(key as u64),
                invoked_ns: second * SECOND,
                duration: Duration::ZERO,
                is_leader: None,
                error: (!serves).then_some(("read-only", Cause::Rejection)),
            });
        }
    }
    let pending = service
        .pending(&[None; 2], NOW)
        .into_iter()
        .filter(|it| !it.has_moved);
    let check_retry = |it: &Pending| assert_eq!(service.key_to_retry(it.node, WRITE, NOW), it.key);
    pending.inspect(check_retry).map(|it| (it.node, it.key)).collect()
}

#[test]
fn every_key_must_be_served_again_unless_its_shard_has_moved() {
    let (all, shards) = ([[true; 2]; 2], [[true, false], [false, true]]);
    assert_eq!(lost_keys(all, all), []);
    assert_eq!(lost_keys(all, [[true, true], [true, false]]), [(1, Some(1))]);
    assert_eq!(lost_keys(shards, shards), []);
    assert_eq!(lost_keys(shards, [[false, true], [true, false]]), []);
}

#[test]
fn a_node_must_serve_what_its_equals_serve() {
    let unserved = |nodes: [(Option<bool>, bool); 3], voters, has_standbys| {
        let service = Service::new(3);
        service.duties.get_or_init(|| Duties {
            voters,
            has_standbys,
            may_reject: false,
        });
        send(&service, 0..9, nodes);
        let pending = service.pending(&nodes.map(|(role, _)| role), NOW);
        assert_eq!(service.is_standby(2, nodes[2].0, None), pending.is_empty());
        Vec::from_iter(pending.into_iter().map(|it| {
            (
                it.node,
                Vec::from_iter(std::collections::BTreeSet::from_iter(it.serving_peers)),
            )
        }))
    };
    for broken in [
        [(LEADER, true), (FOLLOWER, true), (FOLLOWER, false)],
        [(FOLLOWER, true), (FOLLOWER, true), (LEADER, false)],
        [(None, true), (None, true), (None, false)],
    ] {
        assert_eq!(unserved(broken, 3, false), [(2, vec![0, 1])]);
        assert_eq!(unserved(broken, 3, true), []);
        assert_eq!(unserved(broken, 2, false), []);
    }
    assert_eq!(
        unserved([(LEADER, true), (FOLLOWER, false), (FOLLOWER, false)], 3, false),
        []
    );
    assert_eq!(
        unserved([(None, true), (None, false), (None, false)], 3, false),
        [(1, vec![0]), (2, vec![0])]
    );
}

#[test]
fn an_operation_that_times_out_gets_one_longer_timeout_in_the_second_half_of_the_recovery_time() {
    let service = Service::new(1);
    service.set_recovery_time(Duration::from_secs(40));
    for second in 0..10 {
        service.record(&Attempt {
            node: 0,
            receiver: Some(0),
            operation: WRITE,
            key: None,
            invoked_ns: second * SECOND,
            duration: Duration::ZERO,
            is_leader: None,
            error: (second > 0).then_some(("timed out", Cause::Timeout)),
        });
    }
    let timeouts = [19, 20, 21].map(|second| service.probe_timeout(0, WRITE, second * SECOND));
    assert_eq!(timeouts, [None, Some(Duration::from_secs(10)), None]);
    let is_slow = [19, 20].map(|second| {
        let response = LateResponse {
            phrase: String::new(),
            is_success: true,
        };
        service.record_late(0, WRITE, second * SECOND, response);
        service.pending(&[None], NOW)[0].is_slow
    });
    assert_eq!(is_slow, [false, true]);
}

#[test]
fn a_failure_stays_recent_for_as_long_as_its_repetition_may_take() {
    let is_recent_after_a_minute = |seconds| {
        let failure = Failure {
            duration: Duration::from_secs(seconds),
            ..Failure::default()
        };
        failure.is_recent(60 * SECOND, Duration::from_secs(5), Duration::from_secs(1))
    };
    assert!(is_recent_after_a_minute(30) && !is_recent_after_a_minute(0));
}
