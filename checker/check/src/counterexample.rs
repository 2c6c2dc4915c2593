//! Counterexamples and errors in the terms of `results.json`.

use std::path::Path;

use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::codec::Imported;
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::counterexample::{self, Weakening};
use splitbrain_checker::history::{Op, OpIndex, Outcome};
use splitbrain_checker::model::{BadCall, CallsCounterexample};

use crate::abbreviate::{describe_transaction, names_keys};
use crate::{Counterexample, CounterexampleOp, Error};

/// That a call is none of the model, with its line.
pub fn bad_call(read: &Imported, file: &Path, bad: &BadCall) -> Error {
    let line = read.line_of(bad.event).map(|line| format!(":{line}"));
    Error::Input(format!("{}{}: {bad}", file.display(), line.unwrap_or_default()))
}

/// How many operations of a counterexample decide which elements of a read are shown. One that was not shrunk has far more.
const RELATED_MAX: usize = 100;

/// A counterexample in the words of the results.
#[must_use]
pub(crate) fn counterexample(calls: &Calls, found: &CallsCounterexample) -> Counterexample {
    let int = |value: Option<&Datum>| {
        value
            .and_then(Datum::as_int)
            .and_then(|int| u64::try_from(int).ok())
    };
    let culprit = &calls.calls[found.culprit as usize];
    let key = int(culprit.key.as_ref());
    let last = found.calls.iter().rev().take(RELATED_MAX).rev();
    let all: Vec<&Call> = last.map(|at| &calls.calls[*at as usize]).collect();
    let op = |at: &u32| {
        let call = &calls.calls[*at as usize];
        CounterexampleOp {
            index: u64::from(*at),
            process: int(Some(&call.process)).unwrap_or(0),
            process_name: match int(Some(&call.process)) {
                Some(_) => None,
                None => Some(call.process.to_string()),
            },
            text: call.to_string(),
            outcome: outcome_name(call.outcome).to_owned(),
            start_ns: call.invoked_ns,
            end_ns: call.end_ns(),
            culprit: *at == found.culprit,
            in_short: describe_transaction(call, &all),
            counts_as: found.is_pending(calls, *at).then(|| "pending".to_owned()),
        }
    };
    Counterexample {
        read_mode: String::new(),
        model: Consistency::Linearizable.name().to_owned(),
        key: key.unwrap_or(0),
        key_name: match (key, &culprit.key) {
            (Some(_), _) => None,
            (None, Some(key)) => Some(key.to_string()),
            (None, None) => Some(
                found
                    .object
                    .clone()
                    .filter(|_| names_keys(culprit))
                    .unwrap_or_default(),
            ),
        },
        untimed: !calls.has_times,
        reason: found.reason.clone(),
        ops: found.calls.iter().map(op).collect(),
        answered: Vec::new(),
        cycle: Vec::new(),
    }
}

/// The counterexample with the same operations as `found`, which is about a numbered form of `calls`.
pub(crate) fn of_same_ops(calls: &Calls, found: &Counterexample) -> Counterexample {
    let culprit = found.ops.iter().find(|op| op.culprit).or(found.ops.last());
    let positions = CallsCounterexample {
        object: None,
        culprit: culprit.map_or(0, |op| op.index as u32),
        reason: found.reason.clone(),
        calls: found.ops.iter().map(|op| op.index as u32).collect(),
        minimal: true,
        verified: false,
        dead: Vec::new(),
    };
    let mut shown = counterexample(calls, &positions);
    shown.model.clone_from(&found.model);
    for (op, original) in shown.ops.iter_mut().zip(&found.ops) {
        op.counts_as.clone_from(&original.counts_as);
    }
    shown
}

/// The stored form of a counterexample of compact registers.
#[must_use]
pub fn of_registers(
    found: &counterexample::Counterexample,
    read_mode: &str,
    model: Consistency,
) -> Counterexample {
    let is_of_one_key = found.ops.iter().all(|evidence| evidence.op.key == found.key);
    let text = |op: &Op| match is_of_one_key {
        true => op.describe(),
        false => format!("key {}: {}", op.key.0, op.describe()),
    };
    let ops = found.ops.iter().map(|evidence| CounterexampleOp {
        end_ns: match (evidence.op.outcome, evidence.weakened) {
            (Outcome::Info, None | Some(Weakening::AsWrite)) => None,
            _ => evidence.op.completed_ns,
        },
        counts_as: evidence.weakened.map(|weakening| counts_as(weakening).to_owned()),
        ..shown(
            evidence.index,
            &evidence.op,
            text(&evidence.op),
            evidence.index == found.culprit,
        )
    });
    Counterexample {
        read_mode: read_mode.to_owned(),
        model: model.name().to_owned(),
        key: found.key.0,
        key_name: None,
        untimed: false,
        reason: found.reason.clone(),
        ops: ops.collect(),
        answered: Vec::new(),
        cycle: Vec::new(),
    }
}

/// An op as a counterexample shows it.
pub fn shown(index: OpIndex, op: &Op, text: String, culprit: bool) -> CounterexampleOp {
    CounterexampleOp {
        index: u64::from(index.0),
        process: op.process.0,
        process_name: None,
        text,
        outcome: outcome_name(op.outcome).to_owned(),
        start_ns: op.invoked_ns,
        end_ns: op.completed_ns,
        culprit,
        in_short: None,
        counts_as: None,
    }
}

fn counts_as(weakening: Weakening) -> &'static str {
    match weakening {
        Weakening::AsWrite => "the write of a cas",
        Weakening::Pending => "pending",
        Weakening::AsPendingWrite => "the write of a pending cas",
    }
}

/// The outcome in the words of the results.
pub fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    }
}
