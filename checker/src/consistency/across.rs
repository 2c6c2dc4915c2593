//! Checking for one order of the writes of all keys, when versions order only those of each key.
//!
//! Such versions cannot be compared across keys, but a model can still be violated across them. If one session read the
//! second write of `x` and then nil from `y`, and another the first write of `y` and then nil from `x`, each write
//! precedes the other. The model holds if and only if the graph of these constraints is acyclic, because any
//! topological order then explains the history. Its nodes are writes, operations that show a version, and completion
//! times. Real time passes through the latter, so n operations need O(n) edges.

use std::collections::VecDeque;
use std::fmt::Write as _;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;
use rustc_hash::FxHashMap;

use super::Consistency;
use super::finding::Known;
use crate::counterexample::{AnomalyClass, Counterexample};
use crate::history::{Key, Op, Outcome};
use crate::sort::SortByInts;
use crate::write_index::written;

/// The maximum number of operations from which cycles are searched. The shortest one found is reported.
const STARTS_MAX: usize = 64;
/// Fewer starts are used, but at least one, if they would examine more than this many edges.
const EDGE_VISITS_MAX: usize = 1 << 21;

/// Why one node comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Why {
    /// Both are writes of a key, ordered by their versions.
    Versions,
    /// The second saw the first.
    Seen,
    /// The first did not see the second.
    Missed,
    /// One session did both, in this order.
    Session,
    /// The first completed before the second was invoked.
    Time,
}

#[derive(Clone, Copy, Debug)]
struct Edge {
    from: u32,
    to: u32,
    why: Why,
}

/// The first violation of `model` that needs several keys, if there is one.
pub(super) fn check(known: &Known<'_>, model: Consistency) -> Option<Counterexample> {
    if known.writes_by_key().len() < 2 {
        return None;
    }
    let is_write = |op: &Op| written(op).is_some();
    let mut order = Order::new(known);
    let class = match model {
        Consistency::Linearizable
        | Consistency::Regular
        | Consistency::Legal
        | Consistency::Eventual
        | Consistency::MonotonicReads
        | Consistency::ReadYourWrites => return None,
        // Each node may have its own order of the writes, such as their arrival order. One always exists if none of its
        // keys went backward.
        Consistency::MonotonicPerNode | Consistency::MonotonicPerLeader => return None,
        Consistency::OrderedSequential => {
            order.sessions(|_| true);
            order.writes_keep_to_time();
            AnomalyClass::SessionOrderViolation
        }
        Consistency::Sequential => {
            order.sessions(|_| true);
            AnomalyClass::SessionOrderViolation
        }
        Consistency::Prefix => {
            order.sessions(|op| !is_write(op));
            AnomalyClass::SessionOrderViolation
        }
        Consistency::Session | Consistency::SessionPerKey => {
            order.sessions(is_write);
            order.writes_after_reads();
            AnomalyClass::SessionOrderViolation
        }
        Consistency::MonotonicWrites => {
            order.sessions(is_write);
            AnomalyClass::NonMonotonicWrites
        }
        Consistency::WritesFollowReads => {
            order.writes_after_reads();
            AnomalyClass::WriteBeforeOwnRead
        }
    };
    let cycle = order.shortest_cycle()?;
    let ops: Vec<u32> = cycle.iter().map(|(op, _)| *op).collect();
    let culprit = ops
        .iter()
        .copied()
        .max_by_key(|op| (known.write_index.op(*op).invoked_ns, *op))?;
    Some(known.violation(class, culprit, &ops, explain(known, &cycle)))
}

/// The graph of ordering constraints.
struct Order<'a> {
    known: &'a Known<'a>,
    /// The operation of each node, or `None` for a completion time.
    ops: Vec<Option<u32>>,
    edges: Vec<Edge>,
    /// The node of each version that is known to have been written.
    writes: FxHashMap<(Key, u64), u32>,
}

impl<'a> Order<'a> {
    /// The writes of each key, in the order of their versions.
    fn new(known: &'a Known<'a>) -> Self {
        let mut order = Self {
            known,
            ops: Vec::new(),
            edges: Vec::new(),
            writes: FxHashMap::default(),
        };
        for writes in known.writes_by_key() {
            let mut before = None;
            for write in writes {
                let key = known.write_index.op(write.op).key;
                // Two writes with the same value and version count as one.
                if order.writes.contains_key(&(key, write.version)) {
                    continue;
                }
                let node = order.node(Some(write.op));
                order.writes.insert((key, write.version), node);
                if let Some(before) = before.replace(node) {
                    order.edge(before, node, Why::Versions);
                }
            }
        }
        order
    }

    fn node(&mut self, op: Option<u32>) -> u32 {
        self.ops.push(op);
        u32::try_from(self.ops.len() - 1).expect("a history has no more than 2^32 ops, each of a few nodes")
    }

