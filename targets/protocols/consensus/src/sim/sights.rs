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
struct Doing {
    /// `None` while the node is down.
    role: Option<Role>,
    has_leader: bool,
    /// Whether the node has known no leader since it started.
    is_new: bool,
    catch_up: CatchUp,
}

/// A summary of a node's state. It changes with faults and elections, but not with every write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Standing {
    doing: Doing,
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
struct Known {
    standing: Standing,
    /// The last log position.
    last: u64,
    /// The last committed position.
    committed: u64,
}

/// A pending request.
#[derive(Clone, Copy, Debug)]
struct Asked {
    /// A hash of the request type: a write, or a read and its mode.
    how: u64,
    /// The highest current term, last log term and committed term across all nodes at invocation.
    latest_terms: [u64; 3],
}

/// The observations of one run.
#[derive(Debug)]
pub(super) struct Sights {
    /// Indexed by node. Empty if observations are disabled.
    nodes: Vec<Known>,
    /// Keyed by client thread.
    asked: FxHashMap<usize, Asked>,
    /// The observations, as hashes that are stable across runs of a protocol.
    seen: FxHashSet<u64>,
}

impl Sights {
    /// A collector for `nodes` nodes, which records nothing unless `wanted`.
    pub(super) fn new(nodes: u16, wanted: bool) -> Self {
        Self {
            nodes: vec![Known::default(); if wanted { nodes.into() } else { 0 }],
            asked: FxHashMap::default(),
            seen: FxHashSet::default(),
        }
    }

    pub(super) fn are_wanted(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Observes a node after a step.
    pub(super) fn look(&mut self, id: NodeId, status: &Status, core: &impl Inspect) {
        let Some(known) = self.nodes.get_mut(place(id)) else {
            return;
        };
        let (before, last, committed) = (known.standing, core.last(), core.committed());
        let mut now = Standing {
            doing: Doing {
                role: Some(status.role),
                has_leader: status.leader.is_some(),
                is_new: status.leader.is_none() && (before.doing.is_new || before.doing.role.is_none()),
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
        if now != before || last != known.last {
            now.last_term = term_at(last, before.last_term);
            now.voters = core.voters().iter().fold(0, |bits, id| bits | 1 << place(*id));
        }
        if committed != known.committed {
            now.committed_term = term_at(committed, before.committed_term);
        }
        (known.last, known.committed) = (last, committed);
        self.stands(id, now);
    }

    /// Records that a node is down.
    pub(super) fn crashed(&mut self, id: NodeId) {
        if let Some(known) = self.nodes.get(place(id)) {
            let down = Standing {
                doing: Doing::default(),
                ..known.standing
            };
            self.stands(id, down);
        }
    }

    fn stands(&mut self, id: NodeId, standing: Standing) {
        let one = place(id);
        if mem::replace(&mut self.nodes[one].standing, standing) == standing {
            return;
        }
        for other in (0..self.nodes.len()).filter(|other| *other != one) {
            self.seen.extend(relations(&self.nodes[one], &self.nodes[other]));
        }
    }

    /// Records that a node received a message that was sent in the term `sent_in`.
    pub(super) fn hear<M>(&mut self, at: NodeId, message: &M, sent_in: u64) {
        if let Some(known) = self.nodes.get(place(at)) {
            let Standing { doing, term, .. } = known.standing;
            let age = (term.cmp(&sent_in), term.saturating_sub(sent_in) > 1);
            let hearer = (doing.role, doing.has_leader, doing.is_new);
            self.seen
                .insert(hash(&("message", mem::discriminant(message), hearer, age)));
        }
    }

    /// Records a client request.
    pub(super) fn ask<M>(&mut self, thread: usize, request: &ClientRequest<M>) {
        if !self.are_wanted() {
            return;
        }
        let latest = |term: fn(Standing) -> u64| {
            let terms = self.nodes.iter().map(|known| term(known.standing));
            terms.max().unwrap_or(0)
        };
        let asked = Asked {
            how: match request {
                ClientRequest::Write(_) => hash(&"write"),
                ClientRequest::Read { mode, .. } => hash(&("read", mem::discriminant(mode))),
            },
            latest_terms: [
                latest(|node| node.term),
                latest(|node| node.last_term),
                latest(|node| node.committed_term),
            ],
        };
        self.asked.insert(thread, asked);
    }

    /// Records that a client was served in `term`.
    pub(super) fn serve(&mut self, thread: usize, term: u64) {
        if let Some(asked) = self.asked.remove(&thread) {
            let lag = asked.latest_terms.map(|latest| term.cmp(&latest));
            self.seen.insert(hash(&("answer", asked.how, lag)));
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
fn relations(one: &Known, other: &Known) -> [u64; 4] {
    let (a, b) = (one.standing, other.standing);
    let terms = (a.term.cmp(&b.term), a.promised.cmp(&b.promised));
    let roles = [a, b].map(|node| node.doing.role);
    let doing = [a, b].map(|node| (node.doing, node.promised > node.term));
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
        hash(&("doing", doing, terms)),
        hash(&("voters", roles, terms, a.voters == b.voters, shares_majority)),
        hash(&("progress", roles, terms, progress)),
        hash(&("logs", roles.map(|role| role == Some(Role::Leader)), logs)),
    ]
}

fn place(id: NodeId) -> usize {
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

    fn known(
        role: Role,
        term: u64,
        (last_term, last): (u64, u64),
        (committed_term, committed): (u64, u64),
    ) -> Known {
        let doing = Doing {
            role: Some(role),
            ..Doing::default()
        };
        let standing = Standing {
            doing,
            term,
            last_term,
            committed_term,
            ..Standing::default()
        };
        Known {
            standing,
            last,
            committed,
        }
    }

    #[test]
    fn terms_and_places_count_by_their_order_alone() {
        let early = relations(
            &known(Role::Leader, 4, (2, 9), (2, 9)),
            &known(Role::Follower, 3, (1, 7), (1, 5)),
        );
        let late = relations(
            &known(Role::Leader, 40, (31, 900), (31, 900)),
            &known(Role::Follower, 35, (12, 70), (12, 50)),
        );
        assert_eq!(early, late);
        // Figure 8 of the Raft paper: the follower has an entry from a later term than the leader's last
        // committed entry.
        let overtaken = relations(
            &known(Role::Leader, 4, (2, 9), (2, 9)),
            &known(Role::Follower, 3, (3, 7), (1, 5)),
        );
        assert_ne!(early, overtaken);
    }
}
