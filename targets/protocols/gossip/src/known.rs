//! Digests: the set of known updates, as ranges of sequence numbers per origin. There is usually one range starting at
//! 1. A lost rumor leaves a gap until anti-entropy fills it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;

use crate::message::Dot;

/// An inclusive range of sequence numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Range {
    /// The first number.
    pub first: u64,
    /// The last number.
    pub last: u64,
}

/// A set of update IDs (dots).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Known(
    /// Each origin's ranges, ascending and neither overlapping nor adjacent.
    BTreeMap<NodeId, Vec<Range>>,
);

impl Known {
    /// Whether the set contains this update.
    #[must_use]
    pub fn has(&self, dot: Dot) -> bool {
        let ranges = self.of(dot.origin);
        let next = ranges.partition_point(|range| range.last < dot.number);
        ranges.get(next).is_some_and(|range| range.first <= dot.number)
    }

    /// Adds an update.
    pub fn add(&mut self, dot: Dot) {
        let (first, last) = (dot.number, dot.number);
        insert_range(self.0.entry(dot.origin).or_default(), Range { first, last });
    }

    /// Adds this update and all earlier ones from its origin, ignoring gaps. Only a mutant uses it.
    pub(crate) fn add_all_up_to(&mut self, dot: Dot) {
        let (first, last) = (1, dot.number);
        insert_range(self.0.entry(dot.origin).or_default(), Range { first, last });
    }

    /// Adds all updates in `other`.
    pub fn join(&mut self, other: &Self) {
        for (origin, ranges) in &other.0 {
            let ours = self.0.entry(*origin).or_default();
            ranges.iter().for_each(|range| insert_range(ours, *range));
        }
    }

    /// The highest sequence number from `origin`, or 0 if there is none.
    #[must_use]
    pub fn last(&self, origin: NodeId) -> u64 {
        self.of(origin).last().map_or(0, |range| range.last)
    }

    /// The updates that `other` lacks, in dot order.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Vec<(NodeId, Range)> {
        let mut difference = Vec::new();
        for (origin, ranges) in &self.0 {
            let theirs = other.of(*origin);
            for range in ranges {
                let mut first = range.first;
                let met = theirs.partition_point(|known| known.last < first);
                for known in theirs[met..].iter().take_while(|known| known.first <= range.last) {
                    if first < known.first {
                        let last = known.first - 1;
                        difference.push((*origin, Range { first, last }));
                    }
                    first = known.last.saturating_add(1);
                }
                if first <= range.last {
                    let last = range.last;
                    difference.push((*origin, Range { first, last }));
                }
            }
        }
        difference
    }

    /// The subset up to and including `dot`, in dot order.
    #[must_use]
    pub fn until(&self, dot: Dot) -> Self {
        let mut known = self.clone();
        known.0.retain(|origin, _| *origin <= dot.origin);
        if let Some(ranges) = known.0.get_mut(&dot.origin) {
            ranges.retain(|range| range.first <= dot.number);
            if let Some(range) = ranges.last_mut() {
                range.last = range.last.min(dot.number);
            }
        }
        known
    }

    /// The ranges of a node.
    #[must_use]
    pub fn of(&self, origin: NodeId) -> &[Range] {
        self.0.get(&origin).map_or(&[], Vec::as_slice)
    }

    /// The origins of the updates.
    pub fn origins(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.keys().copied()
    }
}

/// Adds a range, coalescing it with overlapping and adjacent ones.
fn insert_range(ranges: &mut Vec<Range>, new: Range) {
    let start = ranges.partition_point(|range| range.last.saturating_add(1) < new.first);
    let end = ranges.partition_point(|range| range.first <= new.last.saturating_add(1));
    let touched = &ranges[start..end];
    let first = touched
        .first()
        .map_or(new.first, |range| range.first.min(new.first));
    let last = touched.last().map_or(new.last, |range| range.last.max(new.last));
    ranges.splice(start..end, [Range { first, last }]);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    /// Uses few nodes and numbers, so that sets overlap.
    fn dots() -> impl Strategy<Value = BTreeSet<Dot>> {
        let dot = (1..4u16, 1..30u64).prop_map(|(origin, number)| Dot {
            origin: NodeId(origin),
            number,
        });
        prop::collection::btree_set(dot, 0..60)
    }

    fn known(dots: &BTreeSet<Dot>) -> Known {
        let mut known = Known::default();
        dots.iter().for_each(|dot| known.add(*dot));
        known
    }

    /// All dots of some ranges, one by one.
    fn all(ranges: impl IntoIterator<Item = (NodeId, Range)>) -> Vec<Dot> {
        let dots = |(origin, range): (NodeId, Range)| {
            (range.first..=range.last).map(move |number| Dot { origin, number })
        };
        ranges.into_iter().flat_map(dots).collect()
    }

    proptest! {
        #![proptest_config(splitbrain_stage::simulation::seeded(256))]

        /// Compares with a plain set as the model.
        #[test]
        fn ranges_behave_like_a_set_of_dots(a in dots(), b in dots(), order in any::<u64>(), at in (1..4u16, 1..30u64)) {
            let (ours, theirs) = (known(&a), known(&b));
            let (origin, number) = (NodeId(at.0), at.1);
            let dot = Dot { origin, number };
            prop_assert_eq!(ours.has(dot), a.contains(&dot));
            let last = a.iter().filter(|dot| dot.origin == origin).map(|dot| dot.number).max();
            prop_assert_eq!(ours.last(origin), last.unwrap_or(0));
            let lacking: Vec<Dot> = a.difference(&b).copied().collect();
            prop_assert_eq!(all(ours.difference(&theirs)), lacking);
            let until: BTreeSet<Dot> = a.range(..=dot).copied().collect();
            let mut cut = ours.until(dot);
            cut.0.retain(|_, ranges| !ranges.is_empty());
            prop_assert_eq!(cut, known(&until));
            let mut joined = ours.clone();
            joined.join(&theirs);
            prop_assert_eq!(&joined, &known(&a.union(&b).copied().collect()));
            // Insertion order does not matter.
            let mut shuffled: Vec<Dot> = a.iter().copied().collect();
            shuffled.sort_by_key(|dot| (dot.number ^ order).wrapping_mul(0x9E37_79B9_7F4A_7C15));
            let mut again = Known::default();
            shuffled.iter().for_each(|dot| again.add(*dot));
            prop_assert_eq!(again, ours);
        }
    }
}
