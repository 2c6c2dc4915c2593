//! The operations of a workload's program.

use std::collections::{BTreeSet, HashMap};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::finals::Finals;
use super::process::{Process, STEP_TIMEOUT};
use crate::masking::masked_data;
use crate::workload::ops::{Effect, Op};
use crate::workload::{OpGenerator, Thread};

/// The limit on the number of operation names, each of which is kept until the process exits.
const NAMES_MAX: usize = 1000;

#[derive(Clone, Deserialize)]
struct Generated {
    f: String,
    #[serde(default)]
    value: Value,
}

#[derive(Deserialize)]
struct Final {
    ops: Vec<Generated>,
}

pub(super) struct Generator {
    /// After an error, no more operations are generated.
    process: Result<Process, String>,
    seed: u64,
    names: BTreeSet<&'static str>,
    /// The result of each client's last operation, if that succeeded.
    results: HashMap<Thread, Value>,
    final_ops: Option<Vec<Generated>>,
    /// How many of those each client has completed.
    completed: HashMap<Thread, usize>,
    /// If final operations depend on results: each client's current one, or `None` once it has finished.
    current: HashMap<Thread, Option<Generated>>,
    finals: Option<&'static Finals>,
    /// The repetition of the final operations that those fields describe.
    repetition: u32,
}

impl Generator {
    pub(super) fn new(process: Result<Process, String>, seed: u64, finals: Option<&'static Finals>) -> Self {
        if let (Ok(process), Some(finals)) = (&process, finals) {
            finals.progress().is_pending =
                process.description.has_final || process.description.stepwise_final;
        }
        Self {
            process,
            seed,
            names: BTreeSet::new(),
            results: HashMap::new(),
            final_ops: None,
            completed: HashMap::new(),
            current: HashMap::new(),
            finals,
            repetition: 0,
        }
    }

    fn ask<T: DeserializeOwned>(&mut self, kind: &str, fields: &str) -> Option<T> {
        let response = self.process.as_mut().ok()?.ask(kind, fields, STEP_TIMEOUT);
        response.map_err(|error| self.process = Err(error)).ok()
    }

    /// The next final operation, given the result of the previous one. One that did not succeed is repeated.
    fn next_final(&mut self, thread: Thread) -> Option<Generated> {
        let result = match (self.current.get(&thread), self.results.remove(&thread)) {
            (None, _) => String::new(),
            (Some(Some(_)), Some(result)) => format!(",\"result\":{result}"),
            (Some(current), _) => return current.clone(),
        };
        let next = self
            .ask::<Final>("final", &format!(",\"client\":{}{result}", thread.0))?
            .ops
            .pop();

        self.current.insert(thread, next.clone());
        next
    }

    /// The same for final operations that do not depend on results.
    fn next_listed(&mut self, thread: Thread) -> Option<Generated> {
        if self.final_ops.is_none() {
            let ops = self.ask::<Final>("final", "")?.ops;
            self.finals?
                .progress()
                .names
                .extend(ops.iter().map(|op| op.f.clone()));
            self.final_ops = Some(ops);
        }
        self.final_ops
            .as_ref()?
            .get(*self.completed.entry(thread).or_default())
            .cloned()
    }

    fn op(&mut self, Generated { f, value }: Generated) -> Option<Op> {
        let process = self.process.as_ref().ok()?;
        if self.names.len() == NAMES_MAX {
            let problem =
                format!("its operations have {NAMES_MAX} different names; put what varies into the value");
            self.process = Err(process.error(&problem));
            return None;
        }
        let f = self
            .names
            .get(&*f)
            .map_or_else(|| &*f.clone().leak(), |name| *name);
        self.names.insert(f);
        let request = [
            ("type", "invoke".into()),
            ("f", f.into()),
            ("value", value.clone()),
        ];
        Some(Op {
            f,
            value: masked_data(value),
            request: Some(
                request
                    .into_iter()
                    .map(|(name, value)| (name.to_owned(), value))
                    .collect(),
            ),
            effect: super::effect(&process.description.reads, f),
            mark: None,
        })
    }
}

impl OpGenerator for Generator {
    fn next(&mut self, thread: Thread, _reader: bool) -> Op {
        let result = self
            .results
            .remove(&thread)
            .map(|result| format!(",\"result\":{result}"));
        let fields = format!(
            ",\"client\":{},\"seed\":{}{}",
            thread.0,
            self.seed,
            result.unwrap_or_default()
        );
        let generated = self.ask("generate", &fields);
        generated.and_then(|generated| self.op(generated)).unwrap_or(Op {
            f: "error",
            value: Value::Null,
            request: None,
            effect: Effect::Reads,
            mark: None,
        })
    }

    fn error(&self) -> Option<String> {
        self.process.as_ref().err().cloned()
    }

    fn complete(&mut self, thread: Thread, _op: &Op, answer: &Map<String, Value>) -> Result<Value, String> {
        let result = answer
            .get("value")
            .filter(|_| answer.get("type").is_some_and(|kind| kind == "invoke_ok"));
        let result = result.ok_or("invoke_ok with `value`")?;
        self.results.insert(thread, result.clone());
        self.completed.entry(thread).and_modify(|count| *count += 1);
        Ok(masked_data(result.clone()))
    }

    fn last(&mut self, thread: Thread, _before: Option<&Value>) -> Option<Op> {
        let finals = self.finals?;
        let repetitions = finals.progress().repetitions;
        if std::mem::replace(&mut self.repetition, repetitions) != repetitions {
            self.completed.clear();
            self.current.clear();
        }
        let generated = match self.process.as_ref().ok()?.description.stepwise_final {
            true => self.next_final(thread),
            false => self.next_listed(thread),
        };
        let op = self.op(generated?)?;
        finals.progress().names.insert(op.f.to_owned());
        Some(op)
    }

    fn finish(&mut self) {
        if let Some(finals) = self.finals {
            finals.progress().is_pending = false;
        }
    }
}
