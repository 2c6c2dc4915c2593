//! The four session guarantees of Terry et al., "Session guarantees for weakly consistent replicated data" (PDIS
//! 1994), section 3, checked by versions. If versions span all keys, the guarantees on writes compare across keys.
//! Those on reads apply per key, because a read shows only its own. Together they imply more: see [`across_keys`].
//!
//! A session is a process. Its last operation may be indeterminate, and constrains nothing because none follows it.

use std::hash::Hash;
use std::ops::ControlFlow;

use rustc_hash::FxHashMap;

use super::causality::{self, Event};
use super::finding::Known;
use crate::budget::{Budget, LimitExceeded};
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Action, Key, Op, ProcessId};
use crate::write_index::{observed, written};

/// The role of an operation in a guarantee.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Read,
    Write,
}

impl Side {
    fn has(self, op: &Op) -> bool {
        match self {
            Self::Read => observed(op).is_some(),
            Self::Write => written(op).is_some(),
        }
    }
}

/// The first violation of any of the four.
pub(super) fn all(known: &Known<'_>) -> Option<Counterexample> {
    let guarantees = [
        monotonic_reads,
        read_your_writes,
        monotonic_writes,
        writes_follow_reads,
    ];
    guarantees.into_iter().find_map(|guarantee| guarantee(known))
}

/// A read that misses a write on which its session depends. The four guarantees must hold individually.
pub(super) fn across_keys(
    known: &Known<'_>,
    budget: &Budget,
) -> Result<Option<Counterexample>, LimitExceeded> {
    let (events, version) = (events(known), |at: u32| {
        known.write_index.version(known.write_index.op(at))
    });
    let check = |read, write| match version(read) < version(write) {
        true => ControlFlow::Break(Ok((read, write))),
        false => ControlFlow::Continue(()),
    };
    let spend = |steps| match budget.spend_steps(steps, 0) {
        Ok(()) => ControlFlow::Continue(()),
        Err(exceeded) => ControlFlow::Break(Err(exceeded)),
    };
    let Some((read, write)) = causality::each_required_write(&events, spend, check)
        .break_value()
        .transpose()?
    else {
        return Ok(None);
    };
    let path = causality::path(&events, write, read);
    let name = |at: &u32| {
        let op = known.write_index.op(*at);
        format!("process {}'s {} of key {}", op.process, op.describe(), op.key)
    };
    let reason = format!(
        "{} missed {}, on which it depends through {}",
        name(&read),
        name(&write),
        Vec::from_iter(path[1..path.len() - 1].iter().map(name)).join(", then ")
    );
    Ok(Some(known.violation(
        AnomalyClass::SessionOrderViolation,
        read,
        &path,
        reason,
    )))
}

/// The dependencies among the operations whose versions are known.
fn events(known: &Known<'_>) -> Vec<Event> {
    let versioned = known
        .ops()
        .filter_map(|(at, op)| Some((op.invoked_ns, at, known.write_index.version(op)?)));
    let mut order = Vec::from_iter(versioned);
    order.sort_unstable();
    // The write of each version, unless several report it.
    let mut writes = FxHashMap::default();
    for &(_, at, version) in order
        .iter()
        .filter(|it| Side::Write.has(known.write_index.op(it.1)))
    {
        let entry = writes.entry((known.write_index.op(at).key, version));
        entry.and_modify(|write| *write = None).or_insert(Some(at));
    }
    let mut events = vec![Event::default(); known.history().ops.len()];
    let mut sessions = FxHashMap::<ProcessId, (Option<u32>, Option<u32>)>::default();
    for (_, at, version) in order {
        let op = known.write_index.op(at);
        let (is_write, (last_write, last_read)) =
            (Side::Write.has(op), sessions.entry(op.process).or_default());
        let source = match op.action {
            _ if !is_write => writes.get(&(op.key, version)).copied().flatten(),
            Action::Cas { from, .. } => (known.write_index.writers(op.key, from))
                .filter(|writers| writers.count == 1)
                .map(|writers| writers.first)
                .filter(|write| {
                    known
                        .write_index
                        .version(known.write_index.op(*write))
                        .is_some_and(|it| it < version)
                }),
            _ => None,
        };
        events[at as usize] = Event {
            key: op.key.0,
            is_read: !is_write,
            is_write,
            last_write: *last_write,
            last_read: *last_read,
            source,
        };
        *(if is_write { last_write } else { last_read }) = Some(at);
    }
    events
}

