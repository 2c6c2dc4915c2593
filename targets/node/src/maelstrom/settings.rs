//! The settings that the runner passes to all hosts of a run, through a file in the sandbox.

use std::path::PathBuf;
use std::time::Duration;

use nix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The directory of the files that the runner and the hosts share.
pub const SHARED_DIR: &str = "/run/maelstrom";
/// The file in it that holds the [`Settings`] as JSON.
pub const SETTINGS_FILE: &str = "settings.json";
/// The file in it that lists the blocked links, in the format of the nemesis.
pub const BLOCKED_FILE: &str = "blocked";

/// The settings of a run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Settings {
    /// The names of all nodes, in order.
    pub names: Vec<String>,
    /// The journal of each node.
    pub journals: Vec<PathBuf>,
    /// The zero of the history's clock, as [`monotonic_ns`] reads it.
    pub origin_ns: u64,
    /// The seed of the latencies.
    pub seed: u64,
    /// The latency of messages that involve no client.
    pub latency: Latency,
    /// The request that follows `init`, if the workload has one.
    pub greeting: Option<Map<String, Value>>,
    /// Whether the journal repeats the body of a message when it is received.
    pub repeats_bodies: bool,
}

/// A distribution of latencies, with its mean in milliseconds.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Latency {
    /// Always the mean.
    Constant(u32),
    /// Uniform between zero and twice the mean.
    Uniform(u32),
    /// Exponential.
    Exponential(u32),
}

impl Default for Latency {
    fn default() -> Self {
        Self::Constant(0)
    }
}

impl Latency {
    /// The latency in nanoseconds that belongs to 64 random bits.
    pub(super) fn sample_ns(self, random: u64) -> u64 {
        let unit = (random >> 11) as f64 / (1_u64 << 53) as f64;
        let (mean_ms, factor) = match self {
            Self::Constant(mean_ms) => (mean_ms, 1.0),
            Self::Uniform(mean_ms) => (mean_ms, 2.0 * unit),
            Self::Exponential(mean_ms) => (mean_ms, -(1.0 - unit).ln()),
        };
        (f64::from(mean_ms) * factor * 1e6) as u64
    }
}

/// The monotonic clock, which all processes share and clock faults leave alone.
///
/// # Panics
/// Never: Linux has this clock.
#[must_use]
pub fn monotonic_ns() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("Linux has this clock");
    Duration::from(now).as_nanos() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_distribution_has_its_mean() {
        for latency in [Latency::Constant, Latency::Uniform, Latency::Exponential] {
            let samples = (0..4096).map(|step| latency(100).sample_ns((step << 52) + (1 << 51)));
            assert_eq!((samples.sum::<u64>() as f64 / 4096e6).round() as u64, 100);
        }
    }
}
