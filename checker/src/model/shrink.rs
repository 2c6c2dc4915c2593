//! Shrinks histories that are not linearizable, by what a linearizable one can always spare: pure ops, whole groups
//! (see `Model::group`), ops that all others can forget (`Model::without`), ops for which others can stand in
//! (`Model::effects_max`), and whatever was invoked after the culprit returned, since linearizability is closed under
//! prefixes (Herlihy and Wing 1990, section 3).

use std::time::Duration;

use rustc_hash::FxHashSet;

use super::culprit::Blame;
use super::subject::{Return, Subject};
use crate::budget::{Budget, Spent};
use crate::sort::SortByInts;

/// Memory for one look at a candidate.
const MEMORY_BYTES: usize = 256 << 20;
/// How long the second algorithm may look at what stays.
const VERIFY_TIME: Duration = Duration::from_secs(5);

/// Ops, by their positions, that are not linearizable.
pub(super) struct Shrunk {
    pub(super) ops: Vec<u32>,
    /// The limit that was reached before nothing more could be left out.
    pub(super) spent: Option<Spent>,
    pub(super) verified: bool,
}

/// Shrinks `ops`, of which `blame` is known, within `limits`, and has a second algorithm look at what is left, within
/// those of `budget`. `None` if that finds it linearizable.
pub(super) fn shrink(ops: &dyn Subject, blame: &Blame, limits: &Budget, budget: &Budget) -> Option<Shrunk> {
    let end = ops.end_ns(blame.culprit).unwrap_or(u64::MAX);
    let is_in_time = |at: &u32| ops.start_ns(*at) <= end;
    let kept = match &blame.kept {
        Some(kept) => kept.iter().copied().filter(is_in_time).collect(),
        None => (0..ops.count()).filter(is_in_time).collect(),
    };
    let mut shrinker = Shrinker {
        ops,
        last: (end, blame.culprit),
        kept,
        limits: limits.clone().of_bytes(MEMORY_BYTES),
        spent: None,
    };
    let can_forget = ops.can_forget();
    let mut before = usize::MAX;
    while shrinker.kept.len() < before && shrinker.spent.is_none() {
        before = shrinker.kept.len();
        if can_forget {
            shrinker.spare(&|_| Some(None));
            continue;
        }
        shrinker.spare(&|at| ops.is_pure(at).then_some(None));
        shrinker.spare(&|at| ops.group(at).map(Some));
    }
    shrinker.spare_idle();
    let budget = budget.within(VERIFY_TIME).of_bytes(MEMORY_BYTES);
    let second = ops.part(&shrinker.kept, shrinker.last).second_opinion(&budget);
    (second != Ok(true)).then(|| Shrunk {
        verified: second == Ok(false),
        spent: shrinker.spent,
        ops: shrinker.kept,
    })
}

struct Shrinker<'a> {
    ops: &'a dyn Subject,
    /// When the culprit returned, and the culprit: ops that returned later count as of unknown outcome, and of those that
    /// returned at that moment the later ones, as when the culprit was found. So nothing can be shown without it.
    last: Return,
    kept: Vec<u32>,
    limits: Budget,
    spent: Option<Spent>,
}

impl Shrinker<'_> {
    /// Leaves out what it can of the ops for which `unit` tells something: those of one group together, or each on
    /// its own; in ever smaller bunches (Zeller and Hildebrandt's ddmin, TSE 2002).
    fn spare(&mut self, unit: &dyn Fn(u32) -> Option<Option<u32>>) {
        let mut units: Vec<(u64, u32)> = (self.kept.iter())
            .filter_map(|at| {
                let unit = unit(*at)?;
                Some((unit.map_or(u64::from(*at) << 32, u64::from), *at))
            })
            .collect();
        units.sort_unstable();
        let mut units: Vec<Vec<u32>> = units
            .chunk_by(|a, b| a.0 == b.0)
            .map(|unit| unit.iter().map(|(_, at)| *at).collect())
            .collect();
        let mut bunch = units.len().div_ceil(2);
        while bunch > 0 {
            let mut stay = Vec::new();
            for part in units.chunks(bunch) {
                if self.spent.is_some() {
                    return;
                }
                if !self.try_without(part) {
                    stay.extend_from_slice(part);
                }
            }
            units = stay;
            bunch = if bunch == 1 { 0 } else { bunch.div_ceil(2) };
        }
    }

    /// Leaves out the ops of unknown outcome for which others can stand in that began before them (`Model::effects_max`). How many
    /// that are depends on all others, so it comes last; and the rest need not be looked at again, since it is explained by no more
    /// and no fewer orders.
    fn spare_idle(&mut self) {
        let mut idle: FxHashSet<u32> = FxHashSet::default();
        for (mut all, effects_max) in self.ops.interchangeable(&self.kept, self.last) {
            all.sort_by_ints(|at| (self.ops.start_ns(*at), *at));
            idle.extend(all.into_iter().skip(effects_max));
        }
        self.kept.retain(|at| !idle.contains(at));
    }

    fn try_without(&mut self, units: &[Vec<u32>]) -> bool {
        if let Err(spent) = self.limits.spend_steps(self.kept.len(), 0) {
            self.spent = Some(spent);
            return false;
        }
        let mut spared: Vec<u32> = units.concat();
        spared.sort_unstable();
        let kept: Vec<u32> = (self.kept.iter().copied())
            .filter(|at| spared.binary_search(at).is_err())
            .collect();
        match self.ops.part(&kept, self.last).refute(&self.limits) {
            Ok(Some(_)) => {
                self.kept = kept;
                true
            }
            Ok(None) => false,
            Err(spent) => {
                self.spent = Some(spent);
                false
            }
        }
    }
}
