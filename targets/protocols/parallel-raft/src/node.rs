//! The state of a ParallelRaft node, and what all its parts use.

use std::collections::BTreeSet;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_consensus::quorum::{Quorum, majority};
use splitbrain_consensus::{Effect, Incarnation, NodeId, Output, Refusal, RequestId, Setup, Time};

use crate::apply::Applier;
use crate::catch_up::CatchUpState;
use crate::election::Candidacy;
use crate::follower::Followed;
use crate::leader::Leader;
use crate::log::{Held, Log};
use crate::message::{Beginning, Entry, Index, Message, Payload, Record, Term};
use crate::options::Options;
use crate::reads::Reader;
use crate::requests::Waiting;
use crate::{Footprint, Mutant};

/// The most entries in one message, bytes.
pub(crate) const MESSAGE_BYTES_MAX: usize = 128 * 1024;

/// A ParallelRaft node without its input and output.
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
    /// The position of the records that bring term and vote to the disk.
    pub(crate) vote_position: u64,
    pub(crate) log: Log,
    pub(crate) followed: Followed,
    pub(crate) applier: Applier,
    pub(crate) role: RoleState,
    /// When the leader was last heard from.
    pub(crate) heard_at: Option<Time>,
    /// When a node that does not lead loses patience.
    pub(crate) patience_ends: Time,

    pub(crate) catch_up: CatchUpState,
    pub(crate) waiting: Waiting,
    pub(crate) reader: Reader,
    pub(crate) out: Output<Message, Record>,
}

/// What a node is, with what only that role needs.
#[derive(Debug)]
pub(crate) enum RoleState {
    /// Follows `leader`, or waits to hear of one.
    Follower { leader: Option<NodeId> },
    /// Asks for votes.
    Candidate(Candidacy),
    /// Leads its term. Until the merged log is committed it takes nothing new: PolarFS calls it a leader candidate.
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
            followed: Followed::default(),
            applier: Applier::default(),
            role: RoleState::Follower { leader: None },
            heard_at: None,
            patience_ends: now,
            catch_up: CatchUpState::default(),
            waiting: Waiting::default(),
            reader: Reader::default(),
            out: Output::new(setup.id),
        };
        for record in records {
            node.replay(record);
        }
        node.applier.floor = node.log.last();
        node.reset_patience();
        node
    }

    fn replay(&mut self, record: Record) {
        match record {
            Record::Vote { term, voted_for } => (self.term, self.voted_for) = (term, voted_for),
            Record::Entry { index, entry } => self.hold(index, entry, 0, false),
            Record::Began(beginning) => self.begin(beginning),
            Record::Snapshot(snapshot) => self.begin_with(snapshot),
        }
    }

    /// The log of all earlier terms ends there: what else is held of them is a ghost.
    pub(crate) fn begin(&mut self, beginning: Beginning) {
        self.followed.began = beginning;
        if !self.is(Mutant::GhostRevived) {
            self.log.drop_ghosts(beginning.last, beginning.term);
        }
    }

    pub(crate) fn is(&self, mutant: Mutant) -> bool {
        self.options.mutant == Some(mutant)
    }

    /// Whether the members that `agrees` holds for decide.
    pub(crate) fn is_majority(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.quorum().is_reached_by(self.enough_members(), agrees)
    }

    pub(crate) fn quorum(&self) -> Quorum<'_> {
        Quorum {
            incoming: &self.members,
            outgoing: &[],
        }
    }

    /// How many of so many members are enough.
    pub(crate) fn enough_members(&self) -> fn(usize) -> usize {
        if self.is(Mutant::MajorityAsHalf) {
            |members| (members / 2).max(1)
        } else {
            majority
        }
    }

    /// Whether the request is of a client of this node, in this life.
    pub(crate) fn is_mine(&self, id: RequestId) -> bool {
        id.node == self.id && id.incarnation == self.incarnation
    }

    pub(crate) fn others(&self) -> Vec<NodeId> {
        let others = self.members.iter().filter(|id| **id != self.id);
        others.copied().collect()
    }

    pub(crate) fn tell_others(&mut self, message: &Message) {
        for id in self.others() {
            self.out.send(id, message.clone());
        }
    }

    /// Tells the client of this node that it gets no result.
    pub(crate) fn refuse(&mut self, id: RequestId, refusal: Refusal) {
        debug_assert!(self.is_mine(id), "the node of a client answers it");
        self.out.effect(Effect::Refuse { id, refusal });
    }

    /// Starts the wait for a leader anew, with a random length.
    pub(crate) fn reset_patience(&mut self) {
        let least = self.options.election_timeout_us;
        self.patience_ends = self.now.plus_micros(least + self.rng.next_u64() % least);
    }

    /// Persists term and vote.
    pub(crate) fn record_vote(&mut self) {
        let voted_for = self.voted_for.filter(|_| !self.is(Mutant::VoteForgotten));
        let term = self.term;
        self.vote_position = self.out.record(Record::Vote { term, voted_for });
    }

    /// Vouches for what this node holds, once that is on disk.
    pub(crate) fn vouch(&mut self, to: NodeId, message: Message) {
        if self.is(Mutant::AckBeforeSync) {
            self.out.send_without_disk(to, message);
        } else {
            self.out.send_after(to, message);
        }
    }

    /// Holds an entry in its place, and has it persisted, unless a snapshot stands for it.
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
        let held = Held {
            entry,
            footprint,
            position,
            committed: false,
        };
        self.log.put(index, held);
        if committed {
            self.log.commit(index);
        }
    }

    fn footprint(&self, payload: &Payload) -> Footprint {
        match payload {
            Payload::Noop => Footprint::default(),
            Payload::Command { command, .. } => {
                Footprint::new((self.options.command_concerns)(command), true)
            }
            Payload::Read { query, .. } => Footprint::new((self.options.query_concerns)(query), false),
        }
    }
}
