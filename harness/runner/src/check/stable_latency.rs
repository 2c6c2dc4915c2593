//! The quantiles of the stable latencies of a set.

use splitbrain_checker::call::Call;
use splitbrain_checker::staleness::stable_latencies_ns;
use splitbrain_reports::results::StableLatencyMs;

/// `None` if the last read is empty, or there is none.
pub(crate) fn stable_latency(calls: &[Call], is_read: impl Fn(&Call) -> bool) -> Option<StableLatencyMs> {
    let latencies_ns = stable_latencies_ns(calls, is_read);
    let last = latencies_ns.len().checked_sub(1)?;
    let quantile = |percent: usize| latencies_ns[(latencies_ns.len() * percent / 100).min(last)] as f64 / 1e6;
    Some(StableLatencyMs {
        p50: quantile(50),
        p95: quantile(95),
        p99: quantile(99),
        max: quantile(100),
    })
}
