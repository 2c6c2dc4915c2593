//! Watches on a multi-version store. Clients put and delete keys, and compact the history. Watchers restart at old,
//! compacted and future revisions, request progress notifications, and some consume their events slowly.

use std::collections::HashMap;

use serde_json::{Map, Value, json};

use super::set::reads;
use super::{Effect, Mark, Op, OpGenerator, Ops, WATCH, expect, field, of, request};
use crate::{Mix, Random, Thread};

/// Puts, deletes and compactions, with watches from any revision.
pub const MVCC_WATCH: Ops = Ops {
    generator: |mix, seed| {
        Box::new(MvccWatch {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            last_value: 0,
            cursors: HashMap::new(),
            greatest: 0,
            compacted: 0,
            finally_delivered: 0,
        })
    },
    ..WATCH
};

/// One in this many updates is a compaction, and one in this many of the others is a delete.
const COMPACT_ONE_IN: u64 = 40;
const DELETE_ONE_IN: u64 = 3;
/// One in this many watches abandons its stream, and starts at another revision.
const RESTART_ONE_IN: u64 = 8;
/// How many revisions a restart or a compaction is away from its reference, at most.
const DISTANCE_MAX: u64 = 24;
/// One in this many threads is a slow consumer. It keeps its stream and takes one event per request, so that the
/// server has to buffer the others.
const SLOW_ONE_IN: usize = 4;

struct MvccWatch {
    random: Random,
    mix: Mix,
    last_value: i64,
    /// The revision from which each thread watches next.
    cursors: HashMap<Thread, i64>,
    /// The greatest revision of an acknowledged update.
    greatest: i64,
    /// The greatest revision of an acknowledged compaction.
    compacted: i64,
    /// The greatest revision of a change that a final watch returned.
    finally_delivered: i64,
}

fn write(f: &'static str, value: Value, request: Option<Map<String, Value>>) -> Op {
    Op {
        f,
        value,
        request,
        effect: Effect::Writes,
        mark: None,
    }
}

fn watch(from: i64, limit: Option<u64>) -> Op {
    let fields = [of("mvcc-watch"), ("from", from.into()), ("limit", limit.into())];
    Op {
        effect: Effect::Reads,
        ..write("watch", from.into(), request("watch", fields))
    }
}

fn is_event(event: &Value) -> bool {
    match event.as_array().map(Vec::as_slice) {
        Some([revision, key, value]) => {
            revision.is_i64() && key.is_i64() && (value.is_i64() || value.is_null())
        }
        Some([kind, revision]) => (kind == "progress" || kind == "compacted") && revision.is_i64(),
        _ => false,
    }
}

impl MvccWatch {
    fn distance(&mut self) -> i64 {
        1 + self.random.below(DISTANCE_MAX) as i64
    }

    fn cursor(&self, thread: Thread) -> i64 {
        self.cursors.get(&thread).copied().unwrap_or(1)
    }

    fn next_watch(&mut self, thread: Thread) -> Op {
        let is_slow = thread.0 % SLOW_ONE_IN == SLOW_ONE_IN - 1;
        if !is_slow && self.random.below(RESTART_ONE_IN) == 0 {
            let distance = self.distance();
            let from = match self.random.below(4) {
                0 => self.greatest + distance,
                1 if self.compacted > 0 => self.compacted,
                2 if self.compacted > 0 => self.compacted - distance,
                _ => self.greatest - distance,
            };
            self.cursors.insert(thread, from.max(1));
        }
        watch(self.cursor(thread), is_slow.then_some(1))
    }

    fn next_update(&mut self) -> Op {
        // The last change stays, because the final watches must return it.
        let revision = self.greatest - self.distance();
        if self.random.below(COMPACT_ONE_IN) == 0 && revision > self.compacted {
            let fields = [("revision", revision.into())];
            return write("compact", revision.into(), request("compact", fields));
        }
        let key = self.random.below(self.mix.keys as u64);
        if self.random.below(DELETE_ONE_IN) == 0 {
            let fields = [("key", key.into())];
            return write("delete", json!([null, key, null]), request("delete", fields));
        }
        self.last_value += 1;
        let fields = [("key", key.into()), ("value", self.last_value.into())];
        write("put", json!([null, key, self.last_value]), request("put", fields))
    }

    /// Advances the thread's cursor as a client would that resumes its watch.
    fn receive(&mut self, thread: Thread, op: &Op, events: &[Value]) {
        let mut next = op.value.as_i64().unwrap_or_default();
        for event in events {
            let revision = event[0].as_i64().or(event[1].as_i64()).unwrap_or_default();
            next = match event[0].as_str() {
                Some("compacted") => next.max(revision),
                Some(_) => next.max(revision.saturating_add(1)),
                None => revision.saturating_add(1),
            };
            if op.mark == Some(Mark::Final) && event[0].is_i64() {
                self.finally_delivered = self.finally_delivered.max(revision);
            }
        }
        self.cursors.insert(thread, next);
    }
}

impl OpGenerator for MvccWatch {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        match reads(&mut self.random, &self.mix, reader) {
            true => self.next_watch(thread),
            false => self.next_update(),
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        let revision = match op.f {
            "put" => field(response, "put_ok", "revision", "an integer", Value::is_i64)?,
            "delete" => {
                let fits = |revision: &Value| revision.is_i64() || revision.is_null();
                field(response, "delete_ok", "revision", "an integer or null", fits)?
            }
            "compact" => {
                expect(response, "compact_ok")?;
                self.compacted = self.compacted.max(op.value.as_i64().unwrap_or_default());
                return Ok(op.value.clone());
            }
            _ => {
                let fits = |events: &Value| events.as_array().is_some_and(|all| all.iter().all(is_event));
                let what =
                    r#"a list of [revision, key, value], ["progress", revision] and ["compacted", revision]"#;
                let events = field(response, "watch_ok", "events", what, fits)?;
                self.receive(thread, op, events.as_array().map_or(&[], Vec::as_slice));
                return Ok(events.clone());
            }
        };
        self.greatest = self.greatest.max(revision.as_i64().unwrap_or_default());
        Ok(json!([revision, op.value[1], op.value[2]]))
    }

    fn unread(&self) -> Option<String> {
        let greatest = self.greatest;
        (self.finally_delivered < greatest)
            .then(|| format!("no final watch returned the acknowledged revision {greatest}"))
    }

    /// Watches until it has passed the last acknowledged change. It requests that one again, to show that it survived.
    fn last(&mut self, thread: Thread, before: Option<&Value>) -> Option<Op> {
        let from = match before {
            None => self.cursor(thread).min(self.greatest.max(1)),
            Some(_) => Some(self.cursor(thread)).filter(|from| *from <= self.greatest)?,
        };
        Some(Op {
            mark: Some(Mark::Final),
            ..watch(from, None)
        })
    }
}
