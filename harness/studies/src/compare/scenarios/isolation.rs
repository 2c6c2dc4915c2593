//! From the history of a long partition to what the isolated node served.

use std::collections::BTreeMap;

use splitbrain_checker::history::{Action, Op, Outcome, ReadModeId};
use splitbrain_checker::staleness::staleness;
use splitbrain_reports::comparison::Isolation;
use splitbrain_reports::read_cost::Role;

use super::conditions::Episode;

/// A curve has the stalest read of each of so many intervals.
const CURVE_POINTS: u64 = 60;

fn millis(ns: u64) -> f64 {
    ns as f64 / 1e6
}

/// The reads of a mode at the target of an episode. Returns `None` unless the last third of the partition has both reads there
/// and writes elsewhere, because only that shows a steady state, and unless the reads show whether the node stopped.
pub(super) fn observe(
    episode: &Episode<'_>,
    mode: ReadModeId,
    role: Role,
    has_successor: bool,
) -> Option<Isolation> {
    let partition = episode.partition_ns();
    let length_ns = episode.faults[0]
        .stop_ns
        .map(|_| partition.end.saturating_sub(partition.start))?;
    let steady_ns = partition.end - length_ns / 3;
    // Without a successor that has clients, nobody can write while the leader is isolated.
    if role != Role::Leader || has_successor {
        episode.written_ns(steady_ns)?;
    }
    let mut isolation = Isolation::new(role, millis(length_ns));
    // A read that ends after the partition may have been served by a node that had rejoined.
    let reads = episode
        .reads(mode)
        .filter(|op| op.invoked_ns >= partition.start && op.end_ns() < partition.end);

    for op in reads {
        let is_served = op.outcome == Outcome::Ok;
        if is_served {
            isolation.served_ms = Some(millis(op.invoked_ns - partition.start));
        }
        if op.invoked_ns >= steady_ns {
            isolation.steady.total += 1;
            isolation.steady.served += u64::from(is_served);
        }
    }

    isolation.failed_ms = episode
        .reads(mode)
        .filter(|op| op.outcome != Outcome::Ok && partition.contains(&op.invoked_ns))
        .map(|op| millis(op.invoked_ns - partition.start))
        .find(|ms| Some(*ms) > isolation.served_ms);
    if isolation.steady.total == 0 {
        // With a long timeout, one read can wait for the rest of the partition.
        let is_waiting =
            |op: &&Op| (op.invoked_ns..op.end_ns()).contains(&steady_ns) && op.outcome != Outcome::Ok;
        isolation.steady.total = episode.reads(mode).filter(is_waiting).count() as u64;
    }
    let mut during = episode.history.for_read_mode(mode);
    during
        .ops
        .retain(|op| op.action != Action::Read || episode.is_at_target(op) && op.end_ns() < partition.end);
    let mut curve = BTreeMap::new();
    for read in staleness(&during)
        .reads
        .iter()
        .filter(|it| it.invoked_ns >= partition.start)
    {
        let since_ns = read.invoked_ns - partition.start;
        let stalest = curve.entry(since_ns * CURVE_POINTS / length_ns).or_insert((0, 0));
        *stalest = (read.behind_ns, since_ns).max(*stalest);
    }
    isolation.staleness_ms = curve
        .into_values()
        .map(|(behind, at)| (millis(at), millis(behind)))
        .collect();
    (isolation.steady.total > 0 && isolation.is_conclusive()).then_some(isolation)
}

/// Whether these measurements count only if the isolated leader was replaced. Otherwise the partition may have been shorter
/// than the timeout after which the nodes stop serving.
pub(super) fn needs_failover(isolations: &[Isolation]) -> bool {
    isolations.iter().any(|it| it.role == Role::Leader) && isolations.iter().any(Isolation::is_unbounded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unbounded_staleness_needs_the_failover_of_an_isolated_leader() {
        let follower = |served_ms: f64| {
            let mut isolation = Isolation::new(Role::Follower, 6e3);
            isolation.served_ms = Some(served_ms);
            isolation.staleness_ms.push((served_ms, served_ms));
            isolation
        };
        let leader = || Isolation::new(Role::Leader, 6e3);
        assert!(needs_failover(&[follower(5.9e3), leader()]));
        assert!(!needs_failover(&[follower(4e3), leader()]));
        assert!(!needs_failover(&[follower(5.9e3)]));
    }
}
