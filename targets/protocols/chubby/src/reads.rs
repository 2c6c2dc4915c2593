//! Read modes, and reads at the master.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, NodeId, Protocol, RequestId, Version};

use crate::message::{Grant, Message, SessionId};
use crate::office::Office;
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
pub(crate) struct Question {
    pub(crate) id: RequestId,
    pub(crate) query: Vec<u8>,
    /// The session that wants to cache the result.
    pub(crate) keeps: Option<SessionId>,
    /// The read index: the last slot that was chosen when the master checked its lease.
    pub(crate) needs: Option<Version>,
}

impl Chubby {
    /// Serves the reads whose read index is applied. An acknowledged write is chosen but may not be applied here yet,
    /// because the master's disk can be slower than the others.
    pub(crate) fn answer_questions(&mut self) {
        if !self.holds_master_lease() {
            return;
        }
        let status = self.cell.status();
        let Some(office) = self.office.as_mut().filter(|office| office.is_open()) else {
            return;
        };
        for question in std::mem::take(&mut office.questions) {
            let needs = question.needs.unwrap_or(status.committed);
            if needs > status.applied {
                let needs = Some(needs);
                office.questions.push(Question { needs, ..question });
                continue;
            }
            let Question { id, query, keeps, .. } = question;
            if id.node != self.id {
                let heeds_writes = self.options.mutant != Some(Mutant::CachedWhileWritten);
                let grant = keeps.and_then(|session| office.grant(id.node, session, &query, heeds_writes));
                office.answering.insert(id, grant);
            }
            self.out.effects.push(Effect::Read { id, query });
        }
    }

    /// Sends the result of a read to the client's node.
    pub(crate) fn pass_answer_on(&mut self, id: RequestId, result: Vec<u8>) {
        let Some(office) = &mut self.office else { return };
        if let Some(grant) = office.answering.remove(&id) {
            let epoch = office.epoch;
            self.tell(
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

impl Office {
    /// Permits a session to cache a result, unless one of its files is being written. That way each write needs only
    /// one round of invalidations (§2.7).
    fn grant(&mut self, node: NodeId, session: SessionId, query: &[u8], heeds_writes: bool) -> Option<Grant> {
        let files = file::read(query)?;
        if heeds_writes && files.iter().any(|file| self.writes.is_changing(file)) {
            return None;
        }
        let tenant = self.tenants.get_mut(&node)?;
        tenant.grant(session, files)
    }
}
