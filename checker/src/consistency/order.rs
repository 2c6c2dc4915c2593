//! The order of versions respects real time.

use super::finding::Known;
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Key, Op, Outcome};
use crate::write_index::{shown, written};

/// A write whose version is not greater than that of a write which completed before it was invoked.
pub(super) fn writes(known: &Known<'_>) -> Option<Counterexample> {
    check(known, |op| written(op).is_some())
}

/// The same, or a read of a smaller version than that of an operation which completed before it was invoked.
pub(super) fn all(known: &Known<'_>) -> Option<Counterexample> {
    check(known, |op| shown(op).is_some())
}

fn check(known: &Known<'_>, counts: impl Fn(&Op) -> bool) -> Option<Counterexample> {
    // (domain, time, version, op), by invocation and by return. A write of unknown outcome has no return.
    let mut invoked: Vec<(Key, u64, u64, u32)> = Vec::new();
    let mut returned: Vec<(Key, u64, u64, u32)> = Vec::new();
    for (position, op) in known.ops() {
        if !counts(op) {
            continue;
        }
        let Some(version) = known.write_index.version(op) else {
            continue;
        };
        let version_domain = known.version_domain(op.key);
        invoked.push((version_domain, op.invoked_ns, version, position));
        if op.outcome != Outcome::Info {
            returned.push((version_domain, op.end_ns(), version, position));
        }
    }
    invoked.sort();
    returned.sort();
    let mut next = 0;
    // The greatest version so far, in the domain of the last op that returned.
    let mut floor: Option<(Key, u64, u32)> = None;
    for (version_domain, start, version, op) in invoked {
        while next < returned.len() && (returned[next].0, returned[next].1) < (version_domain, start) {
            let (of, _, version, op) = returned[next];
            // Domains are sorted, so a later one replaces the floor.
            floor = floor.max(Some((of, version, op)));
            next += 1;
        }
        if let Some((of, greatest, earlier)) = floor
            && of == version_domain
            && (version < greatest || version == greatest && written(known.write_index.op(op)).is_some())
        {
            let explainer = known.explainer();
            if written(known.write_index.op(op)).is_none() {
                let reason = format!(
                    "{} with version {version}, but {} with version {greatest} had returned {} before {} began",
                    explainer.sentence(op),
                    explainer.noun(earlier),
                    explainer.gap(earlier, op),
                    explainer.short(op),
                );
                return Some(known.violation(AnomalyClass::StaleRead, op, &[earlier], reason));
            }
            let reason = format!(
                "{} of process {} got version {version}, but {} with version {greatest} had returned {} before it was invoked",
                explainer.noun(op),
                known.write_index.op(op).process,
                explainer.noun(earlier),
                explainer.gap(earlier, op),
            );
            return Some(known.violation(AnomalyClass::WriteOrderInversion, op, &[earlier], reason));
        }
    }
    None
}
