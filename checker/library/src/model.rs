//! The specification of an object, and its adapter to the search.

use std::fmt::Debug;
use std::hash::Hash;
use std::panic::{AssertUnwindSafe, catch_unwind};

use splitbrain_search::model as search;

use crate::content;

/// A single-threaded implementation of the object under test. A value of this type is its state.
///
/// The search clones, compares and hashes states, so keep them small, and use `BTreeMap` instead of `HashMap`. If a method panics,
/// so does the check.
pub trait Model: Clone + Eq + Hash + Debug + Send + Sync {
    /// A request, with its arguments.
    type Op: Eq + Hash + Debug + Sync;
    /// The result of a request.
    type Output: Eq + Hash + Debug + Sync;

    /// Performs a request, and returns the result that it must have.
    fn apply(&mut self, op: &Self::Op) -> Self::Output;

    /// Whether a request never changes the state. Declaring the reads makes the search faster.
    fn is_read(_op: &Self::Op) -> bool {
        false
    }

    /// The independent object that a request concerns, such as its key in a map. The requests of each are checked separately,
    /// beginning with the initial state, which is much faster.
    fn partition(_op: &Self::Op) -> impl Eq + Hash {}

    /// The possible states after a request has returned `output`, which is `None` if it is unknown. There are none if that result is
    /// impossible. Override this if several results or states are correct, and let [`apply`](Self::apply) choose any.
    fn step(&self, op: &Self::Op, output: Option<&Self::Output>) -> Vec<Self> {
        let mut next = self.clone();
        let expected = next.apply(op);
        Vec::from_iter(output.is_none_or(|output| *output == expected).then_some(next))
    }
}

/// A request, and its result if that is known.
pub(crate) type Call<'a, M> = (&'a <M as Model>::Op, Option<&'a <M as Model>::Output>);

/// An initial state as a model of the search.
pub(crate) struct Adapter<'a, M>(pub(crate) &'a M);

impl<'a, M: Model> search::Model for Adapter<'a, M> {
    type State = M;
    type Op = Call<'a, M>;

    fn initial(&self) -> M {
        self.0.clone()
    }

    fn step(&self, state: &M, (op, output): &Self::Op) -> Vec<M> {
        let next = state.step(op, *output);
        assert!(
            !M::is_read(op) || next.iter().all(|next| next == state),
            "{op:?} changed the state of the model; `is_read` must return false for it"
        );
        next
    }

    fn is_pure(&self, (op, _): &Self::Op) -> bool {
        M::is_read(op)
    }

    fn approaches(&self, state: &M, (op, output): &Self::Op) -> Option<bool> {
        Some(output.is_some_and(|output| content::begins(&state.clone().apply(op), output)))
    }
}

/// The same for states that no order of the history may reach, which a model need not handle. A request that panics is impossible.
pub(crate) struct Lenient<'a, M>(pub(crate) Adapter<'a, M>);

impl<'a, M: Model> search::Model for Lenient<'a, M> {
    type State = M;
    type Op = Call<'a, M>;

    fn initial(&self) -> M {
        self.0.initial()
    }

    fn step(&self, state: &M, call: &Self::Op) -> Vec<M> {
        catch_unwind(AssertUnwindSafe(|| self.0.step(state, call))).unwrap_or_default()
    }

    fn is_pure(&self, call: &Self::Op) -> bool {
        self.0.is_pure(call)
    }
}

impl<M: Model> search::window::Requests for Lenient<'_, M> {
    type Output = M::Output;

    fn expected(&self, state: &M, (op, _): &Self::Op) -> Vec<M::Output> {
        Vec::from_iter(catch_unwind(AssertUnwindSafe(|| state.clone().apply(op))))
    }

    fn is_same_request(&self, (one, _): &Self::Op, (other, _): &Self::Op) -> bool {
        one == other
    }
}
