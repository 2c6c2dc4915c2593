//! Stacks of unique values, decided without a search.
//!
//! The algorithm follows Abdulla et al., "Efficient linearizability monitoring" (PLDI 2025), and Lee and Mathur, "Efficient
//! decrease-and-conquer linearizability monitoring" (OOPSLA 2025). A value is certainly present from the end of its push to the
//! start of its pop. If those overlap, the two can be adjacent, and constrain nothing else. The intervals of the other values
//! join into *periods* in which the stack is never empty. Some value must be at the bottom throughout a period, so its push begins
//! before the period and its pop ends after it. Any such value will do, and the rest is checked without it.
//!
//! A pop with an unknown result can take any value. Such pops are given to the values that must be gone first. If that
//! fails, only a history that is invalid with arbitrarily many of them is refuted.

use super::Shortcut;
use super::collection::{BYTES_PER_OP, Calls, Lifetime, Span, Stop, Timed, empty_times};
use crate::budget::{Budget, LimitExceeded};
use crate::lower::NEVER;
use crate::sort::SortByInts;

/// Decides whether `ops` are linearizable as a stack. `None` if a value may be pushed twice, or if unknown pops may explain
/// the history in a way that this algorithm does not try.
pub(super) fn decide(ops: &[Timed], budget: &Budget) -> Result<Option<Shortcut>, LimitExceeded> {
    budget.spend(ops.len() * BYTES_PER_OP)?;
    let Some(calls) = Calls::new(ops, budget)? else {
        return Ok(None);
    };
    match linearize(&calls, budget) {
        Ok(order) => Ok(order.map(Shortcut::Linearizable)),
        Err(Stop::Refuted(evidence)) => Ok(Some(Shortcut::NotLinearizable(evidence))),
        Err(Stop::LimitExceeded(exceeded)) => Err(exceeded),
    }
}

fn linearize(calls: &Calls, budget: &Budget) -> Result<Option<Vec<u32>>, Stop> {
    let (values, mut lifetimes) = calls.certain_lifetimes(budget)?;
    let left = Vec::from_iter((0..lifetimes.len()).filter(|at| !lifetimes[*at].is_removed()));
    for at in &left {
        lifetimes[*at].remove = calls
            .may_remove
            .get(&values[*at])
            .copied()
            .unwrap_or(lifetimes[*at].remove);
    }
    let mut unknown = calls.unknown.clone();
    unknown.sort_by_ints(|pop| (pop.start, pop.op));
    let Some(first) = unknown.first() else {
        return Ok(Some(Nesting::of(&lifetimes, &calls.empties, budget)?.order()));
    };
    let mut relaxed = lifetimes.clone();
    for at in &left {
        relaxed[*at].remove.start = relaxed[*at].remove.start.min(first.start);
    }
    Nesting::of(&relaxed, &calls.empties, budget)?;
    let popped = Vec::from_iter(lifetimes.iter().filter(|it| it.remove.end != NEVER).copied());
    let mut deadlines = Nesting::of(&popped, &calls.empties, budget)?.deadlines(&lifetimes, left);
    deadlines.retain(|(deadline, at)| lifetimes[*at].remove.start > *deadline);
    for ((_, at), pop) in deadlines.into_iter().zip(unknown) {
        if pop.start < lifetimes[at].remove.start {
            lifetimes[at].remove = pop;
        }
    }
    match Nesting::of(&lifetimes, &calls.empties, budget) {
        Err(Stop::Refuted(_)) => Ok(None),
        nesting => Ok(Some(nesting?.order())),
    }
}

/// A value with the times of its push and its pop.
#[derive(Clone, Copy)]
struct Placed {
    lifetime: Lifetime,
    from: u64,
    to: u64,
}

/// A linearization.
struct Nesting {
    /// The values that stay for some time, in the order of their pushes.
    nested: Vec<Placed>,
    /// Those that are popped at once.
    instant: Vec<Placed>,
    /// The time of each "empty" response, in order.
    empties: Vec<(u64, u32)>,
}

impl Nesting {
    fn of(lifetimes: &[Lifetime], empties: &[Span], budget: &Budget) -> Result<Self, Stop> {
        let (mut lasting, overlapping): (Vec<Lifetime>, Vec<Lifetime>) =
            lifetimes.iter().partition(|it| it.insert.end < it.remove.start);
        let instant = |lifetime: Lifetime| match lifetime.insert.start.max(lifetime.remove.start) {
            time if time <= lifetime.remove.end => Ok(Placed {
                lifetime,
                from: time,
                to: time,
            }),
            _ => Err(Stop::Refuted(vec![lifetime.insert.op])),
        };
        lasting.sort_by_ints(|it| (it.insert.end, it.insert.op));
        Ok(Self {
            instant: overlapping.into_iter().map(instant).collect::<Result<_, _>>()?,
            empties: empty_times(&lasting, empties, budget)?,
            nested: nest(&lasting, budget)?,
        })
    }

