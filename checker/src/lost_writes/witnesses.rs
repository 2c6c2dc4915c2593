//! The proofs that a system continued without a write. Replication lag, a restart and a deposed leader can all make reads miss a
//! write that still exists, so each proof excludes them.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::Circumstances;
use super::final_reads::FinalReads;
use super::updates::{Updates, compare_terms, continues, found};
use crate::counterexample::{Explainer, Shown};
use crate::history::{Action, Key, NodeName, Op, Outcome, ReadModeId};

#[derive(Clone, Copy, Debug)]
enum Proof {
    FinalReads,
    Cas,
    Rollback,
}

/// The operations that show the loss of a write.
#[derive(Clone, Debug)]
pub(super) struct Witness {
    proof: Proof,
    /// The operation that lacks the write.
    pub(super) by: u32,
    pub(super) others: Vec<u32>,
}

impl Witness {
    pub(super) fn describe(&self, updates: &Updates<'_>, write: u32) -> String {
        let (by, explainer) = (
            updates.op(self.by),
            Explainer {
                history: updates.history,
            },
        );
        let older = Shown(found(by).flatten());
        match self.proof {
            Proof::FinalReads => {
                "every node that served the final reads returned an older value, although it had caught up"
                    .to_owned()
            }
            Proof::Cas => format!(
                "{} later, {} succeeded on an older value",
                explainer.gap(write, self.by),
                by.action
            ),
            Proof::Rollback => {
                let node = by
                    .served_by
                    .and_then(|node| updates.history.nodes.get(usize::from(node.0)));
                let node = node.map_or("a node", String::as_str);
                format!(
                    "{node} had returned it, and under a later leader returned {older} without having restarted"
                )
            }
        }
    }
}

type Loss = (u32, Witness);

fn loss(write: u32, proof: Proof, by: u32, others: Vec<u32>) -> Loss {
    (write, Witness { proof, by, others })
}

/// The first witness of each lost write.
pub(super) fn find(updates: &Updates<'_>, run: &Circumstances) -> BTreeMap<u32, Witness> {
    let during_load = [cas(updates, run), rollbacks(updates, run)].concat();
    let mut losses = Vec::from_iter(
        during_load
            .into_iter()
            .filter(|(write, it)| !reappears(updates, *write, it.by)),
    );
    losses.extend(final_reads(updates, run));
    losses.sort_by_key(|(_, witness)| std::cmp::Reverse(witness.by));
    losses.into_iter().collect()
}

/// Whether a write was observed after the operation `by`. A node of an earlier term may not know yet that it is gone.
fn reappears(updates: &Updates<'_>, write: u32, by: u32) -> bool {
    let by = updates.op(by);
    let mut observers = updates.observers(write);
    observers.any(|(_, op)| op.end_ns() > by.invoked_ns && compare_terms(op, by) != Some(Ordering::Less))
}

/// A cas succeeded on an older value. One on the losing side of a split brain is itself the lost write, so it proves nothing.
fn cas(updates: &Updates<'_>, run: &Circumstances) -> Vec<Loss> {
    let mut losses = Vec::new();
    for (at, op) in updates
        .ops()
        .filter(|(_, op)| op.outcome == Outcome::Ok && op.action != Action::Read)
    {
        // With a weaker claim, a store may resolve conflicts in favor of the older value.
        let is_ordered = |write: &Op| match compare_terms(op, write) {
            Some(order) => order.is_gt(),
            None => run.claims_linearizability(op) && continues(op, write),
        };
        let missed = Vec::from_iter(updates.missed_by(op).map(|it| it.at));
        if !missed.iter().any(|write| reappears(updates, *write, at)) {
            let lost = missed.into_iter().filter(|write| is_ordered(updates.op(*write)));
            losses.extend(lost.map(|write| loss(write, Proof::Cas, at, Vec::new())));
        }
    }
    losses
}

/// Whether a node has dropped a write that nothing returned afterwards. Within one term, other nodes may still have it.
pub(super) fn has_regression(updates: &Updates<'_>, run: &Circumstances) -> bool {
    regressions(updates, run)
        .iter()
        .any(|(write, it)| !reappears(updates, *write, it.by))
}

/// A node dropped the write in a later term.
fn rollbacks(updates: &Updates<'_>, run: &Circumstances) -> Vec<Loss> {
    let is_later =
        |it: &Witness| compare_terms(updates.op(it.by), updates.op(it.others[0])) == Some(Ordering::Greater);
    regressions(updates, run)
        .into_iter()
        .filter(|(_, it)| is_later(it))
        .collect()
}

