//! Inferring the version order of a key from the predecessors of its readers.
//!
//! If a transaction follows one writer of a key and reads another's version, the other wrote later (Møldrup and
//! Pavlogiannis, "AWDIT", 2025). The happens-before relation is kept as vector clocks over chains of transactions, such
//! as sessions, a few chains at a time.

use std::collections::BTreeSet;

use crate::csr::Lists;
use crate::edges::Pair;
use crate::facts::{Facts, Seen, Version};
use crate::graph::{Graph, Kind, Kinds};
use crate::limits::{LimitExceeded, Limits};
use crate::numbers::NONE;

/// A transaction that read a version although it follows the writer of a later one.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Missed {
    pub(crate) reader: u32,
    pub(crate) writer: u32,
}

/// The result of the inference.
#[derive(Debug, Default)]
pub(crate) struct Inferred {
    pub(crate) pairs: Vec<Pair>,
    /// Some of the reads that contradict the known version order.
    pub(crate) missed: Vec<Missed>,
    /// The number of edges examined.
    pub(crate) work: usize,
}

/// The maximum number of contradictions that are reported.
const MISSED_MAX: usize = 64;

impl Inferred {
    /// Records that `reader` saw the version `seen`, and follows the writer of `before`.
    pub(crate) fn add(&mut self, facts: &Facts, reader: u32, seen: Version, before: Version) {
        if before.version == seen.version || facts.is_after(seen, before) {
            return;
        }
        if seen.version == 0 || facts.is_after(before, seen) {
            let writer = facts.writer(before).expect("somebody wrote it");
            let is_new = self.missed.last().is_none_or(|last| last.reader != reader);
            if is_new && self.missed.len() < MISSED_MAX {
                self.missed.push(Missed { reader, writer });
            }
        } else {
            self.pairs.push(Pair {
                key: seen.key,
                before: before.version,
                after: seen.version,
                because: reader,
                round: 0,
            });
        }
    }
}

/// The reads to infer from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Which {
    All,
    /// All but the rows that a predicate read did not return.
    Items,
    /// Reads of keys that their transaction also writes.
    Updates,
}

/// The memory for a pair, in a growing list and as edges of a graph.
pub(crate) const BYTES_PER_PAIR: usize = 96;
/// The number of transactions or versions between two checks of the limits.
const STEPS_PER_CHECK: u32 = 1 << 8;

/// Checks the limits, given what has been inferred so far.
type Check<'a> = &'a dyn Fn(&Inferred) -> Result<(), LimitExceeded>;

/// The number of chains per pass.
const LANES: usize = 32;
type Clock = [u32; LANES];

/// A write, with the position of its transaction in a chain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Write {
    chain: u32,
    place: u32,
    version: u32,
}

/// The writes of all keys, in the order of their chains.
struct Writes {
    by_key: Lists<Write>,
    /// For each key, its chains, each with its range of writes.
    runs: Lists<(u32, u32, u32)>,
}

impl Writes {
    fn of(facts: &Facts, graph: &Graph, chains: &Chains) -> Self {
        let count = facts.writers.all().len();
        let mut by_key = Lists::with_capacity(facts.writers.len(), count);
        let mut runs = Lists::with_capacity(facts.writers.len(), count);
        let mut end = 0;
        for key in 0..facts.writers.len() {
            for (version, writer) in (1..).zip(facts.writers.of(key)) {
                let node = graph.writes_at(*writer) as usize;
                by_key.push(Write {
                    chain: chains.of[node],
                    place: chains.place[node],
                    version,
                });
            }
            by_key.open().sort_unstable();
            for run in by_key.open().chunk_by(|a, b| a.chain == b.chain) {
                runs.push((run[0].chain, end, end + run.len() as u32));
                end += run.len() as u32;
            }
            by_key.close();
            runs.close();
        }
        Self { by_key, runs }
    }

