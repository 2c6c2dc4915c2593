//! The [`Protocol`] implementation, which dispatches inputs and collects outputs.

use splitbrain_consensus::{
    CatchUp, Forgery, Members, NodeId, Protocol, Ready, RequestId, Role, Setup, Status, Time, Version,
};

use crate::Pbft;
use crate::message::{Message, Op, Record, Seq};
use crate::options::Options;
use crate::reads::ReadMode;

impl Protocol for Pbft {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    /// The local state machine's result is only one of the replies that the client needs.
    const TAKES_RESULTS: bool = true;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        self.now = self.now.max(now);
        if self.now >= self.repair.next_heartbeat {
            self.heartbeat();
        }
    }

    fn deadline(&self) -> Time {
        self.repair.next_heartbeat
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        // Ignore messages from non-members.
        if !self.size.members().contains(&from) {
            return;
        }
        match message {
            Message::Request(request) => self.on_request(from, request),
            Message::PrePrepare { view, first, values } => self.on_pre_prepare(from, view, first, values),
            Message::Prepare { view, votes } => self.on_prepare(from, view, votes),
            Message::Commit { view, votes } => self.on_commit(from, view, votes),
            Message::Checkpoint { seq, digest } => self.on_checkpoint(from, seq, digest),
            Message::ViewChange(change) => self.on_view_change(from, change),
            Message::Vouch { view, seen } => self.on_view_change_ack(from, view, seen),
            Message::NewView(new_view) => self.on_new_view(from, new_view),
            Message::Status(status) => self.on_status(from, status),
            Message::Learned { first, values } => self.on_learned(from, first, values),
            Message::Fetch { seq, offset } => self.on_fetch(from, seq, offset),
            Message::Piece {
                seq,
                offset,
                bytes,
                done,
            } => self.on_chunk(seq, offset, &bytes, done),
            Message::Ask { id, query } => self.on_read_only_request(from, id, query),
            Message::Reply { id, ordered, result } => self.on_reply(from, id, ordered, result),
        }
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.submit(id, Op::Write(command));
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        self.start_read(id, mode, query);
    }

    fn read_result(&mut self, id: RequestId, result: Vec<u8>) {
        self.on_result(id, result);
    }

    fn persisted(&mut self, position: u64) {
        self.out.persisted(position);
        self.advance();
    }

    fn snapshot_taken(&mut self, version: Version, snapshot: Vec<u8>) {
        self.on_snapshot(Seq(version.0), snapshot);
    }

    /// Membership is static, so only a request for the current members succeeds.
    fn change_members(&mut self, mut members: Vec<NodeId>) -> bool {
        members.sort_unstable();
        members.dedup();
        self.is_active_primary() && members == self.size.members()
    }

    fn members(&self) -> Members {
        Members {
            voters: self.size.members().to_vec(),
            committed: true,
            ..Members::default()
        }
    }

    /// A primary can only resign, and the view number determines its successor.
    fn transfer_leadership(&mut self, to: NodeId) -> bool {
        let is_next = self.is_active_primary() && self.size.primary(self.view.next()) == to;
        self.view_change.resigns |= is_next;
        is_next
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        let others = self.others();
        self.out
            .batch_votes(self.view, &others, self.options.message_values_max);
        self.out.take()
    }

    fn status(&self) -> Status {
        let is_active_primary = self.is_active_primary() && self.out.is_persisted(self.view_position);
        let (role, leader) = match self.active {
            _ if is_active_primary => (Role::Leader, Some(self.id)),
            true if !self.is_designated_primary() => (Role::Follower, Some(self.size.primary(self.view))),
            _ => (Role::Candidate, None),
        };
        Status {
            role,
            term: self.view.0,
            leader,
            committed: Version(self.execution.executed.0),
            applied: Version(self.execution.executed.0),
            last: Version(self.log.last().0.max(self.execution.executed.0)),
            catch_up: match self.checkpoints.incoming {
                Some(_) => CatchUp::Snapshot,
                None => CatchUp::None,
            },
        }
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        name.parse().ok()
    }

    fn forge(&mut self, to: NodeId, message: &Message) -> Forgery<Message> {
        self.forge_message(to, message)
    }
}
