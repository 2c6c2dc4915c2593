//! Transactions. As in etcd, all conditions, including those of nested transactions, are evaluated before the
//! first operation is executed.

use std::collections::BTreeSet;

use crate::operation::{Bytes, Compare, Delete, Field, Op, Output, Put, Range, Refused, Txn};
use crate::store::{KeyValue, Store, Writing, is_within};

/// An operation whose conditions are decided.
#[derive(Debug)]
pub(crate) enum Decided<'a> {
    Range(&'a Range),
    Put(&'a Put),
    Delete(&'a Delete),
    Txn(bool, Vec<Decided<'a>>),
}

impl<'a> Decided<'a> {
    /// Evaluates the conditions at a revision, where 0 is the current one.
    pub(crate) fn by(store: &Store, op: &'a Op, revision: u64) -> Self {
        match op {
            Op::Range(range) => Self::Range(range),
            Op::Put(put) => Self::Put(put),
            Op::Delete(delete) => Self::Delete(delete),
            Op::Txn(txn) => {
                let holds = txn.compare.iter().all(|compare| holds(store, compare, revision));
                let ops = if holds { &txn.success } else { &txn.failure };
                let decided = ops.iter().map(|op| Self::by(store, op, revision));
                Self::Txn(holds, decided.collect())
            }
        }
    }

    /// Checks that the entire operation can be executed. After that, no part of it can fail.
    pub(crate) fn check(&self, store: &Store, has_lease: &impl Fn(u64) -> bool) -> Result<(), Refused> {
        match self {
            Self::Range(range) => store.check(range.revision),
            Self::Put(put) if put.lease != 0 && !has_lease(put.lease) => Err(Refused::NoLease(put.lease)),
            Self::Put(_) | Self::Delete(_) => Ok(()),
            Self::Txn(_, ops) => ops.iter().try_for_each(|op| op.check(store, has_lease)),
        }
    }

    /// Executes a read-only operation.
    pub(crate) fn read(&self, store: &Store) -> Result<Output, Refused> {
        match self {
            Self::Range(range) => store.range(range).map(Output::Range),
            Self::Put(_) | Self::Delete(_) => Err(Refused::NotARead),
            Self::Txn(succeeded, ops) => Ok(Output::Txn {
                succeeded: *succeeded,
                output: ops.iter().map(|op| op.read(store)).collect::<Result<_, _>>()?,
            }),
        }
    }

    /// Executes a [checked](Self::check) operation. Calls `changed` for each key, with its old and new lease.
    pub(crate) fn write(
        &self,
        writing: &mut Writing<'_>,
        changed: &mut impl FnMut(&[u8], Option<&KeyValue>, u64),
    ) -> Output {
        match self {
            // It was checked, and no revision is compacted meanwhile.
            Self::Range(range) => Output::Range(writing.store.range(range).unwrap_or_default()),
            Self::Put(put) => {
                let before = writing.put(put.key.clone(), put.value.clone(), put.lease);
                changed(&put.key, before.as_ref(), put.lease);
                let before = before.filter(|_| put.prev_kv);
                Output::Put(before.map(|held| (put.key.clone(), held)))
            }
            Self::Delete(delete) => {
                let gone = writing.delete(&delete.key, &delete.end);
                for (key, held) in &gone {
                    changed(key, Some(held), 0);
                }
                Output::Delete {
                    deleted: gone.len() as u64,
                    previous: if delete.prev_kv { gone } else { Vec::new() },
                }
            }
            Self::Txn(succeeded, ops) => Output::Txn {
                succeeded: *succeeded,
                output: ops.iter().map(|op| op.write(writing, changed)).collect(),
            },
        }
    }
}

/// Whether a condition holds for every key of its range. For a single missing key, all numbers are 0.
fn holds(store: &Store, compare: &Compare, revision: u64) -> bool {
    let Compare {
        key,
        end,
        field,
        condition,
    } = compare;
    let at = if revision == 0 { u64::MAX } else { revision };
    let found: Vec<&KeyValue> = store.keys(key, end, at).map(|(_, held)| held).collect();
    if found.is_empty() && end.is_empty() {
        return match field {
            Field::Version(than) | Field::Create(than) | Field::Mod(than) | Field::Lease(than) => {
                condition.holds(0_u64.cmp(than))
            }
            Field::Value(_) => false,
        };
    }
    found.iter().all(|held| {
        condition.holds(match field {
            Field::Version(than) => held.version.cmp(than),
            Field::Create(than) => held.create_revision.cmp(than),
            Field::Mod(than) => held.mod_revision.cmp(than),
            Field::Lease(than) => held.lease.cmp(than),
            Field::Value(than) => held.value.cmp(than),
        })
    })
}

/// The keys that a list of operations changes.
#[derive(Default)]
struct Touched<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Vec<(&'a [u8], &'a [u8])>,
}

impl<'a> Touched<'a> {
    fn is_deleted(&self, key: &[u8]) -> bool {
        self.deletes.iter().any(|(from, end)| is_within(key, from, end))
    }

    /// Adds the keys of other operations, unless both change the same key.
    fn add(&mut self, other: Self) -> Result<(), Refused> {
        let twice = other
            .puts
            .iter()
            .find(|key| self.puts.contains(*key) || self.is_deleted(key));
        let put_within =
            |(from, end): &(&[u8], &[u8])| self.puts.iter().find(|key| is_within(key, from, end));
        let twice = twice.or_else(|| other.deletes.iter().find_map(put_within));
        match twice {
            Some(key) => Err(Refused::DuplicateKey(String::from_utf8_lossy(key).into_owned())),
            None => {
                self.puts.extend(other.puts);
                self.deletes.extend(other.deletes);
                Ok(())
            }
        }
    }

    fn by(op: &'a Op) -> Result<Self, Refused> {
        let mut touched = Self::default();
        match op {
            Op::Range(_) => {}
            Op::Put(put) => drop(touched.puts.insert(&put.key)),
            Op::Delete(delete) => touched.deletes.push((&delete.key, &delete.end)),
            Op::Txn(Txn { success, failure, .. }) => {
                touched = Self::by_all(success)?;
                // Only one branch is executed.
                let instead = Self::by_all(failure)?;
                touched.puts.extend(instead.puts);
                touched.deletes.extend(instead.deletes);
            }
        }
        Ok(touched)
    }

    fn by_all(ops: &'a [Op]) -> Result<Self, Refused> {
        let mut touched = Self::default();
        ops.iter()
            .try_for_each(|op| touched.add(Self::by(op)?))
            .map(|()| touched)
    }
}

/// Checks that the operation changes each key at most once in every branch, because a revision holds one change per
/// key.
pub(crate) fn check_keys(op: &Op) -> Result<(), Refused> {
    Touched::by(op).map(drop)
}

/// One delete for each key of a lease.
pub(crate) fn deletes(keys: impl IntoIterator<Item = Bytes>) -> Op {
    let delete = |key| {
        Op::Delete(Delete {
            key,
            ..Delete::default()
        })
    };
    Op::Txn(Txn {
        success: keys.into_iter().map(delete).collect(),
        ..Txn::default()
    })
}
