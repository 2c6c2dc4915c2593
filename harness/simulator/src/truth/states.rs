//! The states that the simulated nodes really had. Nothing here uses the checker.

use std::collections::{HashMap, HashSet};
use std::iter::successors;

use splitbrain_checker::history::{Action, History, Key, Op, Outcome};
use splitbrain_consensus::Version;
use splitbrain_consensus::sim::{MachineStep, Outcome as SimOutcome};
use splitbrain_service::{Command, Response};

use super::RunLoad;

/// A write that a state machine applied. The writes of all nodes form a tree, and a state is a path from its root.
struct Applied {
    parent: State,
    /// The previous write of its key.
    replaced: State,
    key: u64,
    value: i64,
    version: u64,
    at_ns: u64,
}

/// A write that existed somewhere.
#[derive(Clone, Copy)]
struct Write {
    value: i64,
    version: u64,
    invoked_ns: u64,
    /// When it was first applied, or else invoked.
    at_ns: u64,
    acknowledged_ns: u64,
}

/// The index of the last write of a state. `None` is the initial state.
type State = Option<usize>;

/// The truth about one run. Every write has its own value.
pub(super) struct States {
    applied: Vec<Applied>,
    /// The states of each node, with the times at which they began.
    nodes: Vec<Vec<(u64, State)>>,
    /// The applications of each value, the earliest first.
    applications: HashMap<i64, Vec<usize>>,
    /// For each key, the writes that a node applied or a client saw.
    writes: HashMap<u64, HashMap<i64, Write>>,
    /// How many nodes have each write in the end.
    copies: HashMap<i64, usize>,
    /// The writes that the last leader has in the end.
    of_leader: HashSet<i64>,
    /// Whether the cores store registers themselves. There is then no log, and the highest version of a key wins.
    is_by_version: bool,
}

/// The value that an operation wrote, if it was acknowledged.
pub(super) fn acknowledged(op: &Op) -> Option<i64> {
    match op.action {
        Action::Write { value } | Action::Cas { to: value, .. } if op.outcome == Outcome::Ok => Some(value.0),
        _ => None,
    }
}

/// The value that a read or a cas found. The inner `None` is nil.
fn found(op: &Op) -> Option<Option<i64>> {
    match op.action {
        Action::Cas { from, .. } if op.outcome == Outcome::Ok => Some(Some(from.0)),
        _ => Some(op.observed?.map(|value| value.0)),
    }
}

impl States {
    pub(super) fn of(outcome: &SimOutcome, history: &History) -> Self {
        let mut states = Self {
            applied: Vec::new(),
            nodes: vec![vec![(0, None)]; history.nodes.len()],
            applications: HashMap::new(),
            writes: HashMap::new(),
            copies: HashMap::new(),
            of_leader: HashSet::new(),
            is_by_version: false,
        };
        let mut snapshots = HashMap::new();
        for (at_us, node, step) in &outcome.audit.steps {
            let (at_ns, node) = (at_us * 1000, usize::from(node.0) - 1);
            let parent = states.last(node);
            let state = match step {
                MachineStep::Stopped | MachineStep::Started => None,
                MachineStep::Saved(snapshot) => {
                    snapshots.insert(snapshot, parent);
                    parent
                }
                MachineStep::Restored(snapshot) => snapshots.get(snapshot).copied().flatten(),
                MachineStep::Applied { command, result } => {
                    match (Command::decode(command), Response::decode(result)) {
                        (
                            Ok(Command::Write { key, value } | Command::Cas { key, to: value, .. }),
                            Ok(Response::Written { version } | Response::Swapped { version }),
                        ) => states.apply(parent, (key, value, version), at_ns),
                        _ => parent,
                    }
                }
                MachineStep::Stored(register) => {
                    states.is_by_version = true;
                    states.apply(parent, *register, at_ns)
                }
            };
            states.nodes[node].extend((state != parent).then_some((at_ns, state)));
        }
        for it in &states.applied {
            let write = Write {
                value: it.value,
                version: it.version,
                invoked_ns: it.at_ns,
                at_ns: it.at_ns,
                acknowledged_ns: u64::MAX,
            };
            states
                .writes
                .entry(it.key)
                .or_default()
                .entry(it.value)
                .or_insert(write);
        }
        for (op, value) in history.ops.iter().filter_map(|op| Some((op, acknowledged(op)?))) {
            let write = Write {
                value,
                version: op.version.map_or(0, |it| it.0),
                invoked_ns: 0,
                at_ns: op.invoked_ns,
                acknowledged_ns: 0,
            };
            let write = states
                .writes
                .entry(op.key.0)
                .or_default()
                .entry(value)
                .or_insert(write);
            write.acknowledged_ns = op.end_ns();
            // It may be applied only after its response. Without a log, it has its place in the order at once.
            write.at_ns = write.at_ns.min(if states.is_by_version {
                op.invoked_ns
            } else {
                op.end_ns()
            });
        }
        for op in &history.ops {
            if let Action::Write { value } | Action::Cas { to: value, .. } = op.action {
                states
                    .writes
                    .entry(op.key.0)
                    .or_default()
                    .entry(value.0)
                    .and_modify(|it| it.invoked_ns = op.invoked_ns);
            }
        }
        for node in 0..states.nodes.len() {
            for value in states.final_writes(node) {
                *states.copies.entry(value).or_default() += 1;
            }
        }
        let leader = outcome
            .elections
            .last()
            .map_or(0, |it| usize::from(it.node.0) - 1);
        Self {
            of_leader: states.final_writes(leader),
            ..states
        }
    }

