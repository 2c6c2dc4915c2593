//! The beam and the relaxation bound brute force from both sides, and together decide what the exact walk cannot.

use splitbrain_search::frontier::{Precision, best_first, walk};

use super::{Register, SearchResult, dive, register_ops, search};
use crate::budget::Budget;
use crate::certificate::{certify, verify_registers};
use crate::history::History;
use crate::linearizable::{Options, check_linearizable};
use crate::lower::split;
use crate::testing::generate::{Choices, Shape, corrupt, linearizable};
use crate::testing::{brute_force, cases, show};

fn history(seed: u64, ops: usize, processes: u64, info: u64, corruptions: u64) -> History {
    let mut choices = Choices::new(seed);
    let shape = Shape {
        ops,
        processes,
        unique: false,
        silent_failures: seed.is_multiple_of(5),
        reads: 45,
        info,
    };
    let mut history = linearizable(&mut choices, shape);
    (0..corruptions).for_each(|_| corrupt(&mut choices, &mut history));
    history
}

#[test]
fn a_beam_finds_only_linearizations_and_a_relaxation_misses_none() {
    let budget = Budget::new(None, 1 << 30);
    let (mut missed, mut invented, mut refuted) = (0, 0, 0);
    // A sample would have no history for which the relaxation invents a linearization.
    for seed in 0..cases(6000).max(6000) {
        let is_small = seed % 2 == 0;
        let history = history(seed, if is_small { 10 } else { 50 }, 1 + seed % 3, 50, seed % 13);
        let ops = register_ops(&split(&history)[0]);
        let holds = |precision| {
            let walk =
                walk(&Register, &ops, &budget, false, precision, usize::MAX).expect("there is no limit");
            (
                matches!(walk.result, SearchResult::Linearizable(_)),
                walk.is_lossy,
            )
        };
        let (exact, _) = holds(Precision::Exact);
        let ((beam, is_lossy), (relaxed, _)) = (holds(Precision::Beam(1)), holds(Precision::Relaxed));
        let together = matches!(
            search(&Register, &ops, &budget, true),
            Ok(SearchResult::Linearizable(_))
        );
        let is_right = beam <= exact && exact <= relaxed && (is_lossy || beam == exact) && together == exact;
        assert!(is_right, "seed {seed}: {}", show(&history));
        assert!(
            !is_small || exact == brute_force::is_linearizable(&history.ops),
            "seed {seed}: {}",
            show(&history)
        );
        if is_small {
            let order = dive(&Register, &ops, usize::MAX, usize::MAX, &budget).expect("there is no limit");
            assert_eq!(order.is_some(), exact, "seed {seed}: {}", show(&history));
        }
        missed += u32::from(exact && !beam);
        invented += u32::from(relaxed && !exact);
        refuted += u32::from(!relaxed);
    }
    assert!(
        missed > 0 && invented > 0 && refuted > 500,
        "{missed} missed, {invented} invented, {refuted} refuted"
    );
}

#[test]
fn the_best_first_search_finds_valid_orders_despite_timeouts() {
    use crate::model::{TimedOp, validate};
    struct Plain;
    impl crate::model::Model for Plain {
        type State = u32;
        type Op = crate::lower::Effect;
        fn initial(&self) -> u32 {
            super::Model::initial(&Register)
        }
        fn step(&self, state: &u32, op: &Self::Op) -> Vec<u32> {
            let mut after = Vec::new();
            super::Model::each_step(&Register, *state, *op, |state| after.push(state));
            after
        }
    }
    for seed in 0..cases(50) {
        let mut ops = register_ops(&split(&history(seed, 1000, 5, 5, 0))[0]);
        (0..).zip(&mut ops).for_each(|(tag, op)| op.tag = tag);
        let order = best_first(&Register, &ops, 50_000, &Budget::new(None, 1 << 30)).unwrap();
        let timed = ops.iter().map(|op| TimedOp {
            op: op.op,
            start_ns: op.start,
            end_ns: Some(op.end).filter(|end| *end != crate::lower::NEVER),
        });
        let order = order.unwrap_or_else(|| panic!("seed {seed}"));
        assert_eq!(
            validate(&Plain, &Vec::from_iter(timed), &order),
            Ok(()),
            "seed {seed}"
        );
    }
}

#[test]
fn a_beam_with_spare_writes_takes_few_steps_per_op() {
    let ops = register_ops(&split(&history(1, 20_000, 8, 20, 0))[0]);
    let walk = walk(
        &Register,
        &ops,
        &Budget::new(None, 1 << 30),
        false,
        Precision::Beam(1),
        5 * ops.len(),
    );
    assert!(matches!(
        walk.expect("the steps suffice").result,
        SearchResult::Linearizable(_)
    ));
}

#[test]
fn histories_with_many_timeouts_are_decided_with_witnesses() {
    let options = Options::default();
    for seed in 0..cases(60) {
        let (ops, processes, corruptions) = if seed < 3 { (1500, 10, 0) } else { (60, 3, 10) };
        let history = history(seed, ops, processes, 30, corruptions);
        let verdict = check_linearizable(&history, &options).verdict;
        assert!(corruptions > 0 || verdict.is_valid(), "seed {seed}: {verdict:?}");
        let certificate = certify(&history, &verdict, &options).expect("there is a verdict");
        assert_eq!(verify_registers(&history, &certificate), Ok(()), "seed {seed}");
    }
}
