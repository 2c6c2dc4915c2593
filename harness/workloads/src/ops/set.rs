//! Sets and broadcasts: clients add elements, and read all of them.

use std::collections::HashSet;

use serde_json::{Map, Value};
use splitbrain_checker::call::Call;
use splitbrain_checker::model::BuiltIn;

use super::lag::Lag;
use super::{
    Effect, Mark, Op, OpGenerator, Ops, collection, expect, is_list_of_integers, no_greeting, of, request,
};
use crate::{Mix, Model, Random, Thread};

/// A grow-only set.
pub const SET: Ops = Ops {
    generator: |mix, seed| Box::new(Set::new(mix, seed, &SET_NAMES)),
    model: Model::BuiltIn(BuiltIn::Set),
    claim: "eventual",
    effect: by_name,
    has_mix: true,
    rate: 200.0,
    initial: None,
    greeting: no_greeting,
};

/// Messages that are sent to one node and must reach all.
pub const BROADCAST: Ops = Ops {
    generator: |mix, seed| Box::new(Set::new(mix, seed, &BROADCAST_NAMES)),
    model: Model::BuiltIn(BuiltIn::Broadcast),
    greeting: |nodes| request("topology", [("topology", full_mesh(nodes))]),
    ..SET
};

/// A topology in which every node is a neighbor of every other.
fn full_mesh(nodes: &[String]) -> Value {
    let others = |node: &String| -> Value { nodes.iter().filter(|other| *other != node).cloned().collect() };
    nodes.iter().map(|node| (node.clone(), others(node))).collect()
}

/// The effect in workloads where `read` reads and every other operation writes.
pub(super) fn by_name(call: &Call) -> Effect {
    match &*call.f {
        "read" => Effect::Reads,
        _ => Effect::Writes,
    }
}

/// The request types and field names of a workload.
pub(super) struct MessageNames {
    workload: &'static str,
    add: &'static str,
    added: &'static str,
    element: &'static str,
    all: &'static str,
}

pub(super) const SET_NAMES: MessageNames = MessageNames {
    workload: "set",
    add: "add",
    added: "add_ok",
    element: "element",
    all: "value",
};

pub(super) const BROADCAST_NAMES: MessageNames = MessageNames {
    workload: "broadcast",
    add: "broadcast",
    added: "broadcast_ok",
    element: "message",
    all: "messages",
};

/// The limit on the average number of elements returned per operation.
const ELEMENTS_PER_OP: u64 = 400;
/// The same for Maelstrom programs, whose messages per operation depend on the share of reads.
const MAELSTROM_ELEMENTS_PER_OP: u64 = 4_000;

/// This many elements fit into the 16 MiB that drivers accept as a response, at 40 bytes each.
pub(super) const ELEMENTS_MAX: f64 = 400_000.0;

pub(super) struct Set {
    random: Random,
    mix: Mix,
    names: &'static MessageNames,
    next: i64,
    /// Whether elements begin at 0 and a read may repeat them, as in Maelstrom.
    is_maelstrom: bool,
    /// The acknowledged elements, and how many of them a read that has caught up returns.
    acknowledged: Vec<i64>,
    expected: usize,
    lag: Lag,
}

impl Set {
    fn new(mix: &Mix, seed: u64, names: &'static MessageNames) -> Self {
        Self {
            random: Random::new(seed, "workload"),
            mix: mix.clone(),
            names,
            next: 0,
            is_maelstrom: false,
            acknowledged: Vec::new(),
            expected: 0,
            lag: Lag::default(),
        }
    }

    pub(super) fn for_maelstrom(mix: &Mix, seed: u64, names: &'static MessageNames) -> Self {
        Self {
            is_maelstrom: true,
            ..Self::new(mix, seed, names)
        }
    }

    fn elements_per_op(&self) -> u64 {
        if self.is_maelstrom {
            MAELSTROM_ELEMENTS_PER_OP
        } else {
            ELEMENTS_PER_OP
        }
    }

    fn read(&self, mark: Option<Mark>) -> Op {
        Op {
            f: "read",
            value: Value::Null,
            request: request("read", [of(self.names.workload)]),
            effect: Effect::Reads,
            mark,
        }
    }
}

/// Whether the next operation should be a read.
pub(super) fn reads(random: &mut Random, mix: &Mix, reader: bool) -> bool {
    let [read, write] = [mix.weights.read, mix.weights.write].map(u64::from);
    reader || random.below(read + write) < read
}

impl OpGenerator for Set {
    fn next(&mut self, _thread: Thread, reader: bool) -> Op {
        // Each read returns all elements, so reads of a large set become rare, even for readers. Otherwise the history
        // would grow quadratically.
        let per_op = self.elements_per_op();
        let is_due = self.random.below((self.next as u64).max(per_op)) < per_op;
        if reads(&mut self.random, &self.mix, reader) && is_due {
            return self.read(None);
        }
        self.next += 1;
        let value = Value::from(self.next - i64::from(self.is_maelstrom));
        Op {
            f: self.names.add,
            request: request(self.names.add, [(self.names.element, value.clone())]),
            value,
            effect: Effect::Writes,
            mark: None,
        }
    }

    fn complete(&mut self, thread: Thread, op: &Op, response: &Map<String, Value>) -> Result<Value, String> {
        match op.effect {
            Effect::Reads => {
                let (name, empty) = (("read_ok", self.names.all), Value::Array(Vec::new()));
                let mut all = collection(response, name, "a list of integers", empty, is_list_of_integers)?;
                if let (true, Some(all)) = (self.is_maelstrom, all.as_array_mut()) {
                    let mut seen = HashSet::with_capacity(all.len());
                    all.retain(|element| seen.insert(element.as_i64()));
                }
                if self.expected > 0 {
                    let read = all.as_array().into_iter().flatten().filter_map(Value::as_i64);
                    let read: HashSet<i64> = read.collect();
                    let expected = &self.acknowledged[..self.expected];
                    self.lag
                        .record(thread, !expected.iter().all(|it| read.contains(it)));
                }
                Ok(all)
            }
            _ => {
                expect(response, self.names.added)?;
                self.acknowledged.extend(op.value.as_i64());
                Ok(op.value.clone())
            }
        }
    }

    fn await_convergence(&mut self) {
        (self.expected, self.lag) = (self.acknowledged.len(), Lag::default());
    }

    fn lagging_reads(&self) -> u64 {
        self.lag.reads()
    }

    fn large_read(&self) -> Option<u64> {
        Some(self.next as u64).filter(|elements| *elements > self.elements_per_op())
    }

    fn last(&mut self, _thread: Thread, before: Option<&Value>) -> Option<Op> {
        before.is_none().then(|| self.read(Some(Mark::Final)))
    }
}
