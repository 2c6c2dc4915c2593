//! Who spoke up to whom: of all segments, those that were news between two nodes.

use std::collections::{HashMap, HashSet};

use splitbrain_nemesis::network::capture::{ConnectionEvent, Segment};
use splitbrain_nemesis::node::Node;

/// After how long a silence a message is news. Leaders that have nothing to say send a heartbeat every tenth of a second.
const SILENCE_NS: u64 = 150_000_000;
/// What is smaller carries a vote, an answer or a heartbeat, and no data to speak of.
const SMALL_BYTES: u16 = 1024;

/// Something that a node did to another after it had not done so for a while.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Turn {
    pub(super) at_ns: u64,
    pub(super) from: Node,
    pub(super) to: Node,
    pub(super) act: Act,
}

/// What it did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Act {
    /// It said something on a connection that was there.
    Said(Size),
    /// It began to speak on a new connection.
    Connected,
    /// It asked for a connection, and got no answer.
    FoundNobody,
    /// It asked for a connection, and was refused.
    WasRefused,
    /// It ended a connection, or broke it off.
    HungUp,
}

/// How much it said at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Size {
    Small,
    Large,
}

impl Size {
    fn of(bytes: u16) -> Self {
        match bytes {
            0..SMALL_BYTES => Self::Small,
            SMALL_BYTES.. => Self::Large,
        }
    }
}

/// One direction of a connection.
type Way = (Node, Node, (u16, u16));

fn way(segment: &Segment) -> Way {
    (segment.from, segment.to, segment.ports)
}

fn way_back(segment: &Segment) -> Way {
    let (from, to) = segment.ports;
    (segment.to, segment.from, (to, from))
}

/// The turns, in the order of time.
pub(super) fn turns(segments: &[Segment]) -> Vec<Turn> {
    let mut listener = Listener::default();
    for segment in segments {
        listener.hear(segment);
    }
    let in_vain = listener.asked.into_iter().map(|((from, to, _), at_ns)| Turn {
        at_ns,
        from,
        to,
        act: Act::FoundNobody,
    });
    listener.turns.extend(in_vain);
    listener.turns.sort_unstable();
    listener.turns
}

#[derive(Default)]
struct Listener {
    turns: Vec<Turn>,
    /// When each node last did each thing to each other.
    last: HashMap<(Node, Node, Act), u64>,
    /// Connections that were asked for, and when; until there is an answer.
    asked: HashMap<Way, u64>,
    /// Ways of new connections on which nothing was said yet.
    new: HashSet<Way>,
}

impl Listener {
    fn hear(&mut self, segment: &Segment) {
        match segment.event {
            // A request that is repeated is one.
            ConnectionEvent::Connect => {
                self.asked.entry(way(segment)).or_insert(segment.at_ns);
            }
            ConnectionEvent::Accept => {
                self.asked.remove(&way_back(segment));
                self.new.extend([way(segment), way_back(segment)]);
            }
            ConnectionEvent::Reset => match self.asked.remove(&way_back(segment)) {
                Some(_) => self.note(segment.at_ns, (segment.to, segment.from, Act::WasRefused)),
                None => self.note(segment.at_ns, (segment.from, segment.to, Act::HungUp)),
            },
            ConnectionEvent::Close => self.note(segment.at_ns, (segment.from, segment.to, Act::HungUp)),
            ConnectionEvent::None => {}
        }
        if segment.bytes > 0 {
            let size = Size::of(segment.bytes);
            let usual = (segment.from, segment.to, Act::Said(size));
            if self.new.remove(&way(segment)) {
                self.note(segment.at_ns, (segment.from, segment.to, Act::Connected));
                self.last.insert(usual, segment.at_ns);
            } else {
                self.note(segment.at_ns, usual);
            }
        }
    }

    fn note(&mut self, at_ns: u64, did: (Node, Node, Act)) {
        let before = self.last.insert(did, at_ns);
        if before.is_none_or(|before| at_ns - before >= SILENCE_NS) {
            let (from, to, act) = did;
            self.turns.push(Turn { at_ns, from, to, act });
        }
    }
}
