//! How often a test fails, and how many clean runs show that it no longer does.

use serde::{Deserialize, Serialize};

/// The conclusive runs of one test on builds that have the bug. The run that found the bug is not among them, because it
/// was selected for failing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FailureRate {
    pub(crate) failed: u32,
    pub(crate) runs: u32,
}

impl FailureRate {
    /// The probability that this many further runs are all clean, although the bug is still there. It averages over all
    /// rates that fit the runs so far, from a uniform prior (Laplace's rule of succession), so a rate that was measured
    /// with few runs requires more evidence.
    pub(crate) fn chance_of_clean(self, runs: u32) -> f64 {
        (0..runs)
            .map(|clean| self.chance_of_another_clean(clean))
            .product()
    }

    /// The same with one more run, which failed.
    pub(crate) fn with_failure(self) -> Self {
        Self {
            failed: self.failed + 1,
            runs: self.runs + 1,
        }
    }

    /// The probability that the next run fails.
    pub(crate) fn expected(self) -> f64 {
        1.0 - self.chance_of_another_clean(0)
    }

    /// The number of clean runs after which that probability is at most `risk`, which must be positive.
    pub(crate) fn clean_runs_needed(self, risk: f64) -> u32 {
        let (mut clean, mut chance) = (0, 1.0);
        while chance > risk {
            chance *= self.chance_of_another_clean(clean);
            clean += 1;
        }
        clean
    }

    fn chance_of_another_clean(self, clean: u32) -> f64 {
        let runs = f64::from(self.runs) + f64::from(clean);
        (runs - f64::from(self.failed.min(self.runs)) + 1.0) / (runs + 2.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rarer_or_less_measured_bug_needs_more_clean_runs() {
        let needed = |failed, runs| FailureRate { failed, runs }.clean_runs_needed(0.011);
        assert_eq!([needed(4, 4), needed(1, 1), needed(0, 0)], [4, 12, 90]);
        // With many runs, the result approaches that for a known rate: (2/3)^12 < 0.011.
        assert_eq!(needed(1000, 3000), 12);
        let once = FailureRate { failed: 1, runs: 1 };
        assert!((once.chance_of_clean(5) - 2.0 / 42.0).abs() < 1e-12);
    }
}
