//! The host must be fast enough for the cluster to serve its clients before any fault.

use splitbrain_reports::assessment::Gap;

use crate::assess::Recording;
use crate::assess::outcome::Outcome;
use crate::units::Span;

/// The factor by which the suggested command lowers the rate.
const RATE_FACTOR: f64 = 4.0;
/// The bounds of its rate. A lower one serves too few rare operations between the faults.
const RATE_RANGE: (f64, f64) = (20.0, 100.0);
const TIMEOUT_FACTOR: u32 = 10;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    Vec::from_iter(gap(run).map(Outcome::Gap))
}

/// It explains all other gaps.
pub(in crate::assess) fn gap(run: &Recording) -> Option<Gap> {
    let seconds = run.facts.host_too_slow?.as_secs();
    let detail = format!(
        "the host is too slow for this test: before any fault, too few requests succeeded for {seconds} s, while processes waited for a CPU or the disk"
    );
    let mut lighter = run.plan.options.clone();
    let rate = lighter.rate.unwrap_or(f64::MAX);
    lighter.rate = Some((rate / RATE_FACTOR).clamp(RATE_RANGE.0, RATE_RANGE.1).min(rate));
    lighter.op_timeout = Some(Span(run.plan.load.op_timeout.0 * TIMEOUT_FACTOR));
    lighter.allow_external = run.plan.is_external();
    let command = lighter.command();
    Some(Gap::new(
        "host-capacity",
        detail,
        Some(format!("stop other programs, or run\n{command}")),
    ))
}
