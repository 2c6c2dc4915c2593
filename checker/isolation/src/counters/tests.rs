use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Calls, Datum};
use splitbrain_checker::codec::edn_value;

use super::{Counted, choices};
use crate::limits::Limits;
use crate::micro_ops::{MicroOp, MicroOpKind, micro_ops, sequence};
use crate::testing::cases::{calls, expect, found};
use crate::testing::generate::{Objects, history};
use crate::{Level, Options, check_levels, testing};

#[test]
fn sums_are_decomposed_to_violate_the_fewest_levels() {
    expect("[[:inc :x 1]]\n[[:inc :x 1]]\n[[:r :x 1] [:r :y 0]]", "", "");
    expect("fail [[:inc :x 1]]\ninfo [[:inc :x 1]]\n[[:r :x 1]]", "", "");
    expect("fail [[:inc :x 1]]\n[[:r :x 1]]", "read-committed", "G1a");
    expect("[[:inc :x 2]]\n[[:r :x 1]]", "read-uncommitted", "garbage-read");
    expect(
        "[[:r :x 0] [:inc :x 1]]\n[[:r :x 0] [:inc :x 1]]",
        "repeatable-read",
        "G2-item",
    );
    let halves = "[[:inc :x 1] [:append :y 1]]\n[[:inc :x 1] [:append :y 2]]\n[[:r :y []] [:r :x 1]]";
    expect(halves, "read-atomic", "fractured-read");
}

#[test]
fn a_lost_increment_is_found_among_many() {
    let many: String = (0..100)
        .map(|at| format!("{}-{} [[:inc :x 1]]\n", 2 * at, 2 * at + 3))
        .collect();
    expect(&format!("{many}500-501 [[:r :x 100]]"), "", "");
    expect(
        &format!("{many}500-501 [[:r :x 99]]"),
        "strong-read-atomic",
        "fractured-read-realtime",
    );
}

#[test]
fn a_partial_increment_is_an_intermediate_value() {
    assert_eq!(
        found("[[:inc :x 1] [:inc :x 2]]\n[[:r :x 1]]")[0],
        "read-committed"
    );
}

#[test]
fn a_long_history_does_not_pass_against_its_versions() {
    let lines = "[[:w :x 1 1]]\n[[:w :x 1 2] [:inc :y 1]]\n[[:r :x 1 1] [:r :y 1] [:r :z 0]]\n".to_owned()
        + &"[[:inc :z 1]]\n".repeat(13);
    let report = check_levels(&calls(&lines), &Options::default()).unwrap();
    assert_eq!(report.verdict(Level::STRICT), Some(ClaimVerdict::Unknown));
}

#[test]
fn each_counter_may_have_its_own_initial_value() {
    let mut calls = calls("[[:inc :x 1] [:r :x 101] [:r :y 0] [:r :z nil] [:w :z 1]]");
    calls.initial = edn_value("{:x 100}");
    assert_eq!(
        check_levels(&calls, &Options::default())
            .unwrap()
            .strongest_held(),
        [Level::STRICT]
    );
}

#[test]
fn an_invalid_initial_value_is_rejected() {
    for (initial, why) in [
        (
            "{:x 5, :y nil}",
            "the initial value of counters must be an integer",
        ),
        ("5.0", "the initial value of counters must be an integer"),
        ("{:x 5, :y 7}", "the key :y is a counter"),
    ] {
        let mut calls = calls("[[:inc :x 1] [:r :x 6] [:r :y 7] [:w :y 8]]");
        calls.initial = edn_value(initial);
        let bad = check_levels(&calls, &Options::default()).unwrap_err();
        assert!(bad.why.contains(why), "{initial}: {}", bad.why);
    }
}

#[test]
fn a_counter_used_as_another_type_is_rejected() {
    for other in ["[:w :x 1]", "[:r :x [1]]", "[:inc :x 0.5]"] {
        let bad = check_levels(&calls(&format!("[[:inc :x 1] {other}]")), &Options::default()).unwrap_err();
        assert!(
            bad.why.contains("is a counter") && bad.why.contains(other),
            "{}",
            bad.why
        );
    }
}

/// The same history with a counter in the place of each list, and a small amount for each element.
fn counting(mut calls: Calls) -> Calls {
    let amount = |element: &Datum| [1, -1, 1, 2][element.as_int().unwrap() as usize % 4];
    for call in &mut calls.calls {
        let mut ops = Vec::new();
        let taken = micro_ops(call, |op| {
            ops.push(match (op.kind, sequence(op.value)) {
                (MicroOpKind::Append, _) => {
                    MicroOp::new(MicroOpKind::Increment, op.key, &Datum::Int(amount(op.value))).datum()
                }
                (_, Some(list)) => MicroOp::new(
                    MicroOpKind::Read,
                    op.key,
                    &Datum::Int(list.iter().map(amount).sum()),
                )
                .datum(),
                _ => op.datum(),
            });
            Ok(())
        });
        taken.unwrap();
        *call = super::transaction(call, ops);
    }
    calls
}

#[test]
fn verdicts_on_long_histories_agree_with_exhaustive_search() {
    let (all, options): (Vec<Level>, _) = (Level::all().collect(), Options::default());
    let limits = Limits::new(&options);
    let mut violated = 0;
    for seed in 0..testing::cases(300) {
        let objects = [Objects::Lists, Objects::Both][seed as usize % 2];
        let lists = testing::calls(&history(seed, objects, 4));
        let of_lists = check_levels(&lists, &options).unwrap();
        let calls = counting(lists);
        let counted = Counted::of(&calls, None).unwrap();
        let Some(exact) = choices::check(&counted, &all, &limits).unwrap() else {
            continue;
        };
        let long = counted.check_long(&all, &limits).unwrap();
        assert_eq!(
            long.verdict(Level::STRICT),
            exact.verdict(Level::STRICT),
            "{seed}"
        );
        for (level, verdict) in &exact.levels {
            let found = long.verdict(*level).unwrap();
            assert!(
                found == *verdict || found == ClaimVerdict::Unknown,
                "{level} of {seed}: {long:?}"
            );
            let is_reported = exact.anomalies.iter().any(|anomaly| anomaly.breaks(*level));
            assert_eq!(
                is_reported,
                *verdict == ClaimVerdict::Invalid,
                "{level} of {seed}"
            );
            // A sum carries less information than the list.
            assert!(
                of_lists.verdict(*level) == Some(ClaimVerdict::Invalid) || *verdict == ClaimVerdict::Valid,
                "{level} of {seed}"
            );
        }
        violated += u64::from(long.levels_with(ClaimVerdict::Invalid).len() > 1);
    }
    assert!(
        violated > testing::cases(300) / 10,
        "only {violated} broke more than one level"
    );
}
