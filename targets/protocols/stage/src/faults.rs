//! Random faults for property tests, and a check that the cluster recovers. Messages are lost, duplicated and
//! reordered, clocks drift, and a node can crash between any two steps with any prefix of its unsynced records on disk.

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain_consensus::NodeId;

use crate::{Act, Answer, Envelope, Stage};

/// A random step that applies to any protocol.
#[derive(Clone, Copy, Debug)]
pub enum Weather {
    /// Delivers a message, not necessarily the oldest.
    Deliver(Index),
    /// Delivers a message and leaves a duplicate in flight.
    DeliverCopy(Index),
    /// Drops a message.
    Lose(Index),
    /// Advances a node's clock by this many milliseconds.
    Time(NodeId, u64),
    /// Syncs a node's disk.
    Sync(NodeId),
    /// Crashes a node. Only this many of its unsynced records survive.
    Crash(NodeId, usize),
    /// Starts a node, if it is down.
    Start(NodeId),
}

/// Generates random steps for a cluster of `nodes` nodes.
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

/// Time limits for recovery after the faults stop, in rounds of 20 ms.
#[derive(Clone, Copy, Debug)]
pub struct Calm {
    /// The rounds allowed until a write succeeds.
    pub until_served: u32,
    /// The further rounds allowed until all nodes converge.
    pub until_equal: u32,
}

impl<A: Act> Stage<A> {
    /// Removes a message in flight, or returns `None` if there is none.
    pub fn take(
        &mut self,
        place: Index,
    ) -> Option<Envelope<<A::Core as splitbrain_consensus::Protocol>::Message>> {
        let on_their_way = self.on_their_way();
        let at = (!on_their_way.is_empty()).then(|| place.index(on_their_way.len()))?;
        on_their_way.remove(at)
    }

    /// Executes a random step.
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

    /// Stops the faults, then asserts that a write succeeds and all nodes converge. In each round `choose_node` chooses the
    /// node to send a write to, if any. Its last argument is true if no write is pending.
    ///
    /// # Panics
    /// If no write succeeds in time, or the nodes do not converge.
    pub fn calm_down(&mut self, calm: Calm, choose_node: impl Fn(&Self, u32, bool) -> Option<NodeId>) {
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
            if let Some(node) = choose_node(self, round, write.is_none() || answer.is_some()) {
                write = Some(self.write(node, "end=1"));
            }
        }
        let answer = write.and_then(|write| self.answer(write));
        assert!(
            matches!(answer, Some(Answer::Result(_))),
            "no write succeeded: {answer:?}"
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
