//! Sets and counters of which each node has a copy.

use std::collections::BTreeSet;

use super::{results, run_rule, simulate, violation};
use crate::Verdict;
use crate::call::{Call, Calls, Datum, Marks};
use crate::history::Outcome;
use crate::linearizable::Options;
use crate::model::{BuiltIn, RuleReport, check_eventual};
use crate::testing::generate::Choices;
use crate::testing::{cases, coverage};

/// How far what is read may be from what was added.
#[derive(Clone, Copy, PartialEq)]
enum Copies {
    One,
    /// Each read is of some copy, which has got some of the additions.
    Several,
    /// Reads have whatever they like.
    Wild,
}

fn set(choices: &mut Choices, copies: Copies) -> Calls {
    let (mut all, mut copy): (BTreeSet<i64>, BTreeSet<i64>) = Default::default();
    let mut next = 0;
    simulate(
        choices,
        9,
        |choices| match choices.percent(50) {
            true => ("read", Datum::Nil),
            false => {
                next += 1;
                ("add", Datum::Int(next % 7))
            }
        },
        |choices, call| {
            if let Some(element) = call.argument.as_int() {
                all.insert(element);
                return call.argument.clone();
            }
            copy.extend(all.iter().filter(|_| choices.percent(40)));
            let mut read: Vec<i64> = match copies {
                Copies::One => all.iter().copied().collect(),
                Copies::Several if choices.percent(50) => all.iter().copied().collect(),
                Copies::Several => copy.iter().copied().collect(),
                Copies::Wild => (0..7).filter(|_| choices.percent(50)).collect(),
            };
            if copies == Copies::Wild && choices.percent(10) {
                read.extend(read.first().copied());
            }
            Datum::Vector(read.into_iter().map(Datum::Int).collect())
        },
    )
}

fn elements(result: &Datum) -> Vec<i64> {
    result
        .elements()
        .unwrap()
        .into_iter()
        .map(|element| element.as_int().unwrap())
        .collect()
}

/// Whether a read contains a duplicate, or an element that cannot have been added by the time it returned.
fn is_impossible(calls: &Calls, (at, result): (u32, &Datum)) -> bool {
    let end = calls.calls[at as usize].completed_ns;
    let may_be_in = |element: i64| {
        let adds = |call: &Call| {
            call.outcome != Outcome::Fail
                && call.argument == Datum::Int(element)
                && Some(call.invoked_ns) <= end
        };
        calls.calls.iter().any(adds)
    };
    let read = elements(result);
    let distinct: BTreeSet<i64> = read.iter().copied().collect();
    distinct.len() < read.len() || !read.iter().all(|element| may_be_in(*element))
}

/// By the definition: an element is seen, each addition of which began when another had been acknowledged that is not seen.
fn is_reversed(calls: &Calls, result: &Datum) -> bool {
    let read = elements(result);
    let of = |element: i64| {
        let adds = calls
            .calls
            .iter()
            .filter(move |call| call.argument == Datum::Int(element));
        adds.filter(|call| call.outcome != Outcome::Fail)
    };
    let is_before = |a: i64, b: i64| {
        let acknowledged = of(a).filter(|call| call.outcome == Outcome::Ok);
        let end = acknowledged.filter_map(|call| call.completed_ns).min();
        end.is_some_and(|end| of(b).all(|call| end < call.invoked_ns))
    };
    (0..7).any(|missing| !read.contains(&missing) && read.iter().any(|seen| is_before(missing, *seen)))
}

#[test]
fn causal_reverse_agrees_with_its_definition() {
    let (mut reversed, mut impossible) = (0, 0);
    for seed in 0..cases(6_000) {
        let mut choices = Choices::new(seed + (5 << 52));
        let copies = [Copies::One, Copies::Several, Copies::Wild][choices.below(3) as usize];
        let calls = set(&mut choices, copies);
        let reads = results(&calls, "read");
        let is_wrong = reads.iter().any(|read| is_impossible(&calls, *read));
        let expected = is_wrong || reads.iter().any(|(_, read)| is_reversed(&calls, read));
        assert!(!expected || copies != Copies::One);
        let report = run_rule(&calls, BuiltIn::CausalReverse);
        assert_eq!(
            violation(&report).is_some(),
            expected,
            "seed {seed}: {report:?}{calls:#?}"
        );
        impossible += u64::from(is_wrong);
        reversed += u64::from(expected && !is_wrong);
    }
    assert!(
        reversed > coverage(100) && impossible > coverage(100),
        "{reversed} reversed, {impossible} impossible"
    );
}

