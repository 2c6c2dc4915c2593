//! Interning values as small integers.

use rustc_hash::FxHashMap;
use splitbrain_checker::call::Datum;

/// The sentinel for no number.
pub(crate) const NONE: u32 = u32::MAX;

/// Numbers values in order of first occurrence.
#[derive(Default)]
pub(crate) struct Numbers<'a> {
    /// The numbers of small integers, which most keys and processes are; [`NONE`] for others.
    small: Vec<u32>,
    others: FxHashMap<&'a Datum, u32>,
    next: u32,
}

/// Integers below this are looked up in an array.
const SMALL: usize = 1 << 20;

impl<'a> Numbers<'a> {
    /// Reserves the next number without assigning it to a value.
    pub(crate) fn reserve(&mut self) -> u32 {
        self.next += 1;
        self.next - 1
    }

    /// The number of a value. A new one gets the next.
    pub(crate) fn of(&mut self, value: &'a Datum) -> u32 {
        let small = value.as_int().and_then(|value| usize::try_from(value).ok());
        let number = match small.filter(|value| *value < SMALL) {
            Some(value) => {
                if value >= self.small.len() {
                    self.small.resize((value + 1).next_power_of_two(), NONE);
                }
                &mut self.small[value]
            }
            None => self.others.entry(value).or_insert(NONE),
        };
        if *number == NONE {
            *number = self.next;
            self.next += 1;
        }
        *number
    }
}
