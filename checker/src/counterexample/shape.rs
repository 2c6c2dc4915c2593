//! The shape of a counterexample: what it has in common with others that show the same.

use std::collections::{BTreeMap, BTreeSet};

use super::{Counterexample, EvidenceOp, Weakening};
use crate::history::{Action, Key, Outcome, Value};

/// What stands between ops of which the first returned before the second began.
const BEFORE: &str = " > ";
/// What stands between ops that began with no return between them.
const BESIDE: &str = " | ";

impl Counterexample {
    /// What each op does to the evidence, with values named by first appearance, and no more order than time gives:
    /// `write a > write b > read a` of a stale read, whoever took part and when.
    ///
    /// Which op it was is chance where another one shows the same. So a cas that has succeeded is the write of its value, one
    /// that has failed a read of what it found, and whoever read a value that was written has shown no more than that the write
    /// had happened by then. Nil is what each register was given first. Only of the culprit it counts that it was a cas, since a
    /// read mode may be wrong where updates are right.
    #[must_use]
    pub fn shape(&self) -> String {
        let deeds = self.ops.iter();
        let mut deeds: Vec<Deed> = deeds
            .map(|evidence| Deed::new(evidence, evidence.index == self.culprit))
            .collect();
        let of_nil = deeds.iter().filter(|deed| deed.value == Some(None));
        let of_nil: BTreeSet<Key> = of_nil.map(|deed| deed.key).collect();
        deeds.extend(of_nil.into_iter().map(Deed::initial));
        let mut seen = Vec::new();
        let groups = groups(without_witnesses(&deeds)).into_iter().map(|group| {
            let told: Vec<String> = group.iter().map(|deed| tell(deed, &mut seen)).collect();
            told.join(BESIDE)
        });
        groups.collect::<Vec<String>>().join(BEFORE)
    }
}

/// What an op does to the evidence.
#[derive(Clone, Debug)]
struct Deed {
    is_culprit: bool,
    verb: &'static str,
    key: Key,
    /// What it wrote or saw; the inner `None` is nil. None where it saw nothing.
    value: Option<Option<Value>>,
    /// Nanoseconds, from 1: before that registers got their first value.
    start: u64,
    /// `u64::MAX` where it never returned, as far as that counts.
    end: u64,
}

impl Deed {
    fn new(evidence: &EvidenceOp, is_culprit: bool) -> Self {
        let op = &evidence.op;
        let (verb, value) = match (op.action, op.outcome) {
            (Action::Read, _) => ("read", op.observed),
            (Action::Write { value }, _) => ("write", Some(Some(value))),
            (Action::Cas { from, .. }, Outcome::Ok) if is_culprit => ("cas", Some(Some(from))),
            (Action::Cas { .. }, Outcome::Fail) if is_culprit => ("cas", op.observed),
            (Action::Cas { .. }, Outcome::Fail) => ("read", op.observed),
            (Action::Cas { to, .. }, _) => ("write", Some(Some(to))),
        };
        let is_pending = matches!(
            evidence.weakened,
            Some(Weakening::Pending | Weakening::AsPendingWrite)
        );
        let has_returned = op.outcome != Outcome::Info && !is_pending;
        Self {
            is_culprit,
            verb,
            key: op.key,
            value,
            start: op.invoked_ns.saturating_add(1),
            end: op
                .completed_ns
                .filter(|_| has_returned)
                .map_or(u64::MAX, |end| end.saturating_add(1)),
        }
    }

    /// How a register got its first value.
    fn initial(key: Key) -> Self {
        Self {
            is_culprit: false,
            verb: "write",
            key,
            value: Some(None),
            start: 0,
            end: 0,
        }
    }

    fn writes(&self, key: Key, value: Option<Option<Value>>) -> bool {
        self.verb == "write" && self.key == key && self.value == value
    }
}

/// Without the reads, but the culprit, of what others wrote: the write had happened when they returned.
fn without_witnesses(deeds: &[Deed]) -> Vec<Deed> {
    let (witnesses, mut left): (Vec<Deed>, Vec<Deed>) = deeds.iter().cloned().partition(|deed| {
        let is_written = || deeds.iter().any(|other| other.writes(deed.key, deed.value));
        deed.verb == "read" && !deed.is_culprit && is_written()
    });
    for witness in witnesses {
        let write = left
            .iter_mut()
            .find(|deed| deed.writes(witness.key, witness.value));
        if let Some(write) = write {
            write.end = write.end.min(witness.end);
        }
    }
    left
}

/// In groups: between the ops of one none returned, so that the order in which they began is chance. Within a group they stand by
/// what they do.
fn groups(deeds: Vec<Deed>) -> Vec<Vec<Deed>> {
    let mut ends: Vec<u64> = deeds.iter().map(|deed| deed.end).collect();
    ends.sort_unstable();
    let mut groups: BTreeMap<usize, Vec<Deed>> = BTreeMap::new();
    for deed in deeds {
        let returned_before = ends.partition_point(|end| *end < deed.start);
        groups.entry(returned_before).or_default().push(deed);
    }
    // Of what does the same, what the later ops are about comes first.
    let mut later = Vec::new();
    let mut sorted: Vec<Vec<Deed>> = Vec::new();
    for mut group in Vec::from_iter(groups.into_values()).into_iter().rev() {
        group.sort_by_key(|deed| {
            let seen = later.iter().position(|value| *value == deed.value);
            (deed.end == u64::MAX, deed.verb, seen.unwrap_or(usize::MAX))
        });
        later.extend(group.iter().map(|deed| deed.value));
        sorted.push(group);
    }
    sorted.reverse();
    sorted
}

/// The deed, with its value by its place among those seen: `a` to `z`, then `a1`, ...
fn tell(deed: &Deed, seen: &mut Vec<(Key, Option<Value>)>) -> String {
    let Some(value) = deed.value else {
        return format!("{} ?", deed.verb);
    };
    let value = (deed.key, value);
    let at = seen.iter().position(|known| *known == value).unwrap_or_else(|| {
        seen.push(value);
        seen.len() - 1
    });
    let letter = char::from(b'a' + (at % 26) as u8);
    match at / 26 {
        0 => format!("{} {letter}", deed.verb),
        round => format!("{} {letter}{round}", deed.verb),
    }
}
