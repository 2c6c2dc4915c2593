//! Building a counterexample: minimizing it, verifying it with other algorithms, and classifying it.

use std::time::Duration;

use super::classify::Case;
use super::prune::{is_certifiable, prune};
use super::shrink::{Shrunk, prefix, shrink};
use super::{Counterexample, DeadOrder, EvidenceOp, Weakening};
use crate::budget::Budget;
use crate::certificate::Proof;
use crate::frontier::{self, Register, register_ops};
use crate::graph;
use crate::history::{Action, History, Outcome, Value};
use crate::linearizable::{Algorithm, Decision, UnknownReason};
use crate::lower::{Effect, KeyOp, KeyOps};
use crate::sort::SortByInts;
use crate::wing_gong;
use crate::zones::{self, Witness};

/// The limits of one verification. Counterexamples are small, so these are rarely reached.
const VERIFY_TIME: Duration = Duration::from_secs(5);
const VERIFY_MEMORY_BYTES: usize = 512 << 20;
/// The longest part that is pruned without having been shrunk.
const UNSHRUNK_OPS_MAX: usize = 64;
/// The suffix of a reason if no verification finished.
const UNVERIFIED: &str = " (not independently confirmed: rechecking these ops took too much time or memory)";

/// Explains the `decision` that `key` is not linearizable. Minimization uses the budget `shrinking`, and verification
/// `budget`.
pub(crate) fn explain(
    history: &History,
    key: &KeyOps,
    decision: &Decision,
    shrinking: &Budget,
    budget: &Budget,
) -> Result<Counterexample, UnknownReason> {
    let parts: Vec<KeyOps> = match decision {
        Decision::Witnesses(witnesses) => {
            let earliest = earliest(key, &shrinking.share(1, 4));
            witnesses.iter().map(|w| part(key, w)).chain(earliest).collect()
        }
        Decision::Culprit(op) => vec![prefix(key, *op)],
        Decision::Linearizable | Decision::Unknown(_) => Vec::new(),
    };
    let count = u32::try_from(parts.len()).unwrap_or(u32::MAX);
    let mut best: Option<(Counterexample, KeyOps)> = None;
    for (turn, part) in (0..).zip(parts) {
        let shrinking = shrinking.share(1, count - turn);
        let short = (part.ops.len() <= UNSHRUNK_OPS_MAX).then(|| part.clone());
        let mut shrunk = shrink(part.compact(), &shrinking);
        // Shrinking sees only the part, and may remove the write that hides others outside of it.
        if let Some(part) = short
            && shrunk.ops.ops.len() < part.ops.len()
            && !is_certifiable(key, &shrunk.ops)
            && is_certifiable(key, &part)
        {
            shrunk.ops = part;
        }
        let shrunk = prune(key, shrunk, &shrinking);
        let counterexample = assess(history, key, &shrunk, budget)?;
        if best
            .as_ref()
            .is_none_or(|(b, _)| counterexample.rank() < b.rank())
        {
            best = Some((counterexample, shrunk.ops));
        }
    }
    let (mut best, part) =
        best.ok_or_else(|| UnknownReason::disagreement(Some(format!("key {}", key.key))))?;
    best.proof = proof(history, key, &part);
    Ok(best)
}

/// A time by which `key` is known not to be linearizable. It is the earliest such time, unless that is after `bound`.
pub(crate) fn refuted_by(key: &KeyOps, decision: &Decision, bound: u64, budget: &Budget) -> u64 {
    let end = |witness: &Witness| {
        let ops = witness.ops.iter().map(|op| &key.ops[*op as usize]);
        ops.filter(|op| !op.is_optional()).map(|op| op.end).max()
    };
    match decision {
        Decision::Witnesses(witnesses) => {
            let known = witnesses.iter().filter_map(end).min().unwrap_or(u64::MAX);
            shortest_prefix(key, bound.min(known), budget).map_or(known, |(time, ..)| time)
        }
        Decision::Culprit(op) => key.ops[*op as usize].end,
        Decision::Linearizable | Decision::Unknown(_) => u64::MAX,
    }
}

