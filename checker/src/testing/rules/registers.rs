//! Forks: readers that see writes to different keys in different orders.

use std::collections::BTreeMap;

use super::{list, name, results, run_rule, simulate, violation};
use crate::Verdict;
use crate::call::{Calls, Datum};
use crate::model::BuiltIn;
use crate::testing::cases;
use crate::testing::generate::Choices;

/// Writes of one key each, of six in two groups, and reads of a group. With `replicas` each read is of one of two copies, which get the
/// writes in different orders.
fn writes_and_reads(choices: &mut Choices, replicas: u64) -> Calls {
    let mut held: Vec<BTreeMap<i64, i64>> = vec![BTreeMap::new(); replicas as usize];
    let mut late: Vec<i64> = Vec::new();
    let mut next = 0;
    let step = |f: &str, key: i64, value: Datum| list([name(f), Datum::Int(key), value]);
    simulate(
        choices,
        14,
        |choices| {
            if next < 6 && choices.percent(50) {
                next += 1;
                return ("txn", list([step("w", next - 1, Datum::Int(1))]));
            }
            let group = 3 * choices.below(2) as i64;
            let mut keys: Vec<i64> = (group..group + 3).collect();
            keys.rotate_left(choices.below(3) as usize);
            (
                "txn",
                list(keys.into_iter().map(|key| step("r", key, Datum::Nil))),
            )
        },
        |choices, call| {
            let steps = call.argument.elements().unwrap();
            let parts: Vec<Vec<&Datum>> = steps.iter().map(|step| step.elements().unwrap()).collect();
            if let [[f, key, _]] = &parts.iter().map(|part| &part[..]).collect::<Vec<_>>()[..]
                && f.as_name() == Some("w")
            {
                let key = key.as_int().unwrap();
                let first = choices.below(replicas) as usize;
                held[first].insert(key, 1);
                late.push(key);
                // The other copies get what is late at some time, in any order.
                while !late.is_empty() && choices.percent(60) {
                    let key = late.remove(choices.below(late.len() as u64) as usize);
                    held.iter_mut().for_each(|copy| {
                        copy.insert(key, 1);
                    });
                }
                return call.argument.clone();
            }
            let copy = &held[choices.below(replicas) as usize];
            let read = |part: &Vec<&Datum>| {
                let key = part[1].as_int().unwrap();
                step(
                    "r",
                    key,
                    copy.get(&key).map_or(Datum::Nil, |value| Datum::Int(*value)),
                )
            };
            list(parts.iter().map(read))
        },
    )
}

/// What each read saw: keys with whether they had been written.
fn reads(calls: &Calls) -> Vec<BTreeMap<i64, bool>> {
    let read = |result: &Datum| {
        let steps = result
            .elements()
            .unwrap()
            .into_iter()
            .map(|step| step.elements().unwrap());
        let reads = steps.filter(|step| step[0].as_name() == Some("r"));
        reads
            .map(|step| (step[1].as_int().unwrap(), *step[2] != Datum::Nil))
            .collect()
    };
    let results = results(calls, "txn").into_iter();
    results
        .map(|(_, result)| read(result))
        .filter(|read: &BTreeMap<_, _>| !read.is_empty())
        .collect()
}

#[test]
fn long_forks_agree_with_pairwise_comparison_of_reads() {
    let mut forks = 0;
    for seed in 0..cases(500) {
        let mut choices = Choices::new(seed + (4 << 52));
        let replicas = 1 + choices.below(3);
        let calls = writes_and_reads(&mut choices, replicas);
        let reads = reads(&calls);
        let only = |a: &BTreeMap<i64, bool>, b: &BTreeMap<i64, bool>| {
            a.iter().any(|(key, seen)| *seen && b.get(key) == Some(&false))
        };
        let expected = reads
            .iter()
            .any(|a| reads.iter().any(|b| only(a, b) && only(b, a)));
        assert!(!expected || replicas > 1);
        let report = run_rule(&calls, BuiltIn::LongFork);
        let found = violation(&report);
        assert_eq!(found.is_some(), expected, "seed {seed}: {report:?}{calls:#?}");
        assert!(found.is_none_or(|found| found.kind == "long-fork"), "{report:?}");
        forks += u64::from(expected);
    }
    assert!(forks > cases(500) / 100, "{forks}");
}

/// Then a later value looks like an earlier one.
#[test]
fn long_forks_are_not_reported_if_a_key_is_written_twice() {
    let write = || ("txn", list([list([name("w"), Datum::Int(1), Datum::Int(2)])]));
    let calls = simulate(
        &mut Choices::new(3),
        2,
        |_| write(),
        |_, call| call.argument.clone(),
    );
    assert!(matches!(
        run_rule(&calls, BuiltIn::LongFork).verdict,
        Verdict::Unknown(_)
    ));
}
