//! The [`Protocol`] implementation, which dispatches inputs and collects outputs.

use splitbrain_consensus::{
    CatchUp, Members, NodeId, Protocol, Ready, RequestId, Role, Setup, Status, Time, Version,
};

use crate::ParallelRaft;
use crate::message::{Index, Message, Payload, Record, Term};
use crate::node::RoleState;
use crate::options::Options;
use crate::reads::ReadMode;

impl Protocol for ParallelRaft {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    const APPLIES_IN_ORDER: bool = false;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        self.now = self.now.max(now);
        match self.role {
            RoleState::Leader(_) => self.leader_tick(),
            _ if self.now >= self.election_deadline => self.election_timeout_passed(),
            _ => {}
        }
        self.drop_overdue();
        self.drop_overdue_reads();
    }

    fn deadline(&self) -> Time {
        match &self.role {
            RoleState::Leader(leader) => leader.next_heartbeat.min(leader.next_check),
            _ => self.election_deadline,
        }
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        self.dispatch(from, message);
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.submit(Payload::Command { id, command });
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        self.start_read(id, mode, query);
    }

    fn read_result(&mut self, _id: RequestId, _result: Vec<u8>) {
        // Every node reads for its own clients only.
    }

    fn persisted(&mut self, position: u64) {
        self.out.persisted(position);
        self.deliver_to_self();
        self.apply_committed();
    }

    fn snapshot_taken(&mut self, version: Version, snapshot: Vec<u8>) {
        self.store_snapshot(Index(version.0), snapshot);
        self.apply_committed();
    }

    /// Membership is static, so only a request for the current members succeeds.
    fn change_members(&mut self, mut members: Vec<NodeId>) -> bool {
        members.sort_unstable();
        members.dedup();
        matches!(self.role, RoleState::Leader(_)) && members == self.members
    }

    fn members(&self) -> Members {
        Members {
            voters: self.members.clone(),
            committed: true,
            ..Members::default()
        }
    }

    fn transfer_leadership(&mut self, _to: NodeId) -> bool {
        false
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        if matches!(&self.role, RoleState::Leader(leader) if leader.round_wanted) {
            self.heartbeat();
        }
        self.replicate();
        while self.deliver_to_self() {
            self.replicate();
        }
        self.out.take()
    }

    fn status(&self) -> Status {
        let (role, leader) = match &self.role {
            RoleState::Follower { leader } => (Role::Follower, *leader),
            RoleState::Candidate(_) => (Role::Candidate, None),
            RoleState::Leader(_) => (Role::Leader, Some(self.id)),
        };
        Status {
            role,
            term: self.term.0,
            leader,
            committed: Version(self.log.committed_prefix().0),
            applied: Version(self.applier.applied.0),
            last: Version(self.log.last().0),
            catch_up: match self.catch_up.incoming {
                Some(_) => CatchUp::Snapshot,
                None => CatchUp::None,
            },
        }
    }

    fn is_applied_contiguously(&self) -> bool {
        self.applier.beyond.is_empty()
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        name.parse().ok()
    }
}

impl ParallelRaft {
    /// Delivers this node's messages to itself whose records are durable. Returns whether there were any.
    fn deliver_to_self(&mut self) -> bool {
        let mut delivered = false;
        while let Some(message) = self.out.next_to_self() {
            self.dispatch(self.id, message);
            delivered = true;
        }
        delivered
    }

    fn dispatch(&mut self, from: NodeId, message: Message) {
        match message {
            Message::PreVote { term, whole } => self.on_pre_vote(from, term, whole),
            Message::PreVoteGranted { term } => self.on_pre_vote_granted(from, term),
            Message::Learn { first, part } => self.on_learn(from, first, part),
            Message::Learned { first, entries } => self.on_learned(from, first, entries),
            Message::SnapshotPiece {
                index,
                offset,
                bytes,
                done,
            } => self.on_snapshot_chunk(from, index, offset, &bytes, done),
            Message::Forward { term, payload } => self.on_forward(term, payload),
            Message::ReadIndex { term, id, key } => self.on_read_index(term, id, key),
            Message::ReadIndexReply { id, needed } => self.on_read_index_reply(id, needed),
            Message::Deposed { term } => self.adopt_term(term),
            Message::RequestVote { term, .. }
            | Message::Merge { term, .. }
            | Message::Append { term, .. }
            | Message::Commit { term, .. }
            | Message::Heartbeat { term, .. }
                if term < self.term =>
            {
                let term = self.term;
                self.out.send(from, Message::Deposed { term });
            }
            Message::RequestVote { term, .. }
            | Message::Merge { term, .. }
            | Message::Append { term, .. }
            | Message::Commit { term, .. }
            | Message::Heartbeat { term, .. }
            | Message::Vote { term, .. }
            | Message::Merged { term }
            | Message::Appended { term, .. }
            | Message::Alive { term, .. } => {
                self.adopt_term(term);
                if term == self.term {
                    self.dispatch_current(from, message);
                }
            }
        }
    }

    /// Handles a message of the current term.
    fn dispatch_current(&mut self, from: NodeId, message: Message) {
        match message {
            Message::RequestVote { whole, .. } => self.on_request_vote(from, whole),
            Message::Vote { report, .. } => self.on_vote(from, report),
            Message::Merge { first, entries, .. } => self.on_merge(from, first, entries),
            Message::Merged { .. } => self.on_merged(from),
            Message::Append {
                first,
                entries,
                behind,
                committed,
                ..
            } => self.on_append(from, first, entries, behind, &committed),
            Message::Appended { first, count, .. } => self.on_appended(from, first, count),
            Message::Commit { committed, .. } => {
                self.follow(from);
                self.on_commit_notification(&committed);
                self.catch_up_if_overdue(from);
            }
            Message::Heartbeat {
                term,
                round,
                committed,
            } => {
                self.follow(from);
                self.on_commit_notification(&committed);
                self.acknowledge_heartbeat(from, term, round);
                self.catch_up_if_behind(from);
            }
            Message::Alive { round, whole, .. } => self.on_alive(from, round, whole),
            other => unreachable!("{other:?} is handled whatever its term"),
        }
    }

    /// Acknowledges a heartbeat once the current term is durable.
    fn acknowledge_heartbeat(&mut self, leader: NodeId, term: Term, round: u64) {
        let whole = self.log.committed_prefix();
        let alive = Message::Alive { term, round, whole };
        if self.out.is_persisted(self.vote_position) {
            self.out.send(leader, alive);
        } else {
            self.out.send_after(leader, alive);
        }
    }
}
