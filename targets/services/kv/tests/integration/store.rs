//! Compares the store with a model that copies all keys at each revision, and tests leases and watches.

use std::collections::BTreeMap;

use proptest::prelude::*;
use splitbrain_consensus::{StateMachine, Version};
use splitbrain_kv::{
    Command, Compare, Condition, Delete, Field, Kv, Mutant, Op, Output, Put, Query, Range, Refused, Response,
    Txn,
};

fn put(key: &str, value: &str) -> Op {
    leased(key, value, 0)
}

fn leased(key: &str, value: &str, lease: u64) -> Op {
    Op::Put(Put {
        key: key.into(),
        value: value.into(),
        lease,
        prev_kv: false,
    })
}

fn delete(key: &str, end: &str) -> Op {
    Op::Delete(Delete {
        key: key.into(),
        end: end.into(),
        prev_kv: false,
    })
}

fn all(revision: u64) -> Query {
    Query::Do(Op::Range(Range {
        key: b"a".into(),
        end: vec![0],
        revision,
        ..Range::default()
    }))
}

/// A store that is given commands one after the other.
#[derive(Default)]
struct Store {
    kv: Kv,
    version: u64,
}

impl Store {
    fn with(mutant: Mutant) -> Self {
        Self {
            kv: Kv::with(Some(mutant)),
            version: 0,
        }
    }

    fn execute(&mut self, command: &Command) -> Response {
        self.version += 1;
        self.kv.execute(Version(self.version), command)
    }

    fn write(&mut self, op: Op) -> Response {
        self.execute(&Command::Do(op))
    }

    fn grant(&mut self) -> u64 {
        match self.execute(&Command::Grant { id: 0, ttl_s: 1 }).output {
            Ok(Output::Granted { id, .. }) => id,
            other => panic!("{other:?}"),
        }
    }

    /// Keys and values at a revision.
    fn held(&self, revision: u64) -> Result<BTreeMap<String, String>, Refused> {
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        match self.kv.query_decoded(&all(revision)).output? {
            Output::Range(found) => {
                let kvs = found.kvs.into_iter();
                Ok(kvs.map(|(key, held)| (text(key), text(held.value))).collect())
            }
            other => panic!("{other:?}"),
        }
    }

    /// The revisions that a watch of all keys reports.
    fn watched(&self, from: u64) -> Result<Vec<u64>, Refused> {
        let (key, end) = (b"a".to_vec(), vec![0]);
        match self.kv.query_decoded(&Query::Changes { key, end, from }).output? {
            Output::Changes { changes, .. } => {
                Ok(changes.into_iter().map(|(revision, _)| revision).collect())
            }
            other => panic!("{other:?}"),
        }
    }
}

/// The condition that a key was last modified at a revision.
fn is_of(key: &str, revision: u64) -> Compare {
    Compare {
        key: key.into(),
        end: Vec::new(),
        field: Field::Mod(revision),
        condition: Condition::Equal,
    }
}

fn replace(key: &str, revision: u64, value: &str) -> Op {
    Op::Txn(Txn {
        compare: vec![is_of(key, revision)],
        success: vec![put(key, value)],
        failure: Vec::new(),
    })
}

fn op() -> impl Strategy<Value = Op> {
    let key = || prop::sample::select(vec!["a", "b", "c", "d"]);
    let puts = prop::sample::subsequence(vec!["a", "b", "c", "d"], 0..4);
    prop_oneof![
        3 => (key(), "[xyz]").prop_map(|(key, value)| put(key, &value)),
        1 => (key(), key()).prop_map(|(key, end)| delete(key, end)),
        1 => puts.prop_map(|keys| Op::Txn(Txn {
            success: keys.into_iter().map(|key| put(key, "t")).collect(),
            ..Txn::default()
        })),
    ]
}

/// The same on a plain map. Returns whether it changed anything.
fn naive(held: &mut BTreeMap<String, String>, op: &Op) -> bool {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    match op {
        Op::Range(_) => false,
        Op::Put(put) => {
            held.insert(text(&put.key), text(&put.value));
            true
        }
        Op::Delete(Delete { key, end, .. }) => {
            let (key, end, before) = (text(key), text(end), held.len());
            held.retain(|of, _| *of < key || *of >= end);
            held.len() < before
        }
        Op::Txn(txn) => txn
            .success
            .iter()
            .fold(false, |changed, op| naive(held, op) | changed),
    }
}

