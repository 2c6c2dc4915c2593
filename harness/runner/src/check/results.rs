//! The findings of the register checkers, in the terms of `results.json`.

use std::borrow::Cow;
use std::time::Duration;

use splitbrain_checker::atomicity::{Atomicity, DeltaAtomicity, KAtomicity, atomicity};
use splitbrain_checker::consistency::Consistency;
use splitbrain_checker::counterexample::{self, Weakening};
use splitbrain_checker::history::{Action, History, Op, OpIndex, Outcome, ReadModeId};
use splitbrain_checker::linearizable::{Options, Verdict};
use splitbrain_checker::staleness::{ReadStaleness, Staleness, StalenessSummary, staleness};
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::{
    ClaimVerdict, Counterexample, CounterexampleOp, LatencyMs, StalenessFigures,
};

use crate::load::Quantiles;
use crate::output;

/// What a check of this long may cost.
pub fn options(time_limit: Duration) -> Options {
    Options {
        time_limit: Some(time_limit),
        ..Options::default()
    }
}

/// The verdict in the words of the results.
#[must_use]
pub fn claim_verdict(verdict: &Verdict) -> ClaimVerdict {
    match verdict {
        Verdict::Valid => ClaimVerdict::Valid,
        Verdict::Invalid(_) => ClaimVerdict::Invalid,
        Verdict::Unknown(_) => ClaimVerdict::Unknown,
    }
}

/// The reason of a verdict in a sentence or two.
#[must_use]
pub fn reason(verdict: &Verdict, history: &History) -> String {
    match verdict {
        Verdict::Valid => {
            let reads = ok_reads(history);
            let ops = output::plural(history.ops.len() as u64, "op");
            format!("held over {ops}, {reads} of them ok reads")
        }
        Verdict::Invalid(counterexample) => counterexample.reason.clone(),
        Verdict::Unknown(reason) => reason.to_string(),
    }
}

fn ok_reads(history: &History) -> u64 {
    let is_ok_read = |op: &&Op| op.outcome == Outcome::Ok && op.action == Action::Read;
    history.ops.iter().filter(is_ok_read).count() as u64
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

/// A counterexample in the words of the results.
#[must_use]
pub fn counterexample(
    found: &counterexample::Counterexample,
    read_mode: &str,
    model: Consistency,
) -> Counterexample {
    let is_of_one_key = found.ops.iter().all(|evidence| evidence.op.key == found.key);
    let text = |op: &Op| match is_of_one_key {
        true => op.describe(),
        false => format!("key {}: {}", op.key.0, op.describe()),
    };
    let ops = found.ops.iter().map(|evidence| CounterexampleOp {
        end_ns: match (evidence.op.outcome, evidence.weakened) {
            (Outcome::Info, None | Some(Weakening::AsWrite)) => None,
            _ => evidence.op.completed_ns,
        },
        counts_as: evidence.weakened.map(|weakening| counts_as(weakening).to_owned()),
        ..shown(
            evidence.index,
            &evidence.op,
            text(&evidence.op),
            evidence.index == found.culprit,
        )
    });
    Counterexample {
        read_mode: read_mode.to_owned(),
        model: model.name().to_owned(),
        key: found.key.0,
        key_name: None,
        untimed: false,
        reason: found.reason.clone(),
        ops: ops.collect(),
        answered: Vec::new(),
        cycle: Vec::new(),
    }
}

/// An op as a counterexample shows it.
pub(crate) fn shown(index: OpIndex, op: &Op, text: String, culprit: bool) -> CounterexampleOp {
    CounterexampleOp {
        index: u64::from(index.0),
        process: op.process.0,
        process_name: None,
        text,
        outcome: outcome_name(op.outcome).to_owned(),
        start_ns: op.invoked_ns,
        end_ns: op.completed_ns,
        culprit,
        in_short: None,
        counts_as: None,
    }
}

fn counts_as(weakening: Weakening) -> &'static str {
    match weakening {
        Weakening::AsWrite => "the write of a cas",
        Weakening::Pending => "pending",
        Weakening::AsPendingWrite => "the write of a pending cas",
    }
}

/// The outcome in the words of the results.
pub fn outcome_name(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok => "ok",
        Outcome::Fail => "fail",
        Outcome::Info => "info",
    }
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
