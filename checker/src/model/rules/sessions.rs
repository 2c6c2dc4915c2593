//! The session guarantees (Terry et al., PDIS 1994) on registers without versions.
//!
//! If each value is written once, a read identifies its write, and each guarantee requires some writes to precede
//! others. The guarantees hold if one order of the writes satisfies all these constraints, with each cas directly after
//! the write that it expected.
//!
//! A single guarantee can be satisfied by an order of the writes that no store would choose, such as the reverse of the
//! order in which one process wrote. A history that satisfies it only in such an order is inconclusive.

use std::ops::ControlFlow;

use rustc_hash::FxHashMap;

use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::Verdict;
use crate::call::{Call, Datum};
use crate::consistency::Consistency;
use crate::consistency::causality::{self, Event};
use crate::model::TimedOp;
use crate::model::lower::Named;
use crate::model::register::{Op, Register};
use crate::model::why::describe_call;

const KINDS: [&str; 4] = [
    "phantom-value",
    "future-read",
    "double-cas",
    "session-order-violation",
];

/// A reason names at most this many steps of a cycle.
const STEPS_SHOWN: usize = 6;

/// A constraint that one write precedes another, because the call `later` depends on the call `earlier`.
#[derive(Clone, Copy)]
struct Edge {
    to: usize,
    earlier: usize,
    later: usize,
}

/// The effect of a call. A write is identified by its call, and the initial value of a key by a number after the last
/// call.
#[derive(Clone, Copy, Default)]
struct Access {
    key: usize,
    saw: Option<usize>,
    writes: bool,
    has_returned: bool,
    took_effect: bool,
}

pub(super) fn check(input: &RuleInput<'_>, model: Consistency) -> Result<RuleReport, Stop> {
    use Consistency as C;
    let mut report = check_all(
        input,
        &|guarantee| model.implies(guarantee),
        model.implies(C::Session),
    )?;
    // The guarantees on reads need an order of the writes, and those on writes need reads that reveal it.
    let assumed = match model {
        C::MonotonicReads | C::ReadYourWrites => [C::MonotonicWrites, C::WritesFollowReads],
        C::MonotonicWrites | C::WritesFollowReads => [C::MonotonicWrites, C::MonotonicReads],
        _ => return Ok(report),
    };
    let has = |guarantee| guarantee == model || assumed.contains(&guarantee);
    if report.verdict == Verdict::Valid
        && let Verdict::Invalid(found) = check_all(input, &has, assumed.contains(&C::MonotonicReads))?.verdict
    {
        report.verdict = Verdict::Unknown(format!(
            "reads without versions cannot refute `{model}` by itself, but they violate `session`: {}; report \
             a version with each value, or check `session`",
            found.counterexample.reason
        ));
    }
    Ok(report)
}

