//! Splits transactions on several keys into independent objects. A transaction connects all keys that it accesses, and
//! each connected component of keys is one object.

use std::borrow::Cow;

use rustc_hash::FxHashMap;

use super::TimedOp;
use super::lower::{Names, Object, ok_result, wrong_value};
use crate::call::{Call, Datum};

/// A step of a transaction.
pub(super) trait Step {
    /// The key that the step accesses.
    fn key(&mut self) -> &mut u32;
}

/// The key of a step, qualified by the transaction's `jepsen.independent` key if it has one, because independent
/// transactions reuse the same key names.
pub(super) fn within<'a>(call: &Call, key: &'a Datum) -> Cow<'a, Datum> {
    match &call.key {
        None => Cow::Borrowed(key),
        Some(recorded) => Cow::Owned(Datum::Vector(vec![recorded.clone(), key.clone()])),
    }
}

/// The value of a transaction: that of its completion, or that of its invocation if the completion has none.
pub(super) fn recorded(call: &Call) -> &Datum {
    let reported = ok_result(call).filter(|value| **value != Datum::Nil);
    reported.unwrap_or(&call.argument)
}

/// A step as recorded: the function, the key and the value.
pub(super) type RecordedStep<'a> = (&'a str, Cow<'a, Datum>, &'a Datum);

/// The steps of a transaction. If the completion has no value, the results of its reads are unknown and the reads are
/// omitted. They are kept if the invocation contains their results, as in histories that Knossos has completed.
pub(super) fn steps<'a>(call: &'a Call, expected: &str) -> Result<Vec<RecordedStep<'a>>, String> {
    let has_result = ok_result(call).is_some_and(|value| *value != Datum::Nil);
    let bad = || wrong_value(call, expected, recorded(call));
    let mut steps = Vec::new();
    for part in recorded(call).elements().ok_or_else(bad)? {
        let part = part.elements().ok_or_else(bad)?;
        let [f, key, value] = part[..] else {
            return Err(bad());
        };
        let f = f.as_name().ok_or_else(bad)?;
        if has_result || !f.starts_with('r') || *value != Datum::Nil {
            steps.push((f, within(call, key), value));
        }
    }
    Ok(steps)
}

/// An object with several keys. Its ops refer to the keys by their position in `keys`.
pub(super) struct Tied<S> {
    pub(super) keys: Vec<u32>,
    pub(super) ops: Vec<TimedOp<Vec<S>>>,
    pub(super) calls: Vec<u32>,
}

/// Splits transactions by connected component of keys. No transaction may be empty.
pub(super) fn split<S: Step + Clone>(object: Object<Vec<S>>) -> Vec<Tied<S>> {
    let mut parent: FxHashMap<u32, u32> = FxHashMap::default();
    for op in &object.ops {
        let mut steps = op.op.clone();
        let first = *steps[0].key();
        for step in &mut steps {
            let (a, b) = (root(&mut parent, first), root(&mut parent, *step.key()));
            parent.insert(a, b);
        }
    }
    let mut slots: FxHashMap<u32, usize> = FxHashMap::default();
    let mut all: Vec<(FxHashMap<u32, u32>, Tied<S>)> = Vec::new();
    for (mut op, call) in object.ops.into_iter().zip(object.calls) {
        let component = root(&mut parent, *op.op[0].key());
        let slot = *slots.entry(component).or_insert_with(|| {
            let tied = Tied {
                keys: Vec::new(),
                ops: Vec::new(),
                calls: Vec::new(),
            };
            all.push((FxHashMap::default(), tied));
            all.len() - 1
        });
        let (local, tied) = &mut all[slot];
        for step in &mut op.op {
            let key = step.key();
            let next = local.len() as u32;
            *key = *local.entry(*key).or_insert_with(|| {
                tied.keys.push(*key);
                next
            });
        }
        tied.ops.push(op);
        tied.calls.push(call);
    }
    all.into_iter().map(|(_, tied)| tied).collect()
}

fn root(parent: &mut FxHashMap<u32, u32>, mut key: u32) -> u32 {
    while let Some(above) = parent.get(&key).copied().filter(|above| *above != key) {
        // Path halving shortens later lookups.
        let top = parent.get(&above).copied().unwrap_or(above);
        parent.insert(key, top);
        key = above;
    }
    key
}

/// The maximum number of keys in the label of an object.
const KEYS_SHOWN: usize = 8;

/// The label of an object: its first keys. It is unique because objects share no keys.
pub(super) fn label(keys: &[u32], names: &Names) -> String {
    let shown: Vec<String> = keys
        .iter()
        .take(KEYS_SHOWN)
        .map(|key| names.of(*key).to_string())
        .collect();
    match keys.len().saturating_sub(KEYS_SHOWN) {
        0 => shown.join(" "),
        more => format!("{} and {more} more", shown.join(" ")),
    }
}
