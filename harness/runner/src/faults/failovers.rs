//! Detecting failovers: another node reports that it leads, and a write is acknowledged after that.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splitbrain_nemesis::node::Node;
use tokio::time;

use crate::cluster::view::View;
use crate::config::plan::Plan;
use crate::load::Load;
use crate::recording::{Change, Event, Journal};
use crate::workload::Weights;

/// The resolution of the time at which a failover is complete.
const POLL: Duration = Duration::from_millis(20);

/// Whether the nodes that a fault left alone have a leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Succession {
    /// They have none that serves writes yet.
    Pending,
    /// They have had a new one since this time.
    Complete(u64),
    /// The fault missed the leader.
    Missed,
}

/// The failovers of a run so far.
pub(crate) struct Failovers {
    view: Arc<View>,
    load: Arc<Load>,
    weights: Weights,
    /// The nodes to which clients send writes.
    written: BTreeSet<Node>,
    tracker: Mutex<Tracker>,
}

impl Failovers {
    /// Starts from the node that leads now.
    pub(crate) fn new(plan: &Plan, view: Arc<View>, load: Arc<Load>) -> Arc<Self> {
        let nodes = Node::range(u16::try_from(plan.cluster.nodes.len()).unwrap_or(u16::MAX));
        let writers = plan.placements().into_iter().filter(|place| !place.reader);
        Arc::new(Self {
            // The spare node is outside the cluster most of the time.
            written: writers
                .filter_map(|place| nodes.get(place.node).copied())
                .collect(),
            weights: plan.weights(),
            tracker: Mutex::new(Tracker {
                leader: view.responding_leaders().pop(),
                nodes,
                ..Tracker::default()
            }),
            view,
            load,
        })
    }

    fn tracker(&self) -> MutexGuard<'_, Tracker> {
        self.tracker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows the cluster until the task is dropped.
    pub(crate) async fn watch(self: Arc<Self>, journal: Arc<Journal>) {
        loop {
            let changed = self.view.leaders_changed.notified();
            let acknowledged_ns = |node: Node| self.load.served.acknowledged_ns(node.index(), self.weights);
            let (leaders, faulty) = (self.view.responding_leaders(), journal.faulty_nodes());
            let now_ns = self.load.pen.clock().now_ns();
            let (new, is_settled) = {
                let mut tracker = self.tracker();
                let known = tracker.changes.len();
                tracker.observe(&leaders, &faulty, now_ns, acknowledged_ns);
                (tracker.changes[known..].to_vec(), tracker.is_settled(&leaders))
            };
            journal.record_all(new.into_iter().map(Event::Failover));
            match is_settled {
                true => changed.await,
                false => _ = time::timeout(POLL, changed).await,
            }
        }
    }

    /// Whether the nodes other than `nodes` have acknowledged an update that was sent after `start_ns`. If the leader is unknown,
    /// only that shows a failover. It is `None` if no client writes to them.
    pub(crate) fn others_acknowledged(&self, nodes: &[Node], start_ns: u64) -> Option<bool> {
        let others = self.written.iter().filter(|node| !nodes.contains(node));
        others
            .map(|node| self.load.served.acknowledged_ns(node.index(), self.weights) > start_ns)
            .max()
    }

    /// Whether the cluster has replaced its leader since a fault removed `nodes` at `start_ns`.
    pub(crate) fn succession(&self, nodes: &[Node], start_ns: u64) -> Succession {
        let leaders = self.view.responding_leaders();
        let tracker = self.tracker();
        let succeeds = |change: &&Change| change.at_ns >= start_ns && !nodes.contains(&change.to);
        if let Some(change) = tracker.changes.iter().find(succeeds) {
            return Succession::Complete(change.at_ns);
        }
        let still_leads =
            |node: Node| !nodes.contains(&node) && leaders.iter().any(|(other, _)| *other == node);
        match (tracker.elected, tracker.leader) {
            // No write can reach the successor before the fault is healed.
            (Some((node, at_ns)), _)
                if still_leads(node) && self.written.iter().all(|it| nodes.contains(it)) =>
            {
                Succession::Complete(at_ns.max(start_ns))
            }
            (_, Some((node, _))) if still_leads(node) => Succession::Missed,
            _ => Succession::Pending,
        }
    }
}

#[derive(Debug, Default)]
struct Tracker {
    nodes: Vec<Node>,
    /// The last leader under which writes were acknowledged, with its term.
    leader: Option<(Node, u64)>,
    /// Its successor while no write has been acknowledged yet, and when that was first seen to lead.
    elected: Option<(Node, u64)>,
    /// Former leaders that have not stepped down.
    deposed: BTreeSet<Node>,
    changes: Vec<Change>,
}

impl Tracker {
    /// Whether no write or fault can cause a failover until `leaders` change.
    fn is_settled(&self, leaders: &[(Node, u64)]) -> bool {
        let is_no_rival =
            |(node, term): &(Node, u64)| self.leader.is_some_and(|it| it.0 == *node || it.1 > *term);
        self.elected.is_none() && leaders.iter().all(is_no_rival)
    }

