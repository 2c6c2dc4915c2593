//! Random faults for property tests, and a check that the cluster recovers. Messages are lost, duplicated and
//! reordered, clocks drift, and a node can crash between any two steps with any prefix of its unsynced records on disk.

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain_consensus::NodeId;

use crate::{Envelope, Response, TestAdapter, TestCluster};

/// A random step that applies to any protocol.
#[derive(Clone, Copy, Debug)]
pub enum RandomStep {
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
pub fn random_step(nodes: u16) -> impl Strategy<Value = RandomStep> {
    let index = any::<Index>;
    let node = move || (1..=nodes).prop_map(NodeId);
    prop_oneof![
        100 => index().prop_map(RandomStep::Deliver),
        10 => index().prop_map(RandomStep::DeliverCopy),
        5 => index().prop_map(RandomStep::Lose),
        14 => (node(), 1_u64..250).prop_map(|(id, ms)| RandomStep::Time(id, ms)),
        40 => node().prop_map(RandomStep::Sync),
        2 => (node(), 0_usize..8).prop_map(|(id, torn)| RandomStep::Crash(id, torn)),
        6 => node().prop_map(RandomStep::Start),
    ]
}

/// Time limits for recovery after the faults stop, in rounds of 20 ms.
#[derive(Clone, Copy, Debug)]
pub struct RecoveryLimits {
    /// The rounds allowed until a write succeeds.
    pub until_served: u32,
    /// The further rounds allowed until all nodes converge.
    pub until_equal: u32,
}

impl<A: TestAdapter> TestCluster<A> {
    /// Removes a message in flight, or returns `None` if there is none.
    pub fn take(
        &mut self,
        place: Index,
    ) -> Option<Envelope<<A::Core as splitbrain_consensus::Protocol>::Message>> {
        let in_flight = self.in_flight();
        let at = (!in_flight.is_empty()).then(|| place.index(in_flight.len()))?;
        in_flight.remove(at)
    }

    /// Executes a random step.
    pub fn apply_step(&mut self, random_step: RandomStep) {
        match random_step {
            RandomStep::Deliver(place) => {
                if let Some(envelope) = self.take(place) {
                    self.deliver_envelope(envelope);
                }
            }
            RandomStep::DeliverCopy(place) => {
                if let Some(envelope) = self.take(place) {
                    self.in_flight().push_back(envelope.clone());
                    self.deliver_envelope(envelope);
                }
            }
            RandomStep::Lose(place) => drop(self.take(place)),
            RandomStep::Time(id, ms) => self.advance_ms(ms, &[id]),
            RandomStep::Sync(id) => self.sync(id),
            RandomStep::Crash(id, torn) => self.crash(id, torn),
            RandomStep::Start(id) if self.core(id).is_none() => self.start(id),
            RandomStep::Start(_) => {}
        }
    }

    /// Stops the faults, then asserts that a write succeeds and all nodes converge. In each round `choose_node` chooses the
    /// node to send a write to, if any. Its last argument is true if no write is pending.
    ///
    /// # Panics
    /// If no write succeeds in time, or the nodes do not converge.
    pub fn assert_recovers(
        &mut self,
        calm: RecoveryLimits,
        choose_node: impl Fn(&Self, u32, bool) -> Option<NodeId>,
    ) {
        self.manual_sync = false;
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
            if matches!(answer, Some(Response::Result(_))) {
                break;
            }
            if let Some(node) = choose_node(self, round, write.is_none() || answer.is_some()) {
                write = Some(self.write(node, "end=1"));
            }
        }
        let answer = write.and_then(|write| self.answer(write));
        assert!(
            matches!(answer, Some(Response::Result(_))),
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
