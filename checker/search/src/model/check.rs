//! Checks histories of a model by the frontier search.

use std::borrow::Cow;
use std::time::{Duration, Instant};

use super::culprit::{self, Blame};
use super::search::{Found, search};
use super::shrink::shrink;
use super::subject::Subject;
use super::validate::OrderError;
use super::{Model, TimedOp, validate};
use crate::Options;
use crate::budget::{Budget, LimitExceeded, Reached};
use crate::time::sane_interval;

/// The verdict for a history of a model. Operations are given by their positions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModelVerdict<S> {
    /// This order is a linearization, which [`super::validate()`] accepts.
    Linearizable(Vec<u32>),
    /// There is no linearization.
    NotLinearizable(Stuck<S>),
    /// A limit was reached.
    Unknown(LimitExceeded),
    /// Two algorithms disagree on a counterexample. This is a bug in this crate, or in the model's `is_pure` or
    /// `group`.
    Disagreement,
}

/// Why there is no linearization.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stuck<S> {
    /// The operation at whose completion no order explains the history any more.
    pub culprit: u32,
    /// A few of the possible states at that point, each with the order that leads to it.
    pub dead: Vec<(S, Vec<u32>)>,
    /// Operations that have no linearization even by themselves, in order of invocation.
    pub ops: Vec<u32>,
    /// Whether the rules of [`Model::group`] allow omitting none of them.
    pub minimal: bool,
    /// The limit that stopped the minimization, if any.
    pub exceeded: Option<LimitExceeded>,
    /// Whether a second algorithm confirmed the counterexample. It is `false` if that took too much time or memory.
    pub verified: bool,
}

impl<S> ModelVerdict<S> {
    /// Whether there is a linearization.
    #[must_use]
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Self::Linearizable(_))
    }

    /// The counterexample, if there is no linearization.
    #[must_use]
    pub fn stuck(&self) -> Option<&Stuck<S>> {
        match self {
            Self::NotLinearizable(stuck) => Some(stuck),
            _ => None,
        }
    }
}

/// Checks that `ops` are linearizable under `model`, within the limits of `options`. If a counterexample cannot be
/// minimized in time, the verdict records that.
#[must_use]
pub fn check_model<M: Model>(model: &M, ops: &[TimedOp<M::Op>], options: &Options) -> ModelVerdict<M::State> {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let budget = Budget::new(deadline, options.memory_limit_bytes);
    let ops = &*clamp_times(ops);
    match decide(model, ops, &budget) {
        Decided::Linearizable(order) => ModelVerdict::Linearizable(order),
        Decided::Unknown(exceeded, _) => ModelVerdict::Unknown(exceeded),
        Decided::Disagreement => ModelVerdict::Disagreement,
        Decided::Refuted(refuted) => explain(
            &Subject::new(model, ops),
            refuted,
            &budget,
            options.shrink_time_limit,
        ),
    }
}

/// A verdict without an explanation.
pub enum Decided<S> {
    /// This order is a linearization.
    Linearizable(Vec<u32>),
    /// There is none.
    Refuted(Refuted<S>),
    /// A limit was reached, with the search's progress if it is known.
    Unknown(LimitExceeded, Option<Reached>),
    /// The order that was found is not valid.
    Disagreement,
}

impl<S> Decided<S> {
    /// The same, with each state of a search that got stuck converted, given the order that led to it.
    pub fn map<T>(self, convert: impl Fn(&S, &[u32]) -> T) -> Decided<T> {
        match self {
            Self::Linearizable(order) => Decided::Linearizable(order),
            Self::Refuted(Refuted::BySearch { culprit, dead }) => {
                let dead = dead
                    .into_iter()
                    .map(|(state, order)| (convert(&state, &order), order))
                    .collect();
                Decided::Refuted(Refuted::BySearch { culprit, dead })
            }
            Self::Refuted(Refuted::ByShortcut(evidence)) => Decided::Refuted(Refuted::ByShortcut(evidence)),
            Self::Unknown(exceeded, reached) => Decided::Unknown(exceeded, reached),
            Self::Disagreement => Decided::Disagreement,
        }
    }
}

/// The evidence that a history has no linearization.
pub enum Refuted<S> {
    /// A search got stuck.
    BySearch {
        /// See [`Stuck::culprit`].
        culprit: u32,
        /// See [`Stuck::dead`].
        dead: Vec<(S, Vec<u32>)>,
    },
    /// A shortcut gave this evidence.
    ByShortcut(Vec<u32>),
}

/// Decides, and validates any order that is found. The times of `ops` must be [in range](crate::time::sane_interval).
pub fn decide<M: Model>(model: &M, ops: &[TimedOp<M::Op>], budget: &Budget) -> Decided<M::State> {
    match search(model, ops, budget) {
        Err(exceeded) => Decided::Unknown(exceeded, budget.reached()),
        // A model that breaks its own contract must not make a history pass.
        Ok(Found::Linearizable(order)) => match validate(model, ops, &order) {
            Ok(()) | Err(OrderError::TooManyStates(_)) => Decided::Linearizable(order),
            Err(_) => Decided::Disagreement,
        },
        Ok(Found::Stuck { culprit, dead, .. }) => Decided::Refuted(Refuted::BySearch { culprit, dead }),
        Ok(Found::Refuted(evidence)) => Decided::Refuted(Refuted::ByShortcut(evidence)),
    }
}

/// Explains why `subject` has no linearization, within `budget`. Minimization takes at most `limit`, and is followed by
/// a verification.
pub fn explain<M: Model, S>(
    subject: &Subject<'_, M>,
    refuted: Refuted<S>,
    budget: &Budget,
    limit: Duration,
) -> ModelVerdict<S> {
    // What is left of the time is for the second algorithm.
    let shrinking = budget.share(3, 4).within(limit);
    let (blame, dead) = match refuted {
        Refuted::BySearch { culprit, dead } => {
            let blame = Blame {
                culprit,
                is_first: !dead.is_empty(),
                kept: None,
            };
            (blame, dead)
        }
        Refuted::ByShortcut(evidence) => {
            // Leave half of the time for shrinking.
            let blame = culprit::find(subject, &evidence, &shrinking.share(1, 2));
            (blame, Vec::new())
        }
    };
    let Some(shrunk) = shrink(subject, &blame, &shrinking, budget) else {
        return ModelVerdict::Disagreement;
    };
    let culprit = match blame.is_first {
        true => blame.culprit,
        false => culprit::of_part(subject, &shrunk.ops, &blame, budget),
    };
    ModelVerdict::NotLinearizable(Stuck {
        culprit,
        dead,
        minimal: shrunk.exceeded.is_none(),
        exceeded: shrunk.exceeded,
        ops: shrunk.ops,
        verified: shrunk.verified,
    })
}

/// The operations with their times clamped to what the algorithms assume.
fn clamp_times<O: Clone>(ops: &[TimedOp<O>]) -> Cow<'_, [TimedOp<O>]> {
    let bounded = |op: &TimedOp<O>| sane_interval(op.start_ns, op.end_ns);
    if ops.iter().all(|op| bounded(op) == (op.start_ns, op.end_ns)) {
        return Cow::Borrowed(ops);
    }
    let ops = ops.iter().map(|op| {
        let (start_ns, end_ns) = bounded(op);
        TimedOp {
            op: op.op.clone(),
            start_ns,
            end_ns,
        }
    });
    ops.collect()
}
