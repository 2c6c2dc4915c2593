//! Which of a few transactions is related to which, a byte for each.

use std::ops::BitOr;

/// So many transactions may be related.
pub(super) const TXNS_MAX: usize = 8;

/// By transaction the set of those that it is related to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Relation([u8; TXNS_MAX]);

impl Relation {
    pub(super) fn has(&self, a: usize, b: usize) -> bool {
        self.0[a] >> b & 1 == 1
    }

    pub(super) fn add(&mut self, a: usize, b: usize) {
        self.0[a] |= 1 << b;
    }

    /// Those that `a` is related to, as bits.
    pub(super) fn of(&self, a: usize) -> u8 {
        self.0[a]
    }

    /// A step of this, and then one of the other.
    pub(super) fn then(&self, other: &Self) -> Self {
        let after = |row: u8| {
            let steps = (0..TXNS_MAX).filter(|by| row >> by & 1 == 1);
            steps.fold(0, |all, by| all | other.0[by])
        };
        Self(self.0.map(after))
    }

    /// Any number of steps but none.
    pub(super) fn closure(mut self) -> Self {
        for by in 0..TXNS_MAX {
            for a in 0..TXNS_MAX {
                if self.has(a, by) {
                    self.0[a] |= self.0[by];
                }
            }
        }
        self
    }

    pub(super) fn has_self_loop(&self) -> bool {
        (0..TXNS_MAX).any(|txn| self.has(txn, txn))
    }

    pub(super) fn has_cycle(self) -> bool {
        self.closure().has_self_loop()
    }

    /// The same, the other way.
    pub(super) fn reversed(&self) -> Self {
        let mut reversed = Self::default();
        for a in 0..TXNS_MAX {
            (0..TXNS_MAX)
                .filter(|b| self.has(*b, a))
                .for_each(|b| reversed.add(a, b));
        }
        reversed
    }
}

impl BitOr for Relation {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(std::array::from_fn(|txn| self.0[txn] | other.0[txn]))
    }
}
