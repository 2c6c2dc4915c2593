//! If faults remove the leader of a system that can fail over, another node must be elected during one of them.

use std::time::Duration;

use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::names::FAILOVER;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::config::minority::partial_replicas;
use crate::config::time_scale::{FAILOVER_WAIT, Failover};
use crate::units::Span;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

fn evaluate(run: &Recording) -> Option<Condition> {
    let plan = &run.plan;
    // A fault that names its nodes need not hit the leader.
    let mut aimed = plan
        .faults
        .schedule
        .events
        .iter()
        .filter(|fault| fault.nodes.is_empty());
    if run.scale.failover == Failover::Never || !aimed.any(|fault| plan.removes_client_leader(fault)) {
        return None;
    }
    let changes = run.facts.failovers.iter();
    let delays = Vec::from_iter(changes.filter_map(|it| it.after_healing(&run.faults)));
    let problem = problem(&delays);
    let advice = || {
        if partial_replicas(plan).is_some_and(|replicas| replicas < 3) {
            return "a failover needs three replicas; raise `replicas`, or set `failover = false` and omit `majority` \
                        in the system file, so that the run does not wait for one"
                    .to_owned();
        }
        let wait = plan.faults.schedule.failover_wait_ms.map(Span::millis);
        let more_time = match (&plan.options.schedule, wait) {
            (Some(_), _) => format!(
                "set `wait-for-failover = \"{}\"` at the top of the schedule, which holds the fault until a failover",
                wait.map_or(Span(FAILOVER_WAIT), |wait| Span(FAILOVER_WAIT.max(2 * wait.0)))
            ),
            (None, None) => "omit --fault-time, so that the fault is held until a failover".to_owned(),
            _ if run.scale.adapts() && !plan.load.has_derived_time_limit => {
                "omit --time-limit, so that the run lasts as long as the system's failovers need".to_owned()
            }
            (None, Some(wait)) => format!(
                "if a failover takes more than {wait}, give its duration with --failover-time; otherwise {}",
                run.see_logs()
            ),
        };
        match !plan.spec().majority {
            true => more_time + ". If the leader is fixed, set `failover = false` in the system file",
            false => more_time,
        }
    };
    let met = "a new leader acknowledged writes";
    Some(Condition {
        required: run.scale.failover == Failover::Expected,
        ..condition(FAILOVER, met, problem.as_slice(), advice)
    })
}

/// `delays` are the times from the healing of a fault to the election that it caused. After a late election, the system may be slow,
/// or may need its old leader.
fn problem(delays: &[Duration]) -> Option<String> {
    match delays.iter().min() {
        None => Some("no failover happened when faults removed the leader".to_owned()),
        Some(delay) if delay.is_zero() => None,
        Some(delay) => Some(format!(
            "the leader changed only {:.1} s after a fault was healed, so a failover without the old leader is unconfirmed",
            delay.as_secs_f64()
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_election_during_a_fault_counts() {
        let [late, later] = [500, 5_000].map(Duration::from_millis);
        assert!(problem(&[]).unwrap().starts_with("no failover"));
        assert!(problem(&[later, late]).unwrap().contains("only 0.5 s after"));
        assert_eq!(problem(&[later, Duration::ZERO]), None);
    }
}