    fn edge(&mut self, from: u32, to: u32, why: Why) {
        self.edges.push(Edge { from, to, why });
    }

    /// The selected operations that have a known version, in order of invocation.
    fn versioned_ops(&self, counts: impl Fn(&Op) -> bool) -> Vec<(u32, u64)> {
        let mut versioned_ops: Vec<(u64, u32, u64)> = (self.known.ops())
            .filter(|(_, op)| counts(op))
            .filter_map(|(at, op)| Some((op.invoked_ns, at, self.known.write_index.version(op)?)))
            .collect();
        versioned_ops.sort_by_ints(|(invoked_ns, ..)| *invoked_ns);
        versioned_ops
            .into_iter()
            .map(|(_, at, version)| (at, version))
            .collect()
    }

    /// Adds a node for an operation that saw `version` of its key: after that write, and before the next.
    fn shown(&mut self, op: u32, version: u64) -> u32 {
        let key = self.known.write_index.op(op).key;
        let node = self.node(Some(op));
        // If the write of this version is unknown, use the previous one.
        let seen = match self.writes.get(&(key, version)) {
            Some(write) => Some(*write),
            None => (self.known.previous_write(key, version)).map(|write| self.writes[&(key, write.version)]),
        };
        if let Some(seen) = seen {
            self.edge(seen, node, Why::Seen);
        }
        if let Some(next) = self.known.next_write(key, version) {
            self.edge(node, self.writes[&(key, next.version)], Why::Missed);
        }
        node
    }

    /// Orders the selected operations of each session.
    fn sessions(&mut self, counts: impl Fn(&Op) -> bool) {
        let mut last = FxHashMap::default();
        for (at, version) in self.versioned_ops(counts) {
            let op = self.known.write_index.op(at);
            let node = match written(op) {
                Some(_) => self.writes[&(op.key, version)],
                None => self.shown(at, version),
            };
            if let Some(before) = last.insert(op.process, node) {
                self.edge(before, node, Why::Session);
            }
        }
    }

    /// Orders the writes of each session after the writes that it had read.
    fn writes_after_reads(&mut self) {
        let mut read = FxHashMap::default();
        for (at, version) in self.versioned_ops(|_| true) {
            let op = self.known.write_index.op(at);
            let write = self.writes.get(&(op.key, version)).copied();
            if written(op).is_some() {
                if let (Some(read), Some(write)) = (read.get(&op.process), write) {
                    self.edge(*read, write, Why::Session);
                }
            } else if let Some(write) = write {
                let node = self.node(Some(at));
                self.edge(write, node, Why::Seen);
                if let Some(before) = read.insert(op.process, node) {
                    self.edge(before, node, Why::Session);
                }
            }
        }
    }

    /// Orders each completed write before those that were invoked later.
    fn writes_keep_to_time(&mut self) {
        // In the order of their invocation.
        let writes: Vec<(u32, &Op)> = (self.versioned_ops(|op| written(op).is_some()).into_iter())
            .map(|(at, version)| {
                let op = self.known.write_index.op(at);
                (self.writes[&(op.key, version)], op)
            })
            .collect();
        let returned = writes.iter().filter(|(_, op)| op.outcome == Outcome::Ok);
        let mut ends: Vec<(u64, u32)> = returned.map(|(node, op)| (op.end_ns(), *node)).collect();
        ends.sort_unstable();
        let (mut next, mut time) = (0, None);
        for (node, op) in writes {
            while let Some((_, ended)) = ends.get(next).filter(|(end, _)| *end < op.invoked_ns).copied() {
                let now = self.node(None);
                self.edge(ended, now, Why::Time);
                if let Some(before) = time.replace(now) {
                    self.edge(before, now, Why::Time);
                }
                next += 1;
            }
            if let Some(time) = time {
                self.edge(time, node, Why::Time);
            }
        }
    }

    /// The operations of a short cycle, each with the reason why it precedes the next. `None` if there is no cycle.
    fn shortest_cycle(&self) -> Option<Vec<(u32, Why)>> {
        let scc = self.smallest_component()?;
        let mut is_in = vec![false; self.ops.len()];
        scc.iter().for_each(|node| is_in[*node as usize] = true);
        let next = Neighbours::new(self, |node| is_in[node as usize]);
        let starts = scc.iter().filter(|node| self.ops[**node as usize].is_some());
        let count = (EDGE_VISITS_MAX / next.edges.len()).clamp(1, STARTS_MAX);
        let cycles = starts.take(count).filter_map(|start| next.cycle(*start));
        cycles
            .map(|cycle| self.without_detours(&cycle))
            .min_by_key(Vec::len)
    }

