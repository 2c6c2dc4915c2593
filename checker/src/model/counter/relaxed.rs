//! Refutes the history of a growing counter without trying the combinations of its indeterminate additions.
//!
//! The relaxed model omits those additions. Instead, a read may exceed the count by any sum of the ones that began before it
//! returned, even if an earlier read has used them. Every linearization satisfies this model, so its violations are real.

use super::Op;
use crate::budget::Budget;
use crate::model::search::holds_by_search;
use crate::model::{Model, TimedOp};
use crate::sort::SortByInts;

/// Sums are tabulated up to this multiple of the least amount. Any greater excess is accepted.
const MULTIPLE: usize = 4;
/// The range of the least amount. Smaller amounts soon make every sum, and greater ones need too large a table.
const LEAST: std::ops::Range<usize> = 100..1 << 18;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum RelaxedOp {
    Add(i64),
    /// The result, and the time at which the read returned.
    Read(i64, u64),
}

struct Relaxed {
    initial: i64,
    /// For each sum, the earliest time by which indeterminate additions with that sum had begun.
    possible_ns: Vec<Option<u64>>,
}

impl Model for Relaxed {
    type State = i64;
    type Op = RelaxedOp;

    fn initial(&self) -> i64 {
        self.initial
    }

    fn step(&self, count: &i64, op: &RelaxedOp) -> Vec<i64> {
        match *op {
            // The count includes earlier excesses, so it can overflow although the sum of the additions does not.
            RelaxedOp::Add(more) => Vec::from_iter(count.checked_add(more)),
            RelaxedOp::Read(seen, end_ns) => {
                let is_possible = |excess: usize| {
                    self.possible_ns
                        .get(excess)
                        .is_none_or(|at| at.is_some_and(|ns| ns <= end_ns))
                };
                let excess = usize::try_from(i128::from(seen) - i128::from(*count));
                Vec::from_iter(excess.is_ok_and(is_possible).then_some(seen))
            }
        }
    }
}

/// Whether `ops`, whose additions are not negative and do not overflow, certainly have no linearization.
pub(super) fn refutes(initial: i64, ops: &[TimedOp<Op>], budget: &Budget) -> bool {
    let (mut certain, mut optional) = (Vec::new(), Vec::new());
    for &TimedOp { op, start_ns, end_ns } in ops {
        let mut keep = |op| certain.push(TimedOp { op, start_ns, end_ns });
        match (op, end_ns) {
            (Op::Add(more), Some(_)) => keep(RelaxedOp::Add(more)),
            (Op::Read(seen), Some(end_ns)) => keep(RelaxedOp::Read(seen, end_ns)),
            (Op::Add(more @ 1..), None) => {
                optional.push((start_ns, usize::try_from(more).unwrap_or(usize::MAX)));
            }
            (_, None) => {}
        }
    }
    let Some(least) = optional
        .iter()
        .map(|(_, amount)| *amount)
        .min()
        .filter(|it| LEAST.contains(it))
    else {
        return false;
    };
    optional.sort_by_ints(|(start_ns, _)| *start_ns);
    let (mut possible_ns, mut sums) = (vec![None; MULTIPLE * least], vec![0_usize]);
    possible_ns[0] = Some(0);
    for (start_ns, amount) in optional {
        if budget.spend_steps(sums.len(), 0).is_err() {
            return false;
        }
        for at in 0..sums.len() {
            let sum = sums[at].saturating_add(amount);
            if let Some(slot @ None) = possible_ns.get_mut(sum) {
                *slot = Some(start_ns);
                sums.push(sum);
            }
        }
    }
    holds_by_search(&Relaxed { initial, possible_ns }, &certain, budget) == Ok(false)
}

#[cfg(test)]
mod tests {
    use super::super::{Counter, beam};
    use super::*;
    use crate::model::validate;
    use crate::testing::generate::Choices;

    fn budget() -> Budget {
        Budget::new(None, usize::MAX)
    }

    #[test]
    fn it_refutes_only_what_the_search_refutes() {
        let (model, mut refuted) = (
            Counter {
                initial: 0,
                grows: true,
            },
            0,
        );
        for seed in 0..2_000 {
            let (mut choices, mut count) = (Choices::new(seed), 0);
            let op = |time: u64| {
                let (amount, times_out) = (100 + 7 * choices.below(4) as i64, choices.percent(30));
                let op = if choices.percent(50) {
                    Op::Add(amount)
                } else {
                    Op::Read(count)
                };
                if op == Op::Add(amount) {
                    count += amount * [1, 1, 1, 1, 1, 1, 0, 2][choices.below(8) as usize];
                }
                let (start_ns, end_ns) = (time - choices.below(3), time + choices.below(3));
                TimedOp {
                    op,
                    start_ns,
                    end_ns: (!times_out).then_some(end_ns),
                }
            };
            let ops = Vec::from_iter((3..13).map(op));
            if refutes(0, &ops, &budget()) {
                assert_eq!(holds_by_search(&model, &ops, &budget()), Ok(false), "seed {seed}");
                refuted += 1;
            }
        }
        assert!(refuted > 200, "{refuted}");
    }

    #[test]
    fn a_duplicate_is_found_after_outages_whose_additions_took_effect_together() {
        let (mut ops, mut count) = (Vec::new(), 0);
        let mut push = |op, is_certain: bool| {
            let time = 2 * ops.len() as u64;
            ops.push(TimedOp {
                op,
                start_ns: time,
                end_ns: is_certain.then_some(time + 1),
            });
        };
        for outage in 1..60 {
            let amount = 10_000 + outage * outage;
            (0..4).for_each(|_| push(Op::Add(amount), false));
            (0..30).for_each(|_| push(Op::Add(10_000), false));
            count += outage % 4 * amount + outage % 25 * 10_000;
            push(Op::Read(count), true);
        }
        push(Op::Add(17_777), true);
        push(Op::Read(count + 17_777), true);
        push(Op::Read(count + 2 * 17_777), true);
        let valid = &ops[..ops.len() - 1];
        let order = beam::find(0, valid, &budget()).unwrap();
        assert_eq!(
            validate(
                &Counter {
                    initial: 0,
                    grows: true
                },
                valid,
                &order
            ),
            Ok(())
        );
        assert!(!refutes(0, valid, &budget()) && refutes(0, &ops, &budget()));
    }
}
