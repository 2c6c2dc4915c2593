//! The follower's and observer's side of the protocol (DSN paper, §IV; Medeiros 2012, §3.1 and §3.3).

use splitbrain_consensus::{CatchUp, NodeId, Time, branches};

use crate::Zab;
use crate::benchmark::BenchmarkMutant;
use crate::channel::{Channel, Connection};
use crate::message::{Epoch, Observers, Packet, Snapshot, Txn, Zxid};
use crate::mutants::Mutant;
use crate::state::State;

/// Volatile state on a learner.
#[derive(Debug)]
pub(crate) struct Learner {
    pub(crate) leader: NodeId,
    pub(crate) channel: Channel,
    pub(crate) last_contact: Time,
    since: Time,
    pub(crate) stage: Stage,
    /// The last acknowledged proposal.
    acked: Zxid,
}

/// A learner's progress through the phases.
#[derive(Debug)]
pub(crate) enum Stage {
    /// Discovery: waiting for `LeaderInfo`.
    Discovery,
    /// Discovery: persisting the accepted epoch. `counts` is false if the learner had already accepted it.
    AcceptingEpoch { epoch: Epoch, counts: bool },
    /// Synchronization: receiving the leader's history.
    Synchronization(IncomingHistory),
    /// Synchronization: persisting that history, up to `last`.
    PersistingHistory { epoch: Epoch, last: Zxid },
    /// Synchronization: waiting for `UpToDate`.
    Synchronized,
    /// Broadcast: serving clients.
    Broadcast,
}

/// The leader's history, buffered until `NewLeader`.
#[derive(Debug, Default)]
pub(crate) struct IncomingHistory {
    /// The zxid after which to truncate the local log, if the leader sent `Trunc`.
    keep: Option<Zxid>,
    snapshot: Option<Snapshot>,
    txns: Vec<Txn>,
}

impl Learner {
    pub(crate) fn new(zab: &Zab, leader: NodeId, connection: Connection) -> Self {
        let mut channel = Channel::new(connection, false, zab.options.retransmit_timeout_us);
        let accepted_epoch = zab.accepted_epoch;
        channel.send(match zab.is_observer() {
            true => Packet::ObserverInfo { accepted_epoch },
            false => Packet::FollowerInfo { accepted_epoch },
        });
        Self {
            leader,
            channel,
            last_contact: zab.now,
            since: zab.now,
            stage: Stage::Discovery,
            acked: Zxid(0),
        }
    }

    /// The kind of synchronization in progress.
    pub(crate) fn catch_up(&self) -> CatchUp {
        match &self.stage {
            Stage::Synchronization(incoming) if incoming.snapshot.is_some() => CatchUp::Snapshot,
            Stage::Synchronization(_) | Stage::PersistingHistory { .. } | Stage::Synchronized => {
                CatchUp::History
            }
            Stage::Discovery | Stage::AcceptingEpoch { .. } | Stage::Broadcast => CatchUp::None,
        }
    }

    pub(crate) fn serves(&self) -> bool {
        matches!(self.stage, Stage::Broadcast)
    }
}

impl Zab {
    fn learner(&mut self) -> Option<&mut Learner> {
        match &mut self.state {
            State::Learning(learner) => Some(learner),
            _ => None,
        }
    }

    /// Sends a packet to the leader.
    pub(crate) fn send_to_leader(&mut self, packet: Packet) {
        if let Some(learner) = self.learner() {
            learner.channel.send(packet);
        }
    }

    /// When the learner times out and returns to leader election.
    pub(crate) fn learner_deadline(&self, learner: &Learner) -> Time {
        let mut deadline = learner.last_contact.plus_micros(self.options.learner_limit_us());
        if learner.serves() {
            return deadline;
        }
        if !learner.channel.has_received() {
            // The leader may not know yet that it was elected, because its `finalizeWait` may have started
            // later.
            deadline = deadline.plus_micros(2 * self.options.election_wait_us);
        }
        deadline.min(learner.since.plus_micros(self.options.init_limit_us()))
    }

    pub(crate) fn learner_tick(&mut self) {
        let State::Learning(learner) = &self.state else {
            return;
        };
        if self.now >= self.learner_deadline(learner) || learner.channel.is_queue_full() {
            self.look_for_leader();
        }
    }

    pub(crate) fn on_packet_from_leader(&mut self, packet: Packet) {
        match packet {
            Packet::LeaderInfo { epoch } => self.on_leader_info(epoch),
            Packet::Diff { zxid } => {
                self.claimed_zxid = self.has(BenchmarkMutant::ZxidAdvancedBeforeDiff).then_some(zxid);
            }
            Packet::Trunc { zxid } => {
                branches::report("zab/log-truncated", true);
                if let Some(incoming) = self.incoming() {
                    incoming.keep = Some(zxid);
                }
            }
            Packet::Snap {
                zxid,
                position,
                observers,
                piece,
            } => self.on_snap(zxid, position, observers, &piece),
            Packet::Proposal(txn) => self.on_proposal(txn),
            Packet::NewLeader { epoch } => self.on_new_leader(epoch),
            Packet::UpToDate { zxid } => self.on_up_to_date(zxid),
            Packet::Commit { zxid } => {
                assert!(
                    !self.has(BenchmarkMutant::CommitBeforeUpToDate) || self.serves(),
                    "a commit matches no pending proposal; restart the server"
                );
                self.commit(zxid);
            }
            Packet::Inform(txn) => {
                let zxid = txn.zxid;
                self.append(txn);
                self.commit(zxid);
            }
            Packet::Ping => self.send_to_leader(Packet::Ping),
            Packet::Sync { id } => self.on_synced(id),
            // Only learners send these.
            Packet::FollowerInfo { .. }
            | Packet::ObserverInfo { .. }
            | Packet::AckEpoch { .. }
            | Packet::Ack { .. }
            | Packet::Request(_) => {}
        }
        self.advance_learning();
    }

