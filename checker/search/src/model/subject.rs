//! A history with its model, from which `culprit` and `shrink` derive smaller histories.

use std::borrow::Cow;

use rustc_hash::FxHashMap;

use super::search::holds_by_search;
use super::{Model, Shortcut, TimedOp, depth_first};
use crate::budget::{Budget, LimitExceeded};

/// The return of an op: its time and its position. Ops that return later, in that order, count as pending.
pub(super) type Return = (u64, u32);

/// Ops, identified by their positions, and the model that they are checked against.
pub struct Subject<'a, M: Model> {
    full_model: &'a M,
    /// Replaces `full_model` if ops were erased.
    reduced: Option<M>,
    ops: Cow<'a, [TimedOp<M::Op>]>,
}

impl<'a, M: Model> Subject<'a, M> {
    /// The whole history.
    pub fn new(model: &'a M, ops: &'a [TimedOp<M::Op>]) -> Self {
        Self {
            full_model: model,
            reduced: None,
            ops: ops.into(),
        }
    }

    fn model(&self) -> &M {
        self.reduced.as_ref().unwrap_or(self.full_model)
    }

    pub(super) fn count(&self) -> u32 {
        self.ops.len() as u32
    }

    pub(super) fn start_ns(&self, at: u32) -> u64 {
        self.ops[at as usize].start_ns
    }

    pub(super) fn end_ns(&self, at: u32) -> Option<u64> {
        self.ops[at as usize].end_ns
    }

    pub(super) fn is_pure(&self, at: u32) -> bool {
        self.model().is_pure(&self.ops[at as usize].op)
    }

    pub(super) fn group(&self, at: u32) -> Option<u32> {
        self.model().group(&self.ops[at as usize].op)
    }

    /// Whether the model implements [`Model::without`].
    pub(super) fn can_forget(&self) -> bool {
        self.model().without(&[], &mut std::iter::empty()).is_some()
    }

    /// `None` if the ops are linearizable. Otherwise the evidence of a [`Shortcut`], which may be empty.
    ///
    /// # Errors
    /// If a limit is reached.
    pub fn refute(&self, budget: &Budget) -> Result<Option<Vec<u32>>, LimitExceeded> {
        match self.model().shortcut(&self.ops, budget)? {
            Some(Shortcut::Linearizable(_)) => Ok(None),
            Some(Shortcut::NotLinearizable(evidence)) => Ok(Some(evidence)),
            None => Ok((!holds_by_search(self.model(), &self.ops, budget)?).then(Vec::new)),
        }
    }

    /// Whether the ops are linearizable, by the independent depth-first search.
    pub(super) fn cross_check(&self, budget: &Budget) -> Result<bool, LimitExceeded> {
        depth_first::is_linearizable(self.model(), &self.ops, budget)
    }

    /// The `kept` ops as of `last`.
    pub(super) fn until(&self, kept: &[u32], last: Return) -> Subject<'_, M> {
        let op = |at: &u32| {
            let mut op = self.ops[*at as usize].clone();
            op.end_ns = op.end_ns.filter(|end| (*end, *at) <= last);
            op
        };
        Subject {
            full_model: self.model(),
            reduced: None,
            ops: kept.iter().map(op).collect(),
        }
    }

    /// Like `until`, but also erases the effects of the other ops invoked by then, if the model allows it. `kept` is
    /// in ascending order.
    pub(super) fn part(&self, kept: &[u32], last: Return) -> Subject<'_, M> {
        let mut part = self.until(kept, last);
        let is_gone = |at: &u32| self.start_ns(*at) <= last.0 && kept.binary_search(at).is_err();
        let gone = (0..self.count()).filter(is_gone);
        let mut gone = gone.map(|at| &self.ops[at as usize].op);
        if let Some((model, ops)) = self.model().without(&part.ops, &mut gone) {
            (part.reduced, part.ops) = (Some(model), ops.into());
        }
        part
    }

    /// The `kept` ops that never returned, grouped by equality, each group with its [`Model::effects_max`].
    pub(super) fn interchangeable(&self, kept: &[u32], last: Return) -> Vec<(Vec<u32>, usize)> {
        let part = self.part(kept, last);
        let mut alike: FxHashMap<&M::Op, Vec<u32>> = FxHashMap::default();
        for at in kept.iter().filter(|at| self.end_ns(**at).is_none()) {
            alike.entry(&self.ops[*at as usize].op).or_default().push(*at);
        }
        let bounded = |(op, all)| Some((all, self.model().effects_max(op, &part.ops)?));
        alike.into_iter().filter_map(bounded).collect()
    }
}
