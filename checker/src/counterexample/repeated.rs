//! Reasons for violations among values that are written more than once, where no cycle of ops proves anything.
//!
//! The culprit saw a value after the register had held another one, so an update must have restored it. The reason excludes each
//! update that could have.

use super::{AnomalyClass, Explainer, Shown};
use crate::history::Outcome;
use crate::lower::{KeyOp, NIL};
use crate::write_index::shown;

/// A reason names at most this many updates.
const NAMED_MAX: usize = 3;

/// The class and reason of a violation by these `ops`; `None` if the culprit saw no value or no earlier op contradicts it.
pub(super) fn classify(
    explainer: Explainer<'_>,
    ops: &[KeyOp],
    culprit: &KeyOp,
) -> Option<(AnomalyClass, String)> {
    let other = last_other(ops, culprit)?;
    let (seen, updates) = (Shown(explainer.seen(culprit.op)?), sources(ops, culprit));
    let name = |op: &KeyOp| {
        format!(
            "process {}'s {}",
            explainer.op(op.op).process,
            explainer.noun(op.op)
        )
    };
    let start = format!(
        "{} after {} had returned",
        explainer.sentence(culprit.op),
        explainer.noun(other.op)
    );
    let class = match other.effect.writes() {
        _ if culprit.effect.writes().is_some() => AnomalyClass::NoLinearization,
        Some(_) => AnomalyClass::StaleRead,
        None => explainer.regression(other.op, culprit.op),
    };
    if updates.is_empty() {
        return Some((
            class,
            format!("{start}, but no op could have written {seen} in between"),
        ));
    }
    if updates.len() > NAMED_MAX {
        return None;
    }
    let held = reachable(ops, other);
    let exclude = |update: &&KeyOp| {
        let needs_it = |op: &&KeyOp| {
            op.end < other.start
                && op.effect.observes() == culprit.effect.observes()
                && sources(ops, op) == [*update]
        };
        if let Some(earlier) = ops.iter().find(needs_it) {
            return Some(format!(
                "{} took effect earlier, because {} saw it",
                name(update),
                explainer.noun(earlier.op)
            ));
        }
        update.effect.observes().filter(|from| !held.contains(from))?;
        let expected = Shown(explainer.seen(update.op)?);
        Some(format!(
            "{} required {expected}, which the register cannot have held in that time",
            name(update)
        ))
    };
    let Some(reasons) = updates.iter().map(exclude).collect::<Option<Vec<_>>>() else {
        let (names, count) = (
            Vec::from_iter(updates.into_iter().map(name)).join(" or "),
            ops.len(),
        );
        let reason = format!(
            "{start}, so it must have seen {names}, which no order of the {count} ops shown explains"
        );
        return Some((AnomalyClass::NoLinearization, reason));
    };
    // A value is stale only if the register certainly held it before.
    let overwrite = explainer.op(other.op);
    let was_held = explainer.history.ops.iter().any(|op| {
        op.key == overwrite.key
            && op.outcome == Outcome::Ok
            && op.end_ns() < overwrite.invoked_ns
            && shown(op) == Some(seen.0)
    });
    Some((
        if was_held {
            class
        } else {
            AnomalyClass::NoLinearization
        },
        format!(
            "{start}, but no op could have written {seen} in between: {}",
            reasons.join("; ")
        ),
    ))
}

/// The value of the register right after an op.
fn leaves(op: &KeyOp) -> Option<u32> {
    op.effect.writes().or(op.effect.observes())
}

/// The last op before `observer` that shows another value than it saw.
fn last_other<'a>(ops: &'a [KeyOp], observer: &KeyOp) -> Option<&'a KeyOp> {
    let value = observer.effect.observes()?;
    let differs = |op: &&KeyOp| op.end < observer.start && leaves(op).is_some_and(|other| other != value);
    ops.iter().filter(differs).max_by_key(|op| op.start)
}

/// The updates whose value `observer` may have seen, as far as real time shows.
fn sources<'a>(ops: &'a [KeyOp], observer: &KeyOp) -> Vec<&'a KeyOp> {
    let since = last_other(ops, observer).map_or(0, |other| other.start);
    let value = observer.effect.observes().unwrap_or(NIL);
    let fits = |op: &&KeyOp| op.effect.writes() == Some(value) && op.end >= since && op.start <= observer.end;
    ops.iter().filter(fits).collect()
}

/// Every value that the register may hold after `op`.
fn reachable(ops: &[KeyOp], op: &KeyOp) -> Vec<u32> {
    let mut held = Vec::from_iter(leaves(op));
    loop {
        let can_follow = |next: &&KeyOp| {
            next.end >= op.start && next.effect.observes().is_none_or(|from| held.contains(&from))
        };
        let mut written = ops
            .iter()
            .filter(can_follow)
            .filter_map(|next| next.effect.writes());
        match written.find(|value| !held.contains(value)) {
            Some(value) => held.push(value),
            None => return held,
        }
    }
}
