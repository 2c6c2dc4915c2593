//! The shape of a counterexample, which is the same for all instances of an anomaly.

use std::collections::{BTreeMap, BTreeSet};

use super::{Counterexample, EvidenceOp, Weakening};
use crate::history::{Action, Key, Outcome, Value};

/// The separator between operations of which the first completed before the second began.
const BEFORE: &str = " > ";
/// The separator between operations that began with no completion between them.
const BESIDE: &str = " | ";

impl Counterexample {
    /// A canonical description, with values named by first appearance and only the real-time order. For example, any
    /// stale read is `write a > write b > read a`, regardless of its processes and times.
    ///
    /// Equivalent operations are normalized. A successful cas becomes a write, and a failed one a read of the value it
    /// found. A read of a written value only bounds the time of that write. Nil is an initial write. Only the culprit
    /// remains a cas, because a read mode can be wrong while updates are correct.
    #[must_use]
    pub fn shape(&self) -> String {
        let op_shapes = self.ops.iter();
        let mut op_shapes: Vec<OpShape> = op_shapes
            .map(|evidence| OpShape::new(evidence, evidence.index == self.culprit))
            .collect();
        let of_nil = op_shapes.iter().filter(|op_shape| op_shape.value == Some(None));
        let of_nil: BTreeSet<Key> = of_nil.map(|op_shape| op_shape.key).collect();
        op_shapes.extend(of_nil.into_iter().map(OpShape::initial));
        let mut seen = Vec::new();
        let groups = groups(without_witnesses(&op_shapes)).into_iter().map(|group| {
            let described: Vec<String> = group
                .iter()
                .map(|op_shape| describe(op_shape, &mut seen))
                .collect();
            described.join(BESIDE)
        });
        groups.collect::<Vec<String>>().join(BEFORE)
    }
}

/// The normalized form of an operation.
#[derive(Clone, Debug)]
struct OpShape {
    is_culprit: bool,
    verb: &'static str,
    key: Key,
    /// The value that it wrote or saw, if any. The inner `None` is nil.
    value: Option<Option<Value>>,
    /// In nanoseconds from 1, because the initial writes come earlier.
    start: u64,
    /// `u64::MAX` if it counts as never completed.
    end: u64,
}

impl OpShape {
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

    /// The initial write of a register.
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

/// Removes reads of written values, except the culprit, and uses each to bound the end of its write.
fn without_witnesses(op_shapes: &[OpShape]) -> Vec<OpShape> {
    let (witnesses, mut left): (Vec<OpShape>, Vec<OpShape>) =
        op_shapes.iter().cloned().partition(|op_shape| {
            let is_written = || {
                op_shapes
                    .iter()
                    .any(|other| other.writes(op_shape.key, op_shape.value))
            };
            op_shape.verb == "read" && !op_shape.is_culprit && is_written()
        });
    for witness in witnesses {
        let write = left
            .iter_mut()
            .find(|op_shape| op_shape.writes(witness.key, witness.value));
        if let Some(write) = write {
            write.end = write.end.min(witness.end);
        }
    }
    left
}

/// Groups operations that have no completion between their invocations, so that their order is arbitrary. Each group is
/// sorted by operation type.
fn groups(op_shapes: Vec<OpShape>) -> Vec<Vec<OpShape>> {
    let mut ends: Vec<u64> = op_shapes.iter().map(|op_shape| op_shape.end).collect();
    ends.sort_unstable();
    let mut groups: BTreeMap<usize, Vec<OpShape>> = BTreeMap::new();
    for op_shape in op_shapes {
        let returned_before = ends.partition_point(|end| *end < op_shape.start);
        groups.entry(returned_before).or_default().push(op_shape);
    }
    // Among equal types, those whose values later operations use come first.
    let mut later = Vec::new();
    let mut sorted: Vec<Vec<OpShape>> = Vec::new();
    for mut group in Vec::from_iter(groups.into_values()).into_iter().rev() {
        group.sort_by_key(|op_shape| {
            let seen = later.iter().position(|value| *value == op_shape.value);
            (
                op_shape.end == u64::MAX,
                op_shape.verb,
                seen.unwrap_or(usize::MAX),
            )
        });
        later.extend(group.iter().map(|op_shape| op_shape.value));
        sorted.push(group);
    }
    sorted.reverse();
    sorted
}

/// Formats an operation, naming its value by first appearance: `a` to `z`, then `a1`, ...
fn describe(op_shape: &OpShape, seen: &mut Vec<(Key, Option<Value>)>) -> String {
    let Some(value) = op_shape.value else {
        return format!("{} ?", op_shape.verb);
    };
    let value = (op_shape.key, value);
    let at = seen.iter().position(|known| *known == value).unwrap_or_else(|| {
        seen.push(value);
        seen.len() - 1
    });
    let letter = char::from(b'a' + (at % 26) as u8);
    match at / 26 {
        0 => format!("{} {letter}", op_shape.verb),
        round => format!("{} {letter}{round}", op_shape.verb),
    }
}
