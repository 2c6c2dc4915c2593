//! A best-first search for one linearization of a history with indeterminate operations.
//!
//! After a wrong choice, a [depth-first search](super::dive) tries every subset of the indeterminate operations before it
//! returns to that choice. This search instead extends the configuration that explains the most responses, less a penalty
//! for each indeterminate operation that it used. It cannot prove that there is no linearization.

use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

use super::dive::{Choices, Dive, mark};
use super::{Model, TimedOp};
use crate::budget::{Budget, LimitExceeded};

/// The penalty, in responses. The orders of this many are tried before a further indeterminate operation.
const PENALTY: i64 = 16;
/// The memory of a configuration, with its entries in the queue and the table.
const NODE_BYTES: usize = 160;

/// The operations by which a configuration is extended. Among equal scores, the last kind is tried first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Extension {
    Concurrent,
    Indeterminate,
    /// The operation that completes next.
    Next,
}

/// A configuration.
#[derive(Clone, Copy, Default)]
struct Node {
    parent: u32,
    depth: u32,
    /// The operation that led to it.
    op: u32,
    state: u32,
    /// The number of linearized operations, of settled completions, and of indeterminate operations used.
    taken: u32,
    settled: u32,
    used: u32,
    /// The hash of those indeterminate operations.
    used_hash: u64,
}

struct Search<'a, M: Model> {
    dive: Dive<'a, M>,
    nodes: Vec<Node>,
    /// The nodes from the root to the one whose operations `dive` has linearized.
    path: Vec<u32>,
    queue: BinaryHeap<(i64, Extension, u32)>,
    /// By completed operations and state, the fewest indeterminate operations that reached them.
    reached: FxHashMap<(u64, u32), u32>,
}

/// Looks for a linearization of `ops`, which are in the order of their starts, and returns the tags of its ops. It gives up
/// after `stalled_steps` configurations that explain no further response.
pub fn best_first<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    stalled_steps: usize,
    budget: &Budget,
) -> Result<Option<Vec<u32>>, LimitExceeded> {
    let mut search = Search {
        dive: Dive::new(model, ops),
        nodes: Vec::new(),
        path: vec![0],
        queue: BinaryHeap::new(),
        reached: FxHashMap::default(),
    };
    search.add(Node {
        state: model.initial(),
        ..Node::default()
    });
    let (mut furthest, mut progress_at) = (0, 0);
    while let Some((_, extension, number)) = search.queue.pop() {
        let node = search.nodes[number as usize];
        search.restore(number);
        if node.settled as usize == search.dive.returns.len() {
            return Ok(Some(
                search.dive.order.iter().map(|at| ops[*at as usize].tag).collect(),
            ));
        }
        if node.settled > furthest {
            (furthest, progress_at) = (node.settled, search.nodes.len());
        } else if search.nodes.len() - progress_at > stalled_steps {
            break;
        }
        let steps = search.extend(number, extension);
        budget.spend_steps(1 + steps, search.nodes.len() * NODE_BYTES + model.bytes())?;
    }
    Ok(None)
}

impl<M: Model> Search<'_, M> {
    /// Adds the configuration that `dive` is in, after the pure operations that fit.
    fn add(&mut self, mut node: Node) {
        node.settled = self.dive.take_pure(node.state, node.settled as usize) as u32;
        node.taken = self.dive.order.len() as u32;
        let fewest = self
            .reached
            .entry((self.dive.taken_hash ^ node.used_hash, node.state));
        let fewest = fewest.or_insert(u32::MAX);
        if node.used < *fewest {
            *fewest = node.used;
            let score = i64::from(node.settled) - PENALTY * i64::from(node.used);
            self.queue.push((score, Extension::Next, self.nodes.len() as u32));
            self.nodes.push(node);
        }
    }

    /// Linearizes the operations of a node.
    fn restore(&mut self, mut number: u32) {
        let mut missing = Vec::new();
        while self.path.get(self.nodes[number as usize].depth as usize) != Some(&number) {
            missing.push(number);
            number = self.nodes[number as usize].parent;
        }
        let mut node = self.nodes[number as usize];
        self.path.truncate(node.depth as usize + 1);
        self.dive.undo(node.taken as usize);
        for number in missing.into_iter().rev() {
            let parent = std::mem::replace(&mut node, self.nodes[number as usize]);
            self.dive.take(node.op);
            self.dive.take_pure(node.state, parent.settled as usize);
            self.path.push(number);
        }
    }

    /// Adds the successors of the current node, and returns their number.
    fn extend(&mut self, number: u32, extension: Extension) -> usize {
        let (node, dive) = (self.nodes[number as usize], &self.dive);
        let (settled, mut choices) = (node.settled as usize, Choices::new());
        let (next, mut step) = (dive.returns[settled], |op| {
            dive.add_steps(node.state, op, &mut choices);
        });
        let may_help = |op: &u32| dive.may_help(node.state, *op, settled);
        match extension {
            Extension::Next => {
                step(next);
                let score = i64::from(node.settled) - PENALTY * i64::from(node.used);
                self.queue.push((score, Extension::Concurrent, number));
                self.queue
                    .push((score - PENALTY, Extension::Indeterminate, number));
            }
            Extension::Concurrent => (dive.in_flight(settled))
                .filter(|op| *op != next && may_help(op))
                .for_each(step),
            Extension::Indeterminate => dive.available(settled).filter(may_help).for_each(step),
        }
        let is_indeterminate = extension == Extension::Indeterminate;
        // The latest node is tried first, and so the operation that began first.
        for &(state, op) in choices.iter().rev() {
            self.dive.take(op);
            self.add(Node {
                parent: number,
                depth: node.depth + 1,
                op,
                state,
                used: node.used + u32::from(is_indeterminate),
                used_hash: node.used_hash ^ if is_indeterminate { mark(op) } else { 0 },
                ..node
            });
            self.dive.undo(node.taken as usize);
        }
        choices.len()
    }
}
