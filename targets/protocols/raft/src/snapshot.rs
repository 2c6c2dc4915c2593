//! Taking snapshots, and installing the leader's (§7).

use splitbrain_consensus::{Effect, NodeId, Version, branches};

use crate::benchmark::BenchmarkMutant;
use crate::membership::{Membership, MembershipHistory};
use crate::message::{AppendOutcome, Index, LogPosition, Message, Payload, Snapshot};
use crate::{Mutant, Raft};

/// The maximum number of entries that the mutant omits from a snapshot.
const FORGOTTEN_ENTRIES: usize = 8;

/// A leader defers a snapshot for a lagging follower only up to this multiple of the snapshot threshold,
/// which bounds its log.
const DEFERRAL_FACTOR_MAX: u64 = 100;

/// A partially received snapshot.
#[derive(Debug)]
pub(crate) struct IncomingSnapshot {
    last: LogPosition,
    data: Vec<u8>,
}

impl Raft {
    /// Requests a snapshot from the host once enough entries have been applied since the last one.
    pub(crate) fn request_snapshot_if_due(&mut self) {
        let since = self.last_applied.0.saturating_sub(self.log.snapshot_index().0);
        let threshold = self.options.snapshot_threshold_entries;
        if since < threshold || self.snapshot_requested {
            return;
        }
        // A new snapshot would restart the follower's transfer, which would never finish if snapshots were
        // taken faster than they are sent.
        if self.has_follower_catching_up() && since < threshold.saturating_mul(DEFERRAL_FACTOR_MAX) {
            return;
        }
        self.snapshot_requested = true;
        self.effect(Effect::TakeSnapshot {
            version: Version(self.last_applied.0),
        });
        if self.is(Mutant::SnapshotForgetsLast) {
            self.move_last_effect_before_applied(FORGOTTEN_ENTRIES);
        }
    }

    /// Whether this node is the leader and a responsive follower is catching up from its snapshot.
    fn has_follower_catching_up(&self) -> bool {
        let followers = self.role.leader_state().into_iter();
        followers
            .flat_map(|leader| leader.progress.values())
            .any(|follower| {
                follower.is_catching_up
                    && self.now.micros_since(follower.acked_at) < self.options.election_timeout_us
            })
    }

    /// Stores the snapshot that the host took, and compacts the log.
    pub(crate) fn store_snapshot(&mut self, index: Index, data: Vec<u8>) {
        self.snapshot_requested = false;
        if index <= self.log.snapshot_index() {
            return; // A newer snapshot from the leader is already installed.
        }
        // Only a mutant applies entries that are no longer in the log.
        let Some(term) = self.log.term_at(index) else {
            return;
        };
        let membership = self.memberships.at(index).clone();
        let last = LogPosition { term, index };
        self.log.compact(
            Snapshot {
                last,
                membership,
                data,
            },
            self.options.snapshot_trailing_entries,
        );
        self.memberships.compact(index);
        self.rewrite_records();
    }

    /// Handles a chunk of the leader's snapshot, and installs the snapshot after the last chunk (figure 13).
    pub(crate) fn on_install_snapshot(&mut self, from: NodeId, chunk: SnapshotChunk, round: u64) {
        self.follow(from);
        self.acked_round = self.acked_round.max(round);
        let last = chunk.last;
        branches::report("raft/snapshot-outdated", last.index <= self.commit_index);
        if last.index <= self.commit_index {
            self.respond_matched(from, last.index, round);
            return;
        }
        let restart = self
            .incoming_snapshot
            .as_ref()
            .is_none_or(|incoming| incoming.last != last);
        if restart {
            self.incoming_snapshot = Some(IncomingSnapshot {
                last,
                data: Vec::new(),
            });
        }
        let incoming = self.incoming_snapshot.as_mut().expect("just set");
        // The response to a duplicate or out-of-order chunk contains the expected offset.
        let fits = incoming.data.len() as u64 == chunk.offset;
        if fits {
            incoming.data.extend_from_slice(&chunk.bytes);
        }
        if !(fits && chunk.done) {
            let received = incoming.data.len() as u64;
            let reply = Message::InstallSnapshotReply {
                term: self.term,
                last,
                received,
                round,
            };
            self.respond_to_leader(from, Index(0), reply);
            return;
        }
        branches::report("raft/snapshot-installed", true);
        let data = std::mem::take(&mut incoming.data);
        self.incoming_snapshot = None;
        let membership = match self.has(BenchmarkMutant::SnapshotKeepsOldMembers) {
            true => self.memberships.current().clone(),
            false => chunk.membership,
        };
        if self.has(BenchmarkMutant::PurgedWritesRetried) {
            self.retry_writes_up_to(last.index);
        }
        self.restore_snapshot(Snapshot {
            last,
            membership,
            data,
        });
        self.rewrite_records();
        if self.has(BenchmarkMutant::LogResetBeforeSnapshot) {
            self.reset_log_without_snapshot(last);
        }
        self.respond_matched(from, last.index, round);
    }

    /// For a mutant: submits the unapplied writes of this node's clients again.
    fn retry_writes_up_to(&mut self, last: Index) {
        let purged = self
            .log
            .iter()
            .filter(|entry| self.last_applied < entry.index && entry.index <= last);
        let writes = purged.filter_map(|entry| match entry.payload {
            Payload::Command { id, .. } if self.is_local_request(id) => Some((id, entry.payload.clone())),
            _ => None,
        });
        for (id, payload) in writes.collect::<Vec<_>>() {
            self.submit(id, payload);
        }
    }

    /// Restores a snapshot, either during recovery or from the leader.
    pub(crate) fn restore_snapshot(&mut self, snapshot: Snapshot) {
        let (last, membership) = (snapshot.last, snapshot.membership.clone());
        // The mutant affects only a running follower. A recovering node has no state yet.
        if self.last_applied == Index(0) || !self.is(Mutant::SnapshotNotRestored) {
            let version = Version(last.index.0);
            self.effect(Effect::Restore {
                snapshot: snapshot.data.clone(),
                version,
            });
        }
        self.log.install(snapshot);
        self.memberships = MembershipHistory::new(last.index, membership);
        for entry in self.log.iter() {
            self.memberships.record_entry(entry);
        }
        if self.log.last_index() == last.index {
            // No part of this log is durable until the snapshot is, because the entries on disk may conflict
            // with it.
            self.durable.truncated(Index(1));
            // Any entries that were discarded were never applied.
            self.reader.local_floor = self.reader.local_floor.min(last.index);
        }
        self.commit_index = self.commit_index.max(last.index);
        self.last_applied = self.last_applied.max(last.index);
        self.serve_applied_reads();
    }

    fn respond_matched(&mut self, leader: NodeId, match_index: Index, round: u64) {
        let outcome = AppendOutcome::Matched { match_index };
        self.respond_to_leader(
            leader,
            match_index,
            Message::AppendEntriesReply {
                term: self.term,
                round,
                outcome,
            },
        );
    }
}

/// The fields of `InstallSnapshot` other than the term and the heartbeat round.
pub(crate) struct SnapshotChunk {
    pub(crate) last: LogPosition,
    pub(crate) membership: Membership,
    pub(crate) offset: u64,
    pub(crate) bytes: Vec<u8>,
    pub(crate) done: bool,
}
