//! What sights are told of: faults that come and go, and nodes that lead.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_nemesis::node::Node;
use splitbrain_reports::results::{FaultRecord, NemesisEvent};

use super::Observed;

/// How long before it was seen to lead a node may have been elected: nodes are asked ten times a second.
const UNSEEN_NS: u64 = 100_000_000;

/// Something that happened, and what the nodes were to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Anchor {
    pub(super) at_ns: u64,
    /// What happened.
    pub(super) text: String,
    /// The fault's number, where it is one.
    pub(super) fault: Option<u32>,
    /// The nodes that it struck.
    pub(super) struck: BTreeSet<Node>,
    /// Who led, if anybody did.
    leader: Option<Node>,
    /// What all others are called.
    others: &'static str,
}

impl Anchor {
    /// What a node was at that moment.
    pub(super) fn name(&self, node: Node) -> &'static str {
        match (self.struck.contains(&node), self.leader == Some(node)) {
            (true, true) => "struck leader",
            (true, false) => "struck node",
            (false, true) => "leader",
            (false, false) => self.others,
        }
    }
}

/// That a node leads from now on.
#[derive(Clone, Copy, Debug)]
struct Reign {
    at_ns: u64,
    leader: Node,
    term: u64,
}

/// All changes of leader, in the order of time: each has a later term, or another node where the system has no terms.
fn reigns(nemesis: &[NemesisEvent]) -> Vec<Reign> {
    let mut reigns: Vec<Reign> = Vec::new();
    // When each node was last known to be what it was before.
    let mut seen: BTreeMap<&str, u64> = BTreeMap::new();
    for event in nemesis {
        match event {
            NemesisEvent::Seen { time, node } => {
                seen.insert(node, *time);
            }
            NemesisEvent::Node {
                time,
                node,
                role,
                term,
            } => {
                let before_ns = seen.insert(node, *time).unwrap_or(0);
                let Ok(leader) = node.parse::<Node>() else {
                    continue;
                };
                // One that was deposed may still say that it leads an earlier term.
                let is_new = reigns
                    .last()
                    .is_none_or(|last| *term > last.term || *term == last.term && leader != last.leader);
                if role == "leader" && is_new {
                    reigns.push(Reign {
                        at_ns: before_ns.max(time.saturating_sub(UNSEEN_NS)),
                        leader,
                        term: *term,
                    });
                }
            }
            _ => {}
        }
    }
    reigns
}

/// All that happened while there was load, in the order of time.
pub(super) fn anchors(scene: &Observed<'_>) -> Vec<Anchor> {
    let reigns = reigns(scene.nemesis);
    let others = match reigns.is_empty() {
        true => "node",
        false => "follower",
    };
    let leader_at = |at_ns: u64| {
        let led = reigns.iter().rfind(|reign| reign.at_ns <= at_ns);
        led.map(|reign| reign.leader)
    };
    let of_fault = |fault: &FaultRecord, at_ns: u64, what: &str| {
        let struck: BTreeSet<Node> = fault.nodes.iter().filter_map(|name| name.parse().ok()).collect();
        let leader = leader_at(at_ns);
        let whom = match leader.is_some_and(|leader| struck.contains(&leader)) {
            true => " of the leader",
            false => "",
        };
        Anchor {
            at_ns,
            text: format!("{}{whom} {what}", fault.kind),
            fault: Some(fault.id),
            struck,
            leader,
            others,
        }
    };
    let mut anchors = Vec::new();
    for fault in scene.faults {
        anchors.push(of_fault(fault, fault.felt_ns().start, "begins"));
        if fault.stop_ns.is_some() {
            anchors.push(of_fault(fault, fault.in_force_ns().end, "ends"));
        }
    }
    let changes = reigns.array_windows().map(|&[before, now]| {
        let who = match before.leader == now.leader {
            true => "the leader leads again",
            false => "another node leads",
        };
        Anchor {
            at_ns: now.at_ns,
            text: who.to_owned(),
            fault: None,
            struck: BTreeSet::new(),
            leader: Some(now.leader),
            others,
        }
    });
    anchors.extend(changes);
    let (start_ns, end_ns) = scene.load_ns;
    anchors.retain(|anchor| (start_ns..end_ns).contains(&anchor.at_ns));
    anchors.sort_by_key(|anchor| (anchor.at_ns, anchor.fault));
    anchors
}
