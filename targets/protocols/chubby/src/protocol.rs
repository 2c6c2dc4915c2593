//! The [`Protocol`] implementation, which dispatches inputs.

use splitbrain_consensus::{
    EntryView, Inspect, Members, NodeId, Promise, Protocol, Ready, RequestId, Setup, Status, Terminology,
    Time, Version,
};
use splitbrain_paxos::{Paxos, ReadMode as PaxosReadMode};

use crate::Chubby;
use crate::entry::Snapshot;
use crate::library::ClientCall;
use crate::master::KeepAlive;
use crate::message::{Message, Record};
use crate::options::Options;
use crate::reads::ReadMode;

impl Protocol for Chubby {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        self.now = self.now.max(now);
        self.cell.tick(now);
    }

    fn deadline(&self) -> Time {
        let cell = self.cell.deadline();
        let others = [self.master_deadline(), self.library_deadline()];
        others.into_iter().flatten().fold(cell, Time::min)
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Cell(message) => self.on_paxos_message(from, message),
            Message::AskLease { epoch, asked_us } => self.on_ask_lease(from, epoch, asked_us),
            Message::LendLease { epoch, asked_us } => self.on_lend_lease(from, epoch, asked_us),
            Message::KeepAlive {
                epoch,
                incarnation,
                number,
                session,
                heard,
            } => {
                let since = self.now;
                let keep_alive = KeepAlive {
                    number,
                    since,
                    session,
                    heard,
                };
                self.on_keep_alive(from, epoch, incarnation, keep_alive);
            }
            Message::Kept {
                epoch,
                number,
                session,
                held_us,
                up_to,
                events,
            } => self.on_kept(epoch, number, session, held_us, (up_to, events)),
            Message::Ended { epoch, number } => self.on_ended(epoch, number),
            Message::Call { epoch, id, call } => self.on_call(epoch, id, call),
            Message::Answer {
                epoch,
                id,
                result,
                grant,
            } => self.on_answer(from, epoch, id, result, grant),
        }
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.queue_call(id, ClientCall::Write(command));
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match mode {
            ReadMode::Cached => self.read_cached(id, query),
            ReadMode::Master => self.queue_call(
                id,
                ClientCall::Read {
                    query,
                    is_cacheable: false,
                },
            ),
            ReadMode::Log => self.cell.read(id, PaxosReadMode::Log, query),
        }
    }

    fn read_result(&mut self, id: RequestId, result: Vec<u8>) {
        self.forward_read_result(id, result);
    }

    fn persisted(&mut self, position: u64) {
        self.cell.persisted(position);
    }

    fn snapshot_taken(&mut self, version: Version, snapshot: Vec<u8>) {
        let combined = Snapshot {
            ledger: self.sessions_at_snapshot.clone(),
            files: snapshot,
        };
        self.cell.snapshot_taken(version, combined.encode());
    }

    fn change_members(&mut self, members: Vec<NodeId>) -> bool {
        self.cell.change_members(members)
    }

    fn members(&self) -> Members {
        self.cell.members()
    }

    fn transfer_leadership(&mut self, to: NodeId) -> bool {
        self.cell.transfer_leadership(to)
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        self.take_ready()
    }

    fn status(&self) -> Status {
        self.cell.status()
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        name.parse().ok()
    }
}

/// Invariant checks inspect the Paxos replica.
impl Inspect for Chubby {
    const TERMINOLOGY: Terminology = Paxos::TERMINOLOGY;

    fn entry(&self, position: u64) -> Option<EntryView> {
        self.cell.entry(position)
    }

    fn base(&self) -> u64 {
        self.cell.base()
    }

    fn committed(&self) -> u64 {
        self.cell.committed()
    }

    fn last(&self) -> u64 {
        self.cell.last()
    }

    fn promise(&self) -> Promise {
        self.cell.promise()
    }

    fn voters(&self) -> Vec<NodeId> {
        self.cell.voters()
    }
}
