//! Recognizing transactions by their value: `[[:r key value] [:w key value] …]`. Their function name varies: Elle uses
//! `txn` or none, and Jepsen's long-fork test `read` and `write`.

use std::sync::Arc;

use super::{Call, Datum};

/// Whether a value is the steps of a transaction on registers, lists or counters.
pub(super) fn is_transaction(value: &Datum) -> bool {
    let is_step = |step: &Datum| match step.as_sequence() {
        Some([f, _, _] | [f, _, _, Datum::Int(_) | Datum::Nil]) => matches!(
            f.as_name(),
            Some("r" | "read" | "w" | "write" | "append" | "inc" | "increment" | "insert" | "update" | "rp")
        ),
        _ => false,
    };
    value
        .as_sequence()
        .is_some_and(|steps| !steps.is_empty() && steps.iter().all(is_step))
}

/// Renames all transactions to `txn`, which the models expect, including those that are paired with a key.
pub(crate) fn name_transactions(calls: &mut [Call]) {
    let txn: Arc<str> = "txn".into();
    let is_keyed = |value: &Datum| matches!(value.as_sequence(), Some([_, value]) if is_transaction(value));
    for call in calls {
        if is_transaction(&call.argument) || is_keyed(&call.argument) {
            call.f = Arc::clone(&txn);
        }
    }
}

/// Rewrites each `[:delete key]` in the value of a `txn`, which may be paired with a key, as a write of nil.
pub(crate) fn spell_deletes(value: &mut Datum) {
    let (Datum::Vector(steps) | Datum::List(steps)) = value else {
        return;
    };
    if let [key, Datum::Vector(inner)] = &mut steps[..]
        && key.as_sequence().is_none()
    {
        return inner.iter_mut().for_each(spell_delete);
    }
    steps.iter_mut().for_each(spell_delete);
}

fn spell_delete(step: &mut Datum) {
    if let Some([f, key] | [f, key, Datum::Nil]) = step.as_sequence()
        && matches!(f.as_name(), Some("delete" | "del" | "d"))
    {
        *step = Datum::Vector(vec![Datum::Keyword("w".into()), key.clone(), Datum::Nil]);
    }
}
