//! Observations of protocol behavior, used as coverage. A search prefers runs with rare observations.
//!
//! An observation is the relation between the states of two nodes, a message delivery, or a response to a
//! client. It contains only the relative order of terms and log positions, and no node IDs, so a situation
//! yields the same observation in every run. Each is deliberately coarse, because an observation of the
//! entire cluster state would be new in every run.

use std::hash::{Hash, Hasher as _};
use std::mem;

use rustc_hash::{FxHashMap, FxHashSet, FxHasher};

use crate::sim::clients::ClientRequest;
use crate::{CatchUp, Inspect, NodeId, Role, Status};

/// What a node is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Activity {
    /// `None` while the node is down.
    role: Option<Role>,
    has_leader: bool,
    /// Whether the node has known no leader since it started.
    is_new: bool,
    catch_up: CatchUp,
}

/// A summary of a node's state. It changes with faults and elections, but not with every write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct NodeSummary {
    activity: Activity,
    term: u64,
    promised: u64,
    /// The term of the last log entry.
    last_term: u64,
    /// The term of the last entry known to be committed.
    committed_term: u64,
    /// The voters in the node's configuration, as a bit set.
    voters: u64,
}

/// The last observed state of a node.
#[derive(Clone, Copy, Debug, Default)]
struct ObservedNode {
    summary: NodeSummary,
    /// The last log position.
    last: u64,
    /// The last committed position.
    committed: u64,
}

/// A pending request.
#[derive(Clone, Copy, Debug)]
struct PendingRequest {
    /// A hash of the request type: a write, or a read and its mode.
    kind: u64,
    /// The highest current term, last log term and committed term across all nodes at invocation.
    latest_terms: [u64; 3],
}

/// The observations of one run.
#[derive(Debug)]
pub(super) struct Observations {
    /// Indexed by node. Empty if observations are disabled.
    nodes: Vec<ObservedNode>,
    /// Keyed by client thread.
    pending: FxHashMap<usize, PendingRequest>,
    /// The observations, as hashes that are stable across runs of a protocol.
    seen: FxHashSet<u64>,
}

impl Observations {
    /// A collector for `nodes` nodes, which records nothing unless `enabled`.
    pub(super) fn new(nodes: u16, enabled: bool) -> Self {
        Self {
            nodes: vec![ObservedNode::default(); if enabled { nodes.into() } else { 0 }],
            pending: FxHashMap::default(),
            seen: FxHashSet::default(),
        }
    }

