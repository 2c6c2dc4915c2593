//! Looks for a linearization of a counter with many concurrent or indeterminate additions.
//!
//! The general search would try their combinations one addition at a time. This one moves from read to read, and looks up the
//! additions that make up the difference. It keeps only the most promising configurations, so it proves nothing if it fails.
//! When none is left, it repeats the last events with a wider beam.

use std::collections::VecDeque;
use std::rc::Rc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Op;
use super::outlook::{Outlook, UNREACHABLE};
use crate::budget::Budget;
use crate::model::TimedOp;
use crate::sort::SortByInts;

/// For each attempt: how many configurations are kept, how many indeterminate additions may explain one read, and how many
/// sets of concurrent additions are tried for each sum.
const ATTEMPTS: [(usize, usize, usize); 9] = [
    (3, 1, 1),
    (6, 1, 1),
    (12, 1, 1),
    (16, 1, 2),
    (32, 1, 2),
    (64, 2, 2),
    (128, 2, 3),
    (256, 2, 4),
    (512, 3, 8),
];
/// The number of events in a segment. A failed attempt is repeated from an earlier segment.
const SEGMENT: usize = 64;
/// The number of latest segments from which that is possible.
const CHECKPOINTS_MAX: usize = 256;
/// More indeterminate additions are tried only if no configuration would be left, up to this many.
const DEPTH_MAX: usize = 5;
/// The additions of an outage can take effect together. They are looked up among the commonest amount and this many latest ones.
const RECENT_AMOUNTS: usize = 6;
/// The number of sets of concurrent additions that are tried, for each one that is kept for a sum.
const SUBSETS_MAX: usize = 128;
/// An attempt ends after this many lookups for each event and unit of width.
const STEPS_PER_EVENT: usize = 2000;

/// A set of the ops in progress.
type Slots = u128;
/// A time, whether it is a completion, and the op.
type Event = (u64, bool, u32);

#[derive(Clone)]
struct Configuration {
    count: i64,
    /// The slots of the ops in progress that it has not linearized.
    pending: Slots,
    /// How many indeterminate additions it used, in total and of each amount.
    cost: u32,
    used: Rc<Vec<u32>>,
    /// Its last op, as a position in [`Beam::paths`].
    path: usize,
}

/// A way to get from a configuration to a read.
struct Step {
    from: usize,
    adds: Slots,
    amounts: Vec<usize>,
    count: i64,
    pending: Slots,
    cost: u32,
}

/// The state of the search between two events.
#[derive(Clone)]
struct Checkpoint {
    all: Vec<Configuration>,
    /// The op in each slot, and the slots in use by all ops and by reads.
    slots: Vec<u32>,
    busy: Slots,
    reads: Slots,
}

impl Checkpoint {
    /// Its size, with its share of the counts that other checkpoints have too.
    fn bytes(&self) -> usize {
        let share = |it: &Configuration| size_of_val(&it.used[..]) / Rc::strong_count(&it.used);
        size_of_val(&self.all[..]) + size_of_val(&self.slots[..]) + self.all.iter().map(share).sum::<usize>()
    }
}

struct Beam<'a> {
    ops: &'a [TimedOp<Op>],
    width: usize,
    depth: usize,
    subsets_per_sum: usize,
    steps_left: usize,
    now: Checkpoint,
    now_ns: u64,
    outlook: Outlook<'a>,
    /// Each amount with its indeterminate additions, by the start of the first, and the position of each amount there.
    optional: Vec<(i64, Vec<u32>)>,
    amounts: FxHashMap<i64, usize>,
    /// Ops, each with the position of the one before it. The first entry is the empty order.
    paths: Vec<(u32, usize)>,
}

/// A linearization, if one is found within the budget.
pub(super) fn find(initial: i64, ops: &[TimedOp<Op>], budget: &Budget) -> Option<Vec<u32>> {
    let mut events = Vec::new();
    for (at, op) in (0_u32..).zip(ops) {
        events.extend(
            op.end_ns
                .into_iter()
                .flat_map(|end| [(op.start_ns, false, at), (end, true, at)]),
        );
    }
    events.sort_by_ints(|event| *event);
    let segments = Vec::from_iter(events.chunks(SEGMENT));
    let mut beam = Beam::new(initial, ops);
    let (mut checkpoints, mut next, mut attempt, mut failed_at) = (VecDeque::new(), 0, 0, 0);
    while let Some(segment) = segments.get(next) {
        if next > failed_at {
            attempt = 0;
        }
        if checkpoints.len() == CHECKPOINTS_MAX {
            checkpoints.pop_front();
        }
        checkpoints.push_back(beam.now.clone());
        next += 1;
        (beam.width, beam.depth, beam.subsets_per_sum) = ATTEMPTS[attempt];
        beam.steps_left = STEPS_PER_EVENT * SEGMENT * beam.width;
        let bytes = size_of_val(&beam.paths[..]) + checkpoints.iter().map(Checkpoint::bytes).sum::<usize>();
        budget.check_deadline().and_then(|()| budget.spend(bytes)).ok()?;
        if let Some((.., at)) = segment.iter().find(|event| beam.handle(**event).is_none()) {
            beam.outlook.prefer(*at);
            failed_at = failed_at.max(next);
            attempt += 1;
            ATTEMPTS.get(attempt)?;
            let began = segments.partition_point(|it| it[0].0 <= ops[*at as usize].start_ns);
            let oldest = next - checkpoints.len();
            next = began.min(next).saturating_sub(attempt * attempt).max(oldest);
            beam.now = checkpoints.drain(next - oldest..).next()?;
        }
    }
    let path = std::iter::successors(Some(beam.now.all[0].path), |at| Some(beam.paths[*at].1));
    let mut order = Vec::from_iter(path.take_while(|at| *at != 0).map(|at| beam.paths[at].0));
    order.reverse();
    Some(order)
}

