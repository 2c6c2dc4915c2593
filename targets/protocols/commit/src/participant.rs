//! The participant: a node that stores some of a transaction's objects. It locks them, votes, and applies the decision.

use splitbrain_consensus::{NodeId, Time, Version};

use crate::AtomicCommit;
use crate::commit::{Task, before};
use crate::message::{Age, Message, Prepare, Prepared, Record, TxnId, Vote};
use crate::mutants::Mutant;
use crate::part::Part;
use crate::store::takes_effect;
use crate::termination::Termination;

/// A participant's state for a transaction whose outcome it does not know.
#[derive(Debug)]
pub(crate) struct Participation {
    pub(crate) age: Age,
    pub(crate) participants: Vec<NodeId>,
    pub(crate) part: Part,
    /// The version of its writes at this participant.
    pub(crate) version: Version,
    pub(crate) state: ParticipantState,
    /// When the vote request arrived or, after voting, the time of the vote.
    pub(crate) since: Time,
    pub(crate) termination: Termination,
}

/// The state of a participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParticipantState {
    /// Waiting for locks, and has not voted.
    Waiting,
    /// Voted yes.
    Uncertain,
    /// Voted yes, and knows that all others did. Only in 3PC.
    PreCommitted,
}

/// The outcome of a transaction at this node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ended {
    pub(crate) is_committed: bool,
    /// Whether the outcome is logged. A no vote need not be, unless other nodes rely on it.
    pub(crate) is_logged: bool,
}

impl Participation {
    pub(crate) fn has_voted(&self) -> bool {
        self.state != ParticipantState::Waiting
    }

    /// Whether it may hold locks at other nodes as well.
    fn is_distributed(&self) -> bool {
        self.participants.len() > 1
    }
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    pub(crate) fn on_prepare(&mut self, prepare: Prepare) {
        let Prepare {
            id,
            age,
            ended_before,
            participants,
            part,
            has_locks,
        } = prepare;
        self.time = self.time.max(age.time);
        self.learn_ended(ended_before);
        if !has_locks {
            let answer = self.store.dry_run(Version(0), &part);
            return self.vote(id, Vote::Yes(answer));
        }
        if let Some(txn) = self.participating.get(&id) {
            // The vote may have been lost.
            if txn.has_voted() {
                let answer = self.store.dry_run(txn.version, &txn.part);
                self.vote(id, Vote::Yes(answer));
            }
            return;
        }
        if self.has_ended_everywhere(id) {
            return;
        }
        if self.ended.contains_key(&id) {
            return self.vote(id, Vote::Busy);
        }
        self.locks.enqueue(id, part.lock_set());
        let txn = Participation {
            age,
            participants,
            part,
            version: Version(0),
            state: ParticipantState::Waiting,
            since: self.now,
            termination: Termination::new(self.now.plus_micros(self.options.silence_us)),
        };
        let may_wait = !txn.is_distributed() || self.wait_die_allows_waiting(id, age);
        self.participating.insert(id, txn);
        match may_wait || self.locks.has_all(id) {
            true => self.try_locks(id),
            false => self.vote_no(id, Vote::Busy),
        }
    }

    /// The wait-die test. Only distributed transactions can form a cycle, and among them only an older one may wait for
    /// a younger one.
    fn wait_die_allows_waiting(&self, id: TxnId, age: Age) -> bool {
        let before = self.locks.waits_for(id).into_iter();
        let mut before = before.filter_map(|other| self.participating.get(&other));
        before.all(|other| !other.is_distributed() || age < other.age)
    }

