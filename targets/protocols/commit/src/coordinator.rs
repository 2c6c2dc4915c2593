//! The coordinator: the node that receives a client's request. It collects the votes, decides, and retransmits a commit
//! decision until every participant acknowledges it.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{NodeId, Refusal, RequestId, Time};
use splitbrain_service::Answer;

use crate::AtomicCommit;
use crate::commit::{Task, before};
use crate::message::{Age, Message, Prepare, Record, TxnId, Vote};
use crate::mutants::Mutant;
use crate::part::Part;

/// The maximum number of times that the retry backoff doubles.
const DOUBLINGS_MAX: u32 = 5;

/// A client request, which may take several attempts.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) id: RequestId,
    pub(crate) whole: Part,
    pub(crate) has_locks: bool,
    /// The deadline for collecting the votes.
    pub(crate) until: Time,
    /// The timestamp of the first attempt.
    pub(crate) age: Option<Age>,
    pub(crate) attempts: u32,
}

/// The coordinator's state for an undecided transaction.
#[derive(Debug)]
pub(crate) struct Open {
    participants: Vec<NodeId>,
    /// The response to send on commit, set once all votes are in. It is `None` if a participant has taken over from a
    /// failed coordinator.
    client: Option<Client>,
    phase: Phase,
    /// When to retransmit unanswered messages.
    repeat_at: Time,
}

#[derive(Debug)]
enum Phase {
    /// Waiting for votes.
    Voting {
        asked: Asked,
        parts: BTreeMap<NodeId, Part>,
        answers: BTreeMap<NodeId, Answer>,
    },
    /// All participants voted yes, and some have not acknowledged the pre-commit. Only in 3PC.
    PreCommitting {
        silent: BTreeSet<NodeId>,
        /// When unresponsive participants are presumed to have failed.
        until: Time,
    },
    /// Waiting for the decision record to become durable.
    Committing,
}

/// A pending response to a client.
#[derive(Debug)]
struct Client {
    request: RequestId,
    answer: Answer,
    served_by: NodeId,
}

/// A commit decision that not all participants have acknowledged.
#[derive(Debug)]
pub(crate) struct Untold {
    pub(crate) silent: BTreeSet<NodeId>,
    pub(crate) repeat_at: Time,
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Starts a transaction for a local client.
    pub(crate) fn ask_for(&mut self, id: RequestId, whole: Part, has_locks: bool) {
        self.begin(Asked {
            id,
            whole,
            has_locks,
            until: self.now.plus_micros(self.options.patience_us),
            age: None,
            attempts: 0,
        });
    }

    /// Begins an attempt at a transaction.
    fn begin(&mut self, mut asked: Asked) {
        let parts = asked.whole.by_home(&self.members);
        if parts.is_empty() {
            return self.answer(asked.id, &Answer::Steps(Vec::new()), self.id);
        }
        self.seq += 1;
        self.time += 1;
        let id = self.own(self.seq);
        let (time, first) = (self.time, id);
        asked.age.get_or_insert(Age { time, first });
        let open = Open {
            participants: parts.keys().copied().collect(),
            client: None,
            phase: Phase::Voting {
                asked,
                parts,
                answers: BTreeMap::new(),
            },
            repeat_at: self.now,
        };
        self.open.insert(id, open);
        self.repeat(id);
    }

    fn own(&self, seq: u64) -> TxnId {
        TxnId {
            node: self.id,
            incarnation: self.incarnation,
            seq,
        }
    }

    /// Sends the current phase's message to the participants that have not responded.
    fn repeat(&mut self, id: TxnId) {
        let next = self.own(self.seq + 1);
        let open = before(&self.open, next).next().map(|(id, _)| *id);
        let untold = before(&self.untold, next).next().map(|(id, _)| *id);
        let ended_before = open.into_iter().chain(untold).min().unwrap_or(next);
        let repeat_at = self.now.plus_micros(self.options.repeat_after_us);
        let Some(open) = self.open.get_mut(&id) else {
            return;
        };
        open.repeat_at = repeat_at;
        let messages: Vec<(NodeId, Message)> = match &open.phase {
            Phase::Voting {
                asked,
                parts,
                answers,
            } => {
                let missing = parts.iter().filter(|(home, _)| !answers.contains_key(home));
                let prepare = |part: &Part| Prepare {
                    id,
                    age: asked.age.unwrap_or(Age { time: 0, first: id }),
                    ended_before,
                    participants: open.participants.clone(),
                    part: part.clone(),
                    has_locks: asked.has_locks,
                };
                missing
                    .map(|(home, part)| (*home, Message::Prepare(prepare(part))))
                    .collect()
            }
            Phase::PreCommitting { silent, .. } => {
                silent.iter().map(|to| (*to, Message::PreCommit { id })).collect()
            }
            Phase::Committing => Vec::new(),
        };
        for (to, message) in messages {
            self.send(to, message);
        }
    }

