//! Schedules with a limit on overlapping faults, weights for the fault types, or only some variants of a type.
//!
//! By default, each type has its own timeline, and all can be active at once. With weights or a limit, there is one
//! timeline for each fault that may overlap, and the type of each fault is chosen by weight.

use std::collections::{BTreeMap, BTreeSet};

use rand_chacha::ChaCha8Rng;

use super::generate::{Bag, draw_fault, finish};
use super::{FaultKind, FaultSpec, Intervals, Schedule, ScheduleError};
use crate::rng;

/// The first random stream of the timelines, above those of the fault types.
const STREAM: u64 = 1 << 16;

/// How the fault types of a generated schedule are mixed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mixture {
    /// The maximum number of simultaneous faults. `None` allows one of each type.
    pub overlap: Option<usize>,
    /// The relative frequency of each type. The default is 1.
    pub weights: BTreeMap<FaultKind, u32>,
    /// The variants to use. A type with none in this set uses all of its variants.
    pub variants: BTreeSet<FaultSpec>,
}

impl Mixture {
    /// Whether it is the default mixture.
    #[must_use]
    pub fn is_none(&self) -> bool {
        *self == Self::default()
    }

    /// Whether each type has its own timeline.
    fn keeps_kinds_apart(&self) -> bool {
        self.overlap.is_none() && self.weights.is_empty()
    }

    fn validate(&self, kinds: &BTreeSet<FaultKind>) -> Result<(), ScheduleError> {
        if self.overlap == Some(0) {
            return Err(ScheduleError::NoOverlap);
        }
        for (kind, weight) in &self.weights {
            if *weight == 0 {
                return Err(ScheduleError::NoWeight(*kind));
            }
            if !kinds.contains(kind) {
                return Err(ScheduleError::WeightOfNoFault(*kind));
            }
        }
        Ok(())
    }

    fn weight(&self, kind: FaultKind) -> u64 {
        self.weights.get(&kind).map_or(1, |weight| u64::from(*weight))
    }

    /// Picks one of `kinds`, which must not be empty, by weight.
    fn draw(&self, kinds: &[FaultKind], rng: &mut ChaCha8Rng) -> FaultKind {
        rng::pick(kinds, |kind| self.weight(kind), rng)
            .expect("there is a kind, and every kind weighs something")
    }
}

/// A timeline: the start of its next fault, and its random stream.
struct Lane {
    next_ms: u64,
    rng: ChaCha8Rng,
}

