//! Locks with leases and watched keys: services that keep their word, the same with spoiled answers, and the definitions, written down
//! a second time pair by pair.

use super::{answers, judge, list, simulate, violation};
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

/// Whether two writes or two acquisitions of a lock had the same answer, or the tokens went back.
fn is_no_lock(calls: &Calls, lock: &Datum) -> bool {
    let of = |f: &str| -> Vec<(u32, i64)> {
        let answers = answers(calls, f).into_iter();
        let own = answers.filter(|(at, _)| calls.calls[*at as usize].key.as_ref() == Some(lock));
        own.map(|(at, answer)| (at, int(answer))).collect()
    };
    let is_twice = |all: &[(u32, i64)]| {
        let is_second =
            |(at, value): &(u32, i64)| all.iter().any(|(other, same)| other < at && same == value);
        all.iter().any(is_second)
    };
    let tokens = of("acquire");
    let releases = |token: i64| {
        let releases = calls.calls.iter().filter(move |call| &*call.f == "release");
        let own = releases.filter(|call| call.key.as_ref() == Some(lock));
        own.filter(move |call| call.argument == Datum::Int(token))
    };
    // The lease is longer than the whole history.
    let holds_at = |(at, token): &(u32, i64), moment: u64| {
        let has_lease = calls.calls[*at as usize].argument != Datum::Nil;
        has_lease && !releases(*token).any(|call| call.invoked_ns <= moment)
    };
    let is_second = |(at, token): &(u32, i64)| {
        let end = calls.calls[*at as usize].end_ns().unwrap();
        let mut before = tokens.iter().filter(|(_, other)| other < token);
        before.any(|other| holds_at(other, end))
    };
    is_twice(&of("write")) || is_twice(&tokens) || goes_back(calls, &tokens) || tokens.iter().any(is_second)
}

