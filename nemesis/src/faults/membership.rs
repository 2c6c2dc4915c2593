//! Members come and go: a spare node joins, a member leaves, perhaps the one that leads, or one takes the other's place in
//! a single change. The processes run all the while, as they would until their operator has heard that the change is done.
//!
//! # When it is proven
//!
//! Not when it was asked for, but when a node of the cluster says that the new members are decided; and it is healed when
//! one says so of the old ones, at a later place in the cluster's order of changes. Both need a quorum, which other faults
//! may take away: the change then takes as long as they do.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;

use super::aim::{find_leaders, instead_of_leader, leader_patience};
use super::{Arena, Evidence, Fault, FaultError};
use crate::membership::MembersInForce;
use crate::node::{Node, names};
use crate::rng;
use crate::schedule::{MembershipVariant, ScheduledFault};

/// A change of members.
pub(super) struct Membership {
    variant: MembershipVariant,
    scheduled: ScheduledFault,
    /// Whether a leader was to leave, but none that can was known.
    leaderless: bool,
    /// Once it was started.
    change: Option<Change>,
}

/// What was asked for, and what became of it.
struct Change {
    before: MembersInForce,
    wanted: Vec<Node>,
    came: Option<MembersInForce>,
    /// Whether the old members are wanted again.
    undone: bool,
    gone: Option<MembersInForce>,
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

    /// Who comes or goes: members go, and others come.
    fn choose(&mut self, arena: Arena<'_>, members: &[Node]) -> Vec<Node> {
        let can_change = arena.membership.can_change();
        if !self.scheduled.nodes.is_empty() {
            let mut named = self.scheduled.nodes.clone();
            named.retain(|node| can_change.contains(node));
            return named;
        }
        // Where only nodes without a vote come and go, none of them ever leads.
        let voters = arena.membership.voters().unwrap_or_default();
        let may_lead = members.iter().any(|node| voters.contains(node));
        let leaders = match self.variant {
            MembershipVariant::LeaderLeaves if may_lead => {
                find_leaders(arena, members, leader_patience(&self.scheduled))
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

/// Who comes or goes by a variant, of these members and others.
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
        // Two may believe to lead: the last was elected last.
        MembershipVariant::LeaderLeaves => (leaders.last().copied(), None),
        MembershipVariant::Replace => (one_of(members), one_of(others)),
    };
    leaves.into_iter().chain(joins).collect()
}

/// The members after these have come or gone, ascending.
fn toggled(members: &[Node], changed: &[Node]) -> Vec<Node> {
    let staying = members.iter().filter(|node| !changed.contains(node));
    let joining = changed.iter().filter(|node| !members.contains(node));
    let after: BTreeSet<Node> = staying.chain(joining).copied().collect();
    after.into_iter().collect()
}

impl Fault for Membership {
    fn start(&mut self, arena: Arena<'_>) -> Result<Vec<Node>, FaultError> {
        let before = MembersInForce {
            // An order that came late may have changed them once more: they are what they were at first in a moment.
            members: arena.membership.at_first(),
            ..arena.membership.in_force()
        };
        let mut changed = self.choose(arena, &before.members);
        changed.sort_unstable();
        let wanted = toggled(&before.members, &changed);
        if changed.is_empty() {
            return Ok(Vec::new());
        }
        arena.membership.want(&wanted);
        self.change = Some(Change {
            before,
            wanted,
            came: None,
            undone: false,
            gone: None,
        });
        Ok(changed)
    }

    fn is_settled(&mut self, arena: Arena<'_>) -> Result<bool, FaultError> {
        let Some(change) = &mut self.change else {
            return Ok(true);
        };
        let now = arena.membership.in_force();
        let (wanted, after) = match &change.came {
            _ if !change.undone => (&change.wanted, &change.before),
            Some(came) => (&change.before.members, came),
            // It never came, as far as anybody said, but may be under way.
            None => return Ok(arena.membership.has_what_is_wanted()),
        };
        let settled = now.members == *wanted && now.since > after.since;
        if settled {
            *(if change.undone {
                &mut change.gone
            } else {
                &mut change.came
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
        match &change.came {
            Some(came) => {
                evidence.add(true, said(came, "was"));
                let now = arena.membership.in_force();
                if now.members != came.members {
                    evidence.add(
                        false,
                        format!("the change did not persist: {}", said(&now, "was")),
                    );
                }
            }
            None => {
                let wanted = told(&change.wanted);
                let sentence = format!("no node reported the membership {wanted} before the timeout");
                evidence.add(false, sentence);
            }
        }
        if self.leaderless {
            let mut left = change.before.members.clone();
            left.retain(|node| !change.wanted.contains(node));
            evidence.sentences.push(instead_of_leader(&left, "removed"));
        }
        Ok(evidence)
    }

    fn stop(&mut self, arena: Arena<'_>) -> Result<(), FaultError> {
        if let Some(change) = self.change.as_mut().filter(|change| !change.undone) {
            arena.membership.want(&change.before.members);
            change.undone = true;
        }
        Ok(())
    }

    fn evidence_after(&mut self, _arena: Arena<'_>) -> Result<Evidence, FaultError> {
        let mut evidence = Evidence::default();
        let Some(change) = &self.change else {
            return Ok(evidence);
        };
        if let Some(gone) = &change.gone {
            evidence.add(true, said(gone, "was restored to"));
        } else if change.came.is_some() {
            let members = told(&change.before.members);
            let sentence = format!("no node reported the restored membership {members} before the timeout");
            evidence.add(false, sentence);
        }
        Ok(evidence)
    }
}

/// The nodes' names, for sentences.
fn told(members: &[Node]) -> String {
    match members.is_empty() {
        true => "none".to_owned(),
        false => names(members),
    }
}

/// What a node said of the members.
fn said(in_force: &MembersInForce, were: &str) -> String {
    let MembersInForce {
        members,
        since,
        said_by,
    } = in_force;
    let who = said_by.map_or_else(|| "the cluster".to_owned(), |node| node.to_string());
    format!(
        "{who} reported that as of version {since} the membership {were} {}",
        told(members)
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_that_are_named_leave_and_others_join() {
        let members = Node::range(3);
        assert_eq!(toggled(&members, &[Node(4)]), Node::range(4));
        assert_eq!(toggled(&members, &[Node(3)]), Node::range(2));
        assert_eq!(
            toggled(&members, &[Node(4), Node(1)]),
            [Node(2), Node(3), Node(4)]
        );
    }

    #[test]
    fn each_variant_lets_go_whom_it_says() {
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
