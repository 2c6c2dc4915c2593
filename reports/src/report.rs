//! The input data of a run's report.

use splitbrain_check::Operations;
use splitbrain_checker::history::OpIndex;

use crate::faults::{self, Band};
use crate::messages::Diagram;
use crate::results::{NemesisEvent, RunResults};

/// How stale one read was. Both figures are provable lower bounds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ReadStaleness {
    /// The read, by its position in [`Operations::ops`].
    pub op_index: OpIndex,
    /// How many newer versions of the key had been exhibited before the read was invoked.
    pub versions_behind: u64,
    /// For how long a newer version had been exhibited when the read was invoked, in milliseconds.
    pub ms_behind: f64,
}

impl ReadStaleness {
    /// Whether the read was provably stale at all.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.versions_behind > 0 || self.ms_behind > 0.0
    }
}

/// A link to the report of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportLink {
    /// The path of the report, relative to the page with the link.
    pub path: String,
    /// The finding to show, from [`RunResults::anchor_of`].
    pub anchor: Option<String>,
}

impl ReportLink {
    pub(crate) fn href(&self) -> String {
        crate::page::href_at(&self.path, self.anchor.as_deref())
    }
}

/// The output of a run that its report needs.
#[derive(Clone, Copy, Debug)]
pub struct RunData<'a> {
    /// The run's name, `raft-registers-partition`.
    pub title: &'a str,
    /// When the run began, on the wall clock, ready to be shown: `2026-01-31 03:00:12 UTC`.
    pub started: &'a str,
    /// The version of Splitbrain that ran it.
    pub version: &'a str,
    /// What the run found.
    pub results: &'a RunResults,
    /// The ops.
    pub history: &'a Operations,
    /// A description of each op. Empty for register ops, whose text is derived from the history.
    pub texts: &'a [String],
    /// The nemesis events, including the observed roles of the nodes.
    pub nemesis: &'a [NemesisEvent],
    /// The messages to draw, for a Maelstrom program.
    pub diagram: Option<&'a Diagram>,
    /// Staleness of the checked reads. Reads that were not stale may be omitted.
    pub staleness: &'a [ReadStaleness],
    /// The number of client threads. A retired process `p` is replaced by `p + concurrency`, which shares its
    /// lane. With 0, each process has its own lane.
    pub concurrency: u64,
    /// The configuration of the run, name and value, in the order to be shown.
    pub configuration: &'a [(String, String)],
    /// The log files of the nodes, as paths relative to the page.
    pub logs: &'a [String],
    /// The page of the campaign that the run belongs to, relative to this one.
    pub dashboard: Option<&'a str>,
}

impl<'a> RunData<'a> {
    pub(crate) fn dashboard_href(&self) -> Option<String> {
        self.dashboard.map(crate::page::href)
    }

    /// A run without any other data.
    #[must_use]
    pub fn new(results: &'a RunResults, history: &'a Operations) -> Self {
        Self {
            title: "",
            started: "",
            version: "",
            results,
            history,
            texts: &[],
            nemesis: &[],
            diagram: None,
            staleness: &[],
            concurrency: 0,
            configuration: &[],
            logs: &[],
            dashboard: None,
        }
    }
}

/// The interval of the history's clock that a page covers, in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeRange {
    pub(crate) start_ns: u64,
    pub(crate) end_ns: u64,
}

impl TimeRange {
    /// Seconds from the start of the span; negative before it.
    pub(crate) fn seconds(self, at_ns: u64) -> f64 {
        if at_ns >= self.start_ns {
            (at_ns - self.start_ns) as f64 / 1e9
        } else {
            -((self.start_ns - at_ns) as f64 / 1e9)
        }
    }

    /// Whole microseconds from the start of the span, 0 before it.
    pub(crate) fn micros(self, at_ns: u64) -> u64 {
        at_ns.saturating_sub(self.start_ns) / 1_000
    }

    /// The length in seconds.
    pub(crate) fn length_seconds(self) -> f64 {
        self.seconds(self.end_ns)
    }
}

/// The sampling interval for a run of `ops` ops whose history was not held in memory. Its report includes
/// every op whose index is a multiple of the interval, and some others.
#[must_use]
pub fn sample_step(ops: u64) -> u32 {
    const SAMPLE_OPS: u64 = 32_000;
    u32::try_from(ops.div_ceil(SAMPLE_OPS).max(1)).unwrap_or(u32::MAX)
}

impl RunData<'_> {
    /// Whether `history` is a [sample](sample_step) of the run.
    pub(crate) fn is_sampled(&self) -> bool {
        !self.history.origin.is_empty()
    }

    /// How many ops the run had.
    pub(crate) fn ops(&self) -> usize {
        if self.is_sampled() {
            self.results.ops.total as usize
        } else {
            self.history.ops.len()
        }
    }

    /// How precise the times are that are computed from `history`.
    pub(crate) fn precision(&self) -> &'static str {
        if self.is_sampled() { "approximate" } else { "exact" }
    }

    /// How many ops of the run the op at this position stands for.
    pub(crate) fn weight(&self, position: usize) -> u32 {
        let step = sample_step(self.results.ops.total);
        self.history
            .origin
            .get(position)
            .map_or(1, |index| if index.0.is_multiple_of(step) { step } else { 0 })
    }

    /// The interval that the page covers. It starts at 0, so that times match the run's files, unless the
    /// first event is later than both an hour and the run's length, as with absolute timestamps.
    pub(crate) fn span(&self) -> TimeRange {
        let ops = self
            .history
            .ops
            .iter()
            .flat_map(|op| [Some(op.invoked_ns), op.completed_ns]);
        let events = self.nemesis.iter().map(|event| Some(faults::time_ns(event)));
        let (mut first, mut last) = (u64::MAX, 0);
        for at in ops.chain(events).flatten() {
            first = first.min(at);
            last = last.max(at);
        }
        if first > last {
            return TimeRange {
                start_ns: 0,
                end_ns: 1_000_000_000,
            };
        }
        let length = last - first;
        let start_ns = if first > length.max(3_600_000_000_000) {
            first
        } else {
            0
        };
        TimeRange {
            start_ns,
            end_ns: last.max(start_ns.saturating_add(1_000_000)),
        }
    }

    /// The faults as bands of time.
    pub(crate) fn bands(&self) -> Vec<Band> {
        faults::bands(self.results, self.nemesis)
    }
}
