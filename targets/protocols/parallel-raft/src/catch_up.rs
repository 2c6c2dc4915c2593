//! Catch-up: fetches missing committed entries from another node, or a snapshot if they were compacted.

use splitbrain_consensus::{Effect, NodeId, Time, Version};

use crate::ParallelRaft;
use crate::message::{Entry, Index, Message, Payload, Record, Snapshot};
use crate::node::{MESSAGE_BYTES_MAX, RoleState};

/// The number of heartbeat intervals after which an unanswered [`Message::Learn`] is retried.
const RETRY_AFTER_HEARTBEATS: u64 = 2;

/// The state of catch-up.
#[derive(Debug, Default)]
pub(crate) struct CatchUpState {
    /// When the outstanding request was sent, if there is one.
    requested_at: Option<Time>,
    /// The first committed entry that is missing here, and when that was noticed.
    missing: (Index, Time),
    pub(crate) incoming: Option<IncomingSnapshot>,
    /// The log position that makes the installed snapshot durable.
    pub(crate) restored_position: u64,
}

/// A partially received snapshot.
#[derive(Debug)]
pub(crate) struct IncomingSnapshot {
    index: Index,
    data: Vec<u8>,
}

impl IncomingSnapshot {
    /// Its index and the number of bytes received.
    fn part(&self) -> (Index, u64) {
        (self.index, self.data.len() as u64)
    }
}

impl ParallelRaft {
    /// Starts catch-up once a committed entry has been missing for longer than the timeout.
    pub(crate) fn catch_up_if_overdue(&mut self, leader: NodeId) {
        let first = self.log.committed_prefix().next();
        if first > self.follower.whole {
            return;
        }
        let missing = &mut self.catch_up.missing;
        if missing.0 != first {
            *missing = (first, self.now);
        }
        if self.now.micros_since(missing.1) >= self.options.missing_entry_timeout_us {
            self.catch_up_if_behind(leader);
        }
    }

    /// Requests missing committed entries from the leader, unless a recent request is outstanding.
    pub(crate) fn catch_up_if_behind(&mut self, leader: NodeId) {
        if self.log.committed_prefix() >= self.follower.whole {
            return;
        }
        let timeout_us = RETRY_AFTER_HEARTBEATS * self.options.heartbeat_interval_us;
        let requested_at = self.catch_up.requested_at;
        if requested_at.is_some_and(|at| self.now.micros_since(at) < timeout_us) {
            return;
        }
        self.catch_up.requested_at = Some(self.now);
        let part = self.catch_up.incoming.as_ref().map(IncomingSnapshot::part);
        let first = self.log.committed_prefix().next();
        self.out.send(leader, Message::Learn { first, part });
    }

    /// Handles a request for the committed entries from `first` on.
    pub(crate) fn on_learn(&mut self, from: NodeId, first: Index, part: Option<(Index, u64)>) {
        if first <= self.log.base() {
            self.send_snapshot_chunk(from, part);
            return;
        }
        let (end, most) = (
            self.log.committed_prefix().next(),
            self.options.message_entries_max,
        );
        let entries = self.log.range(first, end, most, MESSAGE_BYTES_MAX);
        if !entries.is_empty() {
            self.out.send(from, Message::Learned { first, entries });
        }
    }

    pub(crate) fn on_learned(&mut self, from: NodeId, first: Index, entries: Vec<Entry>) {
        let before = self.log.committed_prefix();
        if first > before.next() {
            return; // Outdated: it would leave a hole.
        }
        for (index, entry) in (first.0..).map(Index).zip(entries) {
            if index <= before {
                continue;
            }
            let stored = self.log.get(index).map(|stored| &stored.entry.payload);
            if stored == Some(&entry.payload) {
                self.log.commit(index);
            } else {
                self.accept(index, entry, true);
            }
        }
        self.apply_committed();
        // A duplicate response makes no progress and must not trigger another request.
        if self.log.committed_prefix() > before {
            self.catch_up.requested_at = None;
            self.catch_up_if_behind(from);
        }
    }