    /// Votes on a waiting transaction if it now holds all its locks.
    pub(crate) fn try_locks(&mut self, id: TxnId) {
        let is_waiting = |txn: &Participation| txn.state == ParticipantState::Waiting;
        if !self.participating.get(&id).is_some_and(is_waiting) || !self.locks.has_all(id) {
            return;
        }
        let (now, timeout_us) = (self.now, self.options.vote_timeout_us);
        let Some(txn) = self.participating.get_mut(&id) else {
            return;
        };
        if now.micros_since(txn.since) > timeout_us {
            // The coordinator has timed out by now. A yes vote would hold the locks until the abort is learned.
            return self.vote_no(id, Vote::Busy);
        }
        if let Part::Command(command) = &mut txn.part {
            self.store
                .complete(command, now, self.options.clock_drift_bound_ppm);
            txn.version = self.store.next_version();
        }
        let answer = self.store.dry_run(txn.version, &txn.part);
        if !takes_effect(&answer) {
            return self.vote_no(id, Vote::No(answer));
        }
        if txn.part.is_read() && !txn.is_distributed() {
            // A single-participant read is complete, and needs no decision.
            self.participating.remove(&id);
            self.release_locks(id);
            return self.vote(id, Vote::Yes(answer));
        }
        (txn.state, txn.since) = (ParticipantState::Uncertain, now);
        txn.termination = Termination::new(now.plus_micros(self.options.silence_us));
        let redo = Record::Prepared(txn.prepared(id));
        self.write(redo, true);
        match self.is(Mutant::VoteBeforeRedo) {
            true => self.send(
                id.node,
                Message::Vote {
                    id,
                    vote: Vote::Yes(answer),
                },
            ),
            false => self.vote(id, Vote::Yes(answer)),
        }
        if self.is(Mutant::EarlyRelease) {
            self.release_locks(id);
        }
    }

    /// Sends a vote once the redo record and the data that was read are durable.
    fn vote(&mut self, id: TxnId, vote: Vote) {
        self.send_after(id.node, Message::Vote { id, vote });
    }

    /// Aborts a transaction locally and votes against it.
    fn vote_no(&mut self, id: TxnId, vote: Vote) {
        self.end(id, false);
        self.vote(id, vote);
    }

    /// Finishes a transaction locally: applies it if it committed, and releases its locks.
    pub(crate) fn end(&mut self, id: TxnId, is_committed: bool) {
        let Some(txn) = self.participating.remove(&id) else {
            return;
        };
        let has_voted = txn.has_voted();
        if has_voted {
            // An abort record need not be forced: a participant that restarts in doubt learns the decision again.
            self.write(Record::Ended { id, is_committed }, is_committed);
        }
        if is_committed {
            self.store.commit(txn.version, txn.part);
        }
        let ended = Ended {
            is_committed,
            is_logged: has_voted,
        };
        self.ended.insert(id, ended);
        self.release_locks(id);
    }

    /// Releases the transaction's locks and wakes the waiters.
    fn release_locks(&mut self, id: TxnId) {
        let next = self.locks.release(id);
        self.tasks.extend(next.into_iter().map(Task::TryLocks));
    }

    pub(crate) fn on_commit(&mut self, from: NodeId, id: TxnId) {
        if self.participating.get(&id).is_some_and(Participation::has_voted) {
            self.end(id, true);
        }
        self.send_after(from, Message::Committed { id });
    }

    pub(crate) fn on_abort(&mut self, id: TxnId) {
        if self.participating.contains_key(&id) {
            self.end(id, false);
        } else if !self.has_ended_everywhere(id) {
            // The abort arrived before the vote request.
            self.ended.entry(id).or_insert(Ended {
                is_committed: false,
                is_logged: false,
            });
        }
    }

    /// Whether the coordinator has said that this transaction has ended everywhere.
    pub(crate) fn has_ended_everywhere(&self, id: TxnId) -> bool {
        let end = self.ended_before.get(&(id.node, id.incarnation));
        end.is_some_and(|end| id < *end)
    }

    /// Handles a coordinator's notice that its transactions before `end` have finished: each was aborted, or committed
    /// and acknowledged by every participant. No node will ask about them, and a participant that is still in doubt has
    /// missed an abort.
    ///
    /// The notice covers only the coordinator's current incarnation. In 3PC, other nodes may have decided the
    /// transactions of earlier ones.
    fn learn_ended(&mut self, end: TxnId) {
        let known = self
            .ended_before
            .entry((end.node, end.incarnation))
            .or_insert(end);
        *known = end.max(*known);
        for id in before(&self.participating, end)
            .map(|(id, _)| *id)
            .collect::<Vec<_>>()
        {
            self.end(id, false);
        }
        for id in before(&self.ended, end).map(|(id, _)| *id).collect::<Vec<_>>() {
            self.ended.remove(&id);
        }
    }
}

impl Participation {
    /// The redo record.
    pub(crate) fn prepared(&self, id: TxnId) -> Prepared {
        Prepared {
            id,
            age: self.age,
            participants: self.participants.clone(),
            part: self.part.clone(),
            version: self.version,
        }
    }
}
