//! Crashes in a row, each about when the node of the last one is back.
//!
//! What a node gets wrong about its own disk shows only if it dies while it writes. It writes most when it catches up under a flood of
//! writes, and bursts of short faults seldom let it come so far.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{FaultVariant, Schedule, ScheduledFault};

use crate::workload::Random;

/// The ways to crash. One node at a time, so that the others go on writing; where it is the leader, each node in turn must lead with what it
/// has recovered.
pub(super) const WAYS: [FaultVariant; 2] = [
    FaultVariant::Kill(NodeSet::One),
    FaultVariant::Power(NodeSet::Primaries),
];
/// How long a node takes at least until it writes again, however soon it starts, in milliseconds.
const BACK_MIN_MS: u64 = 600;

/// Crashes in one way for `load_ms`, in a cluster of so many nodes that takes `start_ms` to start.
pub(super) fn draw(
    variant: FaultVariant,
    nodes: usize,
    start_ms: u64,
    load_ms: u64,
    random: &mut Random,
) -> Schedule {
    let back_ms = start_ms.max(BACK_MIN_MS);
    let (mut events, mut at_ms) = (Vec::new(), 2 * BACK_MIN_MS);
    while at_ms < load_ms {
        let stop_ms = at_ms + 20 + random.below(back_ms / 3);
        events.push(ScheduledFault::new(
            variant,
            at_ms,
            stop_ms,
            random.below(u64::MAX),
        ));
        at_ms = stop_ms + back_ms / 2 + random.below(back_ms);
    }
    Schedule::fitted(events, load_ms, nodes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn crashes_come_at_the_pace_at_which_nodes_start() {
        for way in WAYS {
            for nodes in [1, 3, 5] {
                let [quick, slow] = [200, 3_000]
                    .map(|start_ms| draw(way, nodes, start_ms, 20_000, &mut Random::new(1, "crashes")));
                assert_eq!((quick.validate(nodes), quick.kinds()), (Ok(()), vec![way.kind()]));
                assert!(quick.events.len() > 15 && (3..10).contains(&slow.events.len()));
            }
        }
    }
}
