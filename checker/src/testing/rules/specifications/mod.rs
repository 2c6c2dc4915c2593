//! Compares each rule with an executable specification, which shares no code with it.
//!
//! A correct service generates a history, in which calls overlap, fail and time out. Most histories are then mutated. The
//! specification decides each by exhaustive search, and the rule must agree. `--nocapture` prints the counts.

#![expect(clippy::print_stdout, reason = "the tests report their counts")]

mod lease;
mod lock;
mod log;
mod queue;
mod session;
mod watch;

use super::{call, list, violation};
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::model::BuiltIn;
use crate::testing::generate::Choices;
use crate::testing::{cases, coverage};

const NS_PER_MS: u64 = 1_000_000;
const HISTORIES: u64 = 40_000;

/// A function, its argument and its result.
type Performed = (&'static str, Datum, Datum);

/// A history in which `perform` makes each call take effect at a time in milliseconds, which is unique.
fn generate<S: Clone>(
    choices: &mut Choices,
    mut state: S,
    perform: impl Fn(&mut Choices, &mut S, u64) -> Performed,
) -> Vec<Call> {
    let (mut now, spread, errors) = (10, 1 + choices.below(8), [0, 15, 40][choices.below(3) as usize]);
    let next = |process| {
        now += 1 + choices.below(5);
        let mut after = state.clone();
        let (f, argument, result) = perform(choices, &mut after, now);
        let outcome = match choices.percent(errors) {
            true => [Outcome::Fail, Outcome::Info, Outcome::Info][choices.below(3) as usize],
            false => Outcome::Ok,
        };
        if outcome == Outcome::Ok || outcome == Outcome::Info && choices.percent(60) {
            state = after;
        }
        Call {
            outcome,
            answer: (outcome == Outcome::Ok).then_some(result),
            completed_ns: Some((now + choices.below(spread)) * NS_PER_MS),
            ..call(process, f, argument, (now - choices.below(spread)) * NS_PER_MS)
        }
    };
    (0..7).map(next).collect()
}

/// Removes a call, moves it, changes its outcome, or passes its result to `corrupt`.
fn mutate(choices: &mut Choices, calls: &mut Vec<Call>, corrupt: fn(&mut Choices, &str, &mut Datum)) {
    let at = choices.below(calls.len() as u64) as usize;
    let call = &mut calls[at];
    match choices.below(8) {
        0 => drop(calls.remove(at)),
        1 => (call.outcome, call.answer) = (Outcome::Fail, None),
        2 if call.outcome == Outcome::Ok => (call.outcome, call.answer) = (Outcome::Info, None),
        3 | 4 => {
            call.invoked_ns = (5 + choices.below(35)) * NS_PER_MS;
            call.completed_ns = Some(call.invoked_ns + choices.below(3) * NS_PER_MS);
        }
        _ => call
            .answer
            .iter_mut()
            .for_each(|result| corrupt(choices, &call.f, result)),
    }
}

/// Removes, repeats or moves an element of a list.
fn corrupt_list(choices: &mut Choices, result: &mut Datum) {
    if let Datum::Vector(items) = result
        && !items.is_empty()
    {
        let item = items.remove(choices.below(items.len() as u64) as usize);
        for _ in 0..choices.below(3) {
            items.insert(choices.below(items.len() as u64 + 1) as usize, item.clone());
        }
    }
}

fn has_no_violation(calls: &Calls, model: BuiltIn) -> bool {
    violation(&super::run_rule(calls, model)).is_none()
}

fn int(datum: &Datum) -> i64 {
    datum.as_int().unwrap()
}

fn items(datum: &Datum) -> &[Datum] {
    datum.as_sequence().unwrap()
}

/// Whether the successful calls and some indeterminate ones have an order that respects real time and that `step` allows.
fn has_order<S>(calls: &[&Call], state: &S, step: &impl Fn(&S, &Call) -> Vec<S>) -> bool {
    let required = calls.iter().filter(|call| call.outcome == Outcome::Ok);
    let Some(first_end_ns) = required.filter_map(|call| call.completed_ns).min() else {
        return true;
    };
    (0..calls.len()).any(|at| {
        let rest = [&calls[..at], &calls[at + 1..]].concat();
        calls[at].outcome != Outcome::Fail
            && calls[at].invoked_ns <= first_end_ns
            && step(state, calls[at])
                .iter()
                .any(|next| has_order(&rest, next, step))
    })
}

/// Asserts that `is_accepted` by the rule equals `is_allowed` by the specification.
fn compare(
    history: impl Fn(&mut Choices) -> Vec<Call>,
    corrupt: fn(&mut Choices, &str, &mut Datum),
    is_allowed: impl Fn(&[&Call]) -> bool,
    is_accepted: impl Fn(&Calls) -> bool,
) {
    let (mut forbidden, mut wrong) = (0, Vec::new());
    for seed in 0..cases(HISTORIES) {
        let mut choices = Choices::new(seed);
        let (mut calls, mutations) = (history(&mut choices), seed % 4);
        (0..mutations).for_each(|_| mutate(&mut choices, &mut calls, corrupt));
        calls.sort_by_key(|call| call.invoked_ns);
        let expected = is_allowed(&Vec::from_iter(&calls));
        assert!(expected || mutations > 0, "seed {seed}: {calls:#?}");
        forbidden += u64::from(!expected);
        let calls = Calls {
            calls,
            has_times: true,
            ..Calls::default()
        };
        if is_accepted(&calls) != expected {
            wrong.push((expected, seed, calls.calls));
        }
    }
    let false_violations = wrong.iter().filter(|(expected, ..)| *expected).count();
    let counts = format!(
        "{} histories, {forbidden} forbidden, {false_violations} false violations, {} false passes",
        cases(HISTORIES),
        wrong.len() - false_violations
    );
    println!("{counts}");

    let show = |call: &Call| {
        let (start, end) = (
            call.invoked_ns / NS_PER_MS,
            call.completed_ns.unwrap_or(0) / NS_PER_MS,
        );
        format!("\n{start}-{end} {:?} {:?} {call}", call.key, call.outcome)
    };
    let show = |(expected, seed, calls): &(bool, u64, Vec<Call>)| {
        format!(
            "\nseed {seed}, allowed: {expected}{}",
            String::from_iter(calls.iter().map(show))
        )
    };
    assert!(
        wrong.is_empty(),
        "{counts}{}",
        String::from_iter(wrong.iter().take(5).map(show))
    );
    assert!(forbidden > coverage(HISTORIES / 20), "{counts}");
}
