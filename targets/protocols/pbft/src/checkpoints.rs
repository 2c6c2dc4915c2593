//! Checkpoints and garbage collection of the log (OSDI 1999, §4.3), and state transfer to lagging replicas.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, NodeId, Time, Version};

use crate::digest::Digest;
use crate::message::{Message, Record, Seq};
use crate::requests::Executed;
use crate::{Mutant, Pbft};

/// The number of checkpoint messages retained per replica.
const ANNOUNCED_MAX: usize = 4;

/// The replicated state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct State {
    executed: Executed,
    /// The state machine's own encoding.
    machine: Vec<u8>,
}

/// A checkpoint stored at this replica.
#[derive(Clone, Debug)]
pub(crate) struct Checkpoint {
    pub(crate) digest: Digest,
    /// The encoded state.
    state: Vec<u8>,
}

impl Checkpoint {
    /// Returns the chunk at `offset`, labeled as part of checkpoint `seq`.
    pub(crate) fn chunk(&self, seq: Seq, offset: u64, bytes_max: usize) -> Message {
        let size = self.state.len();
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(size);
        let end = start.saturating_add(bytes_max).min(size);
        Message::Piece {
            seq,
            offset: start as u64,
            bytes: self.state[start..end].to_vec(),
            done: end == size,
        }
    }
}

/// An incoming state transfer.
#[derive(Debug)]
pub(crate) struct StateTransfer {
    seq: Seq,
    digest: Digest,
    state: Vec<u8>,
    /// The current source, as an index into the replicas that have the checkpoint.
    source: usize,
    requested_at: Time,
}

#[derive(Debug, Default)]
pub(crate) struct Checkpoints {
    /// This replica's checkpoints, starting at the stable one.
    pub(crate) own: BTreeMap<Seq, Checkpoint>,
    /// The latest checkpoints that each replica has announced.
    announced: BTreeMap<NodeId, BTreeMap<Seq, Digest>>,
    /// The executed requests at the time of each snapshot requested from the host.
    pending_snapshots: BTreeMap<Seq, Executed>,
    pub(crate) incoming: Option<StateTransfer>,
}

impl Checkpoints {
    /// The latest local checkpoint.
    pub(crate) fn newest(&self) -> Option<Seq> {
        self.own.keys().next_back().copied()
    }

    fn note(&mut self, node: NodeId, seq: Seq, digest: Digest) {
        let announced = self.announced.entry(node).or_default();
        announced.entry(seq).or_insert(digest);
        if announced.len() > ANNOUNCED_MAX {
            announced.pop_first();
        }
    }

    /// The replicas that have announced this checkpoint.
    fn holders(&self, seq: Seq, digest: Digest) -> Vec<NodeId> {
        let has = |announced: &BTreeMap<Seq, Digest>| announced.get(&seq) == Some(&digest);
        let holders = self.announced.iter().filter(|(_, announced)| has(announced));
        holders.map(|(id, _)| *id).collect()
    }

    /// The latest checkpoint after `than` that at least `threshold` replicas have announced.
    fn latest(&self, than: Seq, threshold: usize) -> Option<(Seq, Digest)> {
        let all = self.announced.values().flatten().filter(|(seq, _)| **seq > than);
        let all = all.map(|(seq, digest)| (*seq, *digest));
        all.filter(|(seq, digest)| self.holders(*seq, *digest).len() >= threshold)
            .max()
    }
}

impl Pbft {
    pub(crate) fn take_checkpoint_if_due(&mut self) {
        let seq = self.execution.executed;
        if seq.0.is_multiple_of(self.options.checkpoint_interval) {
            let executed = self.execution.done.clone();
            self.checkpoints.pending_snapshots.insert(seq, executed);
            self.out.effect(Effect::TakeSnapshot {
                version: Version(seq.0),
            });
        }
    }

