//! Collects the ops that prove a contradiction, with few extra ops. Each observed value is accompanied by its
//! write, and each indeterminate op by an op that observed its effect.
//!
//! A chain is cut before the first relevant value, and the cas that wrote that value counts as a plain write. This
//! is sound because a linearization remains valid when the expected value of a cas is ignored.

use super::blocks::Blocks;
use super::clusters::{Clusters, NONE};
use super::{Violation, Witness};
use crate::lower::{Effect, KeyOps, NIL};

pub(super) fn collect(
    key: &KeyOps,
    clusters: &Clusters,
    blocks: Option<&Blocks>,
    violation: &Violation,
) -> Witness {
    let mut collector = Collector {
        key,
        clusters,
        ops: Vec::new(),
        as_writes: Vec::new(),
        observers: Vec::new(),
    };
    match *violation {
        Violation::Never(op) | Violation::NoWriter(op) => collector.add_seen(op),
        Violation::TwoCas(first, second) => {
            collector.add_seen(first);
            collector.add_seen(second);
            let from = key.ops[first as usize].effect.observes().expect("a cas observes");
            collector.add_top(from);
        }
        Violation::Cycle(op) => collector.add_cycle(op),
        Violation::Inner { earlier, later } => {
            collector.add_stretch(
                blocks.expect("inner orders are found in blocks"),
                &[earlier, later],
            );
        }
        Violation::Cross { first, second } => {
            let blocks = blocks.expect("orders of blocks are found in blocks");
            collector.add_stretch(blocks, &[first.0, first.1]);
            collector.add_stretch(blocks, &[second.0, second.1]);
        }
    }
    collector.finish()
}

struct Collector<'a> {
    key: &'a KeyOps,
    clusters: &'a Clusters,
    ops: Vec<u32>,
    as_writes: Vec<u32>,
    /// The cas that are included for the value that they observed.
    observers: Vec<u32>,
}

impl Collector<'_> {
    fn effect(&self, op: u32) -> Effect {
        self.key.ops[op as usize].effect
    }

    /// The value that determines the block of an op.
    fn value(&self, op: u32) -> u32 {
        let effect = self.effect(op);
        effect
            .writes()
            .or(effect.observes())
            .expect("ops of blocks have values")
    }

    /// Adds an op and, if it is indeterminate, an op that observed its effect.
    fn add_seen(&mut self, op: u32) {
        self.ops.push(op);
        if self.key.ops[op as usize].is_optional() {
            self.add_observer(self.value(op));
        }
    }

    /// Adds an op that shows that the value was in the register: a read of it, or else the cas that replaced it
    /// and, if necessary, an observer of that cas.
    fn add_observer(&mut self, mut value: u32) {
        // A cyclic chain ends here. `add_cycle` then adds its other ops.
        for _ in 0..self.key.values {
            let read = self.clusters.read_first_end[value as usize];
            if read != NONE {
                self.ops.push(read);
                return;
            }
            let cas = self.clusters.next[value as usize];
            if cas == NONE {
                return;
            }
            self.ops.push(cas);
            self.observers.push(cas);
            if !self.key.ops[cas as usize].is_optional() {
                return;
            }
            value = self.value(cas);
        }
    }

    /// Adds the write of the first value in the evidence.
    fn add_top(&mut self, value: u32) {
        let writer = self.clusters.writer[value as usize];
        if value == NIL || writer == NONE {
            return;
        }
        self.ops.push(writer);
        if matches!(self.effect(writer), Effect::Cas { .. }) {
            self.as_writes.push(writer);
        }
    }

    /// Adds these ops of one block, and the part of its chain from their first value to their last.
    fn add_stretch(&mut self, blocks: &Blocks, seeds: &[u32]) {
        let seeds: Vec<u32> = seeds.iter().copied().filter(|op| *op != NONE).collect();
        let place = |value: u32| blocks.place[value as usize];
        let Some(top) = seeds.iter().map(|op| self.value(*op)).min_by_key(|v| place(*v)) else {
            return;
        };
        let bottom = seeds
            .iter()
            .map(|op| self.value(*op))
            .max_by_key(|v| place(*v))
            .unwrap_or(top);
        let mut value = top;
        self.add_top(value);
        while value != bottom {
            let cas = self.clusters.next[value as usize];
            self.ops.push(cas);
            value = self.value(cas);
        }
        for op in seeds {
            self.add_seen(op);
        }
        let last = self.clusters.writer[bottom as usize];
        if last != NONE && self.key.ops[last as usize].is_optional() {
            self.add_observer(bottom);
        }
    }

    fn add_cycle(&mut self, start: u32) {
        let mut op = start;
        loop {
            self.add_seen(op);
            let from = self.effect(op).observes().expect("a cycle is made of cas");
            op = self.clusters.writer[from as usize];
            if op == start {
                return;
            }
        }
    }

    fn finish(mut self) -> Witness {
        self.ops.sort_unstable();
        self.ops.dedup();
        self.as_writes.sort_unstable();
        self.as_writes.dedup();
        // A cyclic chain has no root, so an observer may also be the write of the first value.
        self.as_writes.retain(|op| !self.observers.contains(op));
        Witness {
            ops: self.ops,
            as_writes: self.as_writes,
        }
    }
}
