//! Detects the cluster states that faults wait for ([`Moment`]), from the statuses of the nodes.

use std::sync::PoisonError;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use splitbrain_consensus::{CatchUp, Role};
use splitbrain_drivers::NodeStatus;
use splitbrain_nemesis::schedule::{Moment, Moments};

use super::view::{LAG_MIN, View};

/// How long a node's status counts as current.
const FRESH: Duration = Duration::from_millis(25);
/// How long a node counts as having just caught up.
const JUST_NOW: Duration = Duration::from_millis(300);

impl Moments for View {
    fn seen(&self, moment: Moment, since: Instant) -> Option<String> {
        if moment == Moment::AfterElection {
            let elected = self.elected.lock().unwrap_or_else(PoisonError::into_inner);
            let (at, name, term) = elected.as_ref()?;
            let in_term = if *term > 0 {
                format!(" in term {term}")
            } else {
                String::new()
            };
            return (*at >= since).then(|| format!("{name} had just become leader{in_term}"));
        }
        if moment == Moment::AfterSynchronization {
            // The node may have caught up while the healing of the previous fault was being confirmed.
            let nodes = self.nodes();
            let just = nodes
                .iter()
                .find(|view| view.caught_up.is_some_and(|at| at.elapsed() <= JUST_NOW))?;
            return Some(format!("{} had just caught up", just.name));
        }
        let fresh = self.fresh(since);
        let leader = fresh
            .iter()
            .filter(|report| report.status.role == Role::Leader)
            .max_by_key(|report| report.status.term);
        let receiving = |what: CatchUp| fresh.iter().find(move |report| report.status.catch_up == what);
        match moment {
            Moment::AfterElection | Moment::AfterSynchronization => None,
            Moment::BeforeCommit => {
                let RecentStatus { name, status, .. } = leader?;
                let open = status
                    .last
                    .0
                    .checked_sub(status.committed.0)
                    .filter(|open| *open > 0)?;
                Some(format!("{name} was leader with {open} uncommitted writes"))
            }
            Moment::DuringSnapshot => {
                receiving(CatchUp::Snapshot).map(|report| format!("{} was receiving a snapshot", report.name))
            }
            Moment::DuringSynchronization => {
                if let Some(report) = receiving(CatchUp::Snapshot).or(receiving(CatchUp::History)) {
                    return Some(format!(
                        "{} was receiving a {}",
                        report.name,
                        report.status.catch_up.name()
                    ));
                }
                let committed = leader?.status.committed.0;
                let behind = |report: &&RecentStatus| {
                    report.log_grew && committed.saturating_sub(report.status.last.0) >= LAG_MIN
                };
                let RecentStatus { name, status, .. } = fresh.iter().find(behind)?;
                let lag = committed - status.last.0;
                Some(format!(
                    "{name} lacked {lag} committed writes, and was catching up"
                ))
            }
        }
    }

    fn look_closely(&self, closely: bool) {
        if closely && !self.closely.swap(true, Ordering::Relaxed) {
            self.hurry.notify_waiters();
        } else if !closely {
            self.closely.store(false, Ordering::Relaxed);
        }
    }
}

/// A recent status of a node.
struct RecentStatus {
    name: String,
    status: NodeStatus,
    log_grew: bool,
}

impl View {
    /// The statuses that were received after `since` and are still current.
    fn fresh(&self, since: Instant) -> Vec<RecentStatus> {
        let nodes = self.nodes();
        let reports = nodes.iter().filter_map(|view| {
            let (status, at) = view.last_status?;
            (at >= since && at.elapsed() <= FRESH).then(|| RecentStatus {
                name: view.name.clone(),
                status,
                log_grew: view.log_grew,
            })
        });
        reports.collect()
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::Version;

    use super::*;

    fn status(role: Role, committed: u64, last: u64, catch_up: CatchUp) -> NodeStatus {
        NodeStatus {
            role,
            term: 3,
            leader: None,
            committed: Version(committed),
            applied: Version(committed),
            last: Version(last),
            catch_up,
            incarnation: None,
            digest: None,
            in_doubt_ms: None,
        }
    }

    fn seen(statuses: &[NodeStatus]) -> Vec<Moment> {
        let names: Vec<String> = (1..=statuses.len()).map(|n| format!("n{n}")).collect();
        let view = View::new(&names, true);
        let since = Instant::now();
        for (index, status) in statuses.iter().enumerate() {
            let before = NodeStatus {
                last: Version(status.last.0 - 1),
                ..*status
            };
            view.note(index, Some(before));
            view.note(index, Some(*status));
        }
        let now = |moment: &Moment| view.seen(*moment, since).is_some();
        Moment::ALL.into_iter().filter(now).collect()
    }

    #[test]
    fn moments_are_detected_from_node_statuses() {
        use Moment::{BeforeCommit, DuringSnapshot, DuringSynchronization};
        let leader = |committed| status(Role::Leader, committed, 500, CatchUp::None);
        let follower = |last, catch_up| status(Role::Follower, 1, last, catch_up);
        assert_eq!(seen(&[leader(500), follower(500, CatchUp::None)]), []);
        assert_eq!(seen(&[leader(499), follower(450, CatchUp::None)]), [BeforeCommit]);
        assert_eq!(
            seen(&[leader(500), follower(300, CatchUp::None)]),
            [DuringSynchronization]
        );
        assert_eq!(
            seen(&[leader(500), follower(500, CatchUp::History)]),
            [DuringSynchronization]
        );
        assert_eq!(
            seen(&[follower(2, CatchUp::Snapshot)]),
            [DuringSnapshot, DuringSynchronization]
        );
    }

    #[test]
    fn a_node_that_lagged_behind_has_just_caught_up() {
        let view = View::new(&["n1".to_owned(), "n2".to_owned()], true);
        let since = Instant::now();
        let seen = |applied| {
            view.note(0, Some(status(Role::Leader, 900, 900, CatchUp::None)));
            view.note(1, Some(status(Role::Follower, applied, applied, CatchUp::None)));
            view.seen(Moment::AfterSynchronization, since)
        };
        assert_eq!(seen(890), None, "it never lagged");
        assert_eq!(seen(700), None, "it lags");
        assert_eq!(seen(899).as_deref(), Some("n2 had just caught up"));
    }

    #[test]
    fn only_events_after_the_start_of_the_wait_count() {
        let view = View::new(&["n1".to_owned()], true);
        let before = Instant::now();
        view.lead(0, 7);
        let seen = view.seen(Moment::AfterElection, before);
        assert_eq!(seen.as_deref(), Some("n1 had just become leader in term 7"));
        assert_eq!(view.seen(Moment::AfterElection, Instant::now()), None);
        view.note(0, Some(status(Role::Leader, 1, 2, CatchUp::None)));
        assert_eq!(view.seen(Moment::BeforeCommit, Instant::now()), None);
    }
}
