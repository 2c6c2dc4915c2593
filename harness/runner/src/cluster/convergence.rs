//! Checks that a cluster converges after all faults are healed: one node is the leader, and all others follow
//! it and have applied its committed writes. Clients of other nodes would not notice a node that never
//! rejoins. In a leaderless system, every node only has to respond.

use std::time::{Duration, Instant};

use splitbrain_consensus::{Role, Version};
use tokio::time;

use super::view::{NodeView, View};

const POLL: Duration = Duration::from_millis(20);

/// How long the nodes may take to reach the same applied version after the load has stopped.
const QUIESCENCE_TIMEOUT: Duration = Duration::from_secs(2);
const QUIESCENCE_POLL: Duration = Duration::from_millis(20);

impl View {
    /// Waits until the first `members` nodes have applied the same version, as they will without writes.
    /// Returns that version, or `None` on a timeout.
    pub(crate) async fn rest(&self, members: usize) -> Option<Version> {
        let began = Instant::now();
        loop {
            let applied = self.applied_by_all(members, began);
            if applied.is_some() || began.elapsed() >= QUIESCENCE_TIMEOUT {
                return applied;
            }
            time::sleep(QUIESCENCE_POLL).await;
        }
    }

    /// The applied version, if all of these nodes have reported the same one after `since`.
    fn applied_by_all(&self, members: usize, since: Instant) -> Option<Version> {
        let nodes = self.nodes();
        let mut reported = nodes.iter().take(members).map(|view| {
            let (status, _) = view.last_status.filter(|(_, at)| *at >= since)?;
            Some(status.applied)
        });
        let first = reported.next()??;
        reported.all(|applied| applied == Some(first)).then_some(first)
    }

    /// Waits until the first `members` nodes have converged. On a timeout, returns one sentence for each
    /// remaining problem. `target` is the version that they must reach. A caller that waits again must pass
    /// the same one, because under load the leader's committed version keeps advancing.
    pub(crate) async fn converge(
        &self,
        members: usize,
        within: Duration,
        target: &mut Option<Target>,
    ) -> Vec<String> {
        let (began, mut targets) = (Instant::now(), vec![None; self.groups.len()]);
        loop {
            let mut problems = self.problems(members, began, target);
            for (group, target) in self.groups.iter().zip(&mut targets) {
                let own = group.view.problems(usize::MAX, began, target).into_iter();
                problems.extend(own.map(|problem| format!("in {}, {problem}", group.name)));
            }
            if problems.is_empty() || began.elapsed() >= within {
                return problems;
            }
            time::sleep(POLL).await;
        }
    }

    fn problems(&self, members: usize, began: Instant, target: &mut Option<Target>) -> Vec<String> {
        let nodes = self.nodes();
        let members = &nodes[..members.min(nodes.len())];
        match self.has_leader {
            true => problems_with_leader(members, began, target),
            false => silent(members, began),
        }
    }

    /// Whether the nodes after the `first` ones are ready, and each group that has a leader follows a single one.
    pub(crate) fn are_groups_settled(&self, first: usize) -> bool {
        let has_role = |view: &NodeView| {
            view.last_status
                .is_some_and(|(status, _)| status.role != Role::Candidate)
        };
        let is_settled = |view: &View| {
            (!view.has_leader || view.primaries().len() == 1) && view.nodes().iter().all(has_role)
        };
        let is_ready = self
            .nodes()
            .iter()
            .skip(first)
            .all(|view| view.is_optional || has_role(view));
        is_ready && self.groups.iter().all(|group| is_settled(&group.view))
    }
}

/// The term of a leader, and its committed version when it was first observed as the leader.
pub(crate) type Target = (u64, Version);

/// Why the nodes have not converged, according to their statuses since `began`. `target` belongs to the
/// latest leader. Later commits, such as session expirations, need not have reached every node.
fn problems_with_leader(nodes: &[NodeView], began: Instant, target: &mut Option<Target>) -> Vec<String> {
    let reported = |view: &NodeView| {
        view.last_status
            .filter(|(_, at)| *at >= began)
            .map(|(status, _)| status)
    };
    let leads = |view: &&NodeView| reported(view).is_some_and(|status| status.role == Role::Leader);
    let leaders: Vec<&NodeView> = nodes.iter().filter(leads).collect();
    let Some(leader) = leaders.first().and_then(|view| reported(view)) else {
        return vec!["no node was leader".to_owned()];
    };
    if leaders.len() > 1 {
        let names: Vec<&str> = leaders.iter().map(|view| view.name.as_str()).collect();
        return vec![format!("{} were leaders at once", names.join(" and "))];
    }
    let (_, committed) = match *target {
        Some(known) if known.0 >= leader.term => known,
        _ => *target.insert((leader.term, leader.committed)),
    };
    let problem = |view: &NodeView| {
        let name = &view.name;
        match reported(view) {
            None => Some(format!("{name} did not respond to the status request")),
            Some(status) if status.role == Role::Candidate => Some(format!("{name} had no leader")),
            Some(status) if status.term > leader.term => {
                Some(format!("{name} was in a newer term than the leader"))
            }
            Some(status) if status.role != Role::Leader && status.applied < committed => {
                Some(format!("{name} lacked committed writes"))
            }
            Some(_) => None,
        }
    };
    nodes
        .iter()
        .filter(|view| !view.is_optional)
        .filter_map(problem)
        .collect()
}

