//! The [`Protocol`] implementation, which dispatches inputs and collects outputs.

use splitbrain_consensus::{
    CatchUp, Inspect, Members, NodeId, Protocol, Ready, RequestId, Role, Setup, Status, Terminology, Time,
    Version,
};

use crate::Quorum;
use crate::message::{Message, Record};
use crate::options::Options;
use crate::reads::ReadMode;

impl Protocol for Quorum {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        self.now = self.now.max(now);
        self.sweep();
    }

    fn deadline(&self) -> Time {
        self.next_sweep
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        self.dispatch(from, message);
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.start_write(id, &command);
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        self.start_read(id, mode, &query);
    }

    fn read_result(&mut self, _id: RequestId, _result: Vec<u8>) {
        // The core stores its own registers and never queries the state machine.
    }

    fn persisted(&mut self, position: u64) {
        self.on_persisted(position);
    }

    fn snapshot_taken(&mut self, _version: Version, _snapshot: Vec<u8>) {
        // The core never requests a snapshot.
    }

    /// Membership is static.
    fn change_members(&mut self, _members: Vec<NodeId>) -> bool {
        false
    }

    fn members(&self) -> Members {
        Members {
            voters: self.ring.nodes().to_vec(),
            committed: true,
            ..Members::default()
        }
    }

    /// There is no leader.
    fn transfer_leadership(&mut self, _to: NodeId) -> bool {
        false
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        self.take_ready()
    }

    /// Versions are per key, so none describes the node's overall progress.
    fn status(&self) -> Status {
        Status {
            role: Role::Peer,
            term: 0,
            leader: None,
            committed: Version(0),
            applied: Version(0),
            last: Version(0),
            catch_up: CatchUp::None,
        }
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        name.parse().ok()
    }
}

impl Inspect for Quorum {
    const TERMINOLOGY: Terminology = Terminology::WITHOUT_LOG;

    fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.storage.registers()
    }

    fn voters(&self) -> Vec<NodeId> {
        self.ring.nodes().to_vec()
    }
}
