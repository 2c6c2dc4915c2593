//! Every built-in model against plain objects: random small histories, and all orders of all subsets of their calls.

use super::generate::Choices;
use super::objects::{Object, all, apply, at_first, possible_calls};
use super::{beginning, cases, coverage};
use crate::Verdict;
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::linearizable::Options;
use crate::model::{BuiltIn, CallsCounterexample, DeadConfiguration, check_calls, decide_calls};
use crate::orders::OrdersEnd;

/// A history that is linearizable by construction, and optionally corrupted. With `unique`, no element is inserted
/// twice. Some registers and counters have an initial value.
pub(super) fn sample(choices: &mut Choices, model: BuiltIn, corrupted: bool, unique: bool) -> Calls {
    let threads = 1 + choices.below(3) as usize;
    let (requested, possible_calls) = (2 + choices.below(6) as usize, possible_calls(model));
    let initial = Datum::Int(choices.below(3) as i64);
    let initial = Some(initial).filter(|value| model.admits_initial(value).is_ok() && choices.percent(40));
    let (mut object, mut now) = (at_first(model, initial.as_ref()), 0);
    let mut calls: Vec<Call> = Vec::new();
    let mut open: Vec<Option<usize>> = vec![None; threads];
    let mut done: Vec<bool> = Vec::new();
    for _ in 0..100 {
        now += choices.below(2);
        let thread = choices.below(threads as u64) as usize;
        match open[thread] {
            None if calls.len() < requested => {
                let (f, mut argument) =
                    possible_calls[choices.below(possible_calls.len() as u64) as usize].clone();
                if unique && matches!(f, "enqueue" | "add") {
                    argument = Datum::Int(calls.len() as i64);
                } else if unique && model == BuiltIn::Kv && f != "get" {
                    argument = Datum::string(&format!("v{}", (calls.len() * 7) % [5, 30][requested % 2]));
                } else if unique && model == BuiltIn::ListAppend {
                    argument = with_unique_elements(&argument, calls.len() as i64);
                } else if unique && matches!(f, "contains" | "remove") {
                    argument = Datum::Int(choices.below(calls.len() as u64 + 1) as i64);
                }
                if unique && f == "remove" && choices.percent(80) {
                    continue;
                }
                open[thread] = Some(calls.len());
                done.push(false);
                calls.push(call(calls.len(), f, argument, now));
            }
            None => {}
            Some(at) if done[at] => {
                let info = choices.percent(15);
                calls[at].outcome = if info { Outcome::Info } else { Outcome::Ok };
                calls[at].completed_ns = (!info).then_some(now);
                open[thread] = None;
            }
            Some(at) => {
                let may = apply(model, &object, &calls[at].f, &calls[at].argument);
                if !may.is_empty() {
                    let chosen = choices.below(may.len().min(3) as u64) as usize;
                    let (result, after) = may[chosen].clone();
                    (calls[at].answer, object) = (Some(result), after);
                    done[at] = true;
                }
            }
        }
    }
    if corrupted && calls.len() > 1 {
        corrupt(choices, &mut calls);
    }
    Calls {
        calls,
        initial,
        ..Calls::default()
    }
}

/// A transaction that appends other elements than all before it.
fn with_unique_elements(steps: &Datum, number: i64) -> Datum {
    let step = |(at, step): (i64, &Datum)| match &step.elements().unwrap_or_default()[..] {
        [f, key, _] if f.as_name() == Some("append") => {
            Datum::Vector(vec![(*f).clone(), (*key).clone(), Datum::Int(10 * number + at)])
        }
        _ => step.clone(),
    };
    Datum::Vector(
        (0..)
            .zip(steps.elements().unwrap_or_default())
            .map(step)
            .collect(),
    )
}

fn call(number: usize, f: &str, argument: Datum, now: u64) -> Call {
    Call {
        process: Datum::Int(number as i64),
        f: f.into(),
        key: matches!(f, "get" | "put" | "append").then_some(Datum::Int(1)),
        argument,
        answer: None,
        outcome: Outcome::Info,
        invoked_ns: now,
        completed_ns: None,
        error: None,
        events: (0, None),
    }
}

/// Swaps the results or intervals of two calls, removes a call, or makes one return earlier.
fn corrupt(choices: &mut Choices, calls: &mut Vec<Call>) {
    for _ in 0..1 + choices.below(10) {
        let (a, b) = (
            choices.below(calls.len() as u64) as usize,
            choices.below(calls.len() as u64) as usize,
        );
        let both = |what: fn(&Call) -> bool| a != b && what(&calls[a]) && what(&calls[b]);
        match choices.below(5) {
            0 | 1 if both(|call| call.outcome == Outcome::Ok) => {
                let (first, second) = (calls[a].clone(), calls[b].clone());
                (calls[a].invoked_ns, calls[a].completed_ns) = (second.invoked_ns, second.completed_ns);
                (calls[b].invoked_ns, calls[b].completed_ns) = (first.invoked_ns, first.completed_ns);
            }
            2 | 3
                if both(|call| call.answer.is_some())
                    && calls[a].f == calls[b].f
                    && (&*calls[a].f != "txn" || calls[a].argument == calls[b].argument) =>
            {
                let result = calls[a].answer.take();
                calls[a].answer = std::mem::replace(&mut calls[b].answer, result);
            }
            4 if calls.len() > 2 => {
                calls.remove(a);
            }
            _ => calls[a].completed_ns = calls[a].completed_ns.map(|_| calls[a].invoked_ns),
        }
    }
    calls.sort_by_key(|call| call.invoked_ns);
}

