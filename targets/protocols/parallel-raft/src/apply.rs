//! Out-of-order application of committed entries, and snapshots.
//!
//! An entry may be applied ahead of a missing or uncommitted one if the two do not conflict. The look-behind buffers of
//! later entries supply the keys of a missing entry. No entry is applied ahead of an entry of the term's merged log.
//!
//! A snapshot (a checkpoint, in PolarFS) must cover exactly the entries up to its index. So when one is due, no entry
//! beyond the highest applied one is applied until the holes below it are filled.

use std::collections::BTreeSet;

use splitbrain_consensus::{Effect, Version};

use crate::message::{Index, Needed, Payload};
use crate::{Footprint, Mutant, ParallelRaft};

/// The progress of the state machine.
#[derive(Debug, Default)]
pub(crate) struct Applier {
    /// All entries up to here are applied.
    pub(crate) applied: Index,
    /// The entries after `applied` that were applied out of order.
    pub(crate) beyond: BTreeSet<Index>,
    /// Local reads are refused until all entries up to here are applied. This is the last entry recovered from disk, so
    /// no earlier incarnation applied more, and reads stay monotonic.
    pub(crate) floor: Index,
    /// The index of the pending snapshot. No later entry is applied until it is taken.
    checkpoint: Option<Index>,
    pub(crate) snapshot_requested: bool,
}

impl Applier {
    /// Whether the entries that a read depends on are applied.
    pub(crate) fn has_needed(&self, needed: Needed) -> bool {
        match needed {
            Needed::Entry(index) => index <= self.applied || self.beyond.contains(&index),
            Needed::All(index) => index <= self.applied,
        }
    }

    fn note(&mut self, index: Index) {
        self.beyond.insert(index);
        self.advance_prefix();
    }

    pub(crate) fn advance_prefix(&mut self) {
        while self.beyond.remove(&self.applied.next()) {
            self.applied = self.applied.next();
        }
    }
}

/// The entries that cannot be applied yet, with their footprints. They block later entries that conflict with them.
#[derive(Debug, Default)]
struct Blocked<'a>(Vec<(Index, &'a Footprint)>);

impl Blocked<'_> {
    /// Whether the entry conflicts with no blocked entry among the `covered` entries before it.
    fn may_be_overtaken_by(&self, index: Index, footprint: &Footprint, covered: u64) -> bool {
        let is_covered = |behind: &Index| index.0 - behind.0 <= covered;
        self.0
            .iter()
            .all(|(behind, other)| !is_covered(behind) || !other.conflicts(footprint))
    }
}

impl ParallelRaft {
    /// Applies every eligible entry, and serves the reads that were waiting for them.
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
        self.follower.look_behind = self.follower.look_behind.split_off(&self.applier.applied.next());
        self.serve_applied_reads();
    }

    /// The entries that can be applied now, in index order.
    fn ready_to_apply(&self) -> Vec<Index> {
        let (mut ready, mut waiting) = (Vec::new(), Blocked::default());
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
            // An entry beyond the reach of the look-behind buffer may conflict with anything.
            if waiting
                .0
                .first()
                .is_some_and(|(first, _)| index.0 - first.0 > span)
            {
                break;
            }
            let stored = self.log.get(index);
            let may_overtake = |footprint| {
                self.is(Mutant::ConflictOvertaken) || waiting.may_be_overtaken_by(index, footprint, covered)
            };
            let is_ready = stored.is_some_and(|stored| {
                stored.committed && self.out.is_persisted(stored.position) && may_overtake(&stored.footprint)
            });
            if is_ready {
                ready.push(index);
                continue;
            }
            let known = stored.map(|stored| &stored.footprint);
            match known.or_else(|| self.follower.look_behind.get(&index)) {
                Some(footprint) if index > self.follower.began.last => waiting.0.push((index, footprint)),
                _ => break,
            }
        }
        ready
    }

    fn apply(&mut self, index: Index) {
        let Some(stored) = self.log.get(index) else { return };
        let payload = stored.entry.payload.clone();
        self.applier.note(index);
        match payload {
            Payload::Command { id, command } => {
                let origin = self.is_local_request(id).then_some(id);
                let version = Version(index.0);
                self.out.effect(Effect::Apply {
                    version,
                    origin,
                    command,
                });
            }
            Payload::Read { id, query } if self.is_local_request(id) => {
                self.out.effect(Effect::Read { id, query });
            }
            Payload::Read { .. } | Payload::Noop => {}
        }
    }

    /// Requests a snapshot if one is due, or first waits for the holes to be filled. Returns whether it requested one.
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
