//! Taking snapshots, and transferring them to nodes that need compacted slots.

use splitbrain_consensus::{Effect, NodeId, Version};

use crate::message::{Message, Record, Slot, Snapshot};
use crate::paxos::RoleState;
use crate::{Mutant, Paxos};

/// A partially received snapshot.
#[derive(Debug)]
pub(crate) struct IncomingSnapshot {
    pub(crate) slot: Slot,
    data: Vec<u8>,
}

impl IncomingSnapshot {
    /// The snapshot's slot, and the number of bytes received.
    pub(crate) fn part(&self) -> (Slot, u64) {
        (self.slot, self.data.len() as u64)
    }
}

impl Paxos {
    /// Whether enough has been applied since the last snapshot.
    pub(crate) fn is_snapshot_due(&self) -> bool {
        let due_at = self.acceptor.log.snapshot_slot().0 + self.options.snapshot_threshold_slots;
        self.learner.applied.0 >= due_at && !self.learner.snapshot_requested
    }

    pub(crate) fn request_snapshot(&mut self) {
        self.learner.snapshot_requested = true;
        let version = Version(self.learner.applied.0);
        self.out.effect(Effect::TakeSnapshot { version });
    }

    /// Stores the snapshot that the host took, and compacts the log.
    pub(crate) fn store_snapshot(&mut self, slot: Slot, data: Vec<u8>) {
        self.learner.snapshot_requested = false;
        // A newer snapshot from another node is installed, or a mutant has applied slots that are not chosen.
        if slot <= self.acceptor.log.snapshot_slot() || slot > self.learner.chosen {
            return;
        }
        let keep = self.options.snapshot_trailing_slots;
        self.acceptor.log.compact(Snapshot { slot, data }, keep);
        self.rewrite_records();
    }

    /// Replaces the write-ahead log with the promise, the snapshot and the proposals accepted after it.
    fn rewrite_records(&mut self) -> u64 {
        let log = &self.acceptor.log;
        let promised = Record::Promised(self.acceptor.promised);
        let snapshot = log.snapshot().cloned().map(Record::Snapshot);
        let accepted = match self.is(Mutant::AcceptanceForgotten) {
            true => Vec::new(),
            false => log.after_snapshot(),
        };
        let accepted = accepted
            .into_iter()
            .map(|(slot, vote)| Record::Accepted { slot, vote });
        let records = [promised].into_iter().chain(snapshot).chain(accepted);
        self.out.replace_records(records.collect())
    }

    /// Sends the next snapshot chunk, or the first one if `part` does not refer to this node's current
    /// snapshot.
    pub(crate) fn send_snapshot_chunk(&mut self, to: NodeId, part: Option<(Slot, u64)>) {
        let Some(snapshot) = self.acceptor.log.snapshot() else {
            return;
        };
        let received = part
            .filter(|(slot, _)| *slot == snapshot.slot)
            .map_or(0, |(_, bytes)| bytes);
        let size = snapshot.data.len();
        let start = usize::try_from(received).unwrap_or(usize::MAX).min(size);
        let end = start.saturating_add(self.options.snapshot_piece_bytes).min(size);
        let chunk = Message::SnapshotPiece {
            slot: snapshot.slot,
            offset: start as u64,
            bytes: snapshot.data[start..end].to_vec(),
            done: end == size,
        };
        self.out.send(to, chunk);
    }

    /// Handles a chunk of another node's snapshot, and installs the snapshot once it is complete.
    pub(crate) fn on_snapshot_chunk(
        &mut self,
        from: NodeId,
        slot: Slot,
        offset: u64,
        bytes: &[u8],
        done: bool,
    ) {
        // A leader needs no snapshot, because it proposes in every slot whose value it does not know.
        if slot <= self.learner.chosen || matches!(self.role, RoleState::Leader(_)) {
            return;
        }
        let incoming = &mut self.learner.incoming;
        if offset == 0 && incoming.as_ref().is_none_or(|incoming| incoming.slot != slot) {
            let data = Vec::new();
            *incoming = Some(IncomingSnapshot { slot, data });
        }
        // A duplicate or out-of-order chunk is dropped. This node requests any missing chunk again.
        let is_next = |incoming: &mut IncomingSnapshot| incoming.part() == (slot, offset);
        let Some(mut incoming) = incoming.take_if(is_next) else {
            return;
        };
        incoming.data.extend_from_slice(bytes);
        self.learner.requested_at = None;
        if matches!(self.role, RoleState::Candidate(_)) {
            self.reset_election_timer();
        }
        if !done {
            self.learner.incoming = Some(incoming);
            self.request_chosen(from);
            return;
        }
        let data = incoming.data;
        self.restore_snapshot(Snapshot { slot, data });
        self.learner.restored_position = self.rewrite_records();
        self.advance();
        self.catch_up_if_behind(from);
        self.lead_if_promised();
    }

    /// Restores a snapshot, either during recovery or from another node. Accepted values in later slots are
    /// retained.
    pub(crate) fn restore_snapshot(&mut self, snapshot: Snapshot) {
        let slot = snapshot.slot;
        self.out.effect(Effect::Restore {
            snapshot: snapshot.data.clone(),
            version: Version(slot.0),
        });
        self.acceptor.log.compact(snapshot, 0);
        (self.learner.chosen, self.learner.applied) = (slot, slot);
        self.fail_compacted_requests(slot);
    }
}
