//! Looks for a linearization of a counter whose indeterminate additions have many different amounts.
//!
//! The general search would try their combinations one addition at a time. This one moves from read to read, and looks up the
//! additions that make up the difference. It keeps only the configurations that used the fewest, so it proves nothing if it fails.

use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Op;
use crate::budget::Budget;
use crate::model::TimedOp;
use crate::sort::SortByInts;

/// With fewer different amounts, the general search is as fast.
const AMOUNTS_MIN: usize = 3;
/// For each attempt, how many configurations are kept, and how many indeterminate additions may explain one read.
const ATTEMPTS: [(usize, usize); 3] = [(24, 1), (48, 2), (200, 3)];
/// More of them are tried only if no configuration would be left, up to this many.
const DEPTH_MAX: usize = 5;
/// The additions of an outage can take effect together. They are looked up among the commonest amount and this many latest ones.
const RECENT_AMOUNTS: usize = 6;
/// The subsets of this many concurrent additions are tried.
const SUBSET_ADDS_MAX: usize = 8;
/// An attempt ends after this many lookups for each op and unit of width.
const STEPS_PER_OP: usize = 1000;

#[derive(Clone)]
struct Configuration {
    count: i64,
    /// The slots of the ops in progress that it has not linearized.
    pending: u64,
    /// How many indeterminate additions it used, in total and of each amount.
    cost: u32,
    used: Rc<Vec<u32>>,
    /// Its last op, as a position in [`Beam::paths`].
    path: usize,
}

/// A way to get from a configuration to a read.
struct Step {
    from: usize,
    adds: u64,
    amounts: Vec<usize>,
    count: i64,
    pending: u64,
    cost: u32,
}

struct Beam<'a> {
    ops: &'a [TimedOp<Op>],
    width: usize,
    depth: usize,
    steps_left: usize,
    /// The op in each slot.
    slots: [u32; 64],
    /// Each amount with the indeterminate additions of it that have begun, and its position there.
    optional: Vec<(i64, Vec<u32>)>,
    amounts: FxHashMap<i64, usize>,
    /// Ops, each with the position of the one before it. The first entry is the empty order.
    paths: Vec<(u32, usize)>,
}

/// A linearization, if one is found within the budget.
pub(super) fn find(initial: i64, ops: &[TimedOp<Op>], budget: &Budget) -> Option<Vec<u32>> {
    let (mut amounts, mut events) = (FxHashSet::default(), Vec::new());
    for (at, op) in (0_u32..).zip(ops) {
        match (op.op, op.end_ns) {
            (_, Some(end)) => events.push((end, true, at)),
            (Op::Add(amount), None) => _ = amounts.insert(amount),
            (Op::Read(_), None) => continue,
        }
        events.push((op.start_ns, false, at));
    }
    if amounts.len() < AMOUNTS_MIN {
        return None;
    }
    events.sort_by_ints(|event| *event);
    ATTEMPTS.into_iter().find_map(|(width, depth)| {
        let mut beam = Beam {
            ops,
            width,
            depth,
            steps_left: (STEPS_PER_OP * width).saturating_mul(ops.len()),
            slots: [0; 64],
            optional: Vec::new(),
            amounts: FxHashMap::default(),
            paths: vec![(0, 0)],
        };
        let first = Configuration {
            count: initial,
            pending: 0,
            cost: 0,
            used: Rc::new(vec![0; amounts.len()]),
            path: 0,
        };
        beam.walk(first, &events, budget)
    })
}

fn bits(mut mask: u64) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let slot = (mask != 0).then(|| mask.trailing_zeros() as usize);
        mask &= mask.wrapping_sub(1);
        slot
    })
}

