//! The two ways to read.

use std::str::FromStr;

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

impl ReadMode {
    /// All modes with their names.
    pub const ALL: [(Self, &'static str); 2] = [(Self::Log, "log"), (Self::Local, "local")];
}

impl FromStr for ReadMode {
    type Err = UnknownReadMode;

    fn from_str(name: &str) -> Result<Self, UnknownReadMode> {
        let known = Self::ALL.iter().find(|(_, known)| *known == name);
        known
            .map(|(mode, _)| *mode)
            .ok_or_else(|| UnknownReadMode(name.into()))
    }
}

/// There is no read mode of that name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown paxos read mode `{0}`; known: log, local")]
pub struct UnknownReadMode(pub String);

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
