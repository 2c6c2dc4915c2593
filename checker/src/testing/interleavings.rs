//! Sequential consistency and renumbered registers, compared with brute force and on large generated histories.

use std::time::Duration;

use super::cases;
use super::generate::Choices;
use crate::Verdict;
use crate::call::{Call, Calls, Datum};
use crate::history::Outcome;
use crate::linearizable::Options;
use crate::model::{BuiltIn, check_calls, check_registers, check_sequential};

/// The value 0 is the initial one.
#[derive(Clone, Copy, Debug)]
struct Op {
    process: u64,
    key: usize,
    sees: Option<u64>,
    writes: Option<u64>,
    /// A `fail` is a cas that found another value.
    outcome: Outcome,
    interval: (u64, u64),
}

const KEYS_MAX: usize = 3;

fn calls(ops: &[Op]) -> Calls {
    let text = |value: u64| Datum::string(&format!("v{value}"));
    let call = |op: &Op| {
        let (f, argument) = match (op.sees, op.writes) {
            (Some(from), Some(to)) => ("cas", Datum::Vector(vec![text(from), text(to)])),
            (None, Some(value)) => ("write", text(value)),
            (_, None) => ("read", Datum::Nil),
        };
        Call {
            process: Datum::Int(op.process as i64),
            f: f.into(),
            key: Some(Datum::Keyword(format!("k{}", op.key).into())),
            answer: op.sees.filter(|_| f == "read").map(text),
            argument,
            outcome: op.outcome,
            invoked_ns: op.interval.0,
            completed_ns: Some(op.interval.1),
            error: None,
            events: (0, None),
        }
    };
    Calls {
        calls: ops.iter().map(call).collect(),
        failed_cas_observes: true,
        initial: Some(text(0)),
        ..Calls::default()
    }
}

fn random_ops(choices: &mut Choices) -> Vec<Op> {
    let (processes, keys, values) = (1 + choices.below(4), 1 + choices.below(2), 2 + choices.below(6));
    let mut written = vec![0];
    let op = |at: u64| {
        let writes = choices.percent(55).then(|| choices.below(values));
        written.extend(writes);
        let sees = (writes.is_none() || choices.percent(35))
            .then(|| written[choices.below(written.len() as u64) as usize]);
        Op {
            process: choices.below(processes),
            key: choices.below(keys) as usize,
            sees,
            writes,
            outcome: match (sees.and(writes), choices.below(10)) {
                (_, 0 | 1) => Outcome::Info,
                (Some(_), 2) => Outcome::Fail,
                _ => Outcome::Ok,
            },
            interval: (at, at + choices.below(4)),
        }
    };
    (0..9).map(op).collect()
}

/// Tries every order that respects `precedes`.
fn has_order(ops: &[Op], precedes: &dyn Fn(usize, usize) -> bool, done: u32, held: [u64; KEYS_MAX]) -> bool {
    let is_owed = |at: &usize| done >> at & 1 == 0 && ops[*at].outcome != Outcome::Info;
    let can_follow = |at: usize| {
        let (op, mut next) = (ops[at], held);
        let is_failed = op.outcome == Outcome::Fail;
        next[op.key] = op.writes.filter(|_| !is_failed).unwrap_or(held[op.key]);
        done >> at & 1 == 0
            && !(0..ops.len()).filter(is_owed).any(|other| precedes(other, at))
            && op.sees.is_none_or(|value| (value == held[op.key]) != is_failed)
            && has_order(ops, precedes, done | 1 << at, next)
    };
    !(0..ops.len()).any(|at| is_owed(&at)) || (0..ops.len()).any(can_follow)
}

fn is_sequential(ops: &[Op]) -> bool {
    has_order(
        ops,
        &|a, b| a < b && ops[a].process == ops[b].process,
        0,
        [0; KEYS_MAX],
    )
}

#[test]
fn sequential_consistency_agrees_with_every_interleaving() {
    let mut valid = 0;
    for seed in 0..cases(6_000) {
        let ops = random_ops(&mut Choices::new(seed + (11 << 52)));
        let verdict = check_sequential(&calls(&ops), &Options::default())
            .unwrap()
            .verdict;
        match (&verdict, is_sequential(&ops)) {
            (Verdict::Valid, true) => valid += 1,
            (Verdict::Invalid(found), false) => {
                let shown: Vec<Op> = found
                    .counterexample
                    .calls
                    .iter()
                    .map(|at| ops[*at as usize])
                    .collect();
                assert!(!is_sequential(&shown), "seed {seed}: {found:?} {ops:#?}");
            }
            _ => panic!("seed {seed}: {verdict:?} {ops:#?}"),
        }
    }
    assert!((cases(1_000)..cases(5_000)).contains(&valid), "{valid}");
}

