//! Splitting a history by key, for tools that check one object at a time: Knossos, and elle-cli with its models.
//!
//! They use only the order of events, and have stricter requirements:
//!
//! - a process has one call at a time, and none after an indeterminate one;
//! - a failed call or a successful update completes with the value that it was invoked with;
//! - a read of nil means an unknown result. An unwritten or lost register is also read as nil, so nil is replaced by a
//!   name, which the first operation writes.

use rustc_hash::{FxHashMap, FxHashSet};

use super::to_calls::{FreeNumbers, to_calls};
use super::{ExportError, Loss, loss};
use crate::call::{Call, Calls, Datum};
use crate::codec::Content;
use crate::history::Outcome;

/// The name that replaces nil as a register's value.
const UNWRITTEN: &str = "unwritten";

/// The sub-history of one key.
#[derive(Clone, Debug)]
pub struct KeyPart {
    /// The key, or `None` if the history has no keys.
    pub key: Option<Datum>,
    /// Its calls, without the key, to be written by [`export_calls`](super::export_calls).
    pub calls: Calls,
}

/// Splits a history by key, in order of first occurrence. Also returns the information that the parts cannot represent.
///
/// # Errors
/// [`ExportError::Transactions`], if it has transactions.
pub fn each_key(content: &Content) -> Result<(Vec<KeyPart>, Vec<Loss>), ExportError> {
    let (of_registers, lost);
    let calls = match content {
        Content::Native(parsed) => {
            lost = loss::of_history(&parsed.history);
            of_registers = to_calls(&parsed.history);
            &of_registers
        }
        Content::Calls(calls) => {
            lost = Vec::new();
            calls
        }
    };
    let mut parts: Vec<KeyPart> = Vec::new();
    let mut places: FxHashMap<Option<&Datum>, usize> = FxHashMap::default();
    for (at, call) in calls.calls.iter().enumerate() {
        if &*call.f == "txn" {
            return Err(ExportError::Transactions { call: at });
        }
        let place = *places.entry(call.key.as_ref()).or_insert_with(|| {
            parts.push(KeyPart {
                key: call.key.clone(),
                calls: Calls {
                    failed_cas_observes: calls.failed_cas_observes,
                    has_times: calls.has_times,
                    ..Calls::default()
                },
            });
            parts.len() - 1
        });
        parts[place].calls.calls.push(alone(call));
    }
    let renamed = parts.iter_mut().map(|part| prepare(&mut part.calls)).sum();
    let mut losses = lost;
    losses.extend(loss::of_parts(renamed, calls.nemesis.len()));
    Ok((parts, losses))
}

/// A call without its key, whose completion has a value.
fn alone(call: &Call) -> Call {
    let answer = match (call.outcome, &call.answer) {
        (Outcome::Ok, Some(answer)) if *answer != Datum::Nil => answer,
        _ => &call.argument,
    };
    Call {
        key: None,
        answer: call.completed_ns.map(|_| answer.clone()),
        // At equal times, invocations precede completions, because their order is unknown.
        events: (1, Some(2)),
        ..call.clone()
    }
}

/// Returns the number of calls whose process was renamed.
fn prepare(calls: &mut Calls) -> usize {
    name_nil(calls);
    let numbers = calls.calls.iter().filter_map(|call| call.process.as_int());
    let mut free = FreeNumbers::without(numbers);
    let mut events: Vec<(u64, bool, usize)> = Vec::with_capacity(2 * calls.calls.len());
    for (at, call) in calls.calls.iter().enumerate() {
        events.push((call.invoked_ns, false, at));
        // An indeterminate call never ends.
        events.extend(call.end_ns().map(|end| (end, true, at)));
    }
    events.sort();
    let (mut busy, mut renamed) = (FxHashSet::default(), 0);
    for (_, is_end, at) in events {
        let process = &mut calls.calls[at].process;
        if is_end {
            busy.remove(&*process);
        } else if !busy.insert(process.clone()) {
            *process = Datum::Int(free.take());
            busy.insert(process.clone());
            renamed += 1;
        }
    }
    renamed
}