    pub(crate) fn on_vote(&mut self, from: NodeId, id: TxnId, vote: Vote) {
        let counts_only = self.is(Mutant::CommitDespiteNo);
        let Some(Open {
            phase: Phase::Voting { parts, answers, .. },
            ..
        }) = self.open.get_mut(&id)
        else {
            return;
        };
        let vote = match vote {
            Vote::No(_) | Vote::Busy if counts_only && parts.len() > 1 => {
                Vote::Yes(Answer::Steps(Vec::new()))
            }
            vote => vote,
        };
        match vote {
            Vote::Yes(answer) => {
                answers.insert(from, answer);
                if answers.len() == parts.len() {
                    self.all_said_yes(id);
                }
            }
            Vote::No(answer) => {
                if let Some(asked) = self.abort(id, Some(from)) {
                    self.answer(asked.id, &answer, from);
                }
            }
            Vote::Busy => {
                if let Some(asked) = self.abort(id, Some(from)) {
                    self.try_later(asked);
                }
            }
        }
    }

    /// Aborts a transaction in the voting phase, when no participant can have committed it. Notifies all participants
    /// except `knows`.
    fn abort(&mut self, id: TxnId, knows: Option<NodeId>) -> Option<Asked> {
        let Open {
            participants, phase, ..
        } = self.open.remove(&id)?;
        let Phase::Voting { asked, .. } = phase else {
            return None;
        };
        if asked.has_locks {
            let others = participants.into_iter().filter(|node| Some(*node) != knows);
            self.send_all(others, &Message::Abort { id });
        }
        Some(asked)
    }

    fn try_later(&mut self, mut asked: Asked) {
        let wait_us = self.options.retry_after_us << asked.attempts.min(DOUBLINGS_MAX);
        asked.attempts += 1;
        let at = self.now.plus_micros(wait_us);
        match at < asked.until {
            true => self.later.push((at, asked)),
            false => self.refuse(asked.id, Refusal::Unavailable),
        }
    }

    fn all_said_yes(&mut self, id: TxnId) {
        let Some(Open {
            participants, phase, ..
        }) = self.open.remove(&id)
        else {
            return;
        };
        let Phase::Voting { asked, answers, .. } = phase else {
            return;
        };
        let client = Client {
            request: asked.id,
            answer: asked.whole.answer(&self.members, answers),
            served_by: match participants[..] {
                // A single participant served the read.
                [only] if asked.whole.is_read() => only,
                _ => self.id,
            },
        };
        if !asked.whole.is_read() {
            return self.all_are_for_it(id, participants, Some(client));
        }
        // A read-only transaction has nothing to redo, so its outcome is irrelevant. An abort releases the locks and
        // needs no logging. A sole participant has already released them.
        if asked.has_locks && participants.len() > 1 {
            self.send_all(participants, &Message::Abort { id });
        }
        self.reply(&client);
    }

    fn reply(&mut self, client: &Client) {
        self.answer(client.request, &client.answer, client.served_by);
    }

    /// Continues after unanimous yes votes: sends the pre-commit in 3PC, and decides in 2PC.
    fn all_are_for_it(&mut self, id: TxnId, participants: Vec<NodeId>, client: Option<Client>) {
        let phase = match Self::HAS_PRE_COMMIT {
            true => Phase::PreCommitting {
                silent: participants.iter().copied().collect(),
                until: self.now.plus_micros(self.options.silence_us),
            },
            false => Phase::Committing,
        };
        let open = Open {
            participants,
            client,
            phase,
            repeat_at: self.now,
        };
        self.open.insert(id, open);
        match Self::HAS_PRE_COMMIT {
            true => self.repeat(id),
            false => self.decide(id),
        }
    }

    /// Takes over from a failed coordinator, for a transaction that some participant has pre-committed.
    pub(crate) fn take_over(&mut self, id: TxnId, participants: Vec<NodeId>) {
        self.all_are_for_it(id, participants, None);
    }

    pub(crate) fn on_pre_committed(&mut self, from: NodeId, id: TxnId) {
        if let Some(Open {
            phase: Phase::PreCommitting { silent, .. },
            ..
        }) = self.open.get_mut(&id)
        {
            silent.remove(&from);
            if silent.is_empty() {
                self.decide(id);
            }
        }
    }

