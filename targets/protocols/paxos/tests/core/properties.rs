//! Property tests under random faults. Messages are dropped, duplicated and reordered. Clocks advance
//! arbitrarily, and power can fail between any two steps, keeping any prefix of the unsynced records. With or
//! without a leader, the checks of [`splitbrain_stage`] must hold after every step and local reads must be
//! monotonic. A cluster with a leader must serve clients once the faults end.

use std::collections::BTreeMap;

use proptest::prelude::*;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_paxos::{Options, ReadMode};
use splitbrain_stage::{RandomStep, RecoveryLimits, Response, random_step};

use crate::cluster::{Cluster, elect, n};

/// The rounds after which a request to the healed cluster is retried, because delayed messages can still
/// depose a leader.
const RETRY_AFTER_ROUNDS: u32 = 50;

/// A randomly generated step.
#[derive(Clone, Debug, Copy)]
enum Action {
    RandomStep(RandomStep),
    Write(NodeId),
    Read(NodeId, ReadMode),
}

fn action() -> impl Strategy<Value = Action> {
    let node = || (1_u16..=3).prop_map(NodeId);
    let mode = prop::sample::select(ReadMode::ALL.map(|(mode, _)| mode).to_vec());
    prop_oneof![
        177 => random_step(3).prop_map(Action::RandomStep),
        14 => node().prop_map(Action::Write),
        10 => (node(), mode).prop_map(|(id, mode)| Action::Read(id, mode)),
    ]
}

/// The cluster and the test's own state.
struct FaultTest {
    cluster: Cluster,
    /// The version that each node last exposed to a local read.
    shown: BTreeMap<NodeId, Version>,
    writes: u64,
}

impl FaultTest {
    fn new(leader: &str) -> Self {
        let mut options = Options::default();
        for (name, value) in [
            ("leader", leader),
            ("snapshot-threshold-slots", "6"),
            ("snapshot-trailing-slots", "2"),
            ("snapshot-piece-bytes", "16"),
            ("message-slots-max", "2"),
            ("window-slots", "5"),
        ] {
            options.set(name, value).expect("a known option");
        }
        let mut cluster = Cluster::new(3, 0, options);
        elect(&mut cluster, n(1));
        cluster.manual_sync = true;
        Self {
            cluster,
            shown: BTreeMap::new(),
            writes: 0,
        }
    }

    fn apply(&mut self, action: Action) {
        let cluster = &mut self.cluster;
        match action {
            Action::RandomStep(random_step) => cluster.apply_step(random_step),
            Action::Write(id) => {
                self.writes += 1;
                cluster.write(id, &format!("k{}={}", self.writes % 3, self.writes));
            }
            Action::Read(id, mode) => self.read(id, mode),
        }
        self.cluster.take_trace();
    }

    fn read(&mut self, id: NodeId, mode: ReadMode) {
        let request = self.cluster.read(id, mode, "k1");
        let answered = matches!(self.cluster.answer(request), Some(Response::Result(_)));
        if mode == ReadMode::Local && answered {
            let applied = self.cluster.status(id).applied;
            let before = self.shown.insert(id, applied).unwrap_or_default();
            assert!(applied >= before, "{id} showed {before:?}, and then {applied:?}");
        }
    }

    /// Heals all faults.
    fn recovers(mut self) {
        let calm = RecoveryLimits {
            until_served: 200,
            until_equal: 20,
        };
        self.cluster.assert_recovers(calm, |cluster, round, is_idle| {
            let leader = cluster.ids().into_iter().find(|id| cluster.leads(*id));
            leader.filter(|_| is_idle || round % RETRY_AFTER_ROUNDS == 0)
        });
    }
}

proptest! {
    #![proptest_config(splitbrain_stage::simulation::seeded(40))]

    #[test]
    fn invariants_hold_under_random_faults_and_the_cluster_recovers(actions in prop::collection::vec(action(), 1..500)) {
        let mut with_leader = FaultTest::new("one");
        actions.into_iter().for_each(|action| with_leader.apply(action));
        with_leader.recovers();
    }

    #[test]
    fn dueling_proposers_agree(actions in prop::collection::vec(action(), 1..500)) {
        let mut rivals = FaultTest::new("none");
        actions.into_iter().for_each(|action| rivals.apply(action));
    }
}
