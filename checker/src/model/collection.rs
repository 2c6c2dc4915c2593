//! Queues and bags of unique values, decided without a search in O(n log n).
//!
//! This turns the pairwise conditions of Henzinger, Sezgin and Vafeiadis, "Aspect-oriented linearizability proofs"
//! (CONCUR 2013), into an algorithm that also returns the linearization. An insertion precedes the removal of its
//! value, so it can be taken to end no later than that, and the removal to begin no earlier. If every value is inserted
//! once:
//!
//! - **A bag** without "empty" responses is linearizable if and only if every removed value was inserted before.
//! - **A queue** also returns values in one order, in which a value precedes another if its insertion ends before the
//!   other's begins, or its removal does. Values that are never removed come last. Such an order exists if and only if
//!   no two values must each precede the other: any longer cycle alternates between the two reasons, and of two
//!   insertions (or removals) that precede two others, one precedes both or both precede one. Given such an order, each
//!   operation is placed at the earliest time that respects it. That is never after its end, because the operation that
//!   delays it would then have begun after that end.
//! - **"Empty"** is a valid response at any time when no value is certainly present, that is, inserted and not yet
//!   being removed. All values whose insertion ended before that time then precede it, and all others follow it.
//!   Neither rule contradicts the order of values, so the first such time within the call can be used.
//!
//! An indeterminate insertion took effect if and only if its value was removed. An indeterminate removal counts if a
//! value must be gone, and one with an unknown result can remove any value. To explain an "empty" response, these take
//! the remaining values in insertion order, because swapping two never shortens the time for which a value is present.
//! For a queue, this is not known to be the only way, so no refutation depends on it.

use rustc_hash::FxHashMap;

use super::Shortcut;
use crate::budget::{Budget, LimitExceeded};
use crate::lower::NEVER;
use crate::sort::SortByInts;

/// What a call did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    Insert(u32),
    Remove(u32),
    /// An indeterminate removal with an unknown result.
    RemoveSome,
    /// It found nothing.
    Empty,
}

/// A call with its closed interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timed {
    pub(super) action: Action,
    pub(super) start: u64,
    /// [`NEVER`] for an indeterminate call.
    pub(super) end: u64,
}

/// The end of a removal that took effect but never completed. It precedes the start of those that never happen.
const LAST: u64 = NEVER - 1;

/// An op by its position, with its interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) op: u32,
    pub(super) start: u64,
    pub(super) end: u64,
}

/// A value with its insertion and its removal.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lifetime {
    pub(super) insert: Span,
    /// For a value that is never removed, a span after everything.
    pub(super) remove: Span,
}

impl Lifetime {
    pub(super) fn is_removed(&self) -> bool {
        self.remove.start != NEVER
    }
}

/// Why there is no order.
pub(super) enum Stop {
    /// These operations, with the others on their values, have no order.
    Refuted(Vec<u32>),
    LimitExceeded(LimitExceeded),
}

impl From<LimitExceeded> for Stop {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::LimitExceeded(exceeded)
    }
}

/// The maximum memory per operation: half of a value's entries in two tables, in the list of values and its copy, in
/// four time orders, and in the linearization.
pub(super) const BYTES_PER_OP: usize = 256;

/// Decides whether `ops` are linearizable as a queue, or else as a bag. `None` if a value may be inserted twice, or if
/// unknown removals may explain an "empty" response in a way that this algorithm does not try.
pub(super) fn decide(
    ops: &[Timed],
    is_queue: bool,
    budget: &Budget,
) -> Result<Option<Shortcut>, LimitExceeded> {
    budget.spend(ops.len() * BYTES_PER_OP)?;
    let Some(mut calls) = Calls::new(ops, budget)? else {
        return Ok(None);
    };
    let is_sure = !calls.frees_capacity() || !is_queue && calls.may_remove.is_empty();
    match calls.linearize(is_queue, budget) {
        Ok(order) => Ok(Some(Shortcut::Linearizable(order))),
        Err(Stop::Refuted(_)) if !is_sure => {
            // A violation that remains without the "empty" responses is certain.
            calls.empties.clear();
            match calls.linearize(is_queue, budget) {
                Err(Stop::Refuted(evidence)) => Ok(Some(Shortcut::NotLinearizable(evidence))),
                Err(Stop::LimitExceeded(exceeded)) => Err(exceeded),
                Ok(_) => Ok(None),
            }
        }
        Err(Stop::Refuted(evidence)) => Ok(Some(Shortcut::NotLinearizable(evidence))),
        Err(Stop::LimitExceeded(exceeded)) => Err(exceeded),
    }
}

