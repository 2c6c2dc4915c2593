//! Checks each part of a history of calls separately (Herlihy and Wing 1990, theorem 1), and combines the results.

use std::time::Instant;

use rayon::prelude::*;

use super::ModelVerdict;
use super::any_part::{AnyPart, Lower};
use super::certify::place;
use super::check::{Decided, Refuted};
use super::lower::BadCall;
use super::report::{CallReport, CallsCounterexample, DeadConfiguration, UNSPECIFIC};
use super::search::Found;
use super::why::describe_call;
use crate::Verdict;
use crate::budget::{Budget, LimitExceeded, Undecided};
use crate::call::Calls;
use crate::certificate::{Certificate, Linearization, Proof, Refusal};
use crate::linearizable::{Options, UnknownReason, should_parallelize};
use crate::necessary::Impossible;
use crate::orders::{FoundOrder, ObjectOrders, OrdersEnd};
use crate::sort::SortByInts;

/// The maximum number of violating objects that are explained. The smallest counterexample is reported.
const MAX_EXPLAINED: usize = 8;

pub(super) fn decide_parts(
    lower: Lower,
    calls: &Calls,
    options: &Options,
) -> Result<Result<bool, LimitExceeded>, BadCall> {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let budget = Budget::new(deadline, options.memory_limit_bytes);
    let (parts, mut exceeded) = (lower(calls)?, None);
    if parts.iter().any(|part| part.refuted_early(&budget).is_some()) {
        return Ok(Ok(false));
    }
    for part in parts {
        match part.refute(&budget) {
            Ok(None) => {}
            Ok(Some(_)) => return Ok(Ok(false)),
            Err(limit) => exceeded = Some(limit),
        }
    }
    Ok(exceeded.map_or(Ok(true), Err))
}

pub(super) fn check_parts(lower: Lower, calls: &Calls, options: &Options) -> Result<CallReport, BadCall> {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let parts = lower(calls)?;
    let in_parallel = should_parallelize(parts.len(), calls.calls.len());
    let threads = match in_parallel {
        true => rayon::current_num_threads().max(1),
        // Asking for their number would start them.
        false => 1,
    };
    let budget = Budget::new(deadline, options.memory_limit_bytes / threads);
    if let Some(verdict) = parts
        .iter()
        .find_map(|part| refuted_early(calls, &**part, &budget))
    {
        return Ok(CallReport::new(verdict, parts.len()));
    }
    // Longest first, so that no long one starts when all others are done.
    let mut longest: Vec<usize> = (0..parts.len()).collect();
    longest.sort_by_ints(|at| std::cmp::Reverse(parts[*at].calls().len()));
    let decide_part = |budget: Budget, at: usize| {
        let decided = match budget.check_deadline() {
            Ok(()) => parts[at].decide(calls, &budget),
            Err(exceeded) => Decided::Unknown(exceeded, None),
        };
        (at, decided)
    };
    let mut decided: Vec<(usize, Decided<String>)> = each(in_parallel, longest, &budget, decide_part);
    decided.sort_by_ints(|(at, _)| *at);
    Ok(together(calls, &parts, decided, &budget, options))
}

