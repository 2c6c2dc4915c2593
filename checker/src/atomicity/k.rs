//! The minimum k. Real time gives a lower bound, and the version order and other feasible orders give upper bounds.
//! A search closes any gap.

use std::time::{Duration, Instant};

use rustc_hash::FxHashSet;

use super::order::{by_zones, least_k};
use super::window::is_k_atomic;
use super::{KAtomicity, Key};
use crate::budget::Budget;
use crate::lower::{Effect, KeyOp, KeyOps, NIL};
use crate::staleness::versions_behind_max;
use crate::write_index::WriteIndex;
use crate::zones;

/// The largest k that is searched. A window of k values can have any order of its concurrent writes.
const SEARCHED_K_MAX: u64 = 8;
/// The limits of the search over all keys, so that this metric does not cost more than the verdict.
const SEARCH_TIME: Duration = Duration::from_millis(500);
const SEARCH_MEMORY_BYTES: usize = 32 << 20;

/// The bounds on the minimum k of a key.
pub(super) fn bounds(key: &Key<'_>, write_index: &WriteIndex<'_>) -> KAtomicity {
    match zones::check(key.ops) {
        zones::ZoneResult::NotApplicable => return KAtomicity::NotApplicable,
        zones::ZoneResult::Linearizable => return KAtomicity::Least(1),
        zones::ZoneResult::Violations(_) => {}
    }
    if !is_atomic_but_for_reads(key) {
        return KAtomicity::Never;
    }
    let needed = needed(key.ops);
    let positions: Vec<u32> = key.ops.ops.iter().map(|op| op.op).collect();
    let at_least = 2.max(1 + versions_behind_max(write_index, &positions));
    let at_most = (by_version(key, &needed, write_index).into_iter())
        .chain(by_zones(key, &needed))
        .filter_map(|order| least_k(key, &order))
        .min();
    KAtomicity::of_bounds(at_least, at_most)
}

/// The minimum k over all keys. Only keys whose bounds can still affect it are searched.
pub(super) fn least(keys: &[(Key<'_>, KAtomicity)], deadline: Option<Instant>) -> KAtomicity {
    let together = keys
        .iter()
        .map(|(_, k)| *k)
        .fold(KAtomicity::Least(1), KAtomicity::worse);
    let Some((mut at_least, _)) = together.bounds() else {
        return together;
    };
    let limit = Instant::now() + SEARCH_TIME;
    let budget = Budget::new(
        Some(deadline.map_or(limit, |d| d.min(limit))),
        SEARCH_MEMORY_BYTES,
    );
    let mut at_most = Some(at_least);
    for (key, bounds) in keys {
        let (_, mut most) = bounds
            .bounds()
            .expect("all keys have bounds if they have together");
        // Once the window holds every value, a larger one cannot help.
        let updates = key.ops.ops.iter().filter(|op| op.effect.writes().is_some());
        let all = updates.count() as u64 + 1;
        while most.is_none_or(|most| at_least < most) && at_least <= SEARCHED_K_MAX {
            match is_k_atomic(key, at_least as usize, &budget) {
                Ok(true) => most = Some(at_least),
                Ok(false) if most.is_none() && at_least >= all => return KAtomicity::Never,
                Ok(false) => at_least += 1,
                Err(_) => break,
            }
        }
        at_most = at_most.zip(most).map(|(a, b)| a.max(b));
    }
    KAtomicity::of_bounds(at_least, at_most.map(|most| most.max(at_least)))
}

/// Whether the operations that cannot be stale are atomic, and no read saw a value before it was written. Otherwise
/// no staleness explains the history. Omitting reads preserves atomicity.
fn is_atomic_but_for_reads(key: &Key<'_>) -> bool {
    let ops = key.ops.ops.iter().zip(&key.stale);
    let present = ops.filter(|(_, stale)| !**stale).map(|(op, _)| *op).collect();
    let present = KeyOps {
        ops: present,
        ..*key.ops
    };
    let mut starts = vec![u64::MAX; key.ops.values as usize];
    starts[NIL as usize] = 0;
    for op in &key.ops.ops {
        if let Some(value) = op.effect.writes() {
            starts[value as usize] = op.start;
        }
    }
    let reads_back = |op: &KeyOp| match op.effect {
        Effect::Read(value) => starts[value as usize] <= op.end,
        _ => true,
    };
    key.ops.ops.iter().all(reads_back) && matches!(zones::check(&present), zones::ZoneResult::Linearizable)
}

/// The updates that certainly took effect: they completed, or their value was observed, possibly by a cas that took
/// effect.
fn needed(key: &KeyOps) -> Vec<u32> {
    let mut seen: FxHashSet<u32> = FxHashSet::default();
    let mut happened: Vec<bool> = key.ops.iter().map(|op| !op.is_optional()).collect();
    loop {
        let before = seen.len();
        // Iterate backward, because a cas usually starts after the one that it depends on.
        for (at, op) in key.ops.iter().enumerate().rev() {
            happened[at] |= op.effect.writes().is_some_and(|value| seen.contains(&value));
            if happened[at] {
                seen.extend(op.effect.observes());
            }
        }
        if seen.len() == before {
            break;
        }
    }
    let updates = (0..).zip(&key.ops).filter(|(_, op)| op.effect.writes().is_some());
    updates
        .filter(|(at, _)| happened[*at as usize])
        .map(|(at, _)| at)
        .collect()
}

/// The updates in version order, if all versions are known.
fn by_version(key: &Key<'_>, needed: &[u32], write_index: &WriteIndex<'_>) -> Option<Vec<u32>> {
    let version = |at: &u32| write_index.version(write_index.op(key.ops.ops[*at as usize].op));
    let mut order: Vec<(u64, u32)> = needed
        .iter()
        .map(|at| version(at).map(|version| (version, *at)))
        .collect::<Option<_>>()?;
    order.sort_unstable();
    Some(order.into_iter().map(|(_, at)| at).collect())
}