/// The calls, grouped by type.
pub(super) struct Calls {
    inserts: FxHashMap<u32, Span>,
    /// The first removal of each value that took effect, and the first that may have.
    removes: FxHashMap<u32, Span>,
    pub(super) may_remove: FxHashMap<u32, Span>,
    /// Removals of unknown values.
    pub(super) unknown: Vec<Span>,
    pub(super) empties: Vec<Span>,
    /// A removal of a value that was removed before.
    torn: Option<u32>,
}

impl Calls {
    pub(super) fn new(ops: &[Timed], budget: &Budget) -> Result<Option<Self>, LimitExceeded> {
        let mut calls = Self {
            inserts: FxHashMap::default(),
            removes: FxHashMap::default(),
            may_remove: FxHashMap::default(),
            unknown: Vec::new(),
            empties: Vec::new(),
            torn: None,
        };
        for (op, timed) in (0..).zip(ops) {
            budget.spend(0)?;
            let Timed { action, start, end } = *timed;
            let span = Span { op, start, end };
            match action {
                Action::Insert(value) => {
                    if calls.inserts.insert(value, span).is_some() {
                        return Ok(None);
                    }
                }
                Action::Remove(value) if end == NEVER => {
                    let known = calls.may_remove.entry(value).or_insert(span);
                    if start < known.start {
                        *known = span;
                    }
                }
                Action::Remove(value) => {
                    if calls.removes.insert(value, span).is_some() {
                        calls.torn = Some(op);
                    }
                }
                Action::RemoveSome if end == NEVER => calls.unknown.push(span),
                Action::RemoveSome => return Ok(None),
                Action::Empty if end == NEVER => {}
                Action::Empty => calls.empties.push(span),
            }
        }
        Ok(Some(calls))
    }

    /// Whether a removal of an unknown value may explain an "empty" response.
    fn frees_capacity(&self) -> bool {
        !self.empties.is_empty() && !self.unknown.is_empty()
    }

    fn linearize(&self, is_queue: bool, budget: &Budget) -> Result<Vec<u32>, Stop> {
        let mut lifetimes = self.lifetimes(is_queue, budget)?;
        for lifetime in &mut lifetimes {
            budget.spend(0)?;
            lifetime.insert.end = lifetime.insert.end.min(lifetime.remove.end);
            lifetime.remove.start = lifetime.remove.start.max(lifetime.insert.start);
            if lifetime.insert.start > lifetime.insert.end {
                return Err(Stop::Refuted(vec![lifetime.insert.op]));
            }
        }
        let times = empty_times(&lifetimes, &self.empties, budget)?;
        let stages: Vec<u64> = times.iter().map(|(time, _)| *time).collect();
        let stage = |lifetime: &Lifetime| stages.partition_point(|time| *time <= lifetime.insert.end);
        if is_queue {
            let order = order(&lifetimes, stage, budget)?;
            lifetimes = order.into_iter().map(|at| lifetimes[at as usize]).collect();
        }
        // Do not check the clock directly, because a few operations are still placed after the deadline, for the
        // explanation.
        budget.spend_steps(lifetimes.len(), 0)?;
        Ok(linearization(&lifetimes, &times, stage, is_queue))
    }