#[test]
fn registers_of_strings_agree_with_every_linearization() {
    let mut valid = 0;
    for seed in 0..cases(4_000) {
        let ops = random_ops(&mut Choices::new(seed + (12 << 52)));
        let expected = has_order(
            &ops,
            &|a, b| ops[a].interval.1 < ops[b].interval.0,
            0,
            [0; KEYS_MAX],
        );
        for check in [check_registers, check_calls] {
            match (
                check(&calls(&ops), BuiltIn::CasRegister, &Options::default())
                    .unwrap()
                    .verdict,
                expected,
            ) {
                (Verdict::Valid, true) | (Verdict::Invalid(_), false) => {}
                (verdict, _) => panic!("seed {seed}: {verdict:?} {ops:#?}"),
            }
        }
        valid += u64::from(expected);
    }
    assert!((cases(400)..cases(3_600)).contains(&valid), "{valid}");
}

/// Clients of atomic registers. Every third one only reads, and receives its results `lag` late. `values` is 0 for unique values.
fn execution(seed: u64, (count, clients): (u64, u64), (keys, values): (u64, u64), lag: u64) -> Vec<Op> {
    let mut choices = Choices::new(seed + (13 << 52));
    let (mut free, mut timed) = (vec![0; clients as usize], Vec::new());
    for _ in 0..count {
        let client = (0..clients).min_by_key(|client| free[*client as usize]).unwrap();
        let start = free[client as usize];
        let point = start + 1 + choices.below(1_000);
        free[client as usize] = point + 2 + choices.below(1_000);
        timed.push((point, client, (start, free[client as usize] - 1)));
    }
    timed.sort_unstable();
    let (mut held, mut ops) = ([0; KEYS_MAX], Vec::new());
    for (number, (_, process, (start, end))) in (1..).zip(timed) {
        let (key, delay) = (
            choices.below(keys) as usize,
            if process % 3 == 0 { lag } else { 0 },
        );
        let value = if values == 0 {
            number
        } else {
            1 + choices.below(values)
        };
        let writes = (process % 3 != 0 && choices.percent(60)).then_some(value);
        let sees = (writes.is_none() || choices.percent(40)).then_some(held[key]);
        let outcome = if choices.percent(2) {
            Outcome::Info
        } else {
            Outcome::Ok
        };
        held[key] = writes.unwrap_or(held[key]);
        ops.push(Op {
            process,
            key,
            sees,
            writes,
            outcome,
            interval: (start + delay, end + delay),
        });
    }
    ops.sort_by_key(|op| op.interval);
    ops
}

/// Appends an op that follows all others.
fn append(ops: &mut Vec<Op>, process: u64, sees: Option<u64>, writes: Option<u64>) {
    let start = 1 + ops.iter().map(|op| op.interval.1).max().unwrap();
    ops.push(Op {
        process,
        key: 0,
        sees,
        writes,
        outcome: Outcome::Ok,
        interval: (start, start + 1),
    });
}

/// A search that has lost its way fails the test instead of hanging it.
fn limits() -> Options {
    Options {
        time_limit: Some(Duration::from_secs(300)),
        ..Options::default()
    }
}

#[test]
fn thirty_clients_with_stale_reads_are_sequential() {
    for (seed, shape) in (0..).zip([(1, 0), (1, 5), (3, 0), (3, 3), (1, 200)]) {
        let ops = execution(seed, (2_000, 30), shape, 4_000);
        assert_eq!(
            check_sequential(&calls(&ops), &limits()).unwrap().verdict,
            Verdict::Valid,
            "{shape:?}"
        );
    }
}

#[test]
fn a_value_that_returns_more_often_than_it_was_written_is_found_among_thirty_clients() {
    let mut ops = execution(0, (2_000, 30), (1, 5), 4_000);
    for value in [100, 101, 100, 101] {
        append(&mut ops, 1, None, Some(value));
    }
    for value in [101, 100, 101, 100] {
        append(&mut ops, 2, Some(value), None);
    }
    let Verdict::Invalid(found) = check_sequential(&calls(&ops), &limits()).unwrap().verdict else {
        panic!("100 was written only twice");
    };
    assert_eq!(found.counterexample.calls, Vec::from_iter(2_000..2_008));
}

#[test]
fn a_hundred_clients_with_unique_strings_need_no_search() {
    let mut ops = execution(0, (1_000, 100), (1, 0), 0);
    let options = Options {
        memory_limit_bytes: 1 << 20,
        ..limits()
    };
    for check in [check_registers, check_calls] {
        let report = check(&calls(&ops), BuiltIn::CasRegister, &options).unwrap();
        assert!(matches!(report.verdict, Verdict::Valid), "{report:?}");
    }
    let old = ops[500..]
        .iter()
        .find(|op| op.outcome == Outcome::Ok && op.writes.is_some())
        .unwrap()
        .writes;
    append(&mut ops, 1, old, None);
    let Verdict::Invalid(found) = check_registers(&calls(&ops), BuiltIn::CasRegister, &options)
        .unwrap()
        .verdict
    else {
        panic!("the last read is stale");
    };
    assert!(found.culprit == 1_000 && found.calls.len() <= 4, "{found:?}");
    assert!(
        found.reason.contains(&format!("\"v{}\"", old.unwrap())),
        "{found:?}"
    );
}