/// The verdict on a part that violates a necessary condition.
fn refuted_early(
    calls: &Calls,
    part: &(dyn AnyPart + 'static),
    budget: &Budget,
) -> Option<Verdict<CallsCounterexample>> {
    let Impossible {
        culprit,
        because: mut ops,
    } = part.refuted_early(budget)?;
    if !part.is_impossible(culprit) {
        return Some(Verdict::Unknown(UnknownReason::disagreement(part.label())));
    }
    ops.push(culprit);
    ops.sort_unstable();
    let stuck = super::Stuck {
        culprit,
        dead: Vec::new(),
        ops,
        minimal: true,
        exceeded: None,
        verified: true,
    };
    Some(Verdict::Invalid(Box::new(counterexample(calls, part, &stuck))))
}

/// The proof by one response, where that is how the counterexample was found.
pub(super) fn by_one_response(
    lower: Lower,
    calls: &Calls,
    found: &CallsCounterexample,
) -> Result<Option<Proof>, BadCall> {
    let is_it = |part: &(dyn AnyPart + 'static)| {
        let op = part.calls().binary_search(&found.culprit).ok()?;
        Some(part.refuted_early(&Budget::new(None, usize::MAX))?.culprit as usize == op)
    };
    let proof = Proof::UnwrittenValue {
        op: found.culprit,
        happened: Vec::new(),
    };
    Ok(lower(calls)?
        .iter()
        .any(|part| is_it(&**part) == Some(true))
        .then_some(proof))
}

/// Whether the model names a cause for a counterexample.
pub(super) fn names_cause(lower: Lower, calls: &Calls, found: &CallsCounterexample) -> Result<bool, BadCall> {
    let cause = |part: &dyn AnyPart| {
        let op = |call: &u32| part.calls().binary_search(call).ok().map(|op| op as u32);
        let shown: Vec<u32> = found.calls.iter().map(op).collect::<Option<_>>()?;
        part.why(calls, op(&found.culprit)?, &shown)
    };
    Ok((lower(calls)?.iter()).any(|part| part.label() == found.object && cause(&**part).is_some()))
}

/// Maps `items`, optionally in parallel, with a separate budget counter for each.
fn each<T: Send, R: Send>(
    in_parallel: bool,
    items: Vec<T>,
    budget: &Budget,
    act: impl Fn(Budget, T) -> R + Sync + Send,
) -> Vec<R> {
    if in_parallel {
        let items: Vec<(Budget, T)> = items.into_iter().map(|item| (budget.clone(), item)).collect();
        items
            .into_par_iter()
            .map(|(budget, item)| act(budget, item))
            .collect()
    } else {
        items.into_iter().map(|item| act(budget.clone(), item)).collect()
    }
}

/// The combined verdict of all parts. Refuted ones are explained within the remaining budget.
fn together(
    calls: &Calls,
    parts: &[Box<dyn AnyPart>],
    decided: Vec<(usize, Decided<String>)>,
    budget: &Budget,
    options: &Options,
) -> CallReport {
    let mut orders = Vec::new();
    let (mut undecided, mut disagreement) = (Vec::new(), None);
    let mut refuted: Vec<(usize, Refuted<String>)> = Vec::new();
    for (at, found) in decided {
        match found {
            Decided::Linearizable(order) => orders.push(positions(&*parts[at], &order)),
            Decided::Refuted(found) => refuted.push((at, found)),
            Decided::Unknown(exceeded, reached) => undecided.push((exceeded, parts[at].label(), reached)),
            Decided::Disagreement => disagreement = Some(parts[at].label()),
        }
    }
    if !refuted.is_empty() {
        return CallReport::new(explained(calls, parts, refuted, budget, options), parts.len());
    }
    let reason = match (disagreement, Undecided::new(undecided, parts.len())) {
        (Some(object), _) => UnknownReason::disagreement(object),
        (None, Some(undecided)) => UnknownReason::LimitExceeded(undecided),
        (None, None) => {
            return CallReport {
                orders,
                ..CallReport::new(Verdict::Valid, parts.len())
            };
        }
    };
    CallReport::new(Verdict::Unknown(reason), parts.len())
}

/// The smallest counterexample among the shortest refuted parts.
fn explained(
    calls: &Calls,
    parts: &[Box<dyn AnyPart>],
    mut refuted: Vec<(usize, Refuted<String>)>,
    budget: &Budget,
    options: &Options,
) -> Verdict<CallsCounterexample> {
    // Of a bag or a set with a thousand wrong values one is enough.
    refuted.sort_by_ints(|(at, _)| (parts[*at].calls().len(), *at));
    refuted.truncate(MAX_EXPLAINED);
    let count = u32::try_from(refuted.len()).expect("a few");
    let limit = options.shrink_time_limit / count;
    let ops = refuted.iter().map(|(at, _)| parts[*at].calls().len()).sum();
    let in_parallel = should_parallelize(refuted.len(), ops);
    let in_turn = (0..count).zip(refuted).collect();
    let explain_part = |budget: Budget, (turn, (at, found)): (u32, (usize, Refuted<String>))| {
        let budget = budget.share(1, count - turn);
        (at, parts[at].explain(found, &budget, limit))
    };
    let mut best: Option<CallsCounterexample> = None;
    let mut disagreement = None;
    for (at, verdict) in each(in_parallel, in_turn, budget, explain_part) {
        match verdict {
            ModelVerdict::NotLinearizable(stuck) => {
                let found = counterexample(calls, &*parts[at], &stuck);
                let rank = |c: &CallsCounterexample| (c.calls.len(), c.culprit);
                if best.as_ref().is_none_or(|best| rank(&found) < rank(best)) {
                    best = Some(found);
                }
            }
            ModelVerdict::Disagreement => disagreement = Some(parts[at].label()),
            ModelVerdict::Linearizable(_) | ModelVerdict::Unknown(_) => {
                unreachable!("what is refuted is explained, or not")
            }
        }
    }
    match best {
        Some(best) => Verdict::Invalid(Box::new(best)),
        None => Verdict::Unknown(UnknownReason::disagreement(disagreement.flatten())),
    }
}

fn positions(part: &dyn AnyPart, ops: &[u32]) -> Vec<u32> {
    ops.iter().map(|op| part.calls()[*op as usize]).collect()
}

fn counterexample(calls: &Calls, part: &dyn AnyPart, stuck: &super::Stuck<String>) -> CallsCounterexample {
    let dead: Vec<DeadConfiguration> = (stuck.dead.iter())
        .map(|(state, order)| DeadConfiguration {
            state: state.clone(),
            order: positions(part, order),
        })
        .collect();
    let mut reason = part.why(calls, stuck.culprit, &stuck.ops).unwrap_or_else(|| {
        let state = dead.first().map_or(String::new(), |dead| {
            format!(
                ": a linearization of the ops that completed before it leaves {}",
                dead.state
            )
        });
        format!(
            "{UNSPECIFIC} {}{state}",
            describe_call(&calls.calls[part.calls()[stuck.culprit as usize] as usize])
        )
    });
    if let Some(exceeded) = stuck.exceeded {
        reason.push_str(&format!(
            " (the counterexample was not shrunk further: {exceeded})"
        ));
    }
    CallsCounterexample {
        object: part.label(),
        culprit: part.calls()[stuck.culprit as usize],
        reason,
        calls: positions(part, &stuck.ops),
        minimal: stuck.minimal,
        verified: stuck.verified,
        dead,
    }
}

pub(super) fn find_orders(
    lower: Lower,
    calls: &Calls,
    options: &Options,
) -> Result<Vec<ObjectOrders>, BadCall> {
    let deadline = options.time_limit.map(|limit| Instant::now() + limit);
    let of_part = |part: Box<dyn AnyPart>| {
        let budget = Budget::new(deadline, options.memory_limit_bytes);
        let found = (budget.check_deadline()).and_then(|()| part.orders(calls, &budget));
        let order = |state: Option<&String>, ops: &[u32]| FoundOrder {
            order: positions(&*part, ops),
            state: state.cloned().unwrap_or_default(),
        };
        let (end, orders) = match &found {
            Ok(Found::Linearizable(ops)) => (OrdersEnd::Linearizable, vec![order(None, ops)]),
            Ok(Found::Stuck { culprit, longest, .. }) => (
                OrdersEnd::Stuck(part.calls()[*culprit as usize]),
                longest
                    .iter()
                    .map(|(state, ops)| order(Some(state), ops))
                    .collect(),
            ),
            // `orders` asks for a search where a shortcut finds none.
            Ok(Found::Refuted(_)) => unreachable!("a search reports where it got stuck"),
            Err(exceeded) => (OrdersEnd::LimitExceeded(*exceeded), Vec::new()),
        };
        ObjectOrders {
            object: part.label(),
            ops: part.calls().to_vec(),
            end,
            orders,
        }
    };
    Ok(lower(calls)?.into_iter().map(of_part).collect())
}

pub(super) fn verify_parts(
    lower: Lower,
    calls: &Calls,
    orders: &[Vec<u32>],
) -> Result<Result<(), String>, BadCall> {
    let parts = lower(calls)?;
    if parts.len() != orders.len() {
        return Ok(Err(format!(
            "it has {} orders for {} objects",
            orders.len(),
            parts.len()
        )));
    }
    for (part, order) in parts.iter().zip(orders) {
        let of = part.label().unwrap_or_else(|| "the object".to_owned());
        let mut order_of_ops = Vec::with_capacity(order.len());
        for call in order {
            match part.calls().binary_search(call) {
                Ok(op) => order_of_ops.push(op as u32),
                Err(_) => return Ok(Err(format!("call {call} does not belong to {of}"))),
            }
        }
        if let Err(error) = part.validate(&order_of_ops) {
            return Ok(Err(format!("{of}: {error}")));
        }
    }
    Ok(Ok(()))
}

/// Checks that a certificate proves its verdict.
pub(super) fn verify_certificate(
    lower: Lower,
    calls: &Calls,
    certificate: &Certificate,
) -> Result<Result<(), Refusal>, BadCall> {
    let parts = lower(calls)?;
    let labels: Vec<_> = parts.iter().map(|part| part.label()).collect();
    Ok(match certificate {
        Certificate::Valid { linearizations } => {
            Refusal::of_objects(labels.iter().map(Option::as_deref), linearizations).and_then(|()| {
                let mut pairs = parts.iter().zip(linearizations);
                pairs.try_for_each(|(part, claimed)| verify_order(&**part, claimed))
            })
        }
        Certificate::Invalid { object, proof } => {
            let mut named = parts.iter().filter(|part| part.label() == *object);
            match (named.next(), proof) {
                (None, _) => Err(Refusal::of_object(object.as_deref())),
                (Some(part), Proof::SubHistory { ops }) => part.verify_sub_history(ops),
                (Some(part), Proof::UnwrittenValue { op, happened }) if happened.is_empty() => {
                    place(part.calls(), *op).and_then(|at| {
                        let why = || {
                            Refusal::DoesNotFollow(format!(
                                "the response of op {op} is not impossible by itself"
                            ))
                        };
                        part.is_impossible(at as u32).then_some(()).ok_or_else(why)
                    })
                }
                (Some(_), Proof::Cycle(_)) => Err(Refusal::NotForModel("a cycle")),
                (Some(_), _) => Err(Refusal::NotForModel("one response")),
            }
        }
    })
}

fn verify_order(part: &dyn AnyPart, claimed: &Linearization) -> Result<(), Refusal> {
    let mut ops = Vec::with_capacity(claimed.order.len());
    for call in &claimed.order {
        ops.push(place(part.calls(), *call)? as u32);
    }
    part.validate(&ops).map_err(|error| {
        Refusal::of_order(
            claimed.object.as_deref(),
            error.rename(|op| part.calls()[op as usize]),
        )
    })
}