    /// The writes of a key, a chain at a time, from this chain on.
    fn from(&self, key: u32, first: u32) -> impl Iterator<Item = (u32, &[Write])> {
        let runs = self.runs.of(key as usize);
        let runs = &runs[runs.partition_point(|(chain, ..)| *chain < first)..];
        runs.iter()
            .map(|(chain, from, to)| (*chain, &self.by_key.all()[*from as usize..*to as usize]))
    }
}

struct Chains {
    /// The chain of each node.
    of: Vec<u32>,
    /// The position of each node in its chain, from 1.
    place: Vec<u32>,
    count: u32,
}

impl Chains {
    /// Covers all transactions with paths. It uses sessions if they are ordered and few.
    fn cover(facts: &Facts, graph: &Graph, kinds: Kinds, order: &[u32]) -> Self {
        let by_session = kinds.has(Kind::Session);
        let chains = Self::paths(facts, graph, kinds, order, by_session);
        if !by_session || chains.count as usize <= LANES {
            return chains;
        }
        let others = Self::paths(facts, graph, kinds, order, false);
        if others.count < chains.count {
            others
        } else {
            chains
        }
    }

    fn paths(facts: &Facts, graph: &Graph, kinds: Kinds, order: &[u32], by_session: bool) -> Self {
        let mut chains = Self {
            of: vec![NONE; graph.len()],
            place: vec![0; graph.len()],
            count: 0,
        };
        // The chains whose last transaction has completed. Any transaction that began later can extend them.
        let mut ends: BTreeSet<(u64, u32)> = BTreeSet::new();
        let in_real_time = kinds.has(Kind::RealTime);
        for node in order {
            let Some(txn) = graph.txn(*node) else { continue };
            let at = *node as usize;
            if chains.of[at] == NONE {
                let start = facts.start[txn as usize];
                if let Some(last) = ends.range(..(start, 0)).next_back().copied() {
                    ends.remove(&last);
                    chains.of[at] = chains.of[last.1 as usize];
                    chains.place[at] = chains.place[last.1 as usize] + 1;
                } else {
                    chains.of[at] = chains.count;
                    chains.place[at] = 1;
                    chains.count += 1;
                }
            }
            // An indeterminate transaction ends its session.
            let by_session = by_session && facts.is_ok[txn as usize];
            let is_next = |to: u32, kind: Kind| {
                let may_be = !by_session || matches!(kind, Kind::Session | Kind::Way);
                may_be && graph.txn(to).is_some() && chains.of[to as usize] == NONE
            };
            let mut next = graph.out(*node).iter().filter(|edge| edge.is_of(kinds));
            if let Some(next) = next.find(|edge| is_next(edge.to(), edge.kind())) {
                chains.of[next.to() as usize] = chains.of[at];
                chains.place[next.to() as usize] = chains.place[at] + 1;
            } else if in_real_time && facts.end[txn as usize] != u64::MAX {
                ends.insert((facts.end[txn as usize], *node));
            }
        }
        chains
    }
}

/// Infers version orders from the edges of `kinds`, which must be acyclic. With `forward`, it also infers which writers
/// overwrote the versions that were read.
///
/// # Errors
/// If a limit is reached.
pub(crate) fn infer(
    facts: &Facts,
    graph: &Graph,
    kinds: Kinds,
    which: Which,
    forward: bool,
    limits: &Limits,
) -> Result<Inferred, LimitExceeded> {
    let bytes = facts.graph_bytes() + graph.len() * size_of::<Clock>();
    limits.check(bytes)?;
    let order = graph.order(kinds).expect("there is no cycle");
    let chains = Chains::cover(facts, graph, kinds, &order);
    let writes = Writes::of(facts, graph, &chains);
    let mut inferred = Inferred::default();
    let mut clocks: Vec<Clock> = vec![[0; LANES]; graph.len()];
    for first in (0..chains.count).step_by(LANES) {
        clocks.fill([0; LANES]);
        inferred.work += graph.len() + graph.edges();
        for node in &order {
            let mut clock = clocks[*node as usize];
            if let Some(lane) = lane(chains.of[*node as usize], first) {
                clock[lane] = chains.place[*node as usize];
            }
            if clock == [0; LANES] {
                continue;
            }
            for edge in graph.out(*node).iter().filter(|edge| edge.is_of(kinds)) {
                let later = &mut clocks[edge.to() as usize];
                for (later, place) in later.iter_mut().zip(clock) {
                    *later = (*later).max(place);
                }
            }
        }
        let part = Part {
            facts,
            graph,
            chains: &chains,
            writes: &writes,
            first,
            clocks: &clocks,
        };
        let check = |inferred: &Inferred| limits.check(bytes + BYTES_PER_PAIR * inferred.pairs.len());
        part.readers(which, &mut inferred, &check)?;
        if forward {
            part.overwritten(&mut inferred, &check)?;
        }
        if !inferred.missed.is_empty() {
            break;
        }
    }
    Ok(inferred)
}

