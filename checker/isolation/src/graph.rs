//! The dependency graph, and its cycles.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use crate::csr::Lists;
use crate::numbers::NONE;

/// Why one transaction comes before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub(crate) enum Kind {
    /// It wrote an earlier version of a key.
    WriteWrite,
    /// The other read what it wrote.
    WriteRead,
    /// It did not see what the other wrote (an anti-dependency).
    ReadWrite,
    /// The same, and it also wrote the key.
    Update,
    /// Its predicate read did not see what the other wrote.
    Predicate,
    /// Like [`Kind::WriteWrite`], by an inferred version order.
    Inferred,
    /// Its session ran it before.
    Session,
    /// It completed before the other began.
    RealTime,
    /// The continuation of one of these through an auxiliary node.
    Way,
    /// The same for an anti-dependency.
    WayOfRead,
}

impl Kind {
    pub(crate) fn is_anti_dependency(self) -> bool {
        matches!(self, Self::ReadWrite | Self::Update | Self::Predicate)
    }
}

/// A set of edge types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Kinds(u16);

impl Kinds {
    /// These types, and the continuation edges.
    pub(crate) const fn of(kinds: &[Kind]) -> Self {
        let mut bits = 1 << Kind::Way as u16 | 1 << Kind::WayOfRead as u16;
        let mut at = 0;
        while at < kinds.len() {
            bits |= 1 << kinds[at] as u16;
            at += 1;
        }
        Self(bits)
    }

    pub(crate) const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub(crate) fn has(self, kind: Kind) -> bool {
        self.0 >> kind as u16 & 1 == 1
    }
}

/// The target of an edge, with its type in the upper bits.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Edge(u32);

const KIND_SHIFT: u32 = 28;
/// A graph has fewer nodes than this.
const NODES_MAX: usize = 1 << KIND_SHIFT;
/// The maximum number of transactions. Most need only a few auxiliary nodes.
pub(crate) const TXNS_MAX: usize = NODES_MAX / 8;

impl Edge {
    fn new(to: u32, kind: Kind) -> Self {
        assert!((to as usize) < NODES_MAX, "the graph has too many nodes");
        Self(to | (kind as u32) << KIND_SHIFT)
    }

    pub(crate) fn to(self) -> u32 {
        self.0 & (NODES_MAX as u32 - 1)
    }

    pub(crate) fn is_of(self, kinds: Kinds) -> bool {
        kinds.0 >> (self.0 >> KIND_SHIFT) & 1 == 1
    }

    pub(crate) fn kind(self) -> Kind {
        const ALL: [Kind; 10] = [
            Kind::WriteWrite,
            Kind::WriteRead,
            Kind::ReadWrite,
            Kind::Update,
            Kind::Predicate,
            Kind::Inferred,
            Kind::Session,
            Kind::RealTime,
            Kind::Way,
            Kind::WayOfRead,
        ];
        ALL[(self.0 >> KIND_SHIFT) as usize]
    }
}

/// Collects edges.
pub(crate) struct Edges {
    edges: Vec<(u32, Edge)>,
    txns: u32,
    nodes: u32,
}

impl Edges {
    pub(crate) fn new(txns: usize) -> Self {
        Self {
            edges: Vec::with_capacity(6 * txns),
            txns: txns as u32,
            nodes: txns as u32,
        }
    }

    /// Adds an auxiliary node, which represents no transaction.
    pub(crate) fn node(&mut self) -> u32 {
        self.nodes += 1;
        self.nodes - 1
    }

    /// Adds an edge, unless it is a self-loop.
    pub(crate) fn link(&mut self, from: u32, to: u32, kind: Kind) {
        if from != to {
            self.edges.push((from, Edge::new(to, kind)));
        }
    }

    pub(crate) fn finish(self) -> Graph {
        Graph {
            out: Lists::group(self.nodes as usize, || self.edges.iter().copied()),
            txns: self.txns,
            is_split: false,
        }
    }
}

/// A path as transactions, each with its dependency to the next. The last leads to the end of the path, or back to the
/// first.
pub(crate) type Steps = Vec<(u32, Kind)>;

/// A directed graph. The first nodes are the transactions.
pub(crate) struct Graph {
    out: Lists<Edge>,
    txns: u32,
    /// Whether each transaction has two nodes; see [`Graph::split`].
    is_split: bool,
}

impl Graph {
    pub(crate) fn len(&self) -> usize {
        self.out.len()
    }

    pub(crate) fn edges(&self) -> usize {
        self.out.all().len()
    }

    pub(crate) fn out(&self, node: u32) -> &[Edge] {
        self.out.of(node as usize)
    }

