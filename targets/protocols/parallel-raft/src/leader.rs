//! The leader: pipelines new entries and commits each once a majority has it, even if earlier ones are uncommitted.

use std::collections::{BTreeMap, VecDeque};

use splitbrain_consensus::{NodeId, RequestDeduplicator, Time};

use crate::message::{Committed, Entry, Index, Message, Payload};
use crate::node::{MESSAGE_BYTES_MAX, RoleState};
use crate::reads::LeaderRead;
use crate::{Mutant, ParallelRaft};

/// The number of heartbeat intervals after which unacknowledged entries are retransmitted.
const RETRANSMIT_AFTER_HEARTBEATS: u64 = 2;

/// The leader's volatile state.
#[derive(Debug)]
pub(crate) struct Leader {
    /// The first index of the term's merged log, which is empty if `merged_last` is lower.
    pub(crate) merged_first: Index,
    pub(crate) merged_last: Index,
    merged_by: Vec<NodeId>,
    /// The index of the next new entry.
    next: Index,
    /// The first entry not yet sent to the followers.
    unsent: Index,
    /// The new entries that are not committed.
    uncommitted: BTreeMap<Index, Uncommitted>,
    /// Whether there are commits that the followers have not been notified of.
    has_new_commits: bool,
    peers: BTreeMap<NodeId, Peer>,
    /// The current heartbeat round.
    pub(crate) round: u64,
    /// Whether a read is waiting for a new round.
    pub(crate) round_wanted: bool,
    pub(crate) next_heartbeat: Time,
    /// When to next check for a quorum and retransmit. Extra heartbeats for reads do not postpone this.
    pub(crate) next_check: Time,
    pub(crate) reads: VecDeque<LeaderRead>,
    pub(crate) taken: RequestDeduplicator,
}

/// The leader's view of another member.
#[derive(Debug)]
struct Peer {
    last_contact: Time,
    /// The last heartbeat round that it acknowledged.
    round: u64,
    /// The end of its committed prefix.
    whole: Index,
}

/// An entry that is not committed.
#[derive(Debug)]
struct Uncommitted {
    acked_by: Vec<NodeId>,
    since: Time,
}

impl Leader {
    pub(crate) fn new(merged_first: Index, merged_last: Index, members: &[NodeId], now: Time) -> Self {
        let peer = |id: &NodeId| {
            let (last_contact, round, whole) = (now, 0, Index(0));
            let peer = Peer {
                last_contact,
                round,
                whole,
            };
            (*id, peer)
        };
        Self {
            merged_first,
            merged_last,
            merged_by: Vec::new(),
            next: merged_last.next(),
            unsent: merged_last.next(),
            uncommitted: BTreeMap::new(),
            has_new_commits: false,
            peers: members.iter().map(peer).collect(),
            round: 0,
            round_wanted: false,
            next_heartbeat: now,
            next_check: now,
            reads: VecDeque::new(),
            taken: RequestDeduplicator::default(),
        }
    }

    /// Records an acknowledgment of `count` entries from `first` on. Returns the entries that now have a quorum.
    fn record_ack(
        &mut self,
        by: NodeId,
        first: Index,
        count: usize,
        is_commit_quorum: impl Fn(&[NodeId]) -> bool,
    ) -> Vec<Index> {
        let mut committed = Vec::new();
        for (index, uncommitted) in self.uncommitted.range_mut(first..first.plus(count)) {
            if !uncommitted.acked_by.contains(&by) {
                uncommitted.acked_by.push(by);
            }
            if is_commit_quorum(&uncommitted.acked_by) {
                committed.push(*index);
            }
        }
        for index in &committed {
            self.uncommitted.remove(index);
        }
        committed
    }

    /// The entries that `member` has not acknowledged within `after_us`, as half-open ranges.
    fn overdue_at(&self, member: NodeId, now: Time, after_us: u64) -> Vec<(Index, Index)> {
        let mut ranges: Vec<(Index, Index)> = Vec::new();
        for (index, uncommitted) in &self.uncommitted {
            if now.micros_since(uncommitted.since) < after_us || uncommitted.acked_by.contains(&member) {
                continue;
            }
            match ranges.last_mut().filter(|(_, end)| end == index) {
                Some((_, end)) => *end = index.next(),
                None => ranges.push((*index, index.next())),
            }
        }
        ranges
    }
}

