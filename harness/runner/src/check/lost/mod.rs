//! Writes that are gone for good.
//!
//! That a read misses a write shows no more than that its node did not have it just then. A write is lost only if it is known to
//! have happened, since it was acknowledged, or read by a mode that claims linearizability; and if a later op shows that the
//! system goes on without it:
//!
//! - a cas found an older value: nil, or one whose own update had returned before the lost one was invoked. Updates, unlike
//!   reads, have one path in every system, its order of updates: what they find there tells of the order itself;
//! - an update has the lost one's place in the order (its version), for another key or value; or
//! - when nobody wrote any more, every node that serves reads was asked for the key, and all showed the same older value, one of them by a mode
//!   that claims linearizability;
//!
//! and if nothing that claims to see the newest value ever showed it again: neither an update, nor a read by a mode that claims
//! linearizability. In a linearizable history none of this can happen, so that a system without a fault has no lost write. What
//! is found is a lower bound. It takes values that are unique, as the workloads write them.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use splitbrain_checker::history::{Action, History, Key, NodeName, Op, Outcome, Value, VersionScope};
use splitbrain_checker::linearizable::decide_linearizable;
use splitbrain_checker::sort::SortByInts;
use splitbrain_service::wire::ErrorCode;

use super::results;

/// How long keys may be searched for whether they are linearizable, where their versions contradict each other.
const SEARCH_TIME: Duration = Duration::from_secs(10);

/// What became of the acknowledged updates of a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lost {
    /// How many there were.
    pub acknowledged: u64,
    /// How many of them are gone.
    pub lost: u64,
    /// What shows it for one of them.
    pub reason: Option<String>,
}

/// An update that happened, with the value that it left.
#[derive(Clone, Copy)]
pub(super) struct Update<'a> {
    pub(super) op: &'a Op,
    value: Value,
    /// When it was first known to have happened: it returned, or was seen.
    pub(super) known_ns: u64,
}

/// An update that was lost, and an op that shows it.
#[derive(Clone, Copy)]
pub(super) struct Gone<'a> {
    pub(super) update: Update<'a>,
    by: &'a Op,
}

/// Counts the acknowledged updates of `history`, and those that were lost, of a system that counts its `versions` so.
/// `is_witness` says of ops whether they claim to see the newest value.
pub fn lost(history: &History, versions: VersionScope, is_witness: impl Fn(&Op) -> bool) -> Lost {
    let is_acknowledged = |op: &&Op| op.outcome == Outcome::Ok && op.action != Action::Read;
    let gone = gone(history, versions, is_witness);
    let mut lost = gone
        .iter()
        .filter(|gone| is_acknowledged(&gone.update.op))
        .peekable();
    Lost {
        acknowledged: history.ops.iter().filter(is_acknowledged).count() as u64,
        reason: lost.peek().map(|gone| reason(&gone.update, gone.by)),
        lost: lost.count() as u64,
    }
}

/// All updates that were lost, in the order of their keys and values.
pub(super) fn gone<'a>(
    history: &'a History,
    versions: VersionScope,
    is_witness: impl Fn(&Op) -> bool,
) -> Vec<Gone<'a>> {
    let seen = sightings(history, &is_witness);
    let mut updates: BTreeMap<Key, Vec<Update<'_>>> = BTreeMap::new();
    for update in history.ops.iter().filter_map(|op| happened(op, &seen)) {
        updates.entry(update.op.key).or_default().push(update);
    }
    let mut missing = not_found(history, &updates, &in_the_end(history, &is_witness));
    for gone in displaced(history, &updates, versions) {
        missing.entry(id(&gone.update)).or_insert(gone);
    }
    let seen_later = |gone: &Gone<'_>| {
        let seen = seen.get(&id(&gone.update));
        seen.is_some_and(|seen| seen.last_ns > gone.by.invoked_ns)
    };
    missing.into_values().filter(|gone| !seen_later(gone)).collect()
}

type Id = (Key, Value);

fn id(update: &Update<'_>) -> Id {
    (update.op.key, update.value)
}

/// An update that happened: it was acknowledged, or somebody saw its value.
fn happened<'a>(op: &'a Op, seen: &HashMap<Id, Seen>) -> Option<Update<'a>> {
    let (id, _) = written(op)?;
    let known_ns = match op.outcome {
        Outcome::Ok => op.end_ns(),
        _ => seen.get(&id)?.first_ns,
    };
    let (_, value) = id;
    Some(Update { op, value, known_ns })
}