    /// The writes that a node has in the end. Without a log, those are the ones that its registers hold or have superseded.
    fn final_writes(&self, node: usize) -> HashSet<i64> {
        let state = self.last(node);
        if !self.is_by_version {
            // A write is rolled back if an older one was applied after it.
            let mut last = HashMap::new();
            let kept = self.path(state).filter(|it| {
                let (version, value) = *last.entry(it.key).or_insert((it.version, it.value));
                it.version <= version
                    || self.writes[&it.key][&value].acknowledged_ns
                        > self.writes[&it.key][&it.value].invoked_ns
            });
            return kept.map(|it| it.value).collect();
        }
        let of_key = |(key, writes): (&u64, &'_ HashMap<i64, Write>)| {
            let held = &self.applied[self.held(state, *key)?];
            // A write that no node stored is superseded only by one that existed before its response.
            let is_superseded = |write: &Write| {
                let is_stored = self.applications.contains_key(&write.value);
                let is_newer = |it: &Write| it.version > write.version && it.at_ns <= write.acknowledged_ns;
                held.version > write.version && (is_stored || writes.values().any(is_newer))
            };
            Some(Vec::from_iter(
                writes
                    .values()
                    .filter(|it| it.value == held.value || is_superseded(it))
                    .map(|it| it.value),
            ))
        };
        self.writes.iter().filter_map(of_key).flatten().collect()
    }

    fn apply(&mut self, parent: State, (key, value, version): (u64, i64, Version), at_ns: u64) -> State {
        self.applications
            .entry(value)
            .or_default()
            .push(self.applied.len());
        let replaced = self.held(parent, key);
        self.applied.push(Applied {
            parent,
            replaced,
            key,
            value,
            version: version.0,
            at_ns,
        });
        Some(self.applied.len() - 1)
    }

    /// The last write of a key in a state.
    fn held(&self, state: State, key: u64) -> State {
        successors(state, |at| self.applied[*at].parent).find(|at| self.applied[*at].key == key)
    }

    fn last(&self, node: usize) -> State {
        self.nodes[node].last().unwrap().1
    }

    /// The writes of a state, the latest first.
    fn path(&self, state: State) -> impl Iterator<Item = &Applied> {
        successors(state, |at| self.applied[*at].parent).map(|at| &self.applied[at])
    }

    /// Whether a write is in the final log. The nodes of a mutant may never agree, so it is `None` unless the leader and most
    /// nodes do. Without a log, one replica suffices.
    pub(super) fn is_in_final_log(&self, value: i64) -> Option<bool> {
        let (copies, of_leader) = (
            self.copies.get(&value).copied().unwrap_or(0),
            self.of_leader.contains(&value),
        );
        let agreeing = if of_leader {
            copies
        } else {
            self.nodes.len() - copies
        };
        match self.is_by_version {
            true => Some(copies > 0),
            false => (2 * agreeing > self.nodes.len()).then_some(of_leader),
        }
    }

    /// Whether any node has a write in the end.
    pub(super) fn exists(&self, value: i64) -> bool {
        self.copies.contains_key(&value)
    }

    /// Whether two nodes end with different values for a key. If a core stores registers itself, not every node has each.
    pub(super) fn have_diverged(&self, has_full_replicas: bool) -> bool {
        self.writes
            .keys()
            .filter(|key| !RunLoad::is_own(Key(**key)))
            .any(|key| {
                let held = (0..self.nodes.len())
                    .map(|node| self.held(self.last(node), *key).map(|at| self.applied[at].value));
                HashSet::<Option<i64>>::from_iter(held.filter(|it| it.is_some() || has_full_replicas)).len()
                    > 1
            })
    }