fn lane(chain: u32, first: u32) -> Option<usize> {
    let lane = chain.wrapping_sub(first) as usize;
    (lane < LANES).then_some(lane)
}

/// The clocks of some chains.
struct Part<'a> {
    facts: &'a Facts,
    graph: &'a Graph,
    chains: &'a Chains,
    writes: &'a Writes,
    first: u32,
    clocks: &'a [Clock],
}

impl Part<'_> {
    fn readers(&self, which: Which, inferred: &mut Inferred, check: Check<'_>) -> Result<(), LimitExceeded> {
        for txn in 0..self.facts.len() as u32 {
            if txn % STEPS_PER_CHECK == 0 {
                check(inferred)?;
            }
            let clock = &self.clocks[self.graph.reads_at(txn) as usize];
            if *clock == [0; LANES] {
                continue;
            }
            for Seen {
                of,
                updates,
                is_absent,
            } in self.facts.seen.of(txn as usize)
            {
                if (which == Which::Updates && !updates) || (which == Which::Items && *is_absent) {
                    continue;
                }
                // The writer's own predecessors already precede it.
                let writer = self.facts.writer(*of);
                let known = writer.map(|writer| &self.clocks[self.graph.writes_at(writer) as usize]);
                for (chain, writes) in self.writes.from(of.key, self.first) {
                    let Some(lane) = lane(chain, self.first) else {
                        break;
                    };
                    let before = writes.partition_point(|write| write.place <= clock[lane]);
                    let Some(last) = before.checked_sub(1).map(|at| writes[at]) else {
                        continue;
                    };
                    if known.is_none_or(|known| last.place > known[lane]) {
                        let version = last.version;
                        inferred.add(self.facts, txn, *of, Version { version, ..*of });
                    }
                }
            }
        }
        Ok(())
    }

    /// Finds the versions that follow each version in these chains.
    fn overwritten(&self, inferred: &mut Inferred, check: Check<'_>) -> Result<(), LimitExceeded> {
        let mut steps = 0;
        for key in 0..self.facts.writers.len() as u32 {
            let (writers, fixed) = (
                self.facts.writers.of(key as usize),
                self.facts.fixed[key as usize],
            );
            for (version, writer) in (1..).zip(writers).skip(fixed as usize) {
                let node = self.graph.writes_at(*writer) as usize;
                let Some(lane) = lane(self.chains.of[node], self.first) else {
                    continue;
                };
                steps += 1;
                if steps % STEPS_PER_CHECK == 0 {
                    check(inferred)?;
                }
                let place = self.chains.place[node];
                for (_, later) in self.writes.from(key, 0) {
                    let is_before = |write: &Write| {
                        let writer = writers[write.version as usize - 1];
                        self.clocks[self.graph.writes_at(writer) as usize][lane] < place
                    };
                    let next = later.partition_point(is_before);
                    if let Some(next) = later.get(next).filter(|next| next.version != version) {
                        inferred.pairs.push(Pair {
                            key,
                            before: version,
                            after: next.version,
                            because: NONE,
                            round: 0,
                        });
                    }
                }
            }
        }
        Ok(())
    }
}
