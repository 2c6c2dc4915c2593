//! Deciding whether transactions satisfy a level.
//!
//! A level holds if the versions of each key have an order under which the graph has no cycle that the level forbids.
//! The part of that order that reads determine comes first: a cycle there violates the level regardless of the rest.
//! Otherwise the order is completed by a guess. If that has no cycle either, the level holds; if it has one, other
//! orders are tried.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;

use splitbrain_checker::sort::SortByInts;

use crate::anomaly::AnomalyKind;
use crate::clocks::{Missed, Which, infer};
use crate::edges::{Pair, Reads, graph};
use crate::facts::{Facts, Version};
use crate::graph::{Graph, Kind, Kinds, Paths, Steps};
use crate::level::{Isolation, Level, Order};
use crate::limits::{LimitExceeded, Limits};
use crate::numbers::NONE;
use crate::serial_order;
use crate::weak::direct;

/// The value of [`Pair::because`] for a pair that was guessed.
pub(crate) const TRIED: u32 = NONE - 1;

/// A cycle that a level forbids.
#[derive(Clone, Debug)]
pub(crate) struct Cycle {
    pub(crate) kind: AnomalyKind,
    pub(crate) order: Order,
    pub(crate) steps: Steps,
    /// Whether a step depends on a version order that the level implies. Weaker levels may then still hold.
    pub(crate) is_inferred: bool,
    /// The inferred version order, if so.
    pub(crate) pairs: Vec<Pair>,
}

/// The result for a level.
#[derive(Clone, Debug)]
pub(crate) enum Found {
    Held,
    /// With one cycle for each strongly connected component, up to a limit.
    Violated(Vec<Cycle>),
    Undecided,
}

/// The maximum number of cycles for one level.
const CYCLES_MAX: usize = 64;
/// The number of edges that the search may examine, and the additional number per transaction.
const WORK_MAX: usize = 50_000_000;
const WORK_PER_TXN: usize = 500;

const WRITES: Kinds = Kinds::of(&[Kind::WriteWrite, Kind::Inferred]);
const FLOW: Kinds = WRITES.and(Kinds::of(&[Kind::WriteRead]));
const UPDATES: Kinds = FLOW.and(Kinds::of(&[Kind::Update]));
const ALL: Kinds = UPDATES.and(Kinds::of(&[Kind::ReadWrite]));

fn kinds_of(order: Order) -> Kinds {
    match order {
        Order::Free => Kinds::of(&[]),
        Order::Session => Kinds::of(&[Kind::Session]),
        Order::RealTime => Kinds::of(&[Kind::Session, Kind::RealTime]),
    }
}

/// The edge types that must not form a cycle.
fn forbidden(level: Level) -> Kinds {
    let kinds = match level.isolation {
        Isolation::ReadUncommitted => WRITES,
        Isolation::ReadCommitted
        | Isolation::MonotonicAtomicView
        | Isolation::ReadAtomic
        | Isolation::Causal => FLOW,
        Isolation::CursorStability | Isolation::ParallelSnapshotIsolation => UPDATES,
        Isolation::RepeatableRead | Isolation::SnapshotIsolation | Isolation::Serializable => ALL,
    };
    kinds.and(kinds_of(level.order))
}

/// The checker of levels for one set of facts.
pub(crate) struct LevelChecker<'f> {
    facts: &'f Facts,
    limits: &'f Limits,
    work: Cell<usize>,
    /// If requested, the calls in a commit order under which the last level held.
    commits: Option<RefCell<Vec<u32>>>,
}

impl<'f> LevelChecker<'f> {
    pub(crate) fn new(facts: &'f Facts, limits: &'f Limits) -> Self {
        Self {
            facts,
            limits,
            work: Cell::new(0),
            commits: None,
        }
    }

    /// The calls in a commit order that satisfies `level`, if there is one.
    pub(crate) fn commits(mut self, level: Level) -> Option<Vec<u32>> {
        self.commits = Some(RefCell::default());
        let is_held = matches!(self.decide(level), Found::Held);
        self.commits.filter(|_| is_held).map(RefCell::into_inner)
    }

