//! The coordinator: the node that a client asks. It gathers the votes, decides, and tells all participants until they know.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{NodeId, Refusal, RequestId, Time};
use splitbrain_service::Answer;

use crate::AtomicCommit;
use crate::commit::{Task, before};
use crate::message::{Age, Message, Prepare, Record, TxnId, Vote};
use crate::mutants::Mutant;
use crate::part::Part;

/// How often the wait before another attempt is doubled at most.
const DOUBLINGS_MAX: u32 = 5;

/// What a client asks for, through all attempts.
#[derive(Clone, Debug)]
pub(crate) struct Asked {
    pub(crate) id: RequestId,
    pub(crate) whole: Part,
    pub(crate) has_locks: bool,
    /// When the votes must have come.
    pub(crate) until: Time,
    /// That of the first attempt.
    pub(crate) age: Option<Age>,
    pub(crate) attempts: u32,
}

/// A transaction without a decision.
#[derive(Debug)]
pub(crate) struct Open {
    participants: Vec<NodeId>,
    /// Who is to be answered when it is committed, as soon as all votes are there. Nobody is where a participant decides for a coordinator
    /// that is gone.
    client: Option<Client>,
    phase: Phase,
    /// When what has no answer is sent again.
    repeat_at: Time,
}

#[derive(Debug)]
enum Phase {
    /// Some votes are missing.
    Voting {
        asked: Asked,
        parts: BTreeMap<NodeId, Part>,
        answers: BTreeMap<NodeId, Answer>,
    },
    /// All have said yes, and some may not know it. Only in 3PC.
    PreCommitting {
        silent: BTreeSet<NodeId>,
        /// When those that are silent are taken to be gone.
        until: Time,
    },
    /// The decision is on its way to the disk.
    Committing,
}

/// Who is to be answered, and what.
#[derive(Debug)]
struct Client {
    request: RequestId,
    answer: Answer,
    served_by: NodeId,
}

/// A commit of which not all participants are known to know.
#[derive(Debug)]
pub(crate) struct Untold {
    pub(crate) silent: BTreeSet<NodeId>,
    pub(crate) repeat_at: Time,
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// A client of this node asks for something.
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

    /// Begins a transaction, or another attempt at it.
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

    /// Sends again what a transaction has no answer to.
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

    /// Aborts a transaction that has not all votes, and tells all but the one that knows. Nobody can have committed it.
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
                // It was read there, and nowhere else.
                [only] if asked.whole.is_read() => only,
                _ => self.id,
            },
        };
        if !asked.whole.is_read() {
            return self.all_are_for_it(id, participants, Some(client));
        }
        // Nothing is to be redone, so how it ends does not matter: an abort costs nothing, and gives the locks back as well. Who had
        // only this to do has given them back already.
        if asked.has_locks && participants.len() > 1 {
            self.send_all(participants, &Message::Abort { id });
        }
        self.reply(&client);
    }

    fn reply(&mut self, client: &Client) {
        self.answer(client.request, &client.answer, client.served_by);
    }

    /// Every participant has voted yes: lets them know in 3PC, and else decides.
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

    /// Takes the place of a coordinator that is gone, for a transaction that some participant knows all to be for.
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

    /// A participant says that others have aborted the transaction meanwhile. What became of it elsewhere nobody knows.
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

    /// Decides to commit. That is so once it is on disk.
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

    /// The decision is on disk: now it may be told.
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

    /// The decisions that are written down, or on their way to it.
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

    /// Does what is due for the transactions that this node coordinates.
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
                // Who is silent is taken to be dead, as 3PC has it, and will ask when it is back.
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

    /// When [`Self::coordinate`] has something to do.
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