/// Checks the guarantees that `has` selects. `across_keys` needs monotonic reads and writes among them.
fn check_all(
    input: &RuleInput<'_>,
    has: &dyn Fn(Consistency) -> bool,
    across_keys: bool,
) -> Result<RuleReport, Stop> {
    let (calls, parts) = (&input.calls.calls, Register::parts(input.calls)?);
    let mut findings = Findings::new(&["ok"], &KINDS);
    let mut accesses = vec![Access::default(); calls.len()];
    for (key, part) in parts.iter().enumerate() {
        input.budget.spend_steps(part.ops.len(), 0)?;
        identify(input, key, &part.ops, &part.calls, &mut accesses, &mut findings);
    }
    findings.count(
        "ok",
        accesses.iter().filter(|accesses| accesses.has_returned).count() as u64,
    );
    let mut order = Order::new(&accesses, parts.len());
    for (cas, write) in (0..accesses.len()).filter_map(|at| {
        Some((
            at,
            accesses[at]
                .saw
                .filter(|_| accesses[at].writes && accesses[at].took_effect)?,
        ))
    }) {
        if let Some(other) = order.next[write].replace(cas) {
            let reason = format!(
                "{} and {} both replaced a value that was written only once",
                describe_call(&calls[other]),
                describe_call(&calls[cas])
            );
            findings.found("double-cas", || Example::new([other as u32, cas as u32], reason));
            return Ok(findings.report(parts.len()));
        }
    }
    order.chain();
    // Per process and key, the last read and the writes. Per process, the writes that its next write must follow, each
    // with its call.
    let mut last = FxHashMap::<_, (Option<usize>, Vec<usize>)>::default();
    let mut before_write: FxHashMap<&Datum, Vec<(usize, usize)>> = FxHashMap::default();
    let orders_writes = has(Consistency::MonotonicWrites);
    let follows_reads = has(Consistency::WritesFollowReads);
    // If the writes of a process are not ordered, its reads form a chain of nodes instead, which all its later writes follow.
    let mut last_read: FxHashMap<&Datum, usize> = FxHashMap::default();

    for (at, (call, op)) in calls
        .iter()
        .zip(&accesses)
        .enumerate()
        .filter(|(_, (_, op))| op.took_effect)
    {
        let (read, wrote) = last.entry((&call.process, op.key)).or_default();
        let since = before_write.entry(&call.process).or_default();
        if follows_reads && !orders_writes {
            let (previous, seen) = (
                last_read.get(&call.process).copied(),
                op.saw.filter(|_| !op.writes),
            );
            for (from, earlier) in previous
                .map(|read| (read, read))
                .into_iter()
                .chain(seen.map(|write| (write, usize::MAX)))
            {
                order.edges[from].push(Edge {
                    to: at,
                    earlier,
                    later: at,
                });
                order.spans_keys = true;
            }
            last_read.extend(seen.map(|_| (&call.process, at)));
        }
        match op.saw {
            _ if op.writes => {
                for (write, earlier) in since.iter() {
                    order.link(
                        *write,
                        Edge {
                            to: at,
                            earlier: *earlier,
                            later: at,
                        },
                    );
                }
                if op.has_returned {
                    wrote.push(at);
                    *since = orders_writes.then_some((at, at)).into_iter().collect();
                }
            }
            Some(seen) => {
                let read_before = read
                    .and_then(|read| Some((accesses[read].saw?, read)))
                    .filter(|_| has(Consistency::MonotonicReads));
                let own = wrote
                    .iter()
                    .map(|write| (*write, *write))
                    .filter(|_| has(Consistency::ReadYourWrites));
                for (write, earlier) in read_before.into_iter().chain(own) {
                    if write != seen {
                        order.link(
                            write,
                            Edge {
                                to: seen,
                                earlier,
                                later: at,
                            },
                        );
                    }
                }
                *read = Some(at);
                // Anything that follows the write that was read also follows the writes before it.
                if has(Consistency::MonotonicReads) {
                    wrote.clear();
                } else if wrote.contains(&seen) {
                    *wrote = vec![seen];
                }
                input
                    .budget
                    .spend_steps(1 + wrote.len(), order.count * size_of::<Edge>())?;
                since.extend(follows_reads.then_some((seen, at)));
            }
            None => {}
        }
    }
    let (mut sorted, mut events) = (order.sort(), Vec::new());
    if across_keys && sorted.is_ok() {
        events = dependencies(calls, &accesses, has);
        order.link_dependencies(input, &events)?;
        sorted = order.sort();
    }
    match sorted {
        Ok(true) => {}
        Ok(false) => findings.inconclusive(|| "found neither an order of the writes that keeps each cas after its write, nor a proof that none exists".to_owned()),
        Err(cycle) => findings.found("session-order-violation", || explain(calls, &accesses, &events, &shorten(calls, &accesses, cycle))),
    }
    Ok(findings.report(parts.len()))
}

