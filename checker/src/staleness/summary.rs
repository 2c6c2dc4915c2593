//! Staleness statistics.

use super::{ReadAnomaly, ReadStaleness, Staleness};
use crate::stats::quantile;

/// A summary of the staleness of a history's reads. All figures are lower bounds.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct StalenessSummary {
    /// Reads that were measured.
    pub reads: u64,
    /// Reads that were provably stale.
    pub stale_reads: u64,
    /// Stale reads per million reads.
    pub stale_per_million: f64,
    /// Maximum staleness, in versions of the key.
    pub versions_behind_max: u64,
    /// 99th percentile over all reads (nearest rank), in versions.
    pub versions_behind_p99: u64,
    /// Maximum staleness, in milliseconds.
    pub ms_behind_max: f64,
    /// 99th percentile over all reads (nearest rank), in milliseconds.
    pub ms_behind_p99: f64,
    /// Reads of a value whose write was invoked after they returned.
    pub future_reads: u64,
    /// Reads of a value that was never written.
    pub phantom_reads: u64,
}

impl ReadStaleness {
    /// Whether a newer value had provably been exhibited before the read was invoked.
    #[must_use]
    pub fn is_stale(&self) -> bool {
        self.versions_behind > 0
    }

    /// [`ReadStaleness::behind_ns`] in milliseconds.
    #[must_use]
    pub fn ms_behind(&self) -> f64 {
        ms(self.behind_ns)
    }
}

impl Staleness {
    /// Summarizes all reads.
    #[must_use]
    pub fn summary(&self) -> StalenessSummary {
        self.summary_of(|_| true)
    }

    /// Summarizes the reads that `which` selects, such as those of one read mode.
    #[must_use]
    pub fn summary_of(&self, which: impl Fn(&ReadStaleness) -> bool) -> StalenessSummary {
        let reads: Vec<&ReadStaleness> = self.reads.iter().filter(|read| which(read)).collect();
        let count = |of: fn(&ReadStaleness) -> bool| reads.iter().filter(|read| of(read)).count() as u64;
        let stale_reads = count(ReadStaleness::is_stale);
        let versions = sorted(reads.iter().map(|read| read.versions_behind));
        let times = sorted(reads.iter().map(|read| read.behind_ns));
        StalenessSummary {
            reads: reads.len() as u64,
            stale_reads,
            stale_per_million: stale_reads as f64 * 1e6 / (reads.len().max(1) as f64),
            versions_behind_max: versions.last().copied().unwrap_or(0),
            versions_behind_p99: quantile(&versions, 0.99).unwrap_or(0),
            ms_behind_max: ms(times.last().copied().unwrap_or(0)),
            ms_behind_p99: ms(quantile(&times, 0.99).unwrap_or(0)),
            future_reads: count(|read| read.anomaly == Some(ReadAnomaly::Future)),
            phantom_reads: count(|read| read.anomaly == Some(ReadAnomaly::Phantom)),
        }
    }
}

fn sorted(values: impl Iterator<Item = u64>) -> Vec<u64> {
    let mut values: Vec<u64> = values.collect();
    values.sort_unstable();
    values
}

fn ms(ns: u64) -> f64 {
    ns as f64 / 1e6
}
