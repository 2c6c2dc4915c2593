//! Prefix consistency: a session or node that has seen the writes up to a version never sees fewer.
//!
//! An operation that saw version `v` of its key saw a prefix of the write order that ends at or after `v`, and
//! before that key's next write. Growing prefixes therefore exist if and only if the greedy ones work, each of
//! which ends at the greatest version seen so far, the *floor*. They work unless the key's next write is at or
//! below the floor. Floors cover comparable versions; [`super::across`] handles keys whose versions are not
//! comparable.

use rustc_hash::FxHashMap;

use super::finding::{Known, KnownWrite};
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Key, NodeName, Op, Outcome, ProcessId};
use crate::write_index::written;

/// The greatest version seen so far, and the operation that saw it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Floor {
    version: u64,
    op: u32,
}

/// Checks each session's operations.
pub(super) fn sessions(known: &Known<'_>) -> Option<Counterexample> {
    growing(known, |_| true)
}

/// Checks each session's reads, ignoring its writes.
pub(super) fn reads(known: &Known<'_>) -> Option<Counterexample> {
    growing(known, |op| written(op).is_none())
}

/// Checks that each session's prefixes grow over the selected operations.
fn growing(known: &Known<'_>, counts: impl Fn(&Op) -> bool) -> Option<Counterexample> {
    let mut order: Vec<(u64, u32)> = known
        .ops()
        .filter(|(_, op)| counts(op))
        .map(|(position, op)| (op.invoked_ns, position))
        .collect();
    order.sort_unstable();
    let mut floors: FxHashMap<(ProcessId, Key), Floor> = FxHashMap::default();
    for (_, position) in order {
        let op = known.write_index.op(position);
        let Some(version) = known.write_index.version(op) else {
            continue;
        };
        let session = (op.process, known.version_domain(op.key));
        if let Some(floor) = floors.get(&session).copied() {
            if written(op).is_some() && version <= floor.version {
                return Some(own_write_behind(known, floor, position, version));
            }
            if let Some(missed) = missed(known, floor, op, version) {
                return Some(session_behind(known, floor, position, version, missed));
            }
        }
        let here = Floor {
            version,
            op: position,
        };
        let floor = floors.entry(session).or_insert(here);
        // Among operations that saw the same version, keep the first as the earliest evidence.
        if here.version > floor.version {
            *floor = here;
        }
    }
    None
}

/// Checks each serving node.
pub(super) fn nodes(known: &Known<'_>) -> Option<Counterexample> {
    let group = |op: &Op| Some((op.served_by?, 0, known.version_domain(op.key)));
    backward(known, AnomalyClass::NodeWentBackward, group)
}

/// Checks each node within each term.
pub(super) fn leaders(known: &Known<'_>) -> Option<Counterexample> {
    let group = |op: &Op| Some((op.served_by?, op.term?, known.version_domain(op.key)));
    backward(known, AnomalyClass::LeaderWentBackward, group)
}

/// The write of the op's key that it did not see, though it is at or below the floor.
fn missed(known: &Known<'_>, floor: Floor, op: &Op, version: u64) -> Option<KnownWrite> {
    known
        .next_write(op.key, version)
        .filter(|next| next.version <= floor.version)
}

fn own_write_behind(known: &Known<'_>, floor: Floor, position: u32, version: u64) -> Counterexample {
    let reason = format!(
        "process {}'s {} was ordered before what that process had seen: it got version {version} after {}, \
         which has version {}",
        known.write_index.op(position).process,
        known.explainer().noun(position),
        earlier(known, floor),
        floor.version,
    );
    known.violation(
        AnomalyClass::SessionOrderViolation,
        position,
        &[floor.op, position],
        reason,
    )
}

fn session_behind(
    known: &Known<'_>,
    floor: Floor,
    position: u32,
    version: u64,
    missed: KnownWrite,
) -> Counterexample {
    let (before, op) = (known.write_index.op(floor.op), known.write_index.op(position));
    let class = if written(before).is_none() && before.key == op.key {
        AnomalyClass::NonMonotonicReads
    } else {
        AnomalyClass::SessionOrderViolation
    };
    let reason = format!(
        "process {} went back in time: after {} with version {}, {} with version {version}, without {} with version {}",
        op.process,
        earlier(known, floor),
        floor.version,
        known.explainer().describe_action(position),
        known.explainer().noun(missed.op),
        missed.version,
    );
    known.violation(class, position, &[floor.op, missed.op, position], reason)
}

/// "its own write 5", "its own read of key 7", where the floor comes from.
fn earlier(known: &Known<'_>, floor: Floor) -> String {
    let op = known.write_index.op(floor.op);
    format!("its own {} on key {}", op.describe(), op.key)
}

/// A node, a term and a domain of comparable versions.
type Group = (NodeName, u64, Key);

/// Within each group, ops that returned before another was invoked set its floor.
fn backward(
    known: &Known<'_>,
    class: AnomalyClass,
    group: impl Fn(&Op) -> Option<Group>,
) -> Option<Counterexample> {
    // (group, time, op): by invocation, and by return with the version shown.
    let mut invoked: Vec<(Group, u64, u32)> = Vec::new();
    let mut returned: Vec<(Group, u64, Floor)> = Vec::new();
    for (position, op) in known.ops().filter(|(_, op)| op.outcome != Outcome::Info) {
        let (Some(group), Some(version)) = (group(op), known.write_index.version(op)) else {
            continue;
        };
        invoked.push((group, op.invoked_ns, position));
        returned.push((
            group,
            op.end_ns(),
            Floor {
                version,
                op: position,
            },
        ));
    }
    invoked.sort();
    returned.sort();
    let mut next = 0;
    let mut floor: Option<(Group, Floor)> = None;
    for (group, start, position) in invoked {
        while next < returned.len() && (returned[next].0, returned[next].1) < (group, start) {
            let (of, _, here) = returned[next];
            floor = match floor {
                Some((same, before)) if same == of && before.version >= here.version => floor,
                _ => Some((of, here)),
            };
            next += 1;
        }
        let Some((_, floor)) = floor.filter(|(of, _)| *of == group) else {
            continue;
        };
        let op = known.write_index.op(position);
        let Some(version) = known.write_index.version(op) else {
            continue;
        };
        if let Some(missed) = missed(known, floor, op, version) {
            return Some(node_behind(known, class, floor, position, version, missed));
        }
    }
    None
}

fn node_behind(
    known: &Known<'_>,
    class: AnomalyClass,
    floor: Floor,
    position: u32,
    version: u64,
    missed: KnownWrite,
) -> Counterexample {
    let explainer = known.explainer();
    let op = known.write_index.op(position);
    let nodes = &known.history().nodes;
    let node = op
        .served_by
        .and_then(|n| nodes.get(usize::from(n.0)))
        .map_or("the node", String::as_str);
    let term = op.term.filter(|_| class == AnomalyClass::LeaderWentBackward);
    let term = term.map_or(String::new(), |term| format!(" in term {term}"));
    let reason = format!(
        "{node}{term} went back in time: it served {} with version {}, and {} later {} there with version \
         {version}, without {} with version {}",
        explainer.noun(floor.op),
        floor.version,
        explainer.gap(floor.op, position),
        explainer.sentence(position),
        explainer.noun(missed.op),
        missed.version,
    );
    known.violation(class, position, &[floor.op, missed.op, position], reason)
}
