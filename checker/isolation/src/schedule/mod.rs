//! Searches for an execution of the transactions in which each read returns its recorded result.
//!
//! It decides cursor stability, repeatable read, snapshot isolation and serializability, with or without real time. The events are the nodes of
//! the dependency graph: a transaction, or its snapshot and its commit. An event is executed on demand, after the events that it
//! waits for (`waits`). Above all, a write waits for the readers of the version that it overwrites.
//!
//! A deadlock shows that some of the earlier choices cannot be combined. They become a *nogood*, and the last of them is
//! undone, as in conflict-driven clause learning. Variables thus exist only for the pairs of writes that have caused a
//! conflict, and not for all pairs as in a polygraph (Cobra, PolySI). An empty nogood refutes the level.

mod nogoods;
mod waits;

use std::collections::BTreeSet;
use std::rc::Rc;

use self::nogoods::{Nogoods, Reasons};
use self::waits::State;
use crate::facts::Facts;
use crate::graph::{Graph, Kinds};
use crate::level::Level;
use crate::limits::{LimitExceeded, Limits};
use crate::numbers::NONE;

/// The number of steps that the search may take, and the additional number per transaction.
const WORK_MAX: usize = 200_000_000;
const WORK_PER_TXN: usize = 10_000;
const WORK_PER_CHECK: usize = 1 << 14;

/// A read that may have seen any of several versions. Transactions are given by their calls.
#[derive(Clone, Debug)]
pub(crate) struct OpenRead {
    pub(crate) reader: u32,
    pub(crate) key: u32,
    /// The writers of these versions, in ascending order. The reader is ignored if it is among them.
    pub(crate) writers: Rc<[u32]>,
    pub(crate) may_be_initial: bool,
}

/// The result of the search.
pub(crate) enum Schedule {
    /// The position of each transaction's commit, and the writer whose version each open read saw.
    Found { ranks: Vec<u32>, seen: Vec<Option<u32>> },
    /// These transactions have no execution, even by themselves.
    Refuted(Vec<u32>),
}

/// Searches for an execution that follows the edges of `kinds`, which must be acyclic.
pub(crate) fn search(
    facts: &Facts,
    (graph, kinds): (&Graph, Kinds),
    open: &[OpenRead],
    level: Level,
    limits: &Limits,
) -> Result<Schedule, LimitExceeded> {
    limits.check(3 * facts.graph_bytes())?;
    let mut search = Search {
        state: State::new(facts, graph, kinds, open, level),
        nogoods: Nogoods::new(graph.len()),
        reasons: Reasons::default(),
        frames: Vec::new(),
        depth: vec![NONE; graph.len()],
        awaited: Vec::new(),
        goals_at: Vec::new(),
        checked_at: 0,
    };
    let goals = goals(facts, graph, kinds, &search.state);
    let mut next = 0;
    while let Some(goal) = goals.get(next) {
        let is_executed = search.execute(*goal, facts, limits)?;
        search.goals_at.resize(search.state.len(), next as u32);
        if is_executed {
            next += 1;
            continue;
        }
        let Some(position) = search.nogoods.learn(&mut search.reasons, &search.state) else {
            let txns = search
                .nogoods
                .core()
                .into_iter()
                .filter_map(|node| graph.txn(node));
            let with_writers = txns.flat_map(|txn| search.state.awaited_writers(txn).chain([txn]));
            return Ok(Schedule::Refuted(Vec::from_iter(BTreeSet::from_iter(
                with_writers,
            ))));
        };
        next = search.goals_at[position] as usize;
        search.goals_at.truncate(position);
        search.state.undo_from(position);
    }
    Ok(search.state.finish())
}