    /// Every value that was certainly inserted, with its removal if that is certain too.
    pub(super) fn certain_lifetimes(&self, budget: &Budget) -> Result<(Vec<u32>, Vec<Lifetime>), Stop> {
        let mut unwritten = (self.removes.iter())
            .filter(|(value, _)| !self.inserts.contains_key(*value))
            .map(|(_, span)| span.op);
        if let Some(op) = self.torn.or(unwritten.next()) {
            return Err(Stop::Refuted(vec![op]));
        }
        let mut lifetimes = Vec::new();
        for (value, insert) in &self.inserts {
            budget.spend(0)?;
            let remove = self.removes.get(value).copied();
            if remove.is_none() && insert.end == NEVER {
                continue;
            }
            let never = Span {
                op: u32::MAX,
                start: NEVER,
                end: NEVER,
            };
            let lifetime = Lifetime {
                insert: *insert,
                remove: remove.unwrap_or(never),
            };
            lifetimes.push((*value, lifetime));
        }
        // Sort them, so that the result does not depend on hash order.
        lifetimes.sort_by_ints(|(_, lifetime)| lifetime.insert.op);
        Ok(lifetimes.into_iter().unzip())
    }

    /// Every inserted value, with its removal if that is required, or possible and harmless.
    fn lifetimes(&self, is_queue: bool, budget: &Budget) -> Result<Vec<Lifetime>, Stop> {
        let (values, mut lifetimes) = self.certain_lifetimes(budget)?;
        let own = |at: usize| self.may_remove.get(&values[at]).copied();
        if is_queue && self.empties.is_empty() {
            remove_in_time(&mut lifetimes, own, &self.unknown, budget)?;
        } else {
            remove_freely(&mut lifetimes, own, is_queue);
            if self.frees_capacity() {
                remove_in_order(&mut lifetimes, &self.unknown);
            }
        }
        Ok(lifetimes)
    }
}

fn may(span: Span) -> Span {
    Span { end: LAST, ..span }
}

/// Removes each value that must be gone before a later one is dequeued, by its own removal or an unknown one. The
/// history is refuted if there are too few in time. Other values are not removed.
fn remove_in_time(
    lifetimes: &mut [Lifetime],
    own: impl Fn(usize) -> Option<Span>,
    unknown: &[Span],
    budget: &Budget,
) -> Result<(), Stop> {
    let mut removed: Vec<(u64, u64, u32)> = (lifetimes.iter())
        .filter(|lifetime| lifetime.is_removed())
        .map(|lifetime| (lifetime.insert.start, lifetime.remove.end, lifetime.insert.op))
        .collect();
    removed.sort();
    // The least end of a removal, from each on, and whose it is.
    for at in (1..removed.len()).rev() {
        let (_, end, op) = removed[at];
        if end < removed[at - 1].1 {
            (removed[at - 1].1, removed[at - 1].2) = (end, op);
        }
    }
    let mut owed: Vec<(u64, usize, u32)> = Vec::new();
    for (at, lifetime) in lifetimes.iter_mut().enumerate() {
        budget.spend(0)?;
        if lifetime.is_removed() {
            continue;
        }
        let behind = removed.partition_point(|(start, ..)| *start <= lifetime.insert.end);
        let Some((_, deadline, of)) = removed.get(behind) else {
            continue;
        };
        match own(at) {
            Some(span) if span.start <= *deadline => lifetime.remove = may(span),
            _ => owed.push((*deadline, at, *of)),
        }
    }
    owed.sort();
    let mut unknown = unknown.to_vec();
    unknown.sort_by_ints(|span| (span.start, span.op));
    let mut unknown = unknown.into_iter();
    for (place, (deadline, at, _)) in owed.iter().enumerate() {
        match unknown.next().filter(|span| span.start <= *deadline) {
            Some(span) => lifetimes[*at].remove = may(span),
            // So many values must be gone by then, and too few removals had begun.
            None => {
                let both = owed[..=place].iter();
                let evidence = both.flat_map(|(_, at, of)| [lifetimes[*at].insert.op, *of]);
                return Err(Stop::Refuted(evidence.collect()));
            }
        }
    }
    Ok(())
}

