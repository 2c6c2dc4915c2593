//! Transactions that insert, update and delete rows, and select those whose value is in a range.
//!
//! The ranges play the part of keys: a few are in use at a time, and each is replaced after some writes. Every written value is
//! unique, and an update may move its row to another range.

use serde_json::{Map, Value, json};

use super::txn::{RW_REGISTER, transaction};
use super::{Op, OpGenerator, Ops, field};
use crate::{Mix, Random, Thread};

const STEPS_MAX: u64 = 4;
/// The number of values in a range.
const RANGE: i64 = 100_000;
/// Of ten writes, this many are updates, and this many deletes. A row that is only inserted shows most clearly who missed it.
const UPDATES: u64 = 3;
const DELETES: u64 = 1;

/// Transactions with predicate reads.
pub const PREDICATE: Ops = Ops {
    generator: |mix, seed| Box::new(Rows::new(mix, seed)),
    ..RW_REGISTER
};

#[derive(Clone, Copy)]
struct Range {
    low: i64,
    /// The number of its values that were requested, and that were acknowledged.
    used: i64,
    written: u64,
}

impl Range {
    fn new(number: i64) -> Self {
        Self {
            low: number * RANGE,
            used: 0,
            written: 0,
        }
    }

    fn contains(self, value: i64) -> bool {
        (self.low..self.low + RANGE).contains(&value)
    }

    fn select(self) -> Value {
        json!(["rp", ["between", self.low, self.low + RANGE - 1], null])
    }
}

struct Rows {
    random: Random,
    mix: Mix,
    ranges: Vec<Range>,
    next_range: i64,
    /// The keys and values of the acknowledged rows in those ranges.
    rows: Vec<(i64, i64)>,
    last_key: i64,
}

impl Rows {
    fn new(mix: &Mix, seed: u64) -> Self {
        Self {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            ranges: (0..mix.keys as i64).map(Range::new).collect(),
            next_range: mix.keys as i64,
            rows: Vec::new(),
            last_key: 0,
        }
    }

    fn step(&mut self, reader: bool) -> Value {
        let (slot, weights) = (
            self.random.below(self.ranges.len() as u64) as usize,
            self.mix.weights,
        );
        if reader || self.random.below((weights.read + weights.write).into()) < weights.read.into() {
            return self.ranges[slot].select();
        }
        // A range is replaced only by a write, so that its last writes can still be read.
        let old = self.ranges[slot];
        if old.written >= self.mix.ops_per_key || old.used + 1 == RANGE {
            self.rows.retain(|(_, value)| !old.contains(*value));
            self.ranges[slot] = Range::new(self.next_range);
            self.next_range += 1;
        }
        self.ranges[slot].used += 1;
        let value = self.ranges[slot].low + self.ranges[slot].used;
        let row = self
            .rows
            .get(self.random.below(self.rows.len().max(1) as u64) as usize);
        match (row, self.random.below(10)) {
            (Some((key, _)), kind) if kind < UPDATES => json!(["update", key, value]),
            (Some((key, _)), kind) if kind < UPDATES + DELETES => json!(["delete", key]),
            _ => {
                self.last_key += 1;
                json!(["insert", self.last_key, value])
            }
        }
    }

    fn acknowledge(&mut self, key: i64, value: Option<i64>) {
        self.rows.retain(|(other, _)| *other != key);
        if let Some(value) = value
            && let Some(range) = self.ranges.iter_mut().find(|range| range.contains(value))
        {
            range.written += 1;
            self.rows.push((key, value));
        }
    }
}

impl OpGenerator for Rows {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        let own_max = self.mix.reader_steps.filter(|_| reader);
        let count = 1 + self.random.below(own_max.map_or(STEPS_MAX, |it| it.get().into()));
        let mut op = transaction((0..count).map(|_| self.step(reader)).collect());
        op.value = as_recorded(&op.value);
        op
    }

    fn complete(&mut self, _thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        let requested = op
            .request
            .as_ref()
            .map(|it| items(&it["txn"]))
            .unwrap_or_default();
        let is_row = |row: &Value| matches!(items(row), [key, value] if key.is_i64() && value.is_i64());
        let fits = |(requested, step): (&Value, &Value)| match items(step) {
            [f, predicate, Value::Array(rows)] if f == "rp" => {
                *predicate == requested[1] && rows.iter().all(is_row)
            }
            _ => step == requested && step[0] != "rp",
        };
        let all_fit = |steps: &Value| {
            items(steps).len() == requested.len() && requested.iter().zip(items(steps)).all(fits)
        };
        let steps = field(
            response,
            "txn_ok",
            "txn",
            "the steps of the request, with the rows of each selection",
            all_fit,
        )?;
        for step in items(steps) {
            if let Some(key) = step[1].as_i64() {
                self.acknowledge(key, step[2].as_i64());
            }
        }
        Ok(as_recorded(steps))
    }

    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        before
            .is_none()
            .then(|| transaction(self.ranges.iter().map(|range| range.select()).collect()))
    }
}

/// The steps for the history. Our updates always take effect, whereas an `update` of a history may have matched no row.
fn as_recorded(steps: &Value) -> Value {
    let step = |step: &Value| match items(step) {
        [f, key, value] if f == "update" => json!(["w", key, value]),
        _ => step.clone(),
    };
    items(steps).iter().map(step).collect()
}

fn items(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
