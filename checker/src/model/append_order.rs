//! Decides list-append transactions with unique elements without a search, in O(n log n) plus the length of the reads.
//!
//! This follows Elle (Kingsbury and Alvaro, "Elle: inferring isolation anomalies from experimental observations", VLDB
//! 2020, section 4). All reads of a list must be prefixes of one sequence. That gives the length of each list that a
//! transaction read, or to which it appended an element that was read. The transaction follows the appender of the
//! previous element, and precedes that of the next. Appenders of elements that were never read follow all readers of
//! that list, in any order.
//!
//! These are the only constraints besides real time: in an order that respects both, every transaction finds the lists
//! as it read them. Such an order exists if and only if there is no cycle. It is built by always taking the earliest
//! invoked transaction that has no pending predecessor. If a remaining transaction completed before that invocation, it
//! precedes all such candidates and also depends on one of them, which is a cycle.
//!
//! An indeterminate transaction took effect if and only if one that took effect read its append.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

use super::lists::{List, Op, Step};
use super::sequence::EMPTY;
use super::{Shortcut, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::sort::SortByInts;

/// The maximum memory per step: entries in three tables, and a few edges.
const BYTES_PER_STEP: usize = 160;

/// Why there is no order.
enum Stop {
    /// There is none, because of these ops.
    Refuted(Vec<u32>),
    LimitExceeded(LimitExceeded),
}

impl From<LimitExceeded> for Stop {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::LimitExceeded(exceeded)
    }
}

/// Decides whether `ops` have a linearization. `None` where an element is appended twice to one list.
pub(super) fn decide(
    lists: &[List],
    ops: &[TimedOp<Op>],
    budget: &Budget,
) -> Result<Option<Shortcut>, LimitExceeded> {
    let mut writers: FxHashMap<(u32, u32), u32> = FxHashMap::default();
    let mut steps = lists.len();
    for (at, op) in (0..).zip(ops) {
        steps += op.op.len();
        budget.spend(steps * BYTES_PER_STEP)?;
        for step in &op.op {
            if let Step::Append(key, element) = *step
                && writers.insert((key, element), at).is_some()
            {
                return Ok(None);
            }
        }
    }
    let order = Order {
        lists,
        ops,
        budget,
        writers,
        read: lists.iter().map(|_| Read::default()).collect(),
        happened: ops.iter().map(|op| op.end_ns.is_some()).collect(),
    };
    match order.linearize() {
        Ok(order) => Ok(Some(Shortcut::Linearizable(order))),
        Err(Stop::Refuted(evidence)) => Ok(Some(Shortcut::NotLinearizable(evidence))),
        Err(Stop::LimitExceeded(exceeded)) => Err(exceeded),
    }
}

/// The longest read of a key, of which all others are prefixes.
#[derive(Default)]
struct Read {
    /// The appender of each element.
    writers: Vec<u32>,
    /// The length of the list up to each element, and at each node.
    with_element: FxHashMap<u32, usize>,
    of_node: FxHashMap<u32, usize>,
    /// The transaction that read it.
    reader: u32,
}

/// What a transaction does to a list.
struct Visit {
    key: u32,
    /// The previous length of the list. It is unknown if its appends were never read.
    before: Option<usize>,
    appended: usize,
}

struct Order<'a> {
    lists: &'a [List],
    ops: &'a [TimedOp<Op>],
    budget: &'a Budget,
    /// By key and element.
    writers: FxHashMap<(u32, u32), u32>,
    read: Vec<Read>,
    happened: Vec<bool>,
}

