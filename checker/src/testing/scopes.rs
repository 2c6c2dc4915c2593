//! Compares per-key versions with every order of all writes that they allow, and tests that a linearizable history
//! violates no model.

use std::collections::{BTreeMap, BTreeSet};

use super::generate::Choices;
use super::replicated::{Faults, history};
use super::weak_models::{Literal, is_linearizable};
use super::{cases, coverage, show};
use crate::consistency::{Consistency, Models};
use crate::history::{
    Action, History, Key, NodeName, Op, Outcome, ProcessId, ReadModeId, Value, Version, VersionScope,
    read_native,
};
use crate::linearizable::{Options, Verdict};

/// Every way to number the versions of all keys together that keeps the order of each key's.
fn orders(ops: &[Op]) -> Vec<BTreeMap<(Key, u64), u64>> {
    let mut versions: BTreeMap<Key, BTreeSet<u64>> = BTreeMap::new();
    for op in ops {
        if let Some(Version(version)) = op.version.filter(|version| version.0 > 0) {
            versions.entry(op.key).or_default().insert(version);
        }
    }
    let queues: Vec<(Key, Vec<u64>)> = (versions.into_iter())
        .map(|(key, versions)| (key, versions.into_iter().collect()))
        .collect();
    let mut found = Vec::new();
    merge(
        &queues,
        &mut vec![0; queues.len()],
        &mut BTreeMap::new(),
        &mut found,
    );
    found
}

fn merge(
    queues: &[(Key, Vec<u64>)],
    taken: &mut [usize],
    order: &mut BTreeMap<(Key, u64), u64>,
    found: &mut Vec<BTreeMap<(Key, u64), u64>>,
) {
    let mut is_complete = true;
    for (at, (key, versions)) in queues.iter().enumerate() {
        if let Some(version) = versions.get(taken[at]) {
            is_complete = false;
            order.insert((*key, *version), order.len() as u64 + 1);
            taken[at] += 1;
            merge(queues, taken, order, found);
            taken[at] -= 1;
            order.remove(&(*key, *version));
        }
    }
    if is_complete {
        found.push(order.clone());
    }
}

/// Sessions that write a few versions of two keys, and read whichever of them: each key on its own looks well more often
/// than both together.
fn scattered(choices: &mut Choices) -> History {
    let mut ops: Vec<Op> = Vec::new();
    let mut written = [0_u64; 2];
    for at in 0..4 + choices.below(6) {
        let key = choices.below(2) as usize;
        let is_write = choices.percent(40) && written[key] < 3;
        written[key] += u64::from(is_write);
        let version = match is_write {
            true => written[key],
            false => choices.below(written[key] + 1),
        };
        let value = Value(10 * key as i64 + version as i64);
        ops.push(Op {
            process: ProcessId(choices.below(3)),
            key: Key(key as u64),
            action: match is_write {
                true => Action::Write { value },
                false => Action::Read,
            },
            outcome: Outcome::Ok,
            invoked_ns: 10 * at,
            completed_ns: Some(10 * at + 5),
            observed: (!is_write).then_some((version > 0).then_some(value)),
            version: Some(Version(version)),
            read_mode: None,
            node: None,
            served_by: Some(NodeName(choices.below(2) as u16)),
            term: Some(1),
            error: None,
        });
    }
    History {
        ops,
        nodes: vec!["n1".to_owned(), "n2".to_owned()],
        ..History::default()
    }
}