    /// The transactions that are on any cycle.
    pub(crate) fn cyclic_txns(&self) -> Vec<u32> {
        let kinds = forbidden(Level::STRICT);
        let graph = graph(self.facts, &[], kinds, Reads::Last);
        let sccs = graph.sccs(kinds);
        sccs.into_iter()
            .flatten()
            .filter_map(|node| graph.txn(node))
            .collect()
    }

    pub(crate) fn decide(&self, level: Level) -> Found {
        self.work.set(0);
        if self.limits.check(self.facts.graph_bytes()).is_err() {
            return Found::Undecided;
        }
        let found = match level.isolation {
            Isolation::ReadUncommitted => {
                // The others may have been rolled back.
                let returned = self.facts.only(|txn| self.facts.is_ok[txn as usize]);
                let found = self.flow(&returned, level);
                let kept: Vec<u32> = (0..self.facts.len() as u32)
                    .filter(|txn| self.facts.is_ok[*txn as usize])
                    .collect();
                Ok(renamed(found, &kept))
            }
            Isolation::ReadCommitted => Ok(self.flow(self.facts, level)),
            Isolation::MonotonicAtomicView | Isolation::ReadAtomic | Isolation::Causal => self.views(level),
            _ => match self.in_history_order(level) {
                Some(full) => Ok(self.held(&full, &[], level)),
                None => self.search(self.facts, Vec::new(), level),
            },
        };
        found.unwrap_or(Found::Undecided)
    }

    /// Checks a level that forbids only cycles of known dependencies.
    fn flow(&self, facts: &Facts, level: Level) -> Found {
        let graph = graph(facts, &[], forbidden(level), Reads::Last);
        match cycles(facts, &graph, level, &[]) {
            cycles if cycles.is_empty() => self.held(facts, &[], level),
            cycles => Found::Violated(cycles),
        }
    }

    /// Checks a level that sets the oldest version a read may see. It holds if the implied version order creates no
    /// cycle.
    fn views(&self, level: Level) -> Result<Found, LimitExceeded> {
        let kinds = forbidden(level);
        let sees = Kinds::of(&[Kind::WriteRead]).and(kinds_of(level.order));
        let is_causal = level.isolation == Isolation::Causal;
        let seen = || {
            let reads = if is_causal { Reads::All } else { Reads::Last };
            graph(self.facts, &[], kinds, reads)
        };
        let inferred = if is_causal {
            let seen = seen();
            let known = cycles(self.facts, &seen, level, &[]);
            if !known.is_empty() {
                return Ok(Found::Violated(known));
            }
            infer(self.facts, &seen, sees, Which::All, false, self.limits)?
        } else {
            direct(self.facts, level, self.limits)?
        };
        let is_kept = |pairs: &[Pair]| {
            graph(self.facts, pairs, kinds, Reads::Last)
                .order(kinds)
                .is_some()
        };
        if inferred.missed.is_empty() && is_kept(&inferred.pairs) {
            return Ok(self.held(self.facts, &inferred.pairs, level));
        }
        // The level is violated. Prefer a cycle that needs no inference.
        let seen = seen();
        let known = cycles(self.facts, &seen, level, &[]);
        if !known.is_empty() {
            return Ok(Found::Violated(known));
        }
        if !inferred.missed.is_empty() {
            let cycle = |missed: &Missed| miss(self.facts, &seen, sees, *missed, level, &[]);
            return Ok(Found::Violated(inferred.missed.iter().map(cycle).collect()));
        }
        let mut pairs = Vec::new();
        merge(&mut pairs, inferred.pairs);
        let graph = graph(self.facts, &pairs, kinds, Reads::Last);
        Ok(Found::Violated(cycles(self.facts, &graph, level, &pairs)))
    }

