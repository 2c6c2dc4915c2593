//! The coordinator of client requests. The query phase reads from the replicas. Writes and some reads then store a
//! value at them in an update phase.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{Effect, NodeId, Refusal, RequestId, Time, Version};
use splitbrain_service::{Answer, Command, Query};

use crate::message::{Cell, Message};
use crate::reads::ReadMode;
use crate::{Mutant, Quorum, Quorums, Stamp};

/// A request in progress.
#[derive(Debug)]
pub(crate) struct Request {
    id: RequestId,
    key: u64,
    goal: Goal,
    phase: Phase,
    since: Time,
    /// When messages were last sent to the replicas.
    asked: Time,
}

/// The client's operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Goal {
    Write(i64),
    Read(ReadMode),
}

/// The phase of a request.
#[derive(Debug)]
enum Phase {
    /// The query phase, with the responses so far.
    Asking(BTreeMap<NodeId, Option<Cell>>),
    /// The update phase, with the replicas that have the value.
    Storing { cell: Cell, at: BTreeSet<NodeId> },
}

impl Quorums {
    /// The number of responses that the query phase needs.
    fn answers_for(self, goal: Goal) -> usize {
        match goal {
            Goal::Read(ReadMode::One) => 1,
            Goal::Read(_) | Goal::Write(_) => self.r,
        }
    }
}

