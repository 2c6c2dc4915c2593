//! Node state, recovery, and shared helpers.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_consensus::quorum::{Quorum, majority};
use splitbrain_consensus::{Effect, Incarnation, NodeId, Output, Refusal, RequestId, Setup, Time};

use crate::apply::Applier;
use crate::catch_up::CatchUpState;
use crate::election::Candidacy;
use crate::follower::FollowerState;
use crate::leader::Leader;
use crate::log::{Log, StoredEntry};
use crate::message::{Beginning, Entry, Index, Message, Payload, Record, Term};
use crate::options::Options;
use crate::reads::Reader;
use crate::requests::Waiting;
use crate::{Footprint, Mutant};

/// The maximum size of the entries in one message, in bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 128 * 1024;

/// A ParallelRaft node, as a state machine without I/O.
#[derive(Debug)]
pub struct ParallelRaft {
    pub(crate) id: NodeId,
    pub(crate) incarnation: Incarnation,
    /// The members, ascending.
    pub(crate) members: Vec<NodeId>,
    pub(crate) options: Options,
    rng: ChaCha8Rng,
    pub(crate) now: Time,

    pub(crate) term: Term,
    pub(crate) voted_for: Option<NodeId>,
    /// The log position that makes the term and vote durable.
    pub(crate) vote_position: u64,
    pub(crate) log: Log,
    pub(crate) follower: FollowerState,
    pub(crate) applier: Applier,
    pub(crate) role: RoleState,
    /// When the leader was last heard from.
    pub(crate) last_contact: Option<Time>,
    /// When the election timeout expires.
    pub(crate) election_deadline: Time,

    pub(crate) catch_up: CatchUpState,
    pub(crate) waiting: Waiting,
    pub(crate) reader: Reader,
    pub(crate) out: Output<Message, Record>,
}

/// A node's role, with its role-specific state.
#[derive(Debug)]
pub(crate) enum RoleState {
    /// Follows `leader`, if it is known.
    Follower { leader: Option<NodeId> },
    /// Requests votes.
    Candidate(Candidacy),
    /// Leads the term. It appends no new entries until the merged log is committed; PolarFS calls that state leader
    /// candidate.
    Leader(Box<Leader>),
}

impl ParallelRaft {
    pub(crate) fn restore(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        let members: BTreeSet<_> = setup.members.into_iter().collect();
        let mut node = Self {
            id: setup.id,
            incarnation: setup.incarnation,
            members: members.into_iter().collect(),
            options: setup.options,
            rng: ChaCha8Rng::seed_from_u64(setup.seed),
            now,
            term: Term(0),
            voted_for: None,
            vote_position: 0,
            log: Log::default(),
            follower: FollowerState::default(),
            applier: Applier::default(),
            role: RoleState::Follower { leader: None },
            last_contact: None,
            election_deadline: now,
            catch_up: CatchUpState::default(),
            waiting: Waiting::default(),
            reader: Reader::default(),
            out: Output::new(setup.id),
        };
        for record in records {
            node.replay(record);
        }
        node.applier.floor = node.log.last();
        node.reset_election_timer();
        node
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Vote { term, voted_for } => (self.term, self.voted_for) = (term, voted_for),
            Record::Entry { index, entry } => self.hold(index, entry, 0, false),
            Record::Began(beginning) => self.begin(beginning),
            Record::Snapshot(snapshot) => self.install_snapshot(snapshot),
        }
    }

    /// Records the start of a term and drops the ghost entries of earlier terms.
    pub(crate) fn begin(&mut self, beginning: Beginning) {
        self.follower.began = beginning;
        if !self.is(Mutant::GhostRevived) {
            self.log.drop_ghosts(beginning.last, beginning.term);
        }
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Whether the members that satisfy `agrees` form a majority.
    pub(crate) fn is_majority(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.quorum().is_reached_by(self.quorum_size(), agrees)
    }

    pub(crate) fn quorum(&self) -> Quorum<'_> {
        Quorum {
            incoming: &self.members,
            outgoing: &[],
        }
    }

    /// The function from cluster size to quorum size.
    pub(crate) fn quorum_size(&self) -> fn(usize) -> usize {
        if self.is(Mutant::MajorityAsHalf) {
            |members| (members / 2).max(1)
        } else {
            majority
        }
    }

    /// Whether the request is from a client of this incarnation of this node.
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

    /// Refuses a local client's request.
    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_local_request(id), "only the client's node responds to it");
        self.out.effect(Effect::Refuse { id, refusal });
    }

    /// Restarts the randomized election timer.
    pub(crate) fn reset_election_timer(&mut self) {
        let least = self.options.election_timeout_us;
        self.election_deadline = self.now.plus_micros(least + self.rng.next_u64() % least);
    }

    /// Persists term and vote.
    pub(crate) fn record_vote(&mut self) {
        let voted_for = self.voted_for.filter(|_| !self.is(Mutant::VoteForgotten));
        let term = self.term;
        self.vote_position = self.out.record(Record::Vote { term, voted_for });
    }

    /// Sends an acknowledgment once all records written so far are durable.
    pub(crate) fn acknowledge(&mut self, to: NodeId, message: Message) {
        if self.is(Mutant::AckBeforeSync) {
            self.out.send_without_disk(to, message);
        } else {
            self.out.send_after(to, message);
        }
    }

    /// Stores and persists an entry, unless its index has been compacted.
    pub(crate) fn accept(&mut self, index: Index, entry: Entry, committed: bool) {
        if index <= self.log.base() {
            return;
        }
        let record = Record::Entry {
            index,
            entry: entry.clone(),
        };
        let position = match self.out.record(record) {
            _ if self.is(Mutant::AckBeforeSync) => 0,
            position => position,
        };
        self.hold(index, entry, position, committed);
    }

    fn hold(&mut self, index: Index, entry: Entry, position: u64, committed: bool) {
        let footprint = self.footprint(&entry.payload);
        let stored = StoredEntry {
            entry,
            footprint,
            position,
            committed: false,
        };
        self.log.put(index, stored);
        if committed {
            self.log.commit(index);
        }
    }

    fn footprint(&self, payload: &Payload) -> Footprint {
        match payload {
            Payload::Noop => Footprint::default(),
            Payload::Command { command, .. } => Footprint::new((self.options.command_keys)(command), true),
            Payload::Read { query, .. } => Footprint::new((self.options.query_keys)(query), false),
        }
    }
}
