//! The proofs that a missed write still existed, so that the reads which missed it were stale.

use std::collections::{BTreeMap, BTreeSet};

use super::Circumstances;
use super::final_reads::FinalReads;
use super::updates::{Updates, continues, node};
use super::witnesses::has_regression;
use crate::counterexample::Explainer;
use crate::history::{Action, History, Key, Op};

/// A missed write that the system still had when nothing could undo it any longer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// When it was invoked.
    pub invoked_ns: u64,
    /// The witness, in a sentence.
    pub reason: String,
}

/// The witnesses for the writes of a history.
pub struct Survivors<'a> {
    updates: Updates<'a>,
    run: &'a Circumstances,
    final_reads: FinalReads<'a>,
    last_term: Option<u64>,
    /// The operations of each key that found a value, with the time from which writes are newer than that, in ascending order.
    by_key: BTreeMap<Key, Vec<(u64, u32)>>,
}

impl<'a> Survivors<'a> {
    /// Prepares the search.
    #[must_use]
    pub fn new(history: &'a History, run: &'a Circumstances) -> Self {
        let (updates, mut by_key) = (
            Updates::new(history, run.versions),
            BTreeMap::<Key, Vec<_>>::new(),
        );
        for (at, op) in updates.ops() {
            by_key
                .entry(op.key)
                .or_default()
                .extend(updates.newer_from_ns(op).map(|from_ns| (from_ns, at)));
        }
        by_key.values_mut().for_each(|ops| ops.sort_unstable());
        Self {
            final_reads: FinalReads::of(&updates, run),
            last_term: history
                .ops
                .iter()
                .filter_map(|op| op.term)
                .max()
                .filter(|term| *term > 0),
            updates,
            run,
            by_key,
        }
    }

    /// Whether a write may be lost: a node dropped it, a cas missed it, or a final read did and most nodes have no newer value.
    /// Final reads that may be stale count only if the run has no others.
    #[must_use]
    pub fn has_doubt(&self) -> bool {
        let (updates, run) = (&self.updates, self.run);
        let latest_missed = |op| updates.missed_by(op).last().map(|it| updates.op(it.at));
        let is_current = |op: &Op| run.claims_linearizability(op) || !run.is_linearizable.contains(&true);
        let mut reads = self
            .final_reads
            .by_key
            .values()
            .flatten()
            .filter(|(_, op)| is_current(op));
        updates
            .ops()
            .any(|(_, op)| op.action != Action::Read && updates.missed_by(op).next().is_some())
            || has_regression(updates, run)
            || reads.any(|(_, read)| {
                latest_missed(read)
                    .is_some_and(|write| !self.is_majority(read.key, |op| !updates.found_older(op, write)))
            })
    }

    /// The survivors among the writes that were missed by the operations that `is_selected` selects.
    pub fn missed_by(&self, is_selected: impl Fn(&Op) -> bool) -> Vec<Survivor> {
        let (updates, mut survivors) = (&self.updates, Vec::new());
        for (key, ops) in &self.by_key {
            let mut ops = ops.iter().peekable();
            // Of the operations that found a value older than the write: the last to end, and the last selected one to begin.
            let (mut last, mut last_selected): (Option<u32>, Option<u32>) = (None, None);
            for write in updates.of_key(*key).iter().map(|it| it.at) {
                let op = updates.op(write);
                while let Some((_, at)) = ops.next_if(|(from_ns, _)| *from_ns <= op.invoked_ns) {
                    last = last
                        .into_iter()
                        .chain([*at])
                        .max_by_key(|at| updates.op(*at).end_ns());
                    last_selected = last_selected.max(is_selected(updates.op(*at)).then_some(*at));
                }
                let last =
                    last.filter(|_| last_selected.is_some_and(|at| updates.misses(updates.op(at), write)));
                let witness = last.and_then(|last| {
                    self.in_final_reads(write)
                        .or_else(|| self.seen_again(write, last))
                });
                survivors.extend(witness.map(|witness| Survivor {
                    invoked_ns: op.invoked_ns,
                    reason: format!("on key {key}, {} survived: {witness}", op.action),
                }));
            }
        }
        survivors
    }

    /// Whether most nodes served a final read of this kind for a key.
    fn is_majority(&self, key: Key, is_counted: impl Fn(&Op) -> bool) -> bool {
        let reads = self.final_reads.by_key.get(&key).into_iter().flatten();
        let nodes = BTreeSet::from_iter(reads.filter(|(_, op)| is_counted(op)).map(|(_, op)| op.node));
        2 * nodes.len() > self.final_reads.nodes.len()
    }

    fn in_final_reads(&self, write: u32) -> Option<String> {
        let is_returned = self.is_majority(self.updates.op(write).key, |op| {
            self.updates.source(op) == Some(write)
        });
        is_returned.then(|| "the final reads returned it".to_owned())
    }

    /// An operation observed the write after the last one that had missed it, and after the last election and restart.
    fn seen_again(&self, write: u32, last_miss: u32) -> Option<String> {
        let (history, miss, faults) = (self.updates.history, self.updates.op(last_miss), &self.run.faults);
        let is_settled = |op: &Op| {
            let is_last_term = self.last_term.is_some() && op.term == self.last_term;
            // Without terms, any fault may cause an election.
            self.last_term.is_none_or(|_| is_last_term)
                && (op.invoked_ns > faults.healed_ns
                    || is_last_term && faults.restarts.iter().all(|it| it.period_ns.end < op.invoked_ns))
        };
        let mut observers = self.updates.observers(write).filter(|_| !self.run.is_final(miss));
        let (at, witness) = observers
            .find(|(_, op)| op.invoked_ns > miss.end_ns() && is_settled(op) && continues(op, miss))?;
        let node = node(witness).and_then(|node| history.nodes.get(usize::from(node.0)));
        let (node, gap) = (
            node.map_or("a node", String::as_str),
            Explainer { history }.gap(last_miss, at),
        );
        Some(format!(
            "{node} returned it {gap} after the last operation that found an older value"
        ))
    }
}