impl Schedule {
    /// Like [`Schedule::generate`], with a mixture.
    ///
    /// # Errors
    /// As [`Schedule::generate`], or if the overlap or a weight is 0, or a weight is for a type that is not in `kinds`.
    pub fn generate_mixed(
        seed: u64,
        kinds: &[FaultKind],
        time_limit_ms: u64,
        intervals: &Intervals,
        count: usize,
        mixture: &Mixture,
    ) -> Result<Self, ScheduleError> {
        if mixture.keeps_kinds_apart() {
            return Self::apart(seed, kinds, time_limit_ms, intervals, count, &mixture.variants);
        }
        let kinds: BTreeSet<FaultKind> = kinds.iter().copied().collect();
        mixture.validate(&kinds)?;
        if kinds.is_empty() {
            return Ok(Self::default());
        }
        intervals.validate(time_limit_ms)?;
        let mut bags = BTreeMap::new();
        for kind in &kinds {
            let rng = rng::from_seed_and_stream(seed, kind.stream());
            bags.insert(*kind, (Bag::of(*kind, count, &mixture.variants)?, rng));
        }
        let lanes = mixture.overlap.unwrap_or(kinds.len()).min(kinds.len()) as u64;
        let lanes = (0..lanes).map(|lane| {
            let mut rng = rng::from_seed_and_stream(seed, STREAM + lane);
            let next_ms = intervals.first_ms(time_limit_ms, &mut rng);
            Lane { next_ms, rng }
        });
        let mut lanes: Vec<Lane> = lanes.collect();
        let mut free_ms: BTreeMap<FaultKind, u64> = kinds.iter().map(|kind| (*kind, 0)).collect();
        let mut events = Vec::new();
        let latest_ms = intervals.latest_ms(time_limit_ms);
        while let Some(lane) = lanes.iter_mut().min_by_key(|lane| lane.next_ms)
            && lane.next_ms <= latest_ms
        {
            let is_free = |kind: &&FaultKind| free_ms[*kind] <= lane.next_ms;
            let free: Vec<FaultKind> = kinds.iter().filter(is_free).copied().collect();
            if free.is_empty() {
                // Every type is active or has just been healed, so the lane waits for the first that is available.
                lane.next_ms = free_ms.values().copied().min().unwrap_or(u64::MAX);
                continue;
            }
            let kind = mixture.draw(&free, &mut lane.rng);
            let (bag, rng) = bags.get_mut(&kind).expect("each kind has a bag");
            let fault = draw_fault(bag, lane.next_ms, time_limit_ms, intervals, rng);
            lane.next_ms = fault.stop_ms + intervals.gap(&mut lane.rng);
            free_ms.insert(kind, fault.stop_ms + intervals.gap_ms.0.max(1));
            events.push(fault);
        }
        Ok(finish(events, count))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::grudge::PartitionShape;
    use crate::node::NodeSet;

    const KINDS: [FaultKind; 4] = [
        FaultKind::Partition,
        FaultKind::Kill,
        FaultKind::Loss,
        FaultKind::Drift,
    ];

    fn mixture(overlap: Option<usize>, weights: &[(FaultKind, u32)]) -> Mixture {
        Mixture {
            overlap,
            weights: weights.iter().copied().collect(),
            variants: BTreeSet::new(),
        }
    }

    fn generate(seed: u64, limit_ms: u64, mixture: &Mixture) -> Result<Schedule, ScheduleError> {
        let intervals = Intervals::for_time_limit(limit_ms);
        Schedule::generate_mixed(seed, &KINDS, limit_ms, &intervals, 5, mixture)
    }

    /// The maximum number of faults that are active at once.
    fn most_at_once(schedule: &Schedule) -> usize {
        let in_force = |at_ms: u64| {
            let is = |fault: &&super::super::ScheduledFault| (fault.start_ms..fault.stop_ms).contains(&at_ms);
            schedule.events.iter().filter(is).count()
        };
        let starts = schedule.events.iter().map(|fault| in_force(fault.start_ms));
        starts.max().unwrap_or(0)
    }

    fn count(schedule: &Schedule, kind: FaultKind) -> usize {
        let of_kind = schedule
            .events
            .iter()
            .filter(|fault| fault.variant.kind() == kind);
        of_kind.count()
    }

    #[test]
    fn kinds_are_drawn_by_their_weights() {
        let heavy = mixture(Some(1), &[(FaultKind::Partition, 8)]);
        let (mut partitions, mut kills) = (0, 0);
        for seed in 0..200 {
            let schedule = generate(seed, 60_000, &heavy).unwrap();
            partitions += count(&schedule, FaultKind::Partition);
            kills += count(&schedule, FaultKind::Kill);
        }
        assert!(kills > 100 && partitions > 5 * kills, "{partitions} and {kills}");
    }

    #[test]
    fn a_mixture_that_says_nothing_changes_nothing() {
        let intervals = Intervals::for_time_limit(30_000);
        assert_eq!(
            generate(7, 30_000, &Mixture::default()),
            Schedule::generate(7, &KINDS, 30_000, &intervals, 5)
        );
    }

    #[test]
    fn only_the_variants_that_are_named_strike() {
        let isolated = FaultSpec::partition(PartitionShape::IsolatedLeader);
        let all = FaultKind::Kill.at(NodeSet::All);
        for overlap in [None, Some(2)] {
            let only = Mixture {
                variants: BTreeSet::from([isolated, all]),
                ..mixture(overlap, &[])
            };
            let (mut partitions, mut others) = (0, BTreeSet::new());
            for seed in 0..20 {
                for fault in generate(seed, 30_000, &only).unwrap().events {
                    match fault.variant.kind() {
                        FaultKind::Partition => {
                            assert_eq!(fault.variant, isolated);
                            partitions += 1;
                        }
                        FaultKind::Loss => drop(others.insert(fault.variant)),
                        _ => {}
                    }
                }
            }
            assert!(
                partitions > 40 && others.len() == 3,
                "{partitions} partitions, {others:?}"
            );
        }
        let of_two = Schedule::generate_mixed(
            1,
            &[FaultKind::Partition],
            30_000,
            &Intervals::for_time_limit(30_000),
            2,
            &Mixture {
                variants: BTreeSet::from([FaultSpec::partition(PartitionShape::Bridge)]),
                ..Mixture::default()
            },
        );
        let error = of_two.unwrap_err().to_string();
        assert!(
            error.contains("partition bridge is impossible in a cluster of 2"),
            "{error}"
        );
    }

    #[test]
    fn what_makes_no_sense_is_refused() {
        for (wrong, told) in [
            (mixture(Some(0), &[]), "an overlap of 0 allows no fault"),
            (mixture(None, &[(FaultKind::Kill, 0)]), "the weight of kill is 0"),
            (
                mixture(None, &[(FaultKind::Pause, 2)]),
                "a weight is given for pause",
            ),
        ] {
            let error = generate(1, 30_000, &wrong).unwrap_err().to_string();
            assert!(error.contains(told), "{error}");
        }
    }

    proptest! {
        #[test]
        fn no_more_are_in_force_than_may_be(seed: u64, overlap in 1_usize..6, weight in 1_u32..20, limit_ms in 5_000_u64..90_000) {
            let mixture = mixture(Some(overlap), &[(FaultKind::Loss, weight)]);
            let schedule = generate(seed, limit_ms, &mixture).unwrap();
            prop_assert!(!schedule.events.is_empty());
            prop_assert!(most_at_once(&schedule) <= overlap);
            prop_assert_eq!(schedule.validate(5), Ok(()));
            prop_assert_eq!(generate(seed, limit_ms, &mixture).unwrap(), schedule.clone());
            let intervals = Intervals::for_time_limit(limit_ms);
            for fault in &schedule.events {
                prop_assert!(fault.start_ms >= intervals.head_ms);
                prop_assert!(fault.stop_ms <= limit_ms - intervals.tail_ms);
                let least_ms = intervals.fault_ms.0;
                prop_assert!((least_ms..=intervals.fault_ms.1).contains(&(fault.stop_ms - fault.start_ms)));
            }
        }
    }
}
