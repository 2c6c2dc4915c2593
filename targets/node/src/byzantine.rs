//! Whether this node tells the truth. A node that is told to lie goes on as ever in itself; what leaves it for the others is
//! forged ([`Traitor`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use splitbrain_consensus::{Outgoing, Protocol, Traitor};

/// What the node was told, and what came of it. Clones are of the same node.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByzantineMode {
    is_enabled: Arc<AtomicBool>,
    forged: Arc<AtomicU64>,
}

impl ByzantineMode {
    /// From now on the node lies, or tells the truth.
    pub(crate) fn set(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// What it does, and how many messages it has forged: `lying 120`.
    pub(crate) fn status(&self) -> String {
        let mode = match self.is_enabled.load(Ordering::Relaxed) {
            true => "lying",
            false => "honest",
        };
        format!("{mode} {}", self.forged.load(Ordering::Relaxed))
    }

    /// What is sent in place of these messages.
    pub(crate) fn pass<P: Protocol>(
        &self,
        core: &mut P,
        traitor: &mut Traitor<P::Message>,
        messages: Vec<Outgoing<P::Message>>,
    ) -> Vec<Outgoing<P::Message>> {
        if messages.is_empty() || !self.is_enabled.load(Ordering::Relaxed) {
            return messages;
        }
        let sent = traitor.forge(core, messages);
        self.forged.store(traitor.forged(), Ordering::Relaxed);
        sent
    }
}
