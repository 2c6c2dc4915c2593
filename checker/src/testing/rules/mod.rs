//! Rules over whole histories: against systems that keep them, whatever becomes of their clients, and against what their
//! definitions say, pair by pair, on histories that chance put together.

mod examples;
mod leases;
mod logs;
mod registers;
mod sets;
mod small;
mod specifications;

use std::collections::BTreeMap;

use super::generate::Choices;
use super::{beginning, cases, coverage};
use crate::Verdict;
use crate::call::{Call, Calls, Datum, Marks};
use crate::history::Outcome;
use crate::linearizable::Options;
use crate::model::{BuiltIn, RuleReport, Violation, check_rule};

/// What a client asks for: the function and its argument.
type Request = (&'static str, Datum);

/// Interleaves the steps of several clients: an op is invoked, takes effect atomically, and returns. Some ops fail
/// without effect. Others are indeterminate, with or without effect, and the client then continues as another process.
pub(super) fn simulate(
    choices: &mut Choices,
    requested: usize,
    mut generate: impl FnMut(&mut Choices) -> Request,
    mut act: impl FnMut(&mut Choices, &Call) -> Datum,
) -> Calls {
    struct Open {
        at: usize,
        outcome: Outcome,
        /// Whether it is yet to take effect.
        is_due: bool,
    }
    let threads = 1 + choices.below(4) as usize;
    let failure_percent = [0, 20, 50][choices.below(3) as usize];
    let mut processes: Vec<i64> = (0..threads as i64).collect();
    let mut open: Vec<Option<Open>> = (0..threads).map(|_| None).collect();
    let mut calls: Vec<Call> = Vec::new();
    let mut event = 0;
    while calls.len() < requested || open.iter().any(Option::is_some) {
        let thread = choices.below(threads as u64) as usize;
        match &mut open[thread] {
            None if calls.len() < requested => {
                let (f, argument) = generate(choices);
                let outcome = match choices.percent(failure_percent) {
                    false => Outcome::Ok,
                    true if choices.percent(50) => Outcome::Fail,
                    true => Outcome::Info,
                };
                let is_due = match outcome {
                    Outcome::Ok => true,
                    Outcome::Fail => false,
                    Outcome::Info => choices.percent(50),
                };
                let at = calls.len();
                calls.push(call(processes[thread], f, argument, event));
                open[thread] = Some(Open { at, outcome, is_due });
                event += 1;
            }
            None => {}
            Some(Open { at, is_due, .. }) if *is_due => {
                let result = act(choices, &calls[*at]);
                calls[*at].answer = Some(result);
                *is_due = false;
            }
            Some(Open { at, outcome, .. }) => {
                let call = &mut calls[*at];
                call.outcome = *outcome;
                (call.completed_ns, call.events.1) = (Some(event), Some(event));
                if *outcome != Outcome::Ok {
                    call.answer = None;
                }
                if *outcome == Outcome::Info {
                    processes[thread] += threads as i64;
                }
                open[thread] = None;
                event += 1;
            }
        }
    }
    Calls {
        calls,
        ..Calls::default()
    }
}

fn call(process: i64, f: &str, argument: Datum, event: u64) -> Call {
    Call {
        process: Datum::Int(process),
        f: f.into(),
        key: None,
        argument,
        answer: None,
        outcome: Outcome::Info,
        invoked_ns: event,
        completed_ns: None,
        error: None,
        events: (event, None),
    }
}

fn list(items: impl IntoIterator<Item = Datum>) -> Datum {
    Datum::Vector(items.into_iter().collect())
}

fn name(text: &str) -> Datum {
    Datum::Keyword(text.into())
}

fn run_rule(calls: &Calls, model: BuiltIn) -> RuleReport {
    let run_rule = |calls: &Calls| {
        check_rule(calls, &Marks::default(), model, &Options::default())
            .unwrap_or_else(|bad| panic!("{model}: {bad}: {calls:#?}"))
    };
    let report = run_rule(calls);
    if let Some(found) = violation(&report) {
        let shown = found.counterexample.calls.iter();
        let part = Calls {
            calls: shown.map(|at| calls.calls[*at as usize].clone()).collect(),
            ..calls.clone()
        };
        assert!(
            violation(&run_rule(&part)).is_some(),
            "{model}: {found:#?} does not stand alone in {calls:#?}"
        );
    }
    // Runs of these models are checked while they are in progress.
    let is_checked_early = matches!(
        model,
        BuiltIn::OverdraftBank
            | BuiltIn::LeasedLock
            | BuiltIn::Watch
            | BuiltIn::UniqueIds
            | BuiltIn::Echo
            | BuiltIn::Broadcast
    );
    if is_checked_early && violation(&report).is_none() {
        for call in &calls.calls {
            let beginning = beginning(calls, call.invoked_ns);
            let early = run_rule(&beginning);
            assert_eq!(violation(&early), None, "{model}: {beginning:#?}of {calls:#?}");
        }
    }
    report
}

/// What a report says is wrong.
fn violation(report: &RuleReport) -> Option<&Violation> {
    match &report.verdict {
        Verdict::Invalid(violation) => Some(violation),
        Verdict::Valid | Verdict::Unknown(_) => None,
    }
}

/// The results of the successful calls of one function, with the positions of the calls.
fn results<'a>(calls: &'a Calls, f: &str) -> Vec<(u32, &'a Datum)> {
    let ok = (0..)
        .zip(&calls.calls)
        .filter(|(_, call)| call.outcome == Outcome::Ok && &*call.f == f);
    ok.filter_map(|(at, call)| Some((at, call.answer.as_ref()?)))
        .collect()
}

