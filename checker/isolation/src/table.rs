//! The writes of integers, by key and value.

use rustc_hash::FxHashMap;

use crate::numbers::NONE;

/// A map from a key and an integer to a number. It uses an array for keys whose integers are dense.
#[derive(Debug)]
pub(crate) struct Table {
    /// For each key, the start of its part of `places`, its smallest integer, and the length.
    ranges: Vec<(u32, i64, u32)>,
    places: Vec<u32>,
    /// The entries of keys with sparse integers.
    others: FxHashMap<(u32, i64), u32>,
}

/// A key is dense if it needs at most this many slots per value, plus a constant.
const PLACES_PER_VALUE: u64 = 4;
const MORE_PLACES: u64 = 16;

impl Table {
    /// An empty table with slots for these pairs.
    pub(crate) fn of(keys: usize, pairs: impl Iterator<Item = (u32, i64)>) -> Self {
        let mut spans = vec![(i64::MAX, i64::MIN, 0_u64); keys];
        for (key, value) in pairs {
            let (least, most, count) = &mut spans[key as usize];
            (*least, *most, *count) = ((*least).min(value), (*most).max(value), *count + 1);
        }
        let mut places = 0_u64;
        let ranges = spans.into_iter().map(|(least, most, count)| {
            let span = most.abs_diff(least).saturating_add(1);
            let is_dense = count > 0 && span <= PLACES_PER_VALUE * count + MORE_PLACES;
            let start = places as u32;
            let covered = if is_dense && places + span < u64::from(NONE) {
                span
            } else {
                0
            };
            places += covered;
            (start, least, covered as u32)
        });
        let ranges = ranges.collect();
        Self {
            ranges,
            places: vec![NONE; places as usize],
            others: FxHashMap::default(),
        }
    }

    fn place(&self, key: u32, int: i64) -> Option<usize> {
        let (start, least, covered) = self.ranges[key as usize];
        let offset = u64::try_from(int.checked_sub(least)?).ok()?;
        (offset < u64::from(covered)).then(|| start as usize + offset as usize)
    }

    /// The slot of a pair.
    pub(crate) fn slot(&mut self, key: u32, int: i64) -> &mut u32 {
        match self.place(key, int) {
            Some(place) => &mut self.places[place],
            None => self.others.entry((key, int)).or_insert(NONE),
        }
    }

    /// The number of a pair, or [`NONE`].
    pub(crate) fn find(&self, key: u32, int: i64) -> u32 {
        match self.place(key, int) {
            Some(place) => self.places[place],
            None => self.others.get(&(key, int)).copied().unwrap_or(NONE),
        }
    }
}
