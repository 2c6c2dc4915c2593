//! Randomized fault injection: message loss, duplication and reordering, clock drift, and crashes with torn writes. The
//! checks of [`splitbrain_stage`] must hold after every step, and local reads must be monotonic per node and key. Once
//! the faults stop, clients must be served and all nodes must converge on the same values and versions, whatever order
//! they applied them in.

use std::collections::BTreeMap;

use proptest::prelude::*;
use splitbrain_consensus::NodeId;
use splitbrain_parallel_raft::ReadMode;
use splitbrain_stage::{RandomStep, RecoveryLimits, Response, random_step};

use crate::cluster::{Cluster, led};

/// The retry interval during recovery, in rounds. Messages still in flight may depose a leader.
const RETRY_ROUNDS: u32 = 50;

/// A step of a randomized test.
#[derive(Clone, Debug, Copy)]
enum TestStep {
    RandomStep(RandomStep),
    Write(NodeId),
    /// A write of two keys at once.
    WriteBoth(NodeId),
    Read(NodeId, ReadMode),
}

fn test_step() -> impl Strategy<Value = TestStep> {
    let node = || (1_u16..=3).prop_map(NodeId);
    let mode = prop::sample::select(ReadMode::ALL.map(|(mode, _)| mode).to_vec());
    prop_oneof![
        177 => random_step(3).prop_map(TestStep::RandomStep),
        14 => node().prop_map(TestStep::Write),
        4 => node().prop_map(TestStep::WriteBoth),
        10 => (node(), mode).prop_map(|(id, mode)| TestStep::Read(id, mode)),
    ]
}

/// The cluster and the state of the checks.
struct FaultTest {
    cluster: Cluster,
    /// The version that the last local read returned, by node and key.
    observed: BTreeMap<(NodeId, u64), u64>,
    writes: u64,
}

impl FaultTest {
    fn new(look_behind: &str) -> Self {
        let mut cluster = led(
            None,
            &[
                ("look-behind-entries", look_behind),
                ("snapshot-threshold-entries", "6"),
                ("snapshot-trailing-entries", "2"),
                ("snapshot-piece-bytes", "16"),
                ("message-entries-max", "2"),
            ],
        );
        cluster.manual_sync = true;
        Self {
            cluster,
            observed: BTreeMap::new(),
            writes: 0,
        }
    }

    fn step(&mut self, test_step: TestStep) {
        let cluster = &mut self.cluster;
        match test_step {
            TestStep::RandomStep(random_step) => cluster.apply_step(random_step),
            TestStep::Write(id) => {
                self.writes += 1;
                cluster.write(id, &format!("k{}={}", self.writes % 3, self.writes));
            }
            TestStep::WriteBoth(id) => {
                self.writes += 1;
                cluster.write(id, &format!("k0={0},k{1}={0}", self.writes, 1 + self.writes % 2));
            }
            TestStep::Read(id, mode) => self.read(id, mode),
        }
        self.cluster.take_trace();
    }

    fn read(&mut self, id: NodeId, mode: ReadMode) {
        let key = self.writes % 3;
        let request = self.cluster.read(id, mode, &format!("k{key}"));
        if let (ReadMode::Local, Some(Response::Result(answer))) = (mode, self.cluster.answer(request)) {
            let version = answer
                .split_once('@')
                .map_or(0, |(_, version)| version.parse().expect("a version"));
            let before = self.observed.insert((id, key), version).unwrap_or_default();
            assert!(
                version >= before,
                "{id} showed k{key} at {before}, and then at {version}"
            );
        }
    }

    /// Stops the faults and asserts that the cluster recovers.
    fn assert_recovers(mut self) {
        let calm = RecoveryLimits {
            until_served: 200,
            until_equal: 20,
        };
        self.cluster.assert_recovers(calm, |cluster, round, is_idle| {
            let leader = cluster.ids().into_iter().find(|id| cluster.leads(*id));
            leader.filter(|_| is_idle || round % RETRY_ROUNDS == 0)
        });
    }
}

proptest! {
    #![proptest_config(splitbrain_stage::simulation::seeded(60))]

    #[test]
    fn random_faults_preserve_safety_and_liveness(steps in prop::collection::vec(test_step(), 1..500), look_behind in prop::sample::select(vec!["1", "2", "9"])) {
        let mut cluster = FaultTest::new(look_behind);
        steps.into_iter().for_each(|test_step| cluster.step(test_step));
        cluster.assert_recovers();
    }
}
