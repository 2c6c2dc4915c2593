//! The keys of Jepsen's `independent` tests, and the versions of its etcd test. Each value is `[key value]`,
//! `[version value]` or `[key [version value]]`. Jepsen's per-key files omit the key.

use crate::call::{Call, CallError, Calls, Datum, short};
use crate::history::{Outcome, Version};

/// Whether this function is invoked without an argument, and so with `[key nil]` if it has a key.
pub(super) fn is_query(f: &str) -> bool {
    matches!(
        f,
        "read" | "r" | "read-all" | "get" | "dequeue" | "drain" | "pop" | "acquire" | "lock"
    )
}

fn is_lock(f: &str) -> bool {
    matches!(f, "acquire" | "lock")
}

/// Whether a call shows that values are paired with keys, or `None` if it is ambiguous. A cas has a pair as its
/// argument, so with a key it has a nested pair.
fn implies_keys(call: &Call) -> Option<bool> {
    match (&*call.f, pair(&call.argument)) {
        ("txn", _) => Some(is_keyed_txn(&call.argument)),
        // Its completion fills it in, or it expects nil.
        ("cas", Some((_, Datum::Nil))) => None,
        ("cas", found) => Some(found.is_some_and(|(_, value)| pair(value).is_some())),
        // The requester of a lock can be any value.
        (f, Some((_, value))) if is_lock(f) => (*value == Datum::Nil).then_some(true),
        ("release" | "unlock", None) => Some(false),
        // Knossos completes histories by copying the result into the invocation.
        (f, Some((_, value)))
            if is_query(f) && *value != Datum::Nil && call.answer.as_ref() == Some(&call.argument) =>
        {
            None
        }
        // A put has a key, and an increment is never by a pair.
        ("put" | "increment" | "inc" | "decrement" | "dec", Some(_)) => Some(true),
        (f, found) if is_query(f) => {
            Some(found.is_some_and(|(_, value)| *value == Datum::Nil || is_empty(value)))
        }
        _ => None,
    }
}

/// Splits off keys and versions if every value is a pair, and returns the versions, if any. Operations without an
/// argument distinguish keys from values that are themselves pairs.
pub(super) fn split(calls: &mut Calls) -> Result<Vec<Option<Version>>, (u64, CallError)> {
    for call in calls
        .calls
        .iter_mut()
        .filter(|call| &*call.f == "cas" && call.key.is_none())
    {
        nest_cas(&mut call.argument);
        call.answer.iter_mut().for_each(nest_cas);
    }
    let has_key = calls.calls.first().is_some_and(|call| call.key.is_some());
    for call in &mut calls.calls {
        if let Some(key) = call.key.take() {
            give_key(call, key);
        }
    }
    let mut txns = calls.calls.iter().filter(|call| &*call.f == "txn");
    if txns.next().is_some_and(|call| !is_keyed_txn(&call.argument)) {
        return Ok(Vec::new());
    }
    match calls.calls.iter().find_map(asks_for_version) {
        Some(false) => return split_versions(calls),
        Some(true) if !has_key => {
            split_keys(calls)?;
            return split_versions(calls);
        }
        _ if has_key => return Ok(Vec::new()),
        _ => {}
    }
    let mut evidence = (calls.calls.iter()).filter_map(|call| Some((call, implies_keys(call)?)));
    let Some((_, keyed)) = evidence.next() else {
        let is_pair = |call: &Call| pair(&call.argument).is_some();
        return match calls
            .calls
            .iter()
            .find(|call| is_query(&call.f) && !is_lock(&call.f))
        {
            Some(call) if calls.calls.iter().all(is_pair) => Err((call.events.0, CallError::KeysOrPairs)),
            _ => Ok(Vec::new()),
        };
    };
    if let Some((other, _)) = evidence.find(|(_, is_keyed)| *is_keyed != keyed) {
        return Err((other.events.0, CallError::MixedKeys));
    }
    if keyed {
        split_keys(calls)?;
    }
    Ok(Vec::new())
}

/// Rewrites `[key from to]` as `[key [from to]]`.
fn nest_cas(value: &mut Datum) {
    if let Datum::Vector(items) = value
        && items.len() == 3
    {
        let pair = items.split_off(1);
        items.push(Datum::Vector(pair));
    }
}

/// Takes the key out of every value.
fn split_keys(calls: &mut Calls) -> Result<(), (u64, CallError)> {
    if let Some(call) = calls.calls.iter().find(|call| pair(&call.argument).is_none()) {
        return Err((call.events.0, CallError::MixedKeys));
    }
    for call in &mut calls.calls {
        let Some((key, value)) = take_pair(&mut call.argument) else {
            continue;
        };
        call.argument = value;
        call.answer = match call.answer.take() {
            Some(answer) => match pair(&answer) {
                Some((other, value)) if *other == key => Some(value.clone()),
                // A completion may replace its value with an error or, for an update, with a word such as `ok`.
                found
                    if answer == Datum::Nil
                        || call.outcome != Outcome::Ok
                        || (found.is_none() && !is_query(&call.f)) =>
                {
                    Some(answer)
                }
                _ => return Err((call.events.1.unwrap_or(call.events.0), CallError::MixedKeys)),
            },
            None => None,
        };
        give_key(call, key);
    }
    Ok(())
}