/// The shortest prefix that zones refute by the time `bound`, with its end and its witnesses. Over a whole key, zones use only the last
/// read of a value.
fn shortest_prefix(key: &KeyOps, bound: u64, budget: &Budget) -> Option<(u64, KeyOps, Vec<Witness>)> {
    let end = |op: &u32| key.ops[*op as usize].end;
    let mut returns: Vec<u32> = (0..key.ops.len() as u32)
        .filter(|op| !key.ops[*op as usize].is_optional() && end(op) <= bound)
        .collect();
    returns.sort_by_ints(end);
    let (mut low, mut high, mut found) = (0, returns.len(), None);
    while low < high && budget.check_deadline().is_ok() {
        // Most keys have no violation within the bound, which the longest prefix shows.
        let middle = if found.is_none() {
            high - 1
        } else {
            low.midpoint(high)
        };
        let cut = prefix(key, returns[middle]);
        match zones::check(&cut) {
            zones::ZoneResult::NotApplicable | zones::ZoneResult::Linearizable => low = middle + 1,
            zones::ZoneResult::Violations(witnesses) => {
                (found, high) = (Some((end(&returns[middle]), cut, witnesses)), middle);
            }
        }
    }
    found
}

/// The witness of the shortest prefix that zones refute.
fn earliest(key: &KeyOps, budget: &Budget) -> Option<KeyOps> {
    let (_, cut, witnesses) = shortest_prefix(key, u64::MAX, budget)?;
    let smallest = witnesses.iter().min_by_key(|w| w.ops.len());
    // A single op saw a value that the prefix lacks. Only the whole key shows whether it was written later.
    smallest.filter(|w| w.ops.len() > 1).map(|w| part(&cut, w))
}

/// The ops of a witness.
fn part(key: &KeyOps, witness: &Witness) -> KeyOps {
    let ops = witness.ops.iter().map(|i| {
        let mut op = key.ops[*i as usize];
        if witness.as_writes.binary_search(i).is_ok()
            && let Effect::Cas { to, .. } = op.effect
        {
            op.effect = Effect::Write(to);
        }
        op
    });
    KeyOps {
        ops: ops.collect(),
        ..*key
    }
}

fn assess(
    history: &History,
    key: &KeyOps,
    shrunk: &Shrunk,
    budget: &Budget,
) -> Result<Counterexample, UnknownReason> {
    let Shrunk { ops: part, exceeded } = shrunk;
    let verified =
        verify(part, budget).ok_or_else(|| UnknownReason::disagreement(Some(format!("key {}", key.key))))?;
    let Verified {
        by: verified_by,
        culprit,
        dead,
    } = verified;
    let (class, mut reason) = Case::new(history, key, part, culprit).classify();
    if verified_by.is_empty() {
        reason.push_str(UNVERIFIED);
    }
    if let Some(exceeded) = exceeded {
        reason.push_str(&format!(
            " (the counterexample was not shrunk further: {exceeded})"
        ));
    }
    let culprit = part.ops[culprit].op as usize;
    let ops = evidence(history, key, part);
    let dead = dead
        .into_iter()
        .map(|order| dead_order(history, part, &order))
        .collect();
    Ok(Counterexample {
        class,
        key: key.key,
        culprit: history.index_of(culprit),
        reason,
        ops,
        minimal: exceeded.is_none(),
        verified_by,
        proof: None,
        dead,
    })
}

/// The result of verifying a part by itself. Operations are positions in it.
struct Verified {
    /// The algorithms that found it not linearizable. It is empty if all reached a limit.
    by: Vec<Algorithm>,
    culprit: usize,
    /// Orders that explain what returned before the culprit.
    dead: Vec<Vec<u32>>,
}