fn bits(mut mask: Slots) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let slot = (mask != 0).then(|| mask.trailing_zeros() as usize);
        mask &= mask.wrapping_sub(1);
        slot
    })
}

impl<'a> Beam<'a> {
    fn new(initial: i64, ops: &'a [TimedOp<Op>]) -> Self {
        let mut indeterminate = Vec::from_iter((0_u32..).zip(ops).filter(|(_, op)| op.end_ns.is_none()));
        indeterminate.sort_by_ints(|(_, op)| op.start_ns);
        let (mut optional, mut amounts) = (Vec::new(), FxHashMap::default());
        for (at, op) in indeterminate {
            if let Op::Add(amount) = op.op {
                let place = *amounts.entry(amount).or_insert(optional.len());
                optional.resize(amounts.len(), (amount, Vec::new()));
                optional[place].1.push(at);
            }
        }
        let first = Configuration {
            count: initial,
            pending: 0,
            cost: 0,
            used: Rc::new(vec![0; amounts.len()]),
            path: 0,
        };
        Self {
            ops,
            width: 0,
            depth: 0,
            subsets_per_sum: 0,
            steps_left: 0,
            now: Checkpoint {
                all: vec![first],
                slots: vec![0; Slots::BITS as usize],
                busy: 0,
                reads: 0,
            },
            now_ns: 0,
            outlook: Outlook::new(ops),
            optional,
            amounts,
            paths: vec![(0, 0)],
        }
    }

    fn op(&self, slot: usize) -> Op {
        self.ops[self.now.slots[slot] as usize].op
    }

    /// The reads of this count among some slots.
    fn reads_of(&self, count: i64, slots: Slots) -> Slots {
        let reads = bits(slots & self.now.reads).filter(|slot| self.op(*slot) == Op::Read(count));
        reads.map(|slot| 1 << slot).sum()
    }

    /// The time until the op in a slot completes.
    fn slack(&self, slot: usize) -> u64 {
        self.ops[self.now.slots[slot] as usize]
            .end_ns
            .map_or(0, |end| end - self.now_ns)
    }

    fn has_begun(&self, at: u32) -> bool {
        self.ops[at as usize].start_ns <= self.now_ns
    }

    /// The number of indeterminate additions of the amount at this place that have begun.
    fn begun(&self, place: usize) -> usize {
        self.optional[place].1.partition_point(|at| self.has_begun(*at))
    }

    /// The number of amounts of which one has begun.
    fn begun_amounts(&self) -> usize {
        self.optional.partition_point(|(_, all)| self.has_begun(all[0]))
    }

    /// `None` if no configuration is left.
    fn handle(&mut self, (time_ns, returns, at): Event) -> Option<()> {
        self.now_ns = time_ns;
        self.outlook.move_to(time_ns);
        let mut all = std::mem::take(&mut self.now.all);
        if returns {
            let slot = bits(self.now.busy).find(|slot| self.now.slots[*slot] == at)?;
            self.now.all = (self.depth..=DEPTH_MAX)
                .map_while(|depth| self.complete(&all, slot, depth))
                .find(|all| !all.is_empty())?;
            self.now.busy &= !(1 << slot);
            self.now.reads &= !(1 << slot);
            return Some(());
        }
        let (slot, op) = (bits(!self.now.busy).next()?, self.ops[at as usize].op);
        self.now.slots[slot] = at;
        self.now.busy |= 1 << slot;
        self.now.reads |= Slots::from(matches!(op, Op::Read(_))) << slot;
        for configuration in &mut all {
            configuration.pending |= 1 << slot;
            if op == Op::Read(configuration.count) {
                self.take(configuration, 1 << slot);
            }
        }
        self.now.all = all;
        Some(())
    }

