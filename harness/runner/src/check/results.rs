//! The findings of the register checkers, in the terms of `results.json`.

use std::borrow::Cow;
use std::time::Duration;

use splitbrain_checker::atomicity::{Atomicity, DeltaAtomicity, KAtomicity, atomicity};
use splitbrain_checker::consistency::Consistency;

use splitbrain_checker::history::{History, ReadModeId};
use splitbrain_checker::linearizable::Options;
use splitbrain_checker::staleness::{ReadStaleness, Staleness, StalenessSummary, staleness};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::{ClaimVerdict, LatencyMs, StalenessFigures};

use crate::load::Quantiles;

/// What a check of this long may cost.
pub fn options(time_limit: Duration) -> Options {
    Options {
        time_limit: Some(time_limit),
        ..Options::default()
    }
}

/// Quantiles in the words of the results.
#[must_use]
pub fn latency_ms(latency: Quantiles) -> LatencyMs {
    LatencyMs {
        p50: latency.p50,
        p99: latency.p99,
        max: latency.max,
    }
}

/// Staleness in the words of the results.
pub fn figures(staleness: &Staleness) -> StalenessFigures {
    let summary = staleness.summary();
    StalenessFigures {
        reads: summary.reads,
        stale_reads: summary.stale_reads,
        load_reads: None,
        stale_per_million: summary.stale_per_million,
        versions_behind_max: summary.versions_behind_max,
        versions_behind_p99: summary.versions_behind_p99,
        ms_behind_max: summary.ms_behind_max,
        ms_behind_p99: summary.ms_behind_p99,
        future_reads: summary.future_reads,
        phantom_reads: summary.phantom_reads,
        delta_ms: None,
        k_at_least: None,
        k_at_most: None,
    }
}

/// Sets the rate and the percentiles to those of the reads of the load. The final reads may outnumber them, and follow recovery.
pub fn set_rates(figures: &mut StalenessFigures, of_load: &StalenessSummary) {
    figures.load_reads = Some(of_load.reads);
    figures.stale_per_million = of_load.stale_per_million;
    figures.versions_behind_p99 = of_load.versions_behind_p99;
    figures.ms_behind_p99 = of_load.ms_behind_p99;
}

/// How long the search for the least k may take. Its bounds need no search.
const K_SEARCH_LIMIT: Duration = Duration::from_millis(500);

/// Adds Δ and k (Golab, Li and Shah, PODC 2011) to the figures of a part of a history.
pub(super) fn with_atomicity(mut figures: StalenessFigures, part: &History) -> StalenessFigures {
    let Atomicity { delta, k } = atomicity(part, &options(K_SEARCH_LIMIT));
    (figures.k_at_least, figures.k_at_most) = match k {
        KAtomicity::Least(k) => (Some(k), Some(k)),
        KAtomicity::Between { at_least, at_most } => (Some(at_least), at_most),
        KAtomicity::Never | KAtomicity::NotApplicable => (None, None),
    };
    figures.delta_ms = match delta {
        DeltaAtomicity::Least(ns) => Some(ns as f64 / 1e6),
        DeltaAtomicity::Never | DeltaAtomicity::NotApplicable => None,
    };
    figures
}

/// The stale reads of all read modes, in the order of the history.
#[must_use]
pub fn stale_reads(history: &History) -> Vec<splitbrain_reports::ReadStaleness> {
    let mut reads = Vec::new();
    for mode in 0..history.read_modes.len() {
        reads.extend(stale(&staleness(&history.for_read_mode(ReadModeId(mode as u8)))));
    }
    reads.sort_by_key(|read| read.op_index);
    reads
}

/// The checker gives each read the index that it has in the whole history.
fn stale(staleness: &Staleness) -> impl Iterator<Item = splitbrain_reports::ReadStaleness> + '_ {
    staleness
        .reads
        .iter()
        .filter(|read| read.is_stale())
        .map(|read: &ReadStaleness| {
            let ReadStaleness {
                op, versions_behind, ..
            } = *read;
            let ms_behind = read.ms_behind();
            splitbrain_reports::ReadStaleness {
                op_index: op,
                versions_behind,
                ms_behind,
            }
        })
}

/// Replaces the reason of a verdict that is unknown because shared versions were removed from the history.
#[must_use]
pub fn explain_shared_versions(
    ordered: &Ordered<'_>,
    model: Consistency,
    verdict: ClaimVerdict,
    reason: String,
) -> String {
    let needs_versions = model != Consistency::Linearizable && verdict == ClaimVerdict::Unknown;
    match ordered.history {
        Cow::Owned(_) if needs_versions => {
            "two writes share a version, so versions define no order; give each write its own, or check \
             for lost writes with --consistency linearizable"
                .to_owned()
        }
        _ => reason,
    }
}
