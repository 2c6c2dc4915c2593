//! The revisions at which no hidden update can have taken effect.

use std::collections::BTreeMap;

/// Disjoint ranges that are not adjacent, from the first revision of each to its last.
#[derive(Clone, Default)]
pub(super) struct Revisions(BTreeMap<i64, i64>);

impl Revisions {
    pub(super) fn bytes(&self) -> usize {
        self.0.len() * 2 * size_of::<(i64, i64)>()
    }

    fn range_of(&self, revision: i64) -> Option<(i64, i64)> {
        let (first, last) = self.0.range(..=revision).next_back()?;
        (revision <= *last).then_some((*first, *last))
    }

    pub(super) fn insert(&mut self, mut first: i64, mut last: i64) {
        if let Some(before) = self.range_of(first.saturating_sub(1)) {
            first = before.0;
        }
        while let Some((&start, &end)) = self.0.range(first..=last.saturating_add(1).max(first)).next() {
            self.0.remove(&start);
            last = last.max(end);
        }
        self.0.insert(first, last);
    }

    /// The greatest other revision below this one.
    pub(super) fn free_before(&self, revision: i64) -> Option<i64> {
        let last = revision.checked_sub(1)?;
        self.range_of(last)
            .map_or(Some(last), |(first, _)| first.checked_sub(1))
    }

    /// The least other revision above this one.
    pub(super) fn free_after(&self, revision: i64) -> Option<i64> {
        let first = revision.checked_add(1)?;
        self.range_of(first)
            .map_or(Some(first), |(_, last)| last.checked_add(1))
    }
}
