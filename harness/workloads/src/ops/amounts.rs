//! The amounts of a counter's increments, chosen so that an indeterminate increment does not hide a duplicated one.
//!
//! No amount is the sum of others, because each is less than twice the least. An amount is retired once an increment of it is
//! indeterminate, so that increment cannot explain a later duplicate. The increments of an outage may take effect together, and a
//! search among many distinct amounts takes exponential time, so a client whose last request failed adds the least amount.

use std::collections::BTreeSet;

use crate::Thread;

const LEAST: i64 = 10_000;
/// The number of amounts above the least, which is a prime. Its powers of `GENERATOR` visit each once, in an irregular order.
const COUNT: i64 = 9_973;
const GENERATOR: i64 = 11;
/// The total stays far below 2^31, because a server may count in 32 bits.
const TOTAL_MAX: i64 = 1 << 30;

pub(super) struct Amounts {
    /// The difference between the current amount and the least.
    offset: i64,
    total: i64,
    /// The clients whose last request has not succeeded.
    pending: BTreeSet<Thread>,
}

impl Default for Amounts {
    fn default() -> Self {
        Self {
            offset: GENERATOR,
            total: 0,
            pending: BTreeSet::new(),
        }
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
        let amount = LEAST + if follows_failure { 0 } else { self.offset };
        self.total = self.total.saturating_add(amount);
        (self.total <= TOTAL_MAX).then_some(amount)
    }

    /// Notes an indeterminate increment.
    pub(super) fn retire(&mut self, amount: i64) {
        if amount == LEAST + self.offset {
            self.offset = self.offset * GENERATOR % COUNT;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_indeterminate_amount_is_not_used_again_and_the_total_fits_32_bits() {
        let (mut amounts, mut used) = (Amounts::default(), BTreeSet::from([LEAST]));
        for _ in 1..COUNT {
            let amount = amounts.next(false).unwrap();
            assert!(used.insert(amount) && amount < 2 * LEAST, "{amount}");
            amounts.retire(amount);
        }
        let rest: i64 = std::iter::from_fn(|| amounts.next(true)).sum();
        assert!(used.iter().sum::<i64>() + rest < i32::MAX.into());
    }
}