/// What a cas found in the register; the inner `None` is nil.
fn found_by_cas(op: &Op) -> Option<Option<Value>> {
    match (op.action, op.outcome) {
        (Action::Cas { from, .. }, Outcome::Ok) => Some(Some(from)),
        (Action::Cas { .. }, Outcome::Fail) => op.observed,
        _ => None,
    }
}

/// When ops ended that showed a value.
struct Seen {
    first_ns: u64,
    last_ns: u64,
}

/// For each value when it was shown by ops that claim to see the newest, other than its own update.
fn sightings(history: &History, is_witness: impl Fn(&Op) -> bool) -> HashMap<Id, Seen> {
    let mut seen: HashMap<Id, Seen> = HashMap::new();
    for op in &history.ops {
        let shown = match op.action {
            Action::Read if op.outcome == Outcome::Ok && is_witness(op) => op.observed,
            Action::Read => None,
            _ => found_by_cas(op),
        };
        if let Some(Some(value)) = shown {
            let end_ns = op.end_ns();
            let seen = seen.entry((op.key, value)).or_insert(Seen {
                first_ns: end_ns,
                last_ns: end_ns,
            });
            seen.first_ns = end_ns.min(seen.first_ns);
            seen.last_ns = end_ns.max(seen.last_ns);
        }
    }
    seen
}

/// Reads that show what every node had of their keys in the end: after the last update of all, each node that clients ask was
/// asked for the key, and what it answered last was the same for all. The latest read stands for those of its key.
fn in_the_end(history: &History, is_witness: impl Fn(&Op) -> bool) -> Vec<&Op> {
    let updates = history.ops.iter().filter(|op| op.action != Action::Read);
    let quiet_ns = updates.flat_map(|op| [Some(op.invoked_ns), op.completed_ns]);
    let quiet_ns = quiet_ns.flatten().max().unwrap_or(0);
    let mut nodes: HashSet<NodeName> = history.ops.iter().filter_map(|op| op.node).collect();
    // The followers of many systems reject every read, and so have no say.
    let mut rejects: HashMap<Option<NodeName>, bool> = HashMap::new();
    for op in history.ops.iter().filter(|op| op.invoked_ns > quiet_ns) {
        *rejects.entry(op.node).or_insert(true) &= op.error == Some(ErrorCode::TEMPORARILY_UNAVAILABLE.0);
    }
    nodes.retain(|node| rejects.get(&Some(*node)) != Some(&true));
    let mut last: BTreeMap<Key, BTreeMap<NodeName, &Op>> = BTreeMap::new();
    // Later ones take the place of earlier ones.
    for op in history.ops.iter().filter(|op| op.invoked_ns > quiet_ns) {
        if let (Outcome::Ok, Some(node)) = (op.outcome, op.node) {
            last.entry(op.key).or_default().insert(node, op);
        }
    }
    let agreed = last.into_values().filter_map(|reads| {
        let latest = *reads.values().max_by_key(|op| op.invoked_ns)?;
        let is_agreed = reads.values().all(|op| op.observed == latest.observed);
        let is_witnessed = reads.values().any(|op| is_witness(op));
        (reads.len() == nodes.len() && is_agreed && is_witnessed).then_some(latest)
    });
    agreed.collect()
}

/// Updates that a later cas did not find, or the last reads of all.
fn not_found<'a>(
    history: &'a History,
    updates: &BTreeMap<Key, Vec<Update<'a>>>,
    last_reads: &[&'a Op],
) -> BTreeMap<Id, Gone<'a>> {
    let ends: HashMap<Id, u64> = history
        .ops
        .iter()
        .filter_map(written)
        .map(|(id, op)| (id, op.end_ns()))
        .collect();
    let mut missing = BTreeMap::new();
    let by_start: BTreeMap<Key, ByStart<'a>> = updates
        .iter()
        .map(|(key, updates)| (*key, ByStart::new(updates)))
        .collect();
    let by_cas = (history.ops.iter()).filter_map(|op| Some((op, found_by_cas(op)?)));
    let in_the_end = last_reads.iter().filter_map(|op| Some((*op, op.observed?)));
    for (by, found) in by_cas.chain(in_the_end) {
        let Some(of_key) = by_start.get(&by.key) else {
            continue;
        };
        // Nil was there before everything. A value that nobody wrote, or that may have come at any time, says nothing.
        let after_ns = match found {
            None => None,
            Some(value) => match ends.get(&(by.key, value)) {
                Some(end_ns) => Some(*end_ns),
                None => continue,
            },
        };
        for update in of_key.between(after_ns, by.invoked_ns) {
            missing.entry(id(&update)).or_insert(Gone { update, by });
        }
    }
    missing
}

