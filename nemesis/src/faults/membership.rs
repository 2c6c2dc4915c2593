//! Membership changes: a spare node joins, a member (possibly the leader) leaves, or one replaces the other in a single
//! change. All processes keep running, as they would until an operator learns that the change is complete.
//!
//! # Confirmation
//!
//! The change is confirmed when a node reports that the new membership is committed. It is healed when a node reports
//! the original membership at a later version. Both need a quorum, so other faults can delay them.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;

use super::aim::{find_leaders, instead_of_leader, leader_timeout};
use super::definition::Definition;
use super::definition::Disruption;
use super::definition::unlisted;
use super::{Arena, Evidence, Fault, FaultError};
use crate::membership::MembersInForce;
use crate::node::{Node, names};
use crate::process::NodeState;
use crate::rng;
use crate::schedule::Target;
use crate::schedule::{MembershipVariant, ScheduledFault};

pub(super) const MEMBERSHIP: Definition = Definition {
    name: "membership",
    summary: "membership changes: a spare node joins, a member leaves, or a spare replaces a member",
    stream: 32,
    disruption: Disruption::Indirect,
    needs: &[],
    targets: || MembershipVariant::ALL.map(Target::Membership).into(),
    build: |fault| match fault.variant.target() {
        Target::Membership(variant) => Box::new(Membership::new(variant, fault)),
        _ => unlisted(fault),
    },
};

/// A membership change.
pub(super) struct Membership {
    variant: MembershipVariant,
    scheduled: ScheduledFault,
    /// Whether the leader was to leave, but no eligible leader was known.
    leaderless: bool,
    /// Set once the fault has started.
    change: Option<Change>,
}

/// The requested change and its progress.
struct Change {
    before: MembersInForce,
    requested: Vec<Node>,
    applied: Option<MembersInForce>,
    /// Whether the original membership has been requested again.
    is_reverting: bool,
    restored: Option<MembersInForce>,
}

impl Membership {
    pub(super) fn new(variant: MembershipVariant, scheduled: &ScheduledFault) -> Self {
        Self {
            variant,
            scheduled: scheduled.clone(),
            leaderless: false,
            change: None,
        }
    }

    /// Chooses the members that leave and the other nodes that join.
    fn choose(&mut self, arena: Arena<'_>, members: &[Node]) -> Vec<Node> {
        let can_change = arena.membership.can_change();
        if !self.scheduled.nodes.is_empty() {
            let mut named = self.scheduled.nodes.clone();
            named.retain(|node| can_change.contains(node));
            return named;
        }
        // If only non-voting nodes can join and leave, none of them is ever the leader.
        let voters = arena.membership.voters().unwrap_or_default();
        let may_lead = members.iter().any(|node| voters.contains(node));
        let leaders = match self.variant {
            MembershipVariant::LeaderLeaves if may_lead => {
                find_leaders(arena, members, leader_timeout(&self.scheduled))
            }
            _ => Vec::new(),
        };
        self.leaderless = self.variant == MembershipVariant::LeaderLeaves && leaders.is_empty();
        let others: Vec<Node> = can_change
            .into_iter()
            .filter(|node| !members.contains(node))
            .collect();
        let mut rng = rng::from_seed(self.scheduled.seed);
        choose(self.variant, members, &others, &leaders, &mut rng)
    }
}

/// Chooses the nodes that join or leave under a variant.
fn choose(
    variant: MembershipVariant,
    members: &[Node],
    others: &[Node],
    leaders: &[Node],
    rng: &mut ChaCha8Rng,
) -> Vec<Node> {
    let mut one_of = |nodes: &[Node]| {
        let at = (!nodes.is_empty()).then(|| rng::below(nodes.len() as u64, rng) as usize);
        at.map(|at| nodes[at])
    };
    let (leaves, joins) = match variant {
        MembershipVariant::Join => (None, one_of(others)),
        MembershipVariant::Leave => (one_of(members), None),
        MembershipVariant::LeaderLeaves if leaders.is_empty() => (one_of(members), None),
        // If two nodes claim to lead, the last was elected most recently.
        MembershipVariant::LeaderLeaves => (leaders.last().copied(), None),
        MembershipVariant::Replace => (one_of(members), one_of(others)),
    };
    leaves.into_iter().chain(joins).collect()
}

/// The members after the `changed` nodes have joined or left, in ascending order.
fn toggled(members: &[Node], changed: &[Node]) -> Vec<Node> {
    let staying = members.iter().filter(|node| !changed.contains(node));
    let joining = changed.iter().filter(|node| !members.contains(node));
    let after: BTreeSet<Node> = staying.chain(joining).copied().collect();
    after.into_iter().collect()
}

