//! Building the dependency graph from the facts.
//!
//! Its size is linear in that of the history, because many-to-many dependencies go through auxiliary nodes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use splitbrain_checker::sort::SortByInts;

use crate::csr::Lists;
use crate::facts::{Facts, Seen};
use crate::graph::{Edges, Graph, Kind, Kinds};
use crate::numbers::NONE;

/// Two versions of a key whose order is known in addition to the facts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Pair {
    pub(crate) key: u32,
    pub(crate) before: u32,
    pub(crate) after: u32,
    /// The transaction that read the later version and follows the writer of the earlier one. [`NONE`] if the earlier
    /// writer itself precedes the later one.
    pub(crate) because: u32,
    /// It was inferred from the pairs of earlier rounds only.
    pub(crate) round: u32,
}

/// Whether a read of a list depends on its last appender or on all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reads {
    Last,
    All,
}

/// The dependency graph, with the versions in `pairs` ordered. The most expensive edge types are included only if they
/// are in `kinds`.
pub(crate) fn graph(facts: &Facts, pairs: &[Pair], kinds: Kinds, reads: Reads) -> Graph {
    let mut edges = Edges::new(facts.len());
    writes(facts, pairs, &mut edges);
    match reads {
        Reads::Last => last_writes(facts, &mut edges),
        Reads::All => all_writes(facts, &mut edges),
    }
    if kinds.has(Kind::Update) {
        missed(facts, pairs, &mut edges);
    }
    if kinds.has(Kind::Session) {
        sessions(facts, &mut edges);
    }
    if kinds.has(Kind::RealTime) {
        real_time(facts, &mut edges);
    }
    edges.finish()
}

/// Adds the write-write dependencies.
fn writes(facts: &Facts, pairs: &[Pair], edges: &mut Edges) {
    for key in 0..facts.writers.len() {
        let (fixed, free) = facts.writers.of(key).split_at(facts.fixed[key] as usize);
        for &[earlier, later] in fixed.array_windows() {
            edges.link(earlier, later, Kind::WriteWrite);
        }
        if let Some(last) = fixed.last() {
            for next in free {
                edges.link(*last, *next, Kind::WriteWrite);
            }
        }
    }
    for pair in pairs {
        let writers = facts.writers.of(pair.key as usize);
        let (before, after) = (
            writers[pair.before as usize - 1],
            writers[pair.after as usize - 1],
        );
        edges.link(before, after, Kind::Inferred);
    }
}

fn last_writes(facts: &Facts, edges: &mut Edges) {
    for txn in 0..facts.len() as u32 {
        for seen in facts.seen.of(txn as usize) {
            if let Some(writer) = facts.writer(seen.of) {
                edges.link(writer, txn, Kind::WriteRead);
            }
        }
    }
}

/// Like [`last_writes`], with a node for each ordered version of a list, which its writer and all earlier writers
/// precede.
fn all_writes(facts: &Facts, edges: &mut Edges) {
    let mut first = Vec::with_capacity(facts.writers.len());
    for key in 0..facts.writers.len() {
        let fixed = if facts.is_list[key] {
            facts.fixed[key] as usize
        } else {
            0
        };
        let mut before = NONE;
        for writer in &facts.writers.of(key)[..fixed] {
            let node = edges.node();
            edges.link(*writer, node, Kind::WriteRead);
            if before == NONE {
                first.push(node);
            } else {
                edges.link(before, node, Kind::Way);
            }
            before = node;
        }
        if before == NONE {
            first.push(NONE);
        }
    }
    for txn in 0..facts.len() as u32 {
        for Seen { of, .. } in facts.seen.of(txn as usize) {
            let Some(writer) = facts.writer(*of) else { continue };
            let key = of.key as usize;
            if first[key] != NONE && of.version <= facts.fixed[key] {
                edges.link(first[key] + of.version - 1, txn, Kind::Way);
            } else {
                edges.link(writer, txn, Kind::WriteRead);
            }
        }
    }
}

