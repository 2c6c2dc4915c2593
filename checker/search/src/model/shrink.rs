//! Shrinks non-linearizable histories. It only removes ops whose removal preserves linearizability: pure ops, whole
//! groups (see `Model::group`), ops that can be erased from all others (`Model::without`), ops that others can replace
//! (`Model::effects_max`), and ops invoked after the culprit returned. The last is sound because linearizability is
//! prefix-closed (Herlihy and Wing 1990, section 3).

use std::time::Duration;

use rustc_hash::FxHashSet;

use super::Model;
use super::culprit::Blame;
use super::subject::{Return, Subject};
use crate::budget::{Budget, LimitExceeded};
use crate::sort::SortByInts;

/// The memory limit for checking one candidate.
const MEMORY_BYTES: usize = 256 << 20;
/// The time limit for verifying the result with the second algorithm.
const VERIFY_TIME: Duration = Duration::from_secs(5);

/// The positions of a non-linearizable subset of ops.
pub(super) struct Shrunk {
    pub(super) ops: Vec<u32>,
    /// The limit that stopped shrinking early, if any.
    pub(super) exceeded: Option<LimitExceeded>,
    pub(super) verified: bool,
}

/// Shrinks `ops` within `limits`, starting from `blame`, and verifies the result with a second algorithm within
/// `budget`. Returns `None` if that algorithm finds the result linearizable.
pub(super) fn shrink<M: Model>(
    ops: &Subject<'_, M>,
    blame: &Blame,
    limits: &Budget,
    budget: &Budget,
) -> Option<Shrunk> {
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
        exceeded: None,
    };
    let can_forget = ops.can_forget();
    let mut before = usize::MAX;
    while shrinker.kept.len() < before && shrinker.exceeded.is_none() {
        before = shrinker.kept.len();
        if can_forget {
            shrinker.try_remove(&|_| Some(None));
            continue;
        }
        shrinker.try_remove(&|at| ops.is_pure(at).then_some(None));
        shrinker.try_remove(&|at| ops.group(at).map(Some));
    }
    shrinker.remove_idle();
    let budget = budget.within(VERIFY_TIME).of_bytes(MEMORY_BYTES);
    let second = ops.part(&shrinker.kept, shrinker.last).cross_check(&budget);
    (second != Ok(true)).then(|| Shrunk {
        verified: second == Ok(false),
        exceeded: shrinker.exceeded,
        ops: shrinker.kept,
    })
}

struct Shrinker<'a, M: Model> {
    ops: &'a Subject<'a, M>,
    /// The culprit's return time and position. Ops that returned later count as indeterminate, with ties broken by
    /// position as in the search for the culprit. Every counterexample therefore includes the culprit.
    last: Return,
    kept: Vec<u32>,
    limits: Budget,
    exceeded: Option<LimitExceeded>,
}

impl<M: Model> Shrinker<'_, M> {
    /// Removes as many as possible of the ops that `unit` selects, by group or individually, in chunks of decreasing
    /// size (Zeller and Hildebrandt's ddmin, TSE 2002).
    fn try_remove(&mut self, unit: &dyn Fn(u32) -> Option<Option<u32>>) {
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
        let mut chunk_len = units.len().div_ceil(2);
        while chunk_len > 0 {
            let mut remaining = Vec::new();
            for part in units.chunks(chunk_len) {
                if self.exceeded.is_some() {
                    return;
                }
                if !self.try_without(part) {
                    remaining.extend_from_slice(part);
                }
            }
            units = remaining;
            chunk_len = if chunk_len == 1 { 0 } else { chunk_len.div_ceil(2) };
        }
    }

    /// Removes the indeterminate ops that earlier ones can replace (`Model::effects_max`). Their number depends on all
    /// other ops, so this step runs last. The result needs no new check, because the same orders explain it.
    fn remove_idle(&mut self) {
        let mut idle: FxHashSet<u32> = FxHashSet::default();
        for (mut all, effects_max) in self.ops.interchangeable(&self.kept, self.last) {
            all.sort_by_ints(|at| (self.ops.start_ns(*at), *at));
            idle.extend(all.into_iter().skip(effects_max));
        }
        self.kept.retain(|at| !idle.contains(at));
    }

    fn try_without(&mut self, units: &[Vec<u32>]) -> bool {
        if let Err(exceeded) = self.limits.spend_steps(self.kept.len(), 0) {
            self.exceeded = Some(exceeded);
            return false;
        }
        let mut removed: Vec<u32> = units.concat();
        removed.sort_unstable();
        let kept: Vec<u32> = (self.kept.iter().copied())
            .filter(|at| removed.binary_search(at).is_err())
            .collect();
        match self.ops.part(&kept, self.last).refute(&self.limits) {
            Ok(Some(_)) => {
                self.kept = kept;
                true
            }
            Ok(None) => false,
            Err(exceeded) => {
                self.exceeded = Some(exceeded);
                false
            }
        }
    }
}
