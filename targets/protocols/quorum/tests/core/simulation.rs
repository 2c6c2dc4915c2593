//! Clusters in the simulator. These tests check histories by their versions alone. The harness runs the same seeds with
//! the checker, which does not trust versions.

use std::collections::BTreeMap;

use splitbrain_consensus::NodeId;
use splitbrain_consensus::sim::{ClientOutcome, ClientRequest, Clients, SimConfig, Simulated, simulate};
use splitbrain_quorum::{MUTANTS, Mutant, Options, Quorum, ReadMode, Waro};
use splitbrain_service::{Command, Query, Registers, Response};
use splitbrain_stage::simulation::{assert_detected, cases};

const THREADS: usize = 15;
const KEYS: u64 = 3;

/// A completed operation.
#[derive(Clone, Copy, Debug)]
struct Op {
    key: u64,
    /// `None` for a write.
    mode: Option<ReadMode>,
    value: Option<i64>,
    version: u64,
    served_by: NodeId,
    start: u64,
    end: u64,
}

/// Clients that read and write a few keys, each in one read mode.
struct Recorder {
    modes: Vec<ReadMode>,
    ops: Vec<u64>,
    open: Vec<(u64, Option<i64>, u64)>,
    completed: Vec<Op>,
    /// A logical clock, so that no two events are simultaneous.
    now: u64,
}

impl Recorder {
    fn new(modes: &[ReadMode]) -> Self {
        Self {
            modes: modes.to_vec(),
            ops: vec![0; THREADS],
            open: vec![(0, None, 0); THREADS],
            completed: Vec::new(),
            now: 0,
        }
    }

    fn mode(&self, thread: usize) -> ReadMode {
        self.modes[thread / 5 % self.modes.len()]
    }
}

impl Clients<ReadMode> for Recorder {
    fn threads(&self) -> usize {
        THREADS
    }

    fn invoke(&mut self, thread: usize, _now_us: u64) -> Option<ClientRequest<ReadMode>> {
        self.ops[thread] += 1;
        self.now += 1;
        let op = self.ops[thread];
        let key = op / 2 % KEYS;
        let value = (thread as u64 * 1_000_000 + op).cast_signed();
        let is_write = op.is_multiple_of(2);
        self.open[thread] = (key, is_write.then_some(value), self.now);
        Some(match is_write {
            true => ClientRequest::Write(Command::Write { key, value }.encode()),
            false => ClientRequest::Read {
                mode: self.mode(thread),
                query: Query::Read { key }.encode(),
            },
        })
    }

    fn complete(&mut self, thread: usize, _now_us: u64, outcome: ClientOutcome) {
        self.now += 1;
        let ClientOutcome::Result {
            result, served_by, ..
        } = outcome
        else {
            return;
        };
        let (key, written, start) = self.open[thread];
        let (value, version) = match Response::decode(&result).expect("an answer") {
            Response::Written { version } => (written, version),
            Response::Value { value, version } => (value, version),
            other => panic!("{other:?} answers nothing that was asked"),
        };
        self.completed.push(Op {
            key,
            mode: written.is_none().then(|| self.mode(thread)),
            value,
            version: version.0,
            served_by,
            start,
            end: self.now,
        });
    }
}

/// Finds an `after` operation with an older version than a `before` operation that returned before it began. For a
/// write, an equal version is a violation too.
fn find_stale(before: impl Fn(&Op) -> bool, after: impl Fn(&Op) -> bool, ops: &[Op]) -> Option<Op> {
    let mut returned: Vec<&Op> = ops.iter().filter(|op| before(op)).collect();
    let mut begun: Vec<&Op> = ops.iter().filter(|op| after(op)).collect();
    returned.sort_by_key(|op| op.end);
    begun.sort_by_key(|op| op.start);
    let mut returned = returned.into_iter().peekable();
    let mut newest = BTreeMap::new();
    for op in begun {
        while let Some(earlier) = returned.next_if(|earlier| earlier.end < op.start) {
            let known = newest.entry(earlier.key).or_insert(0);
            *known = earlier.version.max(*known);
        }
        let floor = newest.get(&op.key).copied().unwrap_or(0);
        if op.version < floor || op.mode.is_none() && op.version == floor {
            return Some(*op);
        }
    }
    None
}

