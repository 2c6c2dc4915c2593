//! Weaker models than linearizability.

use splitbrain_checker::consistency::{Consistency, Models, check_consistency, strongest_model};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{Key, Op, OpIndex, VersionScope};
use splitbrain_checker::linearizable::{Options, UnknownReason, Verdict};
use splitbrain_checker::staleness::staleness;

use super::ops::{at, history, read, write};

#[test]
fn a_prefix_that_lags_is_sequential_but_not_linearizable() {
    let history = history(vec![
        at(write(1, 1, 0, 1), 1, 0),
        at(write(1, 2, 2, 3), 2, 0),
        at(read(2, 1, 4, 5), 1, 1),
        at(read(2, 2, 6, 7), 2, 1),
    ]);
    assert_eq!(
        strongest_model(&history, &Options::default()),
        Some(Consistency::OrderedSequential)
    );
    let summary = staleness(&history).summary();
    assert_eq!(
        (summary.reads, summary.stale_reads, summary.versions_behind_max),
        (2, 1, 1)
    );
    assert!((summary.ms_behind_max - 1.0).abs() < 1e-9);
}

#[test]
fn a_session_that_goes_backward_over_two_keys_is_not_sequential() {
    let other_key = |mut op: Op| {
        op.key = Key(8);
        op
    };
    let history = history(vec![
        at(write(1, 1, 0, 1), 1, 0),
        at(write(1, 2, 2, 3), 2, 0),
        at(other_key(write(1, 3, 4, 5)), 3, 0),
        at(other_key(read(2, 3, 6, 7)), 3, 1),
        at(read(2, 1, 8, 9), 1, 0),
    ]);
    let models = Models::new(&history, VersionScope::AllKeys, &Options::default());
    let verdict = models.check(Consistency::OrderedSequential);
    let c = verdict.counterexample().expect("version 2 was to be seen");
    assert_eq!(c.class, AnomalyClass::SessionOrderViolation);
    assert_eq!(
        c.reason,
        "process 2 went back in time: after its own read -> 3 on key 8 with version 3, it read 1 with version 1, without \
         write 2 with version 2"
    );
    // Without comparing the versions of two keys it takes one more step to see.
    let verdict = check_consistency(&history, Consistency::Sequential, &Options::default());
    assert_eq!(
        verdict.counterexample().expect("no order explains it").reason,
        "no order of the writes explains these ops: process 1's write 2 of key 7 comes before process 1's write 3 of key 8, \
         which that process did later; that comes before process 2's read -> 3 of key 8, which saw it; that comes before \
         process 2's read -> 1 of key 7, which that process did later; that comes before process 1's write 2 of key 7, \
         which it did not see"
    );
    // Node n1 served the writes, and then the read of the first.
    let verdict = check_consistency(&history, Consistency::MonotonicPerNode, &Options::default());
    assert_eq!(
        verdict.counterexample().map(|c| c.class),
        Some(AnomalyClass::NodeWentBackward)
    );
    assert_eq!(models.holds(Consistency::Session), Some(false));
    assert_eq!(models.holds(Consistency::SessionPerKey), Some(true));
    // The writes of two keys may have come in another order than they were made in.
    assert_eq!(
        strongest_model(&history, &Options::default()),
        Some(Consistency::Prefix)
    );
}

#[test]
fn a_history_that_does_not_report_versions_is_not_called_sequential() {
    let history = history(vec![write(1, 1, 0, 1), write(1, 2, 2, 3), read(2, 1, 4, 5)]);
    let verdict = check_consistency(&history, Consistency::OrderedSequential, &Options::default());
    match verdict {
        Verdict::Unknown(UnknownReason::NotReported {
            ops: 3,
            first: OpIndex(0),
            ..
        }) => {}
        other => panic!("{other:?}"),
    }
    assert_eq!(
        strongest_model(&history, &Options::default()),
        Some(Consistency::Legal)
    );
}

/// Two reads beside a slow write: the new value, then the old one.
#[test]
fn a_register_that_shows_a_slow_write_now_and_then_is_regular_but_not_linearizable() {
    let slow = |then: u64| {
        history(vec![
            at(write(1, 1, 0, 1), 1, 0),
            at(write(1, 2, 2, then), 2, 0),
            at(read(2, 2, 4, 5), 2, 0),
            at(read(3, 1, 6, 7), 1, 1),
        ])
    };
    let options = Options::default();
    assert_eq!(strongest_model(&slow(9), &options), Some(Consistency::Regular));
    let verdict = check_consistency(&slow(3), Consistency::Regular, &options);
    let found = verdict.counterexample().expect("the second write had returned");
    assert_eq!((found.class, found.ops.len()), (AnomalyClass::StaleRead, 3));
    assert_eq!(
        found.reason,
        "process 3 read 1 with version 1, but write 2 with version 2 had returned 3.0 ms before the read began"
    );
}
