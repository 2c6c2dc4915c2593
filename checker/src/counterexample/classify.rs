//! Classifying a minimized counterexample, and explaining it in a sentence.

use super::{AnomalyClass, Explainer, Shown, repeated};
use crate::history::{Action, History, Outcome, Value};
use crate::lower::{Effect, KeyOp, KeyOps, NIL};

/// A larger counterexample is not searched for a pair of operations that explains it.
const MAX_EXPLAINED_OPS: usize = 64;

type Finding = (AnomalyClass, String);

/// A minimized counterexample with its context.
pub(super) struct Case<'a> {
    explainer: Explainer<'a>,
    /// All ops of the key.
    all_ops: &'a KeyOps,
    /// The counterexample.
    part: &'a KeyOps,
    culprit: KeyOp,
}

impl<'a> Case<'a> {
    /// `culprit` is a position in `part`.
    pub(super) fn new(history: &'a History, all_ops: &'a KeyOps, part: &'a KeyOps, culprit: usize) -> Self {
        Self {
            explainer: Explainer { history },
            all_ops,
            part,
            culprit: part.ops[culprit],
        }
    }

    /// The first known pattern that matches.
    pub(super) fn classify(&self) -> Finding {
        let simple = self
            .impossible()
            .or_else(|| self.unwritten())
            .or_else(|| self.future());
        let explanation = simple.or_else(|| {
            if self.part.ops.len() > MAX_EXPLAINED_OPS {
                return None;
            }
            let pair = self
                .false_mismatch()
                .or_else(|| self.double_cas())
                .or_else(|| self.stale())
                .or_else(|| self.non_monotonic());
            pair.or_else(|| self.conflicting())
                .or_else(|| repeated::classify(self.explainer, &self.part.ops, &self.culprit))
        });
        explanation.unwrap_or_else(|| self.no_linearization())
    }

    fn ops(&self) -> impl Iterator<Item = &KeyOp> {
        self.part.ops.iter()
    }

    fn writers(&self, value: u32) -> impl Iterator<Item = &KeyOp> {
        self.ops().filter(move |op| op.effect.writes() == Some(value))
    }

    fn observers(&self, value: u32) -> impl Iterator<Item = &KeyOp> {
        self.ops()
            .filter(move |op| op.effect.observes() == Some(value) && op.op != self.culprit.op)
    }

    fn is_unique(&self, value: u32) -> bool {
        value == NIL || self.writers(value).count() == 1
    }

    /// A cas that failed although it found the expected value, or although the register must have held it.
    fn impossible(&self) -> Option<Finding> {
        let explain = |op: &KeyOp, why: &str| {
            let op = self.explainer.op(op.op);
            let Action::Cas { from, .. } = op.action else {
                return None;
            };
            let reason = format!(
                "process {}'s {} reported a mismatch, though {why} {from}",
                op.process, op.action
            );
            Some((AnomalyClass::ImpossibleCasFailure, reason))
        };
        if let Some(op) = self.ops().find(|op| op.effect == Effect::Never) {
            return explain(op, "it found its expected value,");
        }
        match self.culprit.effect {
            Effect::NotHeld(_) => explain(
                &self.culprit,
                "throughout the op the register must have held its expected value,",
            ),
            _ => None,
        }
    }

    /// A cas that reported a mismatch between two operations that show its expected value, which was written once.
    fn false_mismatch(&self) -> Option<Finding> {
        self.ops().find_map(|cas| {
            let Effect::NotHeld(value) = cas.effect else { return None };
            let shows = |op: &&KeyOp| self.is_unique(value) && op.effect.writes().or(op.effect.observes()) == Some(value);
            let before = self.ops().filter(shows).find(|op| op.end < cas.start)?;
            let after = self.ops().find(|op| op.effect.observes() == Some(value) && op.start > cas.end && !op.is_optional())?;
            let reason = format!(
                "{}, though the register held its expected value throughout: {} had returned before it began, and {} began \
                 after it had returned",
                self.explainer.sentence(cas.op),
                self.explainer.noun(before.op),
                self.explainer.noun(after.op),
            );
            Some((AnomalyClass::ImpossibleCasFailure, reason))
        })
    }

    /// Whether an operation of the counterexample must have taken effect: it completed, or nothing else writes its
    /// value in time.
    fn took_effect(&self, op: &KeyOp) -> bool {
        let replaces = |other: &KeyOp| {
            other.op != op.op
                && other.start <= self.culprit.end
                && other.effect.writes().is_some()
                && self.written(other) == self.written(op)
        };
        !op.is_optional() || !self.all_ops.ops.iter().any(replaces)
    }

