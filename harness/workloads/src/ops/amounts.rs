//! The amounts of a counter's increments, chosen so that an indeterminate increment does not hide a duplicated one.
//!
//! No amount is the sum of others, because each is less than twice the least. A few amounts are used in turn, so that the last
//! increment before a crash differs from the one in progress. They are retired once an increment is indeterminate, so that it
//! cannot explain a later duplicate. The increments of an outage may take effect together, and a search among many distinct
//! amounts takes exponential time, so a client whose last request failed adds the least amount.
//!
//! If only the final total is checked, no time separates a duplicate from a later increment, so each has its own amount.

use std::collections::BTreeSet;

use crate::Thread;

const LEAST: i64 = 10_000;
/// The number of amounts above the least, which is a prime. Its powers of `GENERATOR` visit each once, in an irregular order.
const COUNT: i64 = 9_973;
const GENERATOR: i64 = 11;
/// How many amounts are used in turn.
const IN_USE: usize = 3;
/// The total stays far below 2^31, because a server may count in 32 bits.
const TOTAL_MAX: i64 = 1 << 30;

pub(super) struct Amounts {
    /// The amounts in use, the next one first.
    current: [i64; IN_USE],
    /// The difference between the newest amount and the least.
    offset: i64,
    total: i64,
    /// Whether each amount is retired after one use.
    pub(super) is_single_use: bool,
    /// The clients whose last request has not succeeded.
    pending: BTreeSet<Thread>,
}

impl Default for Amounts {
    fn default() -> Self {
        let mut amounts = Self {
            current: [LEAST; IN_USE],
            offset: 1,
            total: 0,
            is_single_use: false,
            pending: BTreeSet::new(),
        };
        amounts.retire(LEAST);
        amounts
    }
}

impl Amounts {
    /// Notes a request, and returns whether the previous one of its client failed.
    pub(super) fn begin(&mut self, thread: Thread) -> bool {
        !self.pending.insert(thread)
    }

    pub(super) fn succeed(&mut self, thread: Thread) {
        self.pending.remove(&thread);
    }

    /// The amount of an increment; `None` once the total has reached its limit.
    pub(super) fn next(&mut self, follows_failure: bool) -> Option<i64> {
        let amount = if follows_failure { LEAST } else { self.current[0] };
        self.current.rotate_left(usize::from(!follows_failure));
        if self.is_single_use && !follows_failure {
            *self.current.last_mut()? = self.fresh();
        }
        self.total = self.total.saturating_add(amount);
        (self.total <= TOTAL_MAX).then_some(amount)
    }

    /// Notes an indeterminate increment.
    pub(super) fn retire(&mut self, amount: i64) {
        if self.current.contains(&amount) {
            self.current = [(); IN_USE].map(|()| self.fresh());
        }
    }

    fn fresh(&mut self) -> i64 {
        self.offset = self.offset * GENERATOR % COUNT;
        LEAST + self.offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_indeterminate_amount_is_not_used_again_and_the_total_fits_32_bits() {
        let (mut amounts, mut used) = (Amounts::default(), BTreeSet::from([LEAST]));
        for _ in 0..COUNT as usize / IN_USE {
            let [acknowledged, indeterminate] = [(); 2].map(|()| amounts.next(false).unwrap());
            for amount in [acknowledged, indeterminate] {
                assert!(used.insert(amount) && amount < 2 * LEAST, "{amount}");
            }
            amounts.retire(indeterminate);
        }
        let rest: i64 = std::iter::from_fn(|| amounts.next(true)).sum();
        assert!(used.iter().sum::<i64>() + rest < i32::MAX.into());
    }
}
