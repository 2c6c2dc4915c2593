//! Locks that guard a register, against their definition. [`super::specifications`] covers the expiry of their leases.

use super::{results, run_rule, simulate, violation};
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::model::BuiltIn;
use crate::testing::generate::Choices;
use crate::testing::{cases, coverage};

fn int(datum: &Datum) -> i64 {
    datum.as_int().unwrap()
}

/// Whether one call had returned when another began.
fn is_before(one: &Call, other: &Call) -> bool {
    one.end_ns().is_some_and(|end| end < other.invoked_ns)
}

/// Whether some call was given no greater number than one that had returned before it began.
fn goes_back(calls: &Calls, given: &[(u32, i64)]) -> bool {
    let call = |at: u32| &calls.calls[at as usize];
    let is_wrong = |(one, low): &(u32, i64)| {
        given
            .iter()
            .any(|(other, high)| is_before(call(*other), call(*one)) && high >= low)
    };
    given.iter().any(is_wrong)
}

/// Whether two writes or two acquisitions of a lock had the same result, the tokens decreased, a read returned less
/// than an earlier write or read, or a holder repeated another's indeterminate write after it was observed.
fn is_no_lock(calls: &Calls, lock: &Datum) -> bool {
    let of = |f: &str| -> Vec<(u32, i64)> {
        let results = results(calls, f).into_iter();
        let own = results.filter(|(at, _)| calls.calls[*at as usize].key.as_ref() == Some(lock));
        own.map(|(at, result)| (at, int(result))).collect()
    };
    let is_twice = |all: &[(u32, i64)]| {
        let is_second =
            |(at, value): &(u32, i64)| all.iter().any(|(other, same)| other < at && same == value);
        all.iter().any(is_second)
    };
    let tokens = of("acquire");
    let is_stale = |(read, seen): &(u32, i64)| {
        let is_earlier = |write: u32| is_before(&calls.calls[write as usize], &calls.calls[*read as usize]);
        [of("write"), of("read")]
            .concat()
            .iter()
            .any(|(write, value)| is_earlier(*write) && value > seen)
    };
    let is_repeated = |&(at, value): &(u32, i64)| {
        let call = |at: u32| &calls.calls[at as usize];
        let is_own = |&(grant, _): &(u32, i64)| grant < at && call(grant).process == call(at).process;
        let is_observed = |&(other, seen): &(u32, i64)| is_before(call(other), call(at)) && seen >= value;
        let is_indeterminate = |other: &Call| {
            (&*other.f, other.outcome, other.key.as_ref()) == ("write", Outcome::Info, Some(lock))
                && int(&other.argument) == value
        };
        value != 0
            && tokens.iter().any(is_own)
            && of("read").iter().any(is_observed)
            && calls.calls[..at as usize].iter().any(is_indeterminate)
    };
    is_twice(&of("write"))
        || of("write").iter().any(is_repeated)
        || is_twice(&tokens)
        || goes_back(calls, &tokens)
        || of("read").iter().any(is_stale)
}

#[test]
fn a_lock_guards_a_register_as_its_definition_says() {
    let mut violated = 0;
    for seed in 0..cases(4_000) {
        let mut choices = Choices::new(seed + (7 << 52));
        let (corrupted, mut token, mut written) = ([0, 20][choices.below(2) as usize], 0, 0);
        let mut register = 0;
        let mut calls = simulate(
            &mut choices,
            10,
            |choices| match choices.below(4) {
                0 => ("acquire", Datum::Nil),
                1 => ("release", Datum::Int(choices.below(6) as i64)),
                2 => ("read", Datum::Nil),
                _ => {
                    written += i64::from(!choices.percent(corrupted));
                    ("write", Datum::Int(written))
                }
            },
            |choices, call| {
                token += i64::from(!choices.percent(corrupted));
                match &*call.f {
                    "acquire" => {
                        Datum::Int(token - choices.below(2) as i64 * i64::from(choices.percent(corrupted)))
                    }
                    "read" => Datum::Int(register - i64::from(choices.percent(corrupted))),
                    "write" => {
                        register = register.max(int(&call.argument));
                        call.argument.clone()
                    }
                    _ => call.argument.clone(),
                }
            },
        );
        calls.has_times = true;
        // Of one lock or of two.
        let locks = 1 + choices.below(2) as i64;
        for call in &mut calls.calls {
            call.key = Some(Datum::Int(choices.below(locks as u64) as i64));
        }
        let expected = (0..locks).any(|lock| is_no_lock(&calls, &Datum::Int(lock)));
        assert!(corrupted > 0 || !expected, "{calls:#?}");
        let report = run_rule(&calls, BuiltIn::LeasedLock);
        assert_eq!(
            violation(&report).is_some(),
            expected,
            "seed {seed}: {report:?}{calls:#?}"
        );
        violated += u64::from(expected);
    }
    assert!(violated > coverage(200), "{violated}");
}