    /// Linearizes the ops in these slots.
    fn take(&mut self, configuration: &mut Configuration, slots: Slots) {
        for slot in bits(slots) {
            if let Op::Add(amount) = self.op(slot) {
                configuration.count = configuration.count.wrapping_add(amount);
            }
            self.paths.push((self.now.slots[slot], configuration.path));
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
                    let reads = self.reads_of(after.count, after.pending);
                    self.take(&mut after, reads);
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

    /// The positions of the best candidates that differ in their count or their pending ops.
    fn best(&self, candidates: &[(u32, i64, Slots)]) -> Vec<usize> {
        let mut order: Vec<usize> = (0..candidates.len()).collect();
        order.sort_by_cached_key(|at| {
            let (cost, count, pending) = candidates[*at];
            let ops = |slots: Slots| bits(slots).map(|slot| self.now.slots[slot]);
            let risk = self.outlook.risk(
                count,
                ops(pending & !self.now.reads),
                ops(pending & self.now.reads),
            );
            i64::from(cost) * UNREACHABLE + risk
        });
        let mut seen = FxHashSet::default();
        order.retain(|at| seen.len() < self.width && seen.insert((candidates[*at].1, candidates[*at].2)));
        order
    }

    /// Sets of these additions, each with the count after it and its total slack. For each count, those that complete soonest
    /// are kept.
    fn subsets(&self, count: i64, adds: Slots) -> Vec<(i64, u64, Slots)> {
        let mut adds = Vec::from_iter(bits(adds));
        adds.sort_by_ints(|slot| self.slack(*slot));
        let (mut subsets, mut merged) = (vec![(count, 0_u64, 0)], Vec::new());
        for slot in adds {
            let (Op::Add(amount), true) = (self.op(slot), subsets.len() < SUBSETS_MAX * self.subsets_per_sum)
            else {
                break;
            };
            let (slack, mut without) = (self.slack(slot), subsets.iter().copied().peekable());
            let mut keep = |subset: (i64, u64, Slots)| {
                let earlier = merged.len().checked_sub(self.subsets_per_sum);
                if earlier.is_none_or(|at| matches!(merged[at], (other, _, _) if other != subset.0)) {
                    merged.push(subset);
                }
            };
            for (count, total, slots) in &subsets {
                let with = (
                    count.wrapping_add(amount),
                    total.saturating_add(slack),
                    slots | 1 << slot,
                );
                std::iter::from_fn(|| without.next_if(|it| *it < with)).for_each(&mut keep);
                keep(with);
            }
            without.for_each(keep);
            std::mem::swap(&mut subsets, &mut merged);
            merged.clear();
        }
        subsets
    }

    /// Adds the ways to reach each pending read without the addition in `slot`, which can as well come last.
    fn steps_from(
        &mut self,
        from: usize,
        start: &Configuration,
        (slot, depth): (usize, usize),
        steps: &mut Vec<Step>,
    ) -> Option<()> {
        let mut left = start.pending & self.now.reads;
        let subsets = self.subsets(
            start.count,
            if left == 0 {
                0
            } else {
                start.pending & !left & !(1 << slot)
            },
        );
        while let Some(Op::Read(count)) = bits(left).next().map(|read| self.op(read)) {
            let reads = self.reads_of(count, left);
            left &= !reads;
            let step = |adds: Slots, amounts: Vec<usize>| Step {
                from,
                adds,
                count,
                pending: start.pending & !adds & !reads,
                cost: start.cost + amounts.len() as u32,
                amounts,
            };
            let known = steps.len();
            steps.extend(
                subsets
                    .iter()
                    .filter(|(sum, ..)| *sum == count)
                    .map(|(.., adds)| step(*adds, Vec::new())),
            );
            if (steps.len() > known && self.subsets_per_sum == 1) || self.begun_amounts() == 0 {
                continue;
            }
            for (sum, _, adds) in subsets.iter().filter(|(sum, ..)| *sum != count) {
                let (difference, mut amounts) = (count.wrapping_sub(*sum), Vec::new());
                if (1..=depth).any(|depth| self.decompose(difference, depth, &start.used, &mut amounts))
                    || depth > 1 && self.decompose_outage(difference, &start.used, &mut amounts)
                {
                    steps.push(step(*adds, amounts));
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
            _ => chosen.last().copied().unwrap_or(0)..self.begun_amounts(),
        };
        for place in places {
            let amount = self.optional[place].0;
            if self.steps_left > 0
                && used[place] as usize + chosen.iter().filter(|other| **other == place).count()
                    < self.begun(place)
            {
                chosen.push(place);
                if self.decompose(difference.wrapping_sub(amount), depth - 1, used, chosen) {
                    return true;
                }
                chosen.pop();
            }
        }
        false
    }

    /// The same for any number of additions with the amounts of a recent outage.
    fn decompose_outage(&mut self, difference: i64, used: &[u32], chosen: &mut Vec<usize>) -> bool {
        let all = 0..self.begun_amounts();
        let commonest = all.clone().max_by_key(|place| self.begun(*place));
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
        let amount = self.optional[*place].0;
        let most = (difference / amount).min(self.begun(*place) as i64 - i64::from(used[*place]));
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