    /// The smallest strongly connected component that contains a cycle, in ascending order.
    fn smallest_component(&self) -> Option<Vec<u32>> {
        let graph = DiGraph::<(), ()>::from_edges(self.edges.iter().map(|edge| (edge.from, edge.to)));
        // Unlike petgraph's `tarjan_scc`, this does not recurse, so a long history cannot overflow the stack.
        let components = kosaraju_scc(&graph).into_iter();
        let cyclic = components.filter(|nodes| nodes.len() > 1 || graph.contains_edge(nodes[0], nodes[0]));
        let smallest = cyclic.min_by_key(|nodes| (nodes.len(), nodes.iter().min().copied()))?;
        let mut nodes: Vec<u32> = smallest.iter().map(|node| node.index() as u32).collect();
        nodes.sort_unstable();
        Some(nodes)
    }

    /// A cycle without time nodes, and with consecutive edges of the same reason merged.
    fn without_detours(&self, cycle: &[Edge]) -> Vec<(u32, Why)> {
        let process = |node: u32| self.ops[node as usize].map(|op| self.known.write_index.op(op).process);
        // Whether the second edge continues the first, so that the node between them is not needed.
        let goes_on = |before: &Edge, edge: &Edge| {
            before.why == edge.why
                && match edge.why {
                    Why::Versions | Why::Time => true,
                    Why::Session => process(before.from) == process(edge.to),
                    Why::Seen | Why::Missed => false,
                }
        };
        let pairs = (0..cycle.len()).map(|at| (&cycle[(at + cycle.len() - 1) % cycle.len()], &cycle[at]));
        let needed: Vec<(u32, Why)> = pairs
            .filter(|(before, edge)| !goes_on(before, edge))
            .filter_map(|(_, edge)| Some((self.ops[edge.from as usize]?, edge.why)))
            .collect();
        match needed.is_empty() {
            // All edges have the same reason, as for a write that precedes itself.
            true => cycle
                .iter()
                .filter_map(|edge| Some((self.ops[edge.from as usize]?, edge.why)))
                .collect(),
            false => needed,
        }
    }
}

/// The edges among some nodes, sorted by source.
struct Neighbours {
    edges: Vec<Edge>,
    nodes: usize,
}

impl Neighbours {
    fn new(order: &Order<'_>, counts: impl Fn(u32) -> bool) -> Self {
        let counts = |edge: &&Edge| counts(edge.from) && counts(edge.to);
        let mut edges: Vec<Edge> = order.edges.iter().filter(counts).copied().collect();
        edges.sort_by_ints(|edge| edge.from);
        Self {
            edges,
            nodes: order.ops.len(),
        }
    }

    /// The edges from `node`.
    fn of(&self, node: u32) -> &[Edge] {
        let first = self.edges.partition_point(|edge| edge.from < node);
        let count = self.edges[first..].partition_point(|edge| edge.from == node);
        &self.edges[first..first + count]
    }

    /// A shortest cycle through `start`. A path along one key or one session counts as one step.
    fn cycle(&self, start: u32) -> Option<Vec<Edge>> {
        let mut reached: Vec<Option<(u32, Edge)>> = vec![None; self.nodes];
        let mut open = VecDeque::from([(0, start)]);
        while let Some((cost, node)) = open.pop_front() {
            if node == start && reached[start as usize].is_some() {
                break;
            }
            if reached[node as usize].is_some_and(|(best, _)| best < cost) {
                continue;
            }
            for edge in self.of(node) {
                let step = u32::from(matches!(edge.why, Why::Seen | Why::Missed));
                let here = &mut reached[edge.to as usize];
                if here.is_none_or(|(best, _)| cost + step < best) {
                    *here = Some((cost + step, *edge));
                    match step {
                        0 => open.push_front((cost, edge.to)),
                        _ => open.push_back((cost + step, edge.to)),
                    }
                }
            }
        }
        let mut cycle = vec![reached[start as usize]?.1];
        while cycle[cycle.len() - 1].from != start {
            let from = cycle[cycle.len() - 1].from;
            cycle.push(reached[from as usize]?.1);
        }
        cycle.reverse();
        Some(cycle)
    }
}

/// "no order of the writes explains these ops: write 1 of key 1 comes before read -> 1 of key 1, which saw it; that comes
/// before ..."
fn explain(known: &Known<'_>, cycle: &[(u32, Why)]) -> String {
    let name = |op: u32| {
        let op = known.write_index.op(op);
        format!("process {}'s {} of key {}", op.process, op.describe(), op.key)
    };
    let mut text = "no order of the writes explains these ops: ".to_owned();
    for (at, (op, why)) in cycle.iter().enumerate() {
        let next = cycle[(at + 1) % cycle.len()].0;
        let subject = if at == 0 { name(*op) } else { "; that".to_owned() };
        let why = match why {
            Why::Versions => "by its version",
            Why::Seen => "which saw it",
            Why::Missed => "which it did not see",
            Why::Session => "which that process did later",
            Why::Time => "which was invoked after it had returned",
        };
        write!(text, "{subject} comes before {}, {why}", name(next)).expect("a string takes all");
    }
    text
}
