//! Whether the faults at the leader of a group without clients caused a failover in that group.

use splitbrain_nemesis::groups::NodeGroup;
use splitbrain_reports::results::{Condition, FaultRecord, NemesisEvent};

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

/// The condition for all groups that are expected to fail over, if a scoped fault removed the leader of any.
fn evaluate(run: &Recording) -> Option<Condition> {
    let (plan, faults, events) = (&run.plan, &run.faults, &run.nemesis);
    let scoped = plan
        .faults
        .schedule
        .events
        .iter()
        .filter(|it| it.nodes.is_empty() && it.variant.scope().is_some());
    let removing = Vec::from_iter(scoped.filter(|it| it.removes_own_leader()).map(|it| it.id));
    let removing = Vec::from_iter(faults.iter().filter(|it| removing.contains(&it.id)));
    let groups = plan.node_groups();
    let fails_over = |group: &&NodeGroup| run.facts.setting.failover_groups.contains(&group.name);
    let outcome = |group: &NodeGroup| {
        let nodes = Vec::from_iter(group.nodes.iter().map(|it| it.name(plan.first_node())));
        let own = removing
            .iter()
            .filter(|fault| fault.nodes.iter().any(|it| nodes.contains(it)));
        let has_failover = own.map(|fault| has_successor(fault, &nodes, events)).max()?;
        Some((!has_failover).then(|| {
            format!(
                "no failover happened in {} when faults removed its leader",
                group.name
            )
        }))
    };
    let outcomes = Vec::from_iter(groups.iter().filter(fails_over).filter_map(outcome));
    let problems = Vec::from_iter(outcomes.iter().flatten().cloned());
    let advice = || match (&plan.options.schedule, plan.faults.schedule.failover_wait_ms) {
        (Some(_), None) => {
            "set `wait-for-failover = \"60s\"` at the top of the schedule, which holds the fault until a failover"
        }
        _ => {
            "omit --fault-time and --time-limit, so that the fault is held until a failover; otherwise check the logs of the group"
        }
    };
    let met = "each group elected a new leader";
    (!outcomes.is_empty() && !run.has_ended_early())
        .then(|| condition("group-failover", met, &problems, || advice().to_owned()))
}

/// Whether another of these nodes became the leader during a fault.
fn has_successor(fault: &FaultRecord, nodes: &[String], events: &[NemesisEvent]) -> bool {
    events.iter().any(|event| match event {
        NemesisEvent::Node { time, node, role, .. } => {
            let is_other = nodes.contains(node) && !fault.nodes.contains(node);
            role == "leader" && is_other && fault.felt_ns().contains(time)
        }
        _ => false,
    })
}
