//! The ways to read, and the reads that the master answers.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, NodeId, Protocol, RequestId, Version};

use crate::message::{Grant, Message, SessionId};
use crate::office::Office;
use crate::{Chubby, Mutant, file};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// From the node's cache, or else by the master, whose answer is then kept. Linearizable while clocks keep their bound.
    Cached,
    /// By the master, from what it has applied. Linearizable while clocks keep their bound.
    Master,
    /// In a slot of the cell's log, like a write (PML §5.2). Linearizable.
    Log,
}

splitbrain_consensus::read_modes!(ReadMode: Cached = "cached", Master = "master", Log = "log");

/// A read that the master is to answer.
#[derive(Debug)]
pub(crate) struct Question {
    pub(crate) id: RequestId,
    pub(crate) query: Vec<u8>,
    /// The session that would keep the answer.
    pub(crate) keeps: Option<SessionId>,
    /// What must be applied first: all that was chosen when the master was sure of its lease.
    pub(crate) needs: Option<Version>,
}

impl Chubby {
    /// Answers the reads for which this master has applied enough. An acknowledged write is chosen, but this replica need not have
    /// applied it yet: its own disk may be slower than those of the others.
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

    /// The state machine has answered a read for another node's client.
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
    /// Lets a session keep what it is about to be told, unless one of the files is being changed: one round of invalidations is then
    /// enough for each write (§2.7).
    fn grant(&mut self, node: NodeId, session: SessionId, query: &[u8], heeds_writes: bool) -> Option<Grant> {
        let files = file::read(query)?;
        if heeds_writes && files.iter().any(|file| self.writes.is_changing(file)) {
            return None;
        }
        let tenant = self.tenants.get_mut(&node)?;
        tenant.grant(session, files)
    }
}
