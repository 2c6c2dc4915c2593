//! Limits of time and memory: what is not decided within them is unknown, and what is decided but not explained says so.

use std::time::Duration;

use splitbrain_checker::Verdict;
use splitbrain_checker::call::{Call, Calls, Datum};
use splitbrain_checker::history::Outcome;
use splitbrain_checker::linearizable::{LimitExceeded, Options, Undecided, UnknownReason};
use splitbrain_checker::model::{BuiltIn, CallsCounterexample, check_calls};

const OPS: i64 = 4_000;

fn call(number: u64, f: &str, argument: Datum, result: Datum) -> Call {
    Call {
        process: Datum::Int(0),
        f: f.into(),
        key: None,
        argument,
        answer: Some(result),
        outcome: Outcome::Ok,
        invoked_ns: 10 * number,
        completed_ns: Some(10 * number + 5),
        error: None,
        events: (0, None),
    }
}

fn calls(calls: impl Iterator<Item = (&'static str, Datum, Datum)>) -> Calls {
    let calls = (0..).zip(calls);
    Calls {
        calls: calls
            .map(|(at, (f, argument, result))| call(at, f, argument, result))
            .collect(),
        ..Calls::default()
    }
}

/// A queue in which each element comes out before the next goes in.
fn queue() -> Calls {
    calls((0..OPS).map(|at| match at % 2 {
        0 => ("enqueue", Datum::Int(at), Datum::Int(at)),
        _ => ("dequeue", Datum::Nil, Datum::Int(at - 1)),
    }))
}

/// A set to which elements are added, that is read now and then, and the last time without what was added long ago.
fn set(ops: i64) -> Calls {
    let all = |until: i64| Datum::Vector((0..until).filter(|at| at % 100 > 0).map(Datum::Int).collect());
    let mut set = calls((0..ops).map(|at| match at % 100 {
        0 => ("read", Datum::Nil, all(at)),
        _ => ("add", Datum::Int(at), Datum::Int(at)),
    }));
    set.calls.push(call(ops as u64, "read", Datum::Nil, all(ops / 2)));
    set
}

fn check(calls: &Calls, model: BuiltIn, options: &Options) -> Verdict<CallsCounterexample> {
    check_calls(calls, model, options)
        .expect("they are of the model")
        .verdict
}

fn counterexample(calls: &Calls, model: BuiltIn, options: &Options) -> CallsCounterexample {
    match check(calls, model, options) {
        Verdict::Invalid(found) => *found,
        other => panic!("{other:?}"),
    }
}

#[test]
fn checks_without_a_search_respect_the_limits() {
    let (no_time, no_memory) = (
        Options {
            time_limit: Some(Duration::ZERO),
            ..Options::default()
        },
        Options {
            memory_limit_bytes: 1 << 10,
            ..Options::default()
        },
    );
    let mut long_set = set(OPS);
    long_set.calls.pop();
    for (model, calls) in [
        (BuiltIn::FifoQueue, queue()),
        (BuiltIn::Queue, queue()),
        (BuiltIn::Set, long_set),
    ] {
        let full = check(&calls, model, &Options::default());
        assert!(matches!(full, Verdict::Valid), "{model}: {full:?}");
        let found = check(&calls, model, &no_time);
        assert!(
            matches!(
                found,
                Verdict::Unknown(UnknownReason::LimitExceeded(Undecided {
                    exceeded: LimitExceeded::Time,
                    ..
                }))
            ),
            "{model}: {found:?}"
        );
        // Each value of a bag is an object of its own, and takes next to nothing.
        if model != BuiltIn::Queue {
            let found = check(&calls, model, &no_memory);
            assert!(
                matches!(
                    found,
                    Verdict::Unknown(UnknownReason::LimitExceeded(Undecided {
                        exceeded: LimitExceeded::Memory,
                        ..
                    }))
                ),
                "{model}: {found:?}"
            );
        }
    }
}

#[test]
fn the_verdict_is_kept_if_shrinking_times_out() {
    let no_shrink_time = Options {
        shrink_time_limit: Duration::ZERO,
        ..Options::default()
    };
    let found = counterexample(&set(OPS), BuiltIn::Set, &no_shrink_time);
    assert!(!found.minimal && found.calls.len() > 100, "{found:?}");
    let message = "(the counterexample was not shrunk further: the time limit expired)";
    assert!(found.reason.ends_with(message), "{}", found.reason);
    // The default limit would make the result depend on the speed of the build and the host.
    let unlimited = Options {
        shrink_time_limit: Duration::from_secs(3600),
        ..Options::default()
    };
    let found = counterexample(&set(OPS / 10), BuiltIn::Set, &unlimited);
    assert!(found.minimal && !found.reason.contains("not shrunk"), "{found:?}");
}

/// The two values that were dequeued in the wrong order are a complete counterexample.
#[test]
fn a_long_queue_needs_no_time_to_be_explained() {
    let mut queue = queue();
    let last = queue.calls.len() as u64;
    for (at, value) in (last..).zip([1, 2]) {
        queue
            .calls
            .push(call(at, "enqueue", Datum::Int(-value), Datum::Nil));
    }
    for (at, value) in (last + 2..).zip([2, 1]) {
        queue
            .calls
            .push(call(at, "dequeue", Datum::Nil, Datum::Int(-value)));
    }
    let no_shrink_time = Options {
        shrink_time_limit: Duration::ZERO,
        ..Options::default()
    };
    let found = counterexample(&queue, BuiltIn::FifoQueue, &no_shrink_time);
    let last = last as u32;
    assert!(
        found.minimal && found.verified && found.calls.len() < 5,
        "{}",
        found.calls.len()
    );
    assert_eq!(found.calls, [last, last + 1, last + 2]);
    assert_eq!(found.culprit, last + 2);
}
