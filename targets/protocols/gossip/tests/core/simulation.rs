//! Gossip in the simulator, with its own oracle. The harness runs the same seeds with a checked history.
//!
//! Clients add to a set and a counter, write and read registers, and request IDs. After all faults heal, they wait and
//! then run final reads at every node.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use splitbrain_consensus::sim::{ClientOutcome, ClientRequest, Clients, Next, SimConfig, simulate};
use splitbrain_gossip::{Gossip, MUTANTS, Mutant, Options, ReadMode};
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::{Command, Query, Registers, Response};
use splitbrain_stage::simulation::{assert_detected, cases};

const NODES: u16 = 5;
const THREADS: usize = 2 * NODES as usize;
const KEYS: u64 = 4;
/// When all faults heal.
const HEAL_US: u64 = 6_000_000;
/// When the last writes have been sent.
const QUIET_US: u64 = HEAL_US + 500_000;
/// When all nodes must have converged.
const END_US: u64 = QUIET_US + 4_000_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Op {
    Add(i64),
    Count,
    Write(u64),
    Read(u64),
    Id,
    Set,
    Counter,
}

/// The final reads of every client: the set, the counter, and each register.
const LAST: [Op; 2 + KEYS as usize] = [
    Op::Set,
    Op::Counter,
    Op::Read(0),
    Op::Read(1),
    Op::Read(2),
    Op::Read(3),
];

#[derive(Default)]
struct Workload {
    now_us: u64,
    ops: i64,
    pending: [Option<Op>; THREADS],
    /// How many reads of [`LAST`] each thread has completed.
    read: [usize; THREADS],
    /// The latest version of each register that each node has returned. `floors` has its value at each thread's
    /// invocation.
    observed: BTreeMap<(usize, u64), u64>,
    floors: [u64; THREADS],
    added: BTreeSet<i64>,
    counted: i64,
    /// Increments with an unknown outcome.
    indeterminate: i64,
    ids: BTreeSet<i64>,
    /// The first result of each final read.
    last: BTreeMap<usize, Response>,
    violations: Vec<String>,
}

fn only(kind: Kind) -> Object {
    let key = String::new();
    Object { kind, key }
}

impl Workload {
    fn expect(&mut self, holds: bool, what: &str, found: &dyn Debug) {
        if !holds {
            self.violations.push(format!("{what}: {found:?}"));
        }
    }

    /// Checks that a version returned by a read or write is no older than what the node had returned before the
    /// invocation.
    fn see(&mut self, thread: usize, key: u64, version: u64) {
        self.expect(
            version >= self.floors[thread],
            "non-monotonic read",
            &(thread, key, version),
        );
        let observed = self.observed.entry((node(thread), key)).or_default();
        *observed = version.max(*observed);
    }

    fn end(&mut self, thread: usize, op: Op, answer: &Response) {
        match (op, answer) {
            (Op::Add(element), Response::Steps(_)) => {
                self.added.insert(element);
            }
            (Op::Count, Response::Steps(_)) => {
                (self.counted, self.indeterminate) = (self.counted + 1, self.indeterminate - 1);
            }
            (Op::Write(key), Response::Written { version }) => {
                self.expect(
                    version.0 > self.floors[thread],
                    "a write has an older version than an earlier read",
                    answer,
                );
                self.see(thread, key, version.0);
            }
            (Op::Read(key), Response::Value { version, .. }) => self.see(thread, key, version.0),
            (Op::Id, Response::Steps(contents)) => match contents[..] {
                [Content::Number(id)] => {
                    let is_new = self.ids.insert(id);
                    self.expect(is_new, "duplicate id", &id);
                }
                _ => self.expect(false, "no id", answer),
            },
            (Op::Set | Op::Counter, Response::Steps(_)) => {}
            _ => self.expect(false, "an answer to something else", answer),
        }
        if self.now_us >= END_US && LAST.get(self.read[thread]) == Some(&op) {
            self.end_last(thread, answer);
        }
    }

    /// Checks a final read: all nodes agree, and no acknowledged update is lost.
    fn end_last(&mut self, thread: usize, answer: &Response) {
        let place = self.read[thread];
        self.read[thread] += 1;
        let first = self.last.entry(place).or_insert_with(|| answer.clone()).clone();
        self.expect(first == *answer, "nodes differ in the end", &(&first, answer));
        match answer {
            Response::Steps(contents) => match &contents[..] {
                [Content::List(set)] => {
                    let set: BTreeSet<i64> = set.iter().copied().collect();
                    let lost: Vec<i64> = self.added.difference(&set).copied().collect();
                    self.expect(lost.is_empty(), "elements are lost", &lost);
                }
                [Content::Number(sum)] => {
                    let possible = self.counted..=self.counted + self.indeterminate;
                    self.expect(possible.contains(sum), "the sum is wrong", &(sum, &possible));
                }
                _ => self.expect(false, "neither a set nor a counter", answer),
            },
            _ => self.expect(matches!(answer, Response::Value { .. }), "no register", answer),
        }
    }
}

