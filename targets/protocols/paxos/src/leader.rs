//! The proposer in phase 2. It proposes in many slots concurrently, and counts acceptances.

use std::collections::BTreeMap;

use splitbrain_consensus::quorum::Quorum;
use splitbrain_consensus::{NodeId, RequestDeduplicator, Time};

use crate::message::{Message, Slot, Value, Vote};
use crate::paxos::{MESSAGE_BYTES_MAX, RoleState};
use crate::{Ballot, Paxos};

/// A proposal is retransmitted to acceptors that have not responded after this many heartbeat intervals.
const RETRANSMIT_AFTER_HEARTBEATS: u64 = 2;

/// A ballot in phase 2.
#[derive(Debug)]
pub(crate) struct Leader {
    pub(crate) ballot: Ballot,
    /// The first slot in which this leader has not proposed.
    next: Slot,
    /// The first slot whose value has not been sent to the others.
    unsent: Slot,
    /// The proposals that are not yet chosen, by slot.
    open: BTreeMap<Slot, Proposal>,
    /// The end of the chosen prefix, as last announced to the other nodes.
    announced: Slot,
    /// When each member last responded.
    last_contact: BTreeMap<NodeId, Time>,
    pub(crate) next_heartbeat: Time,
    pub(crate) forwarded: RequestDeduplicator,
}

/// A proposal that is not known to be chosen.
#[derive(Debug)]
struct Proposal {
    accepted_by: Vec<NodeId>,
    since: Time,
}

impl Leader {
    /// A leader that proposes from slot `first` on. All earlier slots are chosen.
    pub(crate) fn new(ballot: Ballot, first: Slot, members: &[NodeId], now: Time) -> Self {
        Self {
            ballot,
            next: first,
            unsent: first,
            open: BTreeMap::new(),
            announced: Slot(first.0 - 1),
            last_contact: members.iter().map(|id| (*id, now)).collect(),
            next_heartbeat: now,
            forwarded: RequestDeduplicator::default(),
        }
    }

    /// Opens the next slot.
    fn open_slot(&mut self, now: Time) -> Slot {
        let slot = self.next;
        self.next = slot.next();
        let open = Proposal {
            accepted_by: Vec::new(),
            since: now,
        };
        self.open.insert(slot, open);
        slot
    }

    /// Records that a member accepted `count` slots from `first` on. Returns the slots that this makes
    /// chosen.
    fn record_accepted(
        &mut self,
        from: NodeId,
        first: Slot,
        count: usize,
        is_majority: impl Fn(&[NodeId]) -> bool,
    ) -> Vec<Slot> {
        let mut chosen = Vec::new();
        for (slot, open) in self.open.range_mut(first..first.plus(count)) {
            if !open.accepted_by.contains(&from) {
                open.accepted_by.push(from);
            }
            if is_majority(&open.accepted_by) {
                chosen.push(*slot);
            }
        }
        for slot in &chosen {
            self.open.remove(slot);
        }
        chosen
    }

    /// The first run of consecutive slots, at or after `from`, that `member` has not accepted within
    /// `after_us`. Returns its start and exclusive end.
    fn overdue_at(&self, member: NodeId, from: Slot, now: Time, after_us: u64) -> Option<(Slot, Slot)> {
        let is_overdue = |open: &Proposal| now.micros_since(open.since) >= after_us;
        let lacks = |open: &Proposal| is_overdue(open) && !open.accepted_by.contains(&member);
        let mut overdue = self
            .open
            .range(from..)
            .filter(|(_, open)| lacks(open))
            .map(|(slot, _)| *slot);
        let first = overdue.next()?;
        let consecutive = overdue
            .zip(first.0 + 1..)
            .take_while(|(slot, next)| slot.0 == *next);
        Some((first, first.plus(1 + consecutive.count())))
    }
}

impl Paxos {
    /// Phase 2a: proposes a value in the next slot. The next `ready` sends it.
    pub(crate) fn propose(&mut self, value: Value) {
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        let ballot = leader.ballot;
        let slot = leader.open_slot(self.now);
        self.accept(slot, Vote { ballot, value });
    }

    /// For a mutant: skips the next slot without proposing.
    pub(crate) fn skip_slot(&mut self) {
        if let RoleState::Leader(leader) = &mut self.role {
            leader.next = leader.next.next();
        }
    }

    /// The next slot to propose in, if this node leads and the window has room for it.
    pub(crate) fn next_slot(&self) -> Option<Slot> {
        let RoleState::Leader(leader) = &self.role else {
            return None;
        };
        let end = self.learner.chosen.0 + self.options.window_slots;
        (leader.next.0 <= end).then_some(leader.next)
    }

    /// Proposes no-ops in the unused slots up to `needs`, so that a learner can learn them (§2.3).
    pub(crate) fn fill_up_to(&mut self, needs: Slot) {
        while self.next_slot().is_some_and(|next| next <= needs) {
            self.propose(Value::Noop);
        }
    }