    /// The values that a write replaced, directly or not.
    fn predecessors(&self, at: usize) -> impl Iterator<Item = i64> {
        successors(self.applied[at].replaced, |at| self.applied[*at].replaced)
            .map(|at| self.applied[at].value)
    }

    pub(super) fn was_applied_twice(&self, value: i64) -> bool {
        let mut applications = self.applications.get(&value).into_iter().flatten();
        applications.any(|at| self.predecessors(*at).any(|it| it == value))
    }

    /// The writes of a key that a node lacked while it held this value.
    fn lacked(&self, key: u64, held: Option<i64>) -> Vec<Write> {
        let Some(writes) = self.writes.get(&key) else {
            return Vec::new();
        };
        let applications = held
            .and_then(|it| self.applications.get(&it))
            .into_iter()
            .flatten();
        let states = Vec::from_iter(applications.map(|at| HashSet::<i64>::from_iter(self.predecessors(*at))));
        let is_lacked = |write: &Write| match held.and_then(|it| writes.get(&it)) {
            None => true,
            Some(own) if own.value == write.value => false,
            Some(own) if self.is_by_version || states.is_empty() => {
                write.version > own.version || write.at_ns > own.at_ns
            }
            // A write that was rolled back before this one is no longer expected.
            Some(own) => {
                let is_rolled_back = self.is_in_final_log(write.value) == Some(false)
                    && self.is_in_final_log(own.value) == Some(true);
                let is_later = write.version > own.version && self.is_in_final_log(write.value) == Some(true);
                is_later
                    || !(is_rolled_back && write.at_ns < own.at_ns)
                        && states.iter().any(|state| !state.contains(&write.value))
            }
        };
        writes.values().copied().filter(is_lacked).collect()
    }

    /// Whether an operation missed an acknowledged write that no node has in the end.
    pub(super) fn misses_lost_write(&self, op: &Op) -> bool {
        let mut lacked = found(op)
            .map(|held| self.lacked(op.key.0, held))
            .into_iter()
            .flatten();
        lacked.any(|it| it.acknowledged_ns < op.invoked_ns && !self.exists(it.value))
    }

    /// How many earlier writes an operation should have found and did not, and since when the first of them existed.
    pub(super) fn behind(&self, op: &Op) -> Option<(u64, u64)> {
        let mut lacked = self.lacked(op.key.0, found(op)?);
        lacked.retain(|it| it.invoked_ns <= op.invoked_ns);
        let first_ns = lacked
            .iter()
            .map(|it| it.at_ns)
            .filter(|at_ns| *at_ns <= op.invoked_ns)
            .min()?;
        Some((lacked.len() as u64, first_ns))
    }

    /// Whether the register of an operation held the value that it found, at this node and during that operation.
    pub(super) fn served(&self, node: usize, op: &Op) -> bool {
        let states = &self.nodes[node];
        // The history has nanoseconds to order the events of one microsecond.
        let first = states
            .partition_point(|it| it.0 < op.invoked_ns / 1000 * 1000)
            .saturating_sub(1);
        let during = states[first..].iter().take_while(|it| it.0 <= op.end_ns());
        let mut held = during.map(|it| self.held(it.1, op.key.0).map(|at| self.applied[at].value));
        held.any(|value| found(op).is_none_or(|found| value == found))
    }

    /// Whether an operation found or wrote a value that was rolled back, or came from a state that lacked an earlier write. A write
    /// that was never acknowledged and then rolled back does not count, so the node that exposed it is wrong.
    pub(super) fn is_wrong(&self, op: &Op) -> bool {
        let is_rolled_back = |value: i64| self.is_in_final_log(value) != Some(true);
        let is_expected = |write: &Write| {
            write.at_ns <= op.end_ns()
                && (!is_rolled_back(write.value) || write.acknowledged_ns < op.end_ns())
        };
        let lacks = |held| {
            self.lacked(op.key.0, held)
                .iter()
                .any(|it| Some(it.value) != acknowledged(op) && is_expected(it))
        };
        let value = found(op).unwrap_or(acknowledged(op));
        [acknowledged(op), value]
            .into_iter()
            .flatten()
            .any(is_rolled_back)
            || lacks(value)
    }
}