/// Sets the key of a call. For a transaction, it qualifies the keys of the steps, which other outer keys reuse.
fn give_key(call: &mut Call, key: Datum) {
    if &*call.f == "txn" {
        name_keys(&mut call.argument, &key);
        call.answer.iter_mut().for_each(|answer| name_keys(answer, &key));
    } else {
        call.key = Some(key);
    }
}

/// `Some` if a call reads a version and a value, `[nil nil]`. The flag is whether a key precedes them.
fn asks_for_version(call: &Call) -> Option<bool> {
    let is_unknown = |value: &Datum| matches!(pair(value), Some((Datum::Nil, Datum::Nil)));
    match pair(&call.argument) {
        _ if !matches!(&*call.f, "read" | "r" | "get") => None,
        Some((Datum::Nil, Datum::Nil)) => Some(false),
        Some((_, value)) if is_unknown(value) => Some(true),
        _ => None,
    }
}

/// Whether every update specifies the first element of its pair, which is then part of the value and not a version.
fn are_chosen(calls: &Calls) -> bool {
    let mut updates = calls.calls.iter().filter(|call| !is_query(&call.f)).peekable();
    let chooses = |call: &Call| pair(&call.argument).is_some_and(|(first, _)| *first != Datum::Nil);
    updates.peek().is_some() && updates.all(chooses)
}

/// Splits the version off every value. It comes from the completion, because it is unknown before.
fn split_versions(calls: &mut Calls) -> Result<Vec<Option<Version>>, (u64, CallError)> {
    if are_chosen(calls) {
        return Ok(Vec::new());
    }
    let split = |call: &mut Call| {
        let none = |event: u64, found: &Datum| {
            let found = format!("`{} {}`", short(&call.f), short(&found.to_string()));
            (event, CallError::NoVersion { found })
        };
        let Some((_, value)) = take_pair(&mut call.argument) else {
            return Err(none(call.events.0, &call.argument));
        };
        let Some(answer) = call.answer.as_mut().filter(|answer| **answer != Datum::Nil) else {
            call.argument = value;
            return Ok(None);
        };
        let versioned = take_pair(answer);
        if versioned.is_none() && call.outcome == Outcome::Ok {
            return Err(none(call.events.1.unwrap_or(call.events.0), answer));
        }
        call.argument = value;
        let Some((version, value)) = versioned else {
            return Ok(None);
        };
        *answer = value;
        let version = version.as_int().and_then(|version| u64::try_from(version).ok());
        Ok(version.filter(|_| call.outcome == Outcome::Ok).map(Version))
    };
    calls.calls.iter_mut().map(split).collect()
}

fn pair(value: &Datum) -> Option<(&Datum, &Datum)> {
    match value {
        Datum::Vector(items) => match &items[..] {
            [key, value] => Some((key, value)),
            _ => None,
        },
        _ => None,
    }
}

/// Takes the elements of a pair, and leaves nil. Other values are unchanged.
fn take_pair(value: &mut Datum) -> Option<(Datum, Datum)> {
    pair(value)?;
    let Datum::Vector(items) = std::mem::replace(value, Datum::Nil) else {
        return None;
    };
    let mut items = items.into_iter();
    items.next().zip(items.next())
}

/// Whether a value is an empty collection, with which some tests invoke reads of sets and lists.
pub(super) fn is_empty(value: &Datum) -> bool {
    value.elements().is_some_and(|elements| elements.is_empty())
}

/// Whether a value is a list of steps, `[[:r key value] ...]`.
pub(super) fn is_steps(value: &Datum) -> bool {
    let is_step = |step: &&Datum| {
        let first = step.elements().and_then(|step| step.first().copied());
        first.is_some_and(|f| f.as_name().is_some())
    };
    value.elements().is_some_and(|steps| steps.iter().all(is_step))
}

fn is_keyed_txn(value: &Datum) -> bool {
    pair(value).is_some_and(|(_, steps)| !is_steps(value) && is_steps(steps))
}

/// Puts `key` before the keys of all steps.
fn name_keys(steps: &mut Datum, key: &Datum) {
    let Datum::Vector(steps) = steps else { return };
    for step in steps {
        if let Datum::Vector(step) = step
            && let Some(inner) = step.get_mut(1)
        {
            *inner = Datum::Vector(vec![key.clone(), inner.clone()]);
        }
    }
}
