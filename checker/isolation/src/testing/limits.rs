//! What a check costs, and what it says where that is too much.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::history::Outcome;

use super::{TestOp, Txn, calls};
use crate::clocks::{Which, infer};
use crate::edges::{Reads, graph};
use crate::facts::Facts;
use crate::graph::{Kind, Kinds};
use crate::limits::Limits;
use crate::observe::observe;
use crate::report::check_traceable;
use crate::txns::Txns;
use crate::{Level, Options, check_level, check_levels};

/// Transactions one after the other, each in a process of its own, which read a register and write another.
fn serial(count: i64) -> Vec<Txn> {
    const KEYS: i64 = 5;
    let last = |key: i64, before: i64| (0..before).rev().find(|at| at % KEYS == key);
    let txn = |at: i64| Txn {
        process: at,
        start: 10 * at as u64,
        end: 10 * at as u64 + 5,
        outcome: Outcome::Ok,
        ops: vec![
            TestOp::Read(((at + 1) % KEYS) as usize, last((at + 1) % KEYS, at)),
            TestOp::Write((at % KEYS) as usize, at),
        ],
    };
    (0..count).map(txn).collect()
}

#[test]
fn many_sessions_cost_no_more_than_few() {
    let calls = calls(&serial(2_000));
    let limits = Limits::new(&Options::default());
    let txns = Txns::of(&calls, &limits).unwrap().unwrap();
    let facts = Facts::of(&txns, &observe(&txns));
    let kinds = Kinds::of(&[Kind::WriteRead, Kind::Session, Kind::RealTime]);
    let graph = graph(&facts, &[], kinds, Reads::Last);
    let inferred = infer(&facts, &graph, kinds, Which::All, true, &limits).unwrap();
    // All transactions are on one chain, so that once through the graph is enough.
    assert_eq!(inferred.work, graph.len() + graph.edges());
    let report = check_level(&calls, Level::STRICT, &Options::default()).unwrap();
    assert_eq!(report.verdict(Level::STRICT), Some(ClaimVerdict::Valid));
    assert_eq!(report.limit, None);
}

#[test]
fn a_serial_order_is_found_among_overlapping_transactions() {
    let mut txns = serial(2_000);
    for (at, txn) in (0..).zip(&mut txns) {
        (txn.start, txn.end) = (
            txn.start + 100 - at * 7919 % 100,
            txn.end + 100 + at * 104_729 % 100,
        );
    }
    txns.sort_by_key(|txn| txn.start);
    let (calls, limits) = (calls(&txns), Limits::new(&Options::default()));
    let txns = Txns::of(&calls, &limits).unwrap().unwrap();
    let facts = Facts::of(&txns, &observe(&txns));
    let found = crate::decide::LevelChecker::new(&facts, &limits).decide(Level::STRICT);
    assert!(matches!(found, crate::decide::Found::Held), "{found:?}");
}

/// Of ten thousand sessions nothing follows for the order of most writes, and yet one is found.
#[test]
fn many_sessions_are_serializable_though_one_read_is_stale() {
    let mut txns = serial(10_000);
    txns.push(Txn {
        process: 10_000,
        start: 100_000,
        end: 100_001,
        outcome: Outcome::Ok,
        ops: vec![TestOp::Read(0, Some(0))],
    });
    let level: Level = "serializable".parse().unwrap();
    let report = check_level(&calls(&txns), level, &Options::default()).unwrap();
    assert_eq!(
        report.verdict(level),
        Some(ClaimVerdict::Valid),
        "{:?}",
        report.limit
    );
}

#[test]
fn the_limit_that_was_reached_is_named() {
    let calls = calls(&serial(10));
    let no_time = Options {
        time_limit: Some(Duration::ZERO),
        ..Options::default()
    };
    let no_memory = Options {
        memory_limit_bytes: Some(1),
        ..Options::default()
    };
    for (options, expected) in [(no_time, "time limit"), (no_memory, "memory limit")] {
        let report = check_levels(&calls, &options).unwrap();
        let is_open = |(_, verdict): &(Level, ClaimVerdict)| *verdict == ClaimVerdict::Unknown;
        assert!(report.levels.iter().all(is_open), "{report:?}");
        assert!(report.limit.unwrap().contains(expected));
    }
}

/// The results of their reads are unknown.
#[test]
fn reads_of_incomplete_transactions_are_ignored() {
    let mut calls = calls(&serial(10));
    let read = |result: &str| splitbrain_checker::codec::edn_value(result);
    calls.calls[9].argument = read("[[:r 0 nil]]").unwrap();
    for (result, expected) in [
        (None, ClaimVerdict::Valid),
        (read("[[:r 0 nil]]"), ClaimVerdict::Invalid),
    ] {
        calls.calls[9].answer = result;
        let report = check_level(&calls, Level::STRICT, &Options::default()).unwrap();
        assert_eq!(report.verdict(Level::STRICT), Some(expected));
    }
}

/// Serial transactions on lists, by a store that loses all of them once.
fn with_lost_appends(seed: u64) -> Vec<Txn> {
    const KEYS: usize = 10;
    let (mut random, mut lists) = (ChaCha8Rng::seed_from_u64(seed), vec![Vec::new(); KEYS]);
    let txn = |at: i64| {
        if at == 60 {
            lists.fill(Vec::new());
        }
        let count = 1 + random.next_u32() % 4;
        let op = |step: u32| {
            let (key, element) = (random.next_u32() as usize % KEYS, 4 * at + i64::from(step));
            if random.next_u32() % 2 == 0 {
                return TestOp::List(key, lists[key].clone());
            }
            lists[key].push(element);
            TestOp::Append(key, element)
        };
        Txn {
            process: at % 6,
            start: 10 * at as u64,
            end: 10 * at as u64 + 5,
            outcome: Outcome::Ok,
            ops: (0..count).map(op).collect(),
        }
    };
    (0..200).map(txn).collect()
}

#[test]
fn a_violated_level_is_not_searched_for_more_anomalies() {
    for seed in 0..30 {
        let (levels, limits) = (Vec::from_iter(Level::all()), Limits::new(&Options::default()));
        let report = check_traceable(&calls(&with_lost_appends(seed)), &levels, &limits).unwrap();
        assert_eq!(report.verdict(Level::STRICT), Some(ClaimVerdict::Invalid));
        assert_eq!(limits.reached(), None, "seed {seed}");
    }
}
