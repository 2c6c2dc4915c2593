use splitbrain_checker::history::{Action, History, Key, NodeName, Op, Outcome, ProcessId, Value};
use splitbrain_nemesis::network::capture::CapturedSegments;
use splitbrain_nemesis::network::capture::{ConnectionEvent, Segment};
use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::{FaultRecord, NemesisEvent};

use super::*;

const MS: u64 = 1_000_000;

fn segment(at_ms: u64, [from, to]: [u16; 2], bytes: u16, event: ConnectionEvent) -> Segment {
    Segment {
        at_ns: at_ms * MS,
        from: Node(from),
        to: Node(to),
        // A node has one connection to each other, on which it alone speaks.
        ports: (40_000 + to, 7000),
        bytes,
        event,
    }
}

fn said(at_ms: u64, way: [u16; 2], bytes: u16) -> Segment {
    segment(at_ms, way, bytes, ConnectionEvent::None)
}

/// A partition that strikes a node from 1 s to 2 s.
fn partition(struck: u16) -> FaultRecord {
    FaultRecord {
        id: 7,
        kind: "partition".to_owned(),
        variant: "isolated-leader".to_owned(),
        nodes: vec![Node(struck).to_string()],
        start_ns: 1000 * MS,
        stop_ns: Some(2000 * MS),
        proven: true,
        ..FaultRecord::default()
    }
}

fn leads(at_ms: u64, node: u16, term: u64) -> NemesisEvent {
    NemesisEvent::Node {
        time: at_ms * MS,
        node: Node(node).to_string(),
        role: "leader".to_owned(),
        term,
    }
}

fn asked(at_ms: u64, node: u16, outcome: Outcome) -> Op {
    Op {
        process: ProcessId(0),
        key: Key(0),
        action: Action::Write { value: Value(1) },
        outcome,
        invoked_ns: at_ms * MS,
        completed_ns: Some((at_ms + 1) * MS),
        observed: None,
        version: None,
        read_mode: None,
        node: Some(NodeName(node - 1)),
        served_by: None,
        term: None,
        error: None,
    }
}

fn sights(
    segments: Vec<Segment>,
    faults: &[FaultRecord],
    nemesis: &[NemesisEvent],
    ops: Vec<Op>,
) -> Vec<Sight> {
    let heard = CapturedSegments { segments, missed: 0 };
    let history = History {
        ops,
        nodes: vec!["n1".into(), "n2".into(), "n3".into()],
        ..History::default()
    };
    let scene = Observed {
        heard: &heard,
        faults,
        nemesis,
        history: &(&history).into(),
        load_ns: (500 * MS, 5000 * MS),
    };
    Sights::collect(scene).sights
}

fn texts(sights: &[Sight]) -> Vec<&str> {
    sights.iter().map(|sight| sight.text.as_str()).collect()
}

/// The leader is cut off, and one of the others asks the third for its vote.
fn cut_off([leader, asks, votes]: [u16; 3]) -> Vec<Sight> {
    let segments = vec![
        said(1200, [asks, votes], 40),
        said(1201, [votes, asks], 30),
        said(1202, [asks, votes], 2000),
    ];
    sights(
        segments,
        &[partition(leader)],
        &[leads(10, leader, 1)],
        Vec::new(),
    )
}

#[test]
fn the_same_at_other_nodes_is_the_same_sight() {
    let seen = cut_off([1, 2, 3]);
    assert_eq!(
        texts(&seen),
        [
            "partition of the leader begins: follower tells follower little",
            "partition of the leader begins: follower tells follower little, then follower tells follower much",
        ]
    );
    assert_eq!((seen[0].fault, seen[0].at_ms), (Some(7), 700));
    assert_eq!(cut_off([3, 1, 2]), seen);
    assert_eq!(cut_off([2, 3, 1]), seen);
}

