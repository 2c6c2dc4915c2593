//! The termination protocols, which a participant runs when it has voted yes and receives no decision.
//!
//! It first asks the coordinator, and then all participants (cooperative termination). A node that knows the decision
//! returns it. A participant that has not voted aborts, which decides the transaction. In 2PC, if all voted yes and
//! only the coordinator knows the decision, the participants are *blocked* and keep their locks.
//!
//! In 3PC they decide. No node commits until all operational participants are pre-committed. So if no respondent is
//! pre-committed, no node has committed, and they abort. If one is, no node has aborted, and they commit once all are
//! pre-committed. This is correct only if unresponsive nodes have crashed. In a network partition, the other side may
//! decide differently.
//!
//! Skeen's protocol elects a new coordinator. Here any in-doubt participant may take that role, and all reach the same
//! decision as long as messages are delivered.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{NodeId, Time};

use crate::AtomicCommit;
use crate::message::{Message, Record, TransactionStatus, TxnId};
use crate::mutants::Mutant;
use crate::participant::{Ended, ParticipantState, Participation};

/// A participant's termination state for an in-doubt transaction.
#[derive(Debug)]
pub(crate) struct Termination {
    /// The number of decision requests since it last heard from an active coordinator.
    rounds: u32,
    /// This round's responses from nodes that do not know the decision either.
    responses: BTreeMap<NodeId, TransactionStatus>,
    /// When to start the next round.
    next: Time,
    /// Whether this node restarted while in doubt, in which case others may have decided without it.
    has_restarted: bool,
}

impl Termination {
    /// The initial state, with the first decision request due at `next`.
    pub(crate) fn new(next: Time) -> Self {
        Self {
            rounds: 0,
            responses: BTreeMap::new(),
            next,
            has_restarted: false,
        }
    }

    /// The state after a restart, which asks all nodes immediately.
    pub(crate) fn after_restart(now: Time) -> Self {
        Self {
            rounds: 1,
            has_restarted: true,
            ..Self::new(now)
        }
    }

    /// Resets the state because a coordinator is active.
    fn reset(&mut self, next: Time) {
        self.rounds = 0;
        self.next = next;
        self.responses.clear();
    }
}

