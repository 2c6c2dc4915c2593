//! Deciding whether transactions satisfy a level.
//!
//! A level holds if the versions of each key have an order under which the graph has no cycle that the level forbids.
//! The part of that order that reads determine comes first: a cycle there violates the level regardless of the rest.
//! Otherwise the order is completed by a guess. If that has no cycle either, the level holds. If it has one, the strong
//! levels are left to [`crate::schedule`]. For the others, and for explanations, orders are inferred and tried in turn.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;

use crate::clocks::{BYTES_PER_PAIR, Which, infer};
use crate::cycles::{ALL, Cycle, cycles, forbidden, kinds_of, level_graph, misses};
use crate::edges::{Pair, Reads, graph};
use crate::facts::{Facts, Version};
use crate::graph::{Graph, Kind, Kinds, Steps};
use crate::level::{Isolation, Level};
use crate::limits::{LimitExceeded, Limits};
use crate::numbers::NONE;
use crate::schedule::{self, Schedule};
use crate::weak::direct;

/// The value of [`Pair::because`] for a pair that was guessed.
pub(crate) const TRIED: u32 = NONE - 1;

/// The result for a level.
#[derive(Clone, Debug)]
pub(crate) enum Found {
    Held,
    /// With one cycle for each strongly connected component, up to a limit.
    Violated(Vec<Cycle>),
    /// These transactions violate it, with the writers of what they read. No cycle is known yet.
    Refuted(Vec<u32>),
    Undecided,
}

impl Found {
    pub(crate) fn is_violation(&self) -> bool {
        matches!(self, Self::Violated(_) | Self::Refuted(_))
    }
}

