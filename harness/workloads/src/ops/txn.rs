//! Multi-key transactions in Elle's format. They write registers, or append to lists, whose reads reveal the order of
//! all appends.

use std::collections::HashMap;

use serde_json::{Map, Value, json};
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::model::BuiltIn;

use super::{Effect, Op, OpGenerator, Ops, field, is_list_of_integers, no_greeting, request};
use crate::{Mix, Model, Random, Thread};

/// The maximum number of micro-ops in a transaction.
const STEPS_MAX: u64 = 4;
/// An independent part of a history has at least this many transactions, and lasts for about ten generations of keys.
const PART_TXNS_MIN: u64 = 4096;
const PART_TXNS_PER_WRITE: u64 = 8;

/// Transactions that append to lists, and read them.
pub const LIST_APPEND: Ops = Ops {
    generator: |mix, seed| Box::new(Transactions::new(mix, seed, "append")),
    model: Model::BuiltIn(BuiltIn::ListAppend),
    claim: "linearizable",
    effect,
    has_mix: true,
    rate: 1000.0,
    initial: None,
    greeting: no_greeting,
};

/// Transactions that write registers, and read them.
pub const RW_REGISTER: Ops = Ops {
    generator: |mix, seed| Box::new(Transactions::new(mix, seed, "w")),
    model: Model::BuiltIn(BuiltIn::MultiRegister),
    ..LIST_APPEND
};

fn effect(call: &Call) -> Effect {
    let steps = call.argument.elements().unwrap_or_default();
    let reads = |step: &&Datum| matches!(step.elements().as_deref(), Some([f, ..]) if matches!(f.as_name(), Some("r" | "rp")));
    match steps.iter().all(reads) {
        true => Effect::Reads,
        false => Effect::Writes,
    }
}

/// The operation that requests these micro-ops.
pub(super) fn transaction(steps: Vec<Value>) -> Op {
    let effect = match steps.iter().all(|step| step[0] == "r" || step[0] == "rp") {
        true => Effect::Reads,
        false => Effect::Writes,
    };
    let value = Value::from(steps);
    Op {
        f: "txn",
        request: request("txn", [("txn", value.clone())]),
        value,
        effect,
        mark: None,
    }
}

pub(super) struct Transactions {
    random: Random,
    mix: Mix,
    /// The name of the micro-op that writes.
    write: &'static str,
    steps_max: u64,
    /// Whether each key is chosen twice as often as the next one, and registers may begin at 0, as Maelstrom allows.
    is_maelstrom: bool,
    /// Whether only acknowledged writes count toward the replacement of a key. Otherwise an outage replaces all keys, and no
    /// transaction reads what it has lost. Maelstrom limits the requested writes, and a simulator replay draws them again.
    counts_acknowledged: bool,
    /// The keys in use, each with its number of writes.
    live: Vec<(u64, u64)>,
    /// The position of each of those keys.
    slots: HashMap<u64, usize>,
    next_key: u64,
    next_value: i64,
    /// The number of transactions that were acknowledged since all keys were replaced.
    acknowledged: u64,
    /// The number of transactions after which all keys are replaced.
    part_txns: u64,
}

impl Transactions {
    fn new(mix: &Mix, seed: u64, write: &'static str) -> Self {
        Self {
            random: Random::new(seed, "workload"),
            write,
            steps_max: STEPS_MAX,
            is_maelstrom: false,
            counts_acknowledged: false,
            live: (0..mix.keys as u64).map(|key| (key, 0)).collect(),
            slots: (0..).zip(0..mix.keys).collect(),
            next_key: mix.keys as u64,
            next_value: 0,
            acknowledged: 0,
            part_txns: u64::MAX,
            mix: mix.clone(),
        }
    }

    pub(super) fn for_maelstrom(mix: &Mix, seed: u64, write: &'static str, steps_max: u64) -> Self {
        Self {
            steps_max,
            is_maelstrom: true,
            ..Self::new(mix, seed, write)
        }
    }

    fn step(&mut self, reader: bool) -> Value {
        let slot = match self.is_maelstrom {
            true => self.random.below(u64::MAX).trailing_zeros() as usize % self.live.len(),
            false => self.random.below(self.live.len() as u64) as usize,
        };
        let weights = self.mix.weights;
        let [read, all] = [weights.read, weights.read + weights.write].map(u64::from);
        if reader || self.random.below(all) < read {
            return json!(["r", self.live[slot].0, null]);
        }
        // A key is replaced only by a write, so that its last writes can still be read.
        if self.live[slot].1 >= self.mix.ops_per_key {
            self.replace(slot);
        }
        self.next_value += 1;
        let step = json!([self.write, self.live[slot].0, self.next_value]);
        if !self.counts_acknowledged {
            self.live[slot].1 += 1;
            if self.live[slot].1 >= self.mix.ops_per_key {
                self.replace(slot);
            }
        }
        step
    }

