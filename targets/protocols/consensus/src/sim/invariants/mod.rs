//! Safety invariants, one per file, that are checked after every step of every node. Unlike any node, they
//! have a global view of the cluster.

mod delivery_order;
mod leader_completeness;
mod log_matching;
mod one_leader;
mod primary_order;
mod state_machine_safety;

use std::hash::{BuildHasher, Hash};
use std::ops::RangeInclusive;

use rustc_hash::FxBuildHasher;

use crate::{EntryView, Incarnation, Inspect, NodeId, Protocol, Role, Terminology, Version};

use delivery_order::DeliveryOrder;
use leader_completeness::LeaderCompleteness;
use log_matching::LogMatching;
use one_leader::OneLeader;
use primary_order::PrimaryOrder;
use state_machine_safety::StateMachineSafety;

/// An invariant violation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The invariant's name, such as `one-leader`.
    pub invariant: &'static str,
    /// A one-sentence description of the violation.
    pub description: String,
}

/// A digest that is the same in every run.
pub fn digest(value: &impl Hash) -> u64 {
    FxBuildHasher.hash_one(value)
}

/// The longest prefix of the replicated log that any node has known to be committed, from position 1.
#[derive(Debug, Default)]
struct Committed {
    entries: Vec<CommittedEntry>,
}

/// An entry and the term in which it was committed.
#[derive(Clone, Copy, Debug)]
struct CommittedEntry {
    view: EntryView,
    in_term: u64,
}

impl Committed {
    fn get(&self, position: u64) -> Option<&CommittedEntry> {
        self.entries.get(usize::try_from(position.checked_sub(1)?).ok()?)
    }

    fn last(&self) -> u64 {
        self.entries.len() as u64
    }
}

/// Whether two entries are the same. If each slot is decided independently, a later leader proposes an
/// accepted value again in its own term (Lamport, *Paxos Made Simple*, §2.2), so the terms may differ.
fn is_same(one: EntryView, other: EntryView, terminology: Terminology) -> bool {
    let terms_agree = one.term == other.term || !terminology.has_log_matching;
    (one.version, one.digest) == (other.version, other.digest) && terms_agree
}

/// A placeholder for an entry that was never observed, because a snapshot replaced it.
const UNSEEN: EntryView = EntryView {
    term: 0,
    version: Version(0),
    digest: 0,
};

/// A node's state after its previous step, so that only changes are checked.
#[derive(Clone, Debug, Default)]
struct LastSeen {
    state: Option<NodeState>,
    /// The node's log from position 1, as far as it was observed.
    log: Vec<EntryView>,
}

/// A node's leadership, term and commit position.
#[derive(Clone, Copy, Debug)]
struct NodeState {
    leads: bool,
    term: u64,
    committed: u64,
}

/// All invariants and their shared state.
#[derive(Debug)]
pub(super) struct Invariants {
    nodes: Vec<LastSeen>,
    committed: Committed,
    one_leader: OneLeader,
    log_matching: Option<LogMatching>,
    leader_completeness: LeaderCompleteness,
    state_machine_safety: StateMachineSafety,
    primary_order: Option<PrimaryOrder>,
    delivery_order: DeliveryOrder,
}

impl Invariants {
    pub(super) fn new(nodes: u16, terminology: Terminology, in_order: bool) -> Self {
        Self {
            nodes: vec![LastSeen::default(); nodes.into()],
            committed: Committed::default(),
            one_leader: OneLeader::new(terminology),
            log_matching: terminology
                .has_log_matching
                .then(|| LogMatching::new(terminology)),
            leader_completeness: LeaderCompleteness::new(terminology),
            state_machine_safety: StateMachineSafety::new(terminology),
            primary_order: terminology
                .has_primary_order
                .then(|| PrimaryOrder::new(terminology)),
            delivery_order: DeliveryOrder::new(nodes, terminology, in_order),
        }
    }

    /// Discards a crashed node's observed state, so that its recovered log is checked again.
    pub(super) fn crashed(&mut self, node: NodeId) {
        self.nodes[usize::from(node.0) - 1] = LastSeen::default();
        self.delivery_order.crashed(node);
    }

    /// A node applied a command.
    pub(super) fn applied(
        &mut self,
        node: NodeId,
        version: Version,
        command: &[u8],
    ) -> Result<(), Violation> {
        self.delivery_order.applied(node, version)?;
        self.state_machine_safety.applied(node, version, digest(&command))
    }