    /// Handles a report that the transaction was aborted during pre-commit. Its outcome at other participants is
    /// unknown.
    pub(crate) fn give_in(&mut self, id: TxnId) {
        let may_give_in = |open: &Open| matches!(open.phase, Phase::PreCommitting { .. });
        if !self.open.get(&id).is_some_and(may_give_in) {
            return;
        }
        if let Some(open) = self.open.remove(&id) {
            self.send_all(open.participants, &Message::Abort { id });
            if let Some(client) = open.client {
                self.refuse(client.request, Refusal::Unknown);
            }
        }
    }

    /// Decides to commit. The commit point is when the decision record becomes durable.
    fn decide(&mut self, id: TxnId) {
        let answers_at_once = self.is(Mutant::AnswerBeforeDecision);
        let Some(open) = self.open.get_mut(&id) else {
            return;
        };
        open.phase = Phase::Committing;
        let participants = open.participants.clone();
        if answers_at_once && let Some(client) = open.client.take() {
            self.reply(&client);
        }
        self.write(Record::Decided { id, participants }, true);
        self.after_disk(Task::Announce(id));
    }

    /// Announces a durable commit decision to the client and the participants.
    pub(crate) fn announce(&mut self, id: TxnId) {
        let Some(open) = self.open.remove(&id) else { return };
        if let Some(client) = open.client {
            self.reply(&client);
        }
        let untold = Untold {
            silent: open.participants.iter().copied().collect(),
            repeat_at: self.now.plus_micros(self.options.repeat_after_us),
        };
        self.untold.insert(id, untold);
        self.send_all(open.participants, &Message::Commit { id });
    }

    pub(crate) fn on_committed(&mut self, from: NodeId, id: TxnId) {
        let Some(untold) = self.untold.get_mut(&id) else {
            return;
        };
        untold.silent.remove(&from);
        if untold.silent.is_empty() {
            self.untold.remove(&id);
            self.write(Record::Acknowledged(id), false);
        }
    }

    /// The decision records that a checkpoint must retain, whether durable or pending.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = Record> {
        let decided = self.open.iter().filter_map(|(id, open)| match open.phase {
            Phase::Committing => Some((*id, open.participants.clone())),
            _ => None,
        });
        let untold = self.untold.iter();
        let untold = untold.map(|(id, untold)| (*id, untold.silent.iter().copied().collect()));
        decided
            .chain(untold)
            .map(|(id, participants)| Record::Decided { id, participants })
    }

    /// Runs the coordinator's timers.
    pub(crate) fn coordinate(&mut self) {
        let now = self.now;
        let due = self.later.extract_if(.., |(at, _)| *at <= now);
        for (_, asked) in due.collect::<Vec<_>>() {
            self.begin(asked);
        }
        let is_due = |open: &Open| open.deadline().is_some_and(|at| at <= now);
        let due = self.open.iter().filter(|(_, open)| is_due(open));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            match &self.open[&id].phase {
                Phase::Voting { asked, .. } if asked.until <= now => {
                    if let Some(asked) = self.abort(id, None) {
                        self.refuse(asked.id, Refusal::Unavailable);
                    }
                }
                // 3PC presumes that an unresponsive participant has failed. It will ask for the decision when it
                // recovers.
                Phase::PreCommitting { until, .. } if *until <= now => self.decide(id),
                _ => self.repeat(id),
            }
        }
        let mut messages = Vec::new();
        for (id, untold) in self
            .untold
            .iter_mut()
            .filter(|(_, untold)| untold.repeat_at <= now)
        {
            untold.repeat_at = now.plus_micros(self.options.repeat_after_us);
            messages.extend(untold.silent.iter().map(|to| (*to, Message::Commit { id: *id })));
        }
        for (to, message) in messages {
            self.send(to, message);
        }
    }

    /// The next deadline of [`Self::coordinate`].
    pub(crate) fn coordinates_next(&self) -> Option<Time> {
        let later = self.later.iter().map(|(at, _)| *at);
        let open = self.open.values().filter_map(Open::deadline);
        let untold = self.untold.values().map(|untold| untold.repeat_at);
        later.chain(open).chain(untold).min()
    }
}

impl Open {
    fn deadline(&self) -> Option<Time> {
        match &self.phase {
            Phase::Voting { asked, .. } => Some(asked.until.min(self.repeat_at)),
            Phase::PreCommitting { until, .. } => Some((*until).min(self.repeat_at)),
            Phase::Committing => None,
        }
    }
}
