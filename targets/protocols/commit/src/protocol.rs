//! The [`Protocol`] implementation, which dispatches inputs and collects outputs.

use splitbrain_consensus::{
    CatchUp, Inspect, Members, NodeId, Protocol, Ready, RequestId, Role, Setup, Status, Terminology, Time,
    Version,
};
use splitbrain_service::{Command, Query, Response};

use crate::AtomicCommit;
use crate::message::{Message, Record};
use crate::options::Options;
use crate::part::Part;
use crate::reads::ReadMode;

/// The tick interval of a node with no pending timers.
const IDLE_US: u64 = 3_600_000_000;

impl<const PHASES: u8> Protocol for AtomicCommit<PHASES> {
    type Message = Message;
    type Record = Record;
    type ReadMode = ReadMode;
    type Options = Options;

    fn start(setup: Setup<Options>, records: Vec<Record>, now: Time) -> Self {
        Self::restore(setup, records, now)
    }

    fn tick(&mut self, now: Time) {
        self.now = self.now.max(now);
        self.coordinate();
        self.run_termination();
        self.run_tasks();
    }

    fn deadline(&self) -> Time {
        let next = self
            .coordinator_deadline()
            .into_iter()
            .chain(self.termination_deadline());
        next.min().unwrap_or_else(|| self.now.plus_micros(IDLE_US))
    }

    fn receive(&mut self, from: NodeId, message: Message) {
        self.dispatch(from, message);
        self.run_tasks();
    }

    fn propose(&mut self, id: RequestId, command: Vec<u8>) {
        match Command::decode(&command) {
            Ok(command) => self.submit(id, Part::Command(command), true),
            Err(_) => self.answer(id, &Response::Malformed, self.id),
        }
        self.run_tasks();
    }

    fn read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match Query::decode(&query) {
            Ok(query) => self.submit(id, Part::Query(query), mode == ReadMode::Locked),
            Err(_) => self.answer(id, &Response::Malformed, self.id),
        }
        self.run_tasks();
    }

    fn read_result(&mut self, _id: RequestId, _result: Vec<u8>) {
        // The core stores its own objects and never queries the state machine.
    }

    fn persisted(&mut self, position: u64) {
        self.persisted = self.persisted.max(position);
        while let Some((_, task)) = self.deferred.pop_front_if(|(deferred, _)| *deferred <= position) {
            self.tasks.push_back(task);
        }
        self.run_tasks();
    }

    fn snapshot_taken(&mut self, _version: Version, _snapshot: Vec<u8>) {
        // The core takes its own checkpoints.
    }

    /// Membership is static, because it determines where objects are stored.
    fn change_members(&mut self, mut members: Vec<NodeId>) -> bool {
        members.sort_unstable();
        members == self.voters()
    }

    fn members(&self) -> Members {
        Members {
            voters: self.voters(),
            committed: true,
            ..Members::default()
        }
    }

    /// There is no leader.
    fn transfer_leadership(&mut self, _to: NodeId) -> bool {
        false
    }

    fn ready(&mut self) -> Ready<Message, Record> {
        self.checkpoint_if_due();
        self.out.position += u64::from(!self.out.records.is_empty());
        let position = self.out.position;
        std::mem::replace(&mut self.out, Ready::empty(position))
    }

    fn status(&self) -> Status {
        // Versions are local to each object's home, so nodes have no common version.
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

    fn in_doubt_us(&self) -> Option<u64> {
        Some(self.longest_in_doubt_us())
    }

    fn read_mode(name: &str) -> Option<ReadMode> {
        name.parse().ok()
    }
}

impl<const PHASES: u8> Inspect for AtomicCommit<PHASES> {
    const TERMINOLOGY: Terminology = Terminology::WITHOUT_LOG;

    fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.store.registers()
    }

    fn voters(&self) -> Vec<NodeId> {
        let mut voters = self.members.clone();
        voters.sort_unstable();
        voters
    }
}
