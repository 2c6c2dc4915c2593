//! Finds the operation at whose completion a history stops being linearizable, after a [`Shortcut`](super::Shortcut)
//! has refuted the whole. A search would report it directly.
//!
//! Linearizability is prefix-closed (Herlihy and Wing 1990, section 3), so bisection finds it in a logarithmic number
//! of decisions. Two usually suffice, because the culprit of the shortcut's evidence is usually the first overall.

use rustc_hash::FxHashSet;

use super::Model;
use super::subject::Subject;
use crate::budget::Budget;

/// The culprit of a violation. Operations are given by their positions.
pub struct Blame {
    /// The operation at whose completion no order explains the history any more.
    pub culprit: u32,
    /// Whether it is the first such operation. Otherwise time ran out.
    pub is_first: bool,
    /// Operations that show the violation by themselves, if any are known.
    pub kept: Option<Vec<u32>>,
}

/// The evidence is examined only if it is this many times smaller than the whole.
const SMALLER: usize = 8;

/// Finds the culprit among `ops`, which `evidence` refutes. If `budget` runs out, it returns the best one so far.
pub fn find<M: Model>(ops: &Subject<'_, M>, evidence: &[u32], budget: &Budget) -> Blame {
    let mut returns: Vec<(u64, u32)> = (0..ops.count())
        .filter_map(|at| Some((ops.end_ns(at)?, at)))
        .collect();
    returns.sort_unstable();
    let search = CulpritSearch { ops, returns, budget };
    search.run(evidence.to_vec())
}

/// The culprit within `part`, which was minimized from `ops` without finding the first culprit. Operations that were
/// open when the culprit of `blame` completed count as indeterminate.
pub fn of_part<M: Model>(ops: &Subject<'_, M>, part: &[u32], blame: &Blame, budget: &Budget) -> u32 {
    let end = ops.end_ns(blame.culprit).unwrap_or(u64::MAX);
    let cut = ops.part(part, (end, blame.culprit));
    part[find(&cut, &[], budget).culprit as usize]
}

struct CulpritSearch<'a, M: Model> {
    ops: &'a Subject<'a, M>,
    /// The ends of all ops that returned, with their positions, in order.
    returns: Vec<(u64, u32)>,
    budget: &'a Budget,
}

impl<M: Model> CulpritSearch<'_, M> {
    fn run(&self, mut evidence: Vec<u32>) -> Blame {
        // All of the first `low` returns can be explained, and not all of the first `high`.
        let (mut low, mut high) = (0, self.returns.len());
        let (mut kept, mut halves) = (None, false);
        while high - low > 1 {
            if let Some((by_then, part)) = self.culprit_of(&evidence, high) {
                high = by_then.max(low + 1);
                kept = Some(part);
            }
            evidence.clear();
            if high - low == 1 {
                break;
            }
            // The culprit of the evidence may be the first overall. Alternating with bisection bounds the worst case at
            // twice the usual number of steps.
            let tried = if kept.is_some() && !halves {
                high - 1
            } else {
                low + (high - low) / 2
            };
            halves = !halves;
            let (part, positions) = self.until(0..self.ops.count(), tried);
            match part.refute(self.budget) {
                Ok(None) => low = tried,
                Ok(Some(found)) => {
                    high = tried;
                    kept = None;
                    evidence = found.iter().map(|at| positions[*at as usize]).collect();
                }
                Err(_) => break,
            }
        }
        Blame {
            culprit: self.returns[high - 1].1,
            is_first: high - low == 1,
            kept,
        }
    }

    /// The number of completions, at most `high`, after which the `evidence` and its groups are refuted, with those
    /// operations. `None` if they are too many, or linearizable.
    fn culprit_of(&self, evidence: &[u32], high: usize) -> Option<(usize, Vec<u32>)> {
        if evidence.is_empty() {
            return None;
        }
        let part = self.with_groups(evidence);
        if part.len() * SMALLER > self.ops.count() as usize {
            return None;
        }
        let of_part: FxHashSet<u32> = part.iter().copied().collect();
        let ranks = (1..=high).filter(|rank| of_part.contains(&self.returns[rank - 1].1));
        let ranks: Vec<usize> = ranks.collect();
        let explained = |rank: usize| {
            let (ops, _) = self.until(part.iter().copied(), rank);
            Some(ops.refute(self.budget).ok()?.is_none())
        };
        if explained(*ranks.last()?)? {
            return None;
        }
        let (mut low, mut high) = (0, ranks.len());
        while high - low > 1 {
            let middle = low + (high - low) / 2;
            match explained(ranks[middle - 1])? {
                true => low = middle,
                false => high = middle,
            }
        }
        Some((ranks[high - 1], part))
    }

    /// These operations, and all that cannot be omitted while they are kept.
    fn with_groups(&self, evidence: &[u32]) -> Vec<u32> {
        let kept: FxHashSet<u32> = evidence.iter().copied().collect();
        let group = |at: &u32| self.ops.group(*at);
        let groups: FxHashSet<u32> = evidence.iter().filter_map(group).collect();
        let is_kept = |at: &u32| {
            let is_kept_with_group = || match self.ops.group(*at) {
                Some(group) => groups.contains(&group),
                None => !self.ops.is_pure(*at),
            };
            kept.contains(at) || is_kept_with_group()
        };
        (0..self.ops.count()).filter(is_kept).collect()
    }

    /// Those of `ops` that began by the completion of this rank, counted from 1, with their positions. Among
    /// simultaneous completions, later ones count as still open, so that the exact culprit is found.
    fn until(&self, ops: impl Iterator<Item = u32>, rank: usize) -> (Subject<'_, M>, Vec<u32>) {
        let last = self.returns[rank - 1];
        let begun: Vec<u32> = ops.filter(|at| self.ops.start_ns(*at) <= last.0).collect();
        (self.ops.until(&begun, last), begun)
    }
}