    fn replace(&mut self, slot: usize) {
        self.slots.remove(&self.live[slot].0);
        self.slots.insert(self.next_key, slot);
        self.live[slot] = (self.next_key, 0);
        self.next_key += 1;
    }

    fn count_writes(&mut self, steps: &Value) {
        self.acknowledged += 1;
        for step in steps.as_array().into_iter().flatten() {
            let Some(&slot) = step[1].as_u64().and_then(|key| self.slots.get(&key)) else {
                continue;
            };
            let writes = &mut self.live[slot].1;
            *writes = match step[0] == "r" {
                // A list also grows by writes that were not acknowledged.
                true => (*writes).max(step[2].as_array().map_or(0, Vec::len) as u64),
                false => *writes + 1,
            };
        }
    }
}

impl OpGenerator for Transactions {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        if self.acknowledged >= self.part_txns {
            self.acknowledged = 0;
            (0..self.live.len()).for_each(|slot| self.replace(slot));
        }
        let own_max = self.mix.reader_steps.filter(|_| reader);
        let count = 1 + self
            .random
            .below(own_max.map_or(self.steps_max, |it| it.get().into()));
        transaction((0..count).map(|_| self.step(reader)).collect())
    }

    fn complete(&mut self, _thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        let requested = op.value.as_array().map(Vec::as_slice).unwrap_or_default();
        let is_value = |value: &Value| match self.write {
            "append" => value.is_null() || is_list_of_integers(value),
            _ => value.is_null() || value.is_i64(),
        };
        // The response must repeat the requested micro-ops, with the results of the reads.
        let fits = |steps: &Value| {
            let steps = steps.as_array().map(Vec::as_slice).unwrap_or_default();
            let fits = |(requested, step): (&Value, &Value)| {
                let is_same = step[0] == requested[0] && step[1] == requested[1];
                let is_right = match requested[0] == "r" {
                    true => is_value(&step[2]),
                    false => step[2] == requested[2],
                };
                is_same && is_right
            };
            steps.len() == requested.len() && requested.iter().zip(steps).all(fits)
        };
        let what = "the micro-operations of the request with their results";
        let mut steps = field(response, "txn_ok", "txn", what, fits)?.clone();
        // Go returns 0 for a missing key. Written values begin at 1, so this can only be the initial value.
        for step in steps.as_array_mut().into_iter().flatten() {
            if self.is_maelstrom && step[2] == 0 {
                step[2] = Value::Null;
            }
        }
        if self.counts_acknowledged {
            self.count_writes(&steps);
        }
        Ok(steps)
    }

    fn divide_history(&mut self) {
        if !self.is_maelstrom {
            self.counts_acknowledged = true;
            let writes = self.mix.ops_per_key.saturating_mul(self.live.len() as u64);
            self.part_txns = writes.saturating_mul(PART_TXNS_PER_WRITE).max(PART_TXNS_MIN);
        }
    }

    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        let steps = self.live.iter().map(|(key, _)| json!(["r", key, null]));
        before.is_none().then(|| transaction(steps.collect()))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_the_registers_of_a_maelstrom_program_may_begin_at_zero() {
        let mix = crate::ops::mix();
        let read = |mut txns: Transactions| {
            let mut op = txns.next(Thread(0), true);
            op.value = json!([["r", 1, null]]);
            let response = json!({"type": "txn_ok", "txn": [["r", 1, 0]]});
            txns.complete(Thread(0), &op, response.as_object().unwrap())
                .unwrap()[0][2]
                .clone()
        };
        assert_eq!(read(Transactions::for_maelstrom(&mix, 1, "w", 4)), Value::Null);
        assert_eq!(read(Transactions::new(&mix, 1, "w")), 0);
    }

    /// The keys of the next transactions, whose reads find nothing.
    fn keys(txns: &mut Transactions, count: u64, are_acknowledged: bool) -> BTreeSet<u64> {
        let mut keys = BTreeSet::new();
        for _ in 0..count {
            let op = txns.next(Thread(0), false);
            keys.extend(
                op.value
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|step| step[1].as_u64().unwrap()),
            );
            if are_acknowledged {
                let response = json!({"type": "txn_ok", "txn": op.value});
                txns.complete(Thread(0), &op, response.as_object().unwrap())
                    .unwrap();
            }
        }
        keys
    }

    #[test]
    fn a_divided_history_replaces_all_keys_at_once() {
        let mut txns = Transactions::new(&crate::ops::mix(), 1, "append");
        txns.divide_history();
        assert!(keys(&mut txns, PART_TXNS_MIN, true).last() < keys(&mut txns, 100, true).first());
    }

    #[test]
    fn the_keys_of_the_last_writes_outlast_an_outage() {
        let mut txns = Transactions::new(&crate::ops::mix(), 1, "append");
        txns.divide_history();
        let before = keys(&mut txns, 100, true);
        assert_eq!(keys(&mut txns, 2 * PART_TXNS_MIN, false), before);
        assert!(keys(&mut txns, 1_000, true).len() > before.len());
    }
}
