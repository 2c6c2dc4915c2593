//! A counter.

use std::ops::RangeInclusive;

use serde_json::{Map, Value};
use splitbrain_checker::model::BuiltIn;

use super::amounts::Amounts;
use super::duplicates::Increments;
use super::lag::Lag;
use super::set::{by_name, reads};
use super::{Effect, Mark, Op, OpGenerator, Ops, expect, field, no_greeting, of, request};
use crate::{Mix, Model, Random, Thread};

/// A grow-only counter.
pub const COUNTER: Ops = Ops {
    generator: |mix, seed| {
        Box::new(Counter {
            amounts: Some(Amounts::default()),
            ..Counter::new(mix, seed, &[1])
        })
    },
    model: Model::BuiltIn(BuiltIn::Counter),
    claim: "eventual",
    effect: by_name,
    has_mix: true,
    rate: 500.0,
    initial: None,
    greeting: no_greeting,
};

/// A counter with increments and decrements. With few distinct amounts the check stays fast, and these rarely cancel out.
pub const PN_COUNTER: Ops = Ops {
    generator: |mix, seed| Box::new(Counter::new(mix, seed, &[-2, 3])),
    ..COUNTER
};

pub(super) struct Counter {
    random: Random,
    mix: Mix,
    deltas: &'static [i64],
    /// Replaces the deltas while it has amounts.
    amounts: Option<Amounts>,
    /// The increments, if only the final total is checked.
    increments: Option<Increments>,
    last_read: Option<i64>,
    /// The sum of the acknowledged deltas, and those of the negative and of the positive indeterminate ones.
    acknowledged: i64,
    indeterminate: [i64; 2],
    /// The values of a read that has caught up.
    expected: RangeInclusive<i64>,
    lag: Lag,
}

impl Counter {
    pub(super) fn new(mix: &Mix, seed: u64, deltas: &'static [i64]) -> Self {
        Self {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            deltas,
            amounts: None,
            increments: None,
            last_read: None,
            acknowledged: 0,
            indeterminate: [0; 2],
            expected: i64::MIN..=i64::MAX,
            lag: Lag::default(),
        }
    }

    fn only_grows(&self) -> bool {
        self.deltas.iter().all(|delta| *delta >= 0)
    }
}

fn amount(op: &Op) -> usize {
    op.value.as_u64().unwrap_or_default() as usize
}

fn read(mark: Option<Mark>) -> Op {
    Op {
        f: "read",
        value: Value::Null,
        request: request("read", [of("counter")]),
        effect: Effect::Reads,
        mark,
    }
}

impl OpGenerator for Counter {
    fn next(&mut self, thread: Thread, reader: bool) -> Op {
        let follows_failure = self.amounts.as_mut().is_some_and(|it| it.begin(thread));
        if reads(&mut self.random, &self.mix, reader) {
            return read(None);
        }
        let amount = self.amounts.as_mut().and_then(|it| it.next(follows_failure));
        let delta = Value::from(amount.unwrap_or_else(|| match self.deltas {
            [only] => *only,
            deltas => deltas[self.random.below(deltas.len() as u64) as usize],
        }));
        Op {
            f: "add",
            request: request("add", [("delta", delta.clone())]),
            value: delta,
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        self.amounts.iter_mut().for_each(|it| it.succeed(thread));
        match op.effect {
            Effect::Reads => {
                let value = field(response, "read_ok", "value", "an integer", Value::is_i64)?;
                self.lag.record(
                    thread,
                    value.as_i64().is_some_and(|it| !self.expected.contains(&it)),
                );
                self.last_read = value.as_i64();
                Ok(value.clone())
            }
            _ => {
                expect(response, "add_ok")?;
                self.acknowledged += op.value.as_i64().unwrap_or_default();
                if let Some(increments) = &mut self.increments {
                    *increments.acknowledged.entry(amount(op)).or_default() += 1;
                }
                Ok(op.value.clone())
            }
        }
    }

    fn await_convergence(&mut self) {
        if self.only_grows() {
            self.expected = self.acknowledged..=i64::MAX;
        }
        self.lag = Lag::default();
    }

    fn note_indeterminate(&mut self, op: &Op) {
        let delta = op.value.as_i64().unwrap_or_default();
        self.indeterminate[usize::from(delta > 0)] += delta;
        self.amounts.iter_mut().for_each(|it| it.retire(delta));
        if let Some(increments) = self.increments.as_mut().filter(|_| delta > 0) {
            *increments.indeterminate.entry(amount(op)).or_default() += 1;
        }
    }

    fn expect_eventual(&mut self) {
        if let Some(amounts) = &mut self.amounts {
            (amounts.is_single_use, self.increments) = (true, Some(Increments::default()));
        }
    }

    fn blind_spot(&self) -> Option<String> {
        self.increments
            .as_ref()?
            .blind_spot(self.last_read?.try_into().ok()?)
    }

    fn lagging_reads(&self) -> u64 {
        self.lag.reads()
    }

    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        // The total of a counter that also decreases is known only once the updates have stopped.
        if !self.only_grows() {
            let [least, most] = self.indeterminate.map(|sum| self.acknowledged + sum);
            self.expected = least..=most;
        }
        before.is_none().then(|| read(Some(Mark::Final)))
    }
}
