//! Chooses the culprit of a counterexample by the versions and terms that its operations report.
//!
//! Values alone often allow two readings: an old value was read late, or a new one was rolled back. The search marks the operation
//! that completed last, which may be the correct read of the real leader.

use super::{AnomalyClass, Counterexample, Explainer};
use crate::history::{History, Op, Outcome, VersionScope};
use crate::write_index::{WriteIndex, shown, written};

impl Counterexample {
    /// Marks the operation that is behind one that completed before it began, unless the culprit already is. `of` is the original
    /// history. A write is marked only `with_writes`.
    pub fn blame_outdated(&mut self, of: &History, versions: VersionScope, with_writes: bool) {
        // Every pair is compared, and a counterexample of this size was not shrunk.
        const OPS_MAX: usize = 256;
        if self.ops.len() > OPS_MAX {
            return;
        }
        let history = self.history(of);
        let index = WriteIndex::in_scope(&history, versions);
        let outdated = |at: u32| {
            let op = index.op(at);
            let earlier = (0..).zip(&history.ops);
            let mut earlier = earlier.filter(|(_, it)| it.key == op.key && it.end_ns() < op.invoked_ns);
            earlier.find_map(|(other, it)| Some((at, other, lag(&index, op, it)?)))
        };
        let mut all = Vec::from_iter((0..history.ops.len() as u32).filter_map(outdated));
        if all
            .iter()
            .any(|(at, ..)| self.ops[*at as usize].index == self.culprit)
        {
            return;
        }
        all.retain(|(at, ..)| with_writes || written(index.op(*at)).is_none());
        let Some((at, earlier, (unit, [own, newer]))) =
            all.into_iter().min_by_key(|(at, ..)| index.op(*at).end_ns())
        else {
            return;
        };
        let explainer = Explainer { history: &history };
        self.reason = format!(
            "{} {unit} {own}, but {} {unit} {newer} had returned {} before {} began",
            explainer.sentence(at),
            explainer.noun(earlier),
            explainer.gap(earlier, at),
            explainer.short(at),
        );
        self.class = match (written(index.op(at)), written(index.op(earlier))) {
            (Some(_), _) => AnomalyClass::WriteOrderInversion,
            (None, Some(_)) => AnomalyClass::StaleRead,
            (None, None) => explainer.regression(earlier, at),
        };
        self.culprit = self.ops[at as usize].index;
        // These orders end at the former culprit.
        self.dead.clear();
    }
}

/// The versions or terms of `op` and an `earlier` operation, if they show that `op` is behind it.
fn lag(index: &WriteIndex<'_>, op: &Op, earlier: &Op) -> Option<(&'static str, [u64; 2])> {
    if op.outcome == Outcome::Info || shown(op)? == shown(earlier)? {
        return None;
    }
    // A system without versions reports 0, and the version of nil adds nothing to its value.
    let version = |op| index.version(op).filter(|version| *version > 0);
    let (unit, own, newer) = match version(op).zip(version(earlier)) {
        Some((own, newer)) => ("with version", own, newer),
        // A read in a later term may return a value of any age.
        None => ("in term", op.term?, written(earlier).and(earlier.term)?),
    };
    (own < newer).then_some((unit, [own, newer]))
}
