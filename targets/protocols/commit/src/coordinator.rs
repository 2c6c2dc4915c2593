//! The coordinator: the node that receives a client's request. It collects the votes, decides, and retransmits a commit
//! decision until every participant acknowledges it.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{NodeId, Refusal, RequestId, Time};
use splitbrain_service::Response;

use crate::AtomicCommit;
use crate::commit::{Task, before};
use crate::message::{Age, Message, Prepare, Record, TxnId, Vote};
use crate::mutants::Mutant;
use crate::part::Part;

/// The maximum number of times that the retry backoff doubles.
const DOUBLINGS_MAX: u32 = 5;

/// A client request, which may take several attempts.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) id: RequestId,
    pub(crate) transaction: Part,
    pub(crate) has_locks: bool,
    /// The deadline for collecting the votes.
    pub(crate) until: Time,
    /// The timestamp of the first attempt.
    pub(crate) age: Option<Age>,
    pub(crate) attempts: u32,
}

/// The coordinator's state for an undecided transaction.
#[derive(Debug)]
pub(crate) struct Coordination {
    participants: Vec<NodeId>,
    /// The response to send on commit, set once all votes are in. It is `None` if a participant has taken over from a
    /// failed coordinator.
    response: Option<PendingResponse>,
    phase: Phase,
    /// When to retransmit unanswered messages.
    retransmit_at: Time,
}

#[derive(Debug)]
enum Phase {
    /// Waiting for votes.
    Voting {
        request: Request,
        parts: BTreeMap<NodeId, Part>,
        answers: BTreeMap<NodeId, Response>,
    },
    /// All participants voted yes, and some have not acknowledged the pre-commit. Only in 3PC.
    PreCommitting {
        pending: BTreeSet<NodeId>,
        /// When unresponsive participants are presumed to have failed.
        until: Time,
    },
    /// Waiting for the decision record to become durable.
    Committing,
}

/// A pending response to a client.
#[derive(Debug)]
struct PendingResponse {
    request: RequestId,
    answer: Response,
    served_by: NodeId,
}

/// A commit decision that not all participants have acknowledged.
#[derive(Debug)]
pub(crate) struct UnacknowledgedCommit {
    pub(crate) pending: BTreeSet<NodeId>,
    pub(crate) retransmit_at: Time,
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Starts a transaction for a local client.
    pub(crate) fn submit(&mut self, id: RequestId, transaction: Part, has_locks: bool) {
        self.begin(Request {
            id,
            transaction,
            has_locks,
            until: self.now.plus_micros(self.options.vote_timeout_us),
            age: None,
            attempts: 0,
        });
    }

    /// Begins an attempt at a transaction.
    fn begin(&mut self, mut request: Request) {
        let parts = request.transaction.by_home(&self.members);
        if parts.is_empty() {
            return self.answer(request.id, &Response::Steps(Vec::new()), self.id);
        }
        self.seq += 1;
        self.time += 1;
        let id = self.own(self.seq);
        let (time, first) = (self.time, id);
        request.age.get_or_insert(Age { time, first });
        let txn = Coordination {
            participants: parts.keys().copied().collect(),
            response: None,
            phase: Phase::Voting {
                request,
                parts,
                answers: BTreeMap::new(),
            },
            retransmit_at: self.now,
        };
        self.coordinating.insert(id, txn);
        self.retransmit(id);
    }

    fn own(&self, seq: u64) -> TxnId {
        TxnId {
            node: self.id,
            incarnation: self.incarnation,
            seq,
        }
    }

    /// Sends the current phase's message to the participants that have not responded.
    fn retransmit(&mut self, id: TxnId) {
        let next = self.own(self.seq + 1);
        let undecided = before(&self.coordinating, next).next().map(|(id, _)| *id);
        let decision = before(&self.unacknowledged, next).next().map(|(id, _)| *id);
        let ended_before = undecided.into_iter().chain(decision).min().unwrap_or(next);
        let retransmit_at = self.now.plus_micros(self.options.retransmit_timeout_us);
        let Some(txn) = self.coordinating.get_mut(&id) else {
            return;
        };
        txn.retransmit_at = retransmit_at;
        let messages: Vec<(NodeId, Message)> = match &txn.phase {
            Phase::Voting {
                request,
                parts,
                answers,
            } => {
                let missing = parts.iter().filter(|(home, _)| !answers.contains_key(home));
                let prepare = |part: &Part| Prepare {
                    id,
                    age: request.age.unwrap_or(Age { time: 0, first: id }),
                    ended_before,
                    participants: txn.participants.clone(),
                    part: part.clone(),
                    has_locks: request.has_locks,
                };
                missing
                    .map(|(home, part)| (*home, Message::Prepare(prepare(part))))
                    .collect()
            }
            Phase::PreCommitting { pending, .. } => pending
                .iter()
                .map(|to| (*to, Message::PreCommit { id }))
                .collect(),
            Phase::Committing => Vec::new(),
        };
        for (to, message) in messages {
            self.send(to, message);
        }
    }

