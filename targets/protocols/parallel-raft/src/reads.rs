//! Read modes.
//!
//! A `read-index` read asks the leader for the last committed write to its key, and waits until that entry is applied
//! locally, regardless of other holes. The leader responds once a majority has confirmed its leadership (Raft §8). This
//! is linearizable for one key, since every node applies a key's entries in order. Two nodes could expose incomparable
//! states of several keys, so a multi-key read goes through the log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, Refusal, RequestId, Time};

use crate::footprint::fold_key;
use crate::message::{Message, Needed, Payload, Term};
use crate::node::RoleState;
use crate::{Mutant, ParallelRaft};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is ordered through the log. Linearizable.
    Log,
    /// The leader confirms its leadership and returns the write to the key that must be applied first. Linearizable.
    ReadIndex,
    /// Reads the local state. Each key may be arbitrarily stale, independently of the others.
    Local,
}

splitbrain_consensus::read_modes!(ReadMode: Log = "log", ReadIndex = "read-index", Local = "local");

/// The pending reads of local clients.
#[derive(Debug, Default)]
pub(crate) struct Reader {
    /// Reads awaiting the leader's response, by request number.
    unconfirmed: BTreeMap<u64, WaitingRead>,
    /// Reads waiting for entries to be applied.
    waiting: Vec<(Needed, WaitingRead)>,
}

#[derive(Debug)]
struct WaitingRead {
    id: RequestId,
    query: Vec<u8>,
    since: Time,
}

/// A read index request pending at the leader.
#[derive(Debug)]
pub(crate) struct LeaderRead {
    id: RequestId,
    key: u32,
    /// The heartbeat round that must be acknowledged first: one that starts after the request arrived.
    round: u64,
}

impl ParallelRaft {
    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        let keys = (self.options.query_keys)(&query);
        match (mode, keys.as_slice()) {
            (ReadMode::Local, _) if self.may_serve_local_reads() => {
                self.out.effect(Effect::Read { id, query });
            }
            (ReadMode::Local, _) => self.refuse(id, Refusal::Unavailable),
            (ReadMode::ReadIndex, [key]) => self.request_read_index(id, fold_key(*key), query),
            (ReadMode::ReadIndex | ReadMode::Log, _) => self.submit(Payload::Read { id, query }),
        }
    }

    /// Whether local reads are monotonic per key: everything that may have been applied before the last restart has
    /// been applied again, and a crash would not lose the state.
    fn may_serve_local_reads(&self) -> bool {
        let caught_up = self.applier.applied >= self.applier.floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.out.is_persisted(self.catch_up.restored_position)
    }

    fn request_read_index(&mut self, id: RequestId, key: u32, query: Vec<u8>) {
        let (term, since) = (self.term, self.now);
        match &self.role {
            RoleState::Leader(_) => {}
            RoleState::Follower { leader: Some(leader) } => {
                self.out.send(*leader, Message::ReadIndex { term, id, key });
            }
            _ => return self.refuse(id, Refusal::Unavailable),
        }
        self.reader
            .unconfirmed
            .insert(id.seq, WaitingRead { id, query, since });
        self.on_read_index(term, id, key);
    }

    /// At the leader, handles a read index request.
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

    /// Responds to the read index requests whose heartbeat round a majority has acknowledged. A new leader first waits
    /// for its merged log to commit, since until then it does not know which entries are committed.
    pub(crate) fn confirm_reads(&mut self) {
        let (has_merged, mut acknowledged) = (self.has_merged(), self.acknowledged_round());
        if self.is(Mutant::ReadIndexUnconfirmed) {
            acknowledged = u64::MAX;
        }
        while has_merged
            && let RoleState::Leader(leader) = &mut self.role
            && let Some(LeaderRead { id, key, .. }) =
                leader.reads.pop_front_if(|read| read.round <= acknowledged)
        {
            let needed = self.log.needed_for(key);
            if id.node == self.id {
                self.on_read_index_reply(id, needed);
            } else {
                self.out.send(id.node, Message::ReadIndexReply { id, needed });
            }
        }
    }

    /// Serves the read, or queues it until the entries that it needs are applied.
    pub(crate) fn on_read_index_reply(&mut self, id: RequestId, needed: Needed) {
        if !self.is_local_request(id) {
            return;
        }
        let Some(read) = self.reader.unconfirmed.remove(&id.seq) else {
            return; // Timed out, or a duplicate response.
        };
        if self.applier.has_needed(needed) || self.is(Mutant::ReadIndexIgnored) {
            let WaitingRead { id, query, .. } = read;
            self.out.effect(Effect::Read { id, query });
        } else {
            self.reader.waiting.push((needed, read));
        }
    }

    /// Serves the reads whose entries are now applied.
    pub(crate) fn serve_applied_reads(&mut self) {
        let (applier, waiting) = (&self.applier, &mut self.reader.waiting);
        let served = waiting.extract_if(.., |(needed, _)| applier.has_needed(*needed));
        for (_, WaitingRead { id, query, .. }) in served {
            self.out.effect(Effect::Read { id, query });
        }
    }

    /// Refuses the reads awaiting a former leader, which may never respond. A read has no effect, so refusing it is
    /// always safe.
    pub(crate) fn refuse_unconfirmed_reads(&mut self) {
        for read in std::mem::take(&mut self.reader.unconfirmed).into_values() {
            self.refuse(read.id, Refusal::Unavailable);
        }
    }

    /// Refuses reads that have timed out.
    pub(crate) fn drop_overdue_reads(&mut self) {
        let (now, timeout_us) = (self.now, 2 * self.options.election_timeout_us);
        let is_late = |read: &WaitingRead| now.micros_since(read.since) >= timeout_us;
        let mut late: Vec<RequestId> = Vec::new();
        let unconfirmed = self.reader.unconfirmed.extract_if(.., |_, read| is_late(read));
        late.extend(unconfirmed.map(|(_, read)| read.id));
        let waiting = self.reader.waiting.extract_if(.., |(_, read)| is_late(read));
        late.extend(waiting.map(|(_, read)| read.id));
        for id in late {
            self.refuse(id, Refusal::Unavailable);
        }
    }
}
