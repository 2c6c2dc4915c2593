//! Whether the final total of a counter could have shown a duplicated increment.
//!
//! The total may include any subset of the indeterminate increments. If the sums of those are dense, they explain almost any total.

use std::collections::BTreeMap;

/// Sums are tabulated up to this distance from the least or the greatest. The others are taken to be dense.
const DISTANCE_MAX: usize = 400_000;

/// How many increments had each amount.
#[derive(Default)]
pub(super) struct Increments {
    pub(super) acknowledged: BTreeMap<usize, usize>,
    pub(super) indeterminate: BTreeMap<usize, usize>,
}

fn sum(increments: &BTreeMap<usize, usize>) -> usize {
    increments.iter().map(|(amount, count)| amount * count).sum()
}

impl Increments {
    /// Describes the problem if a duplicate of most acknowledged increments would have given another valid `total`.
    pub(super) fn blind_spot(&self, total: usize) -> Option<String> {
        let (excess, greatest) = (
            total.checked_sub(sum(&self.acknowledged))?,
            sum(&self.indeterminate),
        );
        let is_sum = self.sums(DISTANCE_MAX.min(greatest / 2));
        // The complement of a subset has the complementary sum.
        let is_valid =
            |excess: usize| excess <= greatest && is_sum.get(excess.min(greatest - excess)) != Some(&false);
        let amounts = self.acknowledged.iter();
        let hidden: usize = amounts
            .filter(|(amount, _)| is_valid(excess + **amount))
            .map(|(_, count)| count)
            .sum();
        let (acknowledged, unknown): (usize, usize) = (
            self.acknowledged.values().sum(),
            self.indeterminate.values().sum(),
        );
        (2 * hidden > acknowledged).then(|| {
            format!(
                "the final total could not have shown a duplicate of {hidden} of the {acknowledged} acknowledged increments, \
                 because {unknown} others have no outcome"
            )
        })
    }

    /// For each number up to `max`, whether some indeterminate increments add up to it.
    fn sums(&self, max: usize) -> Vec<bool> {
        // How many increments of the current amount are left after making each sum.
        let mut left = vec![None; max + 1];
        left[0] = Some(0);
        for (&amount, &count) in &self.indeterminate {
            for sum in 0..=max {
                left[sum] = match left[sum] {
                    Some(_) => Some(count),
                    None => sum
                        .checked_sub(amount)
                        .and_then(|less| left[less]?.checked_sub(1)),
                };
            }
        }
        left.iter().map(Option::is_some).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicates_are_hidden_only_if_many_indeterminate_increments_may_or_may_not_be_in_the_total() {
        let amounts = |range: std::ops::Range<usize>| range.map(|at| (10_000 + at * at * 37 % 9_973, 1));
        for (unknown, applied, is_hidden) in [
            (0, 0, false),
            (6, 3, false),
            (30, 0, false),
            (30, 30, false),
            (30, 15, true),
        ] {
            let increments = Increments {
                acknowledged: amounts(100..300).collect(),
                indeterminate: amounts(0..unknown).collect(),
            };
            let total = sum(&increments.acknowledged) + sum(&amounts(0..applied).collect());
            assert_eq!(
                increments.blind_spot(total).is_some(),
                is_hidden,
                "{applied} of {unknown}"
            );
        }
    }
}
