//! Writes and watches of keys. Every watcher must receive each change once and in order, from the requested revision.

use std::collections::HashMap;

use serde_json::{Map, Value, json};
use splitbrain_checker::call::Call;
use splitbrain_checker::model::BuiltIn;

use super::set::reads;
use super::{Effect, Mark, OWN_RULE, Op, OpGenerator, Ops, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// Values are put under keys, and all keys are watched.
pub const WATCH: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Watch {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            next: 0,
            next_revisions: HashMap::new(),
            greatest: 0,
            finally_delivered: 0,
        })
    },
    model: Model::BuiltIn(BuiltIn::Watch),
    claim: OWN_RULE,
    effect,
    has_mix: true,
    rate: 500.0,
    initial: None,
    greeting: no_greeting,
};

fn effect(call: &Call) -> Effect {
    match &*call.f {
        "watch" => Effect::Reads,
        _ => Effect::Writes,
    }
}

struct Watch {
    random: Random,
    mix: Mix,
    next: i64,
    /// The revision at which each thread's next watch starts.
    next_revisions: HashMap<Thread, i64>,
    /// The greatest revision that a write returned.
    greatest: i64,
    /// The greatest revision that a final watch returned.
    finally_delivered: i64,
}

impl Watch {
    /// A watch for all changes since the last one that the thread received.
    fn watch(&self, thread: Thread) -> Op {
        let from = Value::from(self.next_revisions.get(&thread).copied().unwrap_or(1));
        Op {
            f: "watch",
            request: request("watch", [("from", from.clone())]),
            value: from,
            effect: Effect::Reads,
            mark: None,
        }
    }
}

fn is_change(event: &Value) -> bool {
    let parts = event.as_array();
    parts.is_some_and(|parts| parts.len() == 3 && parts.iter().all(Value::is_i64))
}

impl OpGenerator for Watch {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        if reads(&mut self.random, &self.mix, reader) {
            return self.watch(thread);
        }
        self.next += 1;
        let key = self.random.below(self.mix.keys as u64);
        Op {
            f: "put",
            value: json!([null, key, self.next]),
            request: request("put", [("key", key.into()), ("value", self.next.into())]),
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        if op.f == "put" {
            let revision = field(response, "put_ok", "revision", "an integer", Value::is_i64)?;
            self.greatest = self.greatest.max(revision.as_i64().unwrap_or_default());
            return Ok(json!([revision, op.value[1], op.value[2]]));
        }
        let fits = |events: &Value| {
            events
                .as_array()
                .is_some_and(|events| events.iter().all(is_change))
        };
        let what = "a list of [revision, key, value]";
        let events = field(response, "watch_ok", "events", what, fits)?;
        let last = events.as_array().and_then(|events| events.last()?[0].as_i64());
        if let Some(last) = last {
            self.next_revisions.insert(thread, last.saturating_add(1));
            if op.mark == Some(Mark::Final) {
                self.finally_delivered = self.finally_delivered.max(last);
            }
        }
        Ok(events.clone())
    }

    fn unread(&self) -> Option<String> {
        (self.finally_delivered < self.greatest).then(|| {
            format!(
                "no final watch returned the acknowledged revision {}",
                self.greatest
            )
        })
    }

    /// Watches until it has received the last acknowledged change. It requests that one again, to show that it survived.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op> {
        if let Some(next) = self.next_revisions.get_mut(&thread).filter(|_| before.is_none()) {
            *next = self.greatest.max(1).min(*next);
        }
        let is_behind = self
            .next_revisions
            .get(&thread)
            .is_none_or(|next| *next <= self.greatest);
        (before.is_none() || is_behind && self.greatest > 0).then(|| Op {
            mark: Some(Mark::Final),
            ..self.watch(thread)
        })
    }
}
