//! The master lease (§2.2, PML §5.2). A replica that grants it does not help to elect another master until it expires.
//! A master with leases from a majority therefore knows locally that it is the only one.

use std::collections::BTreeMap;

use splitbrain_consensus::quorum::Quorum;
use splitbrain_consensus::{NodeId, Time};
use splitbrain_paxos::message::Message as PaxosMessage;

use crate::message::{Epoch, Message};
use crate::{Chubby, Mutant};

/// The number of renewals per lease period.
const RENEWALS: u64 = 4;

/// The lease that a replica has granted.
#[derive(Debug)]
pub(crate) struct GrantedLease {
    /// The holder. It is unknown after a restart, but the replica still honors the lease.
    to: Option<NodeId>,
    until: Time,
}

impl GrantedLease {
    /// A lease that an earlier incarnation may have granted.
    pub(crate) fn unknown(now: Time, lease_us: u64) -> Self {
        Self {
            to: None,
            until: now.plus_micros(lease_us),
        }
    }

    /// Whether to drop a message because it would help to elect another master. Paxos tolerates message loss. The
    /// holder itself may start a new ballot, since it knows that it has abandoned the earlier one.
    fn forbids(&self, from: NodeId, message: &PaxosMessage, now: Time) -> bool {
        let helps = match message {
            PaxosMessage::Prepare { .. } => self.to != Some(from),
            PaxosMessage::Concur { .. } => true,
            _ => false,
        };
        helps && now < self.until
    }
}

/// The leases that a master holds.
#[derive(Debug)]
pub(crate) struct MasterLease {
    /// For each replica, the time at which its latest granted lease was requested.
    granted: BTreeMap<NodeId, Time>,
    renews_at: Time,
}

impl MasterLease {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            granted: BTreeMap::new(),
            renews_at: now,
        }
    }

    pub(crate) fn renews_at(&self) -> Time {
        self.renews_at
    }
}

impl Chubby {
    /// Passes a Paxos message to the replica, unless the master lease forbids it.
    pub(crate) fn on_paxos_message(&mut self, from: NodeId, message: PaxosMessage) {
        if !self.granted.forbids(from, &message, self.now) {
            splitbrain_consensus::Protocol::receive(&mut self.cell, from, message);
        }
    }

    /// Whether this node is the master and holds unexpired leases from a majority.
    pub(crate) fn holds_master_lease(&self) -> bool {
        let Some(master) = &self.master_state else {
            return false;
        };
        let lasts_us = self.options.local_lease_us(self.options.master_lease_us);
        let has_granted = |id: NodeId| {
            let requested = master.lease.granted.get(&id);
            id == self.id || requested.is_some_and(|requested| self.now.micros_since(*requested) < lasts_us)
        };
        let members = Quorum {
            incoming: &self.members,
            outgoing: &[],
        };
        members.is_reached(has_granted) || self.is(Mutant::MasterOutlivesLease)
    }

    /// At the master, requests a lease renewal when one is due.
    pub(crate) fn renew_master_lease(&mut self) {
        let now = self.now;
        let Some(master) = self
            .master_state
            .as_mut()
            .filter(|master| master.lease.renews_at <= now)
        else {
            return;
        };
        master.lease.renews_at = now.plus_micros(self.options.master_lease_us / RENEWALS);
        let (epoch, asked_us) = (master.epoch, now.0);
        let others = self.members.iter().filter(|id| **id != self.id);
        let requests = others.map(|id| (*id, Message::AskLease { epoch, asked_us }));
        self.out.messages.extend(requests);
    }

    /// Grants the lease if the requester is this replica's current master.
    pub(crate) fn on_ask_lease(&mut self, from: NodeId, epoch: Epoch, asked_us: u64) {
        if self.master() == Some((from, epoch)) {
            self.granted = GrantedLease {
                to: Some(from),
                until: self.now.plus_micros(self.options.master_lease_us),
            };
            self.send(from, Message::LendLease { epoch, asked_us });
        }
    }

    pub(crate) fn on_lend_lease(&mut self, from: NodeId, epoch: Epoch, asked_us: u64) {
        if let Some(master) = self.master_state.as_mut().filter(|master| master.epoch == epoch) {
            let granted = master.lease.granted.entry(from).or_default();
            *granted = Time(asked_us).max(*granted);
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_paxos::Ballot;

    use super::*;

    #[test]
    fn a_restarted_replica_honors_a_lease_it_may_have_granted() {
        let granted = GrantedLease::unknown(Time(0), 100);
        let ballot = Ballot(7);
        let concur = PaxosMessage::Concur {
            ballot,
            promised: ballot,
        };
        let forbids = |message, now| granted.forbids(NodeId(2), message, Time(now));
        assert_eq!([99, 100].map(|now| forbids(&concur, now)), [true, false]);
        assert!(
            !forbids(&PaxosMessage::Alive { ballot }, 99),
            "not an election message"
        );
    }
}