    pub(crate) fn on_vote(&mut self, from: NodeId, id: TxnId, vote: Vote) {
        let counts_only = self.is(Mutant::CommitDespiteNo);
        let Some(Coordination {
            phase: Phase::Voting { parts, answers, .. },
            ..
        }) = self.coordinating.get_mut(&id)
        else {
            return;
        };
        let vote = match vote {
            Vote::No(_) | Vote::Busy if counts_only && parts.len() > 1 => {
                Vote::Yes(Response::Steps(Vec::new()))
            }
            vote => vote,
        };
        match vote {
            Vote::Yes(answer) => {
                answers.insert(from, answer);
                if answers.len() == parts.len() {
                    self.on_all_votes(id);
                }
            }
            Vote::No(answer) => {
                if let Some(request) = self.abort(id, Some(from)) {
                    self.answer(request.id, &answer, from);
                }
            }
            Vote::Busy => {
                if let Some(request) = self.abort(id, Some(from)) {
                    self.schedule_retry(request);
                }
            }
        }
    }

    /// Aborts a transaction in the voting phase, when no participant can have committed it. Notifies all participants
    /// except `voter`.
    fn abort(&mut self, id: TxnId, voter: Option<NodeId>) -> Option<Request> {
        let Coordination {
            participants, phase, ..
        } = self.coordinating.remove(&id)?;
        let Phase::Voting { request, .. } = phase else {
            return None;
        };
        if request.has_locks {
            let others = participants.into_iter().filter(|node| Some(*node) != voter);
            self.send_all(others, &Message::Abort { id });
        }
        Some(request)
    }

    fn schedule_retry(&mut self, mut request: Request) {
        let wait_us = self.options.retry_after_us << request.attempts.min(DOUBLINGS_MAX);
        request.attempts += 1;
        let at = self.now.plus_micros(wait_us);
        match at < request.until {
            true => self.retries.push((at, request)),
            false => self.refuse(request.id, Refusal::Unavailable),
        }
    }

    fn on_all_votes(&mut self, id: TxnId) {
        let Some(Coordination {
            participants, phase, ..
        }) = self.coordinating.remove(&id)
        else {
            return;
        };
        let Phase::Voting { request, answers, .. } = phase else {
            return;
        };
        let response = PendingResponse {
            request: request.id,
            answer: request.transaction.answer(&self.members, answers),
            served_by: match participants[..] {
                // A single participant served the read.
                [only] if request.transaction.is_read() => only,
                _ => self.id,
            },
        };
        if !request.transaction.is_read() {
            return self.begin_commit(id, participants, Some(response));
        }
        // A read-only transaction has nothing to redo, so its outcome is irrelevant. An abort releases the locks and
        // needs no logging. A sole participant has already released them.
        if request.has_locks && participants.len() > 1 {
            self.send_all(participants, &Message::Abort { id });
        }
        self.reply(&response);
    }

    fn reply(&mut self, response: &PendingResponse) {
        self.answer(response.request, &response.answer, response.served_by);
    }

    /// Continues after unanimous yes votes: sends the pre-commit in 3PC, and decides in 2PC.
    fn begin_commit(&mut self, id: TxnId, participants: Vec<NodeId>, response: Option<PendingResponse>) {
        let phase = match Self::HAS_PRE_COMMIT {
            true => Phase::PreCommitting {
                pending: participants.iter().copied().collect(),
                until: self.now.plus_micros(self.options.silence_us),
            },
            false => Phase::Committing,
        };
        let txn = Coordination {
            participants,
            response,
            phase,
            retransmit_at: self.now,
        };
        self.coordinating.insert(id, txn);
        match Self::HAS_PRE_COMMIT {
            true => self.retransmit(id),
            false => self.decide(id),
        }
    }

    /// Takes over from a failed coordinator, for a transaction that some participant has pre-committed.
    pub(crate) fn take_over(&mut self, id: TxnId, participants: Vec<NodeId>) {
        self.begin_commit(id, participants, None);
    }

    pub(crate) fn on_pre_committed(&mut self, from: NodeId, id: TxnId) {
        if let Some(Coordination {
            phase: Phase::PreCommitting { pending, .. },
            ..
        }) = self.coordinating.get_mut(&id)
        {
            pending.remove(&from);
            if pending.is_empty() {
                self.decide(id);
            }
        }
    }

