//! The state machine: versioned registers, and the objects of other workloads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{StateMachine, Version};

use crate::mutants::Mutant;
use crate::objects::{Content, Object, Objects, Refused, Step};
use crate::operation::{Command, Query, Response, decode};

/// Independent integer registers, and other objects beside them. Two replicas that applied the same commands at the same versions are equal,
/// byte for byte in their snapshots: the map is ordered for that.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registers {
    cells: BTreeMap<u64, Cell>,
    objects: Objects,
    /// The digest of all writes so far, in order.
    digest: u64,
    /// Local to the node, and not replicated.
    #[serde(skip)]
    mutant: Option<Mutant>,
    /// Whether writes of different keys may be reordered. This is not replicated either.
    #[serde(skip)]
    overtaken: bool,
}

/// A register that was written at least once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Cell {
    value: i64,
    version: Version,
}

impl Registers {
    /// An empty state.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// The same with an optional mutant.
    #[must_use]
    pub fn with(mutant: Option<Mutant>) -> Self {
        Self {
            mutant,
            ..Self::default()
        }
    }

    /// The same for a protocol that may reorder writes of different keys. The [digest](Self::digest) then depends only
    /// on the order of each key's writes.
    #[must_use]
    pub fn overtaken(self, overtaken: bool) -> Self {
        Self { overtaken, ..self }
    }

    /// The key, value and version of each register.
    #[must_use]
    pub fn registers(&self) -> Vec<(u64, i64, Version)> {
        self.cells
            .iter()
            .map(|(key, cell)| (*key, cell.value, cell.version))
            .collect()
    }

    /// The token that holds the lock, if any, and its lease in milliseconds.
    #[must_use]
    pub fn holder(&self, lock: &Object) -> Option<(i64, u64)> {
        match self.objects.get(lock) {
            Some(Content::Held(token, lease_ms)) => Some((*token, *lease_ms)),
            _ => None,
        }
    }

    /// A digest of all writes so far. Two replicas have the same digest if they applied the same writes at the same
    /// versions, in the same order. Overwritten values count too, so replicas that have diverged never match again. If
    /// writes may be [overtaken](Self::overtaken), the order of writes to different keys is ignored.
    #[must_use]
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Applies a decoded command: what [`StateMachine::apply`] does to an encoded one.
    pub fn execute(&mut self, version: Version, command: Command) -> Response {
        match command {
            Command::Write { key, value } => {
                self.store(key, Cell { value, version });
                Response::Written { version }
            }
            Command::Cas { key, from, to } => match self.cells.get(&key) {
                None => Response::Missing,
                Some(cell) if cell.value == from => {
                    self.store(key, Cell { value: to, version });
                    Response::Swapped { version }
                }
                Some(cell) => Response::Mismatch {
                    found: cell.value,
                    version: cell.version,
                },
            },
            Command::Steps(steps) => {
                let before = self.overtaken.then(|| self.objects.summary(&steps));
                match self.carry_out(version, &steps) {
                    Ok(results) => {
                        let bytes = Command::Steps(steps).encode();
                        let words = bytes.iter().map(|byte| u64::from(*byte));
                        self.note([version.0].into_iter().chain(words), before.unwrap_or_default());
                        Response::Steps(results)
                    }
                    Err(refused) => Response::Refused(refused),
                }
            }
        }
    }

    fn carry_out(&mut self, version: Version, steps: &[Step]) -> Result<Vec<Content>, Refused> {
        match self.mutant {
            None => self.objects.execute(version, steps),
            Some(mutant) => mutant.execute(&mut self.objects, version, steps),
        }
    }

    fn store(&mut self, key: u64, cell: Cell) {
        let replaced = self.cells.insert(key, cell).map(|cell| cell.version.0);
        let words = [key, cell.value.cast_unsigned(), cell.version.0];
        self.note(words, replaced.into_iter().collect());
    }