impl Quorum {
    pub(crate) fn start_write(&mut self, id: RequestId, command: &[u8]) {
        match Command::decode(command) {
            Ok(Command::Write { key, value }) if self.is(Mutant::VersionWithoutAsking) => {
                let own = self.shelf.register(key);
                self.begin(id, key, Goal::Write(value));
                self.write_after(id, value, own);
            }
            Ok(Command::Write { key, value }) => {
                self.begin(id, key, Goal::Write(value));
                self.ask_the_silent(id.seq);
            }
            Ok(Command::Cas { .. } | Command::Steps(_)) => self.refuse(id, Refusal::NotSupported),
            Err(_) => self.answer(id, &Answer::Malformed, self.id),
        }
    }

    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: &[u8]) {
        match Query::decode(query) {
            Ok(Query::Read { key }) => {
                self.begin(id, key, Goal::Read(mode));
                self.ask_the_silent(id.seq);
            }
            Ok(Query::Steps(_)) => self.refuse(id, Refusal::NotSupported),
            Err(_) => self.answer(id, &Answer::Malformed, self.id),
        }
    }

    fn begin(&mut self, id: RequestId, key: u64, goal: Goal) {
        let (since, asked) = (self.now, self.now);
        let request = Request {
            id,
            key,
            goal,
            phase: Phase::Asking(BTreeMap::new()),
            since,
            asked,
        };
        self.requests.insert(id.seq, request);
    }

    /// The request, unless it has finished or belongs to an earlier incarnation.
    fn request(&mut self, id: RequestId) -> Option<&mut Request> {
        let is_mine = id.node == self.id && id.incarnation == self.incarnation;
        self.requests.get_mut(&id.seq).filter(|_| is_mine)
    }

    /// Sends the current phase's message to the replicas that have not responded.
    fn ask_the_silent(&mut self, seq: u64) {
        let now = self.now;
        let Some(request) = self.requests.get_mut(&seq) else {
            return;
        };
        request.asked = now;
        let (id, key) = (request.id, request.key);
        let mut replicas = self.ring.replicas(key);
        match &request.phase {
            Phase::Asking(answers) => {
                // If one response suffices and this node is a replica, use the local copy.
                if self.quorums.answers_for(request.goal) == 1 && replicas.contains(&self.id) {
                    replicas = vec![self.id];
                }
                replicas.retain(|replica| !answers.contains_key(replica));
                for home in replicas {
                    self.tell(home, Message::Ask { id, key, home });
                }
            }
            Phase::Storing { cell, at } => {
                let cell = *cell;
                replicas.retain(|replica| !at.contains(replica));
                for home in replicas {
                    self.tell(home, Message::Store { id, key, cell, home });
                }
            }
        }
    }

    /// Handles a query response from replica `home`, or from its fallback node.
    pub(crate) fn on_held(&mut self, from: NodeId, home: NodeId, id: RequestId, cell: Option<Cell>) {
        let quorums = self.quorums;
        let Some(request) = self.request(id) else { return };
        let (key, goal) = (request.key, request.goal);
        let Phase::Asking(answers) = &mut request.phase else {
            return;
        };
        answers.insert(home, cell);
        if answers.len() < quorums.answers_for(goal) {
            return;
        }
        let answers = std::mem::take(answers);
        let latest = answers.values().flatten().copied().max_by_key(|cell| cell.stamp);
        match goal {
            Goal::Write(value) => self.write_after(id, value, latest),
            Goal::Read(ReadMode::One) => self.show_client(id, latest, from),
            Goal::Read(ReadMode::Quorum) if self.is(Mutant::FirstInsteadOfLatest) => {
                let first = answers.values().next().copied().flatten();
                self.show_client(id, first, self.id);
            }
            Goal::Read(ReadMode::Quorum) => {
                self.repair(id, key, latest, &answers);
                self.show_client(id, latest, self.id);
            }
            Goal::Read(ReadMode::Atomic) => self.write_back(id, key, latest, &answers),
        }
    }

    /// Starts the update phase of a write, with a unique version greater than `latest`.
    fn write_after(&mut self, id: RequestId, value: i64, latest: Option<Cell>) {
        let life = match self.is(Mutant::VersionReused) {
            true => splitbrain_consensus::Incarnation(0),
            false => self.incarnation,
        };
        let Some(key) = self.request(id).map(|request| request.key) else {
            return;
        };
        let drawn = self.drawn.entry(key).or_default();
        *drawn = latest.map_or(0, |cell| cell.stamp.counter).max(*drawn) + 1;
        let stamp = Stamp {
            counter: *drawn,
            node: self.id,
            life,
        };
        self.store(id, Cell { stamp, value }, BTreeSet::new());
    }

    /// Starts the update phase. The replicas in `at` already have the value.
    fn store(&mut self, id: RequestId, cell: Cell, at: BTreeSet<NodeId>) {
        if let Some(request) = self.request(id) {
            request.phase = Phase::Storing { cell, at };
            self.ask_the_silent(id.seq);
        }
    }

    /// An atomic read must store its value at W replicas before returning it, or a later read could miss it.
    fn write_back(
        &mut self,
        id: RequestId,
        key: u64,
        latest: Option<Cell>,
        answers: &BTreeMap<NodeId, Option<Cell>>,
    ) {
        let Some(cell) = latest else {
            return self.show_client(id, None, self.id);
        };
        let has_it = answers.iter().filter(|(_, held)| **held == latest);
        let at: BTreeSet<NodeId> = has_it.map(|(replica, _)| *replica).collect();
        if at.len() >= self.quorums.w {
            self.repair(id, key, latest, answers);
            self.show_client(id, latest, self.id);
        } else {
            self.store(id, cell, at);
            if self.is(Mutant::AtomicWithoutWaiting) {
                self.show_client(id, latest, self.id);
            }
        }
    }

    /// Read repair: asynchronously sends the latest value to the replicas that returned an older one.
    fn repair(
        &mut self,
        id: RequestId,
        key: u64,
        latest: Option<Cell>,
        answers: &BTreeMap<NodeId, Option<Cell>>,
    ) {
        let Some(cell) = latest.filter(|_| self.options.read_repair) else {
            return;
        };
        for (home, _) in answers.iter().filter(|(_, held)| **held != latest) {
            let home = *home;
            self.tell(home, Message::Store { id, key, cell, home });
        }
    }

    /// Handles an acknowledgment that the value is durable at replica `home`, or at its fallback node.
    pub(crate) fn on_stored(&mut self, home: NodeId, id: RequestId) {
        let (me, needed) = (self.id, self.quorums.w);
        let is_early = self.is(Mutant::AckBeforeQuorum);
        let Some(request) = self.request(id) else { return };
        let (key, goal) = (request.key, request.goal);
        let Phase::Storing { cell, at } = &mut request.phase else {
            return;
        };
        at.insert(home);
        let (cell, count, is_here) = (*cell, at.len(), at.contains(&me));
        let is_done = match goal {
            Goal::Write(_) if is_early => true,
            // Also wait for the local replica, so that a local read observes the write.
            Goal::Write(_) => count >= needed && (is_here || !self.ring.replicas(key).contains(&me)),
            Goal::Read(_) => count >= needed,
        };
        if !is_done {
            return;
        }
        match goal {
            Goal::Write(_) => {
                let version = cell.stamp.version();
                self.answer(id, &Answer::Written { version }, self.id);
            }
            Goal::Read(_) => self.show_client(id, Some(cell), self.id),
        }
    }

    /// Responds to a read.
    fn show_client(&mut self, id: RequestId, cell: Option<Cell>, served_by: NodeId) {
        let answer = Answer::Value {
            value: cell.map(|cell| cell.value),
            version: cell.map_or(Version(0), |cell| cell.stamp.version()),
        };
        self.answer(id, &answer, served_by);
    }

    /// Completes a request.
    fn answer(&mut self, id: RequestId, answer: &Answer, served_by: NodeId) {
        self.requests.remove(&id.seq);
        self.out.effects.push(Effect::Answer {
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
        let (now, repeat_us) = (self.now, self.options.repeat_after_us);
        self.next_sweep = now.plus_micros(repeat_us);
        let late = |request: &&Request| now.micros_since(request.asked) >= repeat_us;
        let late: Vec<u64> = self
            .requests
            .values()
            .filter(late)
            .map(|late| late.id.seq)
            .collect();
        for seq in late {
            let request = &self.requests[&seq];
            if now.micros_since(request.since) < self.options.give_up_after_us {
                self.ask_the_silent(seq);
                self.ask_stand_ins(seq);
                continue;
            }
            // A write in its update phase may have reached a replica, and a later read may propagate it. Other requests
            // have had no effect.
            let refusal = match (request.goal, &request.phase) {
                (Goal::Write(_), Phase::Storing { .. }) => Refusal::Unknown,
                _ => Refusal::Unavailable,
            };
            let id = request.id;
            self.requests.remove(&seq);
            self.refuse(id, refusal);
        }
        self.bring_hints();
    }

    /// Sloppy quorum: if hinted handoff is enabled, contacts fallback nodes in place of unresponsive replicas.
    fn ask_stand_ins(&mut self, seq: u64) {
        let Some(request) = self.requests.get(&seq).filter(|_| self.options.hinted_hand_off) else {
            return;
        };
        let (id, key) = (request.id, request.key);
        let (cell, answered): (Option<Cell>, BTreeSet<NodeId>) = match &request.phase {
            // Single-replica reads are monotonic per replica, which a fallback node cannot guarantee.
            Phase::Asking(_) if request.goal == Goal::Read(ReadMode::One) => return,
            Phase::Asking(answers) => (None, answers.keys().copied().collect()),
            Phase::Storing { cell, at } => (Some(*cell), at.clone()),
        };
        let mut silent = self.ring.replicas(key);
        silent.retain(|home| !answered.contains(home));
        for (home, stand_in) in self.stand_ins(key, &silent) {
            let message = match cell {
                None => Message::Ask { id, key, home },
                Some(cell) => Message::Store { id, key, cell, home },
            };
            self.tell(stand_in, message);
        }
    }
}