/// A node returned the write, and then an older value. It did not restart, so it was not replaying its log.
fn regressions(updates: &Updates<'_>, run: &Circumstances) -> Vec<Loss> {
    let has_restarted = |node: NodeName, before: &Op, after: &Op| {
        let name = updates.history.nodes.get(usize::from(node.0));
        run.faults.restarts.iter().any(|restart| {
            let is_target = restart
                .nodes
                .as_ref()
                .zip(name)
                .is_none_or(|(nodes, name)| nodes.contains(name));
            is_target
                && restart.period_ns.start <= after.end_ns()
                && before.invoked_ns <= restart.period_ns.end
        })
    };
    let (mut earlier, mut losses) = (
        FxHashMap::<(Key, NodeName, Option<ReadModeId>), Vec<u32>>::default(),
        Vec::new(),
    );
    for (at, op) in updates
        .ops()
        .filter(|(_, op)| op.action == Action::Read && op.outcome == Outcome::Ok)
    {
        let Some(node) = op.served_by else {
            continue;
        };
        let reads = earlier.entry((op.key, node, op.read_mode)).or_default();
        if let Some(&previous) = reads.iter().rfind(|it| updates.op(**it).end_ns() < op.invoked_ns)
            && let Some(write) = updates.source(updates.op(previous))
            && updates.misses(op, write)
            && !has_restarted(node, updates.op(previous), op)
        {
            losses.push(loss(write, Proof::Rollback, at, vec![previous]));
        }
        reads.push(at);
    }
    losses
}

/// Every node returned an older value in the final reads, although it had caught up: it had returned a write that began after
/// the lost one. It may still have been loading older data, so the reads must follow a wait or be in a
/// later term. One of them must claim linearizability.
fn final_reads(updates: &Updates<'_>, run: &Circumstances) -> Vec<Loss> {
    let (FinalReads { nodes, by_key }, progress) = (FinalReads::of(updates, run), Progress::of(updates, run));
    let of_key = |reads: &Vec<(u32, &Op)>| {
        reads.iter().find(|(_, op)| run.claims_linearizability(op))?;
        let best_at = |node: &NodeName| {
            let reads = reads.iter().filter(|(_, op)| op.node == Some(*node));
            reads.map(|(at, op)| (progress.before(op), *at)).max()
        };
        let best = nodes.iter().map(best_at).collect::<Option<Vec<_>>>()?;
        let caught_up_ns = best.iter().map(|(progress_ns, _)| *progress_ns).min()?;
        let (_, by) = *best
            .iter()
            .max_by_key(|(_, at)| updates.newer_from_ns(updates.op(*at)))?;
        (!may_be_cached(updates, run, by)).then_some(())?;
        let lost = updates.missed_by(updates.op(by)).filter(|it| {
            let is_later_term = |(_, at): &(u64, u32)| {
                compare_terms(updates.op(*at), updates.op(it.at)) == Some(Ordering::Greater)
            };
            (run.reading_again_ns.is_some() || best.iter().all(is_later_term))
                && it.known_ns < caught_up_ns
                && reads
                    .iter()
                    .all(|(_, op)| updates.found_older(op, updates.op(it.at)))
        });
        Some(Vec::from_iter(
            lost.map(|it| loss(it.at, Proof::FinalReads, by, Vec::new())),
        ))
    };
    by_key.values().filter_map(of_key).flatten().collect()
}

/// Whether a read may come from a cache that was never invalidated: its value had been read before the writes that it misses,
/// no read has returned one of those, and no node has restarted since.
fn may_be_cached(updates: &Updates<'_>, run: &Circumstances, read: u32) -> bool {
    let missed = || updates.missed_by(updates.op(read));
    let Some(known_ns) = missed().map(|it| it.known_ns).min() else {
        return false;
    };
    let is_read = |write| updates.observers(write).any(|(_, op)| op.action == Action::Read);
    updates.first_read_ns(updates.op(read)) < known_ns
        && !missed().any(|it| is_read(it.at))
        && run
            .faults
            .restarts
            .iter()
            .all(|it| it.nodes.is_none() || it.period_ns.end < known_ns)
}

/// For each node and read mode: when its reads ended, and when the latest write that they had returned by then was invoked.
struct Progress(FxHashMap<Replica, Vec<(u64, u64)>>);

type Replica = (Option<NodeName>, Option<ReadModeId>);

impl Progress {
    /// Only the writes after the last fault count, or those after the wait, because a node may fall behind again.
    fn of(updates: &Updates<'_>, run: &Circumstances) -> Self {
        let from_ns = run.reading_again_ns.unwrap_or(run.faults.healed_ns);
        let mut all = FxHashMap::<Replica, Vec<(u64, u64)>>::default();
        for (_, read) in updates.ops().filter(|(_, op)| op.action == Action::Read) {
            let invoked_ns = updates.source(read).map(|write| updates.op(write).invoked_ns);
            let step = invoked_ns
                .filter(|it| *it > from_ns)
                .map(|it| (read.end_ns(), it));
            all.entry((read.node, read.read_mode)).or_default().extend(step);
        }
        for steps in all.values_mut() {
            steps.sort_unstable();
            for at in 1..steps.len() {
                steps[at].1 = steps[at].1.max(steps[at - 1].1);
            }
        }
        Self(all)
    }

    /// The progress of the node of a read before that began, or 0.
    fn before(&self, read: &Op) -> u64 {
        let steps = self.0.get(&(read.node, read.read_mode));
        let last = steps.and_then(|it| it[..it.partition_point(|step| step.0 < read.invoked_ns)].last());
        last.map_or(0, |step| step.1)
    }
}
