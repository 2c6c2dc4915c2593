//! Jepsen's `long-fork` test: all readers must see the writes to different keys in one order. Parallel snapshot
//! isolation can violate this, and snapshot isolation cannot. Each key is written once, and a transaction reads
//! several. It follows the writes that it saw, and precedes those that it missed. There is one order if and only if
//! these constraints are acyclic.

use std::collections::VecDeque;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::{DiGraph, NodeIndex};
use rustc_hash::FxHashMap;

use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::model::lower::{BadCall, Named, Part};
use crate::model::multi_register::{MultiRegister, Step};
use crate::model::why::{describe_call, value};
use crate::sort::SortByInts;

const KINDS: [&str; 3] = ["long-fork", "unrepeatable", "unexpected"];

pub(in crate::model) fn check(input: &RuleInput<'_>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["writes", "reads"], &KINDS);
    let parts = MultiRegister::parts(input.calls)?;
    for part in &parts {
        check_part(input, part, &mut findings)?;
    }
    let mut steps = (parts.iter().flat_map(|part| &part.ops)).flat_map(|op| op.op.iter());
    if !steps.any(|step| matches!(*step, Step::Read(_, seen) if seen != 0)) {
        findings.inconclusive(|| {
            "no read returned a written value, so the order of writes was not checked".to_owned()
        });
    }
    Ok(findings.report(parts.len()))
}

/// The memory per edge, including the cycle search.
const BYTES_PER_EDGE: usize = 64;

fn check_part(
    input: &RuleInput<'_>,
    part: &Part<MultiRegister>,
    findings: &mut Findings,
) -> Result<(), Stop> {
    let call = |at: usize| &input.calls.calls[part.calls[at] as usize];
    let name = |key: u32| value(part.model.key(key));
    let example = |calls: &[usize], reason: String| Example {
        object: part.label.clone(),
        ..Example::new(calls.iter().map(|at| part.calls[*at]).collect::<Vec<_>>(), reason)
    };
    let Some(written) = written(input, part, findings)? else {
        return Ok(());
    };
    // Each read is a node by its position, and each key after all of these.
    let node = |key: u32| part.ops.len() as u32 + key;
    let mut edges: Vec<(u32, u32)> = Vec::new();
    for (at, op) in part.ops.iter().enumerate() {
        let reads = op.op.iter().filter_map(|step| match *step {
            Step::Read(key, value) => Some((key, value)),
            Step::Write(..) => None,
        });
        let mut reads: Vec<(u32, u32)> = reads.collect();
        let Some(end) = op.end_ns.filter(|_| !reads.is_empty()) else {
            continue;
        };
        input
            .budget
            .spend_steps(reads.len(), edges.len() * BYTES_PER_EDGE)?;
        findings.count("reads", 1);
        reads.sort_by_ints(|read| *read);
        reads.dedup();
        let who = &call(at).process;
        for same in reads.chunk_by(|a, b| a.0 == b.0) {
            let (key, seen) = same[0];
            if same.len() > 1 {
                findings.found("unrepeatable", || {
                    let key = name(key);
                    example(
                        &[at],
                        format!("process {who} read several values from {key} in one transaction"),
                    )
                });
                continue;
            }
            let write = written.get(&key);
            if seen == 0 {
                edges.extend(write.map(|_| (at as u32, node(key))));
            } else if write.is_some_and(|(value, start_ns)| *value == seen && *start_ns <= end) {
                edges.push((node(key), at as u32));
            } else {
                findings.found("unexpected", || {
                    let key = name(key);
                    example(
                        &[at],
                        format!(
                            "process {who} read a value from {key} that no op could have written by then"
                        ),
                    )
                });
            }
        }
    }
    input
        .budget
        .spend_steps(edges.len(), edges.len() * BYTES_PER_EDGE)?;
    let graph = DiGraph::<(), ()>::from_edges(edges);
    let mut sccs = kosaraju_scc(&graph);
    sccs.retain(|scc| scc.len() > 1);
    sccs.iter_mut().for_each(|scc| scc.sort());
    sccs.sort();
    for scc in &sccs {
        findings.found("long-fork", || {
            let cycle = cycle(&graph, scc, part.ops.len());
            // Each read missed what the next one saw.
            let saw = |at: usize| name(cycle[(at + cycle.len() - 1) % cycle.len()].1);
            let described = cycle.iter().enumerate().map(|(at, (read, missed))| {
                let saw_write = if at == 0 { "saw the write" } else { "the write" };
                let (who, key, missed) = (&call(*read).process, saw(at), name(*missed));
                format!("process {who} {saw_write} to {key} but not to {missed}")
            });
            let described: Vec<String> = described.collect();
            let reads: Vec<usize> = cycle.iter().map(|(read, _)| *read).collect();
            example(&reads, described.join(", "))
        });
    }
    Ok(())
}