impl Beam<'_> {
    fn op(&self, slot: usize) -> Op {
        self.ops[self.slots[slot] as usize].op
    }

    fn walk(
        &mut self,
        first: Configuration,
        events: &[(u64, bool, u32)],
        budget: &Budget,
    ) -> Option<Vec<u32>> {
        let (mut all, mut busy) = (vec![first], 0_u64);
        for &(_, returns, at) in events {
            let op = &self.ops[at as usize];
            if let (Op::Add(amount), None) = (op.op, op.end_ns) {
                let place = *self.amounts.entry(amount).or_insert(self.optional.len());
                self.optional.resize(self.amounts.len(), (amount, Vec::new()));
                self.optional[place].1.push(at);
            } else if returns {
                let slot = bits(busy).find(|slot| self.slots[*slot] == at)?;
                all = (self.depth..=DEPTH_MAX)
                    .map_while(|depth| self.complete(&all, slot, depth))
                    .find(|all| !all.is_empty())?;
                busy &= !(1 << slot);
                budget
                    .check_deadline()
                    .and_then(|()| budget.spend(size_of_val(&self.paths[..])))
                    .ok()?;
            } else {
                let slot = bits(!busy).next()?;
                (self.slots[slot], busy) = (at, busy | 1 << slot);
                for configuration in &mut all {
                    configuration.pending |= 1 << slot;
                    if op.op == Op::Read(configuration.count) {
                        self.take(configuration, 1 << slot);
                    }
                }
            }
        }
        let path = std::iter::successors(Some(all[0].path), |at| Some(self.paths[*at].1));
        let mut order: Vec<u32> = path
            .take_while(|at| *at != 0)
            .map(|at| self.paths[at].0)
            .collect();
        order.reverse();
        Some(order)
    }

    /// Linearizes the ops in these slots.
    fn take(&mut self, configuration: &mut Configuration, slots: u64) {
        for slot in bits(slots) {
            if let Op::Add(amount) = self.op(slot) {
                configuration.count = configuration.count.wrapping_add(amount);
            }
            self.paths.push((self.slots[slot], configuration.path));
            configuration.path = self.paths.len() - 1;
        }
        configuration.pending &= !slots;
    }

    /// The configurations in which the op in `slot` is linearized, with up to `depth` indeterminate additions before each read.
    fn complete(&mut self, all: &[Configuration], slot: usize, depth: usize) -> Option<Vec<Configuration>> {
        let (mut open, mut done) = (all.to_vec(), Vec::new());
        while !open.is_empty() {
            done.extend(open.extract_if(.., |it| it.pending >> slot & 1 == 0));
            let mut steps = Vec::new();
            for (from, configuration) in open.iter().enumerate() {
                self.steps_from(from, configuration, (slot, depth), &mut steps)?;
                if matches!(self.op(slot), Op::Add(_)) {
                    let mut after = configuration.clone();
                    self.take(&mut after, 1 << slot);
                    done.push(after);
                }
            }
            let best = self.best(
                &steps
                    .iter()
                    .map(|step| (step.cost, step.count, step.pending))
                    .collect::<Vec<_>>(),
            );
            open = best
                .into_iter()
                .map(|at| self.apply(&open[steps[at].from], &steps[at]))
                .collect();
        }
        let best = self.best(
            &done
                .iter()
                .map(|it| (it.cost, it.count, it.pending))
                .collect::<Vec<_>>(),
        );
        Some(best.into_iter().map(|at| done[at].clone()).collect())
    }

    /// The positions of the cheapest candidates that differ in their count or their pending ops.
    fn best(&self, candidates: &[(u32, i64, u64)]) -> Vec<usize> {
        let mut order: Vec<usize> = (0..candidates.len()).collect();
        order.sort_by_ints(|at| (candidates[*at].0, candidates[*at].2.count_ones()));
        let mut seen = FxHashSet::default();
        order
            .into_iter()
            .filter(|at| seen.insert((candidates[*at].1 as u64, candidates[*at].2)))
            .take(self.width)
            .collect()
    }

    /// Adds the ways to reach each pending read without the addition in `slot`, which can as well come last.
    fn steps_from(
        &mut self,
        from: usize,
        start: &Configuration,
        (slot, depth): (usize, usize),
        steps: &mut Vec<Step>,
    ) -> Option<()> {
        let mut subsets = vec![(0_u64, start.count)];
        for other in bits(start.pending & !(1 << slot)) {
            if let (Op::Add(amount), true) = (self.op(other), subsets.len() < 1 << SUBSET_ADDS_MAX) {
                for at in 0..subsets.len() {
                    subsets.push((subsets[at].0 | 1 << other, subsets[at].1.wrapping_add(amount)));
                }
            }
        }
        for read in bits(start.pending) {
            let Op::Read(count) = self.op(read) else { continue };
            let reads: u64 = bits(start.pending)
                .filter(|other| self.op(*other) == Op::Read(count))
                .map(|other| 1 << other)
                .sum();
            for (adds, sum) in &subsets {
                let mut amounts = Vec::new();
                if (0..=depth)
                    .any(|depth| self.decompose(count.wrapping_sub(*sum), depth, &start.used, &mut amounts))
                    || depth > 1 && self.decompose_outage(count.wrapping_sub(*sum), &start.used, &mut amounts)
                {
                    let (pending, cost) = (start.pending & !adds & !reads, start.cost + amounts.len() as u32);
                    steps.push(Step {
                        from,
                        adds: *adds,
                        amounts,
                        count,
                        pending,
                        cost,
                    });
                }
            }
        }
        (self.steps_left > 0).then_some(())
    }

    /// Whether `depth` more unused indeterminate additions sum to `difference`. If so, they are added to `chosen`.
    fn decompose(&mut self, difference: i64, depth: usize, used: &[u32], chosen: &mut Vec<usize>) -> bool {
        self.steps_left = self.steps_left.saturating_sub(1);
        let places = match depth {
            0 => return difference == 0,
            1 => self
                .amounts
                .get(&difference)
                .map_or(0..0, |place| *place..place + 1),
            _ => chosen.last().copied().unwrap_or(0)..self.optional.len(),
        };
        for place in places {
            let (amount, begun) = &self.optional[place];
            if self.steps_left > 0
                && used[place] as usize + chosen.iter().filter(|other| **other == place).count() < begun.len()
            {
                chosen.push(place);
                if self.decompose(difference.wrapping_sub(*amount), depth - 1, used, chosen) {
                    return true;
                }
                chosen.pop();
            }
        }
        false
    }

    /// The same for any number of additions with the amounts of a recent outage.
    fn decompose_outage(&mut self, difference: i64, used: &[u32], chosen: &mut Vec<usize>) -> bool {
        let all = 0..self.optional.len();
        let commonest = all.clone().max_by_key(|place| self.optional[*place].1.len());
        let recent = all
            .rev()
            .filter(|place| Some(*place) != commonest)
            .take(RECENT_AMOUNTS);
        let mut places = Vec::from_iter(recent.chain(commonest));
        places.retain(|place| self.optional[*place].0 > 0);
        difference > 0 && self.decompose_among(difference, &places, used, chosen)
    }

    fn decompose_among(
        &mut self,
        difference: i64,
        places: &[usize],
        used: &[u32],
        chosen: &mut Vec<usize>,
    ) -> bool {
        self.steps_left = self.steps_left.saturating_sub(1);
        let Some((place, others)) = places.split_first().filter(|_| self.steps_left > 0) else {
            return false;
        };
        let (amount, begun) = &self.optional[*place];
        let (amount, most) = (
            *amount,
            (difference / amount).min(begun.len() as i64 - i64::from(used[*place])),
        );
        let times = match others {
            [] => Some(most).filter(|most| most * amount == difference),
            _ => (0..=most)
                .find(|times| self.decompose_among(difference - times * amount, others, used, chosen)),
        };
        times
            .map(|times| chosen.extend(std::iter::repeat_n(*place, times as usize)))
            .is_some()
    }

    fn apply(&mut self, start: &Configuration, step: &Step) -> Configuration {
        let mut after = start.clone();
        for place in &step.amounts {
            let used = &mut Rc::make_mut(&mut after.used)[*place];
            self.paths
                .push((self.optional[*place].1[*used as usize], after.path));
            (*used, after.path) = (*used + 1, self.paths.len() - 1);
        }
        self.take(&mut after, step.adds);
        self.take(&mut after, start.pending & !step.pending & !step.adds);
        Configuration {
            count: step.count,
            cost: step.cost,
            ..after
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Counter, Op};
    use super::find;
    use crate::budget::Budget;
    use crate::model::{TimedOp, validate};
    use crate::testing::generate::Choices;

    /// A linearizable history of about ten concurrent clients, in which a fifth of the ops time out.
    fn history(choices: &mut Choices, least: i64) -> Vec<TimedOp<Op>> {
        let mut count = 0;
        let op = |time: u64| {
            let (times_out, amount) = (choices.percent(20), least + choices.below(40) as i64);
            let op = if choices.percent(50) {
                Op::Add(amount)
            } else {
                Op::Read(count)
            };
            if op == Op::Add(amount) && (!times_out || choices.percent(50)) {
                count += amount;
            }
            let (start_ns, end_ns) = (time - choices.below(10), time + choices.below(10));
            TimedOp {
                op,
                start_ns,
                end_ns: (!times_out).then_some(end_ns),
            }
        };
        (10..410).map(op).collect()
    }

    #[test]
    fn most_valid_histories_are_linearized_and_no_order_is_wrong() {
        let (model, budget) = (
            Counter {
                initial: 0,
                grows: false,
            },
            Budget::new(None, usize::MAX),
        );
        let mut found = 0;
        for seed in 0..12 {
            let mut choices = Choices::new(seed);
            let mut ops = history(&mut choices, [-20, 1][seed as usize % 2]);
            for is_changed in [false, true] {
                if is_changed {
                    ops[choices.below(100) as usize].op = Op::Read(7);
                }
                if let Some(order) = find(0, &ops, &budget) {
                    assert_eq!(validate(&model, &ops, &order), Ok(()), "seed {seed}");
                    found += u32::from(!is_changed);
                }
            }
        }
        assert!(found >= 11, "{found}");
    }
}
