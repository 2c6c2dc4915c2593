//! What chance decides while a cluster runs.
//!
//! A run that is drawn from a seed takes all of it from one stream. There a single message less would change everything that
//! comes later. So one that is [played](super::play) has a stream for each matter of chance: the delays of one link, the syncs of
//! one disk. They begin with what was recorded of the run that it is made from, and what is left out changes little else.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use rustc_hash::FxHashMap;

use crate::NodeId;

/// Something that chance decides again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Matter {
    /// When the messages from one node to another arrive, and how often.
    Link(NodeId, NodeId),
    /// How long a disk takes, and what a crash leaves of what was on its way.
    Disk(NodeId),
    /// How much a node takes in at once.
    Batches(NodeId),
    /// The seeds of a node's lives.
    Lives(NodeId),
    /// How long a client pauses.
    Pauses(usize),
    /// Whom faults strike, and when those that lie in wait do.
    Faults,
    /// In what order nodes come back in the end.
    Healing,
}

impl Matter {
    /// A number of its own for each, of the stream that it has.
    fn number(self) -> u64 {
        let (kind, of) = match self {
            Self::Link(from, to) => (1, u64::from(from.0) << 16 | u64::from(to.0)),
            Self::Disk(node) => (2, u64::from(node.0)),
            Self::Batches(node) => (3, u64::from(node.0)),
            Self::Lives(node) => (4, u64::from(node.0)),
            Self::Pauses(thread) => (5, thread as u64),
            Self::Faults => (6, 0),
            Self::Healing => (7, 0),
        };
        kind << 48 | of
    }
}

/// What chance decided in a run, by matter and in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tape(BTreeMap<Matter, Vec<u64>>);

/// Where the chance of a played run comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Chance {
    /// What was recorded of another run, to begin with.
    pub tape: Option<Arc<Tape>>,
    /// The seed of what comes after that.
    pub seed: u64,
}

/// The stream of one matter.
#[derive(Debug)]
pub(super) struct Stream {
    /// How much of the tape is used up.
    taken: usize,
    rng: ChaCha8Rng,
}

/// All chance of a run.
#[derive(Debug)]
pub(super) enum Luck {
    /// From one stream, recorded where that is wanted.
    Drawn {
        rng: Box<ChaCha8Rng>,
        tape: Option<Tape>,
    },
    /// From a stream for each matter.
    Played {
        chance: Chance,
        streams: FxHashMap<Matter, Stream>,
    },
}

impl Luck {
    /// That of a played run.
    pub(super) fn played(chance: Chance) -> Self {
        Self::Played {
            chance,
            streams: FxHashMap::default(),
        }
    }

    /// The chance of one matter.
    pub(super) fn of(&mut self, matter: Matter) -> Draws<'_> {
        match self {
            Self::Drawn { rng, tape } => Draws::Drawn {
                rng,
                tape: tape.as_mut().map(|tape| tape.0.entry(matter).or_default()),
            },
            Self::Played { chance, streams } => {
                let stream = streams.entry(matter).or_insert_with(|| {
                    let mut rng = ChaCha8Rng::seed_from_u64(chance.seed);
                    rng.set_stream(matter.number());
                    Stream { taken: 0, rng }
                });
                let tape = chance.tape.as_ref().and_then(|tape| tape.0.get(&matter));
                Draws::Played {
                    tape: tape.map_or(&[], Vec::as_slice),
                    stream,
                }
            }
        }
    }

    pub(super) fn into_tape(self) -> Option<Tape> {
        match self {
            Self::Drawn { tape, .. } => tape,
            Self::Played { .. } => None,
        }
    }
}

/// Numbers that chance decides.
pub(super) enum Draws<'a> {
    Drawn {
        rng: &'a mut ChaCha8Rng,
        tape: Option<&'a mut Vec<u64>>,
    },
    Played {
        tape: &'a [u64],
        stream: &'a mut Stream,
    },
}

impl Draws<'_> {
    pub(super) fn next_u32(&mut self) -> u32 {
        self.next(|rng| u64::from(rng.next_u32())) as u32
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        self.next(Rng::next_u64)
    }

    fn next(&mut self, draw: impl Fn(&mut ChaCha8Rng) -> u64) -> u64 {
        match self {
            Self::Drawn { rng, tape } => {
                let drawn = draw(rng);
                if let Some(tape) = tape {
                    tape.push(drawn);
                }
                drawn
            }
            Self::Played { tape, stream } => match tape.get(stream.taken) {
                Some(recorded) => {
                    stream.taken += 1;
                    *recorded
                }
                None => draw(&mut stream.rng),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: Matter = Matter::Link(NodeId(1), NodeId(2));
    const DISK: Matter = Matter::Disk(NodeId(1));

    fn played(tape: Option<Tape>, seed: u64) -> Luck {
        Luck::played(Chance {
            tape: tape.map(Arc::new),
            seed,
        })
    }

    #[test]
    fn what_was_recorded_comes_again_whatever_else_is_asked_for() {
        let rng = Box::new(ChaCha8Rng::seed_from_u64(1));
        let mut drawn = Luck::Drawn {
            rng,
            tape: Some(Tape::default()),
        };
        let first = drawn.of(LINK).next_u64();
        let other = drawn.of(DISK).next_u32();
        let second = drawn.of(LINK).next_u32();
        let mut again = played(drawn.into_tape(), 0);
        assert_eq!(again.of(LINK).next_u64(), first);
        assert_eq!(again.of(LINK).next_u32(), second);
        assert_eq!(again.of(DISK).next_u32(), other);
    }

    #[test]
    fn each_matter_has_a_stream_of_its_own() {
        let mut one = played(None, 7);
        let mut two = played(None, 7);
        let _ = two.of(DISK).next_u64();
        assert_eq!(one.of(LINK).next_u64(), two.of(LINK).next_u64());
        assert_ne!(one.of(DISK).next_u64(), two.of(DISK).next_u64());
        assert_ne!(
            played(None, 8).of(LINK).next_u64(),
            played(None, 7).of(LINK).next_u64()
        );
    }
}
