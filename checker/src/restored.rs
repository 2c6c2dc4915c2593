//! Finds, without a search, a register value that reappears more often than it was written.
//!
//! A value that is observed after a different value must have been written in between. If no completed write can
//! explain this, the op consumes an indeterminate write. A single pass finds the first op for which no such write
//! remains. This is only a candidate: the verdict comes from a search of the few ops involved, which are selected by
//! rules 1 to 4 and 6 of [`crate::certificate`].

use crate::counterexample::candidate;
use crate::lower::{Effect, KeyOp, KeyOps, NIL};
use crate::sort::sort_packed;
use crate::zones::Witness;

/// With more ops to explain, the search would reach its limit.
const SUSPECTS_MAX: usize = 16;

/// The writes that can explain an observation of one value.
#[derive(Clone, Copy, Default)]
struct Supply {
    /// The latest time at which a write that is accounted for may take effect.
    until: Option<u64>,
    /// The number of indeterminate writes that remain.
    unused: u32,
}

/// The positions of the ops that consumed the writes of a value, each preceded by the op that showed a different value.
/// No write remained for the last one. `None` if there is no such op.
pub(crate) fn suspects(key: &KeyOps) -> Option<Vec<u32>> {
    let ops = &key.ops;
    let mut returns = Vec::with_capacity(ops.len());
    for (at, op) in (0..).zip(ops).filter(|(_, op)| !op.is_optional()) {
        returns.push(u128::from(op.end) << 64 | at);
    }
    sort_packed(&mut returns);
    let mut supplies = vec![Supply::default(); key.values as usize];
    supplies[NIL as usize].until = Some(0);
    // Among the ops that returned, the last one to begin, and the last one with a different value: positions and
    // values.
    let mut latest: [Option<(u32, u32)>; 2] = [None; 2];
    let (mut others, mut uses) = (Vec::with_capacity(ops.len()), Vec::new());
    for at in returns.into_iter().map(|packed| packed as u32) {
        let op = &ops[at as usize];
        while let Some(begun) = ops.get(others.len()).filter(|begun| begun.start <= op.end) {
            let is_same = latest[0].map(|(_, value)| value) == begun.effect.observes();
            others.push(latest[usize::from(is_same)].map(|(at, _)| at));
            match begun.effect.writes().map(|value| &mut supplies[value as usize]) {
                Some(supply) if begun.is_optional() => supply.unused += 1,
                Some(supply) => supply.until = supply.until.max(Some(begun.end)),
                None => {}
            }
        }
        if let Some(value) = op.effect.observes() {
            let (supply, other) = (&mut supplies[value as usize], others[at as usize]);
            if supply.until < Some(other.map_or(0, |other| ops[other as usize].start)) {
                uses.extend(other.map(|other| (value, other)));
                uses.push((value, at));
                if supply.unused == 0 {
                    return Some(uses.iter().filter(|it| it.0 == value).map(|it| it.1).collect());
                }
                (supply.until, supply.unused) = (Some(op.end), supply.unused - 1);
            }
        }
        if let Some(value) = op.effect.writes().or(op.effect.observes()) {
            let (this, [first, second]) = (Some((at, value)), latest);
            let is_same = first.is_some_and(|first| first.1 == value);
            latest = [
                first.max(this),
                if is_same {
                    second
                } else {
                    second.max(first.min(this))
                },
            ];
        }
    }
    None
}

/// A small set of ops that confirms the violation, if there is one.
pub(crate) fn witness(key: &KeyOps, suspects: &[u32]) -> Option<Witness> {
    let culprit = &suspects[suspects.len() - 1..];
    let attempts = [culprit, suspects]
        .into_iter()
        .filter(|ops| ops.len() <= SUSPECTS_MAX);
    let is_proof = |(_, ops): &(Witness, Vec<KeyOp>)| candidate::is_linearizable(ops) == Some(false);
    Some(attempts.filter_map(|ops| part(key, ops)).find(is_proof)?.0)
}

/// The `chosen` ops, which returned, with every write that they may have observed. Also returns these ops in their
/// weakened form.
fn part(key: &KeyOps, chosen: &[u32]) -> Option<(Witness, Vec<KeyOp>)> {
    let last = key.ops[*chosen.last()? as usize];
    let keeps_observation =
        |op: &KeyOp| op.effect.is_pure() || op.effect.observes() == last.effect.observes();
    let observers = chosen
        .iter()
        .map(|at| key.ops[*at as usize])
        .filter(keeps_observation);
    let since = observers.clone().map(|op| op.start).min()?;
    let seen: Vec<u32> = observers.filter_map(|op| op.effect.observes()).collect();
    let begun = &key.ops[..key.ops.partition_point(|op| op.start <= last.end)];
    let anchor = begun
        .iter()
        .rfind(|op| op.end < since && op.effect.writes().is_some());
    // One write that the anchor hides stays for each value, to show that it was written.
    let mut unwritten = seen.clone();
    let (mut positions, mut as_writes, mut ops) = (Vec::new(), Vec::new(), Vec::new());
    for (at, op) in (0..begun.len() as u32).zip(begun).rev() {
        let (is_chosen, written) = (chosen.contains(&at), op.effect.writes());
        let needed = if anchor.is_some_and(|anchor| op.end < anchor.start) {
            &unwritten
        } else {
            &seen
        };
        if !is_chosen && Some(op) != anchor && !written.is_some_and(|value| needed.contains(&value)) {
            continue;
        }
        if !op.is_optional() {
            // Rule 1 would require the writes that begin before it ends.
            if op.end > last.end {
                return None;
            }
            unwritten.retain(|value| Some(*value) != written);
        }
        let mut op = *op;
        if let Effect::Cas { to, .. } = op.effect
            && !(is_chosen && keeps_observation(&op))
        {
            op.effect = Effect::Write(to);
            as_writes.push(at);
        }
        positions.push(at);
        ops.push(op);
    }
    positions.reverse();
    as_writes.reverse();
    ops.reverse();
    Some((
        Witness {
            ops: positions,
            as_writes,
        },
        ops,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lower::split;
    use crate::testing::generate::{Choices, Shape, linearizable};
    use crate::testing::{cases, show};

    #[test]
    fn a_linearizable_history_has_no_suspect_and_no_part_that_is_evidence() {
        let mut parts = 0;
        for seed in 0..cases(5_000) {
            let mut choices = Choices::new(seed + (1 << 45));
            let shape = Shape {
                ops: 16,
                ..Shape::any(&mut choices)
            };
            let history = linearizable(&mut choices, shape);
            for key in split(&history) {
                assert_eq!(suspects(&key), None, "seed {seed}: {}", show(&history));
                let mut chosen = Vec::from_iter(0..key.ops.len() as u32);
                chosen.retain(|at| {
                    let op = key.ops[*at as usize];
                    !op.is_optional() && op.effect.observes().is_some() && choices.percent(40)
                });
                if let Some((_, ops)) = part(&key, &chosen) {
                    assert_ne!(
                        candidate::is_linearizable(&ops),
                        Some(false),
                        "seed {seed}: {ops:?}"
                    );
                    parts += 1;
                }
            }
        }
        assert!(parts > cases(500), "only {parts} parts were checked");
    }
}