    /// Infers version orders from `pairs` and the level, until there is a contradiction or a fixed point.
    fn settle(
        &self,
        facts: &Facts,
        pairs: &mut Vec<Pair>,
        level: Level,
    ) -> Result<Vec<Cycle>, LimitExceeded> {
        let kinds = forbidden(level);
        let is_ordered = facts.is_ordered();
        loop {
            self.limits.check(facts.graph_bytes())?;
            let graph = of_level(graph(facts, pairs, forbidden(level), Reads::Last), level);
            self.work.set(self.work.get() + graph.len() + graph.edges());
            if self.work.get() > WORK_MAX + WORK_PER_TXN * facts.len() {
                return Err(self.limits.stop(LimitExceeded::Work));
            }
            let known = cycles(facts, &graph, level, pairs);
            let is_parallel = level.isolation == Isolation::ParallelSnapshotIsolation;
            if !known.is_empty() || (is_ordered && !is_parallel) {
                return Ok(known);
            }
            let which = match level.isolation {
                Isolation::CursorStability => Which::Updates,
                _ => Which::All,
            };
            let found = infer(facts, &graph, kinds, which, !is_ordered, self.limits)?;
            self.work.set(self.work.get() + found.work);
            if !found.missed.is_empty() {
                let cycle = |missed: &Missed| miss(facts, &graph, kinds, *missed, level, pairs);
                return Ok(found.missed.iter().map(cycle).collect());
            }
            if !merge(pairs, found.pairs) {
                return Ok(Vec::new());
            }
        }
    }

    /// Orders the remaining versions of each key by invocation, or else by a serial execution, and returns the result if
    /// it satisfies the level. This needs no inference.
    fn in_history_order(&self, level: Level) -> Option<Facts> {
        if self.facts.is_ordered() || level.isolation == Isolation::ParallelSnapshotIsolation {
            return None;
        }
        let satisfying = |ranks: Vec<u32>| {
            let full = self.facts.ranked(&ranks);
            let graph = of_level(graph(&full, &[], forbidden(level), Reads::Last), level);
            graph.order(forbidden(level)).map(|_| full)
        };
        satisfying(ranks(self.facts, &[], level)?).or_else(|| satisfying(serial_order::ranks(self.facts)?))
    }

    /// Searches for a version order that includes `pairs` and satisfies the level.
    fn search(&self, facts: &Facts, mut pairs: Vec<Pair>, level: Level) -> Result<Found, LimitExceeded> {
        let known = self.settle(facts, &mut pairs, level)?;
        if !known.is_empty() {
            return Ok(Found::Violated(known));
        }
        let is_serial = matches!(
            level.isolation,
            Isolation::RepeatableRead | Isolation::Serializable
        );
        if facts.is_total() || (is_serial && facts.is_ordered()) {
            // The unordered versions were never read, so any order after the others works.
            return Ok(self.held(facts, &pairs, level));
        }
        let ranks = ranks(facts, &pairs, level).expect("the level has no cycle");
        let full = facts.ranked(&ranks);
        let against = self.settle(&full, &mut Vec::new(), level)?;
        let Some(cycle) = against.first() else {
            return Ok(self.held(&full, &[], level));
        };
        // Any order without this cycle reverses one of its guesses.
        let turn = |guess: &Pair| Pair {
            before: guess.after,
            after: guess.before,
            ..*guess
        };
        if against.len() > 1 {
            // Disjoint cycles can usually be broken independently.
            let mut turned = Vec::new();
            for cycle in &against {
                let guesses = guesses(facts, &full, &pairs, &cycle.steps)
                    .ok_or_else(|| self.limits.stop(LimitExceeded::Inconclusive))?;
                turned.extend(guesses.first().map(turn));
            }
            let mut other = pairs.clone();
            merge(&mut other, turned);
            if let Found::Held = self.search(facts, other, level)? {
                return Ok(Found::Held);
            }
        }
        let (mut violated, mut is_open) = (None, false);
        for guess in guesses(facts, &full, &pairs, &cycle.steps)
            .ok_or_else(|| self.limits.stop(LimitExceeded::Inconclusive))?
        {
            let mut other = pairs.clone();
            merge(&mut other, vec![turn(&guess)]);
            match self.search(facts, other, level) {
                Ok(Found::Violated(cycles)) => violated = violated.or(Some(cycles)),
                Ok(Found::Undecided) | Err(_) => is_open = true,
                Ok(Found::Held) => return Ok(Found::Held),
            }
            merge(&mut pairs, vec![guess]);
        }
        match is_open {
            true => Err(self.limits.reached().unwrap_or(LimitExceeded::Work)),
            false => Ok(Found::Violated(violated.unwrap_or(against))),
        }
    }

