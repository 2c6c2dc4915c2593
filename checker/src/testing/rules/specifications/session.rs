//! The four guarantees as Terry et al. state them ("Session guarantees for weakly consistent replicated data", 1994,
//! section 3): the writes have one order, and each read returns the last write of its key in the database of some server.

use super::*;
use crate::Verdict;
use crate::codec::to_registers;
use crate::consistency::{Consistency, Models};
use crate::history::{Version, VersionScope};
use crate::linearizable::Options;
use crate::model::check_sessions;

/// A write, or a read of the write at a position. A write's position is also its value.
#[derive(Clone, Copy, Debug)]
struct Op {
    session: u64,
    key: u64,
    is_write: bool,
    seen: Option<usize>,
}

/// Whether the guarantees hold with this order of the writes.
fn holds(ops: &[Op], order: &[usize]) -> bool {
    // What a session wrote before an operation, and the writes that are relevant to its earlier reads.
    let needs = |at: usize| {
        let earlier = (0..at).filter(move |other| ops[*other].session == ops[at].session);
        earlier.filter_map(|other| {
            if ops[other].is_write {
                Some(other)
            } else {
                ops[other].seen
            }
        })
    };
    let is_ordered =
        |(rank, write): (usize, &usize)| needs(*write).all(|other| order[..rank].contains(&other));
    let serves = |read: usize, database: u32| {
        let has = |write: usize| database >> order.iter().position(|other| *other == write).unwrap() & 1 == 1;
        let writes = || order.iter().copied().filter(|write| has(*write));
        writes().rfind(|write| ops[*write].key == ops[read].key) == ops[read].seen
            && writes().chain([read]).all(|op| needs(op).all(has))
    };
    order.iter().enumerate().all(is_ordered)
        && (0..ops.len())
            .all(|at| ops[at].is_write || (0..1 << order.len()).any(|database| serves(at, database)))
}

fn holds_in_some_order(ops: &[Op], order: &[usize], rest: &[usize]) -> bool {
    rest.is_empty() && holds(ops, order)
        || (0..rest.len()).any(|at| {
            holds_in_some_order(
                ops,
                &[order, &[rest[at]]].concat(),
                &[&rest[..at], &rest[at + 1..]].concat(),
            )
        })
}

fn writes(ops: &[Op]) -> Vec<usize> {
    (0..ops.len()).filter(|at| ops[*at].is_write).collect()
}

/// Makes a read return any earlier write of its key, or none.
fn redirect(choices: &mut Choices, ops: &mut [Op], read: usize) {
    let mut candidates = writes(&ops[..read]);
    candidates.retain(|write| ops[*write].key == ops[read].key);
    ops[read].seen = candidates
        .get(choices.below(candidates.len() as u64 + 1) as usize)
        .copied();
}

/// A valid history in which reads are often stale, and then up to two reads are changed.
fn history(choices: &mut Choices, mutations: u64) -> Vec<Op> {
    let mut ops = Vec::new();
    while ops.len() < 11 {
        let (at, is_write) = (ops.len(), writes(&ops).len() < 4 && choices.percent(60));
        ops.push(Op {
            session: choices.below(3),
            key: choices.below(3),
            is_write,
            seen: None,
        });
        redirect(choices, &mut ops, at);
        if !holds(&ops, &writes(&ops)) {
            ops.pop();
        }
    }
    for _ in 0..mutations {
        let at = 5 + choices.below(6) as usize;
        redirect(choices, &mut ops, at);
    }
    ops
}

fn calls(ops: &[Op]) -> Calls {
    let value = |write: Option<usize>| write.map_or(Datum::Nil, |write| Datum::Int(write as i64));
    let to_call = |(at, op): (usize, &Op)| {
        let (f, value) = if op.is_write {
            ("write", value(Some(at)))
        } else {
            ("read", value(op.seen))
        };
        Call {
            key: Some(Datum::Int(op.key as i64)),
            outcome: Outcome::Ok,
            answer: Some(value.clone()),
            completed_ns: Some(2 * at as u64 + 1),
            ..call(op.session as i64, f, value, 2 * at as u64)
        }
    };
    Calls {
        calls: ops.iter().enumerate().map(to_call).collect(),
        ..Calls::default()
    }
}

#[test]
fn session_agrees_with_the_definition_across_keys() {
    let (options, mut forbidden, mut across_keys) = (Options::default(), 0, 0);
    for seed in 0..cases(HISTORIES / 2) {
        let ops = history(&mut Choices::new(seed), seed % 4);
        let is_valid =
            |model| check_sessions(&calls(&ops), model, &options).unwrap().verdict == Verdict::Valid;
        let expected = holds_in_some_order(&ops, &[], &writes(&ops));
        assert_eq!(is_valid(Consistency::Session), expected, "seed {seed}: {ops:#?}");
        assert!(
            !expected || is_valid(Consistency::MonotonicWrites) && is_valid(Consistency::WritesFollowReads)
        );
        forbidden += u64::from(!expected);
        across_keys += u64::from(!expected && is_valid(Consistency::SessionPerKey));

        let mut versioned = to_registers(&calls(&ops)).unwrap();
        for (at, op) in versioned.ops.iter_mut().enumerate() {
            let write = if ops[at].is_write { Some(at) } else { ops[at].seen };
            op.version = write.map(|write| Version(write as u64 + 1));
        }
        for scope in [VersionScope::AllKeys, VersionScope::PerKey] {
            let found = Models::new(&versioned, scope, &options).holds(Consistency::Session);
            assert_eq!(
                found,
                Some(holds(&ops, &writes(&ops))),
                "{scope}, seed {seed}: {ops:#?}"
            );
        }
    }
    println!(
        "{} histories, {forbidden} forbidden, {across_keys} only across keys",
        cases(HISTORIES / 2)
    );
    assert!(across_keys > coverage(100), "{across_keys} of {forbidden}");
}

#[test]
fn reads_that_contradict_the_order_of_writes_do_not_pass() {
    let op = |session, key, is_write, seen| Op {
        session,
        key,
        is_write,
        seen,
    };
    let (write, read) = (
        |session, key| op(session, key, true, None),
        |session, key, seen| op(session, key, false, seen),
    );
    let backwards = [write(0, 0), write(0, 0), read(1, 0, Some(1)), read(1, 0, Some(0))];
    let only_second = [write(0, 0), write(0, 1), read(1, 1, Some(1)), read(1, 0, None)];
    let only_reply = [
        write(0, 0),
        read(1, 0, Some(0)),
        write(1, 1),
        read(2, 1, Some(2)),
        read(2, 0, None),
    ];
    for (ops, model) in [
        (&backwards[..], Consistency::MonotonicWrites),
        (&only_second, Consistency::MonotonicWrites),
        (&only_reply, Consistency::WritesFollowReads),
    ] {
        let verdict = |model| {
            check_sessions(&calls(ops), model, &Options::default())
                .unwrap()
                .verdict
        };
        assert!(matches!(verdict(model), Verdict::Unknown(why) if why.contains("cannot refute")));
        assert!(matches!(verdict(Consistency::Session), Verdict::Invalid(_)));
    }
}