#[test]
fn duplicate_ids_are_a_violation() {
    let mut doubled = 0;
    for seed in 0..cases(3_000) {
        let mut choices = Choices::new(seed + (1 << 52));
        let ids = 1 + choices.below(40);
        let calls = simulate(
            &mut choices,
            8,
            |_| ("generate", Datum::Nil),
            |choices, _| Datum::Int(choices.below(ids) as i64),
        );
        let results = results(&calls, "generate");
        let is_doubled =
            |(at, id): &(u32, &Datum)| results.iter().any(|(other, same)| other < at && same == id);
        let expected = results.iter().any(is_doubled);
        let report = run_rule(&calls, BuiltIn::UniqueIds);
        let found = violation(&report);
        assert_eq!(found.is_some(), expected, "seed {seed}: {report:?}{calls:#?}");
        doubled += u64::from(expected);
        if let Some(found) = found {
            let shown = found
                .counterexample
                .calls
                .iter()
                .map(|at| &calls.calls[*at as usize].answer);
            let shown: Vec<_> = shown.collect();
            assert!(
                shown.len() > 1 && shown.iter().all(|id| *id == shown[0]),
                "{found:?}"
            );
        }
    }
    assert!((cases(300)..cases(2_700)).contains(&doubled), "{doubled}");
}

/// Transfers between three accounts of 10 each.
fn bank(choices: &mut Choices, may_overdraw: bool) -> Calls {
    let mut accounts: BTreeMap<i64, i64> = (0..3).map(|account| (account, 10)).collect();
    let transfer = |choices: &mut Choices| {
        let (from, to) = (choices.below(3) as i64, choices.below(3) as i64);
        let entry = |f: &str, value| (name(f), Datum::Int(value));
        let amount = 1 + choices.below(9) as i64;
        Datum::map(vec![
            entry("from", from),
            entry("to", to),
            entry("amount", amount),
        ])
    };
    simulate(
        choices,
        10,
        |choices| match choices.percent(50) {
            true => ("read", Datum::Nil),
            false => ("transfer", transfer(choices)),
        },
        |_, call| {
            let int = |name: &str| {
                call.argument
                    .get(name)
                    .and_then(Datum::as_int)
                    .unwrap_or_default()
            };
            if &*call.f == "read" {
                let held = accounts
                    .iter()
                    .map(|(account, held)| (Datum::Int(*account), Datum::Int(*held)));
                return Datum::map(held.collect());
            }
            if may_overdraw || accounts[&int("from")] >= int("amount") {
                *accounts.get_mut(&int("from")).unwrap() -= int("amount");
                *accounts.get_mut(&int("to")).unwrap() += int("amount");
            }
            call.argument.clone()
        },
    )
}