/// The definition: some order of all completed calls, and of some others, respects real time and is legal for the
/// object.
fn is_linearizable(model: BuiltIn, calls: &[&Call], placed: &mut [bool], object: &Object) -> bool {
    let is_known = |at: usize| calls[at].outcome == Outcome::Ok;
    let required = |at: usize| is_known(at) && calls[at].completed_ns.is_some();
    if (0..calls.len()).all(|at| placed[at] || !required(at)) {
        return true;
    }
    for at in 0..calls.len() {
        let comes_first = |other: usize| {
            !placed[other] && required(other) && calls[other].completed_ns < Some(calls[at].invoked_ns)
        };
        if placed[at] || (0..calls.len()).any(comes_first) {
            continue;
        }
        for (result, after) in apply(model, object, &calls[at].f, &calls[at].argument) {
            if is_known(at) && !same_result(&calls[at].f, &result, calls[at].answer.as_ref()) {
                continue;
            }
            placed[at] = true;
            let found = is_linearizable(model, calls, placed, &after);
            placed[at] = false;
            if found {
                return true;
            }
        }
    }
    false
}

fn same_result(f: &str, result: &Datum, recorded: Option<&Datum>) -> bool {
    let sorted = |value: &Datum| {
        let mut items: Vec<Datum> = value
            .elements()
            .unwrap_or_default()
            .into_iter()
            .cloned()
            .collect();
        items.sort_unstable();
        items
    };
    match recorded {
        // Only calls without effect have no result.
        None => true,
        Some(recorded) if f == "read" && recorded.elements().is_some() => sorted(result) == sorted(recorded),
        Some(recorded) => {
            result == recorded || !matches!(f, "read" | "get" | "contains" | "dequeue" | "acquire" | "txn")
        }
    }
}

pub(super) fn brute(model: BuiltIn, calls: &[&Call], initial: Option<&Datum>) -> bool {
    let object = at_first(model, initial);
    is_linearizable(model, calls, &mut vec![false; calls.len()], &object)
}

/// For a single deterministic object, each order leads to one state, and contains all calls that had returned.
fn assert_dead_are_distinct(model: BuiltIn, history: &Calls, found: &CallsCounterexample) {
    let has_one_way = matches!(
        model,
        BuiltIn::Kv | BuiltIn::ListAppend | BuiltIn::CasRegister | BuiltIn::Counter | BuiltIn::Lock
    );
    if !has_one_way {
        return;
    }
    let end = history.calls[found.culprit as usize].completed_ns;
    let before = |call: &Call| call.outcome == Outcome::Ok && call.completed_ns < end;
    for (number, dead) in found.dead.iter().enumerate() {
        for (at, call) in (0..).zip(&history.calls) {
            assert!(
                !before(call) || dead.order.contains(&at),
                "{call}: {found:#?}{history:#?}"
            );
        }
        let mut object = at_first(model, history.initial.as_ref());
        for at in &dead.order {
            let call = &history.calls[*at as usize];
            let (_, after) = apply(model, &object, &call.f, &call.argument)
                .pop()
                .unwrap_or_else(|| panic!("{call} waits: {found:#?}{history:#?}"));
            object = after;
        }
        if let (BuiltIn::Kv, true) = (model, dead.state.starts_with('"')) {
            let held = object
                .get(&Datum::Nil)
                .and_then(Datum::as_name)
                .unwrap_or_default();
            assert_eq!(
                dead.state,
                Datum::string(held).to_string(),
                "{found:#?}{history:#?}"
            );
        }
        let is_same = |other: &DeadConfiguration| other.order == dead.order;
        assert!(
            !found.dead[..number].iter().any(is_same),
            "one order twice: {found:#?}{history:#?}"
        );
    }
}

