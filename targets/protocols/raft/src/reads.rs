//! The six read modes (§8, thesis §6.4).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::quorum::majority;
use splitbrain_consensus::{Effect, NodeId, Refusal, RequestId, Time};

use crate::benchmark::BenchmarkMutant;
use crate::leader::LeaderState;
use crate::membership::Membership;
use crate::message::{Index, Message, Payload, Term};
use crate::{Mutant, Raft};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is ordered through the log. Linearizable.
    Log,
    /// The leader records its commit index and confirms its leadership with a round of heartbeats.
    /// Linearizable.
    ReadIndex,
    /// A follower obtains a read index from the leader and serves the read once it has applied that index.
    /// Linearizable.
    FollowerReadIndex,
    /// The leader serves the read locally while it holds a lease, during which no other leader can be
    /// elected. Linearizable if clock drift stays within the configured bound.
    Lease,
    /// A node that believes it is the leader serves the read immediately. A deposed leader returns stale
    /// data.
    LeaderLocal,
    /// Any node serves the read from its own state machine. Staleness is unbounded.
    FollowerLocal,
}

splitbrain_consensus::read_modes! { ReadMode:
    Log = "log",
    ReadIndex = "read-index",
    FollowerReadIndex = "follower-read-index",
    Lease = "lease",
    LeaderLocal = "leader-local",
    FollowerLocal = "follower-local",
}

/// A read that is pending at the leader.
#[derive(Debug)]
pub(crate) struct LeaderRead {
    id: RequestId,
    action: ReadAction,
    /// The read index. It is unknown until an entry of this term is committed.
    index: Option<Index>,
    /// The heartbeat round that a quorum must acknowledge first. It starts after the read arrives.
    round: u64,
}

/// What to do once a read index is confirmed.
#[derive(Debug)]
enum ReadAction {
    /// Serve the query locally.
    Serve(Vec<u8>),
    /// Send the read index to the follower that serves the read.
    ReplyTo(NodeId),
}

/// A local client's read that awaits the leader's response.
#[derive(Debug)]
struct ForwardedRead {
    id: RequestId,
    /// The query, if this node is to serve it.
    query: Option<Vec<u8>>,
    sent_at: Time,
}

/// The pending reads of a node in any role.
#[derive(Debug, Default)]
pub(crate) struct ReaderState {
    /// Local reads are rejected until this index is applied. It is the last log index at startup. Only
    /// durable entries are applied, so no earlier incarnation applied more, and local reads stay monotonic.
    pub(crate) local_floor: Index,
    /// Reads with their arrival times, keyed by the index that must be applied first.
    waiting: BTreeMap<Index, Vec<(Time, RequestId, Vec<u8>)>>,
    /// Keyed by the request's sequence number.
    forwarded: BTreeMap<u64, ForwardedRead>,
    next_sweep: Time,
}

