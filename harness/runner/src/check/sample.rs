//! The ops of a long run that stay in memory, for its evidence and its report.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::history::{Action, History, Key, OpIndex, Outcome};
use splitbrain_reports::{ReadStaleness, sample_step};

/// This many of the first and of the last ok ops of each kind are kept. They show that clients were served before and after the faults.
const EDGE_OPS: usize = 200;

/// At most about this many stale reads are kept, and so many ops near a counterexample.
const STALE_READS: usize = 10_000;
const NEAR_OPS: usize = 10_000;

/// The kind, the read mode of a read, and whether it saw a value.
type Kind = (OpKind, Option<u8>, bool);

pub(super) struct Sample {
    step: u32,
    ops: BTreeMap<OpIndex, Operation>,
    edges: HashMap<Kind, (usize, VecDeque<(OpIndex, Operation)>)>,
    stale: Vec<ReadStaleness>,
}

impl Sample {
    pub(super) fn new(ops: u64) -> Self {
        Self {
            step: sample_step(ops),
            ops: BTreeMap::new(),
            edges: HashMap::new(),
            stale: Vec::new(),
        }
    }

    /// Sees each op, in the order of their invocations or their completions.
    pub(super) fn push(&mut self, index: OpIndex, op: Operation) {
        let mut is_kept = index.0.is_multiple_of(self.step);
        if op.outcome == Outcome::Ok {
            let mode = op.read_mode.filter(|_| op.is_read()).map(|mode| mode.0);
            let kind = (op.kind, mode, op.observed().flatten().is_some());
            let (count, last) = self.edges.entry(kind).or_default();
            *count += 1;
            is_kept |= *count <= EDGE_OPS;
            if last.len() == EDGE_OPS {
                last.pop_front();
            }
            last.push_back((index, op));
        }
        if is_kept {
            self.ops.insert(index, op);
        }
    }

    /// Sees one of so many `parts`, with the index of each of its ops. It keeps the writes that the reads after `load_end_ns` saw, by
    /// which replicas are compared, and some of its `stale` reads.
    pub(super) fn take(
        &mut self,
        ordered: &History,
        indices: &[OpIndex],
        stale: &[ReadStaleness],
        parts: usize,
        load_end_ns: u64,
    ) {
        let last_reads = ordered.ops.iter().filter(|op| op.invoked_ns >= load_end_ns);
        let seen: HashSet<_> = last_reads
            .filter_map(|op| Some((op.key, op.observed??)))
            .collect();
        for (index, op) in indices.iter().zip(&ordered.ops) {
            if matches!(op.action, Action::Write { value } | Action::Cas { to: value, .. } if seen.contains(&(op.key, value)))
            {
                self.ops.insert(*index, op.into());
            }
        }
        for read in stale
            .iter()
            .step_by((stale.len() * parts).div_ceil(STALE_READS).max(1))
        {
            let at = read.op_index.0 as usize;
            self.ops.insert(indices[at], (&ordered.ops[at]).into());
            self.stale.push(ReadStaleness {
                op_index: indices[at],
                ..*read
            });
        }
    }

    /// Keeps the ops of a counterexample, by their positions in `part`, and the others of their keys.
    pub(super) fn keep(&mut self, part: &History, indices: &[OpIndex], shown: &[usize]) {
        let keys: HashSet<Key> = shown.iter().map(|at| part.ops[*at].key).collect();
        let near: Vec<usize> = (0..part.ops.len())
            .filter(|at| keys.contains(&part.ops[*at].key))
            .collect();
        let middle = near.partition_point(|at| Some(at) < shown.last());
        let near = near
            .iter()
            .skip(middle.saturating_sub(NEAR_OPS / 2))
            .take(NEAR_OPS);
        for at in near.chain(shown) {
            self.ops.insert(indices[*at], (&part.ops[*at]).into());
        }
    }

    /// The ops, with the names of `empty`, and the stale reads by their positions among them.
    pub(super) fn finish(mut self, empty: Operations) -> (Operations, Vec<ReadStaleness>) {
        self.ops
            .extend(self.edges.into_values().flat_map(|(_, last)| last));
        let (origin, ops): (Vec<OpIndex>, _) = self.ops.into_iter().unzip();
        let position =
            |read: &ReadStaleness| OpIndex(origin.partition_point(|index| *index < read.op_index) as u32);
        let stale: BTreeMap<_, _> = self.stale.iter().map(|read| (position(read), read)).collect();
        let stale = stale
            .into_iter()
            .map(|(op_index, read)| ReadStaleness { op_index, ..*read })
            .collect();
        (Operations { ops, origin, ..empty }, stale)
    }
}