    fn incoming(&mut self) -> Option<&mut IncomingHistory> {
        match &mut self.learner()?.stage {
            Stage::Synchronization(incoming) => Some(incoming),
            _ => None,
        }
    }

    /// Accepts the proposed epoch, unless a later one is already accepted (Medeiros 2012, algorithm 1, lines
    /// 9 to 15).
    fn on_leader_info(&mut self, epoch: Epoch) {
        branches::report("zab/older-epoch-refused", epoch < self.accepted_epoch);
        if epoch < self.accepted_epoch {
            self.look_for_leader();
            return;
        }
        let counts = epoch > self.accepted_epoch;
        if counts {
            self.accept_epoch(epoch);
        }
        if let Some(learner) = self.learner() {
            learner.stage = Stage::AcceptingEpoch { epoch, counts };
        }
    }

    fn on_snap(&mut self, zxid: Zxid, position: u64, observers: Observers, piece: &[u8]) {
        let Some(incoming) = self.incoming() else { return };
        let snapshot = incoming.snapshot.get_or_insert_with(|| Snapshot {
            zxid,
            position,
            observers,
            data: Vec::new(),
        });
        snapshot.data.extend_from_slice(piece);
    }

    /// For a mutant: keeps the snapshot of an interrupted synchronization, in memory only. A proposal after the
    /// snapshot shows that it is complete.
    pub(crate) fn load_incoming_snapshot(&mut self) {
        let complete = self.incoming().filter(|incoming| !incoming.txns.is_empty());
        if let Some(snapshot) = complete.and_then(|incoming| incoming.snapshot.take()) {
            self.restore_snapshot(snapshot);
        }
    }

    /// Buffers a proposal during synchronization, and logs it otherwise.
    fn on_proposal(&mut self, txn: Txn) {
        match self.incoming() {
            Some(incoming) => incoming.txns.push(txn),
            None => self.append(txn),
        }
    }

    /// Adopts the buffered history (DSN paper, phase 2, step f.2.1).
    fn on_new_leader(&mut self, epoch: Epoch) {
        let Some(incoming) = self.incoming() else { return };
        let IncomingHistory { keep, snapshot, txns } = std::mem::take(incoming);
        self.claimed_zxid = None;
        branches::report("zab/snapshot-installed", snapshot.is_some());
        if let Some(snapshot) = snapshot {
            self.restore_snapshot(snapshot);
            self.adopt_snapshot(txns, epoch);
        } else {
            let keep = keep.filter(|_| !self.is(Mutant::TruncIgnored));
            self.adopt_history(keep.unwrap_or(self.log.last()), txns, epoch);
        }
        self.update_vote(epoch);
        let last = self.log.last();
        if let Some(learner) = self.learner() {
            learner.stage = Stage::PersistingHistory { epoch, last };
        }
    }

    fn on_up_to_date(&mut self, zxid: Zxid) {
        let Some(learner) = self.learner() else { return };
        learner.stage = Stage::Broadcast;
        self.commit(zxid);
    }

    /// Sends the acknowledgments that were waiting for a disk sync.
    pub(crate) fn advance_learning(&mut self) {
        let (durable, last_zxid) = (
            self.durable.watermarks(),
            self.claimed_zxid.unwrap_or(self.log.last()),
        );
        if self.has(BenchmarkMutant::SnapBeforeEpoch)
            && let Some(&mut Learner {
                stage: Stage::PersistingHistory { epoch, last },
                ..
            }) = self.learner()
            && durable.last >= last
            && self.current_epoch < epoch
        {
            self.set_current_epoch(epoch);
        }
        let (voter, current_epoch) = (self.counts_toward_quorum(), self.current_epoch);
        let is_early = self.is(Mutant::NewLeaderAckedEarly);
        let Some(learner) = self.learner() else { return };
        match learner.stage {
            Stage::AcceptingEpoch { epoch, counts } if durable.accepted_epoch >= epoch => {
                learner.stage = Stage::Synchronization(IncomingHistory::default());
                learner.channel.send(Packet::AckEpoch {
                    current_epoch: counts.then_some(current_epoch),
                    last_zxid,
                });
            }
            Stage::PersistingHistory { epoch, last }
                if is_early || durable.current_epoch >= epoch && durable.last >= last =>
            {
                learner.stage = Stage::Synchronized;
                learner.acked = last;
                let zxid = Zxid::new(epoch, 0);
                learner.channel.send(Packet::Ack { zxid });
            }
            _ => {}
        }
        if matches!(learner.stage, Stage::Synchronized | Stage::Broadcast)
            && voter
            && durable.last > learner.acked
        {
            // One cumulative acknowledgment covers all proposals in a disk sync.
            learner.acked = durable.last;
            learner.channel.send(Packet::Ack { zxid: durable.last });
        }
    }

    /// Whether this server's acknowledgments count toward the quorum.
    fn counts_toward_quorum(&self) -> bool {
        !self.is_observer() || self.is(Mutant::ObserversCounted)
    }
}