    /// Records the commit order, if requested, for a level that holds with these pairs.
    fn held(&self, facts: &Facts, pairs: &[Pair], level: Level) -> Found {
        if let Some(commits) = &self.commits {
            let graph = of_level(graph(facts, pairs, forbidden(level), Reads::Last), level);
            let nodes = graph.order_by_number(forbidden(level)).unwrap_or_default();
            let commits_at = |node: u32| graph.txn(node).filter(|txn| graph.writes_at(*txn) == node);
            let txns = nodes.into_iter().filter_map(commits_at);
            commits.replace(txns.map(|txn| facts.call[txn as usize]).collect());
        }
        Found::Held
    }
}

/// Renumbers the transactions of the cycles.
fn renamed(found: Found, names: &[u32]) -> Found {
    let Found::Violated(mut cycles) = found else {
        return found;
    };
    for (txn, _) in cycles.iter_mut().flat_map(|cycle| &mut cycle.steps) {
        *txn = names[*txn as usize];
    }
    Found::Violated(cycles)
}

/// The graph in which the level forbids every cycle.
fn of_level(graph: Graph, level: Level) -> Graph {
    match level.isolation {
        Isolation::SnapshotIsolation => graph.split(),
        _ => graph,
    }
}

/// Adds `new` to `pairs`, and returns whether any was not there yet.
fn merge(pairs: &mut Vec<Pair>, new: Vec<Pair>) -> bool {
    let count = pairs.len();
    pairs.extend(new);
    pairs.sort_unstable_by_key(|pair| (pair.key, pair.before, pair.after, Reverse(pair.because)));
    pairs.dedup_by_key(|pair| (pair.key, pair.before, pair.after));
    pairs.len() > count
}

/// One cycle for each strongly connected component.
fn cycles(facts: &Facts, graph: &Graph, level: Level, pairs: &[Pair]) -> Vec<Cycle> {
    let kinds = forbidden(level);
    let mut sccs = graph.sccs(kinds);
    if sccs.is_empty() {
        return Vec::new();
    }
    sccs.sort_by_ints(Vec::len);
    sccs.truncate(CYCLES_MAX);
    let mut paths = Paths::new(graph, kinds);
    let cycle = |scc: &Vec<u32>| named(facts, paths.cycle(scc), level, pairs);
    sccs.iter().map(cycle).collect()
}

/// The cycle of a transaction that missed the write of one of its predecessors.
fn miss(facts: &Facts, graph: &Graph, kinds: Kinds, missed: Missed, level: Level, pairs: &[Pair]) -> Cycle {
    let (from, to) = (graph.writes_at(missed.writer), graph.reads_at(missed.reader));
    let mut steps = vec![(missed.reader, Kind::ReadWrite)];
    // A read of a list also sees all earlier appends.
    let path = Paths::new(graph, kinds).shortest(from, to);
    steps.extend(path.unwrap_or_else(|| vec![(missed.writer, Kind::WriteRead)]));
    named(facts, steps, level, pairs)
}

/// The anomaly that these steps form, and the order that they rely on.
pub(crate) fn shape(steps: &Steps) -> (AnomalyKind, Order) {
    let has = |kind: Kind| steps.iter().any(|(_, other)| *other == kind);
    let is_missed = |at: usize| matches!(steps[at % steps.len()].1, Kind::ReadWrite | Kind::Update);
    let missed = (0..steps.len()).filter(|at| is_missed(*at)).count();
    let kind = if missed == 0 {
        if has(Kind::WriteRead) {
            AnomalyKind::G1c
        } else {
            AnomalyKind::G0
        }
    } else if !has(Kind::ReadWrite) {
        AnomalyKind::LostUpdate
    } else if missed == 1 {
        AnomalyKind::GSingle
    } else if (0..steps.len()).any(|at| is_missed(at) && is_missed(at + 1)) {
        AnomalyKind::G2Item
    } else {
        AnomalyKind::GNonadjacent
    };
    let order = if has(Kind::RealTime) {
        Order::RealTime
    } else if has(Kind::Session) {
        Order::Session
    } else {
        Order::Free
    };
    (kind, order)
}

