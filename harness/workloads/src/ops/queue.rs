//! Queues: every enqueued element is dequeued exactly once.

use std::collections::HashMap;

use serde_json::{Map, Value};
use splitbrain_checker::call::Call;
use splitbrain_checker::model::BuiltIn;

use super::lag::Lag;
use super::{Effect, Op, OpGenerator, Ops, expect, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// An unordered queue.
pub const QUEUE: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Queue {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            next: 0,
            undelivered: HashMap::new(),
            is_draining: false,
            lag: Lag::default(),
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
pub const FIFO_QUEUE: Ops = Ops {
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
    /// The elements that no dequeue has returned, and whether each was acknowledged.
    undelivered: HashMap<i64, bool>,
    is_draining: bool,
    lag: Lag,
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
        self.undelivered.insert(self.next, false);
        let value = Value::from(self.next);
        Op {
            f: "enqueue",
            request: request("enqueue", [("value", value.clone())]),
            value,
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        if let Some(element) = op.value.as_i64() {
            expect(response, "enqueue_ok")?;
            self.undelivered.entry(element).and_modify(|it| *it = true);
            return Ok(op.value.clone());
        }
        let fits = |value: &Value| value.is_i64() || value.is_null();
        let value = field(response, "dequeue_ok", "value", "an integer or null", fits)?;
        if let Some(element) = value.as_i64() {
            self.undelivered.remove(&element);
        } else if self.is_draining {
            // Even an element that an indeterminate dequeue removed may be delivered again.
            self.lag.record(thread, self.undelivered.values().any(|it| *it));
        }
        Ok(value.clone())
    }

    fn lagging_reads(&self) -> u64 {
        self.lag.reads()
    }

    /// Drains the queue.
    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        self.is_draining = true;
        (before != Some(&Value::Null)).then(dequeue)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_empty_queue_lags_until_each_acknowledged_element_is_delivered() {
        let (mut queue, thread) = ((QUEUE.generator)(&super::super::mix(), 1), Thread(0));
        let respond = |queue: &mut dyn OpGenerator, op: &Op, response: Value| {
            queue.complete(thread, op, response.as_object().unwrap()).unwrap();
        };
        let ops = std::iter::repeat_with(|| queue.next(thread, false));
        let enqueues = Vec::from_iter(ops.filter(|op| op.f == "enqueue").take(3));
        for op in &enqueues[..2] {
            respond(&mut *queue, op, json!({"type": "enqueue_ok"}));
        }
        let (drain, empty) = (
            queue.last(thread, None).unwrap(),
            json!({"type": "dequeue_ok", "value": null}),
        );
        respond(&mut *queue, &drain, json!({"type": "dequeue_ok", "value": 1}));
        respond(&mut *queue, &drain, empty.clone());
        assert_eq!(queue.lagging_reads(), 1);
        respond(&mut *queue, &drain, json!({"type": "dequeue_ok", "value": 2}));
        respond(&mut *queue, &drain, empty);
        assert_eq!(queue.lagging_reads(), 0);
    }
}