#[test]
fn all_models_agree_with_plain_objects() {
    for (number, model) in all() {
        let (mut valid, mut invalid) = (0, 0);
        for seed in 0..cases(2_000) {
            let mut choices = Choices::new(seed + (number << 40) + (1 << 50));
            let corrupted = choices.percent(90);
            let unique = choices.percent(50);
            let history = sample(&mut choices, *model, corrupted, unique);
            let all: Vec<&Call> = history.calls.iter().collect();
            let expected = brute(*model, &all, history.initial.as_ref());
            assert!(corrupted || expected, "{model}, seed {seed}: {history:#?}");
            let report = check_calls(&history, *model, &Options::default())
                .unwrap_or_else(|bad| panic!("{model}, seed {seed}: {bad}"));
            // The frontier alone, where neither a shortcut nor a first look decides.
            let found = model.find_orders(&history, &Options::default()).unwrap();
            let holds = found
                .iter()
                .all(|object| matches!(object.end, OrdersEnd::Linearizable));
            assert_eq!(holds, expected, "{model}, seed {seed}: {history:#?}");
            match report.verdict {
                Verdict::Valid => {
                    assert!(expected, "{model}, seed {seed}: {history:#?}");
                    let verified = model.verify_orders(&history, &report.orders);
                    assert_eq!(verified, Ok(Ok(())), "{model}, seed {seed}: {history:#?}");
                    valid += 1;
                }
                Verdict::Invalid(found) => {
                    assert!(!expected, "{model}, seed {seed}: {found:#?}{history:#?}");
                    assert!(
                        found.minimal && found.verified,
                        "{model}, seed {seed}: {found:#?}"
                    );
                    assert!(found.calls.contains(&found.culprit) || !found.calls.is_empty());
                    let end = history.calls[found.culprit as usize].completed_ns;
                    if report.objects == 1 {
                        assert_dead_are_distinct(*model, &history, &found);
                    }
                    let part: Vec<Call> = (found.calls.iter())
                        .map(|at| {
                            let mut call = history.calls[*at as usize].clone();
                            if call.completed_ns > end {
                                // It may still take effect, with this result.
                                call.completed_ns = None;
                            }
                            call
                        })
                        .collect();
                    let part: Vec<&Call> = part.iter().collect();
                    assert!(
                        !brute(*model, &part, history.initial.as_ref()),
                        "{model}, seed {seed}: {found:#?}{history:#?}"
                    );
                    invalid += 1;
                }
                other => panic!("{model}, seed {seed}: {other:?}"),
            }
        }
        eprintln!("{model}: {valid} valid and {invalid} invalid histories");
        assert!(
            valid * 5 > invalid && invalid * 20 > valid,
            "{model}: {valid} valid, {invalid} invalid"
        );
    }
}

/// This allows a run to be checked while it is in progress.
#[test]
fn prefixes_of_linearizable_histories_are_linearizable() {
    for (number, model) in all() {
        let mut early = 0;
        for seed in 0..cases(2_000) {
            let mut choices = Choices::new(seed + (number << 40) + (1 << 53));
            let history = sample(&mut choices, *model, seed % 2 == 0, true);
            let is_violated = |calls: &Calls| {
                let decided = decide_calls(calls, *model, &Options::default());
                decided.unwrap() == Ok(false)
            };
            let is_finally_violated = is_violated(&history);
            for call in &history.calls {
                let beginning = beginning(&history, call.invoked_ns);
                let is_violated = is_violated(&beginning);
                assert!(
                    !is_violated || is_finally_violated,
                    "{model}, seed {seed}: {beginning:#?}of {history:#?}"
                );
                early += u64::from(is_violated);
            }
        }
        assert!(early > coverage(20), "{model}: {early}");
    }
}

/// No explanation of a violation applies to a valid history, whichever op is taken as the culprit.
#[test]
fn linearizable_histories_get_no_explanation() {
    for (number, model) in all() {
        let mut reported = 0;
        for seed in 0..cases(600) {
            let mut choices = Choices::new(seed + (number << 40) + (1 << 51));
            let (corrupted, unique) = (choices.percent(50), choices.percent(50));
            let history = sample(&mut choices, *model, corrupted, unique);
            let reasons = model.reasons(&history).unwrap();
            reported += u64::from(!reasons.is_empty());
            if corrupted && !reasons.is_empty() {
                let verdict = check_calls(&history, *model, &Options::default())
                    .unwrap()
                    .verdict;
                let is_wrong = matches!(verdict, Verdict::Invalid(_));
                assert!(is_wrong, "{model}, seed {seed}: {reasons:#?}{history:#?}");
            }
            assert!(
                corrupted || reasons.is_empty(),
                "{model}, seed {seed}: {reasons:#?}{history:#?}"
            );
        }
        assert!(reported > cases(600) / 50, "{model}: {reported}");
    }
}

#[test]
fn necessary_conditions_refute_only_what_brute_force_refutes() {
    let mut refuted = std::collections::BTreeSet::new();
    for (place, model) in all() {
        for seed in 0..cases(1500) {
            let mut history = sample(
                &mut Choices::new(seed + (place << 32)),
                *model,
                seed % 4 > 0,
                false,
            );
            if *model == BuiltIn::Counter && seed % 2 == 0 {
                history.initial = Some(Datum::Int(1));
            }
            let calls: Vec<&Call> = history.calls.iter().collect();
            for (is_confirmed, is_rejected) in model.conditions(&history) {
                assert_ne!(is_confirmed, Some(false), "{model} {seed}: {calls:#?}");
                assert!(
                    !is_rejected || !brute(*model, &calls, history.initial.as_ref()),
                    "{model} {seed}: {calls:#?}"
                );
                refuted.extend(is_confirmed.map(|_| *model));
            }
        }
    }
    assert!(refuted.len() >= 12, "{refuted:?}");
}
