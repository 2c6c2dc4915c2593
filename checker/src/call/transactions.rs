//! Converts operations on registers to transactions, so that isolation levels can be checked on them.

use std::collections::BTreeMap;

use super::{Call, Calls, Datum};
use crate::history::Outcome;

/// Each operation on registers as a transaction, at the same position. `is_total` says that the level to be checked
/// requires a total order.
///
/// Also returns whether the conversion is exact. Otherwise it omits what some failed or indeterminate cas observed, so
/// the transactions can only show a violation.
#[must_use]
pub fn registers_as_transactions(calls: &Calls, is_total: bool) -> (Calls, bool) {
    let mut txns = Calls {
        calls: calls
            .calls
            .iter()
            .map(|call| transaction(call, is_total))
            .collect(),
        initial: calls.initial.clone(),
        ..Calls::default()
    };
    let is_exact = settle_cas(&mut txns) && !calls.calls.iter().any(|call| calls.is_failed_compare(call));
    (txns, is_exact)
}

fn transaction(call: &Call, is_total: bool) -> Call {
    let key = call.key.clone().unwrap_or(Datum::Symbol("the register".into()));
    let step =
        |f: &str, value: &Datum| Datum::Vector(vec![Datum::Keyword(f.into()), key.clone(), value.clone()]);
    let value = Datum::Vector(match (&*call.f, call.argument.elements().as_deref()) {
        // Only in a total order does this write change nothing.
        ("cas", Some([from, to])) if from == to && is_total => vec![step("r", from)],
        ("cas", Some([from, to])) => vec![step("r", from), step("w", to)],
        ("read" | "r", _) => vec![step("r", call.answer.as_ref().unwrap_or(&Datum::Nil))],
        ("delete", _) => vec![step("w", &Datum::Nil)],
        _ => vec![step("w", &call.argument)],
    });
    Call {
        f: "txn".into(),
        key: None,
        argument: value.clone(),
        answer: Some(value),
        ..call.clone()
    }
}

/// The reads of an indeterminate transaction are ignored, and with them the value that a cas expected. This commits each
/// such cas whose value was read, if it is the last operation of its process. Returns whether all of them were.
fn settle_cas(txns: &mut Calls) -> bool {
    let steps = |call: &Call| -> Vec<(bool, Vec<Datum>)> {
        let steps = call
            .argument
            .elements()
            .unwrap_or_default()
            .into_iter()
            .filter_map(Datum::elements);
        steps
            .map(|step| {
                (
                    step[0].as_name() == Some("w"),
                    vec![step[1].clone(), step[2].clone()],
                )
            })
            .collect()
    };
    let (mut writers, mut seen, mut last) = (BTreeMap::<_, Vec<usize>>::new(), Vec::new(), BTreeMap::new());
    for (at, call) in txns
        .calls
        .iter()
        .enumerate()
        .filter(|(_, call)| call.outcome != Outcome::Fail)
    {
        last.insert(call.process.clone(), at);
        for (is_write, value) in steps(call) {
            match is_write {
                true => writers.entry(value).or_default().push(at),
                false => seen.extend((call.outcome == Outcome::Ok).then_some(value)),
            }
        }
    }
    let mut is_settled = true;
    while let Some(value) = seen.pop() {
        let writers = writers.remove(&value).unwrap_or_default();
        let is_only = writers.len() == 1 && value[1] != *txns.initial.as_ref().unwrap_or(&Datum::Nil);
        for at in writers {
            let call = &mut txns.calls[at];
            if let (Outcome::Info, [(_, expected), _]) = (call.outcome, &steps(call)[..]) {
                let is_last = last.get(&call.process) == Some(&at);
                is_settled &= is_only && is_last;
                if is_only && is_last {
                    (call.outcome, call.completed_ns) = (Outcome::Ok, None);
                    seen.push(expected.clone());
                }
            }
        }
    }
    is_settled
}
