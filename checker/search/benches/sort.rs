//! Compares `sort_by_ints` with `sort_by_key`, on the indexes of a million operations.

#![allow(clippy::print_stdout, reason = "it prints its results")]

use std::hint::black_box;
use std::time::Instant;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use splitbrain_search::sort::SortByInts;

const OPS: u64 = 1_000_000;

/// The best of five times, in seconds.
fn seconds(sort: impl Fn(&mut [u32])) -> f64 {
    let time = |_| {
        let (mut indexes, start) = ((0..OPS as u32).collect::<Vec<_>>(), Instant::now());
        sort(black_box(&mut indexes));
        start.elapsed().as_secs_f64()
    };
    (0..5).map(time).fold(f64::INFINITY, f64::min)
}

fn main() {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for (order, spread) in [("nearly sorted", 20), ("random", 1 << 40)] {
        // An operation is about as large as a cache line.
        let ops: Vec<[u64; 8]> = (0..OPS).map(|at| [at + random.next_u64() % spread; 8]).collect();
        let key = |at: &u32| ops[*at as usize][0];
        let ratio = seconds(|all| all.sort_by_key(key)) / seconds(|all| all.sort_by_ints(key));
        println!("{order}: sort_by_key takes {ratio:.2} times as long as sort_by_ints");
    }
}