    /// A value without any write.
    fn unwritten(&self) -> Option<Finding> {
        let observed = |op: &KeyOp| op.effect.observes().filter(|v| *v != NIL);
        let op = self.ops().find(|op| {
            observed(op).is_some_and(|v| self.writers(v).next().is_none()) && self.took_effect(op)
        })?;
        let value = self.explainer.seen(op.op).flatten()?;
        // A write that began later explains nothing.
        let by_then_ns = self.explainer.op(op.op).completed_ns.unwrap_or(u64::MAX);
        let mut begun = (self.explainer.history.ops.iter()).filter(|other| other.invoked_ns <= by_then_ns);
        let failed = begun.find(|other| {
            let writes = match other.action {
                Action::Write { value } | Action::Cas { to: value, .. } => Some(value),
                Action::Read => None,
            };
            other.key == self.all_ops.key && other.outcome == Outcome::Fail && writes == Some(value)
        });
        // Shrinking omits operations that began after the culprit completed.
        let writes_it =
            |other: &&KeyOp| other.effect.writes().is_some() && self.written(other) == Some(value);
        if let (None, Some(write)) = (failed, self.all_ops.ops.iter().find(writes_it)) {
            return self.before_write(op, write);
        }
        let what = match op.is_optional() {
            true => format!(
                "{}, which requires {}",
                self.explainer.sentence(self.culprit.op),
                self.explainer.noun(op.op)
            ),
            false => self.explainer.sentence(op.op),
        };
        Some(match failed {
            Some(failed) => {
                let reason = format!(
                    "{what}, but process {}'s {} failed",
                    failed.process, failed.action
                );
                (AnomalyClass::AbortedRead, reason)
            }
            None => (
                AnomalyClass::PhantomValue,
                format!("{what}, but {value} was never written"),
            ),
        })
    }

    /// A value that was seen before any write of it began.
    fn future(&self) -> Option<Finding> {
        self.ops()
            .find_map(|op| self.before_write(op, self.writers(op.effect.observes()?).next()?))
    }

    /// The finding if `op` returned before `first`, the first write of the value that it saw, began.
    fn before_write(&self, op: &KeyOp, first: &KeyOp) -> Option<Finding> {
        (op.end < first.start).then(|| {
            let (what, write) = (self.explainer.sentence(op.op), self.explainer.noun(first.op));
            let (gap, short) = (self.explainer.gap(op.op, first.op), self.explainer.short(op.op));
            let reason = format!("{what}, but {write} was invoked only {gap} after {short} had returned");
            (AnomalyClass::FutureRead, reason)
        })
    }

    fn double_cas(&self) -> Option<Finding> {
        let happened = |op: &&KeyOp| {
            // A value with several writers may have come from another one.
            let seen = |v| self.is_unique(v) && self.ops().any(|o| o.effect.observes() == Some(v));
            !op.is_optional() || op.effect.writes().is_some_and(|v| v != NIL && seen(v))
        };
        let cas: Vec<(&KeyOp, u32)> = self
            .ops()
            .filter(happened)
            .filter_map(|op| match op.effect {
                Effect::Cas { from, .. } => Some((op, from)),
                _ => None,
            })
            .collect();
        for (i, (first, from)) in cas.iter().enumerate() {
            let Some((second, _)) = cas[i + 1..].iter().find(|(_, f)| f == from) else {
                continue;
            };
            if self.is_unique(*from) {
                let value = Shown(self.explainer.seen(first.op).flatten());
                let writes = self
                    .all_ops
                    .ops
                    .iter()
                    .filter(|op| self.written(op) == self.explainer.seen(first.op).flatten());
                let once = match writes.count() {
                    0 | 1 => "written only once",
                    // The others were overwritten before.
                    _ => "not written again in between",
                };
                let reason = format!(
                    "process {}'s {} and process {}'s {} both succeeded, though {value} was {once}",
                    self.explainer.op(first.op).process,
                    self.explainer.noun(first.op),
                    self.explainer.op(second.op).process,
                    self.explainer.noun(second.op),
                );
                return Some((AnomalyClass::DoubleCas, reason));
            }
        }
        None
    }

    /// The culprit saw a value after a newer one had been written.
    fn stale(&self) -> Option<Finding> {
        let value = self.culprit.effect.observes()?;
        let newer = |op: &&KeyOp| op.effect.writes().is_some_and(|v| v != value);
        let overwrite = self
            .ops()
            .filter(newer)
            .filter(|op| op.end < self.culprit.start && self.is_after(op, value))
            .min_by_key(|op| op.end)?;
        let (what, write) = (
            self.explainer.sentence(self.culprit.op),
            self.explainer.noun(overwrite.op),
        );
        let gap = self.explainer.gap(overwrite.op, self.culprit.op);
        let short = self.explainer.short(self.culprit.op);
        let seen = self.explainer.seen(self.culprit.op).flatten();
        let stale = match seen {
            Some(Value(seen)) => format!(
                "{what}, but {seen} was overwritten by {write}, which returned {gap} before {short} began"
            ),
            None => format!("{what}, but {write} had returned {gap} before {short} began"),
        };
        Some((AnomalyClass::StaleRead, stale))
    }