/// Adds the anti-dependencies.
fn missed(facts: &Facts, pairs: &[Pair], edges: &mut Edges) {
    // The versions of all keys are numbered consecutively.
    let number = |key: u32, version: u32| (facts.writers.start(key as usize) as u32) + key + version;
    let numbers = facts.writers.all().len() + facts.writers.len();
    let mut others: Vec<(u32, (u32, Kind))> = Vec::new();
    for txn in 0..facts.len() as u32 {
        for seen in facts.seen.of(txn as usize) {
            let (of, kind) = (seen.of, seen.anti_dependency());
            let writers = facts.writers.of(of.key as usize);
            if of.version < facts.fixed[of.key as usize] {
                edges.link(txn, writers[of.version as usize], kind);
            } else if writers.len() as u32 > of.version || !pairs.is_empty() {
                others.push((number(of.key, of.version), (txn, kind)));
            }
        }
    }
    if others.is_empty() {
        return;
    }
    let readers = Lists::group(numbers, || others.iter().copied());
    let later = Lists::group(numbers, || {
        let writer = |pair: &Pair| facts.writers.of(pair.key as usize)[pair.after as usize - 1];
        pairs
            .iter()
            .map(move |pair| (number(pair.key, pair.before), writer(pair)))
    });
    for key in 0..facts.writers.len() as u32 {
        let (writers, fixed) = (facts.writers.of(key as usize), facts.fixed[key as usize]);
        for version in fixed..=writers.len() as u32 {
            let at = number(key, version) as usize;
            let missed = match version == fixed {
                true => &writers[fixed as usize..],
                false => later.of(at),
            };
            all_before_all(readers.of(at), missed, edges);
        }
    }
}

/// Orders each reader of a version before each writer of a later one, except itself.
fn all_before_all(readers: &[(u32, Kind)], writers: &[u32], edges: &mut Edges) {
    if readers.len() * writers.len() <= 4 * (readers.len() + writers.len()) {
        for (reader, kind) in readers {
            for writer in writers {
                edges.link(*reader, *writer, *kind);
            }
        }
        return;
    }
    // `onward[i]` reaches the writers from `i` on, and `backward[i]` those up to `i`, so a reader can reach all but
    // one.
    let onward: Vec<u32> = writers.iter().map(|_| edges.node()).collect();
    let backward: Vec<u32> = writers.iter().map(|_| edges.node()).collect();
    for (at, writer) in writers.iter().enumerate() {
        edges.link(onward[at], *writer, Kind::WayOfRead);
        edges.link(backward[at], *writer, Kind::WayOfRead);
        if at > 0 {
            edges.link(onward[at - 1], onward[at], Kind::WayOfRead);
            edges.link(backward[at], backward[at - 1], Kind::WayOfRead);
        }
    }
    let mut places: Vec<(u32, usize)> = writers.iter().copied().zip(0..).collect();
    places.sort_unstable();
    for (reader, kind) in readers {
        match places.binary_search_by_key(reader, |(writer, _)| *writer) {
            Ok(found) => {
                let own = places[found].1;
                if own > 0 {
                    edges.link(*reader, backward[own - 1], *kind);
                }
                if let Some(next) = onward.get(own + 1) {
                    edges.link(*reader, *next, *kind);
                }
            }
            Err(_) => edges.link(*reader, onward[0], *kind),
        }
    }
}

/// Orders each transaction after the last successful one of its session.
fn sessions(facts: &Facts, edges: &mut Edges) {
    let sessions = facts.session.iter().max().map_or(0, |last| *last as usize + 1);
    let mut last = vec![NONE; sessions];
    for txn in 0..facts.len() as u32 {
        let last = &mut last[facts.session[txn as usize] as usize];
        if *last != NONE {
            edges.link(*last, txn, Kind::Session);
        }
        if facts.is_ok[txn as usize] {
            *last = txn;
        }
    }
}

/// Orders each transaction after all that completed before it began. The transactions that completed between two
/// invocations precede an auxiliary node, which precedes all later invocations.
fn real_time(facts: &Facts, edges: &mut Edges) {
    let mut txns: Vec<u32> = (0..facts.len() as u32).collect();
    if !facts.start.is_sorted() {
        txns.sort_by_ints(|txn| facts.start[*txn as usize]);
    }
    let mut open = BinaryHeap::new();
    let mut now = NONE;
    for txn in txns {
        let start = facts.start[txn as usize];
        let mut next = NONE;
        while let Some(Reverse((end, done))) = open.peek().copied()
            && end < start
        {
            open.pop();
            if next == NONE {
                next = edges.node();
            }
            edges.link(done, next, Kind::RealTime);
        }
        if next != NONE {
            if now != NONE {
                edges.link(now, next, Kind::Way);
            }
            now = next;
        }
        if now != NONE {
            edges.link(now, txn, Kind::Way);
        }
        if facts.end[txn as usize] != u64::MAX {
            open.push(Reverse((facts.end[txn as usize], txn)));
        }
    }
}
