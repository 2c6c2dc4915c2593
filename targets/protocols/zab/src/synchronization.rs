//! The leader's side of synchronization (ZooKeeper's `LearnerHandler.syncFollower`; Medeiros 2012, §3.3). It
//! sends a learner the missing transactions (`Diff`), first truncates the learner's log (`Trunc`), or first
//! sends a snapshot (`Snap`).

use splitbrain_consensus::{NodeId, branches};

use crate::Zab;
use crate::benchmark::BenchmarkMutant;
use crate::leader::{HandlerStage, Phase};
use crate::message::{Packet, Payload, Txn, Zxid};
use crate::mutants::Mutant;

/// The `Diff`, `Trunc` or `Snap` packets that start a synchronization.
struct SyncPlan {
    packets: Vec<Packet>,
    /// The log position that the learner reaches with these packets.
    sent: u64,
}

impl Zab {
    /// After discovery, sends the history to every learner that has acknowledged the epoch.
    pub(crate) fn synchronize_learners(&mut self) {
        let Some(leading) = self.leading() else { return };
        if leading.phase == Phase::Discovery {
            return;
        }
        let waiting = leading
            .learners
            .iter()
            .filter_map(|(id, learner)| match learner.stage {
                HandlerStage::EpochAcked { last_zxid } => Some((*id, last_zxid)),
                _ => None,
            });
        for (id, last_zxid) in waiting.collect::<Vec<_>>() {
            self.synchronize(id, last_zxid);
        }
    }

    fn synchronize(&mut self, id: NodeId, last_zxid: Zxid) {
        let SyncPlan { mut packets, sent } = self.plan(last_zxid);
        let last = self.log.last_position();
        let committed = self.log.position_of(self.committed);
        let Some(leading) = self.leading() else { return };
        let established = leading.phase == Phase::Broadcast;
        let Some(learner) = leading.learners.get(&id) else {
            return;
        };
        // An established leader sends an observer only committed transactions.
        let until = if learner.gets_proposals || !established {
            last
        } else {
            committed
        };
        let by_snap = matches!(packets.first(), Some(Packet::Snap { .. }));
        let history = (sent + 1..=until).filter_map(|position| self.log.get(position));
        let mut history: Vec<_> = history.cloned().collect();
        if by_snap && self.is(Mutant::SnapLosesProposals) {
            history.clear();
        }
        if !by_snap && self.is(Mutant::DiffSkipsOne) {
            let writes = |txn: &Txn| matches!(txn.payload, Payload::Command { .. });
            history.iter().position(writes).map(|first| history.remove(first));
        }
        if let Some(omitted) = &self.omitted {
            history.retain(|txn| by_snap || !omitted.contains(&txn.zxid));
        }
        let outstanding = (established && !by_snap && self.has(BenchmarkMutant::CommitBeforeUpToDate))
            .then(|| {
                history
                    .iter()
                    .map(|txn| txn.zxid)
                    .find(|zxid| *zxid > self.committed)
            })
            .flatten();
        let has_outstanding = established && history.last().is_some_and(|txn| txn.zxid > self.committed);
        branches::report("zab/outstanding-in-history", has_outstanding);
        packets.extend(history.into_iter().map(Packet::Proposal));
        let epoch = self.current_epoch;
        packets.push(Packet::NewLeader { epoch });
        let sent = until.max(sent);
        let last = self.log.zxid_at(sent).unwrap_or_default();
        let Some(leading) = self.leading() else { return };
        let Some(learner) = leading.learners.get_mut(&id) else {
            return;
        };
        packets
            .into_iter()
            .for_each(|packet| learner.channel.send(packet));
        learner.sent = sent;
        learner.outstanding = outstanding;
        learner.stage = HandlerStage::HistorySent { last };
    }

    /// Chooses `Diff`, `Trunc` or `Snap` from the learner's last zxid.
    ///
    /// If the learner's last transaction is not in this log, it was never committed. The learner does have
    /// every earlier transaction of this log, because both servers have the initial history of the later of
    /// their current epochs.
    fn plan(&self, last_zxid: Zxid) -> SyncPlan {
        if last_zxid < self.log.base() {
            return self.snap();
        }
        let sent = self.log.position_of(last_zxid);
        let common = self.log.zxid_at(sent).unwrap_or_default();
        let packet = match common == last_zxid {
            true => Packet::Diff {
                zxid: self.log.last(),
            },
            false => Packet::Trunc { zxid: common },
        };
        SyncPlan {
            packets: vec![packet],
            sent,
        }
    }

    fn snap(&self) -> SyncPlan {
        let snapshot = self
            .log
            .snapshot()
            .expect("compacted transactions are in a snapshot");
        let packet = |piece: &[u8]| Packet::Snap {
            zxid: snapshot.zxid,
            position: snapshot.position,
            observers: snapshot.observers.clone(),
            piece: piece.to_vec(),
        };
        // Send at least one chunk, because even an empty snapshot replaces the log.
        let (first, rest) = snapshot
            .data
            .split_at(self.options.snapshot_piece_bytes.min(snapshot.data.len()));
        let rest = rest.chunks(self.options.snapshot_piece_bytes);
        SyncPlan {
            packets: std::iter::once(first).chain(rest).map(packet).collect(),
            sent: snapshot.position,
        }
    }
}
