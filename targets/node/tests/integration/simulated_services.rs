//! Runs the state machines of `kv` and `znodes` on their protocols in the simulator. Clients increment one number with
//! a read and a compare-and-set. Under any faults, no addition may be lost or counted twice.

use splitbrain_consensus::sim::{ClientOutcome, ClientRequest, Clients, SimConfig, Simulated, simulate};
use splitbrain_consensus::{Refusal, StateMachine, Version};
use splitbrain_kv::{Command, Compare, Condition, Field, Kv, Op, Output, Put, Query, Range, Response, Txn};
use splitbrain_raft::Raft;
use splitbrain_zab::Zab;
use splitbrain_znodes::{self as tree, Znodes};

/// A service that keeps a number with a version.
trait Number {
    type Version: Copy;
    fn read() -> Vec<u8>;
    /// The number and its version.
    fn found(response: &[u8]) -> (u64, Self::Version);
    fn replace(version: Self::Version, number: u64) -> Vec<u8>;
    /// Whether the compare-and-set succeeded.
    fn is_replaced(response: &[u8]) -> bool;
}

fn number(data: &[u8]) -> u64 {
    str::from_utf8(data).unwrap().parse().unwrap()
}

impl Number for Kv {
    type Version = u64;

    fn read() -> Vec<u8> {
        let key = b"n".to_vec();
        Query::Do(Op::Range(Range {
            key,
            ..Range::default()
        }))
        .encode()
    }

    fn found(response: &[u8]) -> (u64, u64) {
        match Response::decode(response).unwrap().output {
            Ok(Output::Range(found)) => match found.kvs.first() {
                Some((_, held)) => (number(&held.value), held.mod_revision),
                None => (0, 0),
            },
            other => panic!("{other:?}"),
        }
    }

    fn replace(version: u64, number: u64) -> Vec<u8> {
        let key = b"n".to_vec();
        let compare = Compare {
            key: key.clone(),
            end: Vec::new(),
            field: Field::Mod(version),
            condition: Condition::Equal,
        };
        let put = Put {
            key,
            value: number.to_string().into(),
            ..Put::default()
        };
        Command::Do(Op::Txn(Txn {
            compare: vec![compare],
            success: vec![Op::Put(put)],
            failure: Vec::new(),
        }))
        .encode()
    }

    fn is_replaced(response: &[u8]) -> bool {
        let output = Response::decode(response).unwrap().output;
        matches!(output, Ok(Output::Txn { succeeded: true, .. }))
    }
}

/// The session that all clients share, and the node that is there from the beginning. Every real zxid is greater.
const SESSION: u64 = 1;

fn with_node() -> Znodes {
    let mut state = Znodes::default();
    state.execute(Version(SESSION), &tree::Command::Begin { timeout_ms: 1 });
    let create = tree::Create {
        path: "/n".to_owned(),
        data: b"0".to_vec(),
        ..tree::Create::default()
    };
    state.execute(Version(2), &steps(vec![tree::Step::Create(create)]));
    state
}

fn steps(steps: Vec<tree::Step>) -> tree::Command {
    tree::Command::Do {
        session: SESSION,
        at_ms: 0,
        steps,
    }
}

impl Number for Znodes {
    type Version = i32;

    fn read() -> Vec<u8> {
        tree::Query::Data("/n".to_owned()).encode()
    }

    fn found(response: &[u8]) -> (u64, i32) {
        match tree::Response::decode(response).unwrap().output {
            Ok(tree::Output::Data(data, stat)) => (number(&data), stat.version),
            other => panic!("{other:?}"),
        }
    }

    fn replace(version: i32, number: u64) -> Vec<u8> {
        let set = tree::Step::Set {
            path: "/n".to_owned(),
            data: number.to_string().into(),
            version,
        };
        steps(vec![set]).encode()
    }

    fn is_replaced(response: &[u8]) -> bool {
        match tree::Response::decode(response).unwrap().output {
            Ok(tree::Output::All(all)) => all[0].is_ok(),
            other => panic!("{other:?}"),
        }
    }
}

/// The response that a client is waiting for.
#[derive(Clone, Copy)]
enum Awaited {
    /// The result of a read, which began after this many acknowledged additions.
    Read(u64),
    /// The result of its compare-and-set.
    Add,
}

