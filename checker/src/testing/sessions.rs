//! The session guarantees without versions, against every order of the writes.

use super::cases;
use super::generate::Choices;
use crate::Verdict;
use crate::call::{Call, Calls, Datum};
use crate::consistency::Consistency;
use crate::history::Outcome;
use crate::linearizable::Options;
use crate::model::check_sessions;

/// All ops are concurrent. The op at position `n` writes `n + 1`, and 0 is the initial value.
#[derive(Clone, Copy, Debug)]
struct Op {
    process: u64,
    key: u64,
    sees: Option<usize>,
    writes: bool,
    is_ok: bool,
}

fn ops(choices: &mut Choices) -> Vec<Op> {
    let op = |choices: &mut Choices| {
        let writes = choices.percent(45);
        Op {
            process: choices.below(2),
            key: u64::from(choices.percent(30)),
            sees: None,
            writes,
            is_ok: !writes || choices.percent(85),
        }
    };
    let mut ops: Vec<Op> = (0..3 + choices.below(6)).map(|_| op(choices)).collect();
    for at in 0..ops.len() {
        let is_value = |value: &usize| {
            *value == 0 || (*value != at + 1 && ops[value - 1].writes && ops[value - 1].key == ops[at].key)
        };
        let values: Vec<usize> = (0..=ops.len()).filter(is_value).collect();
        let value = values[choices.below(values.len() as u64) as usize];
        ops[at].sees = (!ops[at].writes || choices.percent(30)).then_some(value);
    }
    ops
}

fn calls(ops: &[Op]) -> Calls {
    let call = |(at, op): (usize, &Op)| {
        let (own, seen) = (
            Datum::Int(at as i64 + 1),
            op.sees.map(|value| Datum::Int(value as i64)),
        );
        let (f, argument) = match (op.writes, &seen) {
            (false, _) => ("read", Datum::Nil),
            (true, None) => ("write", own),
            (true, Some(seen)) => ("cas", Datum::Vector(vec![seen.clone(), own])),
        };
        Call {
            process: Datum::Int(op.process as i64),
            f: f.into(),
            key: Some(Datum::Int(op.key as i64)),
            argument,
            answer: seen,
            outcome: if op.is_ok { Outcome::Ok } else { Outcome::Info },
            invoked_ns: 0,
            completed_ns: Some(1),
            error: None,
            events: (0, None),
        }
    };
    Calls {
        calls: ops.iter().enumerate().map(call).collect(),
        initial: Some(Datum::Int(0)),
        ..Calls::default()
    }
}

/// Whether `order`, a list of values that begins with 0, satisfies the model or can be extended so that it does.
fn holds(ops: &[Op], model: Consistency, order: &mut Vec<usize>) -> bool {
    let place = |value: usize| order.iter().position(|other| *other == value);
    let shown = |at: usize| {
        if ops[at].writes {
            place(at + 1)
        } else {
            ops[at].sees.and_then(place)
        }
    };
    let follows = |earlier: usize, later: usize| {
        let (a, b) = (ops[earlier], ops[later]);
        let guarantee = match (a.writes, b.writes) {
            (false, false) => Consistency::MonotonicReads,
            (true, false) => Consistency::ReadYourWrites,
            (true, true) => Consistency::MonotonicWrites,
            (false, true) => Consistency::WritesFollowReads,
        };
        let binds =
            a.is_ok && a.process == b.process && (b.writes || a.key == b.key) && model.implies(guarantee);
        !binds
            || shown(later).is_none()
            || shown(earlier) < shown(later)
            || (!b.writes && shown(earlier) == shown(later))
    };
    let is_kept =
        |at: usize| (shown(at).is_some() || !ops[at].is_ok) && (0..at).all(|earlier| follows(earlier, at));
    if (0..ops.len()).all(is_kept) {
        return true;
    }
    (0..ops.len()).any(|at| {
        let held = order
            .iter()
            .rev()
            .find(|value| **value == 0 || ops[**value - 1].key == ops[at].key);
        if !ops[at].writes
            || order.contains(&(at + 1))
            || ops[at].sees.is_some_and(|seen| Some(&seen) != held)
        {
            return false;
        }
        order.push(at + 1);
        let found = holds(ops, model, order);
        order.pop();
        found
    })
}

#[test]
fn session_guarantees_agree_with_every_order_of_the_writes() {
    let mut counts = [0; 3];
    for seed in 0..cases(6000) {
        let ops = ops(&mut Choices::new(seed));
        let model = [
            Consistency::SessionPerKey,
            Consistency::MonotonicReads,
            Consistency::ReadYourWrites,
            Consistency::MonotonicWrites,
            Consistency::WritesFollowReads,
        ][seed as usize % 5];
        let report = check_sessions(&calls(&ops), model, &Options::default()).expect("they are registers");
        let found = match report.verdict {
            Verdict::Valid => 1,
            Verdict::Invalid(_) => 0,
            Verdict::Unknown(_) => 2,
        };
        assert!(
            found == 2 || found == usize::from(holds(&ops, model, &mut vec![0])),
            "{model}, seed {seed}: {found} {ops:#?}"
        );
        let cannot_refute = matches!(&report.verdict, Verdict::Unknown(why) if why.contains("cannot refute"));
        assert!(
            !cannot_refute || holds(&ops, model, &mut vec![0]),
            "{model}, seed {seed}"
        );
        counts[if cannot_refute { 1 } else { found }] += 1;
    }
    assert!(
        counts[0] > cases(1000) && counts[1] > cases(1000) && counts[2] * 100 < cases(6000),
        "{counts:?}"
    );
}
