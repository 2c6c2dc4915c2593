//! Traitors: nodes that tell each other node something else. Only what leaves a node is forged; its core is honest, and does not
//! know.

use std::collections::VecDeque;
use std::fmt::{self, Debug, Write as _};
use std::hash::{Hash as _, Hasher as _};

use rustc_hash::FxHasher;

use crate::{NodeId, Outgoing, Protocol};

/// How many of its last messages a traitor remembers, to say them again.
const REMEMBERED_MAX: usize = 32;
/// One message in so many is forged where the protocol leaves that to its host: the others make it believable.
const FORGED_ONE_IN: u64 = 3;

/// What a traitor says instead of a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lie<M> {
    /// Whatever it likes: what was meant for another node, or what it has said before.
    Any,
    /// The message itself: there is nothing to gain, or nobody would believe anything else.
    Truth,
    /// These messages, or none.
    Instead(Vec<M>),
}

/// What a lying node remembers.
#[derive(Debug)]
pub struct Traitor<M> {
    said: VecDeque<Outgoing<M>>,
    forged: u64,
    state: u64,
}

impl<M: Clone + Debug> Traitor<M> {
    /// One that has said nothing yet.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self {
            said: VecDeque::new(),
            forged: 0,
            state: seed,
        }
    }

    /// How many messages were forged: they were not sent, or others were in their place.
    #[must_use]
    pub fn forged(&self) -> u64 {
        self.forged
    }

    /// What is sent in place of these messages.
    pub fn forge<P: Protocol<Message = M>>(
        &mut self,
        core: &mut P,
        messages: Vec<Outgoing<M>>,
    ) -> Vec<Outgoing<M>> {
        let mut sent = Vec::with_capacity(messages.len());
        for (to, message) in messages {
            let lies = match core.lie(to, &message) {
                Lie::Truth => vec![message],
                Lie::Any => vec![self.another(to, message)],
                Lie::Instead(lies) => {
                    self.forged += u64::from(!matches!(&lies[..], [only] if is_same(only, &message)));
                    lies
                }
            };
            sent.extend(lies.into_iter().map(|lie| (to, lie)));
        }
        sent
    }

    /// Now and then another message than this: one that was meant for somebody else, or was said before.
    fn another(&mut self, to: NodeId, message: M) -> M {
        self.said.push_back((to, message.clone()));
        if self.said.len() > REMEMBERED_MAX {
            self.said.pop_front();
        }
        if !self.draw().is_multiple_of(FORGED_ONE_IN) {
            return message;
        }
        let place = self.draw() % self.said.len() as u64;
        let (_, lie) = &self.said[place as usize];
        if is_same(lie, &message) {
            return message;
        }
        self.forged += 1;
        lie.clone()
    }

    /// The next number (SplitMix64).
    fn draw(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.state ^ (self.state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        (mixed ^ (mixed >> 27)) >> 8
    }
}

/// Whether two messages say the same. Messages need not be comparable, but all can be told.
fn is_same(one: &impl Debug, other: &impl Debug) -> bool {
    told(one) == told(other)
}

fn told(message: &impl Debug) -> u64 {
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
