//! The state machines of simulated nodes: the objects of the bundled protocols, or registers stored in `kv` or
//! `znodes`.
//!
//! The clients of these two services need sockets, so the simulator applies the commands that they would send for each
//! register operation. Leases, session expiry and watches are not simulated.

use splitbrain_consensus::{StateMachine, Version};
use splitbrain_kv::{self as kv, Kv};
use splitbrain_service::{Command, Query, Registers, Response};
use splitbrain_znodes::{self as znodes, Znodes};

/// The state machine of a simulated node.
pub(super) trait Replicated: StateMachine + Clone {
    /// Whether it serves workloads other than registers.
    const HAS_OBJECTS: bool;

    /// The initial state of a node, and the mutant if it belongs to the protocol.
    fn initial_state(mutant: Option<&str>, applies_in_order: bool) -> (Self, Option<&str>);

    /// The protocol's name for a read mode of the system.
    fn read_mode(name: &str) -> &str {
        name
    }
}

impl Replicated for Registers {
    const HAS_OBJECTS: bool = true;

    fn initial_state(mutant: Option<&str>, applies_in_order: bool) -> (Self, Option<&str>) {
        let of_objects = mutant.and_then(|name| name.parse().ok());
        let initial_state = Self::with(of_objects).overtaken(!applies_in_order);
        (initial_state, mutant.filter(|_| of_objects.is_none()))
    }
}

/// A service that can store registers.
pub(super) trait Backend: StateMachine + Clone {
    /// An empty service with the named mutant.
    fn empty(mutant: Option<&str>) -> Self;
    /// See [`Replicated::read_mode`].
    fn read_mode(name: &str) -> &str;
    /// The value of a register, and the version of its write.
    fn get(&self, key: u64) -> Option<(i64, Version)>;
    /// Stores a value with the command at `at`, if the register holds `from` or `from` is `None`. Returns the version
    /// of the write.
    fn put(&mut self, at: Version, key: u64, from: Option<i64>, value: i64) -> Option<Version>;
}

/// Registers in a service.
#[derive(Clone)]
pub(super) struct RegistersIn<K>(K);

impl<K: Backend> Replicated for RegistersIn<K> {
    const HAS_OBJECTS: bool = false;

    fn initial_state(mutant: Option<&str>, _applies_in_order: bool) -> (Self, Option<&str>) {
        (Self(K::empty(mutant)), None)
    }

    fn read_mode(name: &str) -> &str {
        K::read_mode(name)
    }
}

impl<K: Backend> StateMachine for RegistersIn<K> {
    fn apply(&mut self, at: Version, command: &[u8]) -> Vec<u8> {
        let answer = match Command::decode(command) {
            Ok(Command::Write { key, value }) => {
                let version = self.0.put(at, key, None, value);
                version.map_or(Response::Malformed, |version| Response::Written { version })
            }
            Ok(Command::Cas { key, from, to }) => {
                match (self.0.put(at, key, Some(from), to), self.0.get(key)) {
                    (Some(version), _) => Response::Swapped { version },
                    (None, Some((found, version))) => Response::Mismatch { found, version },
                    (None, None) => Response::Missing,
                }
            }
            Ok(Command::Steps(_)) | Err(_) => Response::Malformed,
        };
        answer.encode()
    }

    fn query(&self, query: &[u8]) -> Vec<u8> {
        let Ok(Query::Read { key }) = Query::decode(query) else {
            return Response::Malformed.encode();
        };
        let (value, version) = self.0.get(key).unzip();
        let version = version.unwrap_or_default();
        Response::Value { value, version }.encode()
    }

    fn snapshot(&self) -> Vec<u8> {
        self.0.snapshot()
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), String> {
        self.0.restore(snapshot)
    }
}

fn name(key: u64) -> String {
    format!("/r{key}")
}

fn text(value: i64) -> Vec<u8> {
    value.to_string().into_bytes()
}

fn number(text: &[u8]) -> i64 {
    let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    number.expect("nothing but integers is stored")
}

impl Backend for Kv {
    fn empty(mutant: Option<&str>) -> Self {
        Self::with(mutant.map(|name| name.parse().expect("the mutant was looked up")))
    }

    fn read_mode(name: &str) -> &str {
        match name {
            "linearizable" => "follower-read-index",
            _ => "follower-local",
        }
    }