/// The dependencies among the calls under the guarantees that `has` selects.
fn dependencies(calls: &[Call], accesses: &[Access], has: &dyn Fn(Consistency) -> bool) -> Vec<Event> {
    let (reads_own, follows_reads) = (
        has(Consistency::ReadYourWrites),
        has(Consistency::WritesFollowReads),
    );
    let mut sessions = FxHashMap::<&Datum, (Option<u32>, Option<u32>)>::default();
    let mut events = vec![Event::default(); calls.len()];
    for (at, (call, op)) in calls
        .iter()
        .zip(accesses)
        .enumerate()
        .filter(|(_, (_, op))| op.took_effect)
    {
        let (last_write, last_read) = sessions.entry(&call.process).or_default();
        events[at] = Event {
            key: op.key as u64,
            is_read: !op.writes && op.saw.is_some(),
            is_write: op.writes,
            last_write: last_write.filter(|_| op.writes || reads_own),
            last_read: last_read.filter(|_| !op.writes || follows_reads),
            source: op
                .saw
                .filter(|write| *write < calls.len())
                .map(|write| write as u32),
        };
        if op.has_returned {
            *(if op.writes { last_write } else { last_read }) = Some(at as u32);
        }
    }
    events
}

/// Begins a cycle at its latest call, and skips the steps between two writes of a process, or two of its reads of a key.
/// Monotonic writes and reads are transitive.
fn shorten(calls: &[Call], accesses: &[Access], mut cycle: Vec<(usize, Edge)>) -> Vec<Edge> {
    let latest = (0..cycle.len()).max_by_key(|at| cycle[*at].1.later);
    cycle.rotate_left(latest.unwrap_or(0));
    // An edge that was moved to the end of a chain of cas belongs to no sequence.
    let sequence = |(from, edge): (usize, Edge)| {
        let (one, other) = (accesses.get(edge.earlier)?, &accesses[edge.later]);
        let is_of_writes = one.writes && other.writes && (from, edge.to) == (edge.earlier, edge.later);
        let is_of_reads = !one.writes && !other.writes && (one.saw, other.saw) == (Some(from), Some(edge.to));
        (is_of_writes || is_of_reads).then_some((&calls[edge.later].process, is_of_reads.then_some(one.key)))
    };
    let last: FxHashMap<_, usize> = (0..cycle.len())
        .filter_map(|at| Some((sequence(cycle[at])?, at)))
        .collect();
    let (mut short, mut at) = (Vec::new(), 0);
    while let Some(&(from, first)) = cycle.get(at) {
        let is_later = |end: &usize| first.earlier < cycle[*end].1.later && from != cycle[*end].1.to;
        let end = sequence((from, first)).map(|it| last[&it]);
        at = end.filter(is_later).unwrap_or(at);
        short.push(Edge {
            earlier: first.earlier,
            ..cycle[at].1
        });
        at += 1;
    }
    short.retain(|edge| edge.earlier != usize::MAX);
    short
}

fn explain(calls: &[Call], accesses: &[Access], events: &[Event], cycle: &[Edge]) -> Example {
    let (mut ops, mut steps) = (Vec::new(), Vec::new());
    for &Edge { earlier, later, .. } in cycle {
        let mut path = vec![earlier, later];
        steps.push(if earlier == later && accesses[later].saw.is_some() {
            format!("{} succeeded", describe_call(&calls[later]))
        } else if calls[earlier].process == calls[later].process {
            format!(
                "{} came before its {}",
                describe_call(&calls[earlier]),
                calls[later]
            )
        } else {
            path = Vec::from_iter(
                causality::path(events, earlier as u32, later as u32)
                    .iter()
                    .map(|at| *at as usize),
            );
            let between = Vec::from_iter(
                path[1..path.len() - 1]
                    .iter()
                    .map(|at| describe_call(&calls[*at])),
            );
            let (write, read) = (describe_call(&calls[earlier]), describe_call(&calls[later]));
            format!("{read} depends on {write} through {}", between.join(", then "))
        });
        let sources = path
            .iter()
            .filter_map(|op| accesses[*op].saw)
            .filter(|write| *write < accesses.len());
        ops.extend(sources.chain(path.iter().copied()).map(|op| op as u32));
    }
    ops.sort_unstable();
    let more = if steps.len() > STEPS_SHOWN {
        "; and so on"
    } else {
        ""
    };
    steps.truncate(STEPS_SHOWN);
    Example::new(
        ops,
        format!(
            "no order of the writes satisfies the sessions: {}{more}",
            steps.join("; ")
        ),
    )
}