/// A write or cas that may have happened, by what it wrote.
fn written(op: &Op) -> Option<(Id, &Op)> {
    match op.action {
        Action::Write { value } | Action::Cas { to: value, .. } if op.outcome != Outcome::Fail => {
            Some(((op.key, value), op))
        }
        _ => None,
    }
}

/// The updates of a key in the order of their invocation.
struct ByStart<'a> {
    updates: Vec<Update<'a>>,
    /// When the first among this one and all that follow it was known to have happened.
    first_ends: Vec<u64>,
}

impl<'a> ByStart<'a> {
    fn new(updates: &[Update<'a>]) -> Self {
        let mut updates = updates.to_vec();
        updates.sort_by_ints(|update| update.op.invoked_ns);
        let mut first_ends: Vec<u64> = updates.iter().map(|update| update.known_ns).collect();
        for at in (1..first_ends.len()).rev() {
            first_ends[at - 1] = first_ends[at - 1].min(first_ends[at]);
        }
        Self { updates, first_ends }
    }

    /// Those invoked after one moment, if there is one, and known to have happened before another.
    fn between(&self, after_ns: Option<u64>, before_ns: u64) -> Vec<Update<'a>> {
        let first = after_ns.map_or(0, |after_ns| {
            self.updates
                .partition_point(|update| update.op.invoked_ns <= after_ns)
        });
        let mut found = Vec::new();
        let mut at = first;
        // As good as always there is none, which the first look tells.
        while at < self.updates.len() && self.first_ends[at] < before_ns {
            let update = self.updates[at];
            if update.known_ns < before_ns {
                found.push(update);
            }
            at += 1;
        }
        found
    }
}

/// A place in an order of updates: a version, and the key whose order it is where each has its own.
type Place = (Option<Key>, u64);

/// Updates whose version another update took, which was invoked when they were known to have happened. Where each key has its own
/// count, there is no order of updates but that of the key, and a linearizable key has lost nothing.
fn displaced<'a>(
    history: &'a History,
    updates: &BTreeMap<Key, Vec<Update<'a>>>,
    versions: VersionScope,
) -> Vec<Gone<'a>> {
    if versions == VersionScope::None {
        return Vec::new();
    }
    let realm = |key: Key| (versions != VersionScope::AllKeys).then_some(key);
    let mut by_version: HashMap<Place, Vec<(Id, &Op)>> = HashMap::new();
    for op in &history.ops {
        let shown = match (written(op), op.outcome) {
            (Some((id, _)), Outcome::Ok) => Some(id),
            _ => found_by_cas(op).flatten().map(|value| (op.key, value)),
        };
        if let (Some(shown), Some(version)) = (shown, op.version) {
            by_version
                .entry((realm(op.key), version.0))
                .or_default()
                .push((shown, op));
        }
    }
    let taker = |update: &Update<'a>| {
        let others = by_version.get(&(realm(update.op.key), update.op.version?.0))?;
        let later =
            (others.iter()).filter(|(other, op)| *other != id(update) && op.invoked_ns > update.known_ns);
        let (_, by) = later.min_by_key(|(_, op)| op.invoked_ns)?;
        Some(Gone { update: *update, by })
    };
    let mut found: Vec<Gone<'a>> = updates.values().flatten().filter_map(taker).collect();
    if versions != VersionScope::AllKeys && !found.is_empty() {
        let linearizable = linearizable_keys(history);
        found.retain(|gone| !linearizable.contains(&gone.update.op.key));
    }
    found
}

fn linearizable_keys(history: &History) -> HashSet<Key> {
    let keys = decide_linearizable(history, &results::options(SEARCH_TIME));
    let held = keys.iter().filter(|key| key.linearizable == Ok(true));
    held.map(|key| key.key).collect()
}

fn reason(update: &Update<'_>, by: &Op) -> String {
    let Update { op, .. } = update;
    let gap_ms = by.invoked_ns.saturating_sub(op.end_ns()) as f64 / 1e6;
    format!(
        "process {} had received the response to its {} (key {}) when, {gap_ms:.1} ms later, process {} \
         invoked {}, whose response shows an order of updates without it",
        op.process, op.action, op.key, by.process, by.action
    )
}
