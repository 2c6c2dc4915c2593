use std::fs::File;
use std::io::Write as _;
use std::thread;

use super::*;
use crate::schedule::FileOp;

const N1: Node = Node(1);
const N2: Node = Node(2);
const LONG: Duration = Duration::from_secs(60);

fn armed(trigger: &Trigger) -> Events {
    let events = Events::default();
    events.arm(trigger, vec![N1], vec![N2]);
    events
}

#[test]
fn the_nth_matching_file_operation_is_held_and_a_kill_cancels_it() {
    let (before, after) = (EventKind::Before(FileOp::Fsync), EventKind::After(FileOp::Fsync));
    let events = armed(&Trigger {
        count: Some(2),
        path: Some("log.*".to_owned()),
        ..Trigger::new(before, "n1")
    });
    for (node, event, path) in [
        (N2, before, "log.1"),
        (N1, before, "epoch"),
        (N1, before, "log.1"),
        (N1, after, "epoch"),
    ] {
        assert!(events.file(node, event, path));
        assert_eq!(events.wait(Duration::ZERO), None);
    }
    thread::scope(|scope| {
        let disk = scope.spawn(|| events.file(N1, before, "log.2"));
        let clause = events.wait(LONG).unwrap().clause(&[N1]);
        assert_eq!(clause, "after it synced `epoch` and before it synced `log.2`");
        events.signalled(N1, false);
        assert!(!disk.join().unwrap());
    });
}

#[test]
fn a_message_is_selected_by_direction_size_and_silence_and_its_flow_is_held() {
    let events = armed(&Trigger {
        min_bytes: Some(10),
        idle_ms: Some(100),
        ..Trigger::new(EventKind::Send, "n1")
    });
    let flow = Flow {
        from: N1,
        to: N2,
        ports: (1, 2),
    };
    let message = |bytes, ms| Packet::Message {
        bytes,
        idle: Duration::from_millis(ms),
    };
    assert!(!events.packet(
        Flow {
            from: N2,
            to: N1,
            ..flow
        },
        message(10, 100)
    ));
    assert!(!events.packet(flow, message(9, 100)));
    assert!(!events.packet(flow, message(10, 99)));
    assert!(events.packet(flow, message(10, 100)));
    assert_eq!(
        events.disarm().unwrap().clause(&[N2]),
        "after n1 sent a message of 10 bytes to n2"
    );
    assert!(events.packet(flow, Packet::Other));
    assert!(!events.packet(
        Flow {
            ports: (3, 2),
            ..flow
        },
        Packet::Other
    ));

    events.hold(0, vec![(N1, N2)], Connections::One(flow.ports));
    events.release();
    assert!(events.holds(flow, Packet::Other));
    events.deliver(0);
    assert!(!events.holds(flow, Packet::Other));
}

#[test]
fn only_new_and_complete_log_lines_count() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("log");
    let mut log = File::create(&path).unwrap();
    writeln!(log, "became leader").unwrap();
    let events = armed(&Trigger {
        text: Some("became leader".to_owned()),
        ..Trigger::new(EventKind::Log, "n1")
    });
    let mut follower = LogFollower::open(N1, &path).unwrap();
    write!(log, "n1 became lea").unwrap();
    follower.poll(&events).unwrap();
    assert_eq!(events.wait(Duration::ZERO), None);
    writeln!(log, "der in term 2").unwrap();
    follower.poll(&events).unwrap();
    assert_eq!(events.disarm().unwrap().node, N1);
}

#[test]
fn each_waits_for_as_many_nodes_as_served_before_the_first_fault() {
    let fires = |before: &[Node], after: &[Node]| {
        let events = Events::default();
        events.collect_servers(Node::range(3));
        before.iter().for_each(|node| events.acknowledged(*node));
        events.set_injecting(true);
        events.acknowledged(Node(3));
        events.arm(&Trigger::ack_of_each("any"), vec![N1, N2, Node(3)], Vec::new());
        after.iter().for_each(|node| events.acknowledged(*node));
        events.disarm().is_ok()
    };
    assert!(!fires(&[N1, N2], &[N1, N1, N1]));
    assert!(fires(&[N1, N2], &[N1, N1, N2]));
    assert!(fires(&[N1, N1], &[N2]));
    assert!(!fires(&[], &[]));
    assert!(
        fires(&[N1, N2, Node(4)], &[N1, N2]),
        "n4 is not selected, and n3 may have no clients"
    );
}

#[test]
fn each_does_not_wait_for_a_node_that_has_left() {
    let fires = |before_leaving: Node, after_leaving: Node| {
        let (events, all) = (Events::default(), Node::range(3));
        events.collect_servers(Node::range(3));
        all.iter().for_each(|node| events.acknowledged(*node));
        events.set_injecting(true);
        events.arm(&Trigger::ack_of_each("healthy"), all, Vec::new());
        events.acknowledged(before_leaving);
        events.await_only(&[N1, N2]);
        events.acknowledged(after_leaving);
        events.disarm().is_ok()
    };
    assert!(fires(N1, N2));
    assert!(!fires(N1, N1));
    assert!(!fires(Node(3), N1));
    assert!(!fires(N1, Node(3)));
}

#[test]
fn a_trigger_that_does_not_fire_reports_its_count() {
    let events = armed(&Trigger {
        count: Some(3),
        ..Trigger::new(EventKind::Ack, "n1")
    });
    [N1, N2, N1]
        .into_iter()
        .for_each(|node| events.acknowledged(node));
    assert_eq!(events.disarm(), Err(2));
}

#[test]
fn each_waits_for_a_joining_node_but_does_not_take_it_for_an_old_one() {
    let fires = |selected: &[Node], after: &[Node]| {
        let events = Events::default();
        events.collect_servers(Node::range(3));
        Node::range(3).iter().for_each(|node| events.acknowledged(*node));
        events.set_injecting(true);
        events.arm(&Trigger::ack_of_each("any"), selected.to_vec(), Vec::new());
        events.await_only(&[N1, N2]);
        after.iter().for_each(|node| events.acknowledged(*node));
        events.disarm().is_ok()
    };
    assert!(fires(&[Node(4)], &[Node(4)]));
    assert!(!fires(&Node::range(4), &[N1, Node(4)]));
    assert!(fires(&Node::range(4), &[N1, N2]));
}
