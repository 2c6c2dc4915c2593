//! Applying what is committed, out of order where nothing speaks against it, and snapshots of it.
//!
//! An entry may overtake another that is missing, or not committed, if the two do not conflict. What a missing one concerns
//! is known from the look-behind buffer of a later one. Nothing overtakes entries of the merged log with which a term began.
//!
//! A snapshot stands for all up to its index, and nothing more. So when one is due, nothing is applied beyond what already is
//! until all before it has come: a checkpoint, in the words of PolarFS.

use std::collections::BTreeSet;

use splitbrain_consensus::{Effect, Version};

use crate::message::{Index, Needed, Payload};
use crate::{Footprint, Mutant, ParallelRaft};

/// How far the state machine has come.
#[derive(Debug, Default)]
pub(crate) struct Applier {
    /// All entries up to here are applied.
    pub(crate) applied: Index,
    /// The later ones that are.
    pub(crate) beyond: BTreeSet<Index>,
    /// Reads of local state wait until all up to here is applied: the last entry that this life found on the disk. So the
    /// node cannot have been further in an earlier life, and a client never sees it go back.
    pub(crate) floor: Index,
    /// Nothing is applied after this entry until a snapshot is taken there.
    checkpoint: Option<Index>,
    pub(crate) snapshot_requested: bool,
}

impl Applier {
    /// Whether what is needed to read a key is applied.
    pub(crate) fn has_needed(&self, needed: Needed) -> bool {
        match needed {
            Needed::Entry(index) => index <= self.applied || self.beyond.contains(&index),
            Needed::All(index) => index <= self.applied,
        }
    }

    fn note(&mut self, index: Index) {
        self.beyond.insert(index);
        self.close_up();
    }

    pub(crate) fn close_up(&mut self) {
        while self.beyond.remove(&self.applied.next()) {
            self.applied = self.applied.next();
        }
    }
}

/// The entries that wait, with what they concern: whatever conflicts waits behind them.
#[derive(Debug, Default)]
struct Waiting<'a>(Vec<(Index, &'a Footprint)>);

impl Waiting<'_> {
    /// Whether the entry may overtake all that wait, where a look-behind buffer covers so many entries before it.
    fn may_be_overtaken_by(&self, index: Index, footprint: &Footprint, covered: u64) -> bool {
        let is_covered = |behind: &Index| index.0 - behind.0 <= covered;
        self.0
            .iter()
            .all(|(behind, other)| !is_covered(behind) || !other.conflicts(footprint))
    }
}

impl ParallelRaft {
    /// Applies all that may be, and serves the reads that waited for it.
    pub(crate) fn apply_committed(&mut self) {
        loop {
            let ready = self.ready_to_apply();
            for index in &ready {
                self.apply(*index);
            }
            let took_snapshot = self.snapshot_if_due();
            if ready.is_empty() && !took_snapshot {
                break;
            }
        }
        self.followed.forerunners = self.followed.forerunners.split_off(&self.applier.applied.next());
        self.serve_applied_reads();
    }

    /// The entries that may be applied now, each after those before it.
    fn ready_to_apply(&self) -> Vec<Index> {
        let (mut ready, mut waiting) = (Vec::new(), Waiting::default());
        let span = self.options.look_behind_entries;
        let covered = span - u64::from(self.is(Mutant::LookBehindTooShort));
        let last = self.log.last_committed();
        let last = self
            .applier
            .checkpoint
            .map_or(last, |checkpoint| last.min(checkpoint));
        for index in (self.applier.applied.next().0..=last.0).map(Index) {
            if self.applier.beyond.contains(&index) {
                continue;
            }
            // What is further behind than a buffer reaches may concern anything.
            if waiting
                .0
                .first()
                .is_some_and(|(first, _)| index.0 - first.0 > span)
            {
                break;
            }
            let held = self.log.get(index);
            let may_overtake = |footprint| {
                self.is(Mutant::ConflictOvertaken) || waiting.may_be_overtaken_by(index, footprint, covered)
            };
            let is_ready = held.is_some_and(|held| {
                held.committed && self.out.is_persisted(held.position) && may_overtake(&held.footprint)
            });
            if is_ready {
                ready.push(index);
                continue;
            }
            let known = held.map(|held| &held.footprint);
            match known.or_else(|| self.followed.forerunners.get(&index)) {
                Some(footprint) if index > self.followed.began.last => waiting.0.push((index, footprint)),
                _ => break,
            }
        }
        ready
    }

    fn apply(&mut self, index: Index) {
        let Some(held) = self.log.get(index) else { return };
        let payload = held.entry.payload.clone();
        self.applier.note(index);
        match payload {
            Payload::Command { id, command } => {
                let origin = self.is_mine(id).then_some(id);
                let version = Version(index.0);
                self.out.effect(Effect::Apply {
                    version,
                    origin,
                    command,
                });
            }
            Payload::Read { id, query } if self.is_mine(id) => self.out.effect(Effect::Read { id, query }),
            Payload::Read { .. } | Payload::Noop => {}
        }
    }

    /// Asks for a snapshot once enough has been applied since the last, or prepares for one. Returns whether it asked.
    fn snapshot_if_due(&mut self) -> bool {
        let applied = self.applier.applied;
        self.applier
            .checkpoint
            .take_if(|checkpoint| *checkpoint <= applied);
        let since = applied.0.saturating_sub(self.log.snapshot_index().0);
        if since < self.options.snapshot_threshold_entries || self.applier.snapshot_requested {
            return false;
        }
        if let Some(last) = self.applier.beyond.last()
            && !self.is(Mutant::SnapshotOvertaken)
        {
            self.applier.checkpoint.get_or_insert(*last);
            return false;
        }
        self.applier.snapshot_requested = true;
        let version = Version(applied.0);
        self.out.effect(Effect::TakeSnapshot { version });
        true
    }
}