    fn get(&self, key: u64) -> Option<(i64, Version)> {
        let range = kv::Op::Range(kv::Range {
            key: name(key).into(),
            ..kv::Range::default()
        });
        let Ok(kv::Output::Range(found)) = self.query_decoded(&kv::Query::Do(range)).output else {
            unreachable!("the present revision can always be read")
        };
        let (_, held) = found.kvs.first()?;
        Some((number(&held.value), Version(held.mod_revision)))
    }

    fn put(&mut self, at: Version, key: u64, from: Option<i64>, value: i64) -> Option<Version> {
        let holds = |from| kv::Compare {
            key: name(key).into(),
            end: Vec::new(),
            field: kv::Field::Value(text(from)),
            condition: kv::Condition::Equal,
        };
        let txn = kv::Txn {
            compare: from.map(holds).into_iter().collect(),
            success: vec![kv::Op::Put(kv::Put {
                key: name(key).into(),
                value: text(value),
                ..kv::Put::default()
            })],
            failure: Vec::new(),
        };
        let kv::Response { revision, output } = self.execute(at, &kv::Command::Do(kv::Op::Txn(txn)));
        matches!(output, Ok(kv::Output::Txn { succeeded: true, .. })).then_some(Version(revision))
    }
}

/// The session that all clients share. It exists from the start, and no command has its version.
const SESSION: Version = Version(0);

fn znode(tree: &Znodes, key: u64) -> Option<(i64, znodes::Stat)> {
    match tree.query_decoded(&znodes::Query::Data(name(key))).output {
        Ok(znodes::Output::Data(data, stat)) => Some((number(&data), stat)),
        _ => None,
    }
}

impl Backend for Znodes {
    fn empty(mutant: Option<&str>) -> Self {
        let mut tree = Self::with(mutant.map(|name| name.parse().expect("the mutant was looked up")));
        tree.execute(SESSION, &znodes::Command::Begin { timeout_ms: u32::MAX });
        tree
    }

    fn read_mode(name: &str) -> &str {
        name
    }

    fn get(&self, key: u64) -> Option<(i64, Version)> {
        znode(self, key).map(|(value, stat)| (value, stat.mzxid))
    }

    fn put(&mut self, at: Version, key: u64, from: Option<i64>, value: i64) -> Option<Version> {
        let (path, data) = (name(key), text(value));
        let step = match znode(self, key) {
            held if from.is_some() && from != held.map(|(value, _)| value) => return None,
            Some((_, znodes::Stat { version, .. })) => znodes::Step::Set { path, data, version },
            None => znodes::Step::Create(znodes::Create {
                path,
                data,
                ..znodes::Create::default()
            }),
        };
        let command = znodes::Command::Do {
            session: SESSION.0,
            at_ms: 0,
            steps: vec![step],
        };
        let Ok(znodes::Output::All(output)) = self.execute(at, &command).output else {
            return None;
        };
        match output.first()? {
            Ok(znodes::Output::Stat(stat) | znodes::Output::Created(_, stat)) => Some(stat.mzxid),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// The responses without their versions, which differ between services.
    fn responses<S: Replicated>(commands: &[Command]) -> Vec<(Option<i64>, bool)> {
        let (mut machine, _) = S::initial_state(None, true);
        let mut responses = Vec::new();
        for (at, command) in (1..).zip(commands) {
            let applied = machine.apply(Version(at), &command.encode());
            let snapshot = machine.snapshot();
            machine = S::initial_state(None, true).0;
            machine.restore(&snapshot).unwrap();
            let read = machine.query(&Query::Read { key: at % 3 }.encode());
            responses.extend(
                [applied, read].map(|answer| match Response::decode(&answer).unwrap() {
                    Response::Written { .. } | Response::Swapped { .. } => (None, true),
                    Response::Value { value, .. } => (value, true),
                    Response::Mismatch { found, .. } => (Some(found), false),
                    Response::Missing => (None, false),
                    other => panic!("{other:?}"),
                }),
            );
        }
        responses
    }

    fn command() -> impl Strategy<Value = Command> {
        let parts = (0..3_u64, proptest::option::of(0..3_i64), 0..3_i64);
        parts.prop_map(|(key, from, to)| match from {
            Some(from) => Command::Cas { key, from, to },
            None => Command::Write { key, value: to },
        })
    }

    proptest! {
        #[test]
        fn registers_in_a_service_behave_like_plain_registers(commands in prop::collection::vec(command(), 0..30)) {
            let plain = responses::<Registers>(&commands);
            prop_assert_eq!(&responses::<RegistersIn<Kv>>(&commands), &plain);
            prop_assert_eq!(&responses::<RegistersIn<Znodes>>(&commands), &plain);
        }
    }
}