    fn written(&self, op: &KeyOp) -> Option<Value> {
        match self.explainer.op(op.op).action {
            Action::Write { value } | Action::Cas { to: value, .. } => Some(value),
            Action::Read => None,
        }
    }

    /// Whether every write of `value` certainly precedes the value of `op`: it completed before `op` began, or its
    /// value was seen by then, or `op` is the cas that replaced it.
    fn is_after(&self, op: &KeyOp, value: u32) -> bool {
        let replaced = op.effect.writes().is_some() && op.effect.observes() == Some(value);
        let seen = || self.observers(value).any(|o| o.end < op.start);
        let descends = || op.effect.writes().is_some_and(|v| self.descends(v, value));
        value == NIL
            || self.writers(value).all(|w| w.end < op.start)
            || (self.is_unique(value) && (replaced || seen() || descends()))
    }

    /// Whether a chain of cas operations leads from `ancestor` to `value`, with one write for each value.
    fn descends(&self, mut value: u32, ancestor: u32) -> bool {
        for _ in 0..self.part.ops.len() {
            if !self.is_unique(value) || value == NIL {
                return false;
            }
            match self.writers(value).next().and_then(|w| w.effect.observes()) {
                Some(from) if from == ancestor => return true,
                Some(from) => value = from,
                None => return false,
            }
        }
        false
    }

    /// The culprit saw a value after another operation had seen a newer one.
    fn non_monotonic(&self) -> Option<Finding> {
        let value = self.culprit.effect.observes().filter(|v| self.is_unique(*v))?;
        for before in self.ops().filter(|op| op.end < self.culprit.start) {
            let Some(newer) = before
                .effect
                .observes()
                .filter(|v| *v != value && self.is_unique(*v))
            else {
                continue;
            };
            let touches =
                |op: &&KeyOp| op.effect.writes() == Some(newer) || op.effect.observes() == Some(newer);
            if !self.ops().filter(touches).any(|op| self.is_after(op, value)) {
                continue;
            }
            let first = self.explainer.sentence(before.op);
            let (old, new) = (
                Shown(self.explainer.seen(self.culprit.op)?),
                Shown(self.explainer.seen(before.op)?),
            );
            // An update without an outcome may have been rolled back, and the earlier operation should then not have seen it.
            let is_open = self
                .writers(newer)
                .all(|it| self.explainer.op(it.op).outcome == Outcome::Info);
            let doubt = if is_open {
                "; its write has no outcome, so either response may be wrong"
            } else {
                ""
            };
            let reason = format!(
                "{}, {} after {first}, though {new} is newer than {old}{doubt}",
                self.explainer.sentence(self.culprit.op),
                self.explainer.gap(before.op, self.culprit.op),
            );
            return Some((self.explainer.regression(before.op, self.culprit.op), reason));
        }
        None
    }

    /// Two values that each precede the other.
    fn conflicting(&self) -> Option<Finding> {
        if !self
            .ops()
            .filter_map(|op| op.effect.writes())
            .all(|v| self.is_unique(v))
        {
            return None;
        }
        let block = |op: &KeyOp| op.effect.observes().or(op.effect.writes()).map(|v| self.root(v));
        let precedes = |a: &KeyOp, b: &KeyOp| a.end < b.start;
        for (a, b) in self
            .pairs()
            .filter(|(a, b)| precedes(a, b) && block(a).zip(block(b)).is_some_and(|(a, b)| a != b))
        {
            let back = self
                .pairs()
                .find(|(c, d)| precedes(c, d) && block(c) == block(b) && block(d) == block(a));
            let Some((c, d)) = back else { continue };
            let noun = |op: &KeyOp| self.explainer.noun(op.op);
            let reason = format!(
                "{} returned {} before {} began, and {} returned {} before {} began: so the values of {} and {} \
                 would each have to come before the other",
                noun(a),
                self.explainer.gap(a.op, b.op),
                noun(b),
                noun(c),
                self.explainer.gap(c.op, d.op),
                noun(d),
                noun(a),
                noun(b),
            );
            return Some((AnomalyClass::ConflictingOrder, reason));
        }
        None
    }

    fn pairs(&self) -> impl Iterator<Item = (&KeyOp, &KeyOp)> {
        self.ops().flat_map(|a| self.ops().map(move |b| (a, b)))
    }

    /// The first value of the chain of cas operations that leads to `value`.
    fn root(&self, mut value: u32) -> u32 {
        for _ in 0..self.part.ops.len() {
            match self.writers(value).next().and_then(|w| w.effect.observes()) {
                Some(from) => value = from,
                None => break,
            }
        }
        value
    }

    fn no_linearization(&self) -> Finding {
        let reason = format!(
            "{}, which no order of the {} ops shown explains",
            self.explainer.sentence(self.culprit.op),
            self.part.ops.len(),
        );
        (AnomalyClass::NoLinearization, reason)
    }
}