impl Order<'_> {
    fn linearize(mut self) -> Result<Vec<u32>, Stop> {
        let mut work: Vec<u32> = (0..self.ops.len() as u32)
            .filter(|at| self.happened[*at as usize])
            .collect();
        while let Some(at) = work.pop() {
            self.budget.spend(0)?;
            for step in &self.ops[at as usize].op {
                if let Step::Read(key, node) = *step {
                    self.add_read(key, node, at, &mut work)?;
                }
            }
        }
        let edges = self.edges()?;
        Sorting::new(&self, &edges).run()
    }

    /// Records a read of a transaction that took effect. Its appenders then took effect too.
    fn add_read(&mut self, key: u32, node: u32, reader: u32, work: &mut Vec<u32>) -> Result<(), Stop> {
        let read = &mut self.read[key as usize];
        let (mut fresh, mut at) = (Vec::new(), node);
        while at != EMPTY && !read.of_node.contains_key(&at) {
            let Some((shorter, element)) = self.lists[key as usize].tree.last(at) else {
                break;
            };
            fresh.push((at, element));
            at = shorter;
        }
        if fresh.is_empty() {
            return Ok(());
        }
        self.budget.spend_steps(fresh.len(), 0)?;
        if read.of_node.get(&at).copied().unwrap_or(0) != read.writers.len() {
            return Err(Stop::Refuted(vec![read.reader, reader]));
        }
        read.reader = reader;
        for (node, element) in fresh.into_iter().rev() {
            let Some(writer) = self.writers.get(&(key, element)) else {
                return Err(Stop::Refuted(vec![reader]));
            };
            read.writers.push(*writer);
            let len = read.writers.len();
            read.of_node.insert(node, len);
            if read.with_element.insert(element, len).is_some() {
                return Err(Stop::Refuted(vec![reader]));
            }
            if !std::mem::replace(&mut self.happened[*writer as usize], true) {
                work.push(*writer);
            }
        }
        Ok(())
    }

    /// A transaction's access to each list. It is refuted if it contradicts itself, or its appends are not adjacent.
    fn visits(&self, at: u32) -> Result<Vec<Visit>, Stop> {
        let mut steps = self.ops[at as usize].op.clone();
        // Those on one list stay in their order.
        steps.sort_by_ints(|step| key(*step));
        let of_list = |steps: &[Step]| {
            let read = &self.read[key(steps[0]) as usize];
            let (mut before, mut appended, mut seen) = (None, 0, 0);
            for step in steps {
                let len = match step {
                    Step::Read(_, node) => Some(read.of_node.get(node).copied().unwrap_or(0)),
                    Step::Append(_, element) => {
                        appended += 1;
                        read.with_element.get(element).copied().inspect(|_| seen += 1)
                    }
                };
                if let Some(len) = len {
                    let known_len = len.checked_sub(appended)?;
                    if *before.get_or_insert(known_len) != known_len {
                        return None;
                    }
                }
            }
            let visible = before.map_or(0, |before| appended.min(read.writers.len() - before));
            (seen == visible).then_some(Visit {
                key: key(steps[0]),
                before,
                appended,
            })
        };
        let visits: Option<Vec<Visit>> = steps.chunk_by(|a, b| key(*a) == key(*b)).map(of_list).collect();
        visits.ok_or_else(|| Stop::Refuted(vec![at]))
    }

    /// The ordering constraints. Each list has two extra nodes: the end of its reads, and the start of its unread
    /// appends.
    fn edges(&self) -> Result<Vec<(u32, u32)>, Stop> {
        let node = |key: u32, which: usize| (self.ops.len() + 2 * key as usize + which) as u32;
        let mut edges: Vec<(u32, u32)> = Vec::new();
        // For each list, a transaction with unread appends that is known to see all read elements.
        let mut first_unread: Vec<Option<u32>> = vec![None; self.lists.len()];
        for at in (0..self.ops.len() as u32).filter(|at| self.happened[*at as usize]) {
            self.budget.spend(0)?;
            for Visit {
                key,
                before,
                appended,
            } in self.visits(at)?
            {
                let writers = &self.read[key as usize].writers;
                let Some(before) = before else {
                    edges.push((node(key, 1), at));
                    continue;
                };
                if let Some(last) = before.checked_sub(1) {
                    edges.push((writers[last], at));
                }
                if appended == 0 {
                    edges.push((at, writers.get(before).copied().unwrap_or(node(key, 0))));
                } else if before + appended > writers.len()
                    && let Some(other) = first_unread[key as usize].replace(at)
                {
                    return Err(Stop::Refuted(vec![other, at]));
                }
            }
        }
        for (key, first) in (0..).zip(first_unread) {
            let last = self.read[key as usize].writers.last().copied();
            edges.extend(
                last.filter(|last| Some(*last) != first)
                    .map(|last| (last, node(key, 0))),
            );
            edges.extend(first.map(|first| (node(key, 0), first)));
            edges.extend(first.map(|first| (first, node(key, 1))));
            edges.push((node(key, 0), node(key, 1)));
        }
        Ok(edges)
    }
}

fn key(step: Step) -> u32 {
    let (Step::Read(key, _) | Step::Append(key, _)) = step;
    key
}