/// Marks some of the reads that returned as final.
fn marked(choices: &mut Choices, calls: &Calls) -> (Marks, Vec<u32>) {
    let (mut marks, mut finals) = (Marks::default(), Vec::new());
    for (at, _) in results(calls, "read") {
        if choices.percent(40) {
            marks.note(calls.calls[at as usize].events.0, true, false);
            finals.push(at);
        }
    }
    (marks, finals)
}

fn eventual(calls: &Calls, marks: &Marks, model: BuiltIn) -> RuleReport {
    check_eventual(calls, marks, model, &Options::default()).unwrap_or_else(|bad| panic!("{bad}: {calls:#?}"))
}

/// Holds a verdict against what the reads that count show: whether some is impossible, and whether one of the last lacks something.
fn assert_verdict(report: &RuleReport, is_impossible: bool, marks: &Marks, lacks: &[bool], about: &Calls) {
    let updates = about
        .calls
        .iter()
        .filter(|call| &*call.f != "read" && call.outcome != Outcome::Fail);
    let last_update_ns = updates.map(|call| call.end_ns().unwrap_or(call.invoked_ns)).max();
    let is_late = |call: &Call| marks.is_final(call) && last_update_ns < Some(call.invoked_ns);
    let is_early = marks.has_finals() && !about.calls.iter().any(is_late);
    let reported = match (&report.verdict, is_impossible, marks.has_finals()) {
        (Verdict::Unknown(why), false, _) if why.contains("converge") => {
            let reads = results(about, "read");
            !lacks.contains(&true)
                && reads.iter().any(|read| read.1 != reads[0].1)
                && about.calls.iter().any(|call| call.outcome == Outcome::Info)
        }
        (Verdict::Unknown(why), false, false) if why.contains("did not succeed") => {
            (about.calls.iter()).any(|call| {
                &*call.f == "read" && call.outcome != Outcome::Ok && last_update_ns < Some(call.invoked_ns)
            })
        }
        (Verdict::Invalid(_), true, _) => true,
        (Verdict::Invalid(_), false, true) => lacks.contains(&true),
        (Verdict::Unknown(_), false, true) => is_early && !lacks.contains(&true),
        (Verdict::Unknown(_), false, false) => lacks.is_empty() || lacks.contains(&true),
        (Verdict::Valid, false, _) => !is_early && !lacks.is_empty() && !lacks.contains(&true),
        _ => false,
    };
    assert!(reported, "{lacks:?}: {report:?}{about:#?}");
}

/// The last read of each process that began when every update had ended.
fn last_reads(calls: &Calls) -> Vec<u32> {
    let updates = calls
        .calls
        .iter()
        .filter(|call| &*call.f != "read" && call.outcome != Outcome::Fail);
    let rest = updates.map(|call| call.end_ns().unwrap_or(call.invoked_ns)).max();
    let reads = results(calls, "read");
    let process = |at: u32| &calls.calls[at as usize].process;
    let is_last = |at: &u32| {
        !reads
            .iter()
            .any(|(other, _)| other > at && process(*other) == process(*at))
    };
    let is_late = |at: &u32| rest.is_none_or(|rest| rest < calls.calls[*at as usize].invoked_ns);
    reads
        .iter()
        .map(|(at, _)| *at)
        .filter(|at| is_last(at) && is_late(at))
        .collect()
}

