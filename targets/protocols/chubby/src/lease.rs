//! The master lease (§2.2, PML §5.2): replicas that lend it to a master help to elect nobody else while it lasts. So a master with the
//! leases of a majority knows that there is no other, without asking.

use std::collections::BTreeMap;

use splitbrain_consensus::quorum::Quorum;
use splitbrain_consensus::{NodeId, Time};
use splitbrain_paxos::message::Message as OfPaxos;

use crate::message::{Epoch, Message};
use crate::{Chubby, Mutant};

/// A master renews its lease so many times within one.
const RENEWALS: u64 = 4;

/// What a replica has lent.
#[derive(Debug)]
pub(crate) struct Lent {
    /// To whom. A replica that has just started does not know, and keeps to it all the same.
    to: Option<NodeId>,
    until: Time,
}

impl Lent {
    /// Whatever an earlier life may have lent.
    pub(crate) fn unknown(now: Time, lease_us: u64) -> Self {
        Self {
            to: None,
            until: now.plus_micros(lease_us),
        }
    }

    /// Whether a message would help to elect another master. A lost message harms no Paxos, so it is not heard. Who holds the lease may
    /// begin another ballot: it knows that it has left the earlier one.
    fn forbids(&self, from: NodeId, message: &OfPaxos, now: Time) -> bool {
        let helps = match message {
            OfPaxos::Prepare { .. } => self.to != Some(from),
            OfPaxos::Concur { .. } => true,
            _ => false,
        };
        helps && now < self.until
    }
}

/// What a master has been lent.
#[derive(Debug)]
pub(crate) struct MasterLease {
    /// When each replica was asked that has lent it.
    lent: BTreeMap<NodeId, Time>,
    renews_at: Time,
}

impl MasterLease {
    pub(crate) fn new(now: Time) -> Self {
        Self {
            lent: BTreeMap::new(),
            renews_at: now,
        }
    }

    pub(crate) fn renews_at(&self) -> Time {
        self.renews_at
    }
}

impl Chubby {
    /// A message of another replica to this one.
    pub(crate) fn hear_replica(&mut self, from: NodeId, message: OfPaxos) {
        if !self.lent.forbids(from, &message, self.now) {
            splitbrain_consensus::Protocol::receive(&mut self.cell, from, message);
        }
    }

    /// Whether this node is the master, and nobody else can be.
    pub(crate) fn holds_master_lease(&self) -> bool {
        let Some(office) = &self.office else { return false };
        let lasts_us = self.options.relied_on(self.options.master_lease_us);
        let lends = |id: NodeId| {
            let asked = office.lease.lent.get(&id);
            id == self.id || asked.is_some_and(|asked| self.now.micros_since(*asked) < lasts_us)
        };
        let members = Quorum {
            incoming: &self.members,
            outgoing: &[],
        };
        members.is_reached(lends) || self.is(Mutant::MasterOutlivesLease)
    }

    /// A master asks for its lease in time.
    pub(crate) fn renew_master_lease(&mut self) {
        let now = self.now;
        let Some(office) = self
            .office
            .as_mut()
            .filter(|office| office.lease.renews_at <= now)
        else {
            return;
        };
        office.lease.renews_at = now.plus_micros(self.options.master_lease_us / RENEWALS);
        let (epoch, asked_us) = (office.epoch, now.0);
        let others = self.members.iter().filter(|id| **id != self.id);
        let questions = others.map(|id| (*id, Message::AskLease { epoch, asked_us }));
        self.out.messages.extend(questions);
    }

    /// A replica lends the lease to whom it follows.
    pub(crate) fn on_ask_lease(&mut self, from: NodeId, epoch: Epoch, asked_us: u64) {
        if self.master() == Some((from, epoch)) {
            self.lent = Lent {
                to: Some(from),
                until: self.now.plus_micros(self.options.master_lease_us),
            };
            self.tell(from, Message::LendLease { epoch, asked_us });
        }
    }

    pub(crate) fn on_lend_lease(&mut self, from: NodeId, epoch: Epoch, asked_us: u64) {
        if let Some(office) = self.office.as_mut().filter(|office| office.epoch == epoch) {
            let lent = office.lease.lent.entry(from).or_default();
            *lent = Time(asked_us).max(*lent);
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_paxos::Ballot;

    use super::*;

    #[test]
    fn a_replica_that_has_just_started_keeps_to_what_it_may_have_lent() {
        let lent = Lent::unknown(Time(0), 100);
        let ballot = Ballot(7);
        let concur = OfPaxos::Concur {
            ballot,
            promised: ballot,
        };
        let forbids = |message, now| lent.forbids(NodeId(2), message, Time(now));
        assert_eq!([99, 100].map(|now| forbids(&concur, now)), [true, false]);
        assert!(!forbids(&OfPaxos::Alive { ballot }, 99), "it elects nobody");
    }
}