impl ParallelRaft {
    /// Returns the test for a commit quorum. It must include the leader, so that the leader applies a committed entry
    /// before any other node can expose it.
    fn is_commit_quorum(&self) -> impl Fn(&[NodeId]) -> bool + use<> {
        let (me, members, enough) = (self.id, self.members.clone(), self.quorum_size());
        let alone = self.is(Mutant::AnswerBeforeCommit);
        move |by| {
            let stored = members.iter().filter(|id| by.contains(id)).count();
            by.contains(&me) && (alone || stored >= enough(members.len()))
        }
    }

    /// Whether this node is the leader and its merged log is committed.
    pub(crate) fn has_merged(&self) -> bool {
        matches!(&self.role, RoleState::Leader(leader) if leader.merged_last <= self.log.committed_prefix())
    }

    pub(crate) fn on_merged(&mut self, from: NodeId) {
        let is_commit_quorum = self.is_commit_quorum();
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        if leader.merged_by.contains(&from) {
            return;
        }
        leader.merged_by.push(from);
        if is_commit_quorum(&leader.merged_by) && leader.merged_last > self.log.committed_prefix() {
            leader.has_new_commits = true;
            for index in (leader.merged_first.0..=leader.merged_last.0).map(Index) {
                self.log.commit(index);
            }
            self.on_commit_progress();
        }
    }

    pub(crate) fn on_appended(&mut self, from: NodeId, first: Index, count: usize) {
        let is_commit_quorum = self.is_commit_quorum();
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        let committed = leader.record_ack(from, first, count, is_commit_quorum);
        if committed.is_empty() {
            return;
        }
        leader.has_new_commits = true;
        for index in committed {
            self.log.commit(index);
        }
        self.on_commit_progress();
    }

    fn on_commit_progress(&mut self) {
        self.apply_committed();
        self.append_waiting();
        self.confirm_reads();
    }

    /// Whether another entry may be appended: the look-behind buffer must cover the longest possible hole.
    pub(crate) fn has_room(&self) -> bool {
        let end = self.log.committed_prefix().0 + self.options.look_behind_entries;
        self.has_merged() && matches!(&self.role, RoleState::Leader(leader) if leader.next.0 <= end)
    }

    /// Appends a new entry, which the next `ready` sends.
    pub(crate) fn append(&mut self, payload: Payload) {
        let (term, now) = (self.term, self.now);
        if let RoleState::Leader(leader) = &mut self.role {
            let index = leader.next;
            leader.next = index.next();
            let uncommitted = Uncommitted {
                acked_by: Vec::new(),
                since: now,
            };
            leader.uncommitted.insert(index, uncommitted);
            self.accept(index, Entry { term, payload }, false);
        }
    }

    /// Sends new entries or, if there are none, a pending commit notification.
    pub(crate) fn replicate(&mut self) {
        while let RoleState::Leader(leader) = &self.role
            && leader.unsent < leader.next
        {
            let (first, end) = (leader.unsent, leader.next);
            let (message, count) = self.entries_in(first, end);
            self.broadcast(&message);
            let term = self.term;
            self.acknowledge(self.id, Message::Appended { term, first, count });
            if let RoleState::Leader(leader) = &mut self.role {
                leader.unsent = first.plus(count);
                leader.has_new_commits = false;
            }
        }
        if let RoleState::Leader(leader) = &mut self.role
            && std::mem::take(&mut leader.has_new_commits)
        {
            let (term, committed) = (self.term, self.committed());
            self.broadcast(&Message::Commit { term, committed });
        }
    }

    /// Builds an `Append` with as many entries of `first..end` as fit, and their look-behind buffer.
    fn entries_in(&self, first: Index, end: Index) -> (Message, usize) {
        let most = self.options.message_entries_max;
        let entries = self.log.range(first, end, most, MESSAGE_BYTES_MAX);
        let count = entries.len();
        let reach = Index(first.0.saturating_sub(self.options.look_behind_entries));
        // Omit the footprints of merged entries, which are never overtaken, and of entries that every member has.
        let since = reach
            .max(self.follower.began.last.next())
            .max(self.replicated_to_all().next());
        let message = Message::Append {
            term: self.term,
            first,
            entries: entries.into_iter().map(|entry| entry.payload).collect(),
            behind: self.log.footprints(since.min(first), first),
            committed: self.committed(),
        };
        (message, count)
    }

    /// The end of the prefix that every member has.
    fn replicated_to_all(&self) -> Index {
        let RoleState::Leader(leader) = &self.role else {
            return Index(0);
        };
        let others = leader.peers.iter().filter(|(id, _)| **id != self.id);
        others.map(|(_, peer)| peer.whole).min().unwrap_or_default()
    }

