//! Resolving the selectors of a trigger to nodes.

use std::num::NonZeroUsize;

use super::{Conductor, Part, PartState};
use crate::events::Fired;
use crate::groups::NodeGroup;
use crate::node::Node;
use crate::rng;
use crate::schedule::Target;
use crate::schedule::{FaultKind, Naming, ScheduledFault, Selector, Trigger, split_group};

/// The state of the cluster that selectors refer to.
#[derive(Default)]
pub(super) struct Selection {
    all: Vec<Node>,
    members: Vec<Node>,
    /// By ascending term; `None` in a leaderless system.
    leaders: Option<Vec<Node>>,
    /// The groups, and the leaders of them all.
    groups: Vec<NodeGroup>,
    all_leaders: Vec<Node>,
    previous: Option<Vec<Node>>,
    /// The nodes of the faults that were due, the latest first. One that was not injected has none.
    due: Vec<Vec<Node>>,
    /// The nodes that active faults stop or cut off.
    faulty: Vec<Node>,
    /// The receivers of the messages that are held in one direction.
    receivers: Vec<Node>,
}

fn selectors(text: Option<&str>) -> Option<Vec<(Selector, NonZeroUsize)>> {
    Selector::parse(text, &|name| name.parse().ok())
}

impl Conductor<'_> {
    pub(super) fn selection(&self) -> Selection {
        let mut selection = Selection {
            all: self.arena.nodes.nodes(),
            members: self.arena.members(),
            leaders: self.arena.has_leader.then(|| self.arena.leaders()),
            groups: self.arena.network.groups().to_vec(),
            all_leaders: (self.arena.primaries)(),
            previous: self.previous.clone(),
            ..Selection::default()
        };
        let mut due = Vec::from_iter(self.parts.iter().filter(|part| part.state != PartState::Waiting));
        due.sort_by_key(|part| part.event.start_ms);
        selection.due = due.iter().rev().map(|part| part.nodes.clone()).collect();
        // A trigger is armed just before the faults that end at its time are healed, and must include their nodes.
        let is_active = |part: &&Part<'_>| {
            matches!(part.state, PartState::InForce { .. }) && part.event.stop_ms > self.healed_by_ms
        };
        for Part { event, nodes, .. } in self.parts.iter().filter(is_active) {
            match event.variant.target() {
                Target::Hold(hold) if hold.is_of_one_link() => selection.receivers.extend(nodes.last()),
                Target::Hold(hold) => {
                    selection.faulty.extend(nodes);
                    selection
                        .receivers
                        .extend(nodes.iter().filter(|_| hold.directions() == (false, true)));
                }
                _ if event.variant.unscoped().stops().is_some() || event.variant.kind().parts_nodes() => {
                    selection.faulty.extend(nodes);
                }
                _ => {}
            }
        }
        selection
    }
}

impl Selection {
    /// The nodes that `on` or `peer` selects; `None` while that depends on a leader and none is known.
    pub(super) fn select(&self, text: Option<&str>) -> Option<Vec<Node>> {
        self.filter(text, None, &[])
    }

    /// The same for the `target` of a fault, which selects within the fault's scope unless it names a group.
    pub(super) fn select_target(
        &self,
        fault: &ScheduledFault,
        trigger: &Trigger,
        pair: &[Node],
    ) -> Option<Vec<Node>> {
        self.filter(
            trigger.target.as_deref(),
            fault.variant.target_group(&self.groups),
            pair,
        )
    }

    /// Applies each selector to the result of the one before, beginning with the nodes of the group that it names, or else of
    /// `scope`. `pair` is the node of an event and its peer.
    fn filter(&self, text: Option<&str>, scope: Option<&NodeGroup>, pair: &[Node]) -> Option<Vec<Node>> {
        let (named, rest) = text.and_then(|text| split_group(text, &self.groups)).unzip();
        let (mut nodes, leaders) = match named.or(scope) {
            Some(group) => (group.nodes.clone(), group.has_leader.then_some(&self.all_leaders)),
            None => (self.all.clone(), self.leaders.as_ref()),
        };
        for (selector, back) in &selectors(rest.as_deref().or(text))? {
            let earlier = match back.get() {
                1 => self.previous.as_ref(),
                back => self.due.get(back - 1).filter(|nodes| !nodes.is_empty()),
            };
            let leader = match (selector, leaders) {
                (Selector::Leader | Selector::Follower, Some(leaders)) => {
                    Some(*leaders.iter().rfind(|leader| nodes.contains(leader))?)
                }
                _ => None,
            };
            nodes.retain(|node| match selector {
                Selector::Any => true,
                Selector::Leader => Some(*node) == leader,
                Selector::Follower => self.members.contains(node) && Some(*node) != leader,
                Selector::Previous => earlier.is_some_and(|it| it.contains(node)),
                Selector::Others => {
                    self.members.contains(node) && earlier.is_some_and(|it| !it.contains(node))
                }
                Selector::Healthy => self.members.contains(node) && !self.faulty.contains(node),
                Selector::Receiver => self.receivers.contains(node),
                Selector::Peer => pair.get(1) == Some(node),
                Selector::Pair => pair.contains(node),
                Selector::Named(named) => named == node,
            });
        }
        Some(nodes)
    }

