//! Combines the claims that were checked on disjoint sets of keys.

use splitbrain_checker::consistency::Consistency;
use splitbrain_reports::results::{Claim, ClaimVerdict, StalenessFigures};

use super::super::claims::Checked;
use super::super::register_claims::TOO_FEW_READS;

/// The verdict that ranks highest stands for all parts. A part with too few reads has no violation, and proves nothing.
fn rank(claim: &Claim) -> u8 {
    match claim.verdict {
        ClaimVerdict::Unknown if claim.reason.starts_with(TOO_FEW_READS) => 0,
        ClaimVerdict::Valid => 1,
        ClaimVerdict::Unknown => 2,
        ClaimVerdict::Invalid => 3,
    }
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
        let strongest = match (rank(known), rank(&claim)) {
            (_, 0) => model(known),
            (0, _) => model(&claim),
            _ => model(known).zip(model(&claim)).and_then(|(a, b)| {
                Consistency::ALL
                    .into_iter()
                    .find(|model| a.implies(*model) && b.implies(*model))
            }),
        };
        if rank(&claim) > rank(known) {
            *known = claim;
        }
        (known.staleness, known.strongest_model) =
            (staleness, strongest.map(|model| model.name().to_owned()));
    }
    all.counterexample = all.counterexample.take().or(part.counterexample);
}

/// Counts and maxima are exact. A percentile is the greatest of the parts, which is an upper bound.
fn figures(a: &StalenessFigures, b: &StalenessFigures) -> StalenessFigures {
    let (reads, stale_reads) = (a.reads + b.reads, a.stale_reads + b.stale_reads);
    StalenessFigures {
        reads,
        stale_reads,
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