/// The commits in the order in which they are demanded: by time, or else by depth in the graph. A transaction whose write is
/// read comes last, because its first reader demands it. So does an indeterminate one, which need not have happened.
fn goals(facts: &Facts, graph: &Graph, kinds: Kinds, state: &State<'_>) -> Vec<u32> {
    let mut depth = vec![0; graph.len()];
    for node in graph.order(kinds).expect("there is no cycle") {
        for edge in graph.out(node).iter().filter(|edge| edge.is_of(kinds)) {
            depth[edge.to() as usize] = depth[edge.to() as usize].max(depth[node as usize] + 1);
        }
    }
    let mut txns = Vec::from_iter(0..facts.len() as u32);
    txns.sort_by_cached_key(|txn| {
        let is_late = !facts.is_ok[*txn as usize] || state.is_read(*txn);
        (
            is_late,
            facts.end[*txn as usize],
            depth[graph.writes_at(*txn) as usize],
        )
    });
    txns.into_iter().map(|txn| graph.writes_at(txn)).collect()
}

/// An event that waits for any one of some others.
struct Frame {
    node: u32,
    /// Where its alternatives begin in [`Search::awaited`]. Each is removed when it is tried.
    awaited_from: usize,
    reasons_from: nogoods::Mark,
    /// The lowest frame that a blocked alternative waits for, or `None` if the event must be examined again.
    lowest: Option<u32>,
}

struct Search<'a> {
    state: State<'a>,
    nogoods: Nogoods,
    /// Why the frames wait.
    reasons: Reasons,
    frames: Vec<Frame>,
    /// The index of each node's frame.
    depth: Vec<u32>,
    awaited: Vec<u32>,
    /// The index of the goal for which each event was executed.
    goals_at: Vec<u32>,
    /// The work at the last check of the limits.
    checked_at: usize,
}

impl Search<'_> {
    /// Executes an event after all that it waits for. After a deadlock, it returns `false` and leaves its `reasons`.
    fn execute(&mut self, goal: u32, facts: &Facts, limits: &Limits) -> Result<bool, LimitExceeded> {
        if self.state.is_pending(goal) {
            self.push(goal);
        }
        while let Some(top) = self.frames.len().checked_sub(1) {
            self.spend(facts, limits)?;
            let Frame {
                node,
                awaited_from,
                reasons_from,
                lowest,
            } = self.frames[top];
            let Some(lowest) = lowest else {
                self.awaited.truncate(awaited_from);
                self.reasons.truncate(reasons_from);
                if self
                    .state
                    .waits(node, &self.nogoods, &mut self.awaited, &mut self.reasons)
                {
                    self.frames[top].lowest = Some(top as u32);
                } else {
                    self.state.execute(node);
                    self.pop(None);
                }
                continue;
            };
            if self.awaited.len() > awaited_from
                && let Some(other) = self.awaited.pop()
            {
                match self.depth[other as usize] {
                    _ if !self.state.is_pending(other) => self.frames[top].lowest = None,
                    NONE => self.push(other),
                    depth => self.frames[top].lowest = Some(lowest.min(depth)),
                }
            } else if lowest < top as u32 {
                self.pop(Some(lowest));
            } else {
                self.reasons.keep_from(reasons_from);
                self.awaited.clear();
                for frame in self.frames.drain(..) {
                    self.depth[frame.node as usize] = NONE;
                }
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn push(&mut self, node: u32) {
        self.depth[node as usize] = self.frames.len() as u32;
        self.frames.push(Frame {
            node,
            awaited_from: self.awaited.len(),
            reasons_from: self.reasons.mark(),
            lowest: None,
        });
    }

    /// Removes the top frame, whose event was executed, or else is blocked by the frame `lowest`.
    fn pop(&mut self, lowest: Option<u32>) {
        if let Some(frame) = self.frames.pop() {
            self.depth[frame.node as usize] = NONE;
        }
        if let Some(parent) = self.frames.last_mut() {
            parent.lowest = parent.lowest.zip(lowest).map(|(one, other)| one.min(other));
        }
    }

    fn spend(&mut self, facts: &Facts, limits: &Limits) -> Result<(), LimitExceeded> {
        self.state.work += 1;
        if self.state.work < self.checked_at + WORK_PER_CHECK {
            return Ok(());
        }
        self.checked_at = self.state.work;
        if self.state.work > WORK_MAX + WORK_PER_TXN * facts.len() {
            return Err(limits.stop(LimitExceeded::Work));
        }
        limits.check(3 * facts.graph_bytes() + self.nogoods.bytes() + self.reasons.bytes())
    }
}
