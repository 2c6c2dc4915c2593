//! Delta debugging: finds a minimal subset of a failing input that still fails.
//!
//! This is *ddmin* of Zeller and Hildebrandt, "Simplifying and Isolating Failure-Inducing Input" (TSE 2002, §3.2). It
//! tests halves and their complements, then quarters, and so on down to single elements. The result is 1-minimal: it
//! passes if any one element is removed. The paper assumes that the empty input passes. Here it is tested first,
//! because a system may fail without faults.

/// The indexes in `0..count` of a 1-minimal failing subset, in ascending order. The full input must fail. At most
/// count² + 3·count + 1 subsets are tested.
///
/// # Errors
/// The first error of the oracle, which ends the search.
pub fn ddmin<E>(count: usize, mut fails: impl FnMut(&[usize]) -> Result<bool, E>) -> Result<Vec<usize>, E> {
    let mut left: Vec<usize> = (0..count).collect();
    if left.is_empty() || fails(&[])? {
        return Ok(Vec::new());
    }
    let mut granularity = 2;
    while left.len() >= 2 {
        let parts = split(&left, granularity);
        if let Some(part) = first(&parts, &mut fails)? {
            left = part;
            granularity = 2;
            continue;
        }
        // Of two parts, each is the other's complement.
        if granularity > 2 {
            let complements: Vec<Vec<usize>> = parts.iter().map(|part| without(&left, part)).collect();
            if let Some(rest) = first(&complements, &mut fails)? {
                left = rest;
                granularity = (granularity - 1).max(2);
                continue;
            }
        }
        if granularity >= left.len() {
            break;
        }
        granularity = (granularity * 2).min(left.len());
    }
    Ok(left)
}

/// The first of `parts` that fails.
fn first<E>(
    parts: &[Vec<usize>],
    fails: &mut impl FnMut(&[usize]) -> Result<bool, E>,
) -> Result<Option<Vec<usize>>, E> {
    for part in parts {
        if fails(part)? {
            return Ok(Some(part.clone()));
        }
    }
    Ok(None)
}

/// Splits `all` into `parts` subsets, whose sizes differ by at most one.
fn split(all: &[usize], parts: usize) -> Vec<Vec<usize>> {
    let cut = |part: usize| part * all.len() / parts;
    (0..parts)
        .map(|part| all[cut(part)..cut(part + 1)].to_vec())
        .collect()
}

fn without(all: &[usize], part: &[usize]) -> Vec<usize> {
    all.iter().copied().filter(|at| !part.contains(at)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use std::convert::Infallible;

    use proptest::prelude::*;

    use super::*;

    /// The minimal subset, and the number of subsets that were tested.
    fn minimize(count: usize, mut fails: impl FnMut(&[usize]) -> bool) -> (Vec<usize>, usize) {
        let mut tried = 0;
        let Ok(left) = ddmin(count, |part| {
            tried += 1;
            Ok::<_, Infallible>(fails(part))
        });
        (left, tried)
    }

    #[test]
    fn a_failing_empty_input_is_the_result() {
        assert_eq!(minimize(5, |_| true), (vec![], 1));
        assert_eq!(minimize(0, |_| panic!("there is nothing to try")), (vec![], 0));
        // An input of one element, which is needed.
        assert_eq!(minimize(1, |part| part == [0]).0, [0]);
    }

    #[test]
    fn an_oracle_error_ends_the_search() {
        let mut tried = 0;
        let result = ddmin(8, |_| {
            tried += 1;
            if tried == 3 { Err("spent") } else { Ok(false) }
        });
        assert_eq!((result, tried), (Err("spent"), 3));
    }

    proptest! {
        /// If every superset of a failing input fails, the result is exactly the needed elements.
        #[test]
        fn a_monotone_oracle_leaves_exactly_the_needed_elements(
            count in 1_usize..20,
            needed in prop::collection::btree_set(0_usize..20, 0..6),
        ) {
            let needed: BTreeSet<usize> = needed.into_iter().filter(|at| *at < count).collect();
            let (left, tried) = minimize(count, |part| needed.iter().all(|at| part.contains(at)));
            prop_assert_eq!(left, needed.into_iter().collect::<Vec<_>>());
            prop_assert!(tried <= count * count + 3 * count + 1);
        }

        /// For any oracle, the result fails, and passes without any one of its elements.
        #[test]
        fn the_result_fails_and_is_1_minimal_for_any_oracle(count in 1_usize..10, oracle in any::<[u64; 16]>()) {
            let original: Vec<usize> = (0..count).collect();
            let fails = |part: &[usize]| {
                let bits = part.iter().fold(0_usize, |bits, at| bits | 1 << at);
                part == original || oracle[bits / 64 % 16] >> (bits % 64) & 1 == 1
            };
            let (left, _) = minimize(count, fails);
            prop_assert!(fails(&left));
            for at in &left {
                let less: Vec<usize> = left.iter().copied().filter(|other| other != at).collect();
                prop_assert!(!fails(&less), "{:?} without {}", left, at);
            }
        }
    }
}