/// Finds the write that each op of a key observed, and the indeterminate ops that therefore took effect.
fn identify(
    input: &RuleInput<'_>,
    key: usize,
    ops: &[TimedOp<Op>],
    calls: &[u32],
    accesses: &mut [Access],
    findings: &mut Findings,
) {
    let (initial, mut writers) = (accesses.len() + key, FxHashMap::<u32, Vec<usize>>::default());
    let mut open = Vec::new();
    for (at, op) in ops.iter().enumerate() {
        let has_returned = op.end_ns.is_some();
        let writes = match op.op {
            Op::Write(value) => Some(value),
            Op::Cas { from, to } => Some(to).filter(|to| *to != from),
            Op::Read(_) | Op::NotHeld(_) => None,
        };
        writes
            .into_iter()
            .for_each(|value| writers.entry(value).or_default().push(at));
        accesses[calls[at] as usize] = Access {
            key,
            saw: None,
            writes: writes.is_some(),
            has_returned,
            took_effect: has_returned,
        };
        open.extend(has_returned.then_some(at));
    }
    open.reverse();
    while let Some(at) = open.pop() {
        let (number, call) = (calls[at], &input.calls.calls[calls[at] as usize]);
        let value = match ops[at].op {
            Op::Read(value) | Op::Cas { from: value, .. } => value,
            Op::Write(_) => continue,
            Op::NotHeld(_) => {
                findings.inconclusive(|| "a failed cas does not report the value that it found".to_owned());
                continue;
            }
        };
        match (value, writers.get(&value).map_or(&[][..], Vec::as_slice)) {
            (0, []) => accesses[number as usize].saw = Some(initial),
            (_, []) => findings.found("phantom-value", || {
                Example::new(
                    [number],
                    format!("{} saw a value that no op wrote", describe_call(call)),
                )
            }),
            (1.., [write, ..]) if ops[at].end_ns.is_some_and(|end| end < ops[*write].start_ns) => {
                findings.found("future-read", || {
                    Example::new(
                        [calls[*write], number],
                        format!(
                            "{} returned before the write of its value began",
                            describe_call(call)
                        ),
                    )
                });
            }
            (1.., [write]) => {
                accesses[number as usize].saw = Some(calls[*write] as usize);
                open.extend(
                    (!std::mem::replace(&mut accesses[calls[*write] as usize].took_effect, true))
                        .then_some(*write),
                );
            }
            _ => findings.inconclusive(|| {
                format!(
                    "the value that {} saw was written more than once; write unique values",
                    describe_call(call)
                )
            }),
        }
    }
}

/// The ordering constraints among the writes and the initial values.
struct Order<'a> {
    accesses: &'a [Access],
    edges: Vec<Vec<Edge>>,
    /// The cas that replaced each write, and the first and last write of its chain of cas.
    next: Vec<Option<usize>>,
    ends: Vec<(usize, usize)>,
    spans_keys: bool,
    count: usize,
}

impl<'a> Order<'a> {
    fn new(accesses: &'a [Access], keys: usize) -> Self {
        let nodes = accesses.len() + keys;
        Self {
            accesses,
            edges: vec![Vec::new(); nodes],
            next: vec![None; nodes],
            ends: (0..nodes).map(|node| (node, node)).collect(),
            spans_keys: false,
            count: 0,
        }
    }

    fn key(&self, node: usize) -> usize {
        self.accesses
            .get(node)
            .map_or_else(|| node - self.accesses.len(), |accesses| accesses.key)
    }

