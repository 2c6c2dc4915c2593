//! Groups ops into time windows, and finds outages at a finer resolution than the windows.

use splitbrain_check::Operation;
use splitbrain_checker::history::Outcome;

use super::frame::PlotData;
use crate::report::TimeRange;

/// The maximum number of windows in a plot, each about three pixels wide.
const MAX_WINDOWS: u64 = 280;
/// The minimum window length. A shorter window would contain too few ops for a rate.
const SHORTEST_WINDOW_NS: u64 = 50_000_000;
/// The minimum gap between `ok` ops that counts as an outage.
const SHORTEST_OUTAGE_NS: u64 = 100_000_000;
/// A gap is an outage only if it is this many times the typical gap.
const OUTAGE_FACTOR: u64 = 10;

/// The windows of a run.
#[derive(Clone, Copy, Debug)]
pub(super) struct Windows {
    span: TimeRange,
    length_ns: u64,
    pub(super) count: usize,
}

impl Windows {
    pub(super) fn new(span: TimeRange) -> Self {
        let whole = span.end_ns - span.start_ns;
        let length_ns = whole.div_ceil(MAX_WINDOWS).max(SHORTEST_WINDOW_NS);
        Self {
            span,
            length_ns,
            count: whole.div_ceil(length_ns).max(1) as usize,
        }
    }

    /// The window that contains a timestamp.
    pub(super) fn of(self, at_ns: u64) -> usize {
        let at = at_ns.saturating_sub(self.span.start_ns) / self.length_ns;
        usize::try_from(at).unwrap_or(usize::MAX).min(self.count - 1)
    }

    /// Start and end of a window, in seconds of the run. The last one may be cut short.
    pub(super) fn bounds(self, window: usize) -> (f64, f64) {
        let start = (window as u64).saturating_mul(self.length_ns);
        let end = start
            .saturating_add(self.length_ns)
            .min(self.span.end_ns - self.span.start_ns);
        (start as f64 / 1e9, end as f64 / 1e9)
    }

    /// The length of a window in milliseconds.
    pub(super) fn length_ms(self) -> f64 {
        self.length_ns as f64 / 1e6
    }
}

/// The timestamp of an op: its completion, or its invocation if no completion was recorded.
pub(super) fn moment_ns(op: &Operation) -> u64 {
    op.completed_ns.unwrap_or(op.invoked_ns)
}

/// Time from invocation to completion in milliseconds, where a completion was recorded.
pub(super) fn latency_ms(op: &Operation) -> Option<f64> {
    op.completed_ns
        .map(|end| end.saturating_sub(op.invoked_ns) as f64 / 1e6)
}

/// An interval in which ops were attempted but none succeeded. It is not rounded to windows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Outage {
    /// Seconds of the run.
    pub(super) start: f64,
    /// Seconds of the run.
    pub(super) stop: f64,
}

impl Outage {
    pub(super) fn length_ms(self) -> f64 {
        (self.stop - self.start) * 1e3
    }
}

/// The gaps between ok completions that are far longer than usual, from the first invocation to the last event.
pub(super) fn outages<'a>(data: &PlotData<'_>, ops: impl Iterator<Item = &'a Operation>) -> Vec<Outage> {
    let (mut first, mut last) = (u64::MAX, 0);
    let mut moments = Vec::new();
    for op in ops {
        first = first.min(op.invoked_ns);
        last = last.max(moment_ns(op));
        if op.outcome == Outcome::Ok {
            moments.push(moment_ns(op));
        }
    }
    if first > last {
        return Vec::new();
    }
    moments.extend([first, last]);
    moments.sort_unstable();
    let mut gaps: Vec<u64> = moments.windows(2).map(|pair| pair[1] - pair[0]).collect();
    gaps.sort_unstable();
    let usual = gaps[gaps.len() / 2];
    // Two gaps or fewer are too few to estimate the typical one.
    let least = if gaps.len() < 3 {
        SHORTEST_OUTAGE_NS
    } else {
        SHORTEST_OUTAGE_NS.max(usual.saturating_mul(OUTAGE_FACTOR))
    };
    let outage = |pair: &[u64]| Outage {
        start: data.span.seconds(pair[0]),
        stop: data.span.seconds(pair[1]),
    };
    moments
        .windows(2)
        .filter(|pair| pair[1] - pair[0] >= least)
        .map(outage)
        .collect()
}