/// The first consistency violation in the history, if any.
fn violation(ops: &[Op], waro: bool) -> Option<String> {
    let mut values = BTreeMap::new();
    for op in ops {
        if *values.entry((op.key, op.version)).or_insert(op.value) != op.value {
            return Some(format!("two values of one version: {op:?}"));
        }
    }
    let is_write = |op: &Op| op.mode.is_none();
    let is = |mode: ReadMode| move |op: &Op| op.mode == Some(mode);
    let atomic = |op: &Op| is_write(op) || is(ReadMode::Atomic)(op);
    let regular = |op: &Op| is_write(op) || is(ReadMode::Quorum)(op) || waro && is(ReadMode::One)(op);
    let checks = [
        ("atomic", find_stale(atomic, atomic, ops)),
        ("regular", find_stale(is_write, regular, ops)),
    ];
    let nodes = (1..=5).map(NodeId).map(|node| {
        let local = move |op: &Op| (is_write(op) || is(ReadMode::One)(op)) && op.served_by == node;
        ("monotonic-per-node", find_stale(local, local, ops))
    });
    let mut checks = checks.into_iter().chain(nodes);
    checks.find_map(|(claim, found)| Some(format!("not {claim}: {:?}", found?)))
}

/// Returns the run's violation, if any, and the number of completed operations.
fn run<P>(seed: u64, nodes: u16, options: Options, modes: &[ReadMode]) -> (Option<String>, usize)
where
    P: Simulated<ReadMode = ReadMode, Options = Options>,
{
    let config = SimConfig {
        nodes,
        safety_us: 4_000_000,
        think_us_max: 40_000,
        op_timeout_us: 300_000,
        ..SimConfig::default()
    };
    let (mut clients, is_waro) = (Recorder::new(modes), modes.len() == 1);
    let outcome = simulate::<P, _, _>(seed, &config, options, &Registers::new(), &mut clients);
    let failure = outcome.failure.map(|failure| format!("{failure:?}"));
    (
        failure.or_else(|| violation(&clients.completed, is_waro)),
        clients.completed.len(),
    )
}

const MODES: [ReadMode; 3] = [ReadMode::Atomic, ReadMode::Quorum, ReadMode::One];

/// Chooses majorities of all nodes, majorities of three replicas, or R = 1 and W = 3.
fn options(seed: u64, mutant: Option<Mutant>) -> Options {
    let reads_one = seed % 4 == 3;
    Options {
        n: (seed % 2 == 1).then_some(3),
        r: reads_one.then_some(1),
        w: reads_one.then_some(3),
        retransmit_timeout_us: 50_000,
        compaction_threshold_records: 20,
        mutant,
        ..Options::default()
    }
}

#[test]
fn clean_stores_keep_what_each_read_mode_claims() {
    let mut answers = 0;
    for seed in 0..cases(12) {
        let nodes = if seed % 3 == 0 { 3 } else { 5 };
        let (found, completed) = run::<Quorum>(seed, nodes, options(seed, None), &MODES);
        assert_eq!(found, None, "seed {seed}");
        answers += completed as u64;
        let waro = Options {
            retransmit_timeout_us: 50_000,
            ..Options::write_all_read_one()
        };
        let (found, completed) = run::<Waro>(seed, nodes, waro, &[ReadMode::One]);
        assert_eq!(found, None, "waro, seed {seed}");
        answers += completed as u64;
    }
    assert!(answers > 660 * cases(12), "only {answers} responses");
}

#[test]
fn every_mutant_is_detected() {
    let pinned = [
        (Mutant::AckBeforeQuorum, 0),
        (Mutant::VersionWithoutAsking, 0),
        (Mutant::AtomicWithoutWaiting, 2),
        (Mutant::FirstInsteadOfLatest, 0),
        (Mutant::OlderReplacesNewer, 0),
        (Mutant::VersionReused, 179),
        (Mutant::AckBeforeSync, 21),
    ];
    assert_eq!(pinned.len(), MUTANTS.len(), "pin a seed for the new mutant");
    assert_detected(&pinned, |mutant, seed| {
        run::<Quorum>(seed, 5, options(seed, Some(mutant)), &MODES)
            .0
            .is_some()
    });
}

/// Hinted handoff trades consistency for availability, but must not lose a write permanently or stop serving.
#[test]
fn hinted_hand_off_recovers() {
    for seed in 0..cases(8) {
        let sloppy = Options {
            hinted_hand_off: true,
            n: Some(3),
            ..options(seed, None)
        };
        let (found, _) = run::<Quorum>(seed, 5, sloppy, &MODES);
        let is_fine = found.as_ref().is_none_or(|found| found.starts_with("not "));
        assert!(is_fine, "seed {seed}: {found:?}");
    }
}
