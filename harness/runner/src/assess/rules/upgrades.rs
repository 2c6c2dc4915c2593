//! Whether a generated schedule had time for the requested upgrade.

use std::collections::BTreeSet;

use splitbrain_nemesis::faults::Effects;
use splitbrain_nemesis::node::Node;
use splitbrain_nemesis::schedule::{FaultKind, FaultSpec, UpgradeVariant};
use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::config::plan::Plan;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(&run.plan, &run.facts.effects).filter(|_| run.facts.reach.is_some()))
}

/// The condition, if it is not met.
fn evaluate(plan: &Plan, effects: &[Effects]) -> Option<Condition> {
    if plan.options.schedule.is_some() || !plan.faults.kinds.contains(&FaultKind::Upgrade) {
        return None;
    }
    let round_trip = FaultSpec::upgrade(UpgradeVariant::RoundTrip);
    let changes: BTreeSet<(Node, bool)> = effects.iter().filter_map(|it| it.version_change).collect();
    of_changes(
        &changes,
        plan.all_nodes().len(),
        plan.faults.variants.contains(&round_trip),
    )
}

fn of_changes(changes: &BTreeSet<(Node, bool)>, nodes: usize, is_round_trip: bool) -> Option<Condition> {
    let upgraded = changes.iter().filter(|(_, is_upgrade)| *is_upgrade).count();
    let (last_direction, problem, faults) = match (is_round_trip, changes.len() - upgraded) {
        (false, _) => (
            upgraded,
            format!("{upgraded} of {nodes} nodes were upgraded"),
            nodes,
        ),
        (true, downgraded) => (
            downgraded,
            format!("{upgraded} of {nodes} nodes were upgraded, and {downgraded} downgraded"),
            2 * nodes,
        ),
    };
    let advice = || format!("raise --time-limit, so that the run has time for {faults} upgrade faults");
    (last_direction < nodes).then(|| condition("nodes-upgraded", "", &[problem], advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_must_change_its_version_in_each_direction() {
        let is_required = |upgraded: u16, downgraded: u16, is_round_trip| {
            let up = (1..=upgraded).map(|number| (Node(number), true));
            let down = (1..=downgraded).map(|number| (Node(number), false));
            of_changes(&up.chain(down).collect(), 3, is_round_trip).map(|it| it.required)
        };
        assert_eq!(is_required(3, 0, false), None);
        assert_eq!(is_required(1, 0, false), Some(true));
        assert_eq!(is_required(0, 0, false), Some(true));
        assert_eq!(is_required(3, 3, true), None);
        assert_eq!(is_required(3, 1, true), Some(true));
        assert_eq!(is_required(3, 0, true), Some(true));
    }
}