    /// Turns the snapshot that the host has taken into a checkpoint.
    pub(crate) fn on_snapshot(&mut self, seq: Seq, machine: Vec<u8>) {
        let Some(executed) = self.checkpoints.pending_snapshots.remove(&seq) else {
            return;
        };
        // Skip obsolete checkpoints, but keep the one at the low water mark: few replicas may have it.
        if seq < self.log.stable || self.checkpoints.own.contains_key(&seq) {
            return;
        }
        let state = State { executed, machine };
        let state = postcard::to_vec(&state).expect("a state always encodes");
        let digest = Digest::of_bytes(&state);
        self.out.record(Record::Checkpoint {
            seq,
            state: state.clone(),
            stable: false,
        });
        self.checkpoints.own.insert(seq, Checkpoint { digest, state });
        self.broadcast_after_sync(&Message::Checkpoint { seq, digest });
        self.on_checkpoint(self.id, seq, digest);
    }

    /// Handles a checkpoint message. A checkpoint is stable once a quorum has it.
    pub(crate) fn on_checkpoint(&mut self, from: NodeId, seq: Seq, digest: Digest) {
        if seq < self.log.stable {
            return;
        }
        self.checkpoints.note(from, seq, digest);
        let is_local = self
            .checkpoints
            .own
            .get(&seq)
            .is_some_and(|own| own.digest == digest);
        let holders = self.checkpoints.holders(seq, digest).len();
        if is_local && seq > self.log.stable && holders >= self.size.quorum() {
            self.make_stable(seq);
        }
    }

    /// Makes a local checkpoint the stable one, and discards the log up to it.
    fn make_stable(&mut self, seq: Seq) -> u64 {
        self.log.prune(seq);
        self.checkpoints.own = self.checkpoints.own.split_off(&seq);
        self.last_assigned = self.last_assigned.max(seq);
        let position = self.rewrite_records();
        self.assign_sequence_numbers();
        position
    }

    /// Replaces the durable log with the view, the checkpoints, and the entries after the stable checkpoint.
    fn rewrite_records(&mut self) -> u64 {
        let mut records = vec![Record::View(self.view)];
        let stable = self.log.stable;
        records.extend(self.checkpoints.own.iter().map(|(seq, own)| Record::Checkpoint {
            seq: *seq,
            state: own.state.clone(),
            stable: *seq == stable,
        }));
        for (seq, slot) in &self.log.slots {
            let seq = *seq;
            for (digest, view) in &slot.pre_prepared {
                if let Some(value) = slot.value(*digest).cloned() {
                    let view = *view;
                    records.push(Record::PrePrepared { seq, view, value });
                }
            }
            if let Some((view, digest)) = slot.prepared {
                records.push(Record::Prepared { seq, view, digest });
            }
            let is_prepared = |digest| slot.prepared.is_some_and(|(_, prepared)| prepared == digest);
            if let Some(digest) = slot.committed.filter(|digest| !is_prepared(*digest))
                && let Some(value) = slot.value(digest).cloned()
            {
                records.push(Record::Learned { seq, value });
            }
        }
        self.out.replace_records(records)
    }

    pub(crate) fn replay_checkpoint(&mut self, seq: Seq, state: Vec<u8>, stable: bool) {
        let digest = Digest::of_bytes(&state);
        self.checkpoints.own.insert(seq, Checkpoint { digest, state });
        self.checkpoints.note(self.id, seq, digest);
        if stable {
            self.log.prune(seq);
        }
    }

    /// Restores the state from a local checkpoint. Returns false if it is missing or cannot be decoded.
    pub(crate) fn restore_checkpoint(&mut self, seq: Seq) -> bool {
        let own = self.checkpoints.own.get(&seq);
        let Some(state) = own.and_then(|own| postcard::from_bytes::<State>(&own.state).ok()) else {
            return false;
        };
        self.out.effect(Effect::Restore {
            snapshot: state.machine,
            version: Version(seq.0),
        });
        (self.execution.executed, self.execution.done) = (seq, state.executed);
        self.waiting.drop_executed(&self.execution.done);
        true
    }

    /// Whether checkpoint `seq` is useful: it is ahead of execution and not below the low water mark.
    fn needs_state(&self, seq: Seq) -> bool {
        seq > self.execution.executed && seq >= self.log.stable
    }

