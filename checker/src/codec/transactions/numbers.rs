//! Interning integers as small numbers.

use rustc_hash::FxHashMap;

use super::NONE;

/// Integers below this are looked up in an array.
const SMALL: usize = 1 << 20;

/// Numbers integers in order of first occurrence.
#[derive(Debug, Default)]
pub(super) struct Numbers {
    /// The numbers of small integers, which most keys and processes are; [`NONE`] for others.
    small: Vec<u32>,
    others: FxHashMap<i64, u32>,
    all: Vec<i64>,
}

impl Numbers {
    /// The number of an integer. A new one gets the next.
    pub(super) fn of(&mut self, int: i64) -> u32 {
        let number = match usize::try_from(int).ok().filter(|int| *int < SMALL) {
            Some(int) => {
                if int >= self.small.len() {
                    self.small.resize((int + 1).next_power_of_two(), NONE);
                }
                &mut self.small[int]
            }
            None => self.others.entry(int).or_insert(NONE),
        };
        if *number == NONE {
            *number = self.all.len() as u32;
            self.all.push(int);
        }
        *number
    }

    /// The integers by their numbers.
    pub(super) fn all(&self) -> &[i64] {
        &self.all
    }
}