    /// Adds a write to the digest. Each step is a bijection, so different digests remain different under equal writes.
    ///
    /// If writes may be overtaken, the digest is a commutative sum. `before`, the state that the write found, then
    /// captures the order of one key's writes.
    fn note(&mut self, words: impl IntoIterator<Item = u64>, before: Vec<u64>) {
        if self.overtaken {
            self.digest = self.digest.wrapping_add(mix(mix(0, words), before));
        } else {
            self.digest = mix(self.digest, words);
        }
    }

    /// Executes a decoded query, as [`StateMachine::query`] does for an encoded one.
    #[must_use]
    pub fn answer(&self, query: Query) -> Response {
        let key = match query {
            Query::Read { key } => key,
            Query::Steps(steps) => {
                let results = match self.mutant {
                    None => self.objects.answer(&steps),
                    Some(mutant) => mutant.answer(&self.objects, &steps),
                };
                return results.map_or_else(Response::Refused, Response::Steps);
            }
        };
        match self.cells.get(&key) {
            None => Response::Value {
                value: None,
                version: Version(0),
            },
            Some(cell) => Response::Value {
                value: Some(cell.value),
                version: cell.version,
            },
        }
    }
}

fn mix(digest: u64, words: impl IntoIterator<Item = u64>) -> u64 {
    words.into_iter().fold(digest, |digest, word| {
        let mixed = (digest ^ word).wrapping_mul(0x9E37_79B9_7F4A_7C15);
        mixed ^ (mixed >> 32)
    })
}

impl StateMachine for Registers {
    fn apply(&mut self, version: Version, command: &[u8]) -> Vec<u8> {
        match Command::decode(command) {
            Ok(command) => self.execute(version, command),
            Err(_) => Response::Malformed,
        }
        .encode()
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        match Query::decode(query) {
            Ok(query) => self.answer(query),
            Err(_) => Response::Malformed,
        }
        .encode()
    }

