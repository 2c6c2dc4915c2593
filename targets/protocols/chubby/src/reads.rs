//! Read modes, and reads at the master.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, NodeId, Protocol, RequestId, Version};

use crate::master::Master;
use crate::message::{Grant, Message, SessionId};
use crate::{Chubby, Mutant, file};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// From the node's cache, which a miss fills from the master. Linearizable if clock drift is within its bound.
    Cached,
    /// From the master's applied state. Linearizable if clock drift is within its bound.
    Master,
    /// In a slot of the cell's log, like a write (PML §5.2). Linearizable.
    Log,
}

splitbrain_consensus::read_modes!(ReadMode: Cached = "cached", Master = "master", Log = "log");

/// A read pending at the master.
#[derive(Debug)]
pub(crate) struct PendingRead {
    pub(crate) id: RequestId,
    pub(crate) query: Vec<u8>,
    /// The session that wants to cache the result.
    pub(crate) keeps: Option<SessionId>,
    /// The read index: the last slot that was chosen when the master checked its lease.
    pub(crate) read_index: Option<Version>,
}

impl Chubby {
    /// Serves the reads whose read index is applied. An acknowledged write is chosen but may not be applied here yet,
    /// because the master's disk can be slower than the others.
    pub(crate) fn serve_reads(&mut self) {
        if !self.holds_master_lease() {
            return;
        }
        let status = self.cell.status();
        let Some(master) = self.master_state.as_mut().filter(|master| master.is_serving()) else {
            return;
        };
        for pending_read in std::mem::take(&mut master.pending_reads) {
            let read_index = pending_read.read_index.unwrap_or(status.committed);
            if read_index > status.applied {
                let read_index = Some(read_index);
                master.pending_reads.push(PendingRead {
                    read_index,
                    ..pending_read
                });
                continue;
            }
            let PendingRead { id, query, keeps, .. } = pending_read;
            if id.node != self.id {
                let checks_writes = self.options.mutant != Some(Mutant::CachedWhileWritten);
                let grant = keeps.and_then(|session| master.grant(id.node, session, &query, checks_writes));
                master.executing_reads.insert(id, grant);
            }
            self.out.effects.push(Effect::Read { id, query });
        }
    }

    /// Sends the result of a read to the client's node.
    pub(crate) fn forward_read_result(&mut self, id: RequestId, result: Vec<u8>) {
        let Some(master) = &mut self.master_state else {
            return;
        };
        if let Some(grant) = master.executing_reads.remove(&id) {
            let epoch = master.epoch;
            self.send(
                id.node,
                Message::Answer {
                    epoch,
                    id,
                    result,
                    grant,
                },
            );
        }
    }
}

impl Master {
    /// Permits a session to cache a result, unless one of its files is being written. That way each write needs only
    /// one round of invalidations (§2.7).
    fn grant(
        &mut self,
        node: NodeId,
        session: SessionId,
        query: &[u8],
        checks_writes: bool,
    ) -> Option<Grant> {
        let files = file::read(query)?;
        if checks_writes && files.iter().any(|file| self.writes.is_changing(file)) {
            return None;
        }
        let state = self.sessions.get_mut(&node)?;
        state.grant(session, files)
    }
}