    pub(crate) fn on_accepted(&mut self, from: NodeId, ballot: Ballot, first: Slot, count: usize) {
        let quorum_size = self.quorum_size();
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.ballot != ballot {
            return;
        }
        leader.last_contact.insert(from, self.now);
        let quorum = Quorum {
            incoming: &self.members,
            outgoing: &[],
        };
        let is_majority = |by: &[NodeId]| quorum.is_reached_by(quorum_size, |id| by.contains(&id));
        for slot in leader.record_accepted(from, first, count, is_majority) {
            self.acceptor.log.mark_chosen(slot);
        }
        self.advance();
    }

    pub(crate) fn on_alive(&mut self, from: NodeId, ballot: Ballot) {
        if let RoleState::Leader(leader) = &mut self.role
            && leader.ballot == ballot
        {
            leader.last_contact.insert(from, self.now);
        }
    }

    /// Handles the leader's timers.
    pub(crate) fn leader_tick(&mut self) {
        let RoleState::Leader(leader) = &self.role else {
            return;
        };
        if self.now < leader.next_heartbeat {
            return;
        }
        let timeout = self.options.leader_quorum_timeout_us;
        let is_responsive = |id: NodeId| {
            let last_contact = leader.last_contact.get(&id);
            id == self.id || last_contact.is_some_and(|at| self.now.micros_since(*at) < timeout)
        };
        if self.is_majority(is_responsive) {
            self.send_heartbeat();
            self.retransmit_proposals();
        } else {
            self.become_follower(None);
        }
    }

    /// Sends a heartbeat.
    pub(crate) fn send_heartbeat(&mut self) {
        let (chosen, interval) = (self.learner.chosen, self.options.heartbeat_interval_us);
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        leader.next_heartbeat = self.now.plus_micros(interval);
        let ballot = leader.ballot;
        self.broadcast(&Message::Heartbeat { ballot, chosen });
    }

    /// Retransmits all overdue proposals to each member. Sending only one message per heartbeat would make a
    /// healed cluster slow to recover.
    fn retransmit_proposals(&mut self) {
        let after_us = RETRANSMIT_AFTER_HEARTBEATS * self.options.heartbeat_interval_us;
        let chosen = self.learner.chosen;
        for id in self.others() {
            let mut from = chosen.next();
            while let RoleState::Leader(leader) = &self.role
                && let Some((first, end)) = leader.overdue_at(id, from, self.now, after_us)
            {
                let ballot = leader.ballot;
                let values = self.proposed(first, end);
                from = first.plus(values.len().max(1));
                let accept = Message::Accept {
                    ballot,
                    first,
                    values,
                    chosen,
                };
                self.out.send(id, accept);
            }
        }
    }

    /// The values proposed in `first..end`, limited to what fits in one message.
    fn proposed(&self, first: Slot, end: Slot) -> Vec<Value> {
        let max_slots = self.options.message_slots_max;
        self.acceptor.log.values(first, end, max_slots, MESSAGE_BYTES_MAX)
    }

    /// Sends new proposals. If there are none, announces newly chosen slots.
    pub(crate) fn send_updates(&mut self) {
        let chosen = self.learner.chosen;
        while let RoleState::Leader(leader) = &self.role
            && leader.unsent < leader.next
        {
            let (ballot, first) = (leader.ballot, leader.unsent);
            let values = self.proposed(first, leader.next);
            let count = values.len();
            if count > 0 {
                self.broadcast(&Message::Accept {
                    ballot,
                    first,
                    values,
                    chosen,
                });
                self.send_accepted(self.id, ballot, first, count);
            }
            if let RoleState::Leader(leader) = &mut self.role {
                // Only a mutant leaves a slot without a value.
                leader.unsent = first.plus(count.max(1));
                leader.announced = chosen;
            }
        }
        if let RoleState::Leader(leader) = &mut self.role
            && leader.announced < chosen
        {
            leader.announced = chosen;
            let ballot = leader.ballot;
            self.broadcast(&Message::Chosen { ballot, chosen });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slots_are_chosen_one_by_one_and_in_any_order() {
        let members = [NodeId(1), NodeId(2), NodeId(3)];
        let mut leader = Leader::new(Ballot(1), Slot(5), &members, Time(0));
        for _ in 0..3 {
            leader.open_slot(Time(0));
        }
        let majority = |by: &[NodeId]| by.len() >= 2;
        assert!(leader.record_accepted(NodeId(1), Slot(5), 3, majority).is_empty());
        assert!(
            leader.record_accepted(NodeId(1), Slot(5), 3, majority).is_empty(),
            "a duplicate acceptance"
        );
        assert_eq!(leader.record_accepted(NodeId(2), Slot(6), 1, majority), [Slot(6)]);
        assert_eq!(
            leader.overdue_at(NodeId(3), Slot(1), Time(9), 9),
            Some((Slot(5), Slot(6))),
            "6 is chosen"
        );
        assert_eq!(
            leader.overdue_at(NodeId(3), Slot(6), Time(9), 9),
            Some((Slot(7), Slot(8)))
        );
        assert_eq!(leader.overdue_at(NodeId(1), Slot(1), Time(9), 9), None);
        assert_eq!(
            leader.overdue_at(NodeId(3), Slot(1), Time(8), 9),
            None,
            "too early"
        );
        assert_eq!(
            leader.record_accepted(NodeId(3), Slot(1), 9, majority),
            [Slot(5), Slot(7)]
        );
    }
}