    /// The transaction that a node represents.
    pub(crate) fn txn(&self, node: u32) -> Option<u32> {
        let txn = if self.is_split { node / 2 } else { node };
        (txn < self.txns).then_some(txn)
    }

    /// The node at which a transaction reads.
    pub(crate) fn reads_at(&self, txn: u32) -> u32 {
        if self.is_split { 2 * txn } else { txn }
    }

    /// The node at which a transaction commits.
    pub(crate) fn writes_at(&self, txn: u32) -> u32 {
        if self.is_split { 2 * txn + 1 } else { txn }
    }

    /// The graph with separate snapshot and commit nodes. A dependency orders a commit before a snapshot, and an
    /// anti-dependency a snapshot before a commit. It has a cycle if and only if the original has one without two
    /// adjacent anti-dependencies (Cerone and Gotsman 2016, theorem 10).
    pub(crate) fn split(&self) -> Self {
        let commit = |node: u32| if node < self.txns { 2 * node + 1 } else { 2 * node };
        let mut edges = Edges {
            edges: Vec::with_capacity(self.out.all().len() + self.txns as usize),
            txns: self.txns,
            nodes: 2 * self.out.len() as u32,
        };
        for node in 0..self.out.len() as u32 {
            if node < self.txns {
                edges.link(2 * node, 2 * node + 1, Kind::Way);
            }
            for edge in self.out(node) {
                let to = edge.to();
                let (from, to) = match edge.kind() {
                    Kind::ReadWrite | Kind::Predicate | Kind::WayOfRead => (2 * node, commit(to)),
                    _ => (commit(node), 2 * to),
                };
                edges.link(from, to, edge.kind());
            }
        }
        Self {
            is_split: true,
            ..edges.finish()
        }
    }

    /// A topological order under the edges of `kinds`, if there is one.
    pub(crate) fn order(&self, kinds: Kinds) -> Option<Vec<u32>> {
        let (order, _) = self.peel(kinds);
        (order.len() == self.len()).then_some(order)
    }

    /// Like [`Self::order`], with ties broken by transaction number.
    pub(crate) fn order_by_number(&self, kinds: Kinds) -> Option<Vec<u32>> {
        let mut before = self.before(kinds);
        // Auxiliary nodes come first, so that they delay no transaction.
        let rank = |node: u32| Reverse((self.txn(node).map_or(0, |txn| txn + 1), node));
        let free = (0..self.len() as u32).filter(|node| before[*node as usize] == 0);
        let mut free: BinaryHeap<_> = free.map(rank).collect();
        let mut order = Vec::with_capacity(self.len());
        while let Some(Reverse((_, node))) = free.pop() {
            order.push(node);
            for edge in self.out(node).iter().filter(|edge| edge.is_of(kinds)) {
                let left = &mut before[edge.to() as usize];
                *left -= 1;
                if *left == 0 {
                    free.push(rank(edge.to()));
                }
            }
        }
        (order.len() == self.len()).then_some(order)
    }

    /// The in-degree of each node.
    fn before(&self, kinds: Kinds) -> Vec<u32> {
        let mut before = vec![0_u32; self.len()];
        for edge in self.out.all().iter().filter(|edge| edge.is_of(kinds)) {
            before[edge.to() as usize] += 1;
        }
        before
    }

    /// Repeatedly removes nodes without predecessors. Returns them, and the remaining in-degree of each node.
    fn peel(&self, kinds: Kinds) -> (Vec<u32>, Vec<u32>) {
        let mut before = self.before(kinds);
        let mut order: Vec<u32> = Vec::with_capacity(self.len());
        order.extend((0..self.len() as u32).filter(|node| before[*node as usize] == 0));
        let mut next = 0;
        while let Some(node) = order.get(next) {
            next += 1;
            for edge in self.out(*node).iter().filter(|edge| edge.is_of(kinds)) {
                let left = &mut before[edge.to() as usize];
                *left -= 1;
                if *left == 0 {
                    order.push(edge.to());
                }
            }
        }
        (order, before)
    }

