//! Crashes in a row, each about when the cluster has recovered from the last.
//!
//! A node's storage bugs show only if it crashes while it writes. It writes most while it catches up under a flood of writes,
//! and bursts of short faults seldom let it get that far.

use splitbrain_nemesis::node::NodeSet;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, Schedule, ScheduledFault};

use super::field::Field;
use crate::workload::Random;

/// The minimum time until a restarted node writes again.
const BACK_MIN_MS: u64 = 600;

/// The types of crash that a hunt may inject, those that lose the most data first.
///
/// While one node is down, the others keep writing. If it was the leader, each node in turn must lead with what it has recovered.
pub(super) fn variants(field: &Field) -> Vec<FaultSpec> {
    // Crash points stop all nodes under load, but they need power failures.
    let severe = match field.has_kind(FaultKind::Power) {
        true => FaultKind::Power.at(NodeSet::Primaries),
        false => FaultKind::Kill.at(NodeSet::All),
    };
    let mut variants = vec![severe, FaultKind::Kill.at(NodeSet::One)];
    variants.retain(|variant| field.has_kind(variant.kind()));
    variants
}

/// Crashes of one type for `load_ms`, in a cluster that takes `start_ms` to start.
pub(super) fn draw(
    variant: FaultSpec,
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
        let all = ["raft", "galera"].map(|system| variants(&Field::unrestricted(system)));
        assert_eq!(all[1][0], FaultKind::Kill.at(NodeSet::All));
        for variant in all.concat() {
            for nodes in [1, 3, 5] {
                let [quick, slow] = [200, 3_000]
                    .map(|start_ms| draw(variant, nodes, start_ms, 20_000, &mut Random::new(1, "crashes")));
                assert_eq!(
                    (quick.validate(nodes), quick.kinds()),
                    (Ok(()), vec![variant.kind()])
                );
                assert!(quick.events.len() > 15 && (3..10).contains(&slow.events.len()));
            }
        }
    }
}