/// Replaces nil in registers with a name, and adds an initial write of it.
fn name_nil(calls: &mut Calls) {
    let is_of_register = |call: &Call| matches!(&*call.f, "read" | "r" | "write" | "w" | "cas");
    if !calls.calls.iter().all(is_of_register) {
        return;
    }
    let is_taken = |name: &str| {
        let has_name = |value: &Datum| value.as_name() == Some(name);
        let holds = |value: &Datum| {
            has_name(value) || value.elements().is_some_and(|all| all.into_iter().any(has_name))
        };
        (calls.calls.iter()).any(|call| holds(&call.argument) || call.answer.as_ref().is_some_and(holds))
    };
    let mut name = UNWRITTEN.to_owned();
    while is_taken(&name) {
        name.push('-');
    }
    let name = Datum::string(&name);
    let mut is_named = false;
    let mut give = |value: &mut Datum| {
        if *value == Datum::Nil {
            (*value, is_named) = (name.clone(), true);
        }
    };
    for call in &mut calls.calls {
        let is_read = matches!(&*call.f, "read" | "r");
        call.f = match &*call.f {
            "r" => "read".into(),
            "w" => "write".into(),
            _ => call.f.clone(),
        };
        let held = match is_read {
            // Other reads have no known result.
            true => [None, call.answer.as_mut().filter(|_| call.outcome == Outcome::Ok)],
            false => [Some(&mut call.argument), call.answer.as_mut()],
        };
        for value in held.into_iter().flatten() {
            match value {
                Datum::Vector(items) | Datum::List(items) if &*call.f == "cas" => {
                    items.iter_mut().for_each(&mut give);
                }
                value => give(value),
            }
        }
    }
    if is_named {
        let process = calls.calls.iter().filter_map(|call| call.process.as_int());
        let first = Call {
            process: Datum::Int(FreeNumbers::without(process).take()),
            f: "write".into(),
            key: None,
            argument: name.clone(),
            answer: Some(name),
            outcome: Outcome::Ok,
            invoked_ns: 0,
            completed_ns: Some(0),
            error: None,
            events: (0, Some(1)),
        };
        calls.calls.insert(0, first);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::{Format, edn_value, export_calls};
    use crate::history::{Action, Op, ProcessId, Value};
    use crate::testing::brute_force::is_linearizable;
    use crate::testing::generate::{Choices, Shape, linearizable};

    /// Parses register ops as Knossos does: by event order alone, and with the same validity rules.
    fn as_knossos_reads(text: &str) -> Vec<Op> {
        let value = |datum: &Datum| match datum {
            Datum::Str(name) if &**name == UNWRITTEN => Value(-1),
            other => Value(
                other
                    .as_int()
                    .unwrap_or_else(|| panic!("{other} is no value\n{text}")),
            ),
        };
        let mut pending: FxHashMap<Datum, (usize, Datum)> = FxHashMap::default();
        let mut ops: Vec<Op> = Vec::new();
        for (number, line) in (0_u64..).zip(text.lines()) {
            let event = edn_value(line).unwrap();
            let field = |name| event.get(name).cloned().unwrap_or(Datum::Nil);
            let (process, recorded) = (field("process"), field("value"));
            if field("type").as_name() == Some("invoke") {
                let action = match (field("f").as_name(), recorded.elements().as_deref()) {
                    (Some("read"), _) => Action::Read,
                    (Some("write"), _) => Action::Write {
                        value: value(&recorded),
                    },
                    (Some("cas"), Some([from, to])) => Action::Cas {
                        from: value(from),
                        to: value(to),
                    },
                    other => panic!("{other:?} is none of a register"),
                };
                let before = pending.insert(process, (ops.len(), recorded));
                assert!(before.is_none(), "a process has two calls at a time\n{text}");
                ops.push(Op {
                    invoked_ns: number,
                    action,
                    ..unfinished()
                });
                continue;
            }
            if field("type").as_name() == Some("info") {
                continue;
            }
            let (at, invoked) = pending.remove(&process).expect("it was invoked");
            let op = &mut ops[at];
            op.completed_ns = Some(number);
            op.outcome = if field("type").as_name() == Some("ok") {
                Outcome::Ok
            } else {
                assert_eq!(recorded, invoked, "a failure has another value\n{text}");
                Outcome::Fail
            };
            if (op.action, op.outcome) == (Action::Read, Outcome::Ok) {
                op.observed = Some(Some(value(&recorded)));
            }
        }
        ops
    }

    fn unfinished() -> Op {
        Op {
            process: ProcessId(0),
            key: crate::history::Key(0),
            action: Action::Read,
            outcome: Outcome::Info,
            invoked_ns: 0,
            completed_ns: None,
            observed: None,
            version: None,
            read_mode: None,
            node: None,
            served_by: None,
            term: None,
            error: None,
        }
    }

    #[test]
    fn what_knossos_reads_is_linearizable_if_the_history_is() {
        let (mut valid, mut invalid) = (0, 0);
        for seed in 0..crate::testing::cases(4_000) {
            let mut choices = Choices::new(seed);
            let shape = Shape {
                ops: 1 + choices.below(6) as usize,
                ..Shape::any(&mut choices)
            };
            let mut history = linearizable(&mut choices, shape);
            for op in &mut history.ops {
                // Simulate a register that loses its value.
                if op.observed.is_some() && choices.percent(15) {
                    op.observed = Some(None);
                }
            }
            let (parts, _) = each_key(&Content::Calls(to_calls(&history))).unwrap();
            let mut text = Vec::new();
            export_calls(&parts[0].calls, Format::JepsenEdn, &mut text).unwrap();
            let read = as_knossos_reads(&String::from_utf8(text).unwrap());
            // The exported format draws no conclusion from a failed cas.
            history.ops.retain(|op| op.outcome != Outcome::Fail);
            let expected = is_linearizable(&history.ops);
            assert_eq!(is_linearizable(&read), expected, "seed {seed}: {history:?}");
            *if expected { &mut valid } else { &mut invalid } += 1;
        }
        assert!(
            valid > crate::testing::coverage(100) && invalid > crate::testing::coverage(100),
            "{valid} valid, {invalid} invalid"
        );
    }

    #[test]
    fn each_key_has_a_part_and_transactions_have_none() {
        let call = |f: &str, key: Option<i64>| Call {
            process: Datum::Int(1),
            f: f.into(),
            key: key.map(Datum::Int),
            argument: Datum::Int(5),
            answer: None,
            outcome: Outcome::Ok,
            invoked_ns: 1,
            completed_ns: Some(2),
            error: None,
            events: (0, Some(1)),
        };
        let content = |calls| {
            Content::Calls(Calls {
                calls,
                ..Calls::default()
            })
        };
        let keyed = content(vec![
            call("write", Some(7)),
            call("add", None),
            call("write", Some(7)),
        ]);
        let (parts, _) = each_key(&keyed).unwrap();
        let found: Vec<_> = parts
            .iter()
            .map(|part| (part.key.clone(), part.calls.calls.len()))
            .collect();
        assert_eq!(found, [(Some(Datum::Int(7)), 2), (None, 1)]);
        assert_eq!(parts[0].calls.calls[0].answer, Some(Datum::Int(5)));
        let error = each_key(&content(vec![call("txn", None)])).unwrap_err();
        assert!(error.to_string().contains("is a transaction"), "{error}");
    }
}
