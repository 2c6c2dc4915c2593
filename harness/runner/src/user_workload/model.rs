//! Checks a history with the model of a workload's program.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Deserialize;
use serde_json::{Value, json};
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::model::BadCall;

use super::process::{LONG_TIMEOUT, Launch, Process};
use super::search::{Search, Transitions};
use crate::workload::checker::{Verdict, Violation};

/// The program is restarted between two searches once it holds about this much memory in states.
const RETAINED_BYTES_MAX: usize = 256 << 20;

/// A running model.
pub(super) struct Session {
    launch: Launch,
    process: Process,
    transitions: Transitions,
}

/// An error of the model that concerns no particular call.
pub(super) fn model_error(why: String) -> BadCall {
    BadCall {
        call: 0,
        event: u64::MAX,
        why,
    }
}

impl Session {
    pub(super) fn start(launch: &Launch) -> Result<Self, BadCall> {
        Ok(Self {
            launch: launch.clone(),
            process: Process::start(launch).map_err(model_error)?,
            transitions: Transitions::default(),
        })
    }

    pub(super) fn check(&mut self, calls: &[Call], limits: &Options) -> Result<Verdict, BadCall> {
        if !self.process.description.sequential {
            return self.check_whole(calls, limits);
        }
        let deadline = limits
            .time_limit
            .and_then(|limit| Instant::now().checked_add(limit));
        let mut verdict = Verdict::Valid;
        for part in self.partition(calls)? {
            if self.transitions.bytes > RETAINED_BYTES_MAX {
                *self = Self::start(&self.launch)?;
            }
            match Search::new(&mut self.process, &mut self.transitions, calls, &part, deadline)?
                .run(limits)?
            {
                Verdict::Valid => {}
                unknown @ Verdict::Unknown(_) => verdict = unknown,
                invalid @ Verdict::Invalid(_) => return Ok(invalid),
            }
        }
        Ok(verdict)
    }

    /// The indices of the calls that may have taken effect, for each independent object.
    fn partition(&mut self, calls: &[Call]) -> Result<Vec<Vec<u32>>, BadCall> {
        #[derive(Deserialize)]
        struct Keys {
            keys: Vec<String>,
        }
        let possible = || (0..).zip(calls).filter(|(_, call)| call.outcome != Outcome::Fail);
        let mut keys = vec![String::new(); possible().count()];
        if self.process.description.partitioned {
            let ops: Value = possible().map(|(_, call)| op(call)).collect();
            let response = self
                .process
                .ask::<Keys>("partition", &format!(",\"ops\":{ops}"), LONG_TIMEOUT);
            if std::mem::replace(&mut keys, response.map_err(model_error)?.keys).len() != keys.len() {
                return Err(model_error(
                    self.process
                        .error("`partition` must return one key for each operation"),
                ));
            }
        }
        let mut parts: BTreeMap<_, Vec<u32>> = BTreeMap::new();
        for ((index, call), key) in possible().zip(keys) {
            parts.entry((&call.key, key)).or_default().push(index);
        }
        Ok(parts.into_values().collect())
    }

    /// Checks the history with the program's own function.
    fn check_whole(&mut self, calls: &[Call], limits: &Options) -> Result<Verdict, BadCall> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Checked {
            violation: Option<Found>,
        }
        #[derive(Deserialize)]
        struct Found {
            reason: String,
            ops: Vec<u32>,
        }
        let event = |call: &Call| {
            let mut event = op(call);
            (event["process"], event["start_ns"]) = (to_json(&call.process), call.invoked_ns.into());
            event["end_ns"] = call.end_ns().into();
            event["outcome"] = match call.outcome {
                Outcome::Ok => "ok",
                Outcome::Fail => "fail",
                Outcome::Info => "info",
            }
            .into();
            event
        };
        let history: Value = calls.iter().map(event).collect();
        let timeout = limits.time_limit.unwrap_or_default().max(LONG_TIMEOUT);
        let checked = self
            .process
            .ask::<Checked>("check", &format!(",\"history\":{history}"), timeout);
        let Some(Found { reason, ops }) = checked.map_err(model_error)?.violation else {
            return Ok(Verdict::Valid);
        };
        match ops
            .last()
            .filter(|_| ops.iter().all(|op| (*op as usize) < calls.len()))
        {
            Some(&culprit) => Ok(Verdict::Invalid(Violation {
                kind: "violation",
                reason,
                culprit,
                calls: ops,
            })),
            None => Err(model_error(
                self.process
                    .error("a violation must list operations of the history"),
            )),
        }
    }
}

/// A call as the program receives it. Only one that succeeded has a result.
pub(super) fn op(call: &Call) -> Value {
    let mut op = json!({"f": &*call.f, "value": to_json(&call.argument)});
    if let Some(key) = &call.key {
        op["key"] = to_json(key);
    }
    if call.outcome == Outcome::Ok {
        op["result"] = call.answer.as_ref().map_or(Value::Null, to_json);
    }
    op
}

/// Keywords, symbols and integers beyond 64 bits become strings, sets become lists, and the keys of maps become their text.
fn to_json(datum: &Datum) -> Value {
    match datum {
        Datum::Nil => Value::Null,
        Datum::Bool(flag) => (*flag).into(),
        Datum::Int(integer) => (*integer).into(),
        Datum::Number(text) => {
            let is_exact = |number: &Value| !number.is_f64() || text.contains(['.', 'e', 'E']);
            text.parse()
                .ok()
                .filter(is_exact)
                .unwrap_or_else(|| (**text).into())
        }
        Datum::Str(text) | Datum::Keyword(text) | Datum::Symbol(text) | Datum::Char(text) => (**text).into(),
        Datum::Vector(items) | Datum::List(items) => items.iter().map(to_json).collect(),
        Datum::Set(items) => items.iter().map(to_json).collect(),
        Datum::Map(entries) => {
            let name = |key: &Datum| key.as_name().map_or_else(|| key.to_string(), str::to_owned);
            entries
                .iter()
                .map(|(key, value)| (name(key), to_json(value)))
                .collect()
        }
        Datum::Tagged(_, value) => to_json(value),
    }
}