#[test]
fn a_bank_tolerates_client_failures_but_not_a_wrong_total() {
    let (mut wrong, mut overdrawn) = (0, 0);
    for seed in 0..cases(2_000) {
        let mut choices = Choices::new(seed + (2 << 52));
        let calls = bank(&mut choices, false);
        let assert_holds = |calls: &Calls, model| {
            let verdict = run_rule(calls, model).verdict;
            match results(calls, "read").is_empty() {
                true => assert!(matches!(verdict, Verdict::Unknown(_)), "seed {seed}: {calls:#?}"),
                false => assert_eq!(verdict, Verdict::Valid, "seed {seed}: {calls:#?}"),
            }
        };
        assert_holds(&calls, BuiltIn::Bank);
        let calls = bank(&mut choices, true);
        assert_holds(&calls, BuiltIn::OverdraftBank);
        let below_zero = |(_, held): &(u32, &Datum)| format!("{held}").contains('-');
        let report = run_rule(&calls, BuiltIn::Bank);
        let found = violation(&report);
        assert_eq!(
            found.is_some(),
            results(&calls, "read").iter().any(below_zero),
            "seed {seed}: {calls:#?}"
        );
        if let Some(found) = found {
            assert_eq!(
                (found.kind, found.allowed_by),
                ("overdrawn", Some(BuiltIn::OverdraftBank))
            );
            overdrawn += 1;
        }
        // One read shows a coin too many: of two reads with other totals one is wrong.
        let mut calls = bank(&mut choices, false);
        let reads = results(&calls, "read");
        let Some((at, held)) = reads.get(choices.below(5) as usize) else {
            continue;
        };
        let (at, is_alone) = (*at, reads.len() == 1);
        let Datum::Map(mut entries) = (*held).clone() else {
            panic!("{held}")
        };
        entries[0].1 = Datum::Int(entries[0].1.as_int().unwrap() + 1);
        calls.calls[at as usize].answer = Some(Datum::Map(entries));
        let report = run_rule(&calls, BuiltIn::Bank);
        assert_eq!(
            violation(&report).is_none(),
            is_alone,
            "seed {seed}: {report:?}{calls:#?}"
        );
        assert_eq!(report.warnings.len(), usize::from(is_alone), "{report:?}");
        for initial in [Datum::Int(30), Datum::Vector(vec![Datum::Int(10); 3])] {
            calls.initial = Some(initial);
            let report = run_rule(&calls, BuiltIn::Bank);
            let found = violation(&report).unwrap_or_else(|| panic!("seed {seed}: {report:?}{calls:#?}"));
            assert_eq!((found.kind, found.counterexample.culprit), ("wrong-total", at));
        }
        wrong += 1;
    }
    assert!(
        wrong > coverage(500) && overdrawn > coverage(200),
        "{wrong} wrong, {overdrawn} overdrawn"
    );
}

#[test]
fn only_one_of_two_exclusive_inserts_may_succeed() {
    let mut both = 0;
    for seed in 0..cases(1_000) {
        let mut choices = Choices::new(seed + (3 << 52));
        let insert = |choices: &mut Choices| {
            let mut ids = [Datum::Int(choices.below(100) as i64), Datum::Nil];
            ids.rotate_left(choices.below(2) as usize);
            ("insert", list([Datum::Int(choices.below(20) as i64), list(ids)]))
        };
        let calls = simulate(&mut choices, 6, insert, |_, call| call.argument.clone());
        let key = |value: &Datum| value.elements().unwrap()[0].clone();
        let mut keys: Vec<Datum> = results(&calls, "insert")
            .into_iter()
            .map(|(_, value)| key(value))
            .collect();
        let succeeded = keys.len();
        keys.sort_unstable();
        keys.dedup();
        let report = run_rule(&calls, BuiltIn::AdyaG2);
        assert_eq!(
            violation(&report).is_some(),
            keys.len() < succeeded,
            "seed {seed}: {report:?}{calls:#?}"
        );
        both += u64::from(keys.len() < succeeded);
    }
    assert!((cases(100)..cases(900)).contains(&both), "{both}");
}

#[test]
fn an_echo_must_equal_its_request() {
    let echo = |result: Datum| {
        let mut call = call(0, "echo", Datum::string("hello"), 0);
        (call.outcome, call.completed_ns, call.answer) = (Outcome::Ok, Some(1), Some(result));
        let calls = Calls {
            calls: vec![call],
            ..Calls::default()
        };
        run_rule(&calls, BuiltIn::Echo).verdict
    };
    let message = |text: &str| {
        Datum::map(vec![
            (name("echo"), Datum::string(text)),
            (name("msg_id"), Datum::Int(3)),
        ])
    };
    assert_eq!(echo(Datum::string("hello")), Verdict::Valid);
    assert_eq!(echo(message("hello")), Verdict::Valid);
    assert!(matches!(echo(message("hullo")), Verdict::Invalid(_)));
}
