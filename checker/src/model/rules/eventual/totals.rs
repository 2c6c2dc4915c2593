//! The sums that some of many numbers can make.

use crate::budget::{Budget, LimitExceeded};
use crate::sort::SortByInts;

/// Why it was not found out what the numbers can make.
pub(super) enum Limit {
    LimitExceeded(LimitExceeded),
    /// They make too many different sums.
    Sums,
}

impl From<LimitExceeded> for Limit {
    fn from(exceeded: LimitExceeded) -> Self {
        Self::LimitExceeded(exceeded)
    }
}

/// The sums of all choices of some numbers: each is one of the smaller numbers and one of the larger ones.
pub(super) struct Totals {
    /// One bit for each sum of the smaller numbers that there may be, from `least` on to `least + span`.
    bits: Vec<u64>,
    least: i128,
    span: u128,
    /// The sums of the larger ones, in order.
    sums: Vec<i128>,
}

/// Sums lie no further apart than this where each has a bit: 32 MiB.
const SPAN_MAX: u128 = 1 << 28;
/// Of larger numbers there are so many sums at most: 64 MiB.
const SUMS_MAX: usize = 1 << 22;

impl Totals {
    /// Of no numbers.
    pub(super) fn new() -> Self {
        Self {
            bits: vec![1],
            least: 0,
            span: 0,
            sums: vec![0],
        }
    }

    /// Adds these numbers, which leave `numbers`.
    pub(super) fn add(&mut self, numbers: &mut Vec<i64>, budget: &Budget) -> Result<(), Limit> {
        each(numbers, |number| {
            let span = self.span + number.unsigned_abs();
            if span > SPAN_MAX {
                return spread(&mut self.sums, number, budget);
            }
            let words = (span / 64) as usize + 1;
            budget.spend_steps(words, words * 8)?;
            self.bits.resize(words, 0);
            self.span = span;
            self.least += number.min(0);
            self.grow(number.unsigned_abs() as usize);
            Ok(())
        })
    }

    /// Adds to each sum the same plus `more`. For a negative number that is right too: the least sum has become less by it.
    fn grow(&mut self, more: usize) {
        let (words, shift) = (more / 64, more % 64);
        for at in (words..self.bits.len()).rev() {
            let from = at - words;
            let mut moved = self.bits[from] << shift;
            if shift > 0 && from > 0 {
                moved |= self.bits[from - 1] >> (64 - shift);
            }
            self.bits[at] |= moved;
        }
    }

    /// Whether some of the numbers make `sum` together with one of `others`.
    pub(super) fn make(&self, sum: i128, others: &[i128], budget: &Budget) -> Result<bool, LimitExceeded> {
        for other in others {
            for more in &self.sums {
                budget.spend(0)?;
                if self.has(sum - other - more) {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    fn has(&self, sum: i128) -> bool {
        let at = usize::try_from(sum - self.least).ok();
        let word = at.and_then(|at| Some((self.bits.get(at / 64)?, at % 64)));
        word.is_some_and(|(word, bit)| word >> bit & 1 == 1)
    }
}

/// The sums of all choices of these numbers, in order.
pub(super) fn sums(mut numbers: Vec<i64>, budget: &Budget) -> Result<Vec<i128>, Limit> {
    let mut sums = vec![0];
    each(&mut numbers, |number| spread(&mut sums, number, budget))?;
    Ok(sums)
}

/// Takes numbers out, the smallest first: as many of one as there are, by powers of two.
fn each(numbers: &mut Vec<i64>, mut take: impl FnMut(i128) -> Result<(), Limit>) -> Result<(), Limit> {
    numbers.sort_by_ints(|number| (number.unsigned_abs(), *number));
    for same in numbers.chunk_by(|a, b| a == b) {
        let (mut left, mut some) = (same.len() as i128, 1);
        while left > 0 {
            let taken = left.min(some);
            take(taken * i128::from(same[0]))?;
            (left, some) = (left - taken, 2 * some);
        }
    }
    numbers.clear();
    Ok(())
}

/// Adds to each sum the same plus `more`.
fn spread(sums: &mut Vec<i128>, more: i128, budget: &Budget) -> Result<(), Limit> {
    let count = 2 * sums.len();
    if count > SUMS_MAX {
        return Err(Limit::Sums);
    }
    budget.spend_steps(count, 2 * count * size_of::<i128>())?;
    sums.extend_from_within(..);
    sums[count / 2..].iter_mut().for_each(|sum| *sum += more);
    // It merges what is in order already.
    sums.sort();
    sums.dedup();
    Ok(())
}
