//! Workloads that store no data: ID generation and echo.

use serde_json::{Map, Value};
use splitbrain_checker::model::BuiltIn;

use super::{Effect, OWN_RULE, Op, OpGenerator, Ops, field, no_greeting, request};
use crate::{Model, Random, Thread};

/// Requests for IDs, which must be unique.
pub const UNIQUE_IDS: Ops = Ops {
    generator: |_, _| Box::new(Ids),
    model: Model::BuiltIn(BuiltIn::UniqueIds),
    claim: OWN_RULE,
    effect: |_| Effect::Both,
    has_mix: false,
    rate: 1000.0,
    initial: None,
    greeting: no_greeting,
};

/// Requests whose payload must be returned unchanged.
pub const ECHO: Ops = Ops {
    generator: |_, seed| Box::new(Echo(Random::new(seed, "workload"))),
    model: Model::BuiltIn(BuiltIn::Echo),
    ..UNIQUE_IDS
};

struct Ids;

impl OpGenerator for Ids {
    fn next(&mut self, _thread: Thread, _reader: bool) -> Op {
        Op {
            f: "generate",
            value: Value::Null,
            request: request("generate", []),
            effect: Effect::Both,
            mark: None,
        }
    }

    fn complete(
        &mut self,
        _thread: Thread,
        _op: &Op,
        response: &Map<String, Value>,
    ) -> Result<Value, String> {
        field(response, "generate_ok", "id", "an id", |id| !id.is_null()).cloned()
    }

    fn last(&mut self, _thread: Thread, _before: Option<&Value>) -> Option<Op> {
        None
    }
}

struct Echo(Random);

impl OpGenerator for Echo {
    fn next(&mut self, _thread: Thread, _reader: bool) -> Op {
        let value = Value::from(format!("Please echo {}", self.0.below(1 << 32)));
        Op {
            f: "echo",
            request: request("echo", [("echo", value.clone())]),
            value,
            effect: Effect::Both,
            mark: None,
        }
    }

    fn complete(
        &mut self,
        _thread: Thread,
        _op: &Op,
        response: &Map<String, Value>,
    ) -> Result<Value, String> {
        field(response, "echo_ok", "echo", "the payload that was sent", |_| true).cloned()
    }

    fn last(&mut self, _thread: Thread, _before: Option<&Value>) -> Option<Op> {
        None
    }
}
