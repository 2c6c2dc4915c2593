//! Seeded sampling. It is implemented here on the raw ChaCha8 stream, so that a seed's meaning does not depend
//! on a library's sampling algorithms.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};

/// The generator for `seed`.
#[must_use]
pub(crate) fn from_seed(seed: u64) -> ChaCha8Rng {
    ChaCha8Rng::seed_from_u64(seed)
}

/// The generator for one stream of `seed`. The streams of a seed are independent.
#[must_use]
pub(crate) fn from_seed_and_stream(seed: u64, stream: u64) -> ChaCha8Rng {
    let mut rng = from_seed(seed);
    rng.set_stream(stream);
    rng
}

/// A number in `0..bound`, all equally likely. `bound` must not be 0.
pub(crate) fn below(bound: u64, rng: &mut ChaCha8Rng) -> u64 {
    // Reject values from the incomplete last interval, which would favor small numbers.
    let rejected = (u64::MAX - bound + 1) % bound;
    loop {
        let sample = rng.next_u64();
        if sample <= u64::MAX - rejected {
            return sample % bound;
        }
    }
}

/// Like [`below`], but a generator in the same state usually returns the same number for a similar `bound` (Lamping and
/// Veach, "A Fast, Minimal Memory, Consistent Hash Algorithm", 2014).
pub(crate) fn below_consistently(bound: u64, rng: &mut ChaCha8Rng) -> u64 {
    let mut chosen = 0;
    loop {
        let next = ((u128::from(chosen) + 1) << 64) / (u128::from(rng.next_u64()) + 1);
        match u64::try_from(next) {
            Ok(next) if next < bound => chosen = next,
            _ => return chosen,
        }
    }
}

/// A number in `low..=high`; `low` where the range is empty.
pub(crate) fn between(low: u64, high: u64, rng: &mut ChaCha8Rng) -> u64 {
    if high <= low {
        low
    } else {
        low + below(high - low + 1, rng)
    }
}

/// Picks an item with a probability proportional to its weight. Returns `None` if all weights are 0.
pub(crate) fn pick<T: Copy>(items: &[T], weight: impl Fn(T) -> u64, rng: &mut ChaCha8Rng) -> Option<T> {
    let all: u64 = items.iter().copied().map(&weight).sum();
    let mut left = (all > 0).then(|| below(all, rng))?;
    for item in items {
        match left.checked_sub(weight(*item)) {
            Some(rest) => left = rest,
            None => return Some(*item),
        }
    }
    None
}

/// Shuffles `items` (Fisher-Yates).
pub(crate) fn shuffle<T>(items: &mut [T], rng: &mut ChaCha8Rng) {
    for last in (1..items.len()).rev() {
        let other = below(last as u64 + 1, rng) as usize;
        items.swap(last, other);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_stay_in_range_and_reach_both_bounds() {
        let mut rng = from_seed(7);
        let samples: Vec<u64> = (0..200).map(|_| between(3, 6, &mut rng)).collect();
        for value in 3..=6 {
            assert!(samples.contains(&value));
        }
        assert!(samples.iter().all(|sample| (3..=6).contains(sample)));
        assert_eq!(between(9, 2, &mut rng), 9);
    }

    #[test]
    fn a_consistent_sample_changes_only_to_a_new_number() {
        let sample = |bound, seed| below_consistently(bound, &mut from_seed(seed));
        for seed in 0..200 {
            let (before, after) = (sample(10, seed), sample(12, seed));
            assert!(before < 10 && (after == before || (10..12).contains(&after)));
        }
        assert!((0..10).all(|number| (0..200).any(|seed| sample(10, seed) == number)));
    }

    #[test]
    fn the_shuffle_of_a_seed_is_stable() {
        let mut items: Vec<u8> = (0..8).collect();
        shuffle(&mut items, &mut from_seed(42));
        let mut again: Vec<u8> = (0..8).collect();
        shuffle(&mut again, &mut from_seed(42));
        assert_eq!(items, again);
        items.sort_unstable();
        assert_eq!(items, (0..8).collect::<Vec<u8>>());
    }
}