/// Checks `part` with all algorithms. Returns `None` if any finds it linearizable.
fn verify(part: &KeyOps, budget: &Budget) -> Option<Verified> {
    // The first of the two slow algorithms gets half of the remaining time.
    let first = budget
        .share(1, 2)
        .within(VERIFY_TIME)
        .of_bytes(VERIFY_MEMORY_BYTES);
    let second = || budget.within(VERIFY_TIME).of_bytes(VERIFY_MEMORY_BYTES);
    let mut by = Vec::new();
    match zones::check(part) {
        zones::ZoneResult::Linearizable => return None,
        zones::ZoneResult::Violations(_) => by.push(Algorithm::Zones),
        zones::ZoneResult::NotApplicable => {}
    }
    let (mut culprit, mut dead) = (None, Vec::new());
    match frontier::search(&Register, &register_ops(part), &first, true) {
        Ok(frontier::SearchResult::Linearizable(_)) => return None,
        Ok(frontier::SearchResult::Stuck(stuck)) => {
            by.push(Algorithm::Frontier);
            culprit = Some(stuck.culprit as usize);
            dead = stuck.dead.into_iter().map(|(_, order)| order).collect();
        }
        Err(_) => {}
    }
    match wing_gong::is_linearizable(part, &second()) {
        Ok(true) => return None,
        Ok(false) => by.push(Algorithm::WingGong),
        Err(_) => {}
    }
    let last = || {
        (0..part.ops.len())
            .filter(|i| !part.ops[*i].is_optional())
            .max_by_key(|i| part.ops[*i].end)
    };
    let culprit = culprit.or_else(last)?;
    Some(Verified { by, culprit, dead })
}

/// An order of operations of `part`, with the resulting value.
fn dead_order(history: &History, part: &KeyOps, order: &[u32]) -> DeadOrder {
    let position = |at: &u32| part.ops[*at as usize].op as usize;
    let last_write = order
        .iter()
        .rev()
        .find(|at| part.ops[**at as usize].effect.writes().is_some());
    let held = last_write.and_then(|at| match history.ops[position(at)].action {
        Action::Write { value } | Action::Cas { to: value, .. } => Some(value),
        Action::Read => None,
    });
    DeadOrder {
        held,
        order: order.iter().map(|at| history.index_of(position(at))).collect(),
    }
}

/// The ops of `part` as they were recorded, with their positions in `key`.
fn recorded<'a>(key: &'a KeyOps, part: &KeyOps) -> impl Iterator<Item = (u32, &'a KeyOp)> {
    let mut all = (0..).zip(&key.ops);
    part.ops.iter().map(move |counted| {
        all.find(|(_, op)| op.op == counted.op)
            .expect("a part has the order of its key")
    })
}

/// A proof by these ops, as they were recorded, that needs no search.
fn proof(history: &History, key: &KeyOps, part: &KeyOps) -> Option<Proof> {
    let positions: Vec<u32> = recorded(key, part).map(|(at, _)| at).collect();
    let proof = graph::prove(history, key, &positions)?;
    Some(proof.rename(|at| history.index_of(key.ops[at as usize].op as usize).0))
}

/// The operations of `part`, with their weakenings.
fn evidence(history: &History, key: &KeyOps, part: &KeyOps) -> Vec<EvidenceOp> {
    let ops = part
        .ops
        .iter()
        .zip(recorded(key, part))
        .map(|(counted, (_, recorded))| {
            let position = counted.op as usize;
            let mut op = history.ops[position].clone();
            let as_write = counted.effect.observes().is_none() && recorded.effect.observes().is_some();
            let pending = counted.is_optional() && !recorded.is_optional();
            if as_write && let Action::Cas { to: Value(to), .. } = op.action {
                op.action = Action::Write { value: Value(to) };
            }
            if pending {
                op.outcome = Outcome::Info;
            }
            let weakened = match (as_write, pending) {
                (false, false) => None,
                (true, false) => Some(Weakening::AsWrite),
                (false, true) => Some(Weakening::Pending),
                (true, true) => Some(Weakening::AsPendingWrite),
            };
            EvidenceOp {
                index: history.index_of(position),
                op,
                weakened,
            }
        });
    ops.collect()
}
