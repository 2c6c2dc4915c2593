//! The coordinator of client requests. The query phase reads from the replicas. Writes and some reads then store a
//! value at them in an update phase.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{Effect, NodeId, Refusal, RequestId, Time, Version};
use splitbrain_service::{Command, Query, Response};

use crate::message::{Cell, Message};
use crate::reads::ReadMode;
use crate::{Mutant, Quorum, Quorums, Stamp};

/// A request in progress.
#[derive(Debug)]
pub(crate) struct Request {
    id: RequestId,
    key: u64,
    operation: Operation,
    phase: Phase,
    since: Time,
    /// When messages were last sent to the replicas.
    sent_at: Time,
}

/// The client's operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Write(i64),
    Read(ReadMode),
}

/// The phase of a request.
#[derive(Debug)]
enum Phase {
    /// The query phase, with the responses so far.
    Query(BTreeMap<NodeId, Option<Cell>>),
    /// The update phase, with the replicas that have the value.
    Update { cell: Cell, at: BTreeSet<NodeId> },
}

impl Quorums {
    /// The number of responses that the query phase needs.
    fn responses_needed(self, operation: Operation) -> usize {
        match operation {
            Operation::Read(ReadMode::One) => 1,
            Operation::Read(_) | Operation::Write(_) => self.r,
        }
    }
}

