//! Queues: every enqueued element is dequeued exactly once.

use serde_json::{Map, Value};
use splitbrain_checker::call::Call;
use splitbrain_checker::model::BuiltIn;

use super::{Effect, Op, OpGenerator, Operations, expect, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// An unordered queue.
pub const QUEUE: Operations = Operations {
    generator: |mix, seed| {
        Box::new(Queue {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            next: 0,
        })
    },
    model: Model::BuiltIn(BuiltIn::Queue),
    claim: "linearizable",
    effect,
    has_mix: true,
    rate: 1000.0,
    initial: None,
    greeting: no_greeting,
};

/// A first-in, first-out queue.
pub const FIFO_QUEUE: Operations = Operations {
    model: Model::BuiltIn(BuiltIn::FifoQueue),
    ..QUEUE
};

fn effect(call: &Call) -> Effect {
    match &*call.f {
        "dequeue" => Effect::Both,
        _ => Effect::Writes,
    }
}

struct Queue {
    random: Random,
    mix: Mix,
    next: i64,
}

fn dequeue() -> Op {
    Op {
        f: "dequeue",
        value: Value::Null,
        request: request("dequeue", []),
        effect: Effect::Both,
        mark: None,
    }
}

impl OpGenerator for Queue {
    /// Readers also enqueue, because a queue has no read-only operation.
    fn next(&mut self, _thread: Thread, _reader: bool) -> Op {
        let [read, write] = [self.mix.weights.read, self.mix.weights.write].map(u64::from);
        if self.random.below(read + write) < read {
            return dequeue();
        }
        self.next += 1;
        let value = Value::from(self.next);
        Op {
            f: "enqueue",
            request: request("enqueue", [("value", value.clone())]),
            value,
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, _thread: Thread, op: &Op, answer: &Map<String, Value>) -> Result<Value, String> {
        match op.f {
            "dequeue" => {
                let fits = |value: &Value| value.is_i64() || value.is_null();
                field(answer, "dequeue_ok", "value", "an integer or null", fits).cloned()
            }
            _ => expect(answer, "enqueue_ok").map(|()| op.value.clone()),
        }
    }

    /// Drains the queue.
    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        (before != Some(&Value::Null)).then(dequeue)
    }
}