    /// The nodes of a fault whose trigger has fired; empty if its variant chooses them, `None` if its target selects none.
    pub(super) fn targets(
        &self,
        fault: &ScheduledFault,
        trigger: &Trigger,
        fired: Option<&Fired>,
    ) -> Option<Vec<Node>> {
        if !fault.nodes.is_empty() {
            return Some(fault.nodes.clone());
        }
        let node = fired.map(|fired| fired.node);
        if trigger.target.is_none() {
            let is_in_scope = |node: &Node| {
                fault
                    .variant
                    .target_group(&self.groups)
                    .is_none_or(|it| it.nodes.contains(node))
            };
            return Some(Vec::from_iter(
                node.filter(|node| fault.variant.targets_one() && is_in_scope(node)),
            ));
        }
        let mut rng = rng::from_seed(fault.seed);
        let mut peers = fired.map_or_else(Vec::new, |fired| fired.peers.clone());
        rng::shuffle(&mut peers, &mut rng);
        peers.sort_by_key(|peer| self.leaders.iter().flatten().any(|leader| leader == peer));
        let pair = Vec::from_iter(node.into_iter().chain(peers.pop()));
        let mut nodes = self
            .select_target(fault, trigger, &pair)
            .filter(|nodes| !nodes.is_empty())?;
        // The name of a group alone has no last word, and selects all its nodes.
        let text = trigger.target.as_deref()?;
        let last = match split_group(text, &self.groups) {
            Some((group, _)) if group.name == text => None,
            Some((_, rest)) => Some(selectors(Some(&rest))?.pop()?.0),
            None => Some(selectors(Some(text))?.pop()?.0),
        };
        let takes_group = fault.variant.takes_names() == Naming::Must
            || matches!(fault.variant.kind(), FaultKind::Hold | FaultKind::Drift);
        if !takes_group
            || !matches!(
                last,
                None | Some(Selector::Previous | Selector::Others | Selector::Pair)
            )
        {
            rng::shuffle(&mut nodes, &mut rng::from_seed(fault.seed));
            nodes.truncate(1);
        }
        Some(nodes)
    }
}

#[cfg(test)]
mod tests {
    use crate::schedule::FaultSpec;
    use std::time::Duration;

    use super::*;
    use crate::events::Events;
    use crate::node::NodeSet;
    use crate::schedule::{EventKind, HoldVariant};

    /// n1 is isolated and still reports that it leads. n4 is a spare.
    fn selection(leaders: &[Node]) -> Selection {
        Selection {
            all: Node::range(4),
            members: Node::range(3),
            leaders: Some(leaders.to_vec()),
            previous: Some(vec![Node(1)]),
            due: vec![vec![Node(1)], vec![Node(2)], Vec::new()],
            faulty: vec![Node(1)],
            receivers: vec![Node(3)],
            ..Selection::default()
        }
    }

    #[test]
    fn each_word_narrows_the_selection() {
        let elected = selection(&[Node(2), Node(1)]);
        for (text, node) in [
            ("leader", 1),
            ("healthy leader", 2),
            ("healthy follower", 3),
            ("receiver", 3),
            ("previous:2", 2),
            ("others others:2", 3),
        ] {
            assert_eq!(elected.select(Some(text)), Some(vec![Node(node)]), "{text}");
        }
        for text in ["leader healthy", "previous:3", "others:3", "others:9"] {
            assert_eq!(elected.select(Some(text)), Some(Vec::new()), "{text}");
        }
        assert_eq!(elected.select(Some("previous:0")), None);
        assert_eq!(selection(&[Node(1)]).select(Some("healthy leader")), None);
    }

    #[test]
    fn a_group_has_its_own_leader() {
        let mut db = NodeGroup::new("db", vec![Node(3), Node(4)]);
        db.has_leader = true;
        let tiers = Selection {
            members: Node::range(4),
            groups: vec![NodeGroup::new("app", Node::range(2)), db],
            all_leaders: vec![Node(2), Node(4)],
            ..selection(&[Node(2)])
        };
        for (text, nodes) in [
            ("leader", &[2][..]),
            ("db leader", &[4]),
            ("follower db", &[3]),
            ("db", &[3, 4]),
        ] {
            let expected = nodes.iter().map(|number| Node(*number)).collect();
            assert_eq!(tiers.select(Some(text)), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_target_can_be_relative_to_the_event() {
        let (events, trigger) = (Events::default(), Trigger::new(EventKind::Ack, "any"));
        events.arm(&trigger, Node::range(3), Vec::new());
        events.acknowledged(Node(3));
        let fired = events.wait(Duration::ZERO);
        for seed in 0..8 {
            let targets = |variant, target: Option<&str>| {
                let trigger = Trigger {
                    target: target.map(str::to_owned),
                    ..trigger.clone()
                };
                selection(&[Node(2)]).targets(
                    &ScheduledFault::new(variant, 0, 1, seed),
                    &trigger,
                    fired.as_ref(),
                )
            };
            let (kill, hold) = (
                FaultKind::Kill.at(NodeSet::One),
                FaultSpec::hold(HoldVariant::One),
            );
            assert_eq!(targets(kill, None), Some(vec![Node(3)]));
            assert_eq!(targets(kill, Some("peer")), Some(vec![Node(2)]));
            assert_eq!(targets(hold, Some("pair")), Some(vec![Node(2), Node(3)]));
            assert_eq!(targets(kill, Some("pair")).unwrap().len(), 1);
            assert_eq!(targets(kill, Some("previous healthy")), None);
        }
    }
}
