//! The registers and objects that a command or query accesses, each as a number. Two requests with disjoint sets
//! commute.

use splitbrain_consensus::sim::invariants::digest;

use crate::objects::Step;
use crate::operation::{Command, Query};

/// The objects that an encoded command accesses. An undecodable command has no effect, and accesses none.
#[must_use]
pub fn command_keys(command: &[u8]) -> Vec<u64> {
    match Command::decode(command) {
        Ok(Command::Write { key, .. } | Command::Cas { key, .. }) => vec![register(key)],
        Ok(Command::Steps(steps)) => objects(&steps),
        Err(_) => Vec::new(),
    }
}

/// The objects that an encoded query accesses.
#[must_use]
pub fn query_keys(query: &[u8]) -> Vec<u64> {
    match Query::decode(query) {
        Ok(Query::Read { key }) => vec![register(key)],
        Ok(Query::Steps(steps)) => objects(&steps),
        Err(_) => Vec::new(),
    }
}

fn register(key: u64) -> u64 {
    digest(&key)
}

fn objects(steps: &[Step]) -> Vec<u64> {
    let objects = steps.iter().map(Step::object);
    let mut objects: Vec<u64> = objects
        .map(|object| digest(&(object.kind as u8, &object.key)))
        .collect();
    objects.sort_unstable();
    objects.dedup();
    objects
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::{Kind, Object};

    #[test]
    fn a_read_and_a_write_of_one_object_conflict() {
        let write = Command::Write { key: 7, value: 1 }.encode();
        let swap = Command::Cas {
            key: 7,
            from: 1,
            to: 2,
        }
        .encode();
        let read = |key| query_keys(&Query::Read { key }.encode());
        assert_eq!(command_keys(&write), read(7));
        assert_eq!(command_keys(&swap), read(7));
        assert_ne!(read(7), read(8));
        assert!(command_keys(&[0xff; 3]).is_empty());
    }

    #[test]
    fn a_transaction_lists_each_object_once() {
        let account = |key: &str| Object {
            kind: Kind::Account,
            key: key.to_owned(),
        };
        let steps = ["1", "2", "1"].map(|key| Step::Add(account(key), 1)).to_vec();
        let keys = command_keys(&Command::Steps(steps).encode());
        assert_eq!(keys.len(), 2);
        let read = Query::Steps(vec![Step::Read(account("2"))]).encode();
        assert!(keys.contains(&query_keys(&read)[0]));
    }
}