    fn committed(&self) -> Committed {
        Committed {
            whole: self.log.committed_prefix(),
            beyond: self.log.committed_beyond(),
        }
    }

    /// Runs the leader's timers.
    pub(crate) fn leader_tick(&mut self) {
        let RoleState::Leader(leader) = &self.role else {
            return;
        };
        if self.now < leader.next_check {
            if self.now >= leader.next_heartbeat {
                self.heartbeat();
            }
            return;
        }
        let timeout = self.options.leader_quorum_timeout_us;
        let is_responsive = |id: NodeId| {
            let known = leader.peers.get(&id);
            id == self.id || known.is_some_and(|peer| self.now.micros_since(peer.last_contact) < timeout)
        };
        if !self.is_majority(is_responsive) {
            self.become_follower(None);
            return;
        }
        let next_check = self.now.plus_micros(self.options.heartbeat_interval_us);
        if let RoleState::Leader(leader) = &mut self.role {
            leader.next_check = next_check;
        }
        self.heartbeat();
        self.retransmit_overdue();
    }

    /// Starts a heartbeat round.
    pub(crate) fn heartbeat(&mut self) {
        let (term, committed) = (self.term, self.committed());
        let next = self.now.plus_micros(self.options.heartbeat_interval_us);
        let RoleState::Leader(leader) = &mut self.role else {
            return;
        };
        leader.round += 1;
        leader.round_wanted = false;
        leader.next_heartbeat = next;
        let round = leader.round;
        self.broadcast(&Message::Heartbeat {
            term,
            round,
            committed,
        });
        // In a single-node cluster, the leader alone is a majority.
        self.confirm_reads();
    }

    pub(crate) fn on_alive(&mut self, from: NodeId, round: u64, whole: Index) {
        let now = self.now;
        if let RoleState::Leader(leader) = &mut self.role
            && let Some(peer) = leader.peers.get_mut(&from)
        {
            peer.last_contact = now;
            peer.round = peer.round.max(round);
            peer.whole = peer.whole.max(whole);
            self.confirm_reads();
        }
    }

    /// The latest heartbeat round that a majority has acknowledged.
    pub(crate) fn acknowledged_round(&self) -> u64 {
        let RoleState::Leader(leader) = &self.role else {
            return 0;
        };
        let acknowledged = |id| match leader.peers.get(&id) {
            Some(peer) if id != self.id => peer.round,
            _ => leader.round,
        };
        self.quorum().highest_reached_by(self.quorum_size(), acknowledged)
    }

    /// Retransmits the merged log or overdue entries to each member that has not acknowledged them.
    fn retransmit_overdue(&mut self) {
        let after_us = RETRANSMIT_AFTER_HEARTBEATS * self.options.heartbeat_interval_us;
        for id in self.others() {
            let RoleState::Leader(leader) = &self.role else {
                return;
            };
            if !leader.merged_by.contains(&id) {
                self.send_merged(id);
                continue;
            }
            for (mut first, end) in leader.overdue_at(id, self.now, after_us) {
                while first < end {
                    let (message, count) = self.entries_in(first, end);
                    self.out.send(id, message);
                    first = first.plus(count.max(1));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_committed_one_by_one_and_in_any_order() {
        let members = [NodeId(1), NodeId(2), NodeId(3)];
        let mut leader = Leader::new(Index(1), Index(4), &members, Time(0));
        for index in 5..8 {
            let uncommitted = Uncommitted {
                acked_by: vec![NodeId(1)],
                since: Time(0),
            };
            leader.uncommitted.insert(Index(index), uncommitted);
        }
        let majority = |by: &[NodeId]| by.len() >= 2;
        assert_eq!(
            leader.record_ack(NodeId(1), Index(5), 3, majority),
            [],
            "a duplicate"
        );
        assert_eq!(leader.record_ack(NodeId(2), Index(6), 1, majority), [Index(6)]);
        let range = |first, end| (Index(first), Index(end));
        assert_eq!(
            leader.overdue_at(NodeId(3), Time(9), 9),
            [range(5, 6), range(7, 8)]
        );
        assert_eq!(leader.overdue_at(NodeId(3), Time(8), 9), [], "too early");
        assert_eq!(leader.overdue_at(NodeId(1), Time(9), 9), []);
        assert_eq!(
            leader.record_ack(NodeId(3), Index(1), 9, majority),
            [Index(5), Index(7)]
        );
    }
}