    /// The strongly connected components with more than one node, under the edges of `kinds` (Tarjan 1972).
    pub(crate) fn sccs(&self, kinds: Kinds) -> Vec<Vec<u32>> {
        let (order, left) = self.peel(kinds);
        if order.len() == self.len() {
            return Vec::new();
        }
        let mut sccs = Vec::new();
        // Each node's discovery index, from 1, and its low link, which is 0 once it is finished.
        let (mut found, mut back) = (vec![0_u32; self.len()], vec![0_u32; self.len()]);
        let (mut count, mut open, mut path) = (0, Vec::new(), Vec::new());
        for root in (0..self.len() as u32).filter(|node| left[*node as usize] > 0) {
            if found[root as usize] != 0 {
                continue;
            }
            path.push((root, 0));
            while let Some((node, next)) = path.last_mut() {
                let at = *node as usize;
                if *next == 0 {
                    count += 1;
                    (found[at], back[at]) = (count, count);
                    open.push(*node);
                }
                let edge = self.out(*node).get(*next);
                *next += 1;
                if let Some(edge) = edge {
                    let to = edge.to() as usize;
                    if !edge.is_of(kinds) || left[to] == 0 {
                        continue;
                    }
                    if found[to] == 0 {
                        path.push((edge.to(), 0));
                    } else if back[to] != 0 {
                        back[at] = back[at].min(found[to]);
                    }
                    continue;
                }
                path.pop();
                let lowest = back[at];
                if lowest == found[at] {
                    let start = open
                        .iter()
                        .rposition(|node| *node as usize == at)
                        .expect("it is open");
                    for node in &open[start..] {
                        back[*node as usize] = 0;
                    }
                    let scc = open.split_off(start);
                    if scc.len() > 1 {
                        sccs.push(scc);
                    }
                } else if let Some((before, _)) = path.last() {
                    let before = *before as usize;
                    back[before] = back[before].min(lowest);
                }
            }
        }
        sccs
    }
}

/// Reusable state for shortest-path searches.
pub(crate) struct Paths<'g> {
    graph: &'g Graph,
    kinds: Kinds,
    /// For each node, the last search that visited it, and its predecessor.
    visited: Vec<u32>,
    from: Vec<(u32, Kind)>,
    search: u32,
    /// The number of edges examined.
    pub(crate) work: usize,
}

/// The maximum number of edges to examine for a shorter cycle.
const WORK_MAX: usize = 1 << 21;

impl<'g> Paths<'g> {
    pub(crate) fn new(graph: &'g Graph, kinds: Kinds) -> Self {
        Self {
            graph,
            kinds,
            visited: vec![0; graph.len()],
            from: vec![(NONE, Kind::Way); graph.len()],
            search: 0,
            work: 0,
        }
    }

    /// The nonempty path with the fewest transactions. From a node to itself, it is a cycle.
    pub(crate) fn shortest(&mut self, start: u32, end: u32) -> Option<Steps> {
        self.search += 1;
        let mut open = VecDeque::from([(start, NONE, Kind::Way)]);
        while let Some((node, from, kind)) = open.pop_front() {
            if node == end && from != NONE {
                return Some(self.steps(start, from, kind));
            }
            if self.visited[node as usize] == self.search {
                continue;
            }
            self.visited[node as usize] = self.search;
            self.from[node as usize] = (from, kind);
            let here = self.graph.txn(node);
            for edge in self.graph.out(node) {
                self.work += 1;
                if !edge.is_of(self.kinds) {
                    continue;
                }
                let there = self.graph.txn(edge.to());
                let next = (edge.to(), node, edge.kind());
                match there.is_none() || there == here {
                    true => open.push_front(next),
                    false => open.push_back(next),
                }
            }
        }
        None
    }

    /// The path to `last`, followed by an edge of `kind` to the end.
    fn steps(&self, start: u32, last: u32, kind: Kind) -> Steps {
        let mut edges = vec![(last, kind)];
        let mut node = last;
        while node != start {
            let (from, kind) = self.from[node as usize];
            edges.push((from, kind));
            node = from;
        }
        edges.reverse();
        let mut steps: Steps = Vec::new();
        for (node, kind) in edges {
            let Some(txn) = self.graph.txn(node) else { continue };
            match steps.last_mut() {
                // From the snapshot of a transaction to its commit.
                Some((same, last)) if *same == txn => *last = kind,
                _ => steps.push((txn, kind)),
            }
        }
        // A cycle that began at a commit ends with the edge from its snapshot.
        if steps.len() > 1 && steps.last() == Some(&(steps[0].0, Kind::Way)) {
            steps.pop();
        }
        steps
    }

    /// A short cycle in a strongly connected component. It is the shortest unless the component is large.
    pub(crate) fn cycle(&mut self, scc: &[u32]) -> Steps {
        let end = self.work + WORK_MAX;
        let mut best: Option<Steps> = None;
        for node in scc.iter().filter(|node| self.graph.txn(**node).is_some()) {
            let found = self.shortest(*node, *node);
            if let Some(found) =
                found.filter(|found| best.as_ref().is_none_or(|best| found.len() < best.len()))
            {
                best = Some(found);
            }
            if best.as_ref().is_some_and(|best| best.len() <= 2) || self.work > end {
                break;
            }
        }
        best.expect("every node of an SCC is on a cycle")
    }
}
