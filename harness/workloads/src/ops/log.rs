//! Logs to which messages are sent, and from which every client reads them in order: Maelstrom's `kafka`.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value, json};
use splitbrain_checker::call::Call;
use splitbrain_checker::model::BuiltIn;
use splitbrain_collections::SortedMap;

use super::set::reads;
use super::{Effect, Mark, OWN_RULE, Op, OpGenerator, Operations, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// Messages keep their place, and nobody misses one.
pub const LOG: Operations = Operations {
    generator: |mix, seed| {
        Box::new(Logs {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            next: 0,
            places: HashMap::new(),
            acknowledged: HashSet::new(),
            polled: HashSet::new(),
        })
    },
    model: Model::BuiltIn(BuiltIn::Kafka),
    claim: OWN_RULE,
    effect,
    has_mix: true,
    rate: 1000.0,
    initial: None,
    greeting: no_greeting,
};

fn effect(call: &Call) -> Effect {
    match &*call.f {
        "send" => Effect::Writes,
        _ => Effect::Reads,
    }
}

struct Logs {
    random: Random,
    mix: Mix,
    next: i64,
    /// The offset from which each thread reads next, by log.
    places: HashMap<Thread, SortedMap<String, u64>>,
    /// The messages whose `send` succeeded, and those that a poll returned.
    acknowledged: HashSet<i64>,
    polled: HashSet<i64>,
}

impl Logs {
    /// Begins to read all logs from their first message on. That is the client's own affair.
    fn assign(&mut self, thread: Thread) -> Op {
        let logs: Vec<String> = (0..self.mix.keys).map(|log| log.to_string()).collect();
        let value = json!(logs);
        self.places
            .insert(thread, logs.into_iter().map(|log| (log, 0)).collect());
        Op {
            f: "assign",
            value,
            request: None,
            effect: Effect::Reads,
            mark: Some(Mark::FromBeginning),
        }
    }

    fn poll(&self, thread: Thread) -> Op {
        Op {
            f: "poll",
            value: json!([["poll"]]),
            request: request("poll", [("offsets", json!(self.places[&thread]))]),
            effect: Effect::Reads,
            mark: None,
        }
    }
}

impl OpGenerator for Logs {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        if !self.places.contains_key(&thread) {
            return self.assign(thread);
        }
        if reads(&mut self.random, &self.mix, reader) {
            return self.poll(thread);
        }
        self.next += 1;
        let log = self.random.below(self.mix.keys as u64).to_string();
        Op {
            f: "send",
            value: json!([["send", log, self.next]]),
            request: request("send", [("key", log.into()), ("msg", self.next.into())]),
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, answer: &Map<String, Value>) -> Result<Value, String> {
        if op.f == "send" {
            let offset = field(answer, "send_ok", "offset", "an integer", Value::is_u64)?;
            let sent = &op.value[0];
            self.acknowledged.extend(sent[2].as_i64());
            return Ok(json!([["send", sent[1], [offset, sent[2]]]]));
        }
        let offset = |message: &Value| message.as_array()?.first()?.as_u64();
        let is_log = |messages: &Value| {
            let messages = messages.as_array();
            let is_pair = |message: &Value| {
                offset(message).is_some() && message.as_array().is_some_and(|pair| pair.len() == 2)
            };
            messages.is_some_and(|all| all.iter().all(is_pair))
        };
        let are_logs = |logs: &Value| logs.as_object().is_some_and(|logs| logs.values().all(is_log));
        let messages = field(
            answer,
            "poll_ok",
            "msgs",
            "lists of [offset, message] by log",
            are_logs,
        )?;
        let places = self.places.entry(thread).or_default();
        for (log, messages) in messages.as_object().into_iter().flatten() {
            let pairs = messages.as_array().into_iter().flatten();
            self.polled.extend(pairs.filter_map(|pair| pair[1].as_i64()));
            let last = messages.as_array().and_then(|messages| messages.last());
            if let Some(last) = last.and_then(offset) {
                places.insert(log.clone(), last + 1);
            }
        }
        Ok(json!([["poll", messages]]))
    }

    /// Reads all logs once more, from their beginning to their end.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op> {
        let Some(before) = before else {
            return Some(self.assign(thread));
        };
        let polled = before[0].as_array().and_then(|step| step.get(1)?.as_object());
        let is_at_end =
            polled.is_some_and(|logs| logs.values().all(|log| log.as_array().is_some_and(Vec::is_empty)));
        (!is_at_end).then(|| self.poll(thread))
    }

    fn unread(&self) -> Option<String> {
        let (unread, all) = (
            self.acknowledged.difference(&self.polled).count(),
            self.acknowledged.len(),
        );
        (unread > 0).then(|| format!("no poll returned {unread} of the {all} acknowledged messages"))
    }

    /// From the offsets that the thread has come to now, so that it misses nothing.
    fn again(&mut self, thread: Thread, op: &Op) -> Op {
        match op.f {
            "send" => op.clone(),
            "poll" => {
                if !self.places.contains_key(&thread) {
                    self.assign(thread);
                }
                self.poll(thread)
            }
            _ => self.assign(thread),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_poll_that_is_asked_again_goes_on_from_what_was_read_this_time() {
        let mut logs = (LOG.generator)(&crate::ops::mix(), 1);
        let thread = Thread(0);
        let _ = logs.next(thread, true);
        let poll = logs.next(thread, true);
        let offset = |op: &Op| op.request.as_ref().unwrap()["offsets"]["0"].clone();
        let answer = json!({"type": "poll_ok", "msgs": {"0": [[0, 7], [1, 8]]}});
        logs.complete(thread, &poll, answer.as_object().unwrap()).unwrap();
        assert_eq!(
            (offset(&poll), offset(&logs.again(thread, &poll))),
            (0.into(), 2.into())
        );
        // Of a run from which the beginning was left out.
        assert_eq!(offset(&logs.again(Thread(1), &poll)), 0);
    }
}
