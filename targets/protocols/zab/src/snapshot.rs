//! Taking and restoring snapshots.

use splitbrain_consensus::{Effect, Version};

use crate::Zab;
use crate::message::{Snapshot, Zxid};

impl Zab {
    /// Requests a snapshot from the host once enough transactions have been applied since the last one.
    pub(crate) fn request_snapshot_if_due(&mut self) {
        let since = self.applied_position.saturating_sub(self.log.snapshot_position());
        if since < self.options.snapshot_threshold_txns || self.snapshot_requested.is_some() {
            return;
        }
        self.snapshot_requested = Some((self.applied_position, self.observers.clone()));
        self.effect(Effect::TakeSnapshot {
            version: Version(self.applied.0),
        });
    }

    /// Stores the snapshot that the host took, and compacts the log.
    pub(crate) fn store_snapshot(&mut self, zxid: Zxid, data: Vec<u8>) {
        let Some((position, observers)) = self.snapshot_requested.take() else {
            return;
        };
        if position <= self.log.snapshot_position() {
            return; // A newer snapshot from the leader is already installed.
        }
        let snapshot = Snapshot {
            zxid,
            position,
            observers,
            data,
        };
        self.log.compact(snapshot, self.options.snapshot_trailing_txns);
        self.rewrite_records();
    }

    /// Restores a snapshot, either during recovery or from the leader.
    pub(crate) fn restore_snapshot(&mut self, snapshot: Snapshot) {
        let Snapshot { zxid, position, .. } = snapshot;
        self.effect(Effect::Restore {
            snapshot: snapshot.data.clone(),
            version: Version(zxid.0),
        });
        self.observers = snapshot.observers.clone();
        self.log.install(snapshot);
        self.committed = zxid;
        (self.applied, self.applied_position) = (zxid, position);
    }
}