    /// A node took a snapshot of its state.
    pub(super) fn snapshot_taken(
        &mut self,
        node: NodeId,
        version: Version,
        state: &[u8],
    ) -> Result<(), Violation> {
        self.state_machine_safety.state_at(node, version, digest(&state))
    }

    /// A node restored a snapshot, either its own or another node's.
    pub(super) fn restored(&mut self, node: NodeId, version: Version, state: &[u8]) -> Result<(), Violation> {
        self.delivery_order.restored(node, version);
        self.state_machine_safety.state_at(node, version, digest(&state))
    }

    /// A node took a step.
    pub(super) fn stepped<P: Protocol + Inspect>(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
        core: &P,
    ) -> Result<(), Violation> {
        let status = core.status();
        let (base, last) = (core.base(), core.last());
        let now = NodeState {
            leads: status.role == Role::Leader,
            term: status.term,
            committed: core.committed(),
        };
        let seen = &mut self.nodes[usize::from(node.0) - 1];
        let before = seen.state.replace(now);
        let was_elected = now.leads && before.is_none_or(|before| !before.leads || before.term != now.term);
        if was_elected {
            self.one_leader.elected((node, incarnation), now.term)?;
        }
        let committed_before = before.map_or(base, |before| before.committed);
        // If a suffix was replaced by one of the same length, the last entry differs.
        let last_entry = core.entry(last);
        if seen.log.len() as u64 != last || last_entry.is_some() && seen.log.last().copied() != last_entry {
            let changed_from = update_log(&mut seen.log, core, last);
            // Do this before the checks, because a snapshot and the entries after it can arrive in one step.
            forget_replaced(&mut seen.log, committed_before, base);
            if let Some(log_matching) = &mut self.log_matching {
                log_matching.check(node, &seen.log, changed_from)?;
            }
            if let Some(primary_order) = &mut self.primary_order {
                let leads = |term| self.one_leader.is_of(term, (node, incarnation));
                primary_order.check(node, &seen.log, changed_from, leads)?;
            }
        }
        forget_replaced(&mut seen.log, committed_before, base);
        if now.committed > committed_before {
            let newly_committed = committed_before + 1..=now.committed;
            if self.log_matching.is_none() {
                refresh_log(&mut seen.log, core, newly_committed.clone());
            }
            self.state_machine_safety.committed(
                node,
                now.term,
                newly_committed,
                &seen.log,
                &mut self.committed,
            )?;
        }
        if was_elected {
            self.leader_completeness
                .elected(node, now.term, core, &self.committed)?;
        }
        Ok(())
    }
}

/// Discards the uncommitted entries that a snapshot from the leader has replaced.
fn forget_replaced(log: &mut [EntryView], committed: u64, base: u64) {
    let from = usize::try_from(committed).unwrap_or(usize::MAX).min(log.len());
    let to = usize::try_from(base).unwrap_or(usize::MAX).clamp(from, log.len());
    log[from..to].fill(UNSEEN);
}

/// Updates the copy of a node's log, and returns the first zero-based index that changed. Compacted entries
/// are kept as last observed.
fn update_log<C: Inspect>(log: &mut Vec<EntryView>, core: &C, last: u64) -> usize {
    let base = usize::try_from(core.base()).unwrap_or(usize::MAX);
    let last = usize::try_from(last).unwrap_or(usize::MAX);
    let known = log.len().min(last);
    log.resize(last, UNSEEN);
    // Logs change only at the end, so scan backward until an entry is unchanged.
    let mut first = last;
    while first > base {
        let Some(view) = core.entry(first as u64) else {
            break;
        };
        if first <= known && log[first - 1] == view {
            break;
        }
        log[first - 1] = view;
        first -= 1;
    }
    first
}

/// Updates the copy at the given positions. If each slot is decided independently, a log can change in the
/// middle without changing its last entry.
fn refresh_log<C: Inspect>(log: &mut [EntryView], core: &C, places: RangeInclusive<u64>) {
    for position in places {
        let held = usize::try_from(position - 1).ok().and_then(|at| log.get_mut(at));
        if let (Some(held), Some(view)) = (held, core.entry(position)) {
            *held = view;
        }
    }
}

/// Raft's terminology, for tests.
#[cfg(test)]
const TERMINOLOGY: Terminology = Terminology {
    term: "term",
    entry: "entry",
    format_position: |version| format!("index {}", version.0),
    elected: "elected",
    one_leader: "one-leader",
    log_matching: "log-matching",
    leader_completeness: "leader-completeness",
    agreement: "state-machine-safety",
    has_log_matching: true,
    has_primary_order: false,
};