/// The number of edges that the search may examine, and the additional number per transaction.
const WORK_MAX: usize = 50_000_000;
const WORK_PER_TXN: usize = 500;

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
                None if level.isolation.has_schedule() && !self.facts.is_ordered() => self.by_schedule(level),
                None => self.search(self.facts, Vec::new(), level),
            },
        };
        found.unwrap_or(Found::Undecided)
    }

    /// The cycles that show a violation of the level. This can be slow unless the transactions are few.
    pub(crate) fn cycles(&self, level: Level) -> Vec<Cycle> {
        let found = match self.decide(level) {
            Found::Refuted(_) => self.search(self.facts, Vec::new(), level),
            found => Ok(found),
        };
        match found {
            Ok(Found::Violated(cycles)) => cycles,
            _ => Vec::new(),
        }
    }

    /// The cycles of a violated level that need no search.
    pub(crate) fn known_cycles(&self, level: Level) -> Found {
        if self.limits.check(self.facts.graph_bytes()).is_err() {
            return Found::Undecided;
        }
        if self.facts.is_ordered() || !level.isolation.has_schedule() {
            self.work.set(0);
            let found = self.settle(self.facts, &mut Vec::new(), level);
            return found.map_or(Found::Undecided, Found::Violated);
        }
        let graph = level_graph(self.facts, &[], level);
        Found::Violated(cycles(self.facts, &graph, level, &[]))
    }

    fn by_schedule(&self, level: Level) -> Result<Found, LimitExceeded> {
        let graph = level_graph(self.facts, &[], level);
        let known = cycles(self.facts, &graph, level, &[]);
        if !known.is_empty() {
            return Ok(Found::Violated(known));
        }
        let schedule = schedule::search(self.facts, (&graph, forbidden(level)), &[], level, self.limits)?;
        drop(graph);
        match schedule {
            Schedule::Refuted(txns) => Ok(Found::Refuted(txns)),
            Schedule::Found { ranks, .. } => match self.satisfying(&ranks, level) {
                Some(full) => Ok(self.held(&full, &[], level)),
                None => Err(self.limits.stop(LimitExceeded::Inconclusive)),
            },
        }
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
            return Ok(Found::Violated(misses(
                self.facts,
                &seen,
                sees,
                &inferred.missed,
                level,
                &[],
            )));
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
            self.limits
                .check(facts.graph_bytes() + BYTES_PER_PAIR * pairs.len())?;
            let graph = level_graph(facts, pairs, level);
            self.work.set(self.work.get() + graph.len() + graph.edges());
            if self.work.get() > WORK_MAX + WORK_PER_TXN * facts.len() {
                return Err(self.limits.stop(LimitExceeded::Work));
            }
            let known = cycles(facts, &graph, level, pairs);
            let is_parallel = level.isolation == Isolation::ParallelSnapshotIsolation;
            if !known.is_empty() {
                return Ok(without_last_readers(facts, pairs, level).unwrap_or(known));
            }
            if is_ordered && !is_parallel {
                return Ok(known);
            }
            let which = match level.isolation {
                Isolation::CursorStability => Which::Updates,
                Isolation::RepeatableRead => Which::Items,
                _ => Which::All,
            };
            let found = infer(facts, &graph, kinds, which, !is_ordered, self.limits)?;
            self.work.set(self.work.get() + found.work);
            if !found.missed.is_empty() {
                return Ok(misses(facts, &graph, kinds, &found.missed, level, pairs));
            }
            if !merge(pairs, found.pairs) {
                return Ok(Vec::new());
            }
        }
    }

    /// Orders the remaining versions of each key by invocation, and returns the result if it satisfies the level.
    fn in_history_order(&self, level: Level) -> Option<Facts> {
        if self.facts.is_ordered() || level.isolation == Isolation::ParallelSnapshotIsolation {
            return None;
        }
        self.satisfying(&ranks(self.facts, &[], level)?, level)
    }

    /// The facts with their versions in the order of `ranks`, if that leaves no forbidden cycle.
    fn satisfying(&self, ranks: &[u32], level: Level) -> Option<Facts> {
        let full = self.facts.ranked(ranks);
        level_graph(&full, &[], level)
            .order(forbidden(level))
            .map(|_| full)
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
        let _held = self
            .limits
            .hold(full.graph_bytes() + 2 * size_of::<Pair>() * pairs.len());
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
                Ok(Found::Refuted(_) | Found::Undecided) | Err(_) => is_open = true,
                Ok(Found::Held) => return Ok(Found::Held),
            }
            merge(&mut pairs, vec![guess]);
        }
        if is_open {
            return Err(self.limits.reached().unwrap_or(LimitExceeded::Work));
        }
        // The guesses follow the history, so their cycle probably happened. Finding it must not use up the work of the search.
        let work = self.work.get();
        let likeliest = self
            .settle(facts, &mut pairs, level)
            .ok()
            .filter(|it| !it.is_empty());
        self.work.set(work);
        Ok(Found::Violated(likeliest.or(violated).unwrap_or(against)))
    }

    /// Records the commit order, if requested, for a level that holds with these pairs.
    fn held(&self, facts: &Facts, pairs: &[Pair], level: Level) -> Found {
        if let Some(commits) = &self.commits {
            let graph = level_graph(facts, pairs, level);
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

/// The cycles that remain without the pairs that the last round inferred from readers. Such a pair turns a cycle of
/// anti-dependencies into two contradictory orders of writes, which is harder to follow.
fn without_last_readers(facts: &Facts, pairs: &[Pair], level: Level) -> Option<Vec<Cycle>> {
    let last = pairs.iter().map(|pair| pair.round).max()?;
    let is_kept = |pair: &&Pair| pair.round < last || pair.because >= TRIED;
    let kept = Vec::from_iter(pairs.iter().filter(is_kept).copied());
    Some(cycles(facts, &level_graph(facts, &kept, level), level, &kept)).filter(|it| !it.is_empty())
}

/// Adds `new` to `pairs` as another round, and returns whether any was not there yet.
fn merge(pairs: &mut Vec<Pair>, new: Vec<Pair>) -> bool {
    let (count, round) = (
        pairs.len(),
        pairs.iter().map(|pair| pair.round + 1).max().unwrap_or(0),
    );
    pairs.extend(new.into_iter().map(|pair| Pair { round, ..pair }));
    pairs.sort_unstable_by_key(|pair| {
        (
            pair.key,
            pair.before,
            pair.after,
            pair.round,
            Reverse(pair.because),
        )
    });
    pairs.dedup_by_key(|pair| (pair.key, pair.before, pair.after));
    pairs.len() > count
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
            Kind::ReadWrite | Kind::Update | Kind::Predicate => {
                let seen = full.seen.of(txn).iter().zip(facts.seen.of(txn));
                let seen = seen.filter(|(seen, _)| seen.is_absent == (*kind == Kind::Predicate));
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
                round: 0,
            });
        }
    }
    Some(guesses)
}
