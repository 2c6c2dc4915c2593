//! The state of a Paxos node, and helpers that all roles use.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use splitbrain_consensus::quorum::{Quorum, majority};
use splitbrain_consensus::{Incarnation, NodeId, Output, RequestId, Setup, Time};

use crate::acceptor::Acceptor;
use crate::candidate::Candidate;
use crate::leader::Leader;
use crate::learner::Learner;
use crate::message::{Message, Record};
use crate::options::Options;
use crate::requests::Requests;
use crate::{Ballot, Mutant};

/// The approximate limit on the size of the values in one message, in bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 128 * 1024;

/// A Paxos node. It performs no I/O.
#[derive(Debug)]
pub struct Paxos {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    /// The members in ascending order.
    pub(crate) members: Vec<NodeId>,
    pub(crate) options: Options,
    pub(crate) rng: ChaCha8Rng,
    pub(crate) now: Time,

    pub(crate) acceptor: Acceptor,
    pub(crate) learner: Learner,
    pub(crate) role: RoleState,
    /// The highest ballot that this node has seen. Its next ballot will be higher.
    pub(crate) highest: Ballot,
    /// The time of the last message from the leader.
    pub(crate) leader_contact_at: Time,
    /// When the election timeout of a non-leader elapses.
    pub(crate) election_deadline: Time,

    pub(crate) requests: Requests,
    pub(crate) out: Output<Message, Record>,
}

/// A node's role as a proposer, with the state that is specific to it.
#[derive(Debug)]
pub(crate) enum RoleState {
    /// Not proposing. `leader` is `None` until the node learns of one.
    Follower { leader: Option<NodeId> },
    /// Suspects that the leader has failed, as do the nodes in `concurring`.
    Suspicious { concurring: BTreeSet<NodeId> },
    /// In phase 1 of a ballot.
    Candidate(Candidate),
    /// In phase 2 of a ballot.
    Leader(Box<Leader>),
}

impl Paxos {
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        let members: BTreeSet<_> = setup.members.into_iter().collect();
        let mut paxos = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            members: members.into_iter().collect(),
            options: setup.options,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            now,
            acceptor: Acceptor::default(),
            learner: Learner::default(),
            role: RoleState::Follower { leader: None },
            highest: Ballot(0),
            leader_contact_at: now,
            election_deadline: now,
            requests: Requests::default(),
            out: Output::new(setup.id),
        };
        for record in records {
            paxos.replay(record);
        }
        paxos.highest = paxos.acceptor.promised;
        paxos.learner.floor = paxos.acceptor.log.last_before_gap();
        paxos.reset_election_timer();
        paxos.advance();
        paxos
    }

    fn replay(&mut self, record: Record) {
        let promised = &mut self.acceptor.promised;
        match record {
            Record::Promised(ballot) => *promised = ballot.max(*promised),
            Record::Accepted { slot, vote } => {
                // Accepting a proposal implies promising its ballot.
                if vote.ballot != Ballot::CHOSEN && self.options.mutant != Some(Mutant::PromiseForgotten) {
                    *promised = vote.ballot.max(*promised);
                }
                self.acceptor.log.put(slot, vote, 0);
            }
            Record::Snapshot(snapshot) => self.restore_snapshot(snapshot),
        }
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Whether the members that satisfy `agrees` form a majority.
    pub(crate) fn is_majority(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        let quorum = Quorum {
            incoming: &self.members,
            outgoing: &[],
        };
        quorum.is_reached_by(self.quorum_size(), agrees)
    }

    /// The quorum size as a function of the number of members.
    pub(crate) fn quorum_size(&self) -> fn(usize) -> usize {
        if self.is(Mutant::MajorityAsHalf) {
            |members| (members / 2).max(1)
        } else {
            majority
        }
    }

    /// Whether this incarnation of this node received the request from its client.
    pub(crate) fn is_local_request(&self, id: RequestId) -> bool {
        id.node == self.id && id.incarnation == self.incarnation
    }

    pub(crate) fn others(&self) -> Vec<NodeId> {
        let others = self.members.iter().filter(|id| **id != self.id);
        others.copied().collect()
    }

    pub(crate) fn broadcast(&mut self, message: &Message) {
        for id in self.others() {
            self.out.send(id, message.clone());
        }
    }
}
