//! Compares the level checks with three other algorithms, and strict serializability with the linearizability search.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::linearizable::Options as SearchOptions;
use splitbrain_checker::model::{BuiltIn, decide_calls};

use super::generate::{Objects, garble, history};
use super::{Shown, Txn, brute_force, calls, cases, clauses, visible};
use crate::{Level, Options, check_level, check_levels};

fn compare(seed: u64, objects: Objects, txns: &[Txn]) {
    let calls = calls(txns);
    let all: Vec<Level> = Level::all().collect();
    let report = check_levels(&calls, &Options::default()).expect("they are transactions");
    let held = brute_force::held(txns, &all);
    let shown = Shown(txns);
    for (way, others) in [
        ("visible sets", visible::held(txns, &all)),
        ("clauses", clauses::held(txns, &all)),
    ] {
        let is_other = |level: &&Level| held.contains(level) != others.contains(level);
        let other = all.iter().find(is_other);
        assert_eq!(other, None, "by {way} of {objects:?} {seed}: {others:?}\n{shown}");
    }
    for level in &all {
        let expected = if held.contains(level) {
            ClaimVerdict::Valid
        } else {
            ClaimVerdict::Invalid
        };
        let found = report.verdict(*level);
        assert_eq!(
            found,
            Some(expected),
            "{level} of {objects:?} {seed}\n{shown}{:#?}",
            report.anomalies
        );
    }
    for anomaly in &report.anomalies {
        let wrong = held.iter().find(|level| anomaly.breaks(**level));
        assert_eq!(wrong, None, "{anomaly:?} of {objects:?} {seed}\n{shown}");
        let mut part = calls.clone();
        part.calls = (0..)
            .zip(part.calls)
            .filter(|(at, _)| anomaly.calls.contains(at))
            .map(|(_, call)| call)
            .collect();
        let alone = check_levels(&part, &Options::default()).expect("they are transactions");
        let wrong = (all.iter())
            .find(|level| anomaly.breaks(**level) && alone.verdict(**level) != Some(ClaimVerdict::Invalid));
        assert_eq!(
            wrong, None,
            "{anomaly:?} does not stand alone in {objects:?} {seed}\n{shown}"
        );
    }
    for level in report.weakest_violated() {
        let is_reported = report.anomalies.iter().any(|anomaly| anomaly.breaks(level));
        assert!(is_reported, "{level} of {objects:?} {seed}\n{shown}");
    }
    let one = all[seed as usize % all.len()];
    let alone = check_level(&calls, one, &Options::default()).expect("they are transactions");
    assert_eq!(
        alone.verdict(one),
        report.verdict(one),
        "{one} of {objects:?} {seed}\n{shown}"
    );
}

fn compare_all(objects: Objects, usual: u64) {
    for seed in 0..cases(usual) {
        compare(seed, objects, &history(seed, objects, 4));
    }
}

#[test]
fn four_algorithms_agree_on_the_levels_of_lists() {
    compare_all(Objects::Lists, 400);
}

#[test]
fn four_algorithms_agree_on_the_levels_of_registers() {
    compare_all(Objects::Registers, 400);
}

#[test]
fn four_algorithms_agree_on_the_levels_of_mixed_objects() {
    compare_all(Objects::Both, 300);
}

#[test]
fn strict_serializability_is_that_of_the_search() {
    let mut held = 0;
    for seed in 0..cases(600) {
        for (objects, model) in [
            (Objects::Lists, BuiltIn::ListAppend),
            (Objects::Registers, BuiltIn::MultiRegister),
        ] {
            let mut txns = history(seed, objects, 9);
            if seed % 2 == 0 {
                garble(seed, &mut txns);
            }
            let calls = calls(&txns);
            let found =
                check_level(&calls, Level::STRICT, &Options::default()).expect("they are transactions");
            let searched =
                decide_calls(&calls, model, &SearchOptions::default()).expect("they are of the model");
            let expected = if searched.expect("they are few") {
                ClaimVerdict::Valid
            } else {
                ClaimVerdict::Invalid
            };
            assert_eq!(
                found.verdict(Level::STRICT),
                Some(expected),
                "{objects:?} {seed}\n{}",
                Shown(&txns)
            );
            held += u64::from(expected == ClaimVerdict::Valid);
        }
    }
    // Else the test would say little.
    assert!(held > cases(600) / 10, "only {held} histories held");
}
