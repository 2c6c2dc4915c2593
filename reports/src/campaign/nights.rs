//! Statistics for each nightly run.

use super::results::{Night, State};

/// The number of units in each state, indexed by [`State::place`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Counts(pub(crate) [u64; State::ALL.len()]);

impl Counts {
    pub(crate) fn add(&mut self, state: State) {
        self.0[state.place()] += 1;
    }

    pub(crate) fn of(&self, state: State) -> u64 {
        self.0[state.place()]
    }

    pub(crate) fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    pub(crate) fn finished(&self) -> u64 {
        self.total() - self.of(State::NotRun)
    }

    /// The most severe state, or `None` if there are no units.
    pub(crate) fn worst(&self) -> Option<State> {
        State::ALL.into_iter().rev().find(|state| self.of(*state) > 0)
    }
}

/// The statistics of one nightly run.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct NightFigures {
    pub(crate) name: String,
    /// Units without a mutant.
    pub(crate) clean: Counts,
    /// Units with a mutant.
    pub(crate) planted: Counts,
    /// The time to detection of each run with a violation, in ascending order.
    pub(crate) detected_ms: Vec<u64>,
    /// The checker time of each checked run, in ascending order.
    pub(crate) check_ms: Vec<u64>,
}

impl NightFigures {
    pub(crate) fn new(night: &Night) -> Self {
        let (mut clean, mut planted) = (Counts::default(), Counts::default());
        for unit in night.runs() {
            let counts = if unit.planted { &mut planted } else { &mut clean };
            counts.add(unit.state);
        }
        let sorted = |values: &mut dyn Iterator<Item = u64>| {
            let mut values: Vec<u64> = values.collect();
            values.sort_unstable();
            values
        };
        Self {
            name: night.name.clone(),
            clean,
            planted,
            detected_ms: sorted(&mut night.runs().filter_map(|unit| unit.detected_ms)),
            check_ms: sorted(&mut night.runs().filter_map(|unit| unit.check_ms)),
        }
    }

    /// The counts for all units, with or without a mutant.
    pub(crate) fn all(&self) -> Counts {
        let mut all = self.clean;
        for (sum, planted) in all.0.iter_mut().zip(self.planted.0) {
            *sum += planted;
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_state_wins_regardless_of_counts() {
        let mut counts = Counts::default();
        assert_eq!(counts.worst(), None);
        for state in State::ALL {
            counts.add(State::Pass);
            counts.add(state);
            assert_eq!(counts.worst(), Some(state));
        }
        assert_eq!((counts.total(), counts.finished()), (10, 9));
    }
}