impl Participation {
    /// The coordinator and the participants, except for this node.
    fn others(&self, id: TxnId, me: NodeId) -> BTreeSet<NodeId> {
        let all = self.participants.iter().copied().chain([id.node]);
        all.filter(|node| *node != me).collect()
    }
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Runs the termination protocol for the in-doubt transactions that have timed out.
    pub(crate) fn run_termination(&mut self) {
        let now = self.now;
        let is_due = |txn: &Participation| txn.has_voted() && txn.termination.next <= now;
        let due = self.participating.iter().filter(|(_, txn)| is_due(txn));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            if self.is(Mutant::AbortInDoubt) {
                self.end(id, false);
            } else if !(Self::HAS_PRE_COMMIT && self.try_decide(id)) {
                self.request_decision(id);
            }
        }
    }

    /// The next deadline of [`Self::run_termination`].
    pub(crate) fn termination_deadline(&self) -> Option<Time> {
        let txn = self.participating.values().filter(|txn| txn.has_voted());
        txn.map(|txn| txn.termination.next).min()
    }

    /// The longest time that any transaction has currently been in doubt here.
    pub(crate) fn longest_in_doubt_us(&self) -> u64 {
        let voted = self.participating.values().filter(|txn| txn.has_voted());
        let lasting = voted.map(|txn| self.now.micros_since(txn.since));
        lasting.max().unwrap_or(0)
    }

    /// Sends a decision request: first to the coordinator, and in later rounds to all nodes involved.
    fn request_decision(&mut self, id: TxnId) {
        let (me, next) = (self.id, self.now.plus_micros(self.options.silence_us));
        let Some(txn) = self.participating.get_mut(&id) else {
            return;
        };
        let recipients = match txn.termination.rounds {
            0 => BTreeSet::from([id.node]),
            _ => txn.others(id, me),
        };
        txn.termination.rounds += 1;
        txn.termination.responses.clear();
        txn.termination.next = next;
        self.send_all(recipients, &Message::DecisionRequest { id });
    }

    /// Applies the 3PC termination rule once a round to all nodes has timed out. Returns whether it could decide.
    fn try_decide(&mut self, id: TxnId) -> bool {
        let rejoins_too_soon = self.is(Mutant::RejoinsTooSoon);
        let next = self.now.plus_micros(2 * self.options.silence_us);
        let Some(txn) = self.participating.get_mut(&id) else {
            return false;
        };
        let others = txn.others(id, self.id);
        let responses = &txn.termination.responses;
        // A restarted node may have missed a decision. It may decide only if all others responded, since one of them
        // would know.
        let may_decide =
            !txn.termination.has_restarted || responses.len() == others.len() || rejoins_too_soon;
        if txn.termination.rounds < 2 || !may_decide {
            return false;
        }
        let is_pre_committed = |status: &TransactionStatus| *status == TransactionStatus::PreCommitted;
        if txn.state == ParticipantState::PreCommitted || responses.values().any(is_pre_committed) {
            txn.termination.reset(next);
            let participants = txn.participants.clone();
            self.take_over(id, participants);
        } else {
            self.send_all(others, &Message::Abort { id });
            self.end(id, false);
        }
        true
    }

    pub(crate) fn on_pre_commit(&mut self, from: NodeId, id: TxnId) {
        let next = self.now.plus_micros(self.options.silence_us);
        match self.participating.get_mut(&id).filter(|txn| txn.has_voted()) {
            Some(txn) => {
                txn.termination.reset(next);
                if std::mem::replace(&mut txn.state, ParticipantState::PreCommitted)
                    != ParticipantState::PreCommitted
                {
                    self.write(Record::PreCommitted(id), true);
                }
                self.send_after(from, Message::PreCommitted { id });
            }
            None => self.on_decision_request(from, id),
        }
    }

    pub(crate) fn on_decision_request(&mut self, from: NodeId, id: TxnId) {
        let status = self.transaction_status(id);
        self.send_after(from, Message::DecisionResponse { id, status });
    }

    /// The transaction's state at this node. If the node has not voted, it aborts, and logs that because others may now
    /// rely on it.
    fn transaction_status(&mut self, id: TxnId) -> TransactionStatus {
        if self.unacknowledged.contains_key(&id) {
            return TransactionStatus::Committed;
        }
        if self.coordinating.contains_key(&id) {
            return TransactionStatus::Deciding;
        }
        match self.participating.get(&id).map(|txn| txn.state) {
            Some(ParticipantState::Uncertain) => return TransactionStatus::Uncertain,
            Some(ParticipantState::PreCommitted) => return TransactionStatus::PreCommitted,
            Some(ParticipantState::Waiting) => self.end(id, false),
            None => {}
        }
        let ended = self.ended.get(&id).copied();
        if ended.is_some_and(|ended| ended.is_committed) {
            return TransactionStatus::Committed;
        }
        if ended.is_none() && id.node == self.id {
            // Presumed abort: a coordinator without a commit record did not commit. In 3PC, others may have committed
            // after it crashed.
            return match Self::HAS_PRE_COMMIT && id.incarnation != self.incarnation {
                true => TransactionStatus::Forgotten,
                false => TransactionStatus::Aborted,
            };
        }
        let is_logged = ended.is_some_and(|ended| ended.is_logged);
        if !is_logged && !self.has_ended_everywhere(id) {
            let (is_committed, is_logged) = (false, true);
            self.write(Record::Ended { id, is_committed }, true);
            self.ended.insert(
                id,
                Ended {
                    is_committed,
                    is_logged,
                },
            );
        }
        TransactionStatus::Aborted
    }

    pub(crate) fn on_decision_response(&mut self, from: NodeId, id: TxnId, status: TransactionStatus) {
        if status == TransactionStatus::Aborted {
            self.on_aborted_elsewhere(id);
        }
        let next = self.now.plus_micros(self.options.silence_us);
        let Some(txn) = self.participating.get_mut(&id).filter(|txn| txn.has_voted()) else {
            return;
        };
        match status {
            TransactionStatus::Committed => self.end(id, true),
            TransactionStatus::Aborted => self.end(id, false),
            TransactionStatus::Deciding => txn.termination.reset(next),
            TransactionStatus::Uncertain | TransactionStatus::PreCommitted | TransactionStatus::Forgotten => {
                txn.termination.responses.insert(from, status);
            }
        }
    }
}
