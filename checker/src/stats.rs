//! Order statistics.

/// The nearest-rank quantile `q`, from 0 to 1, of sorted values. `None` if there are none.
#[must_use]
pub fn quantile<T: Copy>(sorted: &[T], q: f64) -> Option<T> {
    let rank = (q * sorted.len() as f64).ceil() as usize;
    sorted.get(rank.saturating_sub(1)).copied()
}

#[cfg(test)]
mod tests {
    use super::quantile;

    #[test]
    fn quantiles_are_by_nearest_rank() {
        let up_to = |count: u64, q| quantile(&Vec::from_iter(1..=count), q);
        assert_eq!(
            [0, 1, 100, 1000].map(|count| up_to(count, 0.99)),
            [None, Some(1), Some(99), Some(990)]
        );
        assert_eq!(
            [0, 1, 3, 4].map(|count| up_to(count, 0.5)),
            [None, Some(1), Some(2), Some(2)]
        );
    }
}
