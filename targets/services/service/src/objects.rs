//! The objects of workloads other than registers: lists, sets, counters, logs, queues, accounts, locks and watched
//! keys. A request is a transaction of steps, which take effect atomically.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::Version;

/// The maximum number of elements that a read from an offset returns.
const READ_FROM_MAX: usize = 100;

/// The name of an object: its type and its key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Object {
    /// Objects of different types are independent, even if they share a key.
    pub kind: Kind,
    /// Its key.
    pub key: String,
}

/// The type of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    /// A register or a list, as transactions use it.
    Key,
    /// A grow-only set.
    Set,
    /// A counter.
    Counter,
    /// The last id that was given out.
    Ids,
    /// A log of messages.
    Log,
    /// A queue.
    Queue,
    /// An account of a bank.
    Account,
    /// A lock.
    Lock,
    /// All changes of the keys that are watched.
    Changes,
}

/// One step of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Read the object.
    Read(Object),
    /// Read a limited number of elements of a list, starting at this offset.
    ReadFrom(Object, u64),
    /// Store an integer.
    Write(Object, i64),
    /// Append an element to a list. Returns the previous length.
    Append(Object, i64),
    /// Remove and return the first element of a list.
    Take(Object),
    /// Add to a number, and return the new value.
    Add(Object, i64),
    /// Acquire a lock that is free, or is held by a token whose lease has expired. Returns the new token, which is
    /// greater than all earlier ones.
    Acquire {
        /// The lock.
        lock: Object,
        /// The lease duration in milliseconds.
        lease_ms: u64,
        /// The token whose lease has expired, according to the node that received the request. See
        /// [`Leases`](crate::Leases).
        ended: Option<i64>,
    },
    /// Release a lock that this token holds.
    Release(Object, i64),
    /// Store an integer under a watched key. Returns the version of the change.
    Put(Object, i64, i64),
}

/// A change of a watched key: its version, the key, and the value.
pub type Change = (u64, i64, i64);

impl Step {
    /// The object that the step accesses.
    #[must_use]
    pub fn object(&self) -> &Object {
        match self {
            Self::Read(object)
            | Self::ReadFrom(object, _)
            | Self::Write(object, _)
            | Self::Append(object, _)
            | Self::Take(object)
            | Self::Add(object, _)
            | Self::Acquire { lock: object, .. }
            | Self::Release(object, _)
            | Self::Put(object, ..) => object,
        }
    }

    /// Whether it changes nothing.
    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Read(_) | Self::ReadFrom(..))
    }
}

/// The value of an object, or the result of a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The object was never written, or the step has no result.
    Nothing,
    /// An integer.
    Number(i64),
    /// A list.
    List(Vec<i64>),
    /// Changes, by their versions.
    Changes(Vec<Change>),
    /// The token that holds a lock, and its lease in milliseconds.
    Held(i64, u64),
}

/// All objects. The map is ordered so that equal replicas have equal snapshots.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Objects(BTreeMap<Object, Content>);

impl FromIterator<(Object, Content)> for Objects {
    fn from_iter<T: IntoIterator<Item = (Object, Content)>>(held: T) -> Self {
        let is_something = |(_, content): &(Object, Content)| *content != Content::Nothing;
        Self(held.into_iter().filter(is_something).collect())
    }
}

/// Why a transaction had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refused {
    /// An object has the wrong type for the step, such as a list for an addition.
    TypeMismatch,
    /// The lock is held by this token.
    Held(i64),
    /// The token does not hold the lock, or has lost it.
    NotHeld,
}

/// The information needed to roll back a step.
enum Undo {
    Restore(Object, Option<Content>),
    Shorten(Object),
    PutBack(Object, i64),
}

impl Objects {
    /// Executes the steps atomically and in order, at this version.
    ///
    /// # Errors
    /// If a step is rejected. No step then has an effect.
    pub fn execute(&mut self, version: Version, steps: &[Step]) -> Result<Vec<Content>, Refused> {
        let mut undo = Vec::new();
        let results: Result<_, _> = steps
            .iter()
            .map(|step| self.step(version, step, &mut undo))
            .collect();
        if results.is_err() {
            undo.into_iter().rev().for_each(|undo| self.undo(undo));
        }
        results
    }

    /// Executes read-only steps.
    ///
    /// # Errors
    /// If an object has the wrong type for a step, or a step is not read-only.
    pub fn answer(&self, steps: &[Step]) -> Result<Vec<Content>, Refused> {
        steps.iter().map(|step| self.read(step)).collect()
    }

    /// One number for the value of each object of these steps. It suffices to detect a different order of updates to
    /// one object.
    pub(crate) fn summary(&self, steps: &[Step]) -> Vec<u64> {
        let held = steps.iter().map(|step| match self.0.get(step.object()) {
            None | Some(Content::Nothing) => 0,
            Some(Content::Number(number) | Content::Held(number, _)) => {
                number.cast_unsigned().wrapping_add(1)
            }
            Some(Content::List(list)) => list.len() as u64,
            Some(Content::Changes(changes)) => changes.len() as u64,
        });
        held.collect()
    }

