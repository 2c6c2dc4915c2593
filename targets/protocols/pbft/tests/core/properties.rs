//! Under arbitrary network, disk and clock faults and one traitor, no two replicas execute different requests at the
//! same sequence number, and clients are served once the faults stop.

use proptest::prelude::*;
use proptest::sample::Index;
use splitbrain_consensus::NodeId;
use splitbrain_pbft::ReadMode;
use splitbrain_stage::{Calm, Weather, weather};

use crate::cluster::{Cluster, four};

/// The retry interval during recovery, in rounds. Messages still in flight may depose a primary.
const CALM_ROUNDS_PATIENCE: u32 = 100;

/// A step of a randomized test.
#[derive(Clone, Copy, Debug)]
enum Happening {
    Weather(Weather),
    /// Delivers a message, or drops it if `n1` sent it.
    Silence(Index),
    Write(NodeId),
    Read(NodeId, ReadMode),
}

fn happening() -> impl Strategy<Value = Happening> {
    let index = any::<Index>;
    let node = || (1_u16..=4).prop_map(NodeId);
    let mode = prop::sample::select(ReadMode::ALL.map(|(mode, _)| mode).to_vec());
    prop_oneof![
        177 => weather(4).prop_map(Happening::Weather),
        5 => index().prop_map(Happening::Silence),
        14 => node().prop_map(Happening::Write),
        10 => (node(), mode).prop_map(|(id, mode)| Happening::Read(id, mode)),
    ]
}

struct Storm {
    cluster: Cluster,
    writes: u64,
}

impl Storm {
    fn new() -> Self {
        let mut cluster = four(
            None,
            &[
                ("checkpoint-interval", "4"),
                ("message-values-max", "2"),
                ("state-piece-bytes", "40"),
            ],
        );
        cluster.sync_by_hand = true;
        Self { cluster, writes: 0 }
    }

    fn happens(&mut self, happening: Happening) {
        let cluster = &mut self.cluster;
        match happening {
            Happening::Weather(weather) => cluster.suffer(weather),
            Happening::Silence(place) => {
                if let Some(envelope) = cluster.take(place).filter(|envelope| envelope.from != NodeId(1)) {
                    cluster.hand_over(envelope);
                }
            }
            Happening::Write(id) if cluster.core(id).is_some() => {
                self.writes += 1;
                cluster.write(id, &format!("k{}={}", self.writes % 3, self.writes));
            }
            Happening::Read(id, mode) if cluster.core(id).is_some() => drop(cluster.read(id, mode, "k1")),
            Happening::Write(_) | Happening::Read(..) => {}
        }
        self.cluster.take_story();
    }

    /// Stops the faults and asserts that the cluster recovers.
    fn calms_down(mut self) {
        let calm = Calm {
            until_served: 400,
            until_equal: 40,
        };
        let patient =
            |_: &Cluster, round: u32, _| round.is_multiple_of(CALM_ROUNDS_PATIENCE).then_some(NodeId(2));
        self.cluster.calm_down(calm, patient);
    }
}

proptest! {
    #![proptest_config(splitbrain_stage::simulation::seeded(20))]

    #[test]
    fn a_storm_breaks_nothing_and_passes(storm in prop::collection::vec(happening(), 1..400)) {
        let mut cluster = Storm::new();
        storm.into_iter().for_each(|happening| cluster.happens(happening));
        cluster.calms_down();
    }
}