/// Removes each value that may have been removed, unless an earlier one stays in the queue forever.
fn remove_freely(lifetimes: &mut [Lifetime], own: impl Fn(usize) -> Option<Span>, is_queue: bool) {
    let stuck =
        (lifetimes.iter().enumerate()).filter(|(at, lifetime)| !lifetime.is_removed() && own(*at).is_none());
    let stuck = stuck
        .map(|(_, lifetime)| lifetime.insert.end)
        .min()
        .unwrap_or(NEVER);
    for (at, lifetime) in lifetimes.iter_mut().enumerate() {
        let is_free = !is_queue || lifetime.insert.start <= stuck;
        if let Some(span) = own(at).filter(|_| is_free && !lifetime.is_removed()) {
            lifetime.remove = may(span);
        }
    }
}

/// Assigns the remaining values to the unknown removals, both in time order.
fn remove_in_order(lifetimes: &mut [Lifetime], unknown: &[Span]) {
    let mut left: Vec<&mut Lifetime> = lifetimes
        .iter_mut()
        .filter(|lifetime| !lifetime.is_removed())
        .collect();
    left.sort_by_ints(|lifetime| (lifetime.insert.end, lifetime.insert.op));
    let mut unknown = unknown.to_vec();
    unknown.sort_by_ints(|span| (span.start, span.op));
    for (lifetime, span) in left.into_iter().zip(unknown) {
        lifetime.remove = may(span);
    }
}

/// The earliest possible time of each "empty" response, sorted. The history is refuted if one has none.
pub(super) fn empty_times(
    lifetimes: &[Lifetime],
    empties: &[Span],
    budget: &Budget,
) -> Result<Vec<(u64, u32)>, Stop> {
    // The open intervals in which some value is certainly present.
    let mut within: Vec<(u64, u64)> = (lifetimes.iter())
        .map(|lifetime| (lifetime.insert.end, lifetime.remove.start))
        .filter(|(from, to)| from < to)
        .collect();
    within.sort_unstable();
    let mut joined: Vec<(u64, u64)> = Vec::new();
    for (from, to) in within {
        match joined.last_mut() {
            Some(last) if from < last.1 => last.1 = last.1.max(to),
            _ => joined.push((from, to)),
        }
    }
    let mut times = Vec::with_capacity(empties.len());
    for empty in empties {
        budget.spend(0)?;
        let before = joined.partition_point(|(from, _)| *from < empty.start);
        let around = before.checked_sub(1).map_or(0, |at| joined[at].1);
        let time = empty.start.max(around);
        if time > empty.end {
            return Err(Stop::Refuted(never_empty(lifetimes, *empty)));
        }
        times.push((time, empty.op));
    }
    times.sort_unstable();
    Ok(times)
}

/// Why an "empty" response is impossible: a few values, one of which is present at every point of the call.
fn never_empty(lifetimes: &[Lifetime], empty: Span) -> Vec<u32> {
    let mut by_insert: Vec<&Lifetime> = lifetimes.iter().collect();
    by_insert.sort_by_ints(|lifetime| (lifetime.insert.end, lifetime.insert.op));
    let mut by_insert = by_insert.into_iter().peekable();
    let (mut evidence, mut covered, mut last) = (vec![empty.op], empty.start, None);
    while covered <= empty.end {
        while let Some(lifetime) = by_insert.next_if(|lifetime| lifetime.insert.end < covered) {
            if last.is_none_or(|last: &Lifetime| last.remove.start < lifetime.remove.start) {
                last = Some(lifetime);
            }
        }
        let Some(lifetime) = last.filter(|lifetime| lifetime.remove.start > covered) else {
            break;
        };
        evidence.push(lifetime.insert.op);
        covered = lifetime.remove.start;
    }
    // A value that is never removed may be what blocks another.
    let stuck = lifetimes.iter().filter(|lifetime| !lifetime.is_removed());
    evidence.extend(
        stuck
            .min_by_key(|lifetime| lifetime.insert.end)
            .map(|lifetime| lifetime.insert.op),
    );
    evidence
}

