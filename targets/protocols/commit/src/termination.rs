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
use crate::message::{Message, Record, Standing, TxnId};
use crate::mutants::Mutant;
use crate::participant::{Ended, Stage, Taken};

/// A participant's termination state for an in-doubt transaction.
#[derive(Debug)]
pub(crate) struct Doubt {
    /// The number of decision requests since it last heard from an active coordinator.
    rounds: u32,
    /// This round's responses from nodes that do not know the decision either.
    told: BTreeMap<NodeId, Standing>,
    /// When to start the next round.
    next: Time,
    /// Whether this node restarted while in doubt, in which case others may have decided without it.
    was_down: bool,
}

impl Doubt {
    /// The initial state, with the first decision request due at `next`.
    pub(crate) fn new(next: Time) -> Self {
        Self {
            rounds: 0,
            told: BTreeMap::new(),
            next,
            was_down: false,
        }
    }

    /// The state after a restart, which asks all nodes immediately.
    pub(crate) fn after_restart(now: Time) -> Self {
        Self {
            rounds: 1,
            was_down: true,
            ..Self::new(now)
        }
    }

    /// Resets the state because a coordinator is active.
    fn begin_anew(&mut self, next: Time) {
        self.rounds = 0;
        self.next = next;
        self.told.clear();
    }
}

impl Taken {
    /// The coordinator and the participants, except for this node.
    fn others(&self, id: TxnId, me: NodeId) -> BTreeSet<NodeId> {
        let all = self.participants.iter().copied().chain([id.node]);
        all.filter(|node| *node != me).collect()
    }
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Runs the termination protocol for the in-doubt transactions that have timed out.
    pub(crate) fn wonder(&mut self) {
        let now = self.now;
        let is_due = |taken: &Taken| taken.has_voted() && taken.doubt.next <= now;
        let due = self.taken.iter().filter(|(_, taken)| is_due(taken));
        for id in due.map(|(id, _)| *id).collect::<Vec<_>>() {
            if self.is(Mutant::AbortInDoubt) {
                self.end(id, false);
            } else if !(Self::HAS_PRE_COMMIT && self.conclude(id)) {
                self.ask(id);
            }
        }
    }

    /// The next deadline of [`Self::wonder`].
    pub(crate) fn wonders_next(&self) -> Option<Time> {
        let taken = self.taken.values().filter(|taken| taken.has_voted());
        taken.map(|taken| taken.doubt.next).min()
    }

    /// The longest time that any transaction has currently been in doubt here.
    pub(crate) fn longest_doubt_us(&self) -> u64 {
        let voted = self.taken.values().filter(|taken| taken.has_voted());
        let lasting = voted.map(|taken| self.now.micros_since(taken.since));
        lasting.max().unwrap_or(0)
    }

    /// Sends a decision request: first to the coordinator, and in later rounds to all nodes involved.
    fn ask(&mut self, id: TxnId) {
        let (me, next) = (self.id, self.now.plus_micros(self.options.silence_us));
        let Some(taken) = self.taken.get_mut(&id) else {
            return;
        };
        let asked = match taken.doubt.rounds {
            0 => BTreeSet::from([id.node]),
            _ => taken.others(id, me),
        };
        taken.doubt.rounds += 1;
        taken.doubt.told.clear();
        taken.doubt.next = next;
        self.send_all(asked, &Message::Ask { id });
    }

    /// Applies the 3PC termination rule once a round to all nodes has timed out. Returns whether it could decide.
    fn conclude(&mut self, id: TxnId) -> bool {
        let rejoins_too_soon = self.is(Mutant::RejoinsTooSoon);
        let next = self.now.plus_micros(2 * self.options.silence_us);
        let Some(taken) = self.taken.get_mut(&id) else {
            return false;
        };
        let others = taken.others(id, self.id);
        let told = &taken.doubt.told;
        // A restarted node may have missed a decision. It may decide only if all others responded, since one of them
        // would know.
        let may_decide = !taken.doubt.was_down || told.len() == others.len() || rejoins_too_soon;
        if taken.doubt.rounds < 2 || !may_decide {
            return false;
        }
        let knows = |standing: &Standing| *standing == Standing::PreCommitted;
        if taken.stage == Stage::PreCommitted || told.values().any(knows) {
            taken.doubt.begin_anew(next);
            let participants = taken.participants.clone();
            self.take_over(id, participants);
        } else {
            self.send_all(others, &Message::Abort { id });
            self.end(id, false);
        }
        true
    }

    pub(crate) fn on_pre_commit(&mut self, from: NodeId, id: TxnId) {
        let next = self.now.plus_micros(self.options.silence_us);
        match self.taken.get_mut(&id).filter(|taken| taken.has_voted()) {
            Some(taken) => {
                taken.doubt.begin_anew(next);
                if std::mem::replace(&mut taken.stage, Stage::PreCommitted) != Stage::PreCommitted {
                    self.write(Record::PreCommitted(id), true);
                }
                self.send_after(from, Message::PreCommitted { id });
            }
            None => self.on_ask(from, id),
        }
    }

    pub(crate) fn on_ask(&mut self, from: NodeId, id: TxnId) {
        let standing = self.standing(id);
        self.send_after(from, Message::Told { id, standing });
    }

    /// The transaction's state at this node. If the node has not voted, it aborts, and logs that because others may now
    /// rely on it.
    fn standing(&mut self, id: TxnId) -> Standing {
        if self.untold.contains_key(&id) {
            return Standing::Committed;
        }
        if self.open.contains_key(&id) {
            return Standing::Deciding;
        }
        match self.taken.get(&id).map(|taken| taken.stage) {
            Some(Stage::Uncertain) => return Standing::Uncertain,
            Some(Stage::PreCommitted) => return Standing::PreCommitted,
            Some(Stage::Waiting) => self.end(id, false),
            None => {}
        }
        let ended = self.ended.get(&id).copied();
        if ended.is_some_and(|ended| ended.is_committed) {
            return Standing::Committed;
        }
        if ended.is_none() && id.node == self.id {
            // Presumed abort: a coordinator without a commit record did not commit. In 3PC, others may have committed
            // after it crashed.
            return match Self::HAS_PRE_COMMIT && id.incarnation != self.incarnation {
                true => Standing::Forgotten,
                false => Standing::Aborted,
            };
        }
        let is_written = ended.is_some_and(|ended| ended.is_written);
        if !is_written && !self.has_ended_everywhere(id) {
            let (is_committed, is_written) = (false, true);
            self.write(Record::Ended { id, is_committed }, true);
            self.ended.insert(
                id,
                Ended {
                    is_committed,
                    is_written,
                },
            );
        }
        Standing::Aborted
    }

    pub(crate) fn on_told(&mut self, from: NodeId, id: TxnId, standing: Standing) {
        if standing == Standing::Aborted {
            self.give_in(id);
        }
        let next = self.now.plus_micros(self.options.silence_us);
        let Some(taken) = self.taken.get_mut(&id).filter(|taken| taken.has_voted()) else {
            return;
        };
        match standing {
            Standing::Committed => self.end(id, true),
            Standing::Aborted => self.end(id, false),
            Standing::Deciding => taken.doubt.begin_anew(next),
            Standing::Uncertain | Standing::PreCommitted | Standing::Forgotten => {
                taken.doubt.told.insert(from, standing);
            }
        }
    }
}