#[test]
fn the_final_set_contains_all_acknowledged_elements() {
    let mut verdicts = [0, 0, 0];
    for seed in 0..cases(6_000) {
        let mut choices = Choices::new(seed + (6 << 52));
        let copies = [Copies::One, Copies::Several, Copies::Wild][choices.below(3) as usize];
        let calls = set(&mut choices, copies);
        let (marks, finals) = match choices.percent(60) {
            true => marked(&mut choices, &calls),
            false => Default::default(),
        };
        let is_marked = marks.has_finals();
        let finals = if is_marked { finals } else { last_reads(&calls) };
        let lacks = |at: &u32| {
            let read = &calls.calls[*at as usize];
            let has = elements(read.answer.as_ref().unwrap());
            let is_before =
                |call: &&Call| call.outcome == Outcome::Ok && call.completed_ns < Some(read.invoked_ns);
            let mut before = calls
                .calls
                .iter()
                .filter(is_before)
                .filter_map(|call| call.argument.as_int());
            before.any(|element| !has.contains(&element))
        };
        let lacks: Vec<bool> = finals.iter().map(lacks).collect();
        let is_wrong = results(&calls, "read")
            .into_iter()
            .any(|read| is_impossible(&calls, read));
        let report = eventual(&calls, &marks, BuiltIn::Set);
        assert_verdict(&report, is_wrong, &marks, &lacks, &calls);
        if copies == Copies::One {
            assert!(violation(&report).is_none(), "seed {seed}: {report:?}{calls:#?}");
        }
        verdicts[match report.verdict {
            Verdict::Valid => 0,
            Verdict::Invalid(_) => 1,
            Verdict::Unknown(_) => 2,
        }] += 1;
    }
    assert!(
        verdicts.iter().all(|count| *count > coverage(300)),
        "{verdicts:?}"
    );
}

#[test]
fn the_final_count_includes_all_acknowledged_additions() {
    let mut verdicts = [0, 0, 0];
    for seed in 0..cases(6_000) {
        let mut choices = Choices::new(seed + (7 << 52));
        let (mut count, slack) = (0, choices.below(3));
        let calls = simulate(
            &mut choices,
            9,
            |choices| match choices.percent(50) {
                true => ("read", Datum::Nil),
                false => ("add", Datum::Int(choices.below(9) as i64 - 4)),
            },
            |choices, call| {
                count += call.argument.as_int().unwrap_or(0);
                Datum::Int(count + (choices.below(5) * slack / 2) as i64)
            },
        );
        let (marks, finals) = match choices.percent(60) {
            true => marked(&mut choices, &calls),
            false => Default::default(),
        };
        let is_marked = marks.has_finals();
        let finals = if is_marked { finals } else { last_reads(&calls) };
        // All choices of the additions that a read may have seen, and with `certain` of those that it must.
        let can_be = |at: u32, is_final: bool| {
            let read = &calls.calls[at as usize];
            let by_then = |call: &&Call| {
                &*call.f == "add"
                    && call.outcome != Outcome::Fail
                    && Some(call.invoked_ns) <= read.completed_ns
            };
            let adds: Vec<&Call> = calls.calls.iter().filter(by_then).collect();
            let must = |call: &Call| call.outcome == Outcome::Ok && call.completed_ns < Some(read.invoked_ns);
            let seen = read.answer.as_ref().and_then(Datum::as_int).unwrap();
            (0..1 << adds.len()).any(|choice: u32| {
                let taken = |at: &usize| choice >> at & 1 == 1;
                let is_allowed = (0..adds.len()).all(|at| taken(&at) || !is_final || !must(adds[at]));
                let sum = (0..adds.len())
                    .filter(taken)
                    .map(|at| adds[at].argument.as_int().unwrap())
                    .sum::<i64>();
                is_allowed && sum == seen
            })
        };
        let lacks: Vec<bool> = finals.iter().map(|at| !can_be(*at, true)).collect();
        let report = eventual(&calls, &marks, BuiltIn::Counter);
        // Of reads in between only the bounds are looked at.
        let is_out = violation(&report).is_some_and(|found| found.kind == "impossible");
        if is_out {
            assert!(
                results(&calls, "read")
                    .into_iter()
                    .any(|(at, _)| !can_be(at, false)),
                "seed {seed}: {calls:#?}"
            );
        }
        assert_verdict(&report, is_out, &marks, &lacks, &calls);
        assert!(
            slack > 0 || violation(&report).is_none(),
            "seed {seed}: {report:?}{calls:#?}"
        );
        verdicts[match report.verdict {
            Verdict::Valid => 0,
            Verdict::Invalid(_) => 1,
            Verdict::Unknown(_) => 2,
        }] += 1;
    }
    assert!(
        verdicts.iter().all(|count| *count > coverage(300)),
        "{verdicts:?}"
    );
}