/// Clients stay with their nodes.
fn node(thread: usize) -> usize {
    thread % usize::from(NODES)
}

impl Clients<ReadMode> for Workload {
    fn threads(&self) -> usize {
        THREADS
    }

    fn next(&self, thread: usize) -> Next {
        match self.now_us {
            _ if self.read[thread] == LAST.len() => Next::Never,
            QUIET_US..END_US => Next::At(END_US),
            _ => Next::AfterThinkTime,
        }
    }

    fn is_served(&self, thread: usize, _answers_after_healing: u32) -> bool {
        self.read[thread] == LAST.len()
    }

    fn invoke(&mut self, thread: usize, now_us: u64) -> Option<ClientRequest<ReadMode>> {
        self.now_us = now_us;
        self.ops += 1;
        let key = self.ops.unsigned_abs() / 5 % KEYS;
        let op = match now_us {
            ..QUIET_US => match self.ops % 5 {
                0 => Op::Add(self.ops),
                1 => Op::Count,
                2 => Op::Write(key),
                3 => Op::Read(key),
                _ => Op::Id,
            },
            QUIET_US..END_US => return None,
            _ => *LAST.get(self.read[thread])?,
        };
        self.pending[thread] = Some(op);
        let steps = |step: Step| Some(ClientRequest::Write(Command::Steps(vec![step]).encode()));
        let query = |query: Query| {
            Some(ClientRequest::Read {
                mode: ReadMode::Local,
                query: query.encode(),
            })
        };
        if let Op::Write(key) | Op::Read(key) = op {
            self.floors[thread] = self.observed.get(&(node(thread), key)).copied().unwrap_or(0);
        }
        match op {
            Op::Add(element) => steps(Step::Append(only(Kind::Set), element)),
            Op::Count => {
                self.indeterminate += 1;
                steps(Step::Add(only(Kind::Counter), 1))
            }
            Op::Write(key) => {
                let value = self.ops;
                Some(ClientRequest::Write(Command::Write { key, value }.encode()))
            }
            Op::Id => steps(Step::Add(only(Kind::Ids), 1)),
            Op::Read(key) => query(Query::Read { key }),
            Op::Set => query(Query::Steps(vec![Step::Read(only(Kind::Set))])),
            Op::Counter => query(Query::Steps(vec![Step::Read(only(Kind::Counter))])),
        }
    }

    fn complete(&mut self, thread: usize, now_us: u64, outcome: ClientOutcome) {
        self.now_us = now_us;
        let op = self.pending[thread].take().expect("a pending operation");
        if let ClientOutcome::Result { result, .. } = outcome {
            let answer = Response::decode(&result).expect("the service's own answer");
            self.end(thread, op, &answer);
        }
    }
}

/// Returns the violations for a seed, and the number of responses.
fn run(seed: u64, mutant: Option<Mutant>) -> (Vec<String>, u64) {
    let config = SimConfig {
        nodes: NODES,
        safety_us: HEAL_US,
        ..SimConfig::default()
    };
    let pick = |choices: [usize; 3]| choices[seed as usize % 3];
    let options = Options {
        mutant,
        rumour_fanout: pick([2, 1, 0]),
        message_max_updates: pick([1_000, 5, 50]),
        rewrite_after_records: pick([10, 100, 20]),
        ..Options::default()
    };
    let mut workload = Workload::default();
    let outcome = simulate::<Gossip, _, _>(seed, &config, options, &Registers::new(), &mut workload);
    let failure = outcome.failure.map(|failure| format!("{failure:?}"));
    workload.violations.extend(failure);
    (workload.violations, outcome.stats.responses)
}

#[test]
fn replicas_converge_without_losing_updates() {
    let mut answers = 0;
    for seed in 0..cases(12) {
        let (violations, answered) = run(seed, None);
        assert_eq!(violations, [""; 0], "seed {seed}");
        answers += answered;
    }
    assert!(answers > 330 * cases(12), "only {answers} responses");
}

#[test]
fn every_mutant_is_detected() {
    let pinned = [
        (Mutant::AckBeforeDisk, 34),
        (Mutant::CountsAdded, 0),
        (Mutant::DigestClaimsGaps, 0),
        (Mutant::ClockNotRestored, 1),
        (Mutant::ClockNotAdvanced, 0),
        (Mutant::LastArrivalWins, 1),
        (Mutant::RewriteLosesElement, 2),
        (Mutant::IdsRestart, 1),
    ];
    assert_eq!(pinned.len(), MUTANTS.len(), "pin a seed for the new mutant");
    assert_detected(&pinned, |mutant, seed| !run(seed, Some(mutant)).0.is_empty());
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let mutant = Some(Mutant::LastArrivalWins);
    for seed in 0..3 {
        assert_eq!(run(seed, mutant), run(seed, mutant));
    }
}