#[test]
fn a_lock_guards_a_register_as_its_definition_says() {
    let mut broken = 0;
    for seed in 0..cases(4_000) {
        let mut choices = Choices::new(seed + (7 << 52));
        let (spoiled, mut token, mut written) = ([0, 10][choices.below(2) as usize], 0, 0);
        let mut calls = simulate(
            &mut choices,
            10,
            |choices| match choices.below(4) {
                // Nobody refuses the lock here, so leases are only asked for where answers may be wrong.
                0 if choices.percent(5 * spoiled) => ("acquire", Datum::Int(1)),
                0 => ("acquire", Datum::Nil),
                1 => ("release", Datum::Int(choices.below(6) as i64)),
                2 => ("read", Datum::Nil),
                _ => {
                    written += i64::from(!choices.percent(spoiled));
                    ("write", Datum::Int(written))
                }
            },
            |choices, call| {
                token += i64::from(!choices.percent(spoiled));
                match &*call.f {
                    "acquire" => {
                        Datum::Int(token - choices.below(2) as i64 * i64::from(choices.percent(spoiled)))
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
        assert!(spoiled > 0 || !expected, "{calls:#?}");
        let report = judge(&calls, BuiltIn::LeasedLock);
        assert_eq!(
            violation(&report).is_some(),
            expected,
            "seed {seed}: {report:?}{calls:#?}"
        );
        broken += u64::from(expected);
    }
    assert!(broken > coverage(200), "{broken}");
}

/// Whether watchers and writers were told what no list of changes explains.
fn is_no_watch(calls: &Calls) -> bool {
    let change = |told: &Datum| -> [i64; 3] {
        let items: Vec<i64> = told.elements().unwrap().into_iter().map(int).collect();
        items.try_into().unwrap()
    };
    let puts: Vec<(u32, [i64; 3])> = answers(calls, "put")
        .into_iter()
        .map(|(at, told)| (at, change(told)))
        .collect();
    let watches = answers(calls, "watch").into_iter();
    let watches: Vec<(u32, Vec<[i64; 3]>)> = watches
        .map(|(at, told)| (at, told.elements().unwrap().into_iter().map(change).collect()))
        .collect();
    let seen = watches
        .iter()
        .flat_map(|(at, changes)| changes.iter().map(|change| (*at, *change)));
    let all: Vec<(u32, [i64; 3])> = puts.iter().copied().chain(seen).collect();
    let contradicts =
        |one: [i64; 3], other: [i64; 3]| one != other && (one[..2] == other[..2] || one[1..] == other[1..]);
    let is_asked = |(at, [_, key, value]): &(u32, [i64; 3])| {
        let end = calls.calls[*at as usize].end_ns().unwrap();
        let puts = calls
            .calls
            .iter()
            .filter(|call| &*call.f == "put" && call.outcome != Outcome::Fail);
        let mut asked = puts.filter(|call| call.invoked_ns <= end);
        asked.any(|call| call.argument.elements().unwrap()[1..] == [&Datum::Int(*key), &Datum::Int(*value)])
    };
    let is_wrong = |(at, changes): &(u32, Vec<[i64; 3]>)| {
        let from = int(&calls.calls[*at as usize].argument);
        let Some(last) = changes.iter().map(|change| change[0]).max() else {
            return false;
        };
        let is_due = |change: &[i64; 3]| (from..=last).contains(&change[0]);
        let is_twice = |(at, change): (usize, &[i64; 3])| changes[..at].contains(change);
        changes.iter().enumerate().any(is_twice)
            || changes.windows(2).any(|two| two[0][0] > two[1][0])
            || changes.iter().any(|change| change[0] < from)
            || all
                .iter()
                .any(|(_, change)| is_due(change) && !changes.contains(change))
    };
    let unanswered = (0..)
        .zip(&calls.calls)
        .filter(|(_, call)| &*call.f == "put" && call.outcome == Outcome::Info);
    let told = unanswered.filter_map(|(at, call)| {
        let asked = call.argument.elements().unwrap();
        let told = all
            .iter()
            .filter(|(_, change)| asked[1..] == [&Datum::Int(change[1]), &Datum::Int(change[2])]);
        Some((at, told.map(|(_, change)| change[0]).max()?))
    });
    let given: Vec<(u32, i64)> = puts
        .iter()
        .map(|(at, change)| (*at, change[0]))
        .chain(told)
        .collect();
    all.iter()
        .any(|(_, one)| all.iter().any(|(_, other)| contradicts(*one, *other)))
        || !all.iter().all(is_asked)
        || watches.iter().any(is_wrong)
        || given
            .iter()
            .any(|(at, put)| given.iter().any(|(other, same)| other < at && same == put))
        || goes_back(calls, &given)
}

#[test]
fn watchers_are_told_all_changes_as_the_definition_says() {
    let mut broken = 0;
    for seed in 0..cases(4_000) {
        let mut choices = Choices::new(seed + (8 << 52));
        let (spoiled, mut next) = ([0, 5][choices.below(2) as usize], 0);
        let mut changes: Vec<[i64; 3]> = Vec::new();
        let calls = simulate(
            &mut choices,
            10,
            |choices| match choices.percent(50) {
                true => ("watch", Datum::Int(choices.below(8) as i64)),
                false => {
                    next += 1;
                    let key = Datum::Int(choices.below(2) as i64);
                    ("put", list([Datum::Nil, key, Datum::Int(next)]))
                }
            },
            |choices, call| {
                let told = |change: &[i64; 3]| list(change.map(Datum::Int));
                if &*call.f == "put" {
                    let asked = call.argument.elements().unwrap();
                    let last = changes.last().map_or(0, |change| change[0]);
                    let revision =
                        last + 1 + choices.below(2) as i64 - 2 * i64::from(choices.percent(spoiled));
                    changes.push([revision, int(asked[1]), int(asked[2])]);
                    return told(&changes[changes.len() - 1]);
                }
                let from = int(&call.argument) - i64::from(choices.percent(spoiled));
                let due = changes.iter().filter(|change| change[0] >= from);
                let due: Vec<Datum> = due.map(told).collect();
                let shown = choices.below(due.len() as u64 + 1) as usize;
                let due = due.into_iter().take(shown).filter(|_| !choices.percent(spoiled));
                list(due)
            },
        );
        let expected = is_no_watch(&calls);
        assert!(spoiled > 0 || !expected, "{calls:#?}");
        let report = judge(&calls, BuiltIn::Watch);
        assert_eq!(
            violation(&report).is_some(),
            expected,
            "seed {seed}: {report:?}{calls:#?}"
        );
        broken += u64::from(expected);
    }
    assert!(broken > coverage(200), "{broken}");
}
