//! Under arbitrary network, disk and clock faults and one traitor, no two replicas execute different requests at the
//! same sequence number, and clients are served once the faults stop.

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain_consensus::NodeId;
use splitbrain_pbft::ReadMode;
use splitbrain_stage::{RandomStep, RecoveryLimits, random_step};

use crate::cluster::{Cluster, four};

/// The retry interval during recovery, in rounds. Messages still in flight may depose a primary.
const RETRY_ROUNDS: u32 = 100;

/// A step of a randomized test.
#[derive(Clone, Copy, Debug)]
enum TestStep {
    RandomStep(RandomStep),
    /// Delivers a message, or drops it if `n1` sent it.
    Silence(Index),
    Write(NodeId),
    Read(NodeId, ReadMode),
}

fn test_step() -> impl Strategy<Value = TestStep> {
    let index = any::<Index>;
    let node = || (1_u16..=4).prop_map(NodeId);
    let mode = prop::sample::select(ReadMode::ALL.map(|(mode, _)| mode).to_vec());
    prop_oneof![
        177 => random_step(4).prop_map(TestStep::RandomStep),
        5 => index().prop_map(TestStep::Silence),
        14 => node().prop_map(TestStep::Write),
        10 => (node(), mode).prop_map(|(id, mode)| TestStep::Read(id, mode)),
    ]
}

struct FaultTest {
    cluster: Cluster,
    writes: u64,
}

impl FaultTest {
    fn new() -> Self {
        let mut cluster = four(
            None,
            &[
                ("checkpoint-interval", "4"),
                ("message-values-max", "2"),
                ("state-piece-bytes", "40"),
            ],
        );
        cluster.manual_sync = true;
        Self { cluster, writes: 0 }
    }

    fn step(&mut self, test_step: TestStep) {
        let cluster = &mut self.cluster;
        match test_step {
            TestStep::RandomStep(random_step) => cluster.apply_step(random_step),
            TestStep::Silence(place) => {
                if let Some(envelope) = cluster.take(place).filter(|envelope| envelope.from != NodeId(1)) {
                    cluster.deliver_envelope(envelope);
                }
            }
            TestStep::Write(id) if cluster.core(id).is_some() => {
                self.writes += 1;
                cluster.write(id, &format!("k{}={}", self.writes % 3, self.writes));
            }
            TestStep::Read(id, mode) if cluster.core(id).is_some() => drop(cluster.read(id, mode, "k1")),
            TestStep::Write(_) | TestStep::Read(..) => {}
        }
        self.cluster.take_trace();
    }

    /// Stops the faults and asserts that the cluster recovers.
    fn assert_recovers(mut self) {
        let calm = RecoveryLimits {
            until_served: 400,
            until_equal: 40,
        };
        let target = |_: &Cluster, round: u32, _| round.is_multiple_of(RETRY_ROUNDS).then_some(NodeId(2));
        self.cluster.assert_recovers(calm, target);
    }
}

proptest! {
    #![proptest_config(splitbrain_stage::simulation::seeded(20))]

    #[test]
    fn random_faults_preserve_safety_and_liveness(steps in prop::collection::vec(test_step(), 1..400)) {
        let mut cluster = FaultTest::new();
        steps.into_iter().for_each(|test_step| cluster.step(test_step));
        cluster.assert_recovers();
    }
}