/// Reads of a key never go backward.
pub(super) fn monotonic_reads(known: &Known<'_>) -> Option<Counterexample> {
    let (earlier, later, versions) = behind(known, Side::Read, Side::Read, of_key)?;
    let reason = explain(known, earlier, later, versions, "had read");
    Some(known.violation(AnomalyClass::NonMonotonicReads, later, &[earlier], reason))
}

/// Reads of a key see the session's own writes, or later ones.
pub(super) fn read_your_writes(known: &Known<'_>) -> Option<Counterexample> {
    let (earlier, later, versions) = behind(known, Side::Write, Side::Read, of_key)?;
    let reason = explain(known, earlier, later, versions, "had written");
    Some(known.violation(AnomalyClass::OwnWriteUnseen, later, &[earlier], reason))
}

/// The session's writes are ordered as it issued them.
pub(super) fn monotonic_writes(known: &Known<'_>) -> Option<Counterexample> {
    let (earlier, later, versions) = behind(known, Side::Write, Side::Write, by_domain(known))?;
    let reason = explain(known, earlier, later, versions, "had written");
    Some(known.violation(AnomalyClass::NonMonotonicWrites, later, &[earlier], reason))
}

/// The session's writes are ordered after what it had read.
pub(super) fn writes_follow_reads(known: &Known<'_>) -> Option<Counterexample> {
    let (earlier, later, versions) = behind(known, Side::Read, Side::Write, by_domain(known))?;
    let reason = explain(known, earlier, later, versions, "had read");
    Some(known.violation(AnomalyClass::WriteBeforeOwnRead, later, &[earlier], reason))
}

fn of_key(op: &Op) -> (ProcessId, Key) {
    (op.process, op.key)
}

fn by_domain(known: &Known<'_>) -> impl Fn(&Op) -> (ProcessId, Key) {
    |op| (op.process, known.version_domain(op.key))
}

/// The first operation of type `later` that is behind an earlier one of type `earlier` in its group. Its version is
/// smaller or, for a write, not greater. Returns the positions and versions of both.
fn behind<G: Eq + Hash>(
    known: &Known<'_>,
    earlier: Side,
    later: Side,
    group: impl Fn(&Op) -> G,
) -> Option<(u32, u32, (u64, u64))> {
    let mut order: Vec<(u64, u32)> = known.ops().map(|(at, op)| (op.invoked_ns, at)).collect();
    order.sort_unstable();
    // Per group, the greatest version so far and the first op that showed it.
    let mut floors: FxHashMap<G, (u64, u32)> = FxHashMap::default();
    for (_, position) in order {
        let op = known.write_index.op(position);
        let Some(version) = known.write_index.version(op) else {
            continue;
        };
        if later.has(op)
            && let Some((floor, by)) = floors.get(&group(op)).copied()
            && (version < floor || (version == floor && later == Side::Write))
        {
            return Some((by, position, (floor, version)));
        }
        if earlier.has(op) {
            let floor = floors.entry(group(op)).or_insert((version, position));
            if version > floor.0 {
                *floor = (version, position);
            }
        }
    }
    None
}

/// "process 3 read 4 of key 1 with version 2, but before that it had written version 5 of key 1 (write 7)".
fn explain(known: &Known<'_>, earlier: u32, later: u32, versions: (u64, u64), had: &str) -> String {
    let explainer = known.explainer();
    let before = known.write_index.op(earlier);
    format!(
        "{} of key {} with version {}, but before that it {had} version {} of key {} ({})",
        explainer.sentence(later),
        known.write_index.op(later).key,
        versions.1,
        versions.0,
        before.key,
        before.describe(),
    )
}
