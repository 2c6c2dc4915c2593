//! Property tests under random faults. Messages are dropped, duplicated and reordered. Clocks advance
//! arbitrarily, and power can fail between any two steps, keeping any prefix of the unsynced records. With or
//! without a leader, the checks of [`splitbrain_stage`] must hold after every step and local reads must be
//! monotonic. A cluster with a leader must serve clients once the faults end.

use std::collections::BTreeMap;

use proptest::prelude::*;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_paxos::{Options, ReadMode};
use splitbrain_stage::{Answer, Calm, Weather, weather};

use crate::cluster::{Cluster, elect, n};

/// The rounds after which a request to the healed cluster is retried, because delayed messages can still
/// depose a leader.
const CALM_ROUNDS_PATIENCE: u32 = 50;

/// A randomly generated step.
#[derive(Clone, Debug, Copy)]
enum Happening {
    Weather(Weather),
    Write(NodeId),
    Read(NodeId, ReadMode),
}

fn happening() -> impl Strategy<Value = Happening> {
    let node = || (1_u16..=3).prop_map(NodeId);
    let mode = prop::sample::select(ReadMode::ALL.map(|(mode, _)| mode).to_vec());
    prop_oneof![
        177 => weather(3).prop_map(Happening::Weather),
        14 => node().prop_map(Happening::Write),
        10 => (node(), mode).prop_map(|(id, mode)| Happening::Read(id, mode)),
    ]
}

/// The cluster and the test's own state.
struct Storm {
    cluster: Cluster,
    /// The version that each node last exposed to a local read.
    shown: BTreeMap<NodeId, Version>,
    writes: u64,
}

impl Storm {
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
        cluster.sync_by_hand = true;
        Self {
            cluster,
            shown: BTreeMap::new(),
            writes: 0,
        }
    }

    fn happens(&mut self, happening: Happening) {
        let cluster = &mut self.cluster;
        match happening {
            Happening::Weather(weather) => cluster.suffer(weather),
            Happening::Write(id) => {
                self.writes += 1;
                cluster.write(id, &format!("k{}={}", self.writes % 3, self.writes));
            }
            Happening::Read(id, mode) => self.read(id, mode),
        }
        self.cluster.take_story();
    }

    fn read(&mut self, id: NodeId, mode: ReadMode) {
        let request = self.cluster.read(id, mode, "k1");
        let answered = matches!(self.cluster.answer(request), Some(Answer::Result(_)));
        if mode == ReadMode::Local && answered {
            let applied = self.cluster.status(id).applied;
            let before = self.shown.insert(id, applied).unwrap_or_default();
            assert!(applied >= before, "{id} showed {before:?}, and then {applied:?}");
        }
    }

    /// Heals all faults.
    fn calms_down(mut self) {
        let calm = Calm {
            until_served: 200,
            until_equal: 20,
        };
        self.cluster.calm_down(calm, |cluster, round, is_idle| {
            let leader = cluster.ids().into_iter().find(|id| cluster.leads(*id));
            leader.filter(|_| is_idle || round % CALM_ROUNDS_PATIENCE == 0)
        });
    }
}

proptest! {
    #![proptest_config(splitbrain_stage::simulation::seeded(40))]

    #[test]
    fn a_storm_breaks_nothing_and_passes(storm in prop::collection::vec(happening(), 1..500)) {
        let mut with_leader = Storm::new("one");
        storm.into_iter().for_each(|happening| with_leader.happens(happening));
        with_leader.calms_down();
    }

    #[test]
    fn rivals_agree_as_well(storm in prop::collection::vec(happening(), 1..500)) {
        let mut rivals = Storm::new("none");
        storm.into_iter().for_each(|happening| rivals.happens(happening));
    }
}
