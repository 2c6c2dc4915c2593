//! The minimum Δ, by bisection. A larger Δ only removes real-time constraints, so atomicity is monotonic in
//! it.

use super::{DeltaAtomicity, Key};
use crate::lower::{KeyOp, KeyOps};
use crate::sort::SortByInts;
use crate::zones;

/// The minimum Δ of a key.
pub(super) fn least(key: &Key<'_>) -> DeltaAtomicity {
    match zones::check(key.ops) {
        zones::ZoneResult::NotApplicable => return DeltaAtomicity::NotApplicable,
        zones::ZoneResult::Linearizable => return DeltaAtomicity::Least(0),
        zones::ZoneResult::Violations(_) => {}
    }
    // If any Δ suffices, the latest start time does, because every read then begins before all other
    // operations.
    let (mut too_small, mut enough) = (0, key.ops.ops.iter().map(|op| op.start).max().unwrap_or(0));
    if !is_atomic(key, enough) {
        return DeltaAtomicity::Never;
    }
    while too_small + 1 < enough {
        let middle = too_small + (enough - too_small) / 2;
        if is_atomic(key, middle) {
            enough = middle;
        } else {
            too_small = middle;
        }
    }
    DeltaAtomicity::Least(enough)
}

fn is_atomic(key: &Key<'_>, delta: u64) -> bool {
    let shift = |(op, stale): (&KeyOp, &bool)| {
        // Nothing begins before time 1: nil is written at 0.
        let start = if *stale {
            op.start.saturating_sub(delta).max(1)
        } else {
            op.start
        };
        KeyOp { start, ..*op }
    };
    let mut ops: Vec<KeyOp> = key.ops.ops.iter().zip(&key.stale).map(shift).collect();
    ops.sort_by_ints(|op| op.start);
    let shifted = KeyOps { ops, ..*key.ops };
    matches!(zones::check(&shifted), zones::ZoneResult::Linearizable)
}
