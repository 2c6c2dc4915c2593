//! What became of the writes that operations missed, in a register history with unique values.
//!
//! An operation *misses* a write if it begins after that has taken effect, and finds an older value. This shows only that one
//! node lacked the write at that time: a stale read and a lost write have the same counterexample. The rest of the history may
//! have a witness that the write was [lost](LostWrites), or that it [survived](Survivors). Otherwise, neither is said.

mod final_reads;
mod survivors;
#[cfg(test)]
mod tests;
mod updates;
mod witnesses;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

pub use self::survivors::{Survivor, Survivors};
use self::updates::{Updates, found as found_value};
use self::witnesses::Witness;
use crate::counterexample::{AnomalyClass, Counterexample, EvidenceOp, Weakening};
use crate::history::{Action, History, Op, OpIndex, Outcome, VersionScope};
use crate::write_index::written;

/// When the faults of a run could affect its nodes.
#[derive(Clone, Debug, Default)]
pub struct FaultTimes {
    /// When the last fault ended.
    pub healed_ns: u64,
    /// The periods in which nodes may have restarted.
    pub restarts: Arc<[Restart]>,
}

/// A period in which nodes may have restarted.
#[derive(Clone, Debug)]
pub struct Restart {
    /// Their names, or `None` if they are unknown.
    pub nodes: Option<Vec<String>>,
    /// The period.
    pub period_ns: Range<u64>,
}

/// What is known about the run of a history.
#[derive(Clone, Debug)]
pub struct Circumstances {
    /// The scope of its versions.
    pub versions: VersionScope,
    /// Whether each read mode claims linearizability.
    pub is_linearizable: Vec<bool>,
    /// When its load ended. The later reads are its final reads.
    pub load_end_ns: Option<u64>,
    /// When it read its keys again, after a wait for missed writes to reappear. Those reads replace the earlier final reads.
    pub reading_again_ns: Option<u64>,
    /// Its faults.
    pub faults: FaultTimes,
}

impl Circumstances {
    fn is_final(&self, op: &Op) -> bool {
        self.reading_again_ns
            .or(self.load_end_ns)
            .is_some_and(|end_ns| op.invoked_ns > end_ns)
    }

    fn claims_linearizability(&self, op: &Op) -> bool {
        op.read_mode
            .is_some_and(|mode| self.is_linearizable.get(usize::from(mode.0)) == Some(&true))
    }
}

/// The writes without which the system has provably continued. `witnesses.rs` has the proofs.
pub struct LostWrites<'a> {
    updates: Updates<'a>,
    /// By the position of the write.
    losses: BTreeMap<u32, Witness>,
}

impl<'a> LostWrites<'a> {
    /// Finds them.
    #[must_use]
    pub fn find(history: &'a History, run: &Circumstances) -> Self {
        let updates = Updates::new(history, run.versions);
        let losses = witnesses::find(&updates, run);
        Self { updates, losses }
    }

    fn acknowledged(&self) -> impl Iterator<Item = (u32, &Witness)> {
        let losses = self.losses.iter().map(|(write, witness)| (*write, witness));
        losses.filter(|(write, _)| self.updates.op(*write).outcome == Outcome::Ok)
    }

    /// How many of them were acknowledged. Others may have been lost without a witness.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.acknowledged().count() as u64
    }

    /// The acknowledged write that was lost first, with its witness.
    #[must_use]
    pub fn counterexample(&self) -> Option<Counterexample> {
        let (write, witness) = self.acknowledged().next()?;
        let (updates, lost) = (&self.updates, self.updates.op(write));
        let lead = match self.count() {
            1 => "at least 1 acknowledged write was lost, namely".to_owned(),
            count => format!("at least {count} acknowledged writes were lost, such as"),
        };
        let older = updates.source(updates.op(witness.by));
        let mut ops = Vec::from_iter(
            witness
                .others
                .iter()
                .copied()
                .chain(older)
                .chain([write, witness.by]),
        );
        ops.sort_unstable();
        ops.dedup();
        let evidence = |at: u32| {
            let (mut op, mut weakened) = (updates.op(at).clone(), None);
            // The write of its expected value is not shown.
            if let Action::Cas { to: value, .. } = op.action
                && updates.source(&op).is_none_or(|source| !ops.contains(&source))
            {
                (op.action, weakened) = (Action::Write { value }, Some(Weakening::AsWrite));
            }
            EvidenceOp {
                index: updates.history.index_of(at as usize),
                op,
                weakened,
            }
        };
        Some(Counterexample {
            class: AnomalyClass::LostWrite,
            key: lost.key,
            culprit: updates.history.index_of(witness.by as usize),
            reason: format!(
                "{lead} {} on key {}: {}",
                lost.action,
                lost.key,
                witness.describe(updates, write)
            ),
            ops: ops.iter().copied().map(evidence).collect(),
            minimal: false,
            verified_by: Vec::new(),
            proof: None,
            dead: Vec::new(),
        })
    }

    /// Reclassifies a counterexample from a part of the history, if a write that it misses was lost. If that write was never
    /// acknowledged, it could be rolled back, and the wrong operation is the one that exposed it.
    pub fn classify(&self, found: &mut Counterexample) {
        match self.missed_by(found).filter(|_| found.class.may_miss_writes()) {
            Some(write) if write.outcome == Outcome::Ok => {
                found.reason = format!("{} was lost: {}", write.action, found.reason);
                found.class = AnomalyClass::LostWrite;
            }
            Some(write) => {
                let exposes = |it: &&EvidenceOp| found_value(&it.op) == Some(written(write));
                found.culprit = found
                    .ops
                    .iter()
                    .find(exposes)
                    .map_or(found.culprit, |it| it.index);
                let what = "was never acknowledged, but its value was read and then vanished";
                found.reason = format!("{} {what}: {}", write.action, found.reason);
            }
            None => {}
        }
    }

    fn missed_by(&self, found: &Counterexample) -> Option<&'a Op> {
        let recorded = |index: OpIndex| self.updates.history.ops.get(index.0 as usize);
        let culprit = recorded(found.culprit)?;
        let lost = found
            .ops
            .iter()
            .map(|it| it.index.0)
            .filter(|at| self.losses.contains_key(at));
        let mut missed = lost.filter(|at| self.updates.misses(culprit, *at));
        missed.next().map(|at| self.updates.op(at))
    }
}
