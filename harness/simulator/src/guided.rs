//! Selects the seeds of a coverage-guided simulation.
//!
//! A seed determines a cluster, its settings, a network and faults. Generating them costs almost nothing compared with
//! the run, and most runs reach nothing new. A guided simulation learns which features lead to rare coverage points
//! (`consensus::sim::observations`), generates several seeds, and runs the one with the highest score. A point that is
//! reached often is no longer rare, so the search moves on to others.

use std::collections::HashMap;

use crate::workload::Random;

/// The number of initial seeds that are run unguided, because every coverage point is rare at first.
const WARM_UP_RUNS: u64 = 16;
/// One in this many later seeds is run unguided, so that every feature keeps a chance.
const UNGUIDED_ONE_IN: u64 = 10;
/// The number of seeds from which one is selected.
const CANDIDATES: usize = 16;
/// The average yield is a moving average over about this many runs.
const AVERAGE_WINDOW: u64 = 16;
/// Each feature starts with this many pseudo-runs of average yield, so that a few real runs cannot dominate its score.
const PRIOR_RUNS: f64 = 8.0;

/// The yield of the runs that had one feature.
#[derive(Debug, Default)]
struct FeatureYield {
    runs: f64,
    /// Their total yield above the average.
    surplus: f64,
}

/// The statistics of the runs so far.
#[derive(Debug, Default)]
pub(super) struct Guide {
    runs: u64,
    /// The number of runs that reached each coverage point.
    seen: HashMap<u64, u64>,
    /// The average yield of a run.
    average: f64,
    features: HashMap<String, FeatureYield>,
}

impl Guide {
    /// The seeds of which one is run instead of `seed`.
    pub(super) fn candidates(&self, seed: u64) -> Vec<u64> {
        let mut random = Random::new(seed, "guide");
        if self.runs < WARM_UP_RUNS || random.below(UNGUIDED_ONE_IN) == 0 {
            return vec![seed];
        }
        let others = (1..CANDIDATES).map(|_| random.below(u32::MAX.into()));
        others.chain([seed]).collect()
    }

    /// The expected yield above the average of a run with these features.
    pub(super) fn score(&self, features: &[String]) -> f64 {
        let yields = features.iter().filter_map(|feature| self.features.get(feature));
        yields
            .map(|feature_yield| feature_yield.surplus / (feature_yield.runs + PRIOR_RUNS))
            .sum()
    }

    /// Records the coverage that a run with these features reached in this number of events.
    pub(super) fn learn(&mut self, features: Vec<String>, coverage: &[u64], events: u64) {
        self.runs += 1;
        let mut rarity = 1.0;
        for point in coverage {
            let runs = self.seen.entry(*point).or_default();
            *runs += 1;
            rarity += self.runs as f64 / *runs as f64;
        }
        // Divide by the square root of the cost. Dividing by the full cost would favor clusters that are always down.
        let yielded = (rarity / (events.max(1) as f64).sqrt()).ln();
        self.average += (yielded - self.average) / self.runs.min(AVERAGE_WINDOW) as f64;
        for feature in features {
            let feature_yield = self.features.entry(feature).or_default();
            feature_yield.runs += 1.0;
            feature_yield.surplus += yielded - self.average;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn features(name: &str) -> Vec<String> {
        vec![name.to_owned(), "shared".to_owned()]
    }

    #[test]
    fn features_with_rare_coverage_and_low_cost_score_highest() {
        let mut guide = Guide::default();
        assert_eq!(guide.candidates(7), [7]);
        for round in 0..20 {
            guide.learn(features("dull"), &[1, 2], 1_000);
            guide.learn(features("rich"), &[1, 100 + round], 1_000);
            guide.learn(features("slow"), &[1, 200 + round], 10_000);
        }
        let [dull, slow, rich] = ["dull", "slow", "rich"].map(|name| guide.score(&features(name)));
        assert!(dull < slow && slow < rich, "{dull} {slow} {rich}");
        let unguided = (0..200).filter(|seed| guide.candidates(*seed) == [*seed]);
        assert!((10..30).contains(&unguided.count()));
    }
}
