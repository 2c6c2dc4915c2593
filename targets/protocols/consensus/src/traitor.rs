//! Byzantine nodes ("traitors"), which send conflicting messages to different nodes. Only outgoing messages
//! are forged. The core itself follows the protocol and is unaware of the forgery.

use std::collections::VecDeque;
use std::fmt::{self, Debug, Write as _};
use std::hash::{Hash as _, Hasher as _};

use rustc_hash::FxHasher;

use crate::{NodeId, Outgoing, Protocol};

/// The number of recent messages that a Byzantine node keeps for replay.
const REMEMBERED_MAX: usize = 32;
/// If the protocol leaves forgery to the host, one in this many messages is forged. The rest keep the node
/// credible.
const FORGED_ONE_IN: u64 = 3;

/// What a Byzantine node sends instead of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Forgery<M> {
    /// The host may substitute an earlier message, possibly one that was addressed to another node.
    Any,
    /// The original message, because forging it would gain nothing or would be detected.
    Unchanged,
    /// These messages, or none.
    Instead(Vec<M>),
}

/// The state of a Byzantine node's message forger.
#[derive(Debug)]
pub struct Traitor<M> {
    history: VecDeque<Outgoing<M>>,
    forged: u64,
    state: u64,
}

impl<M: Clone + Debug> Traitor<M> {
    /// A forger with no message history.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            history: VecDeque::new(),
            forged: 0,
            state: seed,
        }
    }

    /// The number of messages that were dropped or replaced.
    #[must_use]
    pub fn forged(&self) -> u64 {
        self.forged
    }

    /// Returns the messages to send in place of `messages`.
    pub fn forge<P: Protocol<Message = M>>(
        &mut self,
        core: &mut P,
        messages: Vec<Outgoing<M>>,
    ) -> Vec<Outgoing<M>> {
        let mut sent = Vec::with_capacity(messages.len());
        for (to, message) in messages {
            let lies = match core.forge(to, &message) {
                Forgery::Unchanged => vec![message],
                Forgery::Any => vec![self.maybe_replace(to, message)],
                Forgery::Instead(lies) => {
                    self.forged += u64::from(!matches!(&lies[..], [only] if is_same(only, &message)));
                    lies
                }
            };
            sent.extend(lies.into_iter().map(|lie| (to, lie)));
        }
        sent
    }

    /// Occasionally replaces `message` with an earlier one, which may have been addressed to another node.
    fn maybe_replace(&mut self, to: NodeId, message: M) -> M {
        self.history.push_back((to, message.clone()));
        if self.history.len() > REMEMBERED_MAX {
            self.history.pop_front();
        }
        if !self.next_random().is_multiple_of(FORGED_ONE_IN) {
            return message;
        }
        let index = self.next_random() % self.history.len() as u64;
        let (_, lie) = &self.history[index as usize];
        if is_same(lie, &message) {
            return message;
        }
        self.forged += 1;
        lie.clone()
    }

    /// The next pseudorandom number (SplitMix64).
    fn next_random(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (mixed ^ (mixed >> 27)) >> 8
    }
}

/// Whether two messages are equal. Messages need not implement `PartialEq`, so this hashes their `Debug`
/// output.
fn is_same(one: &impl Debug, other: &impl Debug) -> bool {
    debug_hash(one) == debug_hash(other)
}

fn debug_hash(message: &impl Debug) -> u64 {
    struct Hashed(FxHasher);
    impl fmt::Write for Hashed {
        fn write_str(&mut self, text: &str) -> fmt::Result {
            text.hash(&mut self.0);
            Ok(())
        }
    }
    let mut hashed = Hashed(FxHasher::default());
    write!(hashed, "{message:?}").expect("hashing does not fail");
    hashed.0.finish()
}