    /// The time by which each of the `other` values must be gone if it is added, earliest first. One that can stay is omitted.
    fn deadlines(&self, lifetimes: &[Lifetime], mut other: Vec<usize>) -> Vec<(u64, usize)> {
        other.sort_by_ints(|at| lifetimes[*at].insert.start);
        let (mut nested, mut pops) = (self.nested.iter().peekable(), Vec::<u64>::new());
        let deadline = |at: usize| {
            let push = lifetimes[at].insert;
            while let Some(below) = nested.next_if(|it| it.from < push.start) {
                pops.truncate(pops.partition_point(|pop| *pop > below.from));
                pops.push(below.to);
            }
            let below = pops[..pops.partition_point(|pop| *pop > push.end)].last();
            let empty = self
                .empties
                .get(self.empties.partition_point(|(time, _)| *time <= push.end));
            Some((*below.or(empty.map(|(time, _)| time))?, at))
        };
        let mut deadlines = Vec::from_iter(other.into_iter().filter_map(deadline));
        deadlines.sort_unstable();
        deadlines
    }

    fn order(&self) -> Vec<u32> {
        // At one time, the pops come first, then what leaves the stack as it is, and then the pushes.
        let pops = self.nested.iter().rev().filter(|it| it.to != NEVER);
        let mut events = Vec::from_iter(pops.map(|it| (it.to, it.lifetime.remove.op)));
        events.extend(&self.empties);
        for Placed { lifetime, from, .. } in &self.instant {
            events.extend([(*from, lifetime.insert.op), (*from, lifetime.remove.op)]);
        }
        events.extend(self.nested.iter().map(|it| (it.from, it.lifetime.insert.op)));
        events.sort_by_key(|(time, _)| *time);
        events.into_iter().map(|(_, op)| op).collect()
    }
}

/// Repeatedly takes a value that can be at the bottom during the first period. `lifetimes` are sorted by the ends of their
/// pushes.
fn nest(lifetimes: &[Lifetime], budget: &Budget) -> Result<Vec<Placed>, Stop> {
    let mut by_start = Vec::from_iter(0..lifetimes.len());
    by_start.sort_by_ints(|at| lifetimes[*at].insert.start);
    let mut by_start = by_start.into_iter().peekable();
    let mut pops = PrefixMaxima::new(lifetimes.iter().map(|it| it.remove.start));
    // The remaining values whose push begins before the period, and values whose intervals cover it.
    let (mut pushing, mut cover) = (Vec::new(), Vec::new());
    let mut placed = Vec::with_capacity(lifetimes.len());
    for first in 0..lifetimes.len() {
        while pops.contains(first) {
            let (from, mut to) = (lifetimes[first].insert.end, lifetimes[first].remove.start);
            cover.splice(.., [first]);
            while let (later, at) = pops.before(lifetimes.partition_point(|it| it.insert.end < to))
                && later > to
            {
                to = later;
                cover.push(at);
            }
            pushing.extend(std::iter::from_fn(|| {
                by_start.next_if(|at| lifetimes[*at].insert.start <= from)
            }));
            budget.spend_steps(cover.len() + pushing.len() / 8, 0)?;
            let is_bottom = |at: &usize| lifetimes[*at].insert.end < to && lifetimes[*at].remove.end >= to;
            let Some(bottom) = pushing
                .iter()
                .position(is_bottom)
                .map(|at| pushing.swap_remove(at))
            else {
                return Err(Stop::Refuted(
                    cover.iter().map(|at| lifetimes[*at].insert.op).collect(),
                ));
            };
            pops.remove(bottom);
            placed.push(Placed {
                lifetime: lifetimes[bottom],
                from,
                to,
            });
        }
    }
    Ok(placed)
}

/// A segment tree of positive times with their positions, from which times can be removed.
struct PrefixMaxima(Vec<(u64, usize)>);

impl PrefixMaxima {
    fn new(times: impl ExactSizeIterator<Item = u64>) -> Self {
        let count = times.len();
        let mut tree = vec![(0, 0); count];
        tree.extend(times.zip(0..));
        for node in (1..count).rev() {
            tree[node] = tree[2 * node].max(tree[2 * node + 1]);
        }
        Self(tree)
    }

    fn contains(&self, at: usize) -> bool {
        self.0[self.0.len() / 2 + at].0 > 0
    }

    fn remove(&mut self, at: usize) {
        let mut node = self.0.len() / 2 + at;
        self.0[node] = (0, 0);
        while node > 1 {
            node /= 2;
            self.0[node] = self.0[2 * node].max(self.0[2 * node + 1]);
        }
    }

    /// The greatest of the first `count`.
    fn before(&self, count: usize) -> (u64, usize) {
        let (mut low, mut high, mut greatest) = (self.0.len() / 2, self.0.len() / 2 + count, (0, 0));
        while low < high {
            greatest = greatest.max(self.0[low]).max(self.0[high - 1]);
            (low, high) = (low.div_ceil(2), high / 2);
        }
        greatest
    }
}
