//! Splits a transaction among its participants. Every object has exactly one home.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;
use splitbrain_service::objects::{Content, Object, Step};
use splitbrain_service::{Command, Query, Response};

/// A transaction, or one participant's part of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Part {
    /// A command, which may write.
    Command(Command),
    /// A read-only query.
    Query(Query),
}

/// A lockable item.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Item {
    Register(u64),
    Object(Object),
}

/// The items that a transaction locks, each with whether the lock is exclusive.
pub(crate) type LockSet = BTreeMap<Item, bool>;

impl Part {
    /// Whether it is read-only.
    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Self::Query(_))
    }

    /// Its steps, or the key as `Err` if it is an operation on one register.
    fn steps(&self) -> Result<&[Step], u64> {
        match self {
            Self::Command(Command::Write { key, .. } | Command::Cas { key, .. })
            | Self::Query(Query::Read { key }) => Err(*key),
            Self::Command(Command::Steps(steps)) | Self::Query(Query::Steps(steps)) => Ok(steps),
        }
    }

    /// Each participant's part. A transaction without steps has no participants.
    pub(crate) fn by_home(&self, members: &[NodeId]) -> BTreeMap<NodeId, Self> {
        let steps = match self.steps() {
            Err(key) => return BTreeMap::from([(home_of_register(key, members), self.clone())]),
            Ok(steps) => steps,
        };
        let mut parts: BTreeMap<NodeId, Vec<Step>> = BTreeMap::new();
        for step in steps {
            let home = home_of(step.object(), members);
            parts.entry(home).or_default().push(step.clone());
        }
        let part = |steps| match self.is_read() {
            true => Self::Query(Query::Steps(steps)),
            false => Self::Command(Command::Steps(steps)),
        };
        parts
            .into_iter()
            .map(|(home, steps)| (home, part(steps)))
            .collect()
    }

    /// Combines the participants' results into the result of the transaction.
    pub(crate) fn answer(&self, members: &[NodeId], mut answers: BTreeMap<NodeId, Response>) -> Response {
        if answers.len() == 1
            && let Some((_, answer)) = answers.pop_first()
        {
            return answer;
        }
        let contents = |answer: Response| match answer {
            Response::Steps(contents) => contents.into_iter(),
            _ => Vec::new().into_iter(),
        };
        let mut results: BTreeMap<NodeId, _> = answers
            .into_iter()
            .map(|(home, answer)| (home, contents(answer)))
            .collect();
        let content = |step: &Step| {
            let of_home = results.get_mut(&home_of(step.object(), members));
            of_home.and_then(Iterator::next).unwrap_or(Content::Nothing)
        };
        Response::Steps(self.steps().unwrap_or_default().iter().map(content).collect())
    }

    /// The locks that it needs.
    pub(crate) fn lock_set(&self) -> LockSet {
        let steps = match self.steps() {
            Err(key) => return LockSet::from([(Item::Register(key), !self.is_read())]),
            Ok(steps) => steps,
        };
        let mut lock_set = LockSet::new();
        for step in steps {
            *lock_set.entry(Item::Object(step.object().clone())).or_default() |= !step.is_read();
        }
        lock_set
    }
}

fn home_of_register(key: u64, members: &[NodeId]) -> NodeId {
    home(u8::MAX, &key.to_le_bytes(), members)
}

fn home_of(object: &Object, members: &[NodeId]) -> NodeId {
    home(object.kind as u8, object.key.as_bytes(), members)
}

/// The home of an object, by the FNV-1a hash of its kind and key. The hash function must never change.
fn home(kind: u8, key: &[u8], members: &[NodeId]) -> NodeId {
    let add = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    let hash = [kind].iter().chain(key).fold(0xcbf2_9ce4_8422_2325, add);
    // The low bits of the hash depend only on the low bits of each byte.
    let mixed = hash ^ (hash >> 32);
    members[(mixed % members.len() as u64) as usize]
}

#[cfg(test)]
mod tests {
    use splitbrain_service::objects::Kind;

    use super::*;

    fn members() -> Vec<NodeId> {
        (1..=5).map(NodeId).collect()
    }

    fn key(key: u64) -> Object {
        Object {
            kind: Kind::Key,
            key: key.to_string(),
        }
    }

    #[test]
    fn every_member_is_home_to_about_as_many_keys() {
        let mut counts = BTreeMap::new();
        for key in 0..1000 {
            *counts.entry(home_of_register(key, &members())).or_insert(0) += 1;
        }
        assert!(
            counts.len() == 5 && counts.values().all(|count| (120..280).contains(count)),
            "{counts:?}"
        );
    }

    #[test]
    fn answers_come_in_the_order_of_the_steps() {
        let steps: Vec<Step> = (0..20).map(|at| Step::Read(key(at))).collect();
        let transaction = Part::Query(Query::Steps(steps));
        let parts = transaction.by_home(&members());
        assert!(parts.len() > 1);
        // Each home returns the key as the value.
        let answer = |part: Part| {
            let read = |step: &Step| Content::Number(step.object().key.parse().unwrap());
            Response::Steps(part.steps().unwrap().iter().map(read).collect())
        };
        let answers = parts.into_iter().map(|(home, part)| (home, answer(part)));
        let expected = Response::Steps((0..20).map(Content::Number).collect());
        assert_eq!(transaction.answer(&members(), answers.collect()), expected);
    }

    #[test]
    fn reading_and_writing_an_object_takes_an_exclusive_lock() {
        let steps = vec![Step::Append(key(1), 7), Step::Read(key(1)), Step::Read(key(2))];
        let lock_set = Part::Command(Command::Steps(steps)).lock_set();
        let expected = [(Item::Object(key(1)), true), (Item::Object(key(2)), false)];
        assert_eq!(lock_set, LockSet::from(expected));
    }
}
