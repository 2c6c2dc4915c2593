//! How much of a system's behaviour a search has seen, from the sights of its runs.

use std::collections::BTreeMap;
use std::fs;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::events::FileEvent;

use crate::report::coverage::{Sight, Sights};
use crate::store::RunDirectory;

/// The sights and the file operations of a run; none where it was cut short.
pub(super) fn sights_of(run: &RunDirectory) -> (Vec<Sight>, Vec<FileEvent>) {
    let text = fs::read_to_string(run.sights()).unwrap_or_default();
    serde_json::from_str::<Sights>(&text)
        .map(|file| (file.sights, file.file_events))
        .unwrap_or_default()
}

/// All that was ever seen of a system.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Seen {
    /// Each sight with how often it was seen.
    sights: BTreeMap<String, Known>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Known {
    text: String,
    times: u64,
}

impl Seen {
    /// Takes a sight into account. Returns whether it is new.
    pub(super) fn add(&mut self, sight: &Sight) -> bool {
        let known = self.sights.entry(sight.id.clone()).or_insert_with(|| Known {
            text: sight.text.clone(),
            times: 0,
        });
        known.times += 1;
        known.times == 1
    }

    /// How many there are.
    pub(super) fn count(&self) -> usize {
        self.sights.len()
    }

    /// How many there probably are at least, those included that nobody has seen yet (Chao, 1984: from how many were seen once
    /// and twice).
    pub(super) fn estimated(&self) -> usize {
        let [once, twice] = [1, 2].map(|times| self.seen(times) as f64);
        self.count() + (once * (once - 1.0) / (2.0 * (twice + 1.0))).round() as usize
    }

    /// How likely the next sight is a new one (Good and Turing: the share of those that were seen once).
    pub(super) fn chance_of_new(&self) -> f64 {
        let all: u64 = self.sights.values().map(|known| known.times).sum();
        match all {
            0 => 1.0,
            _ => self.seen(1) as f64 / all as f64,
        }
    }

    fn seen(&self, times: u64) -> usize {
        self.sights.values().filter(|known| known.times == times).count()
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn sight(number: u64, fault: Option<u32>) -> Sight {
        Sight {
            id: format!("{number:016x}"),
            text: format!("sight {number}"),
            fault,
            at_ms: 0,
        }
    }

    /// Two thousand looks at a behaviour of 300 things, of which some are far more common than others.
    #[test]
    fn how_much_is_left_to_see_is_estimated_from_what_was_seen_once() {
        let mut random = crate::workload::Random::new(5, "sights");
        let mut seen = Seen::default();
        let mut look = |looks: u32, seen: &mut Seen| {
            for _ in 0..looks {
                let rank = (random.unit() * random.unit() * 300.0) as u64;
                seen.add(&sight(rank, None));
            }
        };
        look(300, &mut seen);
        let early = (seen.count(), seen.estimated(), seen.chance_of_new());
        look(5_000, &mut seen);
        let late = (seen.count(), seen.estimated(), seen.chance_of_new());
        assert!(early.1 > early.0 + 20 && early.2 > 0.15, "{early:?}");
        assert!(late.0 > 250 && late.1 < 330 && late.2 < 0.02, "{late:?}");
    }
}