impl Fault for Membership {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let before = MembersInForce {
            // A late request may have changed the membership again, but it is about to return to the initial one.
            members: arena.membership.at_first(),
            ..arena.membership.in_force()
        };
        let mut changed = self.choose(arena, &before.members);
        changed.sort_unstable();
        let requested = toggled(&before.members, &changed);
        if changed.is_empty() {
            return Ok(Vec::new());
        }
        arena.membership.want(&requested);
        self.change = Some(Change {
            before,
            requested,
            applied: None,
            is_reverting: false,
            restored: None,
        });
        Ok(changed)
    }

    fn is_settled(&mut self, arena: Arena<'_>) -> Result<bool, FaultError> {
        let Some(change) = &mut self.change else {
            return Ok(true);
        };
        let now = arena.membership.in_force();
        let (requested, after) = match &change.applied {
            _ if !change.is_reverting => (&change.requested, &change.before),
            Some(applied) => (&change.before.members, applied),
            // No node reported the change, but it may be in progress.
            None => return Ok(arena.membership.has_what_is_wanted()),
        };
        let settled = now.members == *requested && now.since > after.since;
        if settled {
            *(if change.is_reverting {
                &mut change.restored
            } else {
                &mut change.applied
            }) = Some(now);
        }
        Ok(settled)
    }

    fn evidence_during(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let Some(change) = &self.change else {
            evidence.add(false, "no node could join or leave".to_owned());
            return Ok(evidence);
        };
        match &change.applied {
            Some(applied) => {
                evidence.add(true, describe(applied, "was"));
                let now = arena.membership.in_force();
                if now.members != applied.members {
                    evidence.add(
                        false,
                        format!("the change did not persist: {}", describe(&now, "was")),
                    );
                }
            }
            None => {
                let requested = names_or_none(&change.requested);
                let sentence = format!("no node reported the membership {requested} before the timeout");
                evidence.add(false, with_obstacle(sentence, arena));
            }
        }
        if self.leaderless {
            let mut left = change.before.members.clone();
            left.retain(|node| !change.requested.contains(node));
            evidence.sentences.push(instead_of_leader(&left, "removed"));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        if let Some(change) = self.change.as_mut().filter(|change| !change.is_reverting) {
            arena.membership.want(&change.before.members);
            change.is_reverting = true;
        }
        Ok(())
    }

    fn evidence_after(&mut self, arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let Some(change) = &self.change else {
            return Ok(evidence);
        };
        if let Some(restored) = &change.restored {
            evidence.add(true, describe(restored, "was restored to"));
        } else if change.applied.is_some() {
            let members = names_or_none(&change.before.members);
            let sentence = format!("no node reported the restored membership {members} before the timeout");
            evidence.add(false, with_obstacle(sentence, arena));
        }
        Ok(evidence)
    }
}

fn with_obstacle(sentence: String, arena: Arena<'_>) -> String {
    let mut crashed = arena.nodes.nodes();
    crashed.retain(
        |node| matches!(arena.nodes.state(*node), Ok(NodeState::Died(exit)) if !arena.nodes.is_exit_explained(&exit)),
    );
    if !crashed.is_empty() {
        return format!("{sentence}: {} crashed", names(&crashed));
    }
    match arena.membership.obstacle() {
        Some(obstacle) => format!("{sentence}: {obstacle}"),
        None => sentence,
    }
}

/// The nodes' names, for sentences.
fn names_or_none(members: &[Node]) -> String {
    match members.is_empty() {
        true => "none".to_owned(),
        false => names(members),
    }
}

/// A sentence with the membership that a node reported.
fn describe(in_force: &MembersInForce, were: &str) -> String {
    let MembersInForce {
        members,
        since,
        said_by,
    } = in_force;
    let members = names_or_none(members);
    match said_by {
        Some(node) => format!("{node} reported that as of version {since} the membership {were} {members}"),
        None => format!("a majority reported that the membership {were} {members}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_members_leave_and_other_named_nodes_join() {
        let members = Node::range(3);
        assert_eq!(toggled(&members, &[Node(4)]), Node::range(4));
        assert_eq!(toggled(&members, &[Node(3)]), Node::range(2));
        assert_eq!(
            toggled(&members, &[Node(4), Node(1)]),
            [Node(2), Node(3), Node(4)]
        );
    }

    #[test]
    fn each_variant_chooses_the_expected_nodes() {
        let (members, spare) = (Node::range(3), [Node(4)]);
        for seed in 0..20 {
            let chosen = |variant, leaders: &[Node]| {
                choose(variant, &members, &spare, leaders, &mut rng::from_seed(seed))
            };
            assert_eq!(chosen(MembershipVariant::Join, &[]), spare);
            let left = chosen(MembershipVariant::Leave, &[]);
            assert!(left.len() == 1 && members.contains(&left[0]));
            assert_eq!(chosen(MembershipVariant::LeaderLeaves, &[Node(2)]), [Node(2)]);
            assert_eq!(
                chosen(MembershipVariant::LeaderLeaves, &[]),
                left,
                "somebody leaves all the same"
            );
            let swapped = chosen(MembershipVariant::Replace, &[]);
            assert!(swapped.len() == 2 && members.contains(&swapped[0]) && swapped[1] == Node(4));
        }
    }
}
