//! Which seeds a guided simulation runs.
//!
//! A seed draws a cluster, its settings, a network and faults, and to draw them costs next to nothing beside the run. Most of what is
//! drawn makes a dull run. A guided simulation learns which features go with rare sights (`consensus::sim::coverage`), draws several seeds,
//! and runs the one that promises most. What it has seen often is no longer rare, so it moves on by itself.

use std::collections::HashMap;

use crate::workload::Random;

/// So many seeds are first run as they are given: until then everything looks rare.
const WARM_UP_RUNS: u64 = 16;
/// One in so many later seeds is run as it is given, so that every feature keeps a chance.
const UNGUIDED_ONE_IN: u64 = 10;
/// Of how many seeds one is chosen.
const CANDIDATES: usize = 16;
/// The usual yield is a moving average over about so many runs.
const AVERAGE_WINDOW: u64 = 16;
/// Each feature starts with so many imagined runs of usual yield, so that a few real ones cannot sway it.
const PRIOR_RUNS: f64 = 8.0;

/// What the runs with one feature have yielded.
#[derive(Debug, Default)]
struct FeatureYield {
    runs: f64,
    /// By how much more than was usual, in all.
    surplus: f64,
}

/// What was learned so far.
#[derive(Debug, Default)]
pub(super) struct Guide {
    runs: u64,
    /// How many runs have shown each sight.
    seen: HashMap<u64, u64>,
    /// What a run usually yields.
    average: f64,
    features: HashMap<String, FeatureYield>,
}

impl Guide {
    /// The seeds of which one is to be run in the place of `seed`.
    pub(super) fn candidates(&self, seed: u64) -> Vec<u64> {
        let mut random = Random::new(seed, "guide");
        if self.runs < WARM_UP_RUNS || random.below(UNGUIDED_ONE_IN) == 0 {
            return vec![seed];
        }
        let others = (1..CANDIDATES).map(|_| random.below(u32::MAX.into()));
        others.chain([seed]).collect()
    }

    /// How much more than usual a run with these features is expected to yield.
    pub(super) fn score(&self, features: &[String]) -> f64 {
        let yields = features.iter().filter_map(|feature| self.features.get(feature));
        yields
            .map(|feature_yield| feature_yield.surplus / (feature_yield.runs + PRIOR_RUNS))
            .sum()
    }

    /// Takes into account what a run with these features showed, in so many events.
    pub(super) fn learn(&mut self, features: Vec<String>, coverage: &[u64], events: u64) {
        self.runs += 1;
        let mut rarity = 1.0;
        for point in coverage {
            let runs = self.seen.entry(*point).or_default();
            *runs += 1;
            rarity += self.runs as f64 / *runs as f64;
        }
        // Cost counts by its square root: in full, clusters that are down all the time would win.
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