/// The number that a client has read, with its version.
type Seen<V> = Option<(u64, V)>;

struct Adders<S: Number, M> {
    mode: M,
    /// For each client what it waits for, and what it has read.
    threads: Vec<(Awaited, Seen<S::Version>)>,
    acknowledged: u64,
    /// Indeterminate additions.
    unknown: u64,
    reads: u64,
    wrong: Option<String>,
}

impl<S: Number, M: Copy> Clients<M> for Adders<S, M> {
    fn threads(&self) -> usize {
        self.threads.len()
    }

    fn invoke(&mut self, thread: usize, _now_us: u64) -> Option<ClientRequest<M>> {
        let (awaited, read) = &mut self.threads[thread];
        Some(match read.take() {
            Some((number, version)) => {
                *awaited = Awaited::Add;
                ClientRequest::Write(S::replace(version, number + 1))
            }
            None => {
                *awaited = Awaited::Read(self.acknowledged);
                let query = S::read();
                ClientRequest::Read {
                    mode: self.mode,
                    query,
                }
            }
        })
    }

    fn complete(&mut self, thread: usize, _now_us: u64, outcome: ClientOutcome) {
        let under_way = self.threads.len() as u64;
        let (awaited, read) = &mut self.threads[thread];
        match (*awaited, outcome) {
            (Awaited::Add, ClientOutcome::Result { result, .. }) => {
                self.acknowledged += u64::from(S::is_replaced(&result));
            }
            (Awaited::Add, ClientOutcome::Refused(refusal)) => {
                self.unknown += u64::from(refusal == Refusal::Unknown);
            }
            (Awaited::Read(before), ClientOutcome::Result { result, .. }) => {
                let found = S::found(&result);
                let most = self.acknowledged + self.unknown + under_way;
                if found.0 < before || found.0 > most {
                    let text = format!("{} was read, and {before} to {most} is right", found.0);
                    self.wrong.get_or_insert(text);
                }
                *read = Some(found);
                self.reads += 1;
            }
            (Awaited::Read(_), ClientOutcome::Refused(_)) => {}
        }
    }
}

/// Runs several seeds, and returns the first failure.
fn run_seeds<P: Simulated, S: Number + StateMachine + Clone>(
    mode: P::ReadMode,
    options: &P::Options,
    blank: &S,
) -> Option<String> {
    let mut completed = (0, 0);
    for seed in 0..20 {
        let mut clients = Adders::<S, P::ReadMode> {
            mode,
            threads: (0..5).map(|_| (Awaited::Add, None)).collect(),
            acknowledged: 0,
            unknown: 0,
            reads: 0,
            wrong: None,
        };
        let outcome = simulate::<P, _, _>(seed, &SimConfig::default(), options.clone(), blank, &mut clients);
        assert_eq!(outcome.failure, None, "seed {seed}");
        if let Some(wrong) = clients.wrong {
            return Some(format!("seed {seed}: {wrong}"));
        }
        completed = (completed.0 + clients.reads, completed.1 + clients.acknowledged);
    }
    // With some seeds, almost no request is served until all faults are healed.
    let (reads, additions) = completed;
    assert!(reads > 400 && additions > 200, "tested little: {completed:?}");
    None
}

#[test]
fn kv_on_raft_loses_no_addition() {
    let options = splitbrain_raft::Options {
        snapshot_threshold_entries: 50,
        snapshot_trailing_entries: 5,
        ..splitbrain_raft::Options::default()
    };
    let mode = splitbrain_raft::ReadMode::FollowerReadIndex;
    assert_eq!(run_seeds::<Raft, _>(mode, &options, &Kv::default()), None);
    let mutant = Kv::with(Some(splitbrain_kv::Mutant::CompareOlder));
    assert!(
        run_seeds::<Raft, _>(mode, &options, &mutant).is_some(),
        "the planted bug escaped"
    );
}

#[test]
fn znodes_on_zab_loses_no_addition() {
    let options = splitbrain_zab::Options::default();
    let mode = splitbrain_zab::ReadMode::Quorum;
    assert_eq!(run_seeds::<Zab, _>(mode, &options, &with_node()), None);
}
