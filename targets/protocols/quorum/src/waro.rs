//! *Write all, read one*: the same store with W = N and R = 1, as a separate system.

use splitbrain_consensus::{
    Inspect, Members, NodeId, Protocol, Ready, RequestId, Setup, Status, Terminology, Time, Version,
};

use crate::message::{Message, Record};
use crate::{Options, Quorum, ReadMode};

/// A node of a store that writes to all replicas and reads from one. It takes [`Options::write_all_read_one`], and
/// supports only [`ReadMode::One`].
#[derive(Debug)]
pub struct Waro(Quorum);

impl Protocol for Waro {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self(Quorum::start(setup, records, now))
    }

    fn tick(&mut self, now: Time) {
        self.0.tick(now);
    }

    fn deadline(&self) -> Time {
        self.0.deadline()
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        self.0.receive(from, message);
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.0.propose(id, command);
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        self.0.read(id, mode, query);
    }

    fn read_result(&mut self, id: RequestId, result: Vec<u8>) {
        self.0.read_result(id, result);
    }

    fn persisted(&mut self, position: u64) {
        self.0.persisted(position);
    }

    fn snapshot_taken(&mut self, version: Version, snapshot: Vec<u8>) {
        self.0.snapshot_taken(version, snapshot);
    }

    fn change_members(&mut self, members: Vec<NodeId>) -> bool {
        self.0.change_members(members)
    }

    fn members(&self) -> Members {
        self.0.members()
    }

    fn transfer_leadership(&mut self, to: NodeId) -> bool {
        self.0.transfer_leadership(to)
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        self.0.ready()
    }

    fn status(&self) -> Status {
        self.0.status()
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        Quorum::read_mode(name).filter(|mode| *mode == ReadMode::One)
    }
}

impl Inspect for Waro {
    const TERMINOLOGY: Terminology = Quorum::TERMINOLOGY;

    fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.0.registers()
    }

    fn voters(&self) -> Vec<NodeId> {
        self.0.voters()
    }
}
