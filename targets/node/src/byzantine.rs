//! Byzantine mode. While it is enabled, the node's own state evolves normally, but its outgoing messages are forged
//! ([`Traitor`]).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use splitbrain_consensus::{Outgoing, Protocol, Traitor};

/// Whether the mode is enabled, and the number of forged messages. Clones share their state.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByzantineMode {
    is_enabled: Arc<AtomicBool>,
    forged: Arc<AtomicU64>,
}

impl ByzantineMode {
    /// Enables or disables forging.
    pub(crate) fn set(&self, is_enabled: bool) {
        self.is_enabled.store(is_enabled, Ordering::Relaxed);
    }

    /// The mode and the number of forged messages: `lying 120`.
    pub(crate) fn status(&self) -> String {
        let mode = match self.is_enabled.load(Ordering::Relaxed) {
            true => "lying",
            false => "honest",
        };
        format!("{mode} {}", self.forged.load(Ordering::Relaxed))
    }

    /// The messages to send in place of `messages`.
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
