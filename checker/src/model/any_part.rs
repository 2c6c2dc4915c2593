//! A part of a history under a built-in model, which is selected at run time.

use std::time::Duration;

use super::check::{Decided, ModelVerdict, Refuted, decide, explain};
use super::lower::{BadCall, Named, Part};
use super::search::{Found, by_search};
use super::subject::Subject;
use super::why::Case;
use super::{OrderError, Shortcut, certify, validate};
use crate::budget::{Budget, LimitExceeded};
use crate::call::{Calls, Datum};
use crate::certificate::{Counted, Refusal, response};
use crate::lower::NEVER;
use crate::necessary::{self, Access, Impossible};

/// Splits a history into the parts of one model.
pub(super) type Lower = fn(&Calls) -> Result<Vec<Box<dyn AnyPart>>, BadCall>;

/// The [`Lower`] of the model `M`.
pub(super) fn lower<M: Named<Op: Sync> + 'static>(calls: &Calls) -> Result<Vec<Box<dyn AnyPart>>, BadCall> {
    let boxed = |part| Box::new(part) as Box<dyn AnyPart>;
    Ok(M::parts(calls)?.into_iter().map(boxed).collect())
}

/// A [`Part`]. Operations are given by their positions in it, and states as text.
pub(super) trait AnyPart: Sync {
    /// The object, where there are several.
    fn label(&self) -> Option<String>;
    /// The call index of each operation.
    fn calls(&self) -> &[u32];
    /// See [`Subject::refute`].
    fn refute(&self, budget: &Budget) -> Result<Option<Vec<u32>>, LimitExceeded>;
    /// See [`explain`].
    fn explain(&self, refuted: Refuted<String>, budget: &Budget, limit: Duration) -> ModelVerdict<String>;
    /// See [`decide`].
    fn decide(&self, calls: &Calls, budget: &Budget) -> Decided<String>;
    /// The interval of each op.
    fn intervals(&self) -> Vec<(u64, u64)>;

    /// See [`Named::accesses`].
    fn accesses(&self, op: u32, each: &mut dyn FnMut(Access));

    /// Whether the model decides the part without a search.
    fn has_shortcut(&self, budget: &Budget) -> bool;

    /// A linearization, or the longest partial ones.
    fn orders(&self, calls: &Calls, budget: &Budget) -> Result<Found<String>, LimitExceeded>;
    /// See [`Named::why`].
    fn why(&self, calls: &Calls, culprit: u32, shown: &[u32]) -> Option<String>;
    /// See [`Named::beginnings`].
    fn beginnings(&self) -> Vec<Datum>;
    /// See [`validate()`].
    fn validate(&self, order: &[u32]) -> Result<(), OrderError>;
    /// Whether these calls prove that the part is not linearizable.
    fn verify_sub_history(&self, ops: &[Counted]) -> Result<(), Refusal>;
}

/// The search decides a part of at most this many ops at once, and finds the first op that cannot be explained.
const SEARCHED_OPS_MAX: usize = 24;

impl dyn AnyPart {
    /// An op that violates a [necessary condition](necessary).
    pub(super) fn impossible(&self) -> Option<Impossible> {
        necessary::check(&self.intervals(), &|op, each| self.accesses(op, each))
    }

    /// Whether the validator confirms that an operation is impossible.
    pub(super) fn is_impossible(&self, op: u32) -> bool {
        response::is_impossible(&self.intervals(), &|op, each| self.accesses(op, each), op)
    }

    /// The same as `impossible`, for a part that would otherwise need a long search.
    pub(super) fn refuted_early(&self, budget: &Budget) -> Option<Impossible> {
        let found = (self.calls().len() > SEARCHED_OPS_MAX).then(|| self.impossible())??;
        (!self.has_shortcut(budget)).then_some(found)
    }
}

impl<M: Named> Part<M> {
    /// Describes the state that these operations lead to.
    fn state_after(&self, calls: &Calls, state: &M::State, order: &[u32]) -> String {
        let op = |at: &u32| {
            let call = self.calls[*at as usize] as usize;
            (&self.ops[*at as usize].op, &calls.calls[call])
        };
        self.model.show_after(state, &mut order.iter().map(op))
    }
}

impl<M: Named<Op: Sync>> AnyPart for Part<M> {
    fn label(&self) -> Option<String> {
        self.label.clone()
    }

    fn calls(&self) -> &[u32] {
        &self.calls
    }

    fn refute(&self, budget: &Budget) -> Result<Option<Vec<u32>>, LimitExceeded> {
        Subject::new(&self.model, &self.ops).refute(budget)
    }

    fn explain(&self, refuted: Refuted<String>, budget: &Budget, limit: Duration) -> ModelVerdict<String> {
        explain(&Subject::new(&self.model, &self.ops), refuted, budget, limit)
    }

    fn decide(&self, calls: &Calls, budget: &Budget) -> Decided<String> {
        decide(&self.model, &self.ops, budget).map(|state, order| self.state_after(calls, state, order))
    }

    fn intervals(&self) -> Vec<(u64, u64)> {
        self.ops
            .iter()
            .map(|op| (op.start_ns, op.end_ns.unwrap_or(NEVER)))
            .collect()
    }

    fn accesses(&self, op: u32, each: &mut dyn FnMut(Access)) {
        self.model.accesses(&self.ops[op as usize].op, each);
    }

    fn has_shortcut(&self, budget: &Budget) -> bool {
        // The shortcut of counters is slow to give up.
        !self.model.commutes() && matches!(self.model.shortcut(&self.ops, budget), Ok(Some(_)))
    }

    fn orders(&self, calls: &Calls, budget: &Budget) -> Result<Found<String>, LimitExceeded> {
        // A shortcut gives a whole order, but no partial ones.
        if let Some(Shortcut::Linearizable(order)) = self.model.shortcut(&self.ops, budget)? {
            return Ok(Found::Linearizable(order));
        }
        let describe_state = |(state, order): (_, Vec<u32>)| (self.state_after(calls, &state, &order), order);
        Ok(match by_search(&self.model, &self.ops, budget, true)? {
            Found::Linearizable(order) => Found::Linearizable(order),
            Found::Refuted(evidence) => Found::Refuted(evidence),
            Found::Stuck { culprit, longest, .. } => Found::Stuck {
                culprit,
                dead: Vec::new(),
                longest: longest.into_iter().map(describe_state).collect(),
            },
        })
    }

    fn why(&self, calls: &Calls, culprit: u32, shown: &[u32]) -> Option<String> {
        let mut shown = shown.to_vec();
        shown.sort_unstable();
        self.model.why(&Case {
            calls,
            ops: &self.ops,
            positions: &self.calls,
            culprit,
            shown: &shown,
        })
    }

    fn beginnings(&self) -> Vec<Datum> {
        self.model.beginnings(&self.ops)
    }

    fn validate(&self, order: &[u32]) -> Result<(), OrderError> {
        validate(&self.model, &self.ops, order)
    }

    fn verify_sub_history(&self, ops: &[Counted]) -> Result<(), Refusal> {
        certify::verify_part(self, ops)
    }
}
