//! Combines the claims that were checked on disjoint sets of keys.

use std::collections::BTreeMap;

use splitbrain_checker::consistency::Consistency;
use splitbrain_reports::ReadStaleness;
use splitbrain_reports::results::{Claim, ClaimVerdict, CounterexampleOp, StalenessFigures};

use super::super::claims::Checked;
use super::super::invariants::DURABILITY;

/// The verdict that ranks highest stands for all parts.
fn rank(claim: &Claim) -> u8 {
    match claim.verdict {
        ClaimVerdict::Valid => 1,
        ClaimVerdict::Unknown => 2,
        ClaimVerdict::Invalid => 3,
    }
}

/// When a counterexample was complete. The earliest is reported.
fn time(ops: &[CounterexampleOp]) -> u64 {
    ops.iter()
        .find(|op| op.culprit)
        .and_then(|op| op.end_ns)
        .unwrap_or(u64::MAX)
}

/// Adds the claims of another part.
pub(super) fn merge(all: &mut Checked, part: Checked) {
    for claim in part.claims {
        let Some(known) = all
            .claims
            .iter_mut()
            .find(|known| known.read_mode == claim.read_mode)
        else {
            all.claims.push(claim);
            continue;
        };
        let staleness = figures(&known.staleness, &claim.staleness);
        let model = |claim: &Claim| claim.strongest_model.as_ref()?.parse::<Consistency>().ok();
        let strongest = model(known).zip(model(&claim)).and_then(|(a, b)| {
            Consistency::ALL
                .into_iter()
                .find(|model| a.implies(*model) && b.implies(*model))
        });
        if rank(&claim) > rank(known)
            || rank(&claim) == rank(known) && time(&claim.shown_by) < time(&known.shown_by)
        {
            *known = claim;
        }
        (known.staleness, known.strongest_model) =
            (staleness, strongest.map(|model| model.name().to_owned()));
    }
    all.counterexample = match (all.counterexample.take(), part.counterexample) {
        (Some(known), Some(new)) if known.read_mode == new.read_mode && time(&new.ops) < time(&known.ops) => {
            Some(new)
        }
        (Some(known), Some(new)) if known.read_mode != DURABILITY.of && new.read_mode == DURABILITY.of => {
            Some(new)
        }
        (known, new) => known.or(new),
    };
}

/// The reads of one mode during the load.
#[derive(Clone, Default)]
pub(super) struct Lags {
    /// How many succeeded.
    pub(super) reads: u64,
    /// By how many versions and milliseconds the stale ones were behind.
    histograms: [BTreeMap<u64, u64>; 2],
}

/// Without these bits of its mantissa, an `f64` is at most 0.1% lower. The remaining bits sort like the number.
const DROPPED_BITS: u32 = 42;

impl Lags {
    pub(super) fn push(&mut self, read: &ReadStaleness) {
        for (counts, lag) in self
            .histograms
            .iter_mut()
            .zip([read.versions_behind as f64, read.ms_behind])
        {
            *counts.entry(lag.to_bits() >> DROPPED_BITS).or_default() += 1;
        }
    }

    /// Sets the rate of stale reads, and the 99th percentiles by nearest rank.
    pub(super) fn set_rates(&self, figures: &mut StalenessFigures) {
        // The staleness of some reads may be unknown.
        let measured = self.reads.min(figures.reads);
        let stale: u64 = self.histograms[0].values().sum();
        figures.load_reads = Some(measured);
        figures.stale_per_million = 1e6 * stale as f64 / measured.max(1) as f64;
        let [versions, ms] = self.histograms.each_ref().map(|counts| {
            let mut reads = 0;
            let bucket = counts.iter().rev().find(|(_, count)| {
                reads += **count;
                reads > measured / 100
            });
            bucket.map_or(0.0, |(bits, _)| f64::from_bits(bits << DROPPED_BITS))
        });
        (figures.versions_behind_p99, figures.ms_behind_p99) = (versions as u64, ms);
    }
}

/// Counts and maxima are exact. The rate and the percentiles are estimates, until [`Lags`] replaces them.
fn figures(a: &StalenessFigures, b: &StalenessFigures) -> StalenessFigures {
    let (reads, stale_reads) = (a.reads + b.reads, a.stale_reads + b.stale_reads);
    StalenessFigures {
        reads,
        stale_reads,
        load_reads: None,
        stale_per_million: 1e6 * stale_reads as f64 / reads.max(1) as f64,
        versions_behind_max: a.versions_behind_max.max(b.versions_behind_max),
        versions_behind_p99: a.versions_behind_p99.max(b.versions_behind_p99),
        ms_behind_max: a.ms_behind_max.max(b.ms_behind_max),
        ms_behind_p99: a.ms_behind_p99.max(b.ms_behind_p99),
        future_reads: a.future_reads + b.future_reads,
        phantom_reads: a.phantom_reads + b.phantom_reads,
        delta_ms: a.delta_ms.zip(b.delta_ms).map(|(a, b)| a.max(b)),
        k_at_least: a.k_at_least.zip(b.k_at_least).map(|(a, b)| a.max(b)),
        k_at_most: a.k_at_most.zip(b.k_at_most).map(|(a, b)| a.max(b)),
    }
}