/// The value written to each key, and the start of that write.
type Written = FxHashMap<u32, (u32, u64)>;

/// The writes, or `None` if reads do not identify them.
fn written(
    input: &RuleInput<'_>,
    part: &Part<MultiRegister>,
    findings: &mut Findings,
) -> Result<Option<Written>, Stop> {
    let call = |at: usize| &input.calls.calls[part.calls[at] as usize];
    let mut written = Written::default();
    for (at, op) in part.ops.iter().enumerate() {
        input.budget.spend(written.len() * 32)?;
        match op.op[..] {
            [Step::Write(key, new)] => {
                findings.count("writes", 1);
                let (of, who) = (value(part.model.key(key)), describe_call(call(at)));
                if new == 0 {
                    findings.inconclusive(|| format!("{who} wrote the initial value of {of}, so reads cannot show whether they saw the \
                         write"));
                    return Ok(None);
                }
                if written.insert(key, (new, op.start_ns)).is_some() {
                    findings.inconclusive(|| {
                        format!(
                            "{who} is not the first write to {of}: forks can be detected only if each key \
                             is written once"
                        )
                    });
                    return Ok(None);
                }
            }
            _ if op.op.iter().all(|step| matches!(step, Step::Read(..))) => {}
            _ => {
                let why = "the model `long-fork` supports only single-key writes and read-only transactions; use \
                     `multi-register` for others";
                return Err(BadCall::of(part.calls[at], call(at), why.to_owned()).into());
            }
        }
    }
    Ok(Some(written))
}

/// The number of reads from which a short cycle is searched.
const STARTS_MAX: usize = 64;

/// The reads of a cycle in a strongly connected component, each with the key whose write it missed and the next one
/// saw. The first `reads` nodes are reads, and the others keys.
fn cycle(graph: &DiGraph<(), ()>, scc: &[NodeIndex], reads: usize) -> Vec<(usize, u32)> {
    let starts = scc.iter().filter(|node| node.index() < reads).take(STARTS_MAX);
    let mut best: Vec<NodeIndex> = Vec::new();
    for start in starts {
        let found = around(graph, scc, *start);
        if best.is_empty() || found.len() < best.len() {
            best = found;
        }
        if best.len() == 4 {
            break;
        }
    }
    best.chunks(2)
        .map(|pair| (pair[0].index(), (pair[1].index() - reads) as u32))
        .collect()
}

/// The shortest cycle through a node of a strongly connected component, by breadth-first search.
fn around(graph: &DiGraph<(), ()>, scc: &[NodeIndex], start: NodeIndex) -> Vec<NodeIndex> {
    let mut from: FxHashMap<NodeIndex, NodeIndex> = FxHashMap::default();
    let mut open = VecDeque::from([start]);
    while let Some(node) = open.pop_front() {
        for next in graph.neighbors(node) {
            if next == start {
                let mut way = vec![node];
                while way[way.len() - 1] != start {
                    way.push(from[&way[way.len() - 1]]);
                }
                way.reverse();
                return way;
            }
            if !from.contains_key(&next) && scc.binary_search(&next).is_ok() {
                from.insert(next, node);
                open.push_back(next);
            }
        }
    }
    unreachable!("every node of an SCC is on a cycle")
}
