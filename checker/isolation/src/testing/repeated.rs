//! Histories with repeated values and deletes, against the search of the checker and against the same history with unique values.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::linearizable::Options as SearchOptions;
use splitbrain_checker::model::{BuiltIn, decide_calls};

use super::generate::{Objects, history};
use super::{Shown, TestOp, calls, cases};
use crate::{Level, Options, check_levels};

#[test]
fn repeated_values_are_decided_as_by_the_search_and_lose_no_level() {
    let (mut decided, mut violated) = (0, 0);
    for seed in 0..cases(1200) {
        let mut txns = history(seed, Objects::Registers, 5);
        let unique = check_levels(&calls(&txns), &Options::default()).expect("they are transactions");
        for micro_op in txns.iter_mut().flat_map(|txn| &mut txn.ops) {
            match micro_op {
                TestOp::Write(_, value) => *value %= 2,
                TestOp::Read(_, value) => *value = Some(value.unwrap_or(0) % 2),
                TestOp::Append(..) | TestOp::List(..) => {}
            }
        }
        // Writing 0 deletes.
        let mut calls = calls(&txns);
        calls.initial = Some(splitbrain_checker::call::Datum::Int(0));
        let report = check_levels(&calls, &Options::default()).expect("they are transactions");
        for level in unique.levels_with(ClaimVerdict::Valid) {
            assert_ne!(
                report.verdict(level),
                Some(ClaimVerdict::Invalid),
                "{level}, seed {seed}\n{}",
                Shown(&txns)
            );
        }
        for anomaly in &report.anomalies {
            assert!(
                !report
                    .levels_with(ClaimVerdict::Valid)
                    .iter()
                    .any(|level| anomaly.breaks(*level)),
                "seed {seed}"
            );
        }
        let holds = decide_calls(&calls, BuiltIn::MultiRegister, &SearchOptions::default());
        if let Some(verdict @ (ClaimVerdict::Valid | ClaimVerdict::Invalid)) = report.verdict(Level::STRICT) {
            assert_eq!(
                holds,
                Ok(Ok(verdict == ClaimVerdict::Valid)),
                "seed {seed}\n{}",
                Shown(&txns)
            );
            decided += 1;
            violated += u64::from(verdict == ClaimVerdict::Invalid);
        }
    }
    assert!(
        decided * 100 > cases(1200) * 97 && violated * 10 > decided,
        "{decided} decided, {violated} violated"
    );
}
