//! The two read modes.

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Effect, Refusal, RequestId};

use crate::message::Value;
use crate::{Mutant, Paxos};

/// How a read is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadMode {
    /// The read is chosen in a slot of its own, like a write. Linearizable.
    Log,
    /// Any node serves the read from its own state machine, which reflects an arbitrarily stale prefix of the
    /// log.
    Local,
}

splitbrain_consensus::read_modes!(ReadMode: Log = "log", Local = "local");

impl Paxos {
    pub(crate) fn start_read(&mut self, id: RequestId, mode: ReadMode, query: Vec<u8>) {
        match mode {
            ReadMode::Log => self.submit(Value::Read { id, query }),
            ReadMode::Local if self.can_serve_local_read() => self.out.effect(Effect::Read { id, query }),
            ReadMode::Local => self.refuse(id, Refusal::Unavailable),
        }
    }

    /// Whether a local read is monotonic across restarts: everything that earlier incarnations applied has
    /// been reapplied, and the current state would survive a crash.
    fn can_serve_local_read(&self) -> bool {
        let caught_up = self.learner.applied >= self.learner.floor || self.is(Mutant::LocalReadAfterRestart);
        caught_up && self.out.is_persisted(self.learner.restored_position)
    }
}