    /// Handles a report that the transaction was aborted during pre-commit. Its outcome at other participants is
    /// unknown.
    pub(crate) fn on_aborted_elsewhere(&mut self, id: TxnId) {
        let is_pre_committing = |txn: &Coordination| matches!(txn.phase, Phase::PreCommitting { .. });
        if !self.coordinating.get(&id).is_some_and(is_pre_committing) {
            return;
        }
        if let Some(txn) = self.coordinating.remove(&id) {
            self.send_all(txn.participants, &Message::Abort { id });
            if let Some(response) = txn.response {
                self.refuse(response.request, Refusal::Unknown);
            }
        }
    }

    /// Decides to commit. The commit point is when the decision record becomes durable.
    fn decide(&mut self, id: TxnId) {
        let responds_early = self.is(Mutant::AnswerBeforeDecision);
        let Some(txn) = self.coordinating.get_mut(&id) else {
            return;
        };
        txn.phase = Phase::Committing;
        let participants = txn.participants.clone();
        if responds_early && let Some(response) = txn.response.take() {
            self.reply(&response);
        }
        self.write(Record::Decided { id, participants }, true);
        self.after_sync(Task::Announce(id));
    }

    /// Announces a durable commit decision to the client and the participants.
    pub(crate) fn announce(&mut self, id: TxnId) {
        let Some(txn) = self.coordinating.remove(&id) else {
            return;
        };
        if let Some(response) = txn.response {
            self.reply(&response);
        }
        let decision = UnacknowledgedCommit {
            pending: txn.participants.iter().copied().collect(),
            retransmit_at: self.now.plus_micros(self.options.retransmit_timeout_us),
        };
        self.unacknowledged.insert(id, decision);
        self.send_all(txn.participants, &Message::Commit { id });
    }

    pub(crate) fn on_committed(&mut self, from: NodeId, id: TxnId) {
        let Some(decision) = self.unacknowledged.get_mut(&id) else {
            return;
        };
        decision.pending.remove(&from);
        if decision.pending.is_empty() {
            self.unacknowledged.remove(&id);
            self.write(Record::Acknowledged(id), false);
        }
    }

    /// The decision records that a checkpoint must retain, whether durable or pending.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = Record> {
        let decided = self.coordinating.iter().filter_map(|(id, txn)| match txn.phase {
            Phase::Committing => Some((*id, txn.participants.clone())),
            _ => None,
        });
        let decision = self.unacknowledged.iter();
        let decision = decision.map(|(id, decision)| (*id, decision.pending.iter().copied().collect()));
        decided
            .chain(decision)
            .map(|(id, participants)| Record::Decided { id, participants })
    }

    /// Runs the coordinator's timers.
    pub(crate) fn coordinate(&mut self) {
        let now = self.now;
        let due = self.retries.extract_if(.., |(at, _)| *at <= now);
        for (_, request) in due.collect::<Vec<_>>() {
            self.begin(request);
        }
        let is_due = |txn: &Coordination| txn.deadline().is_some_and(|at| at <= now);
        let due = self.coordinating.iter().filter(|(_, txn)| is_due(txn));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            match &self.coordinating[&id].phase {
                Phase::Voting { request, .. } if request.until <= now => {
                    if let Some(request) = self.abort(id, None) {
                        self.refuse(request.id, Refusal::Unavailable);
                    }
                }
                // 3PC presumes that an unresponsive participant has failed. It will ask for the decision when it
                // recovers.
                Phase::PreCommitting { until, .. } if *until <= now => self.decide(id),
                _ => self.retransmit(id),
            }
        }
        let mut messages = Vec::new();
        for (id, decision) in self
            .unacknowledged
            .iter_mut()
            .filter(|(_, decision)| decision.retransmit_at <= now)
        {
            decision.retransmit_at = now.plus_micros(self.options.retransmit_timeout_us);
            messages.extend(
                decision
                    .pending
                    .iter()
                    .map(|to| (*to, Message::Commit { id: *id })),
            );
        }
        for (to, message) in messages {
            self.send(to, message);
        }
    }

    /// The next deadline of [`Self::coordinate`].
    pub(crate) fn coordinator_deadline(&self) -> Option<Time> {
        let retries = self.retries.iter().map(|(at, _)| *at);
        let txn = self.coordinating.values().filter_map(Coordination::deadline);
        let decision = self
            .unacknowledged
            .values()
            .map(|decision| decision.retransmit_at);
        retries.chain(txn).chain(decision).min()
    }
}

impl Coordination {
    fn deadline(&self) -> Option<Time> {
        match &self.phase {
            Phase::Voting { request, .. } => Some(request.until.min(self.retransmit_at)),
            Phase::PreCommitting { until, .. } => Some((*until).min(self.retransmit_at)),
            Phase::Committing => None,
        }
    }
}