    /// Links the chains of cas, and orders the chain of each initial value before all other chains of its key.
    fn chain(&mut self) {
        let is_first = |node: &usize| {
            self.accesses
                .get(*node)
                .is_none_or(|accesses| accesses.writes && accesses.took_effect && accesses.saw.is_none())
        };
        let firsts: Vec<usize> = (0..self.next.len()).filter(is_first).collect();
        for first in &firsts {
            let chain: Vec<usize> = std::iter::successors(Some(*first), |node| self.next[*node]).collect();
            chain
                .iter()
                .for_each(|node| self.ends[*node] = (*first, chain[chain.len() - 1]));
        }
        for (write, cas) in self
            .next
            .iter()
            .enumerate()
            .filter_map(|(write, cas)| Some((write, (*cas)?)))
        {
            self.edges[write].push(Edge {
                to: cas,
                earlier: cas,
                later: cas,
            });
        }
        for first in firsts.into_iter().filter(|first| *first < self.accesses.len()) {
            self.link(
                self.accesses.len() + self.key(first),
                Edge {
                    to: first,
                    earlier: usize::MAX,
                    later: first,
                },
            );
        }
    }

    /// Adds an edge. No write of the same key can fall inside a chain of cas, so an edge between two chains orders the
    /// whole chains.
    fn link(&mut self, mut from: usize, mut edge: Edge) {
        if self.key(from) != self.key(edge.to) {
            self.spans_keys = true;
        } else if self.ends[from] != self.ends[edge.to] {
            (from, edge.to) = (self.ends[from].1, self.ends[edge.to].0);
        }
        self.edges[from].push(edge);
        self.count += 1;
    }

    /// Orders the write that each read saw after the other writes on which the read depends.
    fn link_dependencies(&mut self, input: &RuleInput<'_>, events: &[Event]) -> Result<(), Stop> {
        let spend = |steps, bytes| {
            (input.budget.spend_steps(steps, bytes).err())
                .map_or(ControlFlow::Continue(()), ControlFlow::Break)
        };
        let link = |read: u32, write: u32| {
            let (earlier, later) = (write as usize, read as usize);
            if let Some(to) = self.accesses[later].saw {
                self.link(earlier, Edge { to, earlier, later });
            }
            spend(1, self.count * size_of::<Edge>())
        };
        let exceeded = causality::each_required_write(events, |steps| spend(steps, 0), link).break_value();
        exceeded.map_or(Ok(()), |exceeded| Err(exceeded.into()))
    }

    /// Returns whether an order was found that keeps the chains contiguous, or a cycle as the error: each node with its edge.
    fn sort(&self) -> Result<bool, Vec<(usize, Edge)>> {
        let mut waiting = vec![0_u32; self.edges.len()];
        self.edges.iter().flatten().for_each(|edge| waiting[edge.to] += 1);
        let mut free: Vec<usize> = (0..waiting.len()).filter(|node| waiting[*node] == 0).collect();
        let (mut last, mut is_together) = (FxHashMap::default(), true);
        while let Some(node) = free.pop() {
            if self
                .accesses
                .get(node)
                .is_none_or(|accesses| accesses.writes && accesses.took_effect)
            {
                let before = last.insert(self.key(node), node);
                is_together &= before
                    .and_then(|before| self.next[before])
                    .is_none_or(|next| next == node);
            }
            // The edge to the next cas is the first, so that cas is taken next.
            for edge in self.edges[node].iter().rev() {
                waiting[edge.to] -= 1;
                free.extend((waiting[edge.to] == 0).then_some(edge.to));
            }
        }
        // Each remaining node has an edge from another one, so following these edges backward leads to a cycle.
        let mut from = vec![None; waiting.len()];
        for node in (0..waiting.len()).filter(|node| waiting[*node] > 0) {
            self.edges[node]
                .iter()
                .for_each(|edge| _ = from[edge.to].get_or_insert((node, *edge)));
        }
        let Some(left) = waiting.iter().position(|count| *count > 0) else {
            return Ok(is_together || !self.spans_keys);
        };
        let back = |(node, _): &(usize, Edge)| from[*node];
        let on_cycle = std::iter::successors(from[left], back).nth(waiting.len());
        let rest = std::iter::successors(on_cycle.as_ref().and_then(back), back)
            .take_while(|step| Some(step.0) != on_cycle.map(|first| first.0));
        let mut cycle = Vec::from_iter(on_cycle.into_iter().chain(rest));
        cycle.reverse();
        Err(cycle)
    }
}