/// Sorts transactions by edges and real time.
struct Sorting<'a> {
    of: &'a Order<'a>,
    edges: &'a [(u32, u32)],
    /// The targets of the edges by their sources, and where those of each source begin.
    targets: Vec<u32>,
    first: Vec<u32>,
    /// The number of pending predecessors of each node.
    waits: Vec<u32>,
    is_done: Vec<bool>,
    /// When transactions returned, in order.
    returns: Vec<(u64, u32)>,
    /// The transactions without pending predecessors, by invocation.
    ready: BinaryHeap<Reverse<(u64, u32)>>,
}

impl<'a> Sorting<'a> {
    fn new(of: &'a Order<'a>, edges: &'a [(u32, u32)]) -> Self {
        let nodes = of.ops.len() + 2 * of.lists.len();
        let (mut first, mut waits) = (vec![0_u32; nodes + 1], vec![0_u32; nodes]);
        for (from, to) in edges {
            first[*from as usize + 1] += 1;
            waits[*to as usize] += 1;
        }
        for at in 0..nodes {
            first[at + 1] += first[at];
        }
        let (mut next, mut targets) = (first.clone(), vec![0; edges.len()]);
        for (from, to) in edges {
            targets[next[*from as usize] as usize] = *to;
            next[*from as usize] += 1;
        }
        let returns = (0..).zip(of.ops).filter_map(|(at, op)| Some((op.end_ns?, at)));
        let mut returns: Vec<(u64, u32)> = returns.collect();
        returns.sort_unstable();
        Self {
            of,
            edges,
            targets,
            first,
            waits,
            is_done: vec![false; nodes],
            returns,
            ready: BinaryHeap::new(),
        }
    }

    fn run(mut self) -> Result<Vec<u32>, Stop> {
        let is_free = |node: &u32| self.waits[*node as usize] == 0;
        let free: Vec<u32> = (0..self.waits.len() as u32).filter(is_free).collect();
        for node in free {
            self.free(node);
        }
        let (mut order, mut returned) = (Vec::new(), 0);
        while let Some(Reverse((start, at))) = self.ready.pop() {
            self.of.budget.spend(0)?;
            while returned < self.returns.len() && self.is_done[self.returns[returned].1 as usize] {
                returned += 1;
            }
            if let Some((end, before)) = self.returns.get(returned)
                && *end < start
            {
                return Err(Stop::Refuted(self.cycle(Some(*before))));
            }
            order.push(at);
            self.finish(at);
        }
        let happened = self.of.happened.iter().filter(|happened| **happened).count();
        match order.len() == happened {
            true => Ok(order),
            false => Err(Stop::Refuted(self.cycle(None))),
        }
    }

    /// Handles a node whose predecessors are all done.
    fn free(&mut self, node: u32) {
        match self.of.ops.get(node as usize) {
            Some(op) if self.of.happened[node as usize] => self.ready.push(Reverse((op.start_ns, node))),
            Some(_) => {}
            None => self.finish(node),
        }
    }

    /// Marks a node as done. An extra node is followed by at most one other extra node.
    fn finish(&mut self, node: u32) {
        self.is_done[node as usize] = true;
        for at in self.first[node as usize]..self.first[node as usize + 1] {
            let next = self.targets[at as usize];
            self.waits[next as usize] -= 1;
            if self.waits[next as usize] == 0 {
                self.free(next);
            }
        }
    }

    /// A cycle among the remaining transactions. `before` precedes in real time all that have no pending predecessor.
    fn cycle(&self, before: Option<u32>) -> Vec<u32> {
        let mut previous: Vec<Option<u32>> = vec![before; self.waits.len()];
        for (from, to) in self.edges {
            if !self.is_done[*from as usize] {
                previous[*to as usize] = Some(*from);
            }
        }
        let is_left = |node: &u32| !self.is_done[*node as usize] && self.waits[*node as usize] > 0;
        let mut node = before.or_else(|| (0..self.waits.len() as u32).find(is_left));
        let (mut way, mut place) = (Vec::new(), FxHashMap::default());
        while let Some(at) = node {
            if let Some(begin) = place.insert(at, way.len()) {
                way.drain(..begin);
                break;
            }
            way.push(at);
            node = previous[at as usize];
        }
        way.retain(|node| (*node as usize) < self.of.ops.len());
        way
    }
}