    /// The value of an object.
    pub(crate) fn get(&self, object: &Object) -> Option<&Content> {
        self.0.get(object)
    }

    fn read(&self, step: &Step) -> Result<Content, Refused> {
        match step {
            Step::Read(object) => Ok(self.0.get(object).cloned().unwrap_or(Content::Nothing)),
            Step::ReadFrom(object, from) => match self.0.get(object) {
                None => Ok(Content::List(Vec::new())),
                Some(Content::List(list)) => {
                    let from = usize::try_from(*from).map_or(list.len(), |from| from.min(list.len()));
                    let end = list.len().min(from + READ_FROM_MAX);
                    Ok(Content::List(list[from..end].to_vec()))
                }
                Some(Content::Changes(changes)) => {
                    let from = changes.partition_point(|(version, ..)| version < from);
                    let end = changes.len().min(from + READ_FROM_MAX);
                    Ok(Content::Changes(changes[from..end].to_vec()))
                }
                Some(_) => Err(Refused::TypeMismatch),
            },
            _ => Err(Refused::TypeMismatch),
        }
    }

    fn step(&mut self, version: Version, step: &Step, undo: &mut Vec<Undo>) -> Result<Content, Refused> {
        match step {
            Step::Read(_) | Step::ReadFrom(..) => self.read(step),
            Step::Write(object, value) => {
                let before = self.0.insert(object.clone(), Content::Number(*value));
                undo.push(Undo::Restore(object.clone(), before));
                Ok(Content::Nothing)
            }
            Step::Append(object, value) => {
                let new = || Content::List(Vec::new());
                let Content::List(list) = self.0.entry(object.clone()).or_insert_with(new) else {
                    return Err(Refused::TypeMismatch);
                };
                list.push(*value);
                undo.push(Undo::Shorten(object.clone()));
                Ok(Content::Number(list.len() as i64 - 1))
            }
            Step::Take(object) => {
                let first = match self.0.get_mut(object) {
                    None => return Ok(Content::Nothing),
                    Some(Content::List(list)) => list.remove(0),
                    Some(_) => return Err(Refused::TypeMismatch),
                };
                undo.push(Undo::PutBack(object.clone(), first));
                self.drop_if_empty(object);
                Ok(Content::Number(first))
            }
            Step::Add(object, more) => self.add(object, *more, undo),
            Step::Acquire {
                lock,
                lease_ms,
                ended,
            } => {
                let token = i64::try_from(version.0).map_err(|_| Refused::TypeMismatch)?;
                match self.0.get(lock) {
                    Some(Content::Held(holder, _)) if *ended != Some(*holder) => Err(Refused::Held(*holder)),
                    _ => {
                        let before = self.0.insert(lock.clone(), Content::Held(token, *lease_ms));
                        undo.push(Undo::Restore(lock.clone(), before));
                        Ok(Content::Number(token))
                    }
                }
            }
            Step::Release(lock, token) => match self.0.get(lock) {
                Some(Content::Held(holder, _)) if holder == token => {
                    let before = self.0.remove(lock);
                    undo.push(Undo::Restore(lock.clone(), before));
                    Ok(Content::Nothing)
                }
                _ => Err(Refused::NotHeld),
            },
            Step::Put(all, key, value) => {
                let new = || Content::Changes(Vec::new());
                let Content::Changes(changes) = self.0.entry(all.clone()).or_insert_with(new) else {
                    return Err(Refused::TypeMismatch);
                };
                changes.push((version.0, *key, *value));
                undo.push(Undo::Shorten(all.clone()));
                i64::try_from(version.0)
                    .map(Content::Number)
                    .map_err(|_| Refused::TypeMismatch)
            }
        }
    }

    fn add(&mut self, object: &Object, more: i64, undo: &mut Vec<Undo>) -> Result<Content, Refused> {
        let before = self.0.get(object).cloned();
        let sum = match before {
            None => more,
            Some(Content::Number(number)) => number.wrapping_add(more),
            Some(_) => return Err(Refused::TypeMismatch),
        };
        self.0.insert(object.clone(), Content::Number(sum));
        undo.push(Undo::Restore(object.clone(), before));
        Ok(Content::Number(sum))
    }

    fn undo(&mut self, undo: Undo) {
        match undo {
            Undo::Restore(object, Some(before)) => drop(self.0.insert(object, before)),
            Undo::Restore(object, None) => drop(self.0.remove(&object)),
            Undo::Shorten(object) => {
                match self.0.get_mut(&object) {
                    Some(Content::List(list)) => drop(list.pop()),
                    Some(Content::Changes(changes)) => drop(changes.pop()),
                    _ => {}
                }
                self.drop_if_empty(&object);
            }
            Undo::PutBack(object, first) => {
                let new = || Content::List(Vec::new());
                if let Content::List(list) = self.0.entry(object).or_insert_with(new) {
                    list.insert(0, first);
                }
            }
        }
    }