impl Raft {
    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        let leads = self.role.leader_state().is_some();
        match (mode, leads) {
            (ReadMode::Log, _) => self.submit(id, Payload::Read { id, query }),
            (ReadMode::FollowerLocal, _) => {
                if self.can_serve_local_read() {
                    self.effect(Effect::Read { id, query });
                } else {
                    self.refuse(id, Refusal::Unavailable);
                }
            }
            (_, true) => self.read_as_leader(id, mode, query),
            (_, false) => self.forward_read(id, mode, query),
        }
    }

    /// Whether a local read is monotonic across restarts: everything that earlier incarnations applied has
    /// been reapplied, and everything applied would survive a crash. The latter always holds for entries, but
    /// a snapshot from the leader is installed before it is durable.
    fn can_serve_local_read(&self) -> bool {
        let caught_up =
            self.last_applied >= self.reader.local_floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.last_applied <= self.durable.index()
    }

    fn read_as_leader(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match mode {
            ReadMode::LeaderLocal if self.can_serve_local_read() => self.effect(Effect::Read { id, query }),
            ReadMode::LeaderLocal => self.abort_read(id),
            ReadMode::Lease if self.holds_lease() && self.has_committed_in_own_term() => {
                self.serve_at(self.commit_index, id, query);
            }
            _ => self.await_round(id, ReadAction::Serve(query)),
        }
    }

    fn forward_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        let Some(leader) = self.leader() else {
            self.refuse(id, Refusal::Unavailable);
            return;
        };
        let (term, sent_at) = (self.term, self.now);
        if mode == ReadMode::FollowerReadIndex {
            self.reader.forwarded.insert(
                id.seq,
                ForwardedRead {
                    id,
                    query: Some(query),
                    sent_at,
                },
            );
            self.send(leader, Message::ReadIndex { term, id });
        } else {
            self.reader.forwarded.insert(
                id.seq,
                ForwardedRead {
                    id,
                    query: None,
                    sent_at,
                },
            );
            self.send(
                leader,
                Message::ForwardRead {
                    term,
                    id,
                    mode,
                    query,
                },
            );
        }
    }

    /// Queues a read until the next heartbeat round is acknowledged. The reads of one batch share a round.
    fn await_round(&mut self, id: RequestId, action: ReadAction) {
        let knows_commit_index = self.has_committed_in_own_term() || self.is(Mutant::ReadIndexWithoutOwnTerm);
        let index = knows_commit_index.then_some(self.commit_index);
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        leader.round_requested = true;
        let round = leader.round + 1;
        leader.reads.push_back(LeaderRead {
            id,
            action,
            index,
            round,
        });
    }

    /// Assigns a read index to reads that arrived before the first commit of this term, and releases the
    /// reads whose round a quorum has acknowledged.
    pub(crate) fn admit_waiting_reads(&mut self) {
        let (knows_commit_index, commit_index) = (self.has_committed_in_own_term(), self.commit_index);
        let confirmed = match self.is(Mutant::ReadIndexWithoutHeartbeat) {
            true => u64::MAX,
            false => self.quorum_round(),
        };
        let mut admitted = Vec::new();
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        if leader.reads.is_empty() {
            return;
        }
        for read in leader.reads.iter_mut().filter(|read| read.index.is_none()) {
            read.index = knows_commit_index.then_some(commit_index);
        }
        while let Some(read) = leader
            .reads
            .pop_front_if(|read| read.round <= confirmed && read.index.is_some())
        {
            admitted.push(read);
        }
        for LeaderRead {
            id, action, index, ..
        } in admitted
        {
            match action {
                ReadAction::Serve(query) => self.serve_at(index.unwrap_or(commit_index), id, query),
                ReadAction::ReplyTo(node) => {
                    self.send(
                        node,
                        Message::ReadIndexReply {
                            term: self.term,
                            id,
                            index,
                        },
                    );
                }
            }
        }
    }

    /// The latest heartbeat round that a quorum has acknowledged.
    fn quorum_round(&self) -> u64 {
        let Some(leader) = self.role.leader_state() else {
            return 0;
        };
        let acked = |id| {
            leader
                .progress
                .get(&id)
                .map_or(u64::MAX, |progress| progress.acked_round)
        };
        let membership = self.memberships.current();
        if self.has(BenchmarkMutant::LearnersConfirmReads) && !membership.learners.is_empty() {
            let everyone = Membership::of(membership.all().collect());
            return everyone
                .quorum()
                .highest_reached_by(|_| majority(membership.voters.len()), acked);
        }
        membership.quorum().highest_reached_by(self.quorum_size(), acked)
    }

    /// Handles the acknowledgment of a heartbeat round.
    pub(crate) fn on_round_acked(&mut self) {
        let acked = self.quorum_round();
        if let Some(leader) = self.role.leader_state_mut() {
            while leader.rounds.get(1).is_some_and(|(round, _)| *round <= acked) {
                leader.rounds.pop_front();
            }
        }
        self.admit_waiting_reads();
    }

    /// Whether a quorum acknowledged a round so recent that none of its members can have voted since.
    fn holds_lease(&self) -> bool {
        let Some(leader) = self.role.leader_state() else {
            return false;
        };
        let valid = |leader: &LeaderState| {
            let (round, began) = *leader.rounds.front()?;
            let recent = self.now.micros_since(began) < self.options.lease_us();
            (recent && round <= self.quorum_round()).then_some(())
        };
        !leader.lease_revoked && valid(leader).is_some()
    }

    /// Serves a read once `index` is applied.
    fn serve_at(&mut self, index: Index, id: RequestId, query: Vec<u8>) {
        if self.last_applied >= index {
            self.effect(Effect::Read { id, query });
        } else {
            self.reader
                .waiting
                .entry(index)
                .or_default()
                .push((self.now, id, query));
        }
    }

    /// Serves the waiting reads whose read index has been applied.
    pub(crate) fn serve_applied_reads(&mut self) {
        while let Some(first) = self.reader.waiting.first_entry() {
            if *first.key() > self.last_applied {
                break;
            }
            for (_, id, query) in first.remove() {
                self.effect(Effect::Read { id, query });
            }
        }
    }

    /// Handles a read that a follower forwarded.
    pub(crate) fn on_forward_read(&mut self, from: NodeId, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        if self.role.leader_state().is_some() {
            self.read_as_leader(id, mode, query);
        } else {
            self.send(
                from,
                Message::ForwardReadReply {
                    term: self.term,
                    id,
                    result: None,
                },
            );
        }
    }

    /// Handles a follower's request for a read index.
    pub(crate) fn on_read_index(&mut self, from: NodeId, id: RequestId) {
        if self.role.leader_state().is_some() {
            self.await_round(id, ReadAction::ReplyTo(from));
        } else {
            self.send(
                from,
                Message::ReadIndexReply {
                    term: self.term,
                    id,
                    index: None,
                },
            );
        }
    }

    pub(crate) fn on_read_index_reply(&mut self, id: RequestId, index: Option<Index>) {
        let Some(forwarded) = self.take_forwarded(id) else {
            return;
        };
        match (index, forwarded.query) {
            (Some(_), Some(query)) if self.is(Mutant::FollowerReadWithoutWait) => {
                self.effect(Effect::Read { id, query });
            }
            (Some(index), Some(query)) => self.serve_at(index, id, query),
            _ => self.refuse(id, Refusal::Unavailable),
        }
    }

    pub(crate) fn on_forward_read_reply(
        &mut self,
        from: NodeId,
        term: Term,
        id: RequestId,
        result: Option<Vec<u8>>,
    ) {
        if self.take_forwarded(id).is_none() {
            return;
        }
        match result {
            Some(result) => self.effect(Effect::Respond {
                id,
                result,
                served_by: from,
                term: term.0,
            }),
            None => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// Removes a forwarded read. Returns `None` if it has completed, was aborted, or belongs to an earlier
    /// incarnation.
    fn take_forwarded(&mut self, id: RequestId) -> Option<ForwardedRead> {
        if self.is_local_request(id) {
            self.reader.forwarded.remove(&id.seq)
        } else {
            None
        }
    }

    /// Aborts pending reads when the leader changes. The former leader may never respond, and reads queued at
    /// this node as leader must go to its successor. A read has no side effects, so rejecting it is always
    /// safe.
    pub(crate) fn drop_reads_of_former_leader(&mut self) {
        for forwarded in std::mem::take(&mut self.reader.forwarded).into_values() {
            self.refuse(forwarded.id, Refusal::Unavailable);
        }
        let Some(leader) = self.role.leader_state_mut() else {
            return;
        };
        for read in std::mem::take(&mut leader.reads) {
            self.abort_read(read.id);
        }
    }

    /// Aborts reads that have timed out.
    pub(crate) fn sweep_reads(&mut self) {
        let timeout_us = 2 * self.options.election_timeout_us;
        if self.now < self.reader.next_sweep {
            return;
        }
        self.reader.next_sweep = self.now.plus_micros(timeout_us);
        let now = self.now;
        let is_expired = |since: Time| now.micros_since(since) >= timeout_us;
        let mut expired = Vec::new();
        self.reader.forwarded.retain(|_, forwarded| {
            if is_expired(forwarded.sent_at) {
                expired.push(forwarded.id);
            }
            !is_expired(forwarded.sent_at)
        });
        for reads in self.reader.waiting.values_mut() {
            expired.extend(
                reads
                    .extract_if(.., |(since, ..)| is_expired(*since))
                    .map(|(_, id, _)| id),
            );
        }
        self.reader.waiting.retain(|_, reads| !reads.is_empty());
        for id in expired {
            self.abort_read(id);
        }
    }

    /// Rejects a read. A forwarded read is rejected through the node that forwarded it.
    fn abort_read(&mut self, id: RequestId) {
        if self.is_local_request(id) {
            self.refuse(id, Refusal::Unavailable);
        } else {
            self.send(
                id.node,
                Message::ForwardReadReply {
                    term: self.term,
                    id,
                    result: None,
                },
            );
        }
    }
}
