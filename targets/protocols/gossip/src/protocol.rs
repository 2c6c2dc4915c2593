//! The [`Protocol`] implementation, which dispatches inputs.

use splitbrain_consensus::{
    CatchUp, Members, NodeId, Protocol, Ready, RequestId, Role, Setup, Status, Time, Version,
};

use crate::Gossip;
use crate::message::{Message, Record, Stamp};
use crate::options::Options;

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// Reads the local replica.
    Local,
}

impl Protocol for Gossip {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        debug_assert!(now >= self.now, "time never runs backward");
        self.now = now;
        self.anti_entropy();
    }

    fn deadline(&self) -> Time {
        self.digest_due
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        match message {
            Message::Rumours(updates) => {
                for update in updates {
                    self.accept(from, update, true);
                }
            }
            Message::Digest(known) => self.on_digest(from, &known),
            Message::News(news) => self.on_digest_response(from, news),
        }
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        self.write(id, &command);
    }

    fn read(&mut self, id: RequestId, _mode: ReadMode, query: Vec<u8>) {
        self.read_local(id, &query);
    }

    fn read_result(&mut self, _id: RequestId, _result: Vec<u8>) {
        unreachable!("this core reads its own data and asks for no other");
    }

    fn persisted(&mut self, position: u64) {
        self.apply_persisted(position);
    }

    fn snapshot_taken(&mut self, _version: Version, _snapshot: Vec<u8>) {
        unreachable!("this core keeps its own data and asks for no snapshot");
    }

    /// Membership is static.
    fn change_members(&mut self, _members: Vec<NodeId>) -> bool {
        false
    }

    fn members(&self) -> Members {
        Members {
            voters: self.members.clone(),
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

    /// Versions are Lamport times. Having seen one does not imply having all earlier updates.
    fn status(&self) -> Status {
        let latest = match self.clock {
            0 => Version(0),
            time => Stamp::new(time, NodeId(0)).version(),
        };
        Status {
            role: Role::Peer,
            term: 0,
            leader: None,
            committed: latest,
            applied: latest,
            last: latest,
            catch_up: CatchUp::None,
        }
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        (name == "local").then_some(ReadMode::Local)
    }
}