#[test]
fn per_key_versions_violate_a_model_iff_no_write_order_satisfies_it() {
    let mut counts: BTreeMap<(Consistency, &str), u64> = BTreeMap::new();
    let mut over_keys = 0;
    for seed in 0..cases(6_000) {
        let mut choices = Choices::new(seed + (1 << 47));
        let faults = Faults::any(&mut choices);
        let (ops, threads) = (4 + choices.below(8) as usize, 2 + choices.below(3) as usize);
        let history = match seed % 2 {
            0 => history(&mut choices, faults, ops, threads),
            _ => scattered(&mut choices),
        };
        let orders = orders(&history.ops);
        let numbered: Vec<Vec<Op>> = (orders.iter())
            .map(|order| {
                let mut ops = history.ops.clone();
                for op in &mut ops {
                    let new = op.version.and_then(|version| order.get(&(op.key, version.0)));
                    op.version = new.map_or(op.version, |new| Some(Version(*new)));
                }
                ops
            })
            .collect();
        let is_linearizable = is_linearizable(&history);
        let models = Models::new(&history, VersionScope::PerKey, &Options::default());
        for model in super::weak_models::weaker_models() {
            let holds = match model {
                // Each node has an order of its own, so that keys say nothing about each other.
                Consistency::MonotonicPerNode | Consistency::MonotonicPerLeader => {
                    [0, 1].map(Key).iter().all(|key| {
                        let part = history.filter(|op| op.key == *key);
                        Literal { ops: &part.ops }.holds(model)
                    })
                }
                _ => numbered.iter().any(|ops| Literal { ops }.holds(model)),
            };
            let is_fully_reported = Literal { ops: &history.ops }.is_fully_reported(model);
            let expected = match (holds, is_fully_reported) {
                _ if is_linearizable => "valid",
                (false, _) => "invalid",
                (true, false) => "unknown",
                (true, true) => "valid",
            };
            let verdict = models.check(model);
            let name = match &verdict {
                Verdict::Valid => "valid",
                Verdict::Invalid(found) => {
                    over_keys += u64::from(found.reason.starts_with("no order of the writes"));
                    "invalid"
                }
                Verdict::Unknown(_) => "unknown",
            };
            assert_eq!(
                name,
                expected,
                "{model}, seed {seed}: {verdict:?}{}",
                show(&history)
            );
            *counts.entry((model, name)).or_default() += 1;
        }
    }
    assert!(
        over_keys > coverage(100),
        "{over_keys} only shown by several keys: {counts:?}"
    );
}

/// Two processes that each write a key and then miss what the other wrote, twice, and between that many writes of another key
/// that have no part in it.
#[test]
fn a_violation_is_found_at_any_distance_from_another() {
    let mut file = r#"{"splitbrain":"history","version":1,"model":"register"}"#.to_owned();
    let mut time = 0;
    let mut act = |process: u32, key: u32, written: Option<u64>| {
        let (f, value, requested) = match written {
            Some(value) => ("write", value.to_string(), format!(r#","value":{value}"#)),
            None => ("read", "null".to_owned(), String::new()),
        };
        let version = written.unwrap_or(0);
        let op = format!(r#""process":{process},"f":"{f}","key":{key}"#);
        file += &format!("\n{{\"time\":{time},\"type\":\"invoke\",{op}{requested}}}");
        time += 1;
        file +=
            &format!("\n{{\"time\":{time},\"type\":\"ok\",{op},\"value\":{value},\"version\":{version}}}");
        time += 1;
    };
    for (one, other) in [(1, 2), (3, 4)] {
        act(1, one, Some(1));
        act(2, other, Some(1));
        act(1, other, None);
        act(2, one, None);
        if one == 1 {
            (1..=100).for_each(|value| act(1, 0, Some(value)));
        }
    }
    file.push('\n');
    let history = read_native(file.as_bytes(), "h").unwrap().history;
    let models = Models::new(&history, VersionScope::PerKey, &Options::default());
    assert!(models.check(Consistency::Sequential).is_invalid());
}

/// The history of a client that always reads the newest value of a log, with arbitrary versions.
#[test]
fn no_model_is_violated_by_a_linearizable_history() {
    for seed in 0..cases(300) {
        let mut choices = Choices::new(seed + (1 << 48));
        let faults = Faults {
            fabricated: 0,
            ..Faults::any(&mut choices)
        };
        let (ops, threads) = (1 + choices.below(30) as usize, 1 + choices.below(5) as usize);
        let mut history = history(&mut choices, faults, ops, threads).for_read_mode(ReadModeId(0));
        // Versions by log position, by a counter per key, and arbitrary.
        match seed % 3 {
            0 => {}
            1 => count_per_key(&mut history),
            _ => {
                for op in &mut history.ops {
                    op.version = op.version.map(|_| Version(choices.below(6)));
                    op.served_by = Some(NodeName(choices.below(3) as u16));
                }
            }
        }
        assert!(is_linearizable(&history), "seed {seed}: {}", show(&history));
        for scope in VersionScope::ALL {
            let models = Models::new(&history, scope, &Options::default());
            for model in Consistency::ALL {
                let verdict = models.check(model);
                let found = verdict.counterexample();
                assert_eq!(found, None, "{model}, {scope}, seed {seed}: {}", show(&history));
            }
        }
    }
}

fn count_per_key(history: &mut History) {
    let mut versions: BTreeMap<Key, BTreeSet<u64>> = BTreeMap::new();
    for op in &history.ops {
        versions
            .entry(op.key)
            .or_default()
            .extend(op.version.map(|version| version.0));
    }
    for op in &mut history.ops {
        let count = |version: Version| versions[&op.key].range(..=version.0).count() as u64;
        op.version = op.version.map(|version| Version(count(version)));
    }
}
