//! A history with its model, as the search for a counterexample sees it. The interface has no type parameters, so that
//! `culprit` and `shrink` are compiled once instead of once per model.

use rustc_hash::FxHashMap;

use super::search::holds_by_search;
use super::{Model, Shortcut, TimedOp, depth_first};
use crate::budget::{Budget, Spent};

/// The return of an op: its time and its position. Ops that return later, in that order, count as pending.
pub(super) type Return = (u64, u32);

/// Ops, identified by their positions, and the model that they are checked against.
pub(super) trait Subject {
    /// The number of ops.
    fn count(&self) -> u32;
    /// When an op was invoked.
    fn start_ns(&self, at: u32) -> u64;
    /// When an op returned, if it did.
    fn end_ns(&self, at: u32) -> Option<u64>;
    /// See [`Model::is_pure`].
    fn is_pure(&self, at: u32) -> bool;
    /// See [`Model::group`].
    fn group(&self, at: u32) -> Option<u32>;
    /// Whether the model implements [`Model::without`].
    fn can_forget(&self) -> bool;
    /// `None` if the ops are linearizable. Otherwise the evidence of a [`Shortcut`], which may be empty.
    fn refute(&self, budget: &Budget) -> Result<Option<Vec<u32>>, Spent>;
    /// Whether the ops are linearizable, by the independent depth-first search.
    fn second_opinion(&self, budget: &Budget) -> Result<bool, Spent>;
    /// The `kept` ops as of `last`.
    fn until(&self, kept: &[u32], last: Return) -> Box<dyn Subject + '_>;
    /// Like `until`, but also erases the effects of the other ops invoked by then, if the model allows it. `kept` is
    /// in ascending order.
    fn part(&self, kept: &[u32], last: Return) -> Box<dyn Subject + '_>;
    /// The `kept` ops that never returned, grouped by equality, each group with its [`Model::effects_max`].
    fn interchangeable(&self, kept: &[u32], last: Return) -> Vec<(Vec<u32>, usize)>;
}

/// The [`Subject`] of a model.
pub(super) struct Typed<'a, M: Model> {
    whole: &'a M,
    /// Replaces `whole` if ops were erased.
    reduced: Option<M>,
    ops: std::borrow::Cow<'a, [TimedOp<M::Op>]>,
}

impl<'a, M: Model> Typed<'a, M> {
    pub(super) fn new(model: &'a M, ops: &'a [TimedOp<M::Op>]) -> Self {
        Self {
            whole: model,
            reduced: None,
            ops: ops.into(),
        }
    }

    fn model(&self) -> &M {
        self.reduced.as_ref().unwrap_or(self.whole)
    }

    #[inline(never)]
    fn cut(&self, kept: &[u32], last: Return) -> Typed<'_, M> {
        let op = |at: &u32| {
            let mut op = self.ops[*at as usize].clone();
            op.end_ns = op.end_ns.filter(|end| (*end, *at) <= last);
            op
        };
        Typed {
            whole: self.model(),
            reduced: None,
            ops: kept.iter().map(op).collect(),
        }
    }

    #[inline(never)]
    fn reduce(&self, kept: &[u32], last: Return) -> Typed<'_, M> {
        let mut part = self.cut(kept, last);
        let is_gone = |at: &u32| self.start_ns(*at) <= last.0 && kept.binary_search(at).is_err();
        let gone = (0..self.count()).filter(is_gone);
        let mut gone = gone.map(|at| &self.ops[at as usize].op);
        if let Some((model, ops)) = self.model().without(&part.ops, &mut gone) {
            (part.reduced, part.ops) = (Some(model), ops.into());
        }
        part
    }
}

impl<M: Model> Subject for Typed<'_, M> {
    fn count(&self) -> u32 {
        self.ops.len() as u32
    }

    fn start_ns(&self, at: u32) -> u64 {
        self.ops[at as usize].start_ns
    }

    fn end_ns(&self, at: u32) -> Option<u64> {
        self.ops[at as usize].end_ns
    }

    fn is_pure(&self, at: u32) -> bool {
        self.model().is_pure(&self.ops[at as usize].op)
    }

    fn group(&self, at: u32) -> Option<u32> {
        self.model().group(&self.ops[at as usize].op)
    }

    fn can_forget(&self) -> bool {
        self.model().without(&[], &mut std::iter::empty()).is_some()
    }

    fn refute(&self, budget: &Budget) -> Result<Option<Vec<u32>>, Spent> {
        match self.model().shortcut(&self.ops, budget)? {
            Some(Shortcut::Linearizable(_)) => Ok(None),
            Some(Shortcut::NotLinearizable(evidence)) => Ok(Some(evidence)),
            None => Ok((!holds_by_search(self.model(), &self.ops, budget)?).then(Vec::new)),
        }
    }

    fn second_opinion(&self, budget: &Budget) -> Result<bool, Spent> {
        depth_first::is_linearizable(self.model(), &self.ops, budget)
    }

    fn until(&self, kept: &[u32], last: Return) -> Box<dyn Subject + '_> {
        Box::new(self.cut(kept, last))
    }

    fn part(&self, kept: &[u32], last: Return) -> Box<dyn Subject + '_> {
        Box::new(self.reduce(kept, last))
    }

    fn interchangeable(&self, kept: &[u32], last: Return) -> Vec<(Vec<u32>, usize)> {
        let part = self.reduce(kept, last);
        let mut alike: FxHashMap<&M::Op, Vec<u32>> = FxHashMap::default();
        for at in kept.iter().filter(|at| self.end_ns(**at).is_none()) {
            alike.entry(&self.ops[*at as usize].op).or_default().push(*at);
        }
        let bounded = |(op, all)| Some((all, self.model().effects_max(op, &part.ops)?));
        alike.into_iter().filter_map(bounded).collect()
    }
}