    /// Stores the snapshot that the host has taken, and compacts the log.
    pub(crate) fn store_snapshot(&mut self, index: Index, data: Vec<u8>) {
        self.applier.snapshot_requested = false;
        if index <= self.log.snapshot_index() {
            return; // A newer snapshot was installed in the meantime.
        }
        let keep = self.options.snapshot_trailing_entries;
        self.log.compact(Snapshot { index, data }, keep);
        self.rewrite_records();
    }

    /// Replaces the durable log with the vote, the snapshot and the entries after it.
    fn rewrite_records(&mut self) -> u64 {
        let vote = Record::Vote {
            term: self.term,
            voted_for: self.voted_for,
        };
        let snapshot = self.log.snapshot().cloned().map(Record::Snapshot);
        let entries = self.log.entries_from(self.log.snapshot_index().next());
        let entries = entries.map(|(index, entry)| Record::Entry {
            index,
            entry: entry.clone(),
        });
        let began = Record::Began(self.follower.began);
        let records = [vote].into_iter().chain(snapshot).chain(entries).chain([began]);
        let records = records.collect();
        self.out.replace_records(records)
    }

    /// Sends the next chunk of the snapshot, or the first if the requester has part of a different one.
    fn send_snapshot_chunk(&mut self, to: NodeId, part: Option<(Index, u64)>) {
        let Some(snapshot) = self.log.snapshot() else {
            return;
        };
        let has = part
            .filter(|(index, _)| *index == snapshot.index)
            .map_or(0, |(_, bytes)| bytes);
        let size = snapshot.data.len();
        let start = usize::try_from(has).unwrap_or(usize::MAX).min(size);
        let end = start.saturating_add(self.options.snapshot_piece_bytes).min(size);
        let piece = Message::SnapshotPiece {
            index: snapshot.index,
            offset: start as u64,
            bytes: snapshot.data[start..end].to_vec(),
            done: end == size,
        };
        self.out.send(to, piece);
    }

    /// Appends a chunk, and installs the snapshot once it is complete.
    pub(crate) fn on_snapshot_chunk(
        &mut self,
        from: NodeId,
        index: Index,
        offset: u64,
        bytes: &[u8],
        done: bool,
    ) {
        // A leader already has every committed entry.
        if index <= self.log.committed_prefix() || matches!(self.role, RoleState::Leader(_)) {
            return;
        }
        let incoming = &mut self.catch_up.incoming;
        if offset == 0 && incoming.as_ref().is_none_or(|incoming| incoming.index != index) {
            let data = Vec::new();
            *incoming = Some(IncomingSnapshot { index, data });
        }
        // Drop duplicate and out-of-order chunks. A missing chunk is requested again.
        let is_next = |incoming: &mut IncomingSnapshot| incoming.part() == (index, offset);
        let Some(mut incoming) = incoming.take_if(is_next) else {
            return;
        };
        incoming.data.extend_from_slice(bytes);
        self.catch_up.requested_at = None;
        if done {
            let data = incoming.data;
            self.install_snapshot(Snapshot { index, data });
            self.catch_up.restored_position = self.rewrite_records();
            self.apply_committed();
        } else {
            self.catch_up.incoming = Some(incoming);
        }
        self.catch_up_if_behind(from);
    }

    /// Installs a local or received snapshot. Later entries are kept, and those that were already applied are applied
    /// again, because the snapshot does not include them.
    pub(crate) fn install_snapshot(&mut self, snapshot: Snapshot) {
        let index = snapshot.index;
        self.out.effect(Effect::Restore {
            snapshot: snapshot.data.clone(),
            version: Version(index.0),
        });
        self.log.compact(snapshot, 0);
        self.applier.applied = index;
        self.applier.beyond = self.applier.beyond.split_off(&index.next());
        for index in &self.applier.beyond {
            if let Some(stored) = self.log.get(*index)
                && let Payload::Command { command, .. } = &stored.entry.payload
            {
                self.out.effect(Effect::Apply {
                    version: Version(index.0),
                    origin: None,
                    command: command.clone(),
                });
            }
        }
        self.applier.advance_prefix();
    }
}