/// One sentence for each node that has not responded since `began`. A leaderless system has no other
/// convergence condition.
fn silent(nodes: &[NodeView], began: Instant) -> Vec<String> {
    let has_responded = |view: &NodeView| view.last_status.is_some_and(|(_, at)| at >= began);
    let silent = nodes
        .iter()
        .filter(|view| !view.is_optional && !has_responded(view));
    silent
        .map(|view| format!("{} did not respond", view.name))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use splitbrain_consensus::CatchUp;
    use splitbrain_drivers::NodeStatus;

    use super::*;

    /// Records the role, the term and the applied version of each node.
    fn note(view: &View, reported: &[Option<(Role, u64, u64)>]) {
        for (index, reported) in reported.iter().enumerate() {
            let status = reported.map(|(role, term, applied)| NodeStatus {
                role,
                term,
                leader: None,
                committed: Version(applied),
                applied: Version(applied),
                last: Version(applied),
                catch_up: CatchUp::None,
                incarnation: None,
                digest: None,
                in_doubt_ms: None,
            });
            view.note(index, status);
        }
    }

    fn view(nodes: usize) -> Arc<View> {
        let names: Vec<String> = (1..=nodes).map(|number| format!("n{number}")).collect();
        View::new(&names, true)
    }

    /// The convergence problems of nodes with these statuses.
    fn problems(reported: &[Option<(Role, u64, u64)>]) -> Vec<String> {
        let (view, began) = (view(reported.len()), Instant::now());
        note(&view, reported);
        problems_with_leader(&view.nodes(), began, &mut None)
    }

    #[test]
    fn nodes_converge_when_all_have_applied_the_leaders_commits() {
        let leader = Some((Role::Leader, 3, 9));
        let whole = [
            leader,
            Some((Role::Follower, 3, 9)),
            Some((Role::Observer, 3, 11)),
        ];
        assert_eq!(problems(&whole), [""; 0]);
        assert_eq!(
            problems(&[
                leader,
                Some((Role::Follower, 3, 7)),
                Some((Role::Candidate, 3, 9)),
                None
            ]),
            [
                "n2 lacked committed writes",
                "n3 had no leader",
                "n4 did not respond to the status request"
            ]
        );
        assert_eq!(problems(&[Some((Role::Follower, 3, 9))]), ["no node was leader"]);
    }

    #[test]
    fn a_stale_leader_prevents_convergence() {
        let (deposed, leader) = (Some((Role::Leader, 2, 9)), Some((Role::Leader, 3, 9)));
        assert_eq!(
            problems(&[deposed, leader, Some((Role::Follower, 3, 9))]),
            ["n1 and n2 were leaders at once"]
        );
        assert_eq!(
            problems(&[deposed, Some((Role::Follower, 3, 9))]),
            ["n2 was in a newer term than the leader"]
        );
    }

    #[test]
    fn a_newer_leader_sets_a_new_target() {
        let (view, began) = (view(2), Instant::now());
        let mut target = None;
        note(&view, &[Some((Role::Leader, 2, 5)), None]);
        assert_eq!(
            problems_with_leader(&view.nodes(), began, &mut target),
            ["n2 did not respond to the status request"]
        );
        let follower = Some((Role::Follower, 2, 5));
        note(&view, &[follower, Some((Role::Leader, 3, 9))]);
        assert_eq!(
            problems_with_leader(&view.nodes(), began, &mut target),
            ["n1 lacked committed writes"]
        );
        // Its later commits need not have reached every node.
        note(
            &view,
            &[Some((Role::Follower, 3, 9)), Some((Role::Leader, 3, 12))],
        );
        assert_eq!(problems_with_leader(&view.nodes(), began, &mut target), [""; 0]);
    }

    #[test]
    fn leaderless_nodes_only_need_to_respond() {
        let (view, began) = (view(2), Instant::now());
        note(&view, &[Some((Role::Follower, 1, 9)), None]);
        assert_eq!(silent(&view.nodes(), began), ["n2 did not respond"]);
        note(&view, &[None, Some((Role::Follower, 1, 3))]);
        assert_eq!(silent(&view.nodes(), began), ["n1 did not respond"]);
        assert_eq!(silent(&view.nodes(), Instant::now()).len(), 2, "that is long ago");
    }

    #[tokio::test]
    async fn a_repeated_wait_keeps_its_target() {
        let view = view(2);
        let problems_after = async |mut target, within| {
            // The load continues, so the follower always lags.
            let (leader, follower) = (Some((Role::Leader, 3, 1300)), Some((Role::Follower, 3, 900)));
            let reporting = async {
                loop {
                    note(&view, &[leader, follower]);
                    time::sleep(POLL / 4).await;
                }
            };
            tokio::select! {
                problems = view.converge(2, within, &mut target) => problems,
                () = reporting => unreachable!("it goes on for ever"),
            }
        };
        let before = Some((3, Version(900)));
        assert_eq!(problems_after(before, Duration::from_secs(10)).await, [""; 0]);
        assert_ne!(problems_after(None, 3 * POLL).await, [""; 0]);
    }
}