#[test]
fn another_order_is_another_sight() {
    let healed = |first: [u16; 2], second: [u16; 2]| {
        let segments = vec![said(2010, first, 40), said(2020, second, 40)];
        let seen = sights(segments, &[partition(2)], &[leads(10, 1, 1)], Vec::new());
        seen.last().unwrap().clone()
    };
    let (asked, told) = (healed([2, 1], [1, 2]), healed([1, 2], [2, 1]));
    assert_eq!(
        asked.text,
        "partition ends: struck node tells leader little, then leader tells struck node little"
    );
    assert_ne!(asked.id, told.id);
}

#[test]
fn what_goes_on_all_the_time_is_no_news() {
    let chat = (500..2500).step_by(50).map(|at_ms| said(at_ms, [1, 2], 40));
    let seen = sights(chat.collect(), &[partition(3)], &[leads(10, 1, 1)], Vec::new());
    assert_eq!(texts(&seen), Vec::<&str>::new());
}

#[test]
fn messages_of_which_neither_can_be_the_cause_have_no_order() {
    let healed = |first: [u16; 2], second: [u16; 2]| {
        let segments = vec![said(2010, first, 40), said(2011, second, 40)];
        let seen = sights(segments, &[partition(3)], &[leads(10, 1, 1)], Vec::new());
        let ids: BTreeSet<String> = seen.into_iter().map(|sight| sight.id).collect();
        ids
    };
    assert_eq!(healed([1, 2], [3, 2]), healed([3, 2], [1, 2]));
}

#[test]
fn it_is_told_what_became_of_a_connection() {
    let accepted = Segment {
        ports: (7000, 40_001),
        ..segment(2011, [1, 3], 0, ConnectionEvent::Accept)
    };
    let refused = Segment {
        ports: (7000, 40_002),
        ..segment(2013, [2, 3], 0, ConnectionEvent::Reset)
    };
    let segments = [
        segment(1100, [3, 1], 0, ConnectionEvent::Connect),
        segment(2010, [3, 1], 0, ConnectionEvent::Connect),
        accepted,
        said(2012, [3, 1], 20),
        segment(2012, [3, 2], 0, ConnectionEvent::Connect),
        refused,
    ];
    // The first request was never answered.
    let seen = sights(
        segments[..1].to_vec(),
        &[partition(3)],
        &[leads(10, 1, 1)],
        Vec::new(),
    );
    assert_eq!(
        texts(&seen),
        ["partition begins: struck node does not reach leader"]
    );
    let seen = sights(
        segments[1..].to_vec(),
        &[partition(3)],
        &[leads(10, 1, 1)],
        Vec::new(),
    );
    assert_eq!(
        texts(&seen),
        [
            "partition ends: struck node connects to leader",
            "partition ends: struck node is refused by follower",
        ]
    );
}

#[test]
fn another_leader_is_told_of_and_none_where_there_is_none() {
    let segments = vec![said(1200, [2, 3], 40)];
    // Not every system has terms.
    for term in [2, 1] {
        let nemesis = [leads(10, 1, 1), leads(1250, 2, term)];
        let seen = sights(segments.clone(), &[], &nemesis, Vec::new());
        assert_eq!(texts(&seen), ["another node leads: leader tells follower little"]);
    }
    let deposed = [leads(10, 1, 2), leads(1250, 2, 1)];
    assert!(sights(segments.clone(), &[], &deposed, Vec::new()).is_empty());
    let seen = sights(segments, &[partition(1)], &[], Vec::new());
    assert_eq!(texts(&seen), ["partition begins: node tells node little"]);
}

#[test]
fn writes_at_struck_nodes_are_told_apart() {
    let ops = vec![
        asked(900, 1, Outcome::Ok),
        asked(1100, 1, Outcome::Info),
        asked(1110, 1, Outcome::Fail),
        asked(1120, 2, Outcome::Info),
        asked(1130, 3, Outcome::Ok),
        // Nobody knows of it until all is over.
        asked(1399, 1, Outcome::Ok),
    ];
    let seen = sights(Vec::new(), &[partition(1)], &[], ops);
    assert_eq!(
        texts(&seen),
        ["partition begins: writes at struck nodes are refused, at other nodes served"]
    );
}

#[test]
fn the_id_of_a_text_never_changes() {
    assert_eq!(id(""), "a8c7f832281a39c5");
    assert_ne!(id("kill begins"), id("kill ends"));
}
