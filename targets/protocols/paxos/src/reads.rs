//! The two ways to read.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, Refusal, RequestId};

use crate::message::Value;
use crate::{Mutant, Paxos};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is chosen in a slot of its own, like a write. Linearizable.
    Log,
    /// Any node answers from what it has applied: a prefix of the log, arbitrarily old.
    Local,
}

splitbrain_consensus::read_modes!(ReadMode: Log = "log", Local = "local");

impl Paxos {
    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match mode {
            ReadMode::Log => self.submit(Value::Read { id, query }),
            ReadMode::Local if self.may_show_local_state() => self.out.effect(Effect::Read { id, query }),
            ReadMode::Local => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// Whether clients that read only here have never seen, and will never see, this node go back: all that it had applied
    /// before its last start is applied again, and a crash now would lose nothing of what it shows.
    fn may_show_local_state(&self) -> bool {
        let caught_up = self.learner.applied >= self.learner.floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.out.is_persisted(self.learner.restored_position)
    }
}