    pub(super) fn is_enabled(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Observes a node after a step.
    pub(super) fn on_step(&mut self, id: NodeId, status: &Status, core: &impl Inspect) {
        let Some(observed) = self.nodes.get_mut(node_index(id)) else {
            return;
        };
        let (before, last, committed) = (observed.summary, core.last(), core.committed());
        let mut now = NodeSummary {
            activity: Activity {
                role: Some(status.role),
                has_leader: status.leader.is_some(),
                is_new: status.leader.is_none() && (before.activity.is_new || before.activity.role.is_none()),
                catch_up: status.catch_up,
            },
            term: status.term,
            promised: core.promise().term,
            ..before
        };
        // A compacted entry is assumed to have the last observed term. Paxos gives a chosen slot the maximum
        // ballot, so clamp it.
        let term_at = |position, or| {
            core.entry(position)
                .map_or(or, |entry| entry.term.min(status.term))
        };
        if now != before || last != observed.last {
            now.last_term = term_at(last, before.last_term);
            now.voters = core
                .voters()
                .iter()
                .fold(0, |bits, id| bits | 1 << node_index(*id));
        }
        if committed != observed.committed {
            now.committed_term = term_at(committed, before.committed_term);
        }
        (observed.last, observed.committed) = (last, committed);
        self.update(id, now);
    }

    /// Records that a node is down.
    pub(super) fn crashed(&mut self, id: NodeId) {
        if let Some(observed) = self.nodes.get(node_index(id)) {
            let down = NodeSummary {
                activity: Activity::default(),
                ..observed.summary
            };
            self.update(id, down);
        }
    }

    fn update(&mut self, id: NodeId, summary: NodeSummary) {
        let one = node_index(id);
        if mem::replace(&mut self.nodes[one].summary, summary) == summary {
            return;
        }
        for other in (0..self.nodes.len()).filter(|other| *other != one) {
            self.seen.extend(relations(&self.nodes[one], &self.nodes[other]));
        }
    }

    /// Records that a node received a message that was sent in the term `sent_in`.
    pub(super) fn on_message<M>(&mut self, at: NodeId, message: &M, sent_in: u64) {
        if let Some(observed) = self.nodes.get(node_index(at)) {
            let NodeSummary { activity, term, .. } = observed.summary;
            let age = (term.cmp(&sent_in), term.saturating_sub(sent_in) > 1);
            let receiver = (activity.role, activity.has_leader, activity.is_new);
            self.seen
                .insert(hash(&("message", mem::discriminant(message), receiver, age)));
        }
    }

    /// Records a client request.
    pub(super) fn on_request<M>(&mut self, thread: usize, request: &ClientRequest<M>) {
        if !self.is_enabled() {
            return;
        }
        let latest = |term: fn(NodeSummary) -> u64| {
            let terms = self.nodes.iter().map(|observed| term(observed.summary));
            terms.max().unwrap_or(0)
        };
        let pending = PendingRequest {
            kind: match request {
                ClientRequest::Write(_) => hash(&"write"),
                ClientRequest::Read { mode, .. } => hash(&("read", mem::discriminant(mode))),
            },
            latest_terms: [
                latest(|node| node.term),
                latest(|node| node.last_term),
                latest(|node| node.committed_term),
            ],
        };
        self.pending.insert(thread, pending);
    }

    /// Records that a client was served in `term`.
    pub(super) fn on_response(&mut self, thread: usize, term: u64) {
        if let Some(pending) = self.pending.remove(&thread) {
            let lag = pending.latest_terms.map(|latest| term.cmp(&latest));
            self.seen.insert(hash(&("answer", pending.kind, lag)));
        }
    }

    /// The distinct observations, sorted.
    pub(super) fn into_all(self) -> Vec<u64> {
        let mut all: Vec<u64> = self.seen.into_iter().collect();
        all.sort_unstable();
        all
    }
}

/// Hashes the relation between two nodes in four aspects: activity, voters, progress within the term, and
/// logs.
fn relations(one: &ObservedNode, other: &ObservedNode) -> [u64; 4] {
    let (a, b) = (one.summary, other.summary);
    let terms = (a.term.cmp(&b.term), a.promised.cmp(&b.promised));
    let roles = [a, b].map(|node| node.activity.role);
    let activity = [a, b].map(|node| (node.activity, node.promised > node.term));
    let shares_majority = 2 * (a.voters & b.voters).count_ones() > a.voters.count_ones();
    let progress = [a, b].map(|node| {
        let (term, last, committed) = (node.term, node.last_term, node.committed_term);
        (last == term, committed == last, committed == term)
    });
    let logs = (
        a.last_term.cmp(&b.last_term),
        a.committed_term.cmp(&b.last_term),
        b.committed_term.cmp(&a.last_term),
        one.last.cmp(&other.last),
        one.committed > other.last,
        other.committed > one.last,
    );
    [
        hash(&("doing", activity, terms)),
        hash(&("voters", roles, terms, a.voters == b.voters, shares_majority)),
        hash(&("progress", roles, terms, progress)),
        hash(&("logs", roles.map(|role| role == Some(Role::Leader)), logs)),
    ]
}

fn node_index(id: NodeId) -> usize {
    usize::from(id.0) - 1
}

fn hash<T: Hash>(of: &T) -> u64 {
    let mut hasher = FxHasher::default();
    of.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observed(
        role: Role,
        term: u64,
        (last_term, last): (u64, u64),
        (committed_term, committed): (u64, u64),
    ) -> ObservedNode {
        let activity = Activity {
            role: Some(role),
            ..Activity::default()
        };
        let summary = NodeSummary {
            activity,
            term,
            last_term,
            committed_term,
            ..NodeSummary::default()
        };
        ObservedNode {
            summary,
            last,
            committed,
        }
    }

    #[test]
    fn only_the_order_of_terms_and_positions_matters() {
        let early = relations(
            &observed(Role::Leader, 4, (2, 9), (2, 9)),
            &observed(Role::Follower, 3, (1, 7), (1, 5)),
        );
        let late = relations(
            &observed(Role::Leader, 40, (31, 900), (31, 900)),
            &observed(Role::Follower, 35, (12, 70), (12, 50)),
        );
        assert_eq!(early, late);
        // Figure 8 of the Raft paper: the follower has an entry from a later term than the leader's last
        // committed entry.
        let overtaken = relations(
            &observed(Role::Leader, 4, (2, 9), (2, 9)),
            &observed(Role::Follower, 3, (3, 7), (1, 5)),
        );
        assert_ne!(early, overtaken);
    }
}
