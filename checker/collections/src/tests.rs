//! Compares random operations with the standard library.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use super::*;

fn random(seed: u64) -> impl FnMut(u32) -> u32 {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    move |bound| rng.next_u32() % bound
}

/// Takes items from both ends in the order of the bits of `pattern`.
fn from_both_ends<T>(mut items: impl DoubleEndedIterator<Item = T>, mut pattern: u32) -> Vec<T> {
    let next = || {
        pattern = pattern.rotate_left(1);
        if pattern & 1 == 0 {
            items.next()
        } else {
            items.next_back()
        }
    };
    std::iter::from_fn(next).collect()
}

#[test]
fn a_map_behaves_like_a_btree_map() {
    for seed in 0..200 {
        let mut below = random(seed);
        let keys = 1 + below(80);
        let (mut map, mut model) = (SortedMap::new(), BTreeMap::new());
        for value in 0..400 {
            let key = below(keys);
            match below(40) {
                0 => assert!(map.split_off(&key).into_iter().eq(model.split_off(&key))),
                1 => (map, model) = (map.split_off(&key), model.split_off(&key)),
                2 => {
                    map.retain(|other, _| (other + key) % 11 < 6);
                    model.retain(|other, _| (other + key) % 11 < 6);
                }
                3 => map
                    .values_mut()
                    .chain(model.values_mut())
                    .for_each(|value| *value += 1),
                4 => {
                    let range = key..key + below(20);
                    assert!(map.range_mut(range.clone()).eq(model.range_mut(range.clone())));
                    let is_removed = |key: &u32, _: &mut i32| key % 7 < 5;
                    assert!(
                        map.extract_if(range.clone(), is_removed)
                            .eq(model.extract_if(range, is_removed))
                    );
                }
                5 => assert_eq!(map.pop_first(), model.pop_first()),
                6..14 => assert_eq!(map.remove(&key), model.remove(&key)),
                14..24 => assert_eq!(map.entry(key).or_insert(value), model.entry(key).or_insert(value)),
                _ => assert_eq!(map.insert(key, value), model.insert(key, value)),
            }
            assert!(map.chunks.iter().all(|chunk| (1..=4).contains(&chunk.len())));
            assert_eq!(map.len(), model.len());
            assert!(map.iter().eq(&model), "seed {seed}");
            assert_eq!(map.first_key_value(), model.first_key_value());
            assert_eq!(map.last_key_value(), model.last_key_value());

            let (low, width, pattern) = (below(keys), 1 + below(keys), below(u32::MAX));
            assert_eq!(map.get_mut(&low), model.get_mut(&low));
            let mut bound =
                |key| [Bound::Included(key), Bound::Excluded(key), Bound::Unbounded][below(3) as usize];
            let range = (bound(low), bound(low + width));
            assert_eq!(
                from_both_ends(map.range(range), pattern),
                from_both_ends(model.range(range), pattern)
            );
            assert_eq!(map.range(low + width..low).next(), None);
        }
        assert_eq!(format!("{map:?}"), format!("{model:?}"));
        let json = serde_json::to_string(&model).unwrap();
        assert_eq!(serde_json::to_string(&map).unwrap(), json);
        assert_eq!(serde_json::from_str::<SortedMap<_, _>>(&json).unwrap(), map);
    }
}

#[test]
fn a_set_behaves_like_a_btree_set() {
    for seed in 0..2000 {
        let mut below = random(seed);
        let [(set, model), (other, other_model)] = [(); 2].map(|()| {
            let elements: Vec<u32> = (0..below(24)).map(|_| below(10)).collect();
            (
                SortedSet::from_iter(elements.clone()),
                BTreeSet::from_iter(elements),
            )
        });
        assert_eq!(set.cmp(&other), model.cmp(&other_model));
        assert_eq!(set == other, model == other_model);
        assert_eq!(set.is_subset(&other), model.is_subset(&other_model));
        assert!(set.difference(&other).eq(model.difference(&other_model)));
        assert_eq!((set.first(), set.last()), (model.first(), model.last()));
        assert_eq!(format!("{set:?}"), format!("{model:?}"));
        let json = serde_json::to_string(&model).unwrap();
        assert_eq!(serde_json::to_string(&set).unwrap(), json);
        assert_eq!(serde_json::from_str::<SortedSet<_>>(&json).unwrap(), set);
        assert!(set.into_iter().eq(model));
    }
}

#[test]
fn the_sort_is_stable() {
    for seed in 0..500 {
        let mut below = random(seed);
        let mut items: Vec<(u32, u32)> = (0..below(60)).map(|index| (below(12), index)).collect();
        let mut expected = items.clone();
        expected.sort_by_key(|item| item.0);
        items.sort_indirect_by_key(|item| item.0);
        assert_eq!(items, expected);
    }
}
