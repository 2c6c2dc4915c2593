//! The three ways to read.
//!
//! A `read-index` read asks the leader which committed entry wrote the key last, and waits until that is applied here,
//! whatever else is missing. The leader answers once a majority has confirmed that it still leads (Raft §8). For a single key
//! that is linearizable, since at every node the entries of one key are applied in their order. Several keys could be seen by
//! two nodes in states of which neither came before the other; so a read of several takes its place in the log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, Refusal, RequestId, Time};

use crate::footprint::short;
use crate::message::{Message, Needed, Payload, Term};
use crate::node::RoleState;
use crate::{Mutant, ParallelRaft};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read takes its place in the log. Linearizable.
    Log,
    /// The leader tells which write of the key must be applied first, and confirms that it still leads. Linearizable.
    ReadIndex,
    /// Any node answers from what it has applied. Each key may be old by any amount, and one older than another.
    Local,
}

splitbrain_consensus::read_modes!(ReadMode: Log = "log", ReadIndex = "read-index", Local = "local");

/// The reads that wait at the node of their client.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// Those that the leader was asked about, by the request's number.
    asked: BTreeMap<u64, WaitingRead>,
    /// Those that wait until what they need is applied.
    waiting: Vec<(Needed, WaitingRead)>,
}

#[derive(Debug)]
struct WaitingRead {
    id: RequestId,
    query: Vec<u8>,
    since: Time,
}

/// A read that the leader was asked about.
#[derive(Debug)]
pub(crate) struct LeaderRead {
    id: RequestId,
    key: u32,
    /// The heartbeat that must be answered first: it began after the question came.
    round: u64,
}

impl ParallelRaft {
    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        let concerns = (self.options.query_concerns)(&query);
        match (mode, concerns.as_slice()) {
            (ReadMode::Local, _) if self.may_show_local_state() => {
                self.out.effect(Effect::Read { id, query });
            }
            (ReadMode::Local, _) => self.refuse(id, Refusal::Unavailable),
            (ReadMode::ReadIndex, [key]) => self.ask_for_index(id, short(*key), query),
            (ReadMode::ReadIndex | ReadMode::Log, _) => self.submit(Payload::Read { id, query }),
        }
    }

    /// Whether clients that read only here have never seen, and will never see, a key go back: all that this node may have
    /// applied before its last start is applied again, and a crash now would lose nothing of what it shows.
    fn may_show_local_state(&self) -> bool {
        let caught_up = self.applier.applied >= self.applier.floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.out.is_persisted(self.catch_up.restored_position)
    }

    fn ask_for_index(&mut self, id: RequestId, key: u32, query: Vec<u8>) {
        let (term, since) = (self.term, self.now);
        match &self.role {
            RoleState::Leader(_) => {}
            RoleState::Follower { leader: Some(leader) } => {
                self.out.send(*leader, Message::ReadIndex { term, id, key });
            }
            _ => return self.refuse(id, Refusal::Unavailable),
        }
        self.reader.asked.insert(id.seq, WaitingRead { id, query, since });
        self.on_read_index(term, id, key);
    }

    /// The leader is asked which entry a read of this key must see.
    pub(crate) fn on_read_index(&mut self, term: Term, id: RequestId, key: u32) {
        if let RoleState::Leader(leader) = &mut self.role
            && term == self.term
        {
            leader.round_wanted = true;
            let round = leader.round + 1;
            leader.reads.push_back(LeaderRead { id, key, round });
            if self.is(Mutant::ReadIndexUnconfirmed) {
                self.confirm_reads();
            }
        }
    }

    /// Answers the questions that came before a heartbeat which a majority has answered. Before the merged log is committed a new
    /// leader does not know what is.
    pub(crate) fn confirm_reads(&mut self) {
        let (has_merged, mut answered) = (self.has_merged(), self.answered_round());
        if self.is(Mutant::ReadIndexUnconfirmed) {
            answered = u64::MAX;
        }
        while has_merged
            && let RoleState::Leader(leader) = &mut self.role
            && let Some(LeaderRead { id, key, .. }) = leader.reads.pop_front_if(|read| read.round <= answered)
        {
            let needed = self.log.needed_for(key);
            if id.node == self.id {
                self.on_read_index_reply(id, needed);
            } else {
                self.out.send(id.node, Message::ReadIndexReply { id, needed });
            }
        }
    }

    /// The leader tells what must be applied before the read is served.
    pub(crate) fn on_read_index_reply(&mut self, id: RequestId, needed: Needed) {
        if !self.is_mine(id) {
            return;
        }
        let Some(read) = self.reader.asked.remove(&id.seq) else {
            return; // Given up, or told twice.
        };
        if self.applier.has_needed(needed) || self.is(Mutant::ReadIndexIgnored) {
            let WaitingRead { id, query, .. } = read;
            self.out.effect(Effect::Read { id, query });
        } else {
            self.reader.waiting.push((needed, read));
        }
    }

    /// Serves the reads that waited for what is now applied.
    pub(crate) fn serve_applied_reads(&mut self) {
        let (applier, waiting) = (&self.applier, &mut self.reader.waiting);
        let served = waiting.extract_if(.., |(needed, _)| applier.has_needed(*needed));
        for (_, WaitingRead { id, query, .. }) in served {
            self.out.effect(Effect::Read { id, query });
        }
    }

    /// There is another leader, or none: the one that was asked may never answer. A read has no effect, so it may be refused
    /// at any time.
    pub(crate) fn drop_asked(&mut self) {
        for read in std::mem::take(&mut self.reader.asked).into_values() {
            self.refuse(read.id, Refusal::Unavailable);
        }
    }

    /// Gives up reads that have waited too long.
    pub(crate) fn drop_overdue_reads(&mut self) {
        let (now, patience) = (self.now, 2 * self.options.election_timeout_us);
        let is_late = |read: &WaitingRead| now.micros_since(read.since) >= patience;
        let mut late: Vec<RequestId> = Vec::new();
        let asked = self.reader.asked.extract_if(.., |_, read| is_late(read));
        late.extend(asked.map(|(_, read)| read.id));
        let waiting = self.reader.waiting.extract_if(.., |(_, read)| is_late(read));
        late.extend(waiting.map(|(_, read)| read.id));
        for id in late {
            self.refuse(id, Refusal::Unavailable);
        }
    }
}