/// Names a cycle after its steps if these alone violate the level, and otherwise after the level.
fn named(facts: &Facts, steps: Steps, level: Level, pairs: &[Pair]) -> Cycle {
    let has = |kind: Kind| steps.iter().any(|(_, other)| *other == kind);
    let is_missed = |at: usize| matches!(steps[at].1, Kind::ReadWrite | Kind::Update);
    let (mut kind, order) = shape(&steps);
    // An indeterminate transaction may have been rolled back, unless the level forbids reading such writes.
    if kind == AnomalyKind::G0 && !steps.iter().all(|(txn, _)| facts.is_ok[*txn as usize]) {
        kind = AnomalyKind::G1c;
    }
    // The order of appends alone shows that the reader missed the other's write.
    let is_plain = |at: usize| {
        let next = steps[(at + 1) % steps.len()].0;
        let seen = facts.seen.of(steps[at].0 as usize).iter();
        let mut left = seen.filter_map(|seen| Some((facts.left(next, seen.of.key)?, seen.of)));
        !is_missed(at) || left.any(|(left, seen)| facts.is_after(left, seen))
    };
    let is_inferred = has(Kind::Inferred) || !(0..steps.len()).all(is_plain);
    // An inferred step may depend on real time, and only causal visibility is transitive.
    let is_visible = level.isolation == Isolation::Causal
        || (level.isolation == Isolation::ReadAtomic && steps.len() == 2);
    let needed = match is_visible && !is_inferred && order != Order::RealTime {
        true => level.order.min(Order::Session),
        false => level.order,
    };
    let (kind, order) = match is_inferred || !kind.breaks(order, level) {
        true => (AnomalyKind::against(level.isolation), needed),
        false => (kind, order),
    };
    Cycle {
        kind,
        order,
        is_inferred,
        pairs: if is_inferred { pairs.to_vec() } else { Vec::new() },
        steps,
    }
}

/// The rank of each transaction in an order that is consistent with the known dependencies, and acyclic if possible.
/// `None` if the level has a cycle.
fn ranks(facts: &Facts, pairs: &[Pair], level: Level) -> Option<Vec<u32>> {
    let all = ALL.and(kinds_of(level.order));
    let plain = graph(facts, pairs, all, Reads::Last);
    let of = |graph: &Graph, kinds: Kinds| {
        let order = graph.order_by_number(kinds)?;
        let mut ranks = vec![0; graph.len()];
        for (rank, node) in (0..).zip(&order) {
            ranks[*node as usize] = rank;
        }
        let rank = |txn: u32| ranks[graph.writes_at(txn) as usize];
        Some((0..facts.len() as u32).map(rank).collect())
    };
    of(&plain, all)
        .or_else(|| of(&plain.split(), all))
        .or_else(|| of(&plain, forbidden(level)))
}

/// The guessed version pairs that the steps of a cycle depend on. `None` if they cannot be determined.
pub(crate) fn guesses(facts: &Facts, full: &Facts, pairs: &[Pair], steps: &Steps) -> Option<Vec<Pair>> {
    let is_known = |(before, after): &(Version, Version)| {
        let place = |pair: &Pair| (pair.key, pair.before, pair.after);
        let target = (before.key, before.version, after.version);
        facts.is_after(*after, *before) || pairs.binary_search_by_key(&target, place).is_ok()
    };
    let mut guesses = Vec::new();
    for (at, (txn, kind)) in steps.iter().enumerate() {
        let (txn, next) = (*txn as usize, steps[(at + 1) % steps.len()].0);
        // The versions that the transaction wrote or read, numbered in both orders.
        let versions: Vec<(Version, Version)> = match kind {
            Kind::WriteWrite => {
                let wrote = full.wrote.of(txn).iter().zip(facts.wrote.of(txn));
                wrote.map(|(in_full, left)| (*in_full, *left)).collect()
            }
            Kind::ReadWrite | Kind::Update => {
                let seen = full.seen.of(txn).iter().zip(facts.seen.of(txn));
                seen.map(|(in_full, seen)| (in_full.of, seen.of)).collect()
            }
            _ => continue,
        };
        let later = versions.into_iter().filter_map(|(in_full, before)| {
            let is_later = full.left(next, before.key)?.version > in_full.version;
            let after = facts.left(next, before.key).filter(|_| is_later)?;
            Some((before, after))
        });
        let later: Vec<(Version, Version)> = later.collect();
        let (before, after) = later.first()?;
        if !later.iter().any(is_known) {
            guesses.push(Pair {
                key: before.key,
                before: before.version,
                after: after.version,
                because: TRIED,
            });
        }
    }
    Some(guesses)
}
