//! A cluster in a storm: messages are lost, repeated and overtaken, clocks run as they like, and the power fails between any
//! two steps, with any part of the unsynced records on the disk. Whatever happens, the checks of [`splitbrain_stage`] hold after
//! every step and local reads never go back, whether there is one leader or each proposes itself. Once the storm is over, a
//! cluster with a leader serves its clients.

use std::collections::BTreeMap;

use proptest::prelude::*;
use splitbrain_consensus::{NodeId, Version};
use splitbrain_paxos::{Options, ReadMode};
use splitbrain_stage::{Answer, Calm, Weather, weather};

use crate::cluster::{Cluster, elect, n};

/// After how many rounds a calm cluster is asked again: the storm's last messages may still depose a leader.
const CALM_ROUNDS_PATIENCE: u32 = 50;

/// Something that happens.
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

/// The cluster, and what the storm remembers.
struct Storm {
    cluster: Cluster,
    /// How far the state had come that each node last showed to a local reader.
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

    /// Everything works again.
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