    fn snapshot(&self) -> Vec<u8> {
        postcard::to_vec(self).expect("a map of integers always encodes into a vector")
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        let restored: Self = decode("snapshot of registers", snapshot).map_err(|error| error.to_string())?;
        *self = Self {
            mutant: self.mutant,
            overtaken: self.overtaken,
            ..restored
        };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::objects::Kind;

    const READ_7: Query = Query::Read { key: 7 };

    fn written(values: &[(u64, i64)]) -> Registers {
        let mut registers = Registers::new();
        for (at, &(key, value)) in values.iter().enumerate() {
            registers.execute(Version(at as u64 + 1), Command::Write { key, value });
        }
        registers
    }

    #[test]
    fn a_register_never_written_is_nil_at_version_zero() {
        let expected = Response::Value {
            value: None,
            version: Version(0),
        };
        assert_eq!(Registers::new().answer(READ_7), expected);
    }

    #[test]
    fn a_read_returns_the_last_write_with_its_version() {
        let expected = Response::Value {
            value: Some(5),
            version: Version(2),
        };
        assert_eq!(written(&[(7, 4), (7, 5), (8, 6)]).answer(READ_7), expected);
    }

    #[test]
    fn a_cas_that_matches_swaps_and_moves_the_version() {
        let mut registers = written(&[(7, 4)]);
        let answer = registers.execute(
            Version(9),
            Command::Cas {
                key: 7,
                from: 4,
                to: 5,
            },
        );
        assert_eq!(answer, Response::Swapped { version: Version(9) });
        assert_eq!(
            registers.answer(READ_7),
            Response::Value {
                value: Some(5),
                version: Version(9)
            }
        );
    }

    #[test]
    fn a_failed_cas_returns_the_value_and_changes_nothing() {
        let mut registers = written(&[(7, 4)]);
        let before = registers.clone();
        let answer = registers.execute(
            Version(9),
            Command::Cas {
                key: 7,
                from: 3,
                to: 5,
            },
        );
        assert_eq!(
            answer,
            Response::Mismatch {
                found: 4,
                version: Version(1)
            }
        );
        assert_eq!(registers, before);
    }

    #[test]
    fn a_cas_on_a_register_never_written_creates_nothing() {
        let mut registers = Registers::new();
        let answer = registers.execute(
            Version(1),
            Command::Cas {
                key: 7,
                from: 0,
                to: 5,
            },
        );
        assert_eq!(answer, Response::Missing);
        assert_eq!(registers, Registers::new());
    }

    #[test]
    fn a_malformed_command_gets_an_error_and_changes_nothing() {
        let mut registers = written(&[(7, 4)]);
        let before = registers.clone();
        assert_eq!(
            Response::decode(&registers.apply(Version(2), &[0xff; 3])),
            Ok(Response::Malformed)
        );
        assert_eq!(Response::decode(&registers.query(&[])), Ok(Response::Malformed));
        assert!(registers.restore(&[0xff; 3]).is_err());
        assert_eq!(registers, before);
    }

    fn commands() -> impl Strategy<Value = Vec<Command>> {
        let write = (0..4u64, 0..5i64).prop_map(|(key, value)| Command::Write { key, value });
        let cas = (0..4u64, 0..5i64, 0..5i64).prop_map(|(key, from, to)| Command::Cas { key, from, to });
        prop::collection::vec(prop_oneof![write, cas], 0..60)
    }

    proptest! {
        #[test]
        fn a_restored_replica_behaves_like_the_original(before in commands(), after in commands()) {
            let mut original = Registers::new();
            for (at, command) in before.iter().enumerate() {
                original.apply(Version(at as u64 + 1), &command.encode());
            }
            let mut restored = written(&[(99, 99)]);
            restored.restore(&original.snapshot()).unwrap();
            for (at, command) in after.iter().enumerate() {
                let version = Version((before.len() + at) as u64 + 1);
                let results = [&mut original, &mut restored].map(|r| r.apply(version, &command.encode()));
                prop_assert_eq!(&results[0], &results[1]);
            }
            prop_assert_eq!(original.snapshot(), restored.snapshot());
            prop_assert_eq!(original.digest(), restored.digest());
        }

        /// If writes may be overtaken, only the order of each key's writes affects the digest.
        #[test]
        fn the_per_key_order_reveals_reordered_writes(writes in prop::collection::vec((0..4u64, 0..5i64), 2..40), at: prop::sample::Index) {
            let command = |(key, value): (u64, i64)| match key {
                0 | 1 => Command::Write { key, value },
                _ => Command::Steps(vec![Step::Append(Object { kind: Kind::Log, key: key.to_string() }, value)]),
            };
            let original: Vec<(Version, (u64, i64))> = (1..).map(Version).zip(writes).collect();
            let mut other = original.clone();
            let at = at.index(original.len() - 1);
            other.swap(at, at + 1);
            let is_one_key = other[at].1.0 == other[at + 1].1.0;
            let digests = [original, other].map(|writes| {
                let mut registers = Registers::new().overtaken(true);
                for (version, write) in writes {
                    registers.execute(version, command(write));
                }
                registers.digest()
            });
            prop_assert_eq!(digests[0] != digests[1], is_one_key);
        }

        /// One missing or reordered write changes the digest permanently.
        #[test]
        fn diverged_replicas_never_have_equal_digests_again(writes in prop::collection::vec((0..4u64, 0..5i64), 2..40), at: prop::sample::Index, swaps: bool) {
            let original: Vec<(Version, (u64, i64))> = (1..).map(Version).zip(writes).collect();
            let mut other = original.clone();
            let at = at.index(original.len() - 1);
            if swaps {
                other.swap(at, at + 1);
            } else {
                other.remove(at);
            }
            let digests = [original, other].map(|writes| {
                let mut registers = Registers::new();
                for (version, (key, value)) in writes {
                    registers.execute(version, Command::Write { key, value });
                }
                registers.digest()
            });
            prop_assert_ne!(digests[0], digests[1]);
        }
    }
}
