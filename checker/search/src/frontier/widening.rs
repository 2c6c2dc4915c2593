//! Decides histories with many ops of unknown outcome, where the exact frontier holds one configuration for each way to have
//! used them.
//!
//! Two cheaper walks bound the answer from both sides. A beam keeps only the configurations that used the fewest such ops, so it
//! finds real linearizations, but may miss some. A relaxation merges configurations to their best case, so it misses none: where
//! it gets stuck, there is none. If they disagree, the beam is widened until the walk is exact.

use super::search::{SearchResult, Stuck, walk};
use super::table::Precision;
use super::{Model, TimedOp};
use crate::budget::{Budget, LimitExceeded};
use crate::time::NEVER;

/// With at most this many ops of unknown outcome, the exact walk is as fast as a beam.
const EXACT_OPTIONAL_MAX: usize = 6;

const BEAM_WIDTHS: [u8; 4] = [1, 3, 10, 40];

/// The relaxation may not end where states are unbounded, so it gets this many times the steps of the last beam.
const RELAXED_STEPS_FACTOR: usize = 32;
const RELAXED_STEPS_MIN: usize = 1 << 16;

/// Searches for a linearization of `ops`, which are in the order of their starts. With `trace` it reports orders.
pub fn search<M: Model>(
    model: &M,
    ops: &[TimedOp<M::Op>],
    budget: &Budget,
    trace: bool,
) -> Result<SearchResult, LimitExceeded> {
    let optional = ops.iter().filter(|op| op.end == NEVER).count();
    let mut may_refute = true;
    for width in BEAM_WIDTHS.into_iter().filter(|_| optional > EXACT_OPTIONAL_MAX) {
        let beam = walk(model, ops, budget, trace, Precision::Beam(width), usize::MAX)?;
        let stuck = match beam.result {
            SearchResult::Stuck(stuck) if beam.is_lossy => stuck,
            result => return Ok(result),
        };
        if !may_refute {
            continue;
        }
        let steps_max = RELAXED_STEPS_MIN + RELAXED_STEPS_FACTOR * beam.steps;
        match walk(model, ops, budget, false, Precision::Relaxed, steps_max).map(|relaxed| relaxed.result) {
            Ok(SearchResult::Stuck(relaxed)) if relaxed.culprit == stuck.culprit => {
                return Ok(SearchResult::Stuck(stuck));
            }
            Ok(SearchResult::Stuck(Stuck { culprit, .. })) => {
                return Ok(SearchResult::Stuck(Stuck {
                    culprit,
                    dead: Vec::new(),
                    ..stuck
                }));
            }
            Ok(SearchResult::Linearizable(_)) => may_refute = false,
            Err(LimitExceeded::Inconclusive) => {}
            Err(exceeded) => return Err(exceeded),
        }
    }
    Ok(walk(model, ops, budget, trace, Precision::Exact, usize::MAX)?.result)
}
