//! The source of randomness during a run.
//!
//! A run that is generated from a seed uses a single random stream, so removing one message would change
//! everything after it. A [replayed](super::replay) run therefore has a separate stream for each purpose, such
//! as the delays of one link or the syncs of one disk. Each stream starts with the values recorded in the
//! original run, so removing an event changes little else.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use rustc_hash::FxHashMap;

use crate::NodeId;

/// Identifies a random stream by its purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum StreamId {
    /// The delay, loss and duplication of messages on one link.
    Link(NodeId, NodeId),
    /// A disk's latency, and which unsynced writes survive a crash.
    Disk(NodeId),
    /// The batching of a node's inputs.
    Batches(NodeId),
    /// The seeds of a node's incarnations.
    Incarnations(NodeId),
    /// A client's think times.
    ThinkTimes(usize),
    /// The targets of faults, and the timing of triggered faults.
    Faults,
    /// The order in which nodes restart when all faults heal.
    Healing,
}

impl StreamId {
    /// A unique ChaCha stream number.
    fn number(self) -> u64 {
        let (kind, of) = match self {
            Self::Link(from, to) => (1, u64::from(from.0) << 16 | u64::from(to.0)),
            Self::Disk(node) => (2, u64::from(node.0)),
            Self::Batches(node) => (3, u64::from(node.0)),
            Self::Incarnations(node) => (4, u64::from(node.0)),
            Self::ThinkTimes(thread) => (5, thread as u64),
            Self::Faults => (6, 0),
            Self::Healing => (7, 0),
        };
        kind << 48 | of
    }
}

/// The random values of a run, in order, by stream.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tape(BTreeMap<StreamId, Vec<u64>>);

/// The source of randomness for a replayed run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RandomSource {
    /// The values recorded in the original run, which are used first.
    pub tape: Option<Arc<Tape>>,
    /// The seed for values beyond the end of the tape.
    pub seed: u64,
}

/// The state of one random stream.
#[derive(Debug)]
pub(super) struct Stream {
    /// The number of recorded values consumed.
    taken: usize,
    rng: ChaCha8Rng,
}

/// All randomness of a run.
#[derive(Debug)]
pub(super) enum Randomness {
    /// A single stream, optionally recorded.
    Generated {
        rng: Box<ChaCha8Rng>,
        tape: Option<Tape>,
    },
    /// A separate stream for each purpose.
    Replayed {
        random_source: RandomSource,
        streams: FxHashMap<StreamId, Stream>,
    },
}

impl Randomness {
    /// The randomness of a replayed run.
    pub(super) fn replayed(random_source: RandomSource) -> Self {
        Self::Replayed {
            random_source,
            streams: FxHashMap::default(),
        }
    }

    /// The random stream for one purpose.
    pub(super) fn of(&mut self, stream_id: StreamId) -> StreamRng<'_> {
        match self {
            Self::Generated { rng, tape } => StreamRng::Generated {
                rng,
                tape: tape.as_mut().map(|tape| tape.0.entry(stream_id).or_default()),
            },
            Self::Replayed {
                random_source,
                streams,
            } => {
                let stream = streams.entry(stream_id).or_insert_with(|| {
                    let mut rng = ChaCha8Rng::seed_from_u64(random_source.seed);
                    rng.set_stream(stream_id.number());
                    Stream { taken: 0, rng }
                });
                let tape = random_source
                    .tape
                    .as_ref()
                    .and_then(|tape| tape.0.get(&stream_id));
                StreamRng::Replayed {
                    tape: tape.map_or(&[], Vec::as_slice),
                    stream,
                }
            }
        }
    }

    pub(super) fn into_tape(self) -> Option<Tape> {
        match self {
            Self::Generated { tape, .. } => tape,
            Self::Replayed { .. } => None,
        }
    }
}

/// A handle to one random stream.
pub(super) enum StreamRng<'a> {
    Generated {
        rng: &'a mut ChaCha8Rng,
        tape: Option<&'a mut Vec<u64>>,
    },
    Replayed {
        tape: &'a [u64],
        stream: &'a mut Stream,
    },
}

impl StreamRng<'_> {
    pub(super) fn next_u32(&mut self) -> u32 {
        self.next(|rng| u64::from(rng.next_u32())) as u32
    }

    pub(super) fn next_u64(&mut self) -> u64 {
        self.next(Rng::next_u64)
    }

    fn next(&mut self, draw: impl Fn(&mut ChaCha8Rng) -> u64) -> u64 {
        match self {
            Self::Generated { rng, tape } => {
                let generated = draw(rng);
                if let Some(tape) = tape {
                    tape.push(generated);
                }
                generated
            }
            Self::Replayed { tape, stream } => match tape.get(stream.taken) {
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

    const LINK: StreamId = StreamId::Link(NodeId(1), NodeId(2));
    const DISK: StreamId = StreamId::Disk(NodeId(1));

    fn replayed(tape: Option<Tape>, seed: u64) -> Randomness {
        Randomness::replayed(RandomSource {
            tape: tape.map(Arc::new),
            seed,
        })
    }

    #[test]
    fn recorded_values_are_replayed_per_stream() {
        let rng = Box::new(ChaCha8Rng::seed_from_u64(1));
        let mut generated = Randomness::Generated {
            rng,
            tape: Some(Tape::default()),
        };
        let first = generated.of(LINK).next_u64();
        let other = generated.of(DISK).next_u32();
        let second = generated.of(LINK).next_u32();
        let mut again = replayed(generated.into_tape(), 0);
        assert_eq!(again.of(LINK).next_u64(), first);
        assert_eq!(again.of(LINK).next_u32(), second);
        assert_eq!(again.of(DISK).next_u32(), other);
    }

    #[test]
    fn streams_are_independent() {
        let mut one = replayed(None, 7);
        let mut two = replayed(None, 7);
        let _ = two.of(DISK).next_u64();
        assert_eq!(one.of(LINK).next_u64(), two.of(LINK).next_u64());
        assert_ne!(one.of(DISK).next_u64(), two.of(DISK).next_u64());
        assert_ne!(
            replayed(None, 8).of(LINK).next_u64(),
            replayed(None, 7).of(LINK).next_u64()
        );
    }
}