    /// `leaders` are the nodes that report that they lead, by ascending term. Some systems report no meaningful term, so a leader is
    /// also superseded if it is gone, or `faulty` while another node leads.
    fn observe(
        &mut self,
        leaders: &[(Node, u64)],
        faulty: &[Node],
        now_ns: u64,
        acknowledged_ns: impl Fn(Node) -> u64,
    ) {
        let term_of = |node: Node| {
            leaders
                .iter()
                .find(|(other, _)| *other == node)
                .map(|(_, term)| *term)
        };
        self.deposed.retain(|node| term_of(*node).is_some());
        let Some((leader, term)) = &mut self.leader else {
            self.leader = leaders.last().copied();
            return;
        };
        let (from, current) = (*leader, term_of(*leader));
        *term = current.unwrap_or(*term);
        let supersedes = |(node, its_term): &&(Node, u64)| {
            let is_replaced = current.is_none() || its_term == term && faulty.contains(&from);
            *node != from && (its_term > term || is_replaced && !self.deposed.contains(node))
        };
        let Some(&(to, its_term)) = leaders.iter().rfind(supersedes) else {
            self.elected = None;
            return;
        };
        let since_ns = match self.elected {
            Some((node, since_ns)) if node == to => since_ns,
            _ => now_ns,
        };
        self.elected = Some((to, since_ns));
        // A deposed leader may go on acknowledging writes to its own clients.
        let mut followers = self
            .nodes
            .iter()
            .filter(|node| **node == to || term_of(**node).is_none());
        if followers.any(|node| acknowledged_ns(*node) > since_ns) {
            self.changes.push(Change {
                from,
                to,
                from_ns: self.changes.last().map_or(0, |change| change.at_ns),
                elected_ns: since_ns,
                at_ns: now_ns,
            });
            self.deposed.insert(from);
            (self.leader, self.elected) = (Some((to, its_term)), None);
        }
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::FaultRecord;

    use super::*;

    const N1: Node = Node(1);
    const N2: Node = Node(2);
    const N3: Node = Node(3);

    fn tracker(leader: Node) -> Tracker {
        Tracker {
            nodes: Node::range(3),
            leader: Some((leader, 1)),
            ..Tracker::default()
        }
    }

    #[test]
    fn only_a_possible_successor_is_polled() {
        for (leaders, is_settled) in [
            (&[][..], true),
            (&[(N1, 1)], true),
            (&[(N2, 0), (N1, 1)], true),
            // A fault on the leader would make the other its successor.
            (&[(N1, 1), (N2, 1)], false),
            (&[(N1, 1), (N2, 2)], false),
            (&[(N2, 0)], false),
        ] {
            let mut tracker = tracker(N1);
            tracker.observe(leaders, &[], 1, |_| 0);
            assert_eq!(tracker.is_settled(leaders), is_settled, "{leaders:?}");
        }
    }

    #[test]
    fn a_failover_needs_a_write_that_the_old_leader_cannot_have_acknowledged() {
        let (mut tracker, both) = (tracker(N1), [(N1, 1), (N2, 2)]);
        tracker.observe(&both, &[N1], 10, |_| 9);
        tracker.observe(&both, &[N1], 20, |node| if node == N1 { 19 } else { 9 });
        assert_eq!(tracker.changes, []);
        tracker.observe(&both, &[N1], 30, |node| if node == N3 { 25 } else { 9 });
        assert_eq!(
            tracker.changes,
            [Change {
                from: N1,
                to: N2,
                from_ns: 0,
                elected_ns: 10,
                at_ns: 30
            }]
        );
    }

    #[test]
    fn an_election_after_a_restart_of_all_nodes_has_no_cause() {
        let fault = |start_ns, nodes: &[&str]| FaultRecord {
            id: 0,
            kind: "kill".into(),
            variant: "named".into(),
            nodes: nodes.iter().map(|node| (*node).to_owned()).collect(),
            start_ns,
            stop_ns: Some(start_ns + 10),
            proven: true,
            ..FaultRecord::default()
        };
        let faults = [fault(10, &["n1"]), fault(30, &["n1", "n2", "n3"])];
        let cause = |elected_ns| {
            let change = Change {
                from: N1,
                to: N2,
                from_ns: 0,
                elected_ns,
                at_ns: elected_ns + 1,
            };
            change.cause(&faults).map(|fault| fault.start_ns)
        };
        assert_eq!([5, 15, 25, 45].map(cause), [None, Some(10), Some(10), None]);
    }

    #[test]
    fn an_election_is_timed_from_the_healing_of_its_cause() {
        let faults = [FaultRecord {
            nodes: vec!["n1".to_owned()],
            start_ns: 10,
            stop_ns: Some(20),
            ..FaultRecord::default()
        }];
        let delay_ns = |elected_ns| {
            let change = Change {
                from: N1,
                to: N2,
                from_ns: 0,
                elected_ns,
                at_ns: 50,
            };
            change.after_healing(&faults).map(|delay| delay.as_nanos())
        };
        assert_eq!([5, 15, 27].map(delay_ns), [None, Some(0), Some(7)]);
    }

    #[test]
    fn the_same_leader_in_a_new_term_is_no_failover() {
        let mut tracker = tracker(N1);
        for (now_ns, leaders) in [(10, &[][..]), (20, &[(N1, 2)]), (30, &[(N1, 2)])] {
            tracker.observe(leaders, &[], now_ns, |_| now_ns);
        }
        assert_eq!((tracker.changes.len(), tracker.leader), (0, Some((N1, 2))));
    }

    #[test]
    fn without_terms_a_deposed_leader_does_not_count_again() {
        let (mut tracker, both) = (tracker(N3), [(N1, 1), (N3, 1)]);
        for (now_ns, faulty) in [(10, N3), (20, N3), (30, N1), (40, N1)] {
            tracker.observe(&both, &[faulty], now_ns, |_| now_ns);
        }
        assert_eq!(
            tracker.changes,
            [Change {
                from: N3,
                to: N1,
                from_ns: 0,
                elected_ns: 10,
                at_ns: 20
            }]
        );
    }

    #[test]
    fn a_node_that_restarts_as_leader_does_not_replace_a_healthy_one() {
        let mut tracker = tracker(N2);
        for now_ns in [10, 20] {
            tracker.observe(&[(N2, 1), (N3, 1)], &[], now_ns, |_| now_ns);
        }
        assert_eq!(tracker.changes, []);
    }
}
