//! What a participant does that has voted yes and hears no more.
//!
//! It first asks the coordinator, and if that is silent everybody (cooperative termination). Whoever knows the decision tells it, and
//! whoever has not voted yet aborts, which settles it. In 2PC there may be nobody who can help: all have voted yes, and only the coordinator
//! knows what came of it. Then they are *blocked*, with all that they have locked.
//!
//! In 3PC they decide. Nobody commits before all who live know that everybody has voted yes. So if nobody who answers knows that, nobody
//! has committed, and they abort; if somebody does, nobody has aborted, and they commit, once all of them know. That is right as long as who
//! is silent is dead. A partition makes it wrong: the other side may have decided otherwise.
//!
//! Skeen elects somebody who leads this. Here everybody in doubt may: what each finds and does comes to the same as long as messages arrive.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_consensus::{NodeId, Time};

use crate::AtomicCommit;
use crate::message::{Message, Record, Standing, TxnId};
use crate::mutants::Mutant;
use crate::participant::{Ended, Stage, Taken};

/// What a participant has found out about a transaction that it is in doubt of.
#[derive(Debug)]
pub(crate) struct Doubt {
    /// How often it has asked since it last heard of somebody who will decide.
    rounds: u32,
    /// What it was told in this round, by those who do not know the decision either.
    told: BTreeMap<NodeId, Standing>,
    /// When it goes on.
    next: Time,
    /// Whether it was down in the meantime. Others may have decided without it then.
    was_down: bool,
}

impl Doubt {
    /// That of a participant that waits until then before it asks.
    pub(crate) fn new(next: Time) -> Self {
        Self {
            rounds: 0,
            told: BTreeMap::new(),
            next,
            was_down: false,
        }
    }

    /// That of one that has just restarted. It asks everybody at once.
    pub(crate) fn after_restart(now: Time) -> Self {
        Self {
            rounds: 1,
            was_down: true,
            ..Self::new(now)
        }
    }

    /// Somebody is there who will decide.
    fn begin_anew(&mut self, next: Time) {
        self.rounds = 0;
        self.next = next;
        self.told.clear();
    }
}

impl Taken {
    /// All others who have a part in the transaction.
    fn others(&self, id: TxnId, me: NodeId) -> BTreeSet<NodeId> {
        let all = self.participants.iter().copied().chain([id.node]);
        all.filter(|node| *node != me).collect()
    }
}

impl<const PHASES: u8> AtomicCommit<PHASES> {
    /// Goes on with all transactions of which nothing was heard for too long.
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

    /// When [`Self::wonder`] has something to do.
    pub(crate) fn wonders_next(&self) -> Option<Time> {
        let taken = self.taken.values().filter(|taken| taken.has_voted());
        taken.map(|taken| taken.doubt.next).min()
    }

    /// For how long the oldest transaction that is in doubt here has been so.
    pub(crate) fn longest_doubt_us(&self) -> u64 {
        let voted = self.taken.values().filter(|taken| taken.has_voted());
        let lasting = voted.map(|taken| self.now.micros_since(taken.since));
        lasting.max().unwrap_or(0)
    }

    /// Asks the coordinator, or everybody if that did not help.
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

    /// Decides with those who have answered, where everybody was asked and had the time to. Returns whether that could be done.
    fn conclude(&mut self, id: TxnId) -> bool {
        let rejoins_too_soon = self.is(Mutant::RejoinsTooSoon);
        let next = self.now.plus_micros(2 * self.options.silence_us);
        let Some(taken) = self.taken.get_mut(&id) else {
            return false;
        };
        let others = taken.others(id, self.id);
        let told = &taken.doubt.told;
        // Who was down does not know what the others did meanwhile. If all are there, one of them would.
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

    /// Where this node stands with a transaction. If it has not voted, it aborts: others may rely on that from now on, so it is written down.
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
            // Presumed abort: a coordinator without a record of a commit has made none. In 3PC others may have, after its death.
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