    /// Cancels a state transfer that is no longer needed, since installing it would roll the state back.
    fn drop_outdated_state(&mut self) {
        let incoming = self.checkpoints.incoming.as_ref();
        if incoming.is_some_and(|incoming| !self.needs_state(incoming.seq)) {
            self.checkpoints.incoming = None;
        }
    }

    /// If execution has stalled, fetches a checkpoint that f + 1 replicas have announced.
    pub(crate) fn fetch_if_stuck(&mut self) {
        self.drop_outdated_state();
        let threshold = match self.is(Mutant::StateNotChecked) {
            true => 1,
            false => self.size.weak(),
        };
        let since = |time| self.now.micros_since(time);
        let is_stuck = since(self.execution.at) >= self.options.view_change_timeout_us / 2;
        let transfer = self.checkpoints.incoming.as_ref();
        let is_late = transfer
            .is_none_or(|incoming| since(incoming.requested_at) >= self.options.retransmit_timeout_us);
        if !is_stuck || !is_late {
            return;
        }
        let latest = self.checkpoints.latest(self.execution.executed, threshold);
        let latest = latest.filter(|(seq, _)| self.needs_state(*seq));
        match &mut self.checkpoints.incoming {
            Some(incoming) if latest.is_none_or(|(seq, _)| seq <= incoming.seq) => incoming.source += 1,
            incoming => {
                *incoming = latest.map(|(seq, digest)| StateTransfer {
                    seq,
                    digest,
                    state: Vec::new(),
                    source: 0,
                    requested_at: self.now,
                });
            }
        }
        self.fetch();
    }

    /// Requests the next chunk.
    fn fetch(&mut self) {
        let Some(incoming) = &mut self.checkpoints.incoming else {
            return;
        };
        incoming.requested_at = self.now;
        let (seq, digest, source) = (incoming.seq, incoming.digest, incoming.source);
        let offset = incoming.state.len() as u64;
        let mut holders = self.checkpoints.holders(seq, digest);
        holders.retain(|id| *id != self.id);
        match holders.len() {
            0 => self.checkpoints.incoming = None,
            count => self
                .out
                .send(holders[source % count], Message::Fetch { seq, offset }),
        }
    }

    pub(crate) fn on_fetch(&mut self, from: NodeId, seq: Seq, offset: u64) {
        if let Some(own) = self.checkpoints.own.get(&seq) {
            let chunk = own.chunk(seq, offset, self.options.state_piece_bytes);
            self.out.send(from, chunk);
        }
    }

    /// Appends a chunk. Installs the checkpoint once it is complete and matches the announced digest.
    pub(crate) fn on_chunk(&mut self, seq: Seq, offset: u64, bytes: &[u8], done: bool) {
        self.drop_outdated_state();
        let is_next = |incoming: &mut StateTransfer| {
            (incoming.seq, incoming.state.len() as u64) == (seq, offset) && !bytes.is_empty()
        };
        let Some(mut incoming) = self.checkpoints.incoming.take_if(is_next) else {
            return;
        };
        incoming.state.extend_from_slice(bytes);
        if !done {
            self.checkpoints.incoming = Some(incoming);
            self.fetch();
            return;
        }
        let digest_matches = Digest::of_bytes(&incoming.state) == incoming.digest;
        if !digest_matches && !self.is(Mutant::StateNotChecked) {
            // Digest mismatch: restart the transfer from the next replica.
            incoming.state.clear();
            incoming.source += 1;
            self.checkpoints.incoming = Some(incoming);
            self.fetch();
            return;
        }
        let StateTransfer { digest, state, .. } = incoming;
        self.checkpoints.own.insert(seq, Checkpoint { digest, state });
        self.checkpoints.note(self.id, seq, digest);
        if !self.restore_checkpoint(seq) {
            self.checkpoints.own.remove(&seq);
            return;
        }
        self.execution.restored_position = self.make_stable(seq);
        self.broadcast_after_sync(&Message::Checkpoint { seq, digest });
        self.mark_skipped_requests();
        self.advance();
    }
}