/// The positions of the values, in an order that respects all insertions and removals, and then the stages. If there is
/// none, two values must each precede the other; see [the module documentation](self).
fn order(
    lifetimes: &[Lifetime],
    stage: impl Fn(&Lifetime) -> usize,
    budget: &Budget,
) -> Result<Vec<u32>, Stop> {
    let mut inserts = Gate::new(lifetimes, |lifetime| lifetime.insert);
    let mut removes = Gate::new(lifetimes, |lifetime| lifetime.remove);
    let mut open = vec![0_u8; lifetimes.len()];
    let mut ready = std::collections::BinaryHeap::new();
    let mut done = vec![false; lifetimes.len()];
    let mut order = Vec::with_capacity(lifetimes.len());
    while order.len() < lifetimes.len() {
        budget.spend(0)?;
        for gate in [&mut inserts, &mut removes] {
            gate.advance(&done, |at| {
                open[at as usize] += 1;
                if open[at as usize] == 2 {
                    let lifetime = &lifetimes[at as usize];
                    ready.push(std::cmp::Reverse((stage(lifetime), lifetime.insert.start, at)));
                }
            });
        }
        let Some(std::cmp::Reverse((.., at))) = ready.pop() else {
            // Of those left, the one that is inserted first and the one that is removed first.
            let first = [inserts.first(), removes.first()];
            let first = first
                .into_iter()
                .flatten()
                .map(|at| lifetimes[at as usize].insert.op);
            return Err(Stop::Refuted(first.collect()));
        };
        done[at as usize] = true;
        order.push(at);
    }
    Ok(order)
}

/// Releases the values that no remaining value precedes, by either insertions or removals.
struct Gate {
    by_start: Vec<(u64, u32)>,
    by_end: Vec<(u64, u32)>,
    let_through: usize,
    left: usize,
}

impl Gate {
    fn new(lifetimes: &[Lifetime], span: impl Fn(&Lifetime) -> Span) -> Self {
        let mut by_start: Vec<(u64, u32)> = (0..).zip(lifetimes).map(|(at, s)| (span(s).start, at)).collect();
        let mut by_end: Vec<(u64, u32)> = (0..).zip(lifetimes).map(|(at, s)| (span(s).end, at)).collect();
        by_start.sort_unstable();
        by_end.sort_unstable();
        Self {
            by_start,
            by_end,
            let_through: 0,
            left: 0,
        }
    }

    /// The remaining value whose operation ends first, as of the last [`advance`](Self::advance).
    fn first(&self) -> Option<u32> {
        self.by_end.get(self.left).map(|(_, at)| *at)
    }

    fn advance(&mut self, done: &[bool], mut through: impl FnMut(u32)) {
        while self
            .by_end
            .get(self.left)
            .is_some_and(|(_, at)| done[*at as usize])
        {
            self.left += 1;
        }
        let Some((first_end, _)) = self.by_end.get(self.left) else {
            return;
        };
        while let Some((_, at)) =
            (self.by_start.get(self.let_through)).filter(|(start, _)| start <= first_end)
        {
            through(*at);
            self.let_through += 1;
        }
    }
}

/// The operations, each at the earliest time that the order of values and the "empty" responses allow.
fn linearization(
    lifetimes: &[Lifetime],
    times: &[(u64, u32)],
    stage: impl Fn(&Lifetime) -> usize,
    is_queue: bool,
) -> Vec<u32> {
    /// Stage, moment, what comes first at one moment, place in the order, op.
    type Placed = (usize, u64, u8, usize, u32);
    let mut placed: Vec<Placed> = Vec::with_capacity(2 * lifetimes.len() + times.len());
    for (at, (time, op)) in times.iter().enumerate() {
        placed.push((at + 1, *time, 0, 0, *op));
    }
    let (mut inserted, mut removed) = (0, 0);
    for (at, lifetime) in lifetimes.iter().enumerate() {
        let stage = stage(lifetime);
        let opened = stage.checked_sub(1).map_or(0, |before| times[before].0);
        inserted = lifetime
            .insert
            .start
            .max(opened)
            .max(if is_queue { inserted } else { 0 });
        placed.push((stage, inserted, 1, at, lifetime.insert.op));
        if lifetime.is_removed() {
            removed = lifetime
                .remove
                .start
                .max(inserted)
                .max(if is_queue { removed } else { 0 });
            placed.push((stage, removed, 2, at, lifetime.remove.op));
        }
    }
    placed.sort();
    placed.into_iter().map(|(.., op)| op).collect()
}
