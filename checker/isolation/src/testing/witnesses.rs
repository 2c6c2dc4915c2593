//! The validator of witnesses as one more opinion: it accepts a proof of each verdict, and none of the opposite.

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Calls, Datum};

use super::execution::{done, permutations};
use super::generate::{Objects, garble, history};
use super::{Shown, Txn, calls, cases};
use crate::{Level, Options, Proof, Refusal, check_level, prove};

/// Returns whether the level held.
fn compare(calls: &Calls, txns: &[Txn], level: Level) -> bool {
    let options = Options::default();
    let about = || {
        format!(
            "{level}\n{}{:?}",
            Shown(txns),
            calls.calls.iter().map(ToString::to_string).collect::<Vec<_>>()
        )
    };
    let report = check_level(calls, level, &options).expect("they are transactions");
    if let Err(why) = prove(calls, &report, level, &options) {
        panic!("{why}: {}\n{report:?}", about());
    }
    let is_held = report.verdict(level) == Some(ClaimVerdict::Valid);
    let numbers = |txns: Vec<usize>| txns.into_iter().map(|txn| txn as u32).collect();
    let opposite: Vec<Proof> = match is_held {
        true => {
            let part = |bits: u32| {
                (0..txns.len() as u32)
                    .filter(|txn| bits >> txn & 1 == 1)
                    .collect()
            };
            (0..1 << txns.len())
                .map(|bits| Proof::Invalid {
                    transactions: part(bits),
                })
                .collect()
        }
        false => {
            let orders = done(txns).flat_map(|done| permutations(&done));
            orders
                .map(|order| Proof::Valid {
                    commits: numbers(order),
                })
                .collect()
        }
    };
    for proof in opposite {
        let refused = proof.validate(calls, level, &options);
        assert!(
            matches!(refused, Err(Refusal::Wrong(_))),
            "{proof:?}: {}\n{report:?}",
            about()
        );
    }
    is_held
}

/// Compares random histories, with `change` made to each micro-op, which is given with its seed and transaction.
fn compare_all(change: impl Fn(u64, u64, &mut Vec<Datum>)) {
    let levels: Vec<Level> = Level::all().collect();
    let mut held = 0;
    for seed in 0..cases(600) {
        let mut txns = history(
            seed,
            [Objects::Lists, Objects::Registers, Objects::Both][seed as usize % 3],
            5,
        );
        if seed % 2 == 0 {
            garble(seed, &mut txns);
        }
        let mut calls = calls(&txns);
        for (txn, call) in (0..).zip(&mut calls.calls) {
            let changed = |op: &Datum| {
                let mut parts = op.elements().into_iter().flatten().cloned().collect();
                change(seed, txn, &mut parts);
                Datum::Vector(parts)
            };
            call.argument = Datum::Vector(
                call.argument
                    .elements()
                    .into_iter()
                    .flatten()
                    .map(changed)
                    .collect(),
            );
            call.answer = Some(call.argument.clone());
        }
        held += u64::from(compare(&calls, &txns, levels[seed as usize % levels.len()]));
    }
    assert!((cases(60)..cases(540)).contains(&held), "{held} held");
}

#[test]
fn lists_and_registers_have_witnesses() {
    compare_all(|_, _, _| {});
}

#[test]
fn sets_have_witnesses() {
    compare_all(|_, _, op| {
        if op[0].as_name() == Some("append") {
            op[0] = Datum::Keyword("add".into());
        }
    });
}

#[test]
fn writes_with_versions_have_witnesses() {
    compare_all(|seed, txn, op| {
        // In all kinds of order; some transactions share one, and some have none.
        let version = (txn * (seed % 7) + seed) % 11;
        if op[0].as_name() != Some("r") && version > 0 {
            op.push(Datum::Int(version as i64));
        }
    });
}

#[test]
fn a_history_that_writes_its_initial_values_has_a_witness() {
    let mut calls = cases::calls("p1 [[:w :k 0]]\np1 [[:r :k 0] [:w :k 6]]\np2 [[:r :k 0]]");
    calls.initial = Some(Datum::Int(0));
    let options = Options::default();
    let level: Level = "strong-session-serializable".parse().expect("it is a level");
    let report = check_level(&calls, level, &options).expect("they are transactions");
    let proof = prove(&calls, &report, level, &options).expect("the level holds");
    assert_eq!(proof.validate(&calls, level, &options), Ok(()));
    let stale = Proof::Valid {
        commits: vec![0, 1, 2],
    };
    assert!(matches!(
        stale.validate(&calls, level, &options),
        Err(Refusal::Wrong(_))
    ));
}