impl Quorum {
    pub(crate) fn start_write(&mut self, id: RequestId, command: &[u8]) {
        match Command::decode(command) {
            Ok(Command::Write { key, value }) if self.is(Mutant::VersionWithoutAsking) => {
                let own = self.storage.register(key);
                self.begin(id, key, Operation::Write(value));
                self.start_update(id, value, own);
            }
            Ok(Command::Write { key, value }) => {
                self.begin(id, key, Operation::Write(value));
                self.send_to_pending(id.seq);
            }
            Ok(Command::Cas { .. } | Command::Steps(_)) => self.refuse(id, Refusal::NotSupported),
            Err(_) => self.answer(id, &Response::Malformed, self.id),
        }
    }

    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: &[u8]) {
        match Query::decode(query) {
            Ok(Query::Read { key }) => {
                self.begin(id, key, Operation::Read(mode));
                self.send_to_pending(id.seq);
            }
            Ok(Query::Steps(_)) => self.refuse(id, Refusal::NotSupported),
            Err(_) => self.answer(id, &Response::Malformed, self.id),
        }
    }

    fn begin(&mut self, id: RequestId, key: u64, operation: Operation) {
        let (since, sent_at) = (self.now, self.now);
        let request = Request {
            id,
            key,
            operation,
            phase: Phase::Query(BTreeMap::new()),
            since,
            sent_at,
        };
        self.requests.insert(id.seq, request);
    }

    /// The request, unless it has finished or belongs to an earlier incarnation.
    fn request(&mut self, id: RequestId) -> Option<&mut Request> {
        let is_local = id.node == self.id && id.incarnation == self.incarnation;
        self.requests.get_mut(&id.seq).filter(|_| is_local)
    }

    /// Sends the current phase's message to the replicas that have not responded.
    fn send_to_pending(&mut self, seq: u64) {
        let now = self.now;
        let Some(request) = self.requests.get_mut(&seq) else {
            return;
        };
        request.sent_at = now;
        let (id, key) = (request.id, request.key);
        let mut replicas = self.ring.replicas(key);
        match &request.phase {
            Phase::Query(responses) => {
                // If one response suffices and this node is a replica, use the local copy.
                if self.quorums.responses_needed(request.operation) == 1 && replicas.contains(&self.id) {
                    replicas = vec![self.id];
                }
                replicas.retain(|replica| !responses.contains_key(replica));
                for home in replicas {
                    self.send(home, Message::Ask { id, key, home });
                }
            }
            Phase::Update { cell, at } => {
                let cell = *cell;
                replicas.retain(|replica| !at.contains(replica));
                for home in replicas {
                    self.send(home, Message::Store { id, key, cell, home });
                }
            }
        }
    }

    /// Handles a query response from replica `home`, or from its fallback node.
    pub(crate) fn on_query_response(
        &mut self,
        from: NodeId,
        home: NodeId,
        id: RequestId,
        cell: Option<Cell>,
    ) {
        let quorums = self.quorums;
        let Some(request) = self.request(id) else { return };
        let (key, operation) = (request.key, request.operation);
        let Phase::Query(responses) = &mut request.phase else {
            return;
        };
        responses.insert(home, cell);
        if responses.len() < quorums.responses_needed(operation) {
            return;
        }
        let responses = std::mem::take(responses);
        let latest = responses
            .values()
            .flatten()
            .copied()
            .max_by_key(|cell| cell.stamp);
        match operation {
            Operation::Write(value) => self.start_update(id, value, latest),
            Operation::Read(ReadMode::One) => self.respond_to_read(id, latest, from),
            Operation::Read(ReadMode::Quorum) if self.is(Mutant::FirstInsteadOfLatest) => {
                let first = responses.values().next().copied().flatten();
                self.respond_to_read(id, first, self.id);
            }
            Operation::Read(ReadMode::Quorum) => {
                self.repair(id, key, latest, &responses);
                self.respond_to_read(id, latest, self.id);
            }
            Operation::Read(ReadMode::Atomic) => self.write_back(id, key, latest, &responses),
        }
    }

    /// Starts the update phase of a write, with a unique version greater than `latest`.
    fn start_update(&mut self, id: RequestId, value: i64, latest: Option<Cell>) {
        let life = match self.is(Mutant::VersionReused) {
            true => splitbrain_consensus::Incarnation(0),
            false => self.incarnation,
        };
        let Some(key) = self.request(id).map(|request| request.key) else {
            return;
        };
        let last_counter = self.last_counter.entry(key).or_default();
        *last_counter = latest.map_or(0, |cell| cell.stamp.counter).max(*last_counter) + 1;
        let stamp = Stamp {
            counter: *last_counter,
            node: self.id,
            life,
        };
        self.store(id, Cell { stamp, value }, BTreeSet::new());
    }

    /// Starts the update phase. The replicas in `at` already have the value.
    fn store(&mut self, id: RequestId, cell: Cell, at: BTreeSet<NodeId>) {
        if let Some(request) = self.request(id) {
            request.phase = Phase::Update { cell, at };
            self.send_to_pending(id.seq);
        }
    }

    /// An atomic read must store its value at W replicas before returning it, or a later read could miss it.
    fn write_back(
        &mut self,
        id: RequestId,
        key: u64,
        latest: Option<Cell>,
        responses: &BTreeMap<NodeId, Option<Cell>>,
    ) {
        let Some(cell) = latest else {
            return self.respond_to_read(id, None, self.id);
        };
        let has_it = responses.iter().filter(|(_, held)| **held == latest);
        let at: BTreeSet<NodeId> = has_it.map(|(replica, _)| *replica).collect();
        if at.len() >= self.quorums.w {
            self.repair(id, key, latest, responses);
            self.respond_to_read(id, latest, self.id);
        } else {
            self.store(id, cell, at);
            if self.is(Mutant::AtomicWithoutWaiting) {
                self.respond_to_read(id, latest, self.id);
            }
        }
    }

    /// Read repair: asynchronously sends the latest value to the replicas that returned an older one.
    fn repair(
        &mut self,
        id: RequestId,
        key: u64,
        latest: Option<Cell>,
        responses: &BTreeMap<NodeId, Option<Cell>>,
    ) {
        let Some(cell) = latest.filter(|_| self.options.read_repair) else {
            return;
        };
        for (home, _) in responses.iter().filter(|(_, held)| **held != latest) {
            let home = *home;
            self.send(home, Message::Store { id, key, cell, home });
        }
    }

    /// Handles an acknowledgment that the value is durable at replica `home`, or at its fallback node.
    pub(crate) fn on_stored(&mut self, home: NodeId, id: RequestId) {
        let (me, needed) = (self.id, self.quorums.w);
        let is_early = self.is(Mutant::AckBeforeQuorum);
        let Some(request) = self.request(id) else { return };
        let (key, operation) = (request.key, request.operation);
        let Phase::Update { cell, at } = &mut request.phase else {
            return;
        };
        at.insert(home);
        let (cell, count, is_here) = (*cell, at.len(), at.contains(&me));
        let is_done = match operation {
            Operation::Write(_) if is_early => true,
            // Also wait for the local replica, so that a local read observes the write.
            Operation::Write(_) => count >= needed && (is_here || !self.ring.replicas(key).contains(&me)),
            Operation::Read(_) => count >= needed,
        };
        if !is_done {
            return;
        }
        match operation {
            Operation::Write(_) => {
                let version = cell.stamp.version();
                self.answer(id, &Response::Written { version }, self.id);
            }
            Operation::Read(_) => self.respond_to_read(id, Some(cell), self.id),
        }
    }

    /// Responds to a read.
    fn respond_to_read(&mut self, id: RequestId, cell: Option<Cell>, served_by: NodeId) {
        let answer = Response::Value {
            value: cell.map(|cell| cell.value),
            version: cell.map_or(Version(0), |cell| cell.stamp.version()),
        };
        self.answer(id, &answer, served_by);
    }

    /// Completes a request.
    fn answer(&mut self, id: RequestId, answer: &Response, served_by: NodeId) {
        self.requests.remove(&id.seq);
        self.out.effects.push(Effect::Respond {
            id,
            result: answer.encode(),
            served_by,
            term: 0,
        });
    }

    /// Retransmits to unresponsive replicas, and fails requests that have timed out.
    pub(crate) fn sweep(&mut self) {
        if self.now < self.next_sweep {
            return;
        }
        let (now, repeat_us) = (self.now, self.options.retransmit_timeout_us);
        self.next_sweep = now.plus_micros(repeat_us);
        let late = |request: &&Request| now.micros_since(request.sent_at) >= repeat_us;
        let late: Vec<u64> = self
            .requests
            .values()
            .filter(late)
            .map(|late| late.id.seq)
            .collect();
        for seq in late {
            let request = &self.requests[&seq];
            if now.micros_since(request.since) < self.options.give_up_after_us {
                self.send_to_pending(seq);
                self.send_to_fallbacks(seq);
                continue;
            }
            // A write in its update phase may have reached a replica, and a later read may propagate it. Other requests
            // have had no effect.
            let refusal = match (request.operation, &request.phase) {
                (Operation::Write(_), Phase::Update { .. }) => Refusal::Unknown,
                _ => Refusal::Unavailable,
            };
            let id = request.id;
            self.requests.remove(&seq);
            self.refuse(id, refusal);
        }
        self.deliver_hints();
    }

    /// Sloppy quorum: if hinted handoff is enabled, contacts fallback nodes in place of unresponsive replicas.
    fn send_to_fallbacks(&mut self, seq: u64) {
        let Some(request) = self.requests.get(&seq).filter(|_| self.options.hinted_hand_off) else {
            return;
        };
        let (id, key) = (request.id, request.key);
        let (cell, responded): (Option<Cell>, BTreeSet<NodeId>) = match &request.phase {
            // Single-replica reads are monotonic per replica, which a fallback node cannot guarantee.
            Phase::Query(_) if request.operation == Operation::Read(ReadMode::One) => return,
            Phase::Query(responses) => (None, responses.keys().copied().collect()),
            Phase::Update { cell, at } => (Some(*cell), at.clone()),
        };
        let mut unresponsive = self.ring.replicas(key);
        unresponsive.retain(|home| !responded.contains(home));
        for (home, fallback) in self.fallbacks(key, &unresponsive) {
            let message = match cell {
                None => Message::Ask { id, key, home },
                Some(cell) => Message::Store { id, key, cell, home },
            };
            self.send(fallback, message);
        }
    }
}
