//! Finding the write of a value.

use rustc_hash::FxHashMap;
use splitbrain_checker::call::Datum;
use splitbrain_checker::history::Outcome;

use crate::numbers::NONE;
use crate::table::Table;
use crate::txns::Txns;

/// The writes of each key by their value.
pub(crate) struct Written<'a> {
    ints: Table,
    /// The values that are not integers.
    others: FxHashMap<(u32, &'a Datum), u32>,
    /// For each write, the number of other writes of its value that may have taken effect.
    repeated: Vec<u32>,
    /// The writes that did not fail, by key, value and reported version. [`NONE`] if several share these.
    numbered: FxHashMap<(u32, &'a Datum, i64), u32>,
}

impl<'a> Written<'a> {
    pub(crate) fn of(txns: &Txns<'a>) -> Self {
        let ints = txns
            .writes
            .iter()
            .filter_map(|write| Some((write.key, write.value.as_int()?)));
        let mut written = Self {
            ints: Table::of(txns.keys.len(), ints),
            others: FxHashMap::default(),
            repeated: vec![0; txns.writes.len()],
            numbered: FxHashMap::default(),
        };
        for (at, version) in &txns.versions.of_writes {
            let write = &txns.writes[*at as usize];
            if write.is_last && txns.outcome(write.txn) != Outcome::Fail {
                let entry = written.numbered.entry((write.key, write.value, *version));
                entry.and_modify(|found| *found = NONE).or_insert(*at);
            }
        }
        for (at, write) in (0..).zip(&txns.writes) {
            let found = written.slot(write.key, write.value);
            let before = *found;
            let may_have = |at: u32| txns.outcome(txns.writes[at as usize].txn) != Outcome::Fail;
            // If a transaction writes the same value to a register twice, its last write counts.
            let is_same = before != NONE && txns.writes[before as usize].txn == write.txn;
            if before == NONE || !may_have(before) || (is_same && !txns.is_list[write.key as usize]) {
                *found = at;
            } else if may_have(at) {
                written.repeated[before as usize] += 1;
            }
        }
        written
    }

    fn slot(&mut self, key: u32, value: &'a Datum) -> &mut u32 {
        match value {
            Datum::Int(int) => self.ints.slot(key, *int),
            _ => self.others.entry((key, value)).or_insert(NONE),
        }
    }

    /// The write of this value, or [`NONE`]. One that did not fail is preferred.
    pub(crate) fn find(&self, key: u32, value: &Datum) -> u32 {
        match value {
            Datum::Int(int) => self.ints.find(key, *int),
            _ => self.others.get(&(key, value)).copied().unwrap_or(NONE),
        }
    }

    /// The only write of this value with this version.
    pub(crate) fn numbered(&self, key: u32, value: &'a Datum, version: i64) -> Option<u32> {
        self.numbered
            .get(&(key, value, version))
            .copied()
            .filter(|write| *write != NONE)
    }

    /// Whether the value of a write from [`Self::find`] may have been written several times.
    pub(crate) fn is_repeated(&self, write: u32) -> bool {
        self.times(write) > 1
    }

    /// How often the value of a write from [`Self::find`] may have been written.
    pub(crate) fn times(&self, write: u32) -> u32 {
        1 + self.repeated[write as usize]
    }
}
