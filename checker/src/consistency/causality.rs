//! The writes that a read must see under the session guarantees together.
//!
//! A server that has a write also has the writes that it depends on (Terry et al., PDIS 1994, sections 3.3 and 3.4),
//! so a read must see every write in its causal past. The writes of a session depend on each other, so the latest one
//! in a read's past identifies all of them. One pass per session finds these, in O(n) memory.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use petgraph::algo::toposort;
use petgraph::graph::DiGraph;
use rustc_hash::FxHashMap;

/// An operation. Other operations are given by their positions.
#[derive(Clone, Copy, Default)]
pub(crate) struct Event {
    pub(crate) key: u64,
    pub(crate) is_read: bool,
    pub(crate) is_write: bool,
    /// The last write and the last read of its session, if it depends on them.
    pub(crate) last_write: Option<u32>,
    pub(crate) last_read: Option<u32>,
    /// The write that it saw.
    pub(crate) source: Option<u32>,
}

impl Event {
    fn dependencies(&self) -> impl Iterator<Item = u32> {
        [self.last_write, self.last_read, self.source]
            .into_iter()
            .flatten()
    }
}

/// Visits each read with the writes of its key that it depends on. It omits those that its source or another visited
/// write depends on, and everything if the dependencies have a cycle. `spend` gets the length of each pass.
pub(crate) fn each_required_write<B>(
    events: &[Event],
    mut spend: impl FnMut(usize) -> ControlFlow<B>,
    mut visit: impl FnMut(u32, u32) -> ControlFlow<B>,
) -> ControlFlow<B> {
    let edges = (0..)
        .zip(events)
        .flat_map(|(to, event)| event.dependencies().map(move |from| (from, to)));
    let order = toposort(&DiGraph::<(), ()>::from_edges(edges), None).unwrap_or_default();
    let order: Vec<usize> = order.iter().map(|node| node.index()).collect();
    // For each event, the rank in `order` of the chain's latest write in its past.
    let mut latest: Vec<Option<u32>> = vec![None; events.len()];
    for chain in chains(events, &order) {
        let (first, mut by_key) = (chain[0], FxHashMap::<u64, Vec<u32>>::default());
        spend(order.len() - first as usize)?;
        latest.fill(None);
        for rank in chain {
            latest[order[rank as usize]] = Some(rank);
            by_key
                .entry(events[order[rank as usize]].key)
                .or_default()
                .push(rank);
        }
        for &at in &order[first as usize..] {
            let event = &events[at];
            let of = |other: Option<u32>| latest[other? as usize];
            let (seen, own) = (of(event.source), of(event.last_write).max(of(event.last_read)));
            latest[at] = latest[at].or(own.max(seen));
            if let Some(writes) = (event.is_read && own > seen)
                .then(|| by_key.get(&event.key))
                .flatten()
                && let [.., write] = writes[..writes.partition_point(|write| Some(*write) <= own)]
                && Some(write) > seen
            {
                visit(at as u32, order[write as usize] as u32)?;
            }
        }
    }
    ControlFlow::Continue(())
}

/// Divides the ranks of the writes into chains, in which each write depends on the previous one.
fn chains(events: &[Event], order: &[usize]) -> Vec<Vec<u32>> {
    let (mut chains, mut by_last) = (Vec::<Vec<u32>>::new(), FxHashMap::default());
    for (rank, &at) in (0..).zip(order).filter(|(_, at)| events[**at].is_write) {
        let chain = events[at].last_write.and_then(|last| by_last.remove(&last));
        let chain = chain.unwrap_or(chains.len());
        chains.resize_with(chains.len().max(chain + 1), Vec::new);
        chains[chain].push(rank);
        by_last.insert(at as u32, chain);
    }
    chains
}

/// How `read` depends on `write`: both, and between them each write that another operation saw, followed by that one.
pub(crate) fn path(events: &[Event], write: u32, read: u32) -> Vec<u32> {
    // For each event, its successor on the path, and whether that one saw it.
    let mut next: FxHashMap<u32, (u32, bool)> = FxHashMap::default();
    let mut open = VecDeque::from([(read, (read, false))]);
    while let Some((at, successor)) = open.pop_front().filter(|_| !next.contains_key(&write)) {
        if next.contains_key(&at) {
            continue;
        }
        next.insert(at, successor);
        let event = &events[at as usize];
        // Steps within a session come first, so that the path has the fewest sessions.
        for earlier in [event.last_read, event.last_write].into_iter().flatten() {
            open.push_front((earlier, (at, false)));
        }
        open.extend(event.source.map(|source| (source, (at, true))));
    }
    let (mut path, mut at) = (vec![write], write);
    while let Some(&(successor, is_seen)) = next.get(&at).filter(|_| at != read) {
        path.extend([at, successor].into_iter().filter(|_| is_seen));
        at = successor;
    }
    path.push(read);
    path.dedup();
    path
}
