//! Compares the fast proofs of weak levels for registers with the check of the same transactions as calls.

use std::fmt::Write;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::{Calls, Datum};
use splitbrain_checker::codec::{Transactions, read_plume};

use super::cases;
use crate::limits::Limits;
use crate::{Isolation, Level, Options, Order, check_level, check_transactions, quick};

const KEYS: usize = 4;

/// Transactions on registers that begin with 0, in the text format of AWDIT. Each sees a snapshot that is up to `lag` transactions old, but
/// for one read in `odd`, which sees another.
fn text(seed: u64, count: usize, sessions: usize, lag: usize, odd: usize) -> String {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let mut below = |end: usize| (random.next_u64() % end as u64) as usize;
    let mut snapshots = vec![[0; KEYS]];
    let (mut text, mut value) = (String::new(), 0);
    for txn in 0..count {
        let session = below(sessions);
        let age = below(lag.min(txn) + 1);
        let mut own = [None; KEYS];
        for _ in 0..=below(4) {
            let key = below(KEYS);
            if below(3) == 0 {
                value += 1;
                own[key] = Some(value);
                writeln!(text, "w({key},{value},{session},{txn})").expect("it is memory");
                continue;
            }
            let age = if below(odd) == 0 { below(txn + 1) } else { age };
            let read = own[key].unwrap_or(snapshots[txn - age][key]);
            writeln!(text, "r({key},{read},{session},{txn})").expect("it is memory");
        }
        let mut next = snapshots[txn];
        for (key, own) in own.into_iter().enumerate() {
            next[key] = own.unwrap_or(next[key]);
        }
        snapshots.push(next);
    }
    text
}

fn verdict(txns: &Transactions, level: Level) -> Option<ClaimVerdict> {
    check_transactions(txns, level, &Options::default())?.verdict(level)
}

/// Whether the transactions keep a level, by their calls.
fn is_held(txns: &Transactions, level: Level) -> bool {
    let calls = Calls {
        calls: (0..txns.len() as u32).map(|at| txns.call(at)).collect(),
        initial: txns.initial().map(Datum::Int),
        ..Calls::default()
    };
    let report = check_level(&calls, level, &Options::default()).expect("they are transactions");
    match report.verdict(level) {
        Some(ClaimVerdict::Valid) => true,
        Some(ClaimVerdict::Invalid) => false,
        other => panic!("{level} is {other:?}"),
    }
}

#[test]
#[ignore = "slow; run make test-exhaustive"]
fn weak_levels_are_proven_where_they_hold() {
    let is_weak = |level: &Level| level.isolation.is_quick() && level.order != Order::RealTime;
    let levels: Vec<Level> = Level::all().filter(is_weak).collect();
    let mut counts = vec![[0_u64; 2]; levels.len()];
    for seed in 0..cases(3_000) {
        // Some have more sessions than clocks hold at a time.
        let (count, sessions, odd) = match seed % 10 {
            0 => (400, 50, 3_000),
            _ => (2 + seed as usize % 20, 3, 60),
        };
        let text = text(seed, count, sessions, [0, 1, 4][seed as usize / 10 % 3], odd);
        let txns = read_plume(text.as_bytes()).expect("it is of the format");
        for (level, counts) in levels.iter().zip(&mut counts) {
            let expected = is_held(&txns, *level);
            let found = quick::is_kept(&txns, *level, &Limits::new(&Options::default()));
            assert_eq!(found, expected, "{level} of {seed}\n{text}");
            counts[usize::from(expected)] += 1;
        }
    }
    // Else the test would say little.
    for (level, [violated, held]) in levels.iter().zip(counts) {
        let is_tested =
            held > cases(3_000) / 10 && (violated > 20 || level.isolation <= Isolation::ReadCommitted);
        assert!(is_tested, "{level}: {held} held, {violated} broken");
    }
}

/// The sessions are too long for the entries of a small vector clock.
#[test]
fn long_sessions_are_causal_unless_a_read_is_non_monotonic() {
    const COUNT: i64 = 40_000;
    let level = Level {
        isolation: Isolation::Causal,
        order: Order::Session,
    };
    let mut text = String::new();
    for txn in 0..COUNT {
        writeln!(text, "w(0,{0},0,{txn})", txn + 1).expect("it is memory");
    }
    for (read, expected) in [(COUNT, ClaimVerdict::Valid), (COUNT - 1, ClaimVerdict::Invalid)] {
        let text = format!("{text}r(0,{COUNT},1,{COUNT})\nr(0,{read},1,{})\n", COUNT + 1);
        let txns = read_plume(text.as_bytes()).expect("it is of the format");
        assert_eq!(verdict(&txns, level), Some(expected));
    }
}
