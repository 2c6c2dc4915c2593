//! Registers that are also deleted, which exposes values that return after their tombstone is lost. The history records
//! a delete as a write of nil. The native format of the workload `register` cannot express that.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Map, Value};
use splitbrain_checker::model::BuiltIn;

use super::set::reads;
use super::{Effect, Mark, Op, OpGenerator, Ops, expect, field, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// Reads, writes and deletes of independent registers.
pub const REGISTER_DELETE: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Registers {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            live: (0..mix.keys as u64).map(|key| (key, 0)).collect(),
            next_key: mix.keys as u64,
            last_value: 0,
            unread: BTreeSet::new(),
            final_reads: HashMap::new(),
        })
    },
    model: Model::BuiltIn(BuiltIn::Register),
    claim: "linearizable",
    effect: |call| match &*call.f {
        "read" => Effect::Reads,
        _ => Effect::Writes,
    },
    has_mix: true,
    rate: 500.0,
    initial: None,
    greeting: no_greeting,
};

/// One in this many updates is a delete.
const DELETE_ONE_IN: u64 = 3;
/// The first keys are retired early: key 0 after `FIRST_PARTS` of the `PARTS` of its operations, and each later key after one more.
/// Nothing overwrites a retired key, so its final read shows a loss that updates would hide on the keys in use.
const FIRST_PARTS: u64 = 4;
const PARTS: u64 = 64;

struct Registers {
    random: Random,
    mix: Mix,
    /// The keys in use, each with the number of its operations. Retiring them keeps each search small.
    live: Vec<(u64, u64)>,
    next_key: u64,
    last_value: i64,
    /// The updated keys that still need a final read.
    unread: BTreeSet<u64>,
    /// The key of each thread's last final read.
    final_reads: HashMap<Thread, u64>,
}

fn read(key: u64) -> Op {
    Op {
        f: "read",
        value: Value::Null,
        request: request("get", [("key", key.into())]),
        effect: Effect::Reads,
        mark: Some(Mark::Of(key)),
    }
}

impl Registers {
    fn key(&mut self) -> u64 {
        let slot = self.random.below(self.live.len() as u64) as usize;
        let (key, ops) = self.live[slot];
        self.live[slot].1 += 1;
        let parts = PARTS.min(FIRST_PARTS + key);
        if ops + 1 >= self.mix.ops_per_key.saturating_mul(parts) / PARTS {
            self.live[slot] = (self.next_key, 0);
            self.next_key += 1;
        }
        key
    }
}

impl OpGenerator for Registers {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        self.final_reads.remove(&thread);
        let key = self.key();
        if reads(&mut self.random, &self.mix, reader) {
            return read(key);
        }
        self.unread.insert(key);
        let (value, request) = if self.random.below(DELETE_ONE_IN) == 0 {
            (Value::Null, request("unset", [("key", key.into())]))
        } else {
            self.last_value += 1;
            let fields = [("key", key.into()), ("value", self.last_value.into())];
            (self.last_value.into(), request("set", fields))
        };
        Op {
            f: "write",
            value,
            request,
            effect: Effect::Writes,
            mark: Some(Mark::Of(key)),
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        if op.f == "write" {
            let kind = if op.value.is_null() { "unset_ok" } else { "set_ok" };
            return expect(response, kind).map(|()| op.value.clone());
        }
        let fits = |value: &Value| value.is_i64() || value.is_null();
        let value = field(response, "get_ok", "value", "an integer or null", fits)?;
        if let Some(key) = self.final_reads.remove(&thread) {
            self.unread.remove(&key);
        }
        Ok(value.clone())
    }

    fn unread(&self) -> Option<String> {
        let count = self.unread.len();
        (count > 0).then(|| format!("{count} of the updated keys had no final read"))
    }

    /// Reads every updated key. Each thread starts at a random one, so that few are read twice.
    fn last(&mut self, thread: Thread, _before: Option<&Value>) -> Option<Op> {
        let start = self.random.below(self.next_key);
        let key = *self.unread.range(start..).next().or(self.unread.first())?;
        self.final_reads.insert(thread, key);
        Some(read(key))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn some_early_values_are_never_overwritten() {
        let mix = crate::ops::mix();
        for seed in 0..100 {
            let mut generator = (REGISTER_DELETE.generator)(&mix, seed);
            let mut last_updates = BTreeMap::new();
            for index in 0..1_000 {
                let op = generator.next(Thread(0), false);
                if op.f == "write" {
                    last_updates.insert(op.request.unwrap()["key"].as_u64(), (index, op.value));
                }
            }
            let is_early_value = |(index, value): &(u32, Value)| *index < 200 && !value.is_null();
            assert!(last_updates.values().any(is_early_value), "seed {seed}");
        }
    }
}
