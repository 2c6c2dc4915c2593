//! A storm: messages are lost, repeated and overtaken, clocks run as they like, and the power fails between any two steps, with any part
//! of the unsynced records on the disk. And the calm after it.

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain_consensus::NodeId;

use crate::{Act, Answer, Envelope, Stage};

/// Something that a storm does, whatever the protocol.
#[derive(Clone, Copy, Debug)]
pub enum Weather {
    /// A message arrives, not necessarily the oldest.
    Deliver(Index),
    /// A message arrives, and will arrive again.
    DeliverCopy(Index),
    /// A message is lost.
    Lose(Index),
    /// So many milliseconds pass for a node.
    Time(NodeId, u64),
    /// A node's disk syncs.
    Sync(NodeId),
    /// A node loses its memory, and of its unsynced records all but so many.
    Crash(NodeId, usize),
    /// A node starts, if it is down.
    Start(NodeId),
}

/// The weather of a cluster of so many nodes.
pub fn weather(nodes: u16) -> impl Strategy<Value = Weather> {
    let index = any::<Index>;
    let node = move || (1..=nodes).prop_map(NodeId);
    prop_oneof![
        100 => index().prop_map(Weather::Deliver),
        10 => index().prop_map(Weather::DeliverCopy),
        5 => index().prop_map(Weather::Lose),
        14 => (node(), 1_u64..250).prop_map(|(id, ms)| Weather::Time(id, ms)),
        40 => node().prop_map(Weather::Sync),
        2 => (node(), 0_usize..8).prop_map(|(id, torn)| Weather::Crash(id, torn)),
        6 => node().prop_map(Weather::Start),
    ]
}

/// How long a cluster may take when the storm is over. A round is 20 ms.
#[derive(Clone, Copy, Debug)]
pub struct Calm {
    /// How many rounds may pass until a client is served.
    pub until_served: u32,
    /// How many more, until all nodes hold the same.
    pub until_equal: u32,
}

impl<A: Act> Stage<A> {
    /// Takes out a message that is on its way; `None` if there is none.
    pub fn take(
        &mut self,
        place: Index,
    ) -> Option<Envelope<<A::Core as splitbrain_consensus::Protocol>::Message>> {
        let on_their_way = self.on_their_way();
        let at = (!on_their_way.is_empty()).then(|| place.index(on_their_way.len()))?;
        on_their_way.remove(at)
    }

    /// Lets the storm do something.
    pub fn suffer(&mut self, weather: Weather) {
        match weather {
            Weather::Deliver(place) => {
                if let Some(envelope) = self.take(place) {
                    self.hand_over(envelope);
                }
            }
            Weather::DeliverCopy(place) => {
                if let Some(envelope) = self.take(place) {
                    self.on_their_way().push_back(envelope.clone());
                    self.hand_over(envelope);
                }
            }
            Weather::Lose(place) => drop(self.take(place)),
            Weather::Time(id, ms) => self.advance_ms(ms, &[id]),
            Weather::Sync(id) => self.sync(id),
            Weather::Crash(id, torn) => self.crash(id, torn),
            Weather::Start(id) if self.core(id).is_none() => self.start(id),
            Weather::Start(_) => {}
        }
    }

    /// Everything works again: a write must be answered, and all nodes hold the same. `whom` says which node is asked in a round, if any,
    /// and is told whether no write is open.
    ///
    /// # Panics
    /// If nobody is served in time, or nodes still differ.
    pub fn calm_down(&mut self, calm: Calm, whom: impl Fn(&Self, u32, bool) -> Option<NodeId>) {
        self.sync_by_hand = false;
        for id in self.ids() {
            if self.core(id).is_none() {
                self.start(id);
            }
            self.sync(id);
        }
        let mut write = None;
        for round in 0..calm.until_served {
            self.pass_round();
            let answer = write.and_then(|write| self.answer(write));
            if matches!(answer, Some(Answer::Result(_))) {
                break;
            }
            if let Some(node) = whom(self, round, write.is_none() || answer.is_some()) {
                write = Some(self.write(node, "end=1"));
            }
        }
        let answer = write.and_then(|write| self.answer(write));
        assert!(
            matches!(answer, Some(Answer::Result(_))),
            "nobody is served: {answer:?}"
        );
        (0..calm.until_equal).for_each(|_| self.pass_round());
        let states: Vec<_> = self.ids().into_iter().map(|id| self.state(id)).collect();
        assert!(states.iter().all(|state| *state == states[0]), "{states:?}");
    }

    fn pass_round(&mut self) {
        self.deliver_all();
        self.advance_ms(20, &self.ids());
    }
}
