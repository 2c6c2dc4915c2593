//! What a search learns of faults: which features of them lead to something new.

use serde::{Deserialize, Serialize};
use splitbrain_collections::SortedMap;
use splitbrain_nemesis::schedule::Feature;

/// What counts of earlier runs when another one has ended: what was worth it at first need not stay so.
const REMEMBERED: f64 = 0.98;
/// So many faults are imagined of each feature, as fruitful as all others: few real ones say little.
const IMAGINED: f64 = 8.0;
/// The weight of a feature that is as fruitful as all others.
const USUAL: f64 = 100.0;
/// By how much it may come more often or more seldom. Every feature keeps a chance.
const FACTOR_MAX: f64 = 4.0;

/// How often each feature was tried, and led to something new.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Worth {
    all: Tally,
    features: SortedMap<String, Tally>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Tally {
    faults: f64,
    fruitful: f64,
}

impl Tally {
    fn add(&mut self, is_fruitful: bool) {
        self.faults += 1.0;
        self.fruitful += f64::from(u8::from(is_fruitful));
    }
}

impl Worth {
    /// Takes the faults of a run into account, each with its features, and whether it led to something new.
    pub(super) fn learn(&mut self, faults: impl IntoIterator<Item = (Vec<Feature>, bool)>) {
        for tally in self.features.values_mut().chain([&mut self.all]) {
            tally.faults *= REMEMBERED;
            tally.fruitful *= REMEMBERED;
        }
        for (features, is_fruitful) in faults {
            self.all.add(is_fruitful);
            for feature in features {
                self.features
                    .entry(feature.to_string())
                    .or_default()
                    .add(is_fruitful);
            }
        }
    }

    /// How often faults with this feature should be drawn; [`USUAL`] where nothing speaks for or against it.
    pub(super) fn weight(&self, feature: Feature) -> u32 {
        // One imagined fruitful fault keeps all of this above 0.
        let usual = (self.all.fruitful + 1.0) / (self.all.faults + IMAGINED);
        let tally = self
            .features
            .get(&feature.to_string())
            .copied()
            .unwrap_or_default();
        let share = (tally.fruitful + IMAGINED * usual) / (tally.faults + IMAGINED);
        (USUAL * (share / usual).clamp(1.0 / FACTOR_MAX, FACTOR_MAX)) as u32
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_nemesis::schedule::FaultKind;

    use super::*;

    const KILL: Feature = Feature::Kind(FaultKind::Kill);
    const PAUSE: Feature = Feature::Kind(FaultKind::Pause);

    #[test]
    fn what_leads_to_something_new_comes_more_often_and_nothing_is_given_up() {
        let mut worth = Worth::default();
        assert_eq!((worth.weight(KILL), worth.weight(PAUSE)), (100, 100));
        for _ in 0..50 {
            worth.learn([(vec![KILL], true), (vec![PAUSE], false), (vec![PAUSE], false)]);
        }
        assert!(worth.weight(KILL) > 250, "{}", worth.weight(KILL));
        assert!((25..60).contains(&worth.weight(PAUSE)), "{}", worth.weight(PAUSE));
        // Once kills have shown all that they can, they lose what they were ahead.
        for _ in 0..300 {
            worth.learn([(vec![KILL], false), (vec![PAUSE], true)]);
        }
        assert!(worth.weight(PAUSE) > worth.weight(KILL));
    }

    #[test]
    fn one_fault_says_little() {
        let mut worth = Worth::default();
        worth.learn([(vec![KILL], true), (vec![PAUSE], false)]);
        assert!(worth.weight(KILL) < 150 && worth.weight(PAUSE) > 70);
    }
}
