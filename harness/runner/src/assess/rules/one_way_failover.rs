//! A promised failover is also due if the leader can send but not receive, or the reverse.

use std::time::Duration;

use splitbrain_nemesis::schedule::ScheduledFault;
use splitbrain_reports::results::{Condition, FaultRecord, NemesisEvent};

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::config::plan::Plan;
use crate::config::time_scale::{Failover, TimeScale};
use crate::recording::Change;

/// A shorter fault need not cause a failover, unless the failover time is known to be longer still.
const DUE_AFTER: Duration = Duration::from_secs(10);

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let condition = failover(
        (&run.plan, &run.scale),
        &run.faults,
        &run.facts.failovers,
        &run.nemesis,
    );
    conditions(condition.filter(|_| !run.has_ended_early()))
}

/// The condition, if a one-way partition of the leader caused a failover, or lasted long enough for one.
fn failover(
    (plan, scale): (&Plan, &TimeScale),
    faults: &[FaultRecord],
    changes: &[Change],
    events: &[NemesisEvent],
) -> Option<Condition> {
    let is_one_way = |fault: &&FaultRecord| {
        let is_minority = fault.nodes.len() == 1 || 2 * fault.nodes.len() < plan.layout().voters;
        let mut scheduled = plan.faults.schedule.events.iter().filter(|it| it.id == fault.id);
        scale.failover == Failover::Expected && is_minority && scheduled.any(ScheduledFault::is_one_way)
    };
    let causes = changes
        .iter()
        .filter(|it| it.after_healing(faults) == Some(Duration::ZERO));
    let successes = Vec::from_iter(
        causes
            .filter_map(|it| it.cause(faults))
            .filter(is_one_way)
            .map(|it| it.id),
    );
    let due_after = DUE_AFTER.max(scale.failover_time.unwrap_or_default());
    let events = plan.without_other_groups(events);
    let mut one_way = faults
        .iter()
        .filter(|it| is_one_way(it) && !successes.contains(&it.id));
    let problem = one_way.find_map(|fault| missed_failover(fault, faults, &events, due_after));
    let advice = || {
        "a leader that no longer hears from a quorum must step down, and the other voters must elect one; if that only takes longer, give --failover-time".to_owned()
    };
    let met = "a new leader acknowledged writes during a one-way partition";
    (!successes.is_empty() || problem.is_some())
        .then(|| condition("one-way-failover", met, problem.as_slice(), advice))
}

/// Describes a fault without a failover, if it alone affected the leader for long enough.
fn missed_failover(
    fault: &FaultRecord,
    all: &[FaultRecord],
    events: &[NemesisEvent],
    due_after: Duration,
) -> Option<String> {
    let was_leader = |name: &&String| {
        let role = events.iter().rev().find_map(|event| match event {
            NemesisEvent::Node { time, node, role, .. } if node == *name && *time <= fault.start_ns => {
                Some(role)
            }
            _ => None,
        });
        role.is_some_and(|role| role == "leader")
    };
    let (leader, period) = (fault.nodes.iter().find(was_leader)?, fault.in_force_ns());
    // Another fault may have prevented an election for as long as it was active.
    let others = all
        .iter()
        .filter(|it| it.id != fault.id)
        .map(FaultRecord::felt_ns);
    let overlaps_ns = others.map(|other| {
        other
            .end
            .min(period.end)
            .saturating_sub(other.start.max(period.start))
    });
    let duration = Duration::from_nanos((period.end - period.start).saturating_sub(overlaps_ns.sum()));
    (fault.stop_ns.is_some() && duration >= due_after).then(|| {
        format!("no failover happened in {} s of a one-way partition between the leader {leader} and the other nodes", duration.as_secs())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_failover_is_due_only_after_a_long_fault_at_the_leader_alone() {
        let fault = |id, node: &str, seconds: std::ops::Range<u64>| FaultRecord {
            id,
            nodes: vec![node.to_owned()],
            start_ns: seconds.start * SECOND,
            stop_ns: Some(seconds.end * SECOND),
            ..FaultRecord::default()
        };
        let role = |node: &str, role: &str, second| NemesisEvent::Node {
            time: second * SECOND,
            node: node.to_owned(),
            role: role.to_owned(),
            term: 1,
        };
        let events = [
            role("n2", "leader", 0),
            role("n2", "follower", 1),
            role("n1", "leader", 1),
            role("n1", "follower", 9),
        ];
        let is_due =
            |faults: &[FaultRecord]| missed_failover(&faults[0], faults, &events, DUE_AFTER).is_some();
        assert!(is_due(&[fault(0, "n1", 2..12)]));
        assert!(is_due(&[fault(0, "n1", 2..14), fault(1, "n3", 1..3)]));
        assert!(!is_due(&[fault(0, "n1", 2..11)]));
        assert!(!is_due(&[fault(0, "n2", 2..30)]));
        assert!(!is_due(&[fault(0, "n1", 2..30), fault(1, "n3", 5..29)]));
    }
}