proptest! {
    /// Every revision remains readable, also on a replica that starts from a snapshot, and a watch's events lead from
    /// any revision to the latest.
    #[test]
    fn past_revisions_are_immutable(ops in prop::collection::vec(op(), 0..40), compacted in 0..40u64) {
        let (mut store, mut held) = (Store::default(), BTreeMap::new());
        let mut revisions = vec![held.clone()];
        for op in ops {
            if naive(&mut held, &op) {
                revisions.push(held.clone());
            }
            prop_assert_eq!(store.write(op).revision, revisions.len() as u64);
        }
        let last = revisions.len() as u64;
        let compacts = store.execute(&Command::Compact(compacted)).output.is_ok();
        prop_assert_eq!(compacts, (1..=last).contains(&compacted));
        let mut copy = Store::default();
        copy.kv.restore(&store.kv.snapshot()).unwrap();
        prop_assert_eq!(&copy.kv, &store.kv);
        for (revision, was) in (1..).zip(&revisions) {
            match copy.held(revision) {
                Ok(held) => prop_assert_eq!(&held, was),
                Err(refused) => prop_assert!(compacts && revision < compacted, "{refused}"),
            }
        }
        let first = if compacts { compacted + 1 } else { 1 };
        let mut output = copy.watched(first).unwrap();
        output.dedup();
        prop_assert_eq!(output, (first.max(2)..=last).collect::<Vec<_>>());
        prop_assert!(first == 1 || copy.watched(first - 1).is_err());
    }

    #[test]
    fn a_malformed_command_changes_nothing(bytes: Vec<u8>) {
        let mut store = Store::default();
        if Command::decode(&bytes).is_none() {
            let response = Response::decode(&store.kv.apply(Version(1), &bytes)).unwrap();
            prop_assert_eq!(response.output, Err(Refused::Malformed));
            prop_assert_eq!(store.kv, Kv::default());
        }
    }
}

#[test]
fn a_transaction_replaces_the_compared_value() {
    for (mutant, replaced) in [(None, false), (Some(Mutant::CompareOlder), true)] {
        let mut store = mutant.map_or_else(Store::default, Store::with);
        let read = store.write(put("a", "1")).revision;
        store.write(put("a", "2"));
        let late = store.write(replace("a", read, "late"));
        let output = Vec::from([Output::Put(None)]);
        let done = Output::Txn {
            succeeded: true,
            output,
        };
        assert_eq!(late.output == Ok(done), replaced, "{mutant:?}");
    }
}

#[test]
fn a_transaction_changes_a_key_once_or_nothing_at_all() {
    let mut store = Store::default();
    let both = |one, other| {
        Op::Txn(Txn {
            success: vec![one, other],
            ..Txn::default()
        })
    };
    for op in [
        both(put("a", "1"), put("a", "2")),
        both(put("b", "1"), delete("a", "c")),
    ] {
        assert!(matches!(store.write(op).output, Err(Refused::DuplicateKey(_))));
    }
    let refused = store.write(both(put("a", "1"), leased("b", "1", 9)));
    assert_eq!(refused.output, Err(Refused::NoLease(9)));
    assert_eq!(store.held(0).unwrap(), BTreeMap::new());
}

/// A key that was released, and then acquired by another client with another lease, survives the expiry of the first
/// lease.
#[test]
fn an_expiring_lease_deletes_its_keys() {
    for (mutant, survives) in [(None, true), (Some(Mutant::LeaseKeepsKey), false)] {
        let mut store = mutant.map_or_else(Store::default, Store::with);
        let [first, second] = [store.grant(), store.grant()];
        store.write(leased("a", "first", first));
        store.write(delete("a", ""));
        store.write(leased("a", "second", second));
        let renewed = store.kv.leases().find(|(id, ..)| *id == first).unwrap().1;
        store.execute(&Command::End { id: first, renewed });
        assert_eq!(store.held(0).unwrap().len() == 1, survives, "{mutant:?}");
        store.execute(&Command::Revoke(second));
        assert!(store.held(0).unwrap().is_empty());
    }
}

#[test]
fn a_renewed_lease_does_not_expire() {
    let mut store = Store::default();
    let lease = store.grant();
    store.write(leased("a", "", lease));
    let (_, renewed, _) = store.kv.leases().next().unwrap();
    store.execute(&Command::KeepAlive(lease));
    store.execute(&Command::End { id: lease, renewed });
    assert_eq!(store.held(0).unwrap().len(), 1);
    let (_, renewed, _) = store.kv.leases().next().unwrap();
    store.execute(&Command::End { id: lease, renewed });
    assert_eq!((store.held(0).unwrap().len(), store.kv.leases().count()), (0, 0));
}

#[test]
fn the_other_mutants_fail_immediately() {
    let mut store = Store::with(Mutant::EqualPutWithoutRevision);
    let revisions = [(); 2].map(|()| store.write(put("a", "")).revision);
    assert_eq!(revisions[0], revisions[1]);

    let mut store = Store::with(Mutant::WatchSkipsRevision);
    store.write(put("a", "1"));
    store.write(put("a", "2"));
    assert_eq!(store.watched(1), Ok(vec![3]));

    let mut store = Store::with(Mutant::RangeMissesLast);
    store.write(put("a", "1"));
    store.write(put("b", "2"));
    assert_eq!(store.held(0).unwrap().len(), 1);
}
