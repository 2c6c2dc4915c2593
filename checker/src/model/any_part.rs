//! A part of a history under any built-in model. The interface has no type parameters, so that the code that checks
//! parts and combines their results is compiled once.

use super::check::{Decided, decide};
use super::lower::{BadCall, Named, Part};
use super::search::{Found, by_search};
use super::subject::{Subject, Typed};
use super::why::Case;
use super::{Flaw, Shortcut, certify, validate};
use crate::budget::{Budget, Spent};
use crate::call::{Calls, Datum};
use crate::certificate::{Counted, Refusal};

/// Splits a history into the parts of one model.
pub(super) type Lower = fn(&Calls) -> Result<Vec<Box<dyn AnyPart>>, BadCall>;

/// The [`Lower`] of the model `M`.
pub(super) fn lower<M: Named<Op: Sync> + 'static>(calls: &Calls) -> Result<Vec<Box<dyn AnyPart>>, BadCall> {
    let boxed = |part| Box::new(part) as Box<dyn AnyPart>;
    Ok(M::parts(calls)?.into_iter().map(boxed).collect())
}

/// A [`Part`]. Ops are given by their positions in it, and states in words.
pub(super) trait AnyPart: Sync {
    /// The object, where there are several.
    fn label(&self) -> Option<String>;
    /// Where each op is among the calls.
    fn calls(&self) -> &[u32];
    /// The ops with their model.
    fn subject(&self) -> Box<dyn Subject + '_>;
    /// See [`decide`].
    fn decide(&self, calls: &Calls, budget: &Budget) -> Decided<String>;
    /// A linearization, or the longest partial ones.
    fn orders(&self, calls: &Calls, budget: &Budget) -> Result<Found<String>, Spent>;
    /// See [`Named::why`].
    fn why(&self, calls: &Calls, culprit: u32, shown: &[u32]) -> Option<String>;
    /// See [`Named::beginnings`].
    fn beginnings(&self) -> Vec<Datum>;
    /// See [`validate()`].
    fn validate(&self, order: &[u32]) -> Result<(), Flaw>;
    /// Whether these calls prove that the part is not linearizable.
    fn verify_sub_history(&self, ops: &[Counted]) -> Result<(), Refusal>;
}

impl<M: Named> Part<M> {
    /// The state to which these ops lead, in words.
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

    fn subject(&self) -> Box<dyn Subject + '_> {
        Box::new(Typed::new(&self.model, &self.ops))
    }

    fn decide(&self, calls: &Calls, budget: &Budget) -> Decided<String> {
        decide(&self.model, &self.ops, budget).map(|state, order| self.state_after(calls, state, order))
    }

    fn orders(&self, calls: &Calls, budget: &Budget) -> Result<Found<String>, Spent> {
        // A shortcut gives a whole order, but no partial ones.
        if let Some(Shortcut::Linearizable(order)) = self.model.shortcut(&self.ops, budget)? {
            return Ok(Found::Linearizable(order));
        }
        let in_words = |(state, order): (_, Vec<u32>)| (self.state_after(calls, &state, &order), order);
        Ok(match by_search(&self.model, &self.ops, budget, true)? {
            Found::Linearizable(order) => Found::Linearizable(order),
            Found::Refuted(evidence) => Found::Refuted(evidence),
            Found::Stuck { culprit, longest, .. } => Found::Stuck {
                culprit,
                dead: Vec::new(),
                longest: longest.into_iter().map(in_words).collect(),
            },
        })
    }

    fn why(&self, calls: &Calls, culprit: u32, shown: &[u32]) -> Option<String> {
        self.model.why(&Case {
            calls,
            ops: &self.ops,
            positions: &self.calls,
            culprit,
            shown,
        })
    }

    fn beginnings(&self) -> Vec<Datum> {
        self.model.beginnings(&self.ops)
    }

    fn validate(&self, order: &[u32]) -> Result<(), Flaw> {
        validate(&self.model, &self.ops, order)
    }

    fn verify_sub_history(&self, ops: &[Counted]) -> Result<(), Refusal> {
        certify::verify_part(self, ops)
    }
}
