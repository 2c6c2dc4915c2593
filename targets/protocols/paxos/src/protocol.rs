//! Implements [`Protocol`] for Paxos: dispatches inputs and collects outputs.

use splitbrain_consensus::{
    CatchUp, Members, NodeId, Protocol, Ready, RequestId, Role, Setup, Status, Time, Version,
};

use crate::Paxos;
use crate::message::{Message, Record, Slot, Value};
use crate::options::Options;
use crate::paxos::RoleState;
use crate::reads::ReadMode;

impl Protocol for Paxos {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        self.now = self.now.max(now);
        match self.role {
            RoleState::Leader(_) => self.leader_tick(),
            _ if self.now >= self.election_deadline => self.suspect(),
            _ => {}
        }
        self.drop_overdue();
    }

    fn deadline(&self) -> Time {
        match &self.role {
            RoleState::Leader(leader) => leader.next_heartbeat,
            _ => self.election_deadline,
        }
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        self.dispatch(from, message);
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.submit(Value::Command { id, command });
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        self.start_read(id, mode, query);
    }

    fn read_result(&mut self, _id: RequestId, _result: Vec<u8>) {
        // Reads are never served on behalf of another node.
    }

    fn persisted(&mut self, position: u64) {
        self.out.persisted(position);
        self.deliver_to_self();
        self.advance();
    }

    fn snapshot_taken(&mut self, version: Version, snapshot: Vec<u8>) {
        self.store_snapshot(Slot(version.0), snapshot);
    }

    /// Membership is fixed, so only a request for the current membership succeeds.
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

    /// Not supported. A node becomes leader by starting a ballot.
    fn transfer_leadership(&mut self, _to: NodeId) -> bool {
        false
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        self.preempt_other_proposers();
        self.send_updates();
        while self.deliver_to_self() {
            self.send_updates();
        }
        self.out.take()
    }

    fn status(&self) -> Status {
        let (role, leader) = match &self.role {
            RoleState::Follower { leader } => (Role::Follower, *leader),
            RoleState::Suspicious { .. } | RoleState::Candidate(_) => (Role::Candidate, None),
            RoleState::Leader(_) => (Role::Leader, Some(self.id)),
        };
        Status {
            role,
            term: self.acceptor.promised.0,
            leader,
            committed: Version(self.learner.chosen.0),
            applied: Version(self.learner.applied.0),
            last: Version(self.acceptor.log.last().0),
            catch_up: match self.learner.incoming {
                Some(_) => CatchUp::Snapshot,
                None => CatchUp::None,
            },
        }
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        name.parse().ok()
    }
}

impl Paxos {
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
            Message::Suspect { ballot } => self.on_suspect(from, ballot),
            Message::Concur { ballot, promised } => self.on_concur(from, ballot, promised),
            Message::Prepare { ballot, first } => self.on_prepare(from, ballot, first),
            Message::Promise { ballot, base, votes } => self.on_promise(from, ballot, base, votes),
            Message::Accept {
                ballot,
                first,
                values,
                chosen,
            } => self.on_accept(from, ballot, first, values, chosen),
            Message::Accepted { ballot, first, count } => self.on_accepted(from, ballot, first, count),
            Message::Refused { ballot, promised } => self.on_refused(ballot, promised),
            Message::Chosen { ballot, .. } | Message::Heartbeat { ballot, .. }
                if ballot < self.acceptor.promised =>
            {
                self.refuse_ballot(from, ballot);
            }
            Message::Chosen { ballot, chosen } => {
                self.follow(from, ballot);
                self.on_chosen(ballot, chosen);
            }
            Message::Heartbeat { ballot, chosen } => {
                self.follow(from, ballot);
                self.on_chosen(ballot, chosen);
                self.out.send(from, Message::Alive { ballot });
                self.catch_up_if_behind(from);
            }
            Message::Alive { ballot } => self.on_alive(from, ballot),
            Message::Learn { first, needs, part } => self.on_learn(from, first, needs, part),
            Message::Learned { first, values } => self.on_learned(from, first, values),
            Message::SnapshotPiece {
                slot,
                offset,
                bytes,
                done,
            } => self.on_snapshot_chunk(from, slot, offset, &bytes, done),
            Message::Forward { ballot, value } => self.on_forward(ballot, value),
        }
    }
}