    /// Removes an empty list, so that an empty object has only one representation.
    fn drop_if_empty(&mut self, object: &Object) {
        let is_empty = match self.0.get(object) {
            Some(Content::List(list)) => list.is_empty(),
            Some(Content::Changes(changes)) => changes.is_empty(),
            _ => false,
        };
        if is_empty {
            self.0.remove(object);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn object(kind: Kind, key: &str) -> Object {
        Object {
            kind,
            key: key.to_owned(),
        }
    }

    #[test]
    fn a_transaction_sees_its_own_steps() {
        let x = object(Kind::Key, "x");
        let steps = [
            Step::Append(x.clone(), 1),
            Step::Read(x.clone()),
            Step::Append(x, 2),
        ];
        let results = Objects::default().execute(Version(1), &steps).unwrap();
        assert_eq!(
            results,
            [Content::Number(0), Content::List(vec![1]), Content::Number(1)]
        );
    }

    #[test]
    fn a_list_is_read_from_an_offset() {
        let (mut objects, log) = (Objects::default(), object(Kind::Log, "k"));
        let appends: Vec<Step> = (0..200).map(|n| Step::Append(log.clone(), n)).collect();
        objects.execute(Version(1), &appends).unwrap();
        let read = |from| {
            objects
                .answer(&[Step::ReadFrom(log.clone(), from)])
                .unwrap()
                .remove(0)
        };
        assert_eq!(read(198), Content::List(vec![198, 199]));
        assert_eq!(read(0), Content::List((0..100).collect()));
        assert_eq!(read(u64::MAX), Content::List(Vec::new()));
    }

    #[test]
    fn a_lock_is_held_by_one_token_until_it_is_released_or_its_lease_ends() {
        let (mut objects, lock) = (Objects::default(), object(Kind::Lock, ""));
        let acquire = |ended| Step::Acquire {
            lock: lock.clone(),
            lease_ms: 1,
            ended,
        };
        let mut at = |version, step| {
            objects
                .execute(Version(version), &[step])
                .map(|mut all| all.remove(0))
        };
        assert_eq!(at(3, acquire(None)), Ok(Content::Number(3)));
        assert_eq!(at(4, acquire(None)), Err(Refused::Held(3)));
        assert_eq!(at(5, acquire(Some(2))), Err(Refused::Held(3)));
        assert_eq!(at(6, acquire(Some(3))), Ok(Content::Number(6)));
        assert_eq!(at(7, Step::Release(lock.clone(), 3)), Err(Refused::NotHeld));
        assert_eq!(at(8, Step::Release(lock.clone(), 6)), Ok(Content::Nothing));
        assert_eq!(at(9, acquire(None)), Ok(Content::Number(9)));
    }

    #[test]
    fn changes_are_read_from_a_version() {
        let (mut objects, all) = (Objects::default(), object(Kind::Changes, ""));
        for (version, key) in [(3, 1), (7, 2), (8, 1)] {
            let put = Step::Put(all.clone(), key, 10 * key);
            objects.execute(Version(version), &[put]).unwrap();
        }
        let from = |from| {
            objects
                .answer(&[Step::ReadFrom(all.clone(), from)])
                .unwrap()
                .remove(0)
        };
        assert_eq!(
            from(0),
            Content::Changes(vec![(3, 1, 10), (7, 2, 20), (8, 1, 10)])
        );
        assert_eq!(from(4), Content::Changes(vec![(7, 2, 20), (8, 1, 10)]));
        assert_eq!(from(9), Content::Changes(Vec::new()));
    }

    fn step() -> impl Strategy<Value = Step> {
        let object = (0..2u8).prop_map(|key| object(Kind::Key, &key.to_string()));
        (0..8u8, object, -3..4i64).prop_map(|(which, object, n)| match which {
            0 => Step::Write(object, n),
            1 => Step::Append(object, n),
            2 => Step::Take(object),
            3 => Step::Add(object, n),
            4 => Step::Put(object, n, n),
            5 => Step::Release(object, n),
            6 => Step::Acquire {
                lock: object,
                lease_ms: 1,
                ended: Some(n),
            },
            _ => Step::Read(object),
        })
    }

    proptest! {
        #[test]
        fn a_rejected_transaction_has_no_effect(all in prop::collection::vec(prop::collection::vec(step(), 0..5), 0..20)) {
            let mut objects = Objects::default();
            for steps in all {
                let before = objects.clone();
                if objects.execute(Version(1), &steps).is_err() {
                    prop_assert_eq!(&objects, &before);
                }
            }
        }
    }
}
