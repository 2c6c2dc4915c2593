//! What the checks share: the known writes of each key in version order, and the construction of
//! counterexamples.

use rustc_hash::FxHashMap;

use super::Consistency;
use crate::counterexample::{AnomalyClass, Counterexample, EvidenceOp, Explainer};
use crate::history::{History, Key, Op, Outcome, VersionScope};
use crate::linearizable::UnknownReason;
use crate::sort::SortByInts;
use crate::write_index::{WriteIndex, shown, written};

/// A write whose version is known.
#[derive(Clone, Copy, Debug)]
pub(super) struct KnownWrite {
    pub(super) version: u64,
    /// Its position in the history.
    pub(super) op: u32,
}

/// A history with all that is known about its versions.
pub(super) struct Known<'a> {
    pub(super) write_index: WriteIndex<'a>,
    pub(super) versions: VersionScope,
    /// Per key, ascending.
    writes: FxHashMap<Key, Vec<KnownWrite>>,
}

impl<'a> Known<'a> {
    pub(super) fn new(history: &'a History, versions: VersionScope) -> Self {
        let write_index = WriteIndex::in_scope(history, versions);
        let mut writes: FxHashMap<Key, Vec<KnownWrite>> = FxHashMap::default();
        for (position, op) in (0..).zip(&write_index.history.ops) {
            if written(op).is_some()
                && let Some(version) = write_index.version(op)
            {
                writes.entry(op.key).or_default().push(KnownWrite {
                    version,
                    op: position,
                });
            }
        }
        for writes in writes.values_mut() {
            writes.sort_by_ints(|w| (w.version, w.op));
        }
        Self {
            write_index,
            versions,
            writes,
        }
    }

    /// The version domain of a key. Versions are comparable among the keys of one domain.
    pub(super) fn version_domain(&self, key: Key) -> Key {
        match self.versions {
            VersionScope::AllKeys => Key(0),
            VersionScope::PerKey | VersionScope::None | VersionScope::InValues => key,
        }
    }

    /// The known writes of each key, ascending by version; keys in ascending order.
    pub(super) fn writes_by_key(&self) -> Vec<&[KnownWrite]> {
        let mut keys: Vec<(&Key, &Vec<KnownWrite>)> = self.writes.iter().collect();
        keys.sort_by_ints(|(key, _)| key.0);
        keys.into_iter().map(|(_, writes)| writes.as_slice()).collect()
    }

    pub(super) fn history(&self) -> &'a History {
        self.write_index.history
    }

    pub(super) fn explainer(&self) -> Explainer<'a> {
        Explainer {
            history: self.write_index.history,
        }
    }

    /// All ops with their positions.
    pub(super) fn ops(&self) -> impl Iterator<Item = (u32, &'a Op)> {
        (0..).zip(&self.write_index.history.ops)
    }

    /// The first known write of `key` after `version`.
    pub(super) fn next_write(&self, key: Key, version: u64) -> Option<KnownWrite> {
        let writes = self.writes.get(&key)?;
        writes
            .get(writes.partition_point(|w| w.version <= version))
            .copied()
    }

    /// The last known write of `key` before `version`.
    pub(super) fn previous_write(&self, key: Key, version: u64) -> Option<KnownWrite> {
        let writes = self.writes.get(&key)?;
        let before = writes.partition_point(|w| w.version < version);
        before.checked_sub(1).map(|last| writes[last])
    }

    /// A write of the value that `op` saw. Any counterexample with `op` includes it.
    pub(super) fn source(&self, op: u32) -> Option<u32> {
        let value = self.explainer().seen(op)??;
        self.write_index
            .writers(self.write_index.op(op).key, value)
            .map(|writers| writers.first)
    }

    /// A counterexample with `culprit` and `ops`, sorted. It adds the write of each observed value, and for each
    /// operation without a version one that reports it.
    pub(super) fn violation(
        &self,
        class: AnomalyClass,
        culprit: u32,
        ops: &[u32],
        reason: String,
    ) -> Counterexample {
        let mut ops: Vec<u32> = ops
            .iter()
            .flat_map(|op| [Some(*op), self.source(*op)])
            .flatten()
            .collect();
        ops.extend([Some(culprit), self.source(culprit)].into_iter().flatten());
        ops.extend(
            ops.clone()
                .iter()
                .filter_map(|op| self.write_index.version_source(self.write_index.op(*op))),
        );
        ops.sort_unstable();
        ops.dedup();
        let history = self.history();
        let evidence = |op: &u32| EvidenceOp {
            index: history.index_of(*op as usize),
            op: history.ops[*op as usize].clone(),
            weakened: None,
        };
        Counterexample {
            class,
            key: self.write_index.op(culprit).key,
            culprit: history.index_of(culprit as usize),
            reason,
            ops: ops.iter().map(evidence).collect(),
            minimal: true,
            verified_by: Vec::new(),
            proof: None,
            dead: Vec::new(),
        }
    }
}

/// The information that `model` needs and the history lacks, if any.
pub(super) fn missing(known: &Known<'_>, model: Consistency) -> Option<UnknownReason> {
    let completed = |op: &Op| op.outcome != Outcome::Info && shown(op).is_some();
    let lacks = |what, lacks: &dyn Fn(&Op) -> bool| {
        let mut lacking = known
            .ops()
            .filter(|(_, op)| completed(op) && lacks(op))
            .map(|(position, _)| position);
        let first = lacking.next()?;
        let first = known.history().index_of(first as usize);
        Some(UnknownReason::NotReported {
            what,
            ops: 1 + lacking.count(),
            first,
        })
    };
    let version_if = |counts: &dyn Fn(&Op) -> bool| {
        lacks("the version of their value", &|op| {
            counts(op) && known.write_index.version(op).is_none()
        })
    };
    let version = || version_if(&|_| true);
    let node = || lacks("the node that served them", &|op| op.served_by.is_none());
    let term = || lacks("the term of the node that served them", &|op| op.term.is_none());
    match model {
        Consistency::Linearizable | Consistency::Legal => None,
        Consistency::Eventual => super::final_state::doubt(known),
        Consistency::Regular
        | Consistency::OrderedSequential
        | Consistency::Sequential
        | Consistency::Session
        | Consistency::SessionPerKey
        | Consistency::ReadYourWrites
        | Consistency::WritesFollowReads => version(),
        Consistency::Prefix | Consistency::MonotonicReads => version_if(&|op| written(op).is_none()),
        Consistency::MonotonicWrites => version_if(&|op| written(op).is_some()),
        Consistency::MonotonicPerNode => version().or_else(node),
        Consistency::MonotonicPerLeader => version().or_else(node).or_else(term),
    }
}