/// A queue that may lose an element, give one twice, or hide it for a while.
#[test]
fn every_enqueued_element_is_dequeued() {
    let mut verdicts = [0, 0, 0];
    for seed in 0..cases(6_000) {
        let mut choices = Choices::new(seed + (10 << 52));
        let (failure_percent, mut held, mut next) = ([0, 0, 15][choices.below(3) as usize], Vec::new(), 0);
        let calls = simulate(
            &mut choices,
            12,
            |choices| match choices.percent(40) {
                false => ("dequeue", Datum::Nil),
                true => {
                    next += 1;
                    ("enqueue", Datum::Int(next))
                }
            },
            |choices, call| {
                if &*call.f == "enqueue" {
                    held.extend((!choices.percent(failure_percent)).then(|| call.argument.clone()));
                    return call.argument.clone();
                }
                match held.len() as u64 {
                    0 => Datum::Nil,
                    _ if choices.percent(failure_percent) => Datum::Int(choices.below(20) as i64),
                    len => held.remove(choices.below(len) as usize),
                }
            },
        );
        let removed = results(&calls, "dequeue");
        let inserts = |element: &Datum| {
            let of = calls
                .calls
                .iter()
                .filter(|call| &*call.f == "enqueue" && call.argument == *element);
            of.filter(|call| call.outcome != Outcome::Fail)
                .min_by_key(|call| call.invoked_ns)
        };
        let is_unexpected = |(at, element): &(u32, &Datum)| {
            let end = calls.calls[*at as usize].completed_ns;
            **element != Datum::Nil && inserts(element).is_none_or(|call| Some(call.invoked_ns) > end)
        };
        let is_out = |call: &&Call| removed.iter().any(|(_, element)| **element == call.argument);
        let put = calls
            .calls
            .iter()
            .filter(|call| &*call.f == "enqueue" && call.outcome != Outcome::Fail);
        let rest = put
            .clone()
            .map(|call| call.end_ns().unwrap_or(call.invoked_ns))
            .max();
        let missing = put
            .filter(|call| call.outcome == Outcome::Ok && !is_out(call))
            .count();
        let lacks = missing > 0;
        let empty = removed.iter().rfind(|(_, element)| **element == Datum::Nil);
        let is_certain = empty
            .map(|(at, _)| &calls.calls[*at as usize])
            .is_some_and(|empty| {
                let is_hidden = |call: &&Call| &*call.f == "dequeue" && call.outcome == Outcome::Info;
                rest < Some(empty.invoked_ns) && calls.calls.iter().filter(is_hidden).count() < missing
            });
        let expected = match removed.iter().any(is_unexpected) || (lacks && is_certain) {
            true => 1,
            false if lacks => 2,
            false => 0,
        };
        let report = eventual(&calls, &Marks::default(), BuiltIn::Queue);
        let found = match report.verdict {
            Verdict::Valid => 0,
            Verdict::Invalid(_) => 1,
            Verdict::Unknown(_) => 2,
        };
        assert_eq!(found, expected, "seed {seed}: {report:?}{calls:#?}");
        assert!(
            found != 1 || failure_percent > 0,
            "seed {seed}: {report:?}{calls:#?}"
        );
        verdicts[found] += 1;
    }
    assert!(
        verdicts.iter().all(|count| *count > coverage(300)),
        "{verdicts:?}"
    );
}
