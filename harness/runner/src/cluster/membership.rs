//! Who belongs to the cluster, where faults let members come and go: what the nodes say of it, and an administrator who
//! asks for others until they say so.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use splitbrain_consensus::{Members, NodeId};
use splitbrain_drivers::json_lines::{change_members, members};
use splitbrain_nemesis::membership::{MembersInForce, Membership};
use splitbrain_nemesis::node::Node;
use splitbrain_systems::{MembershipChanges, NodeAddrs};
use tokio::time;

use super::nodes::{Cluster, node_of};
use super::view::View;

/// How often each node is asked who the members are.
const ASK_INTERVAL: Duration = Duration::from_millis(100);
/// The same while a change is under way, and how often it is asked for.
const ASK_INTERVAL_CLOSELY: Duration = Duration::from_millis(20);
/// How long a node may take to answer. A loaded node may well need some time.
const PATIENCE: Duration = Duration::from_millis(500);

/// The members, and those wanted.
#[derive(Debug)]
pub(crate) struct Roster {
    /// Which nodes come and go; none where no fault lets them.
    changes: Option<MembershipChanges>,
    /// The voters that the cluster was started with.
    voters: Vec<Node>,
    can_change: Vec<Node>,
    at_first: Vec<Node>,
    view: Arc<View>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    in_force: MembersInForce,
    wanted: Vec<Node>,
    /// Who each node last said the members are; none while it knows of a change that is not done.
    said: BTreeMap<Node, Option<Vec<Node>>>,
}

impl Roster {
    /// The members of a cluster that is being started, of which those of `changes` can come and go.
    pub(crate) fn new(cluster: &Cluster, view: Arc<View>, changes: Option<MembershipChanges>) -> Self {
        let nodes = |ids: &[NodeId]| ids.iter().map(|id| Node(id.0)).collect::<Vec<_>>();
        let (voters, observers) = (nodes(cluster.voters()), nodes(cluster.observers()));
        let all = cluster.addrs().iter().map(node_of);
        let (can_change, at_first) = match changes {
            None | Some(MembershipChanges::Nobody(_)) => (Vec::new(), Vec::new()),
            Some(MembershipChanges::Voters) => (all.collect(), voters.clone()),
            Some(MembershipChanges::Observers) => {
                (all.filter(|node| !voters.contains(node)).collect(), observers)
            }
        };
        let in_force = MembersInForce {
            members: at_first.clone(),
            since: 0,
            said_by: None,
        };
        let state = State {
            in_force,
            wanted: at_first.clone(),
            said: BTreeMap::new(),
        };
        Self {
            changes,
            voters,
            can_change,
            at_first,
            view,
            state: Mutex::new(state),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes into account what a node says. What it does not know to be decided may still be taken back, and a change that is
    /// half done is none.
    fn note(&self, said_by: Node, said: &Members) {
        let (members, has_newcomers) = match self.changes {
            Some(MembershipChanges::Voters) => (&said.voters, !said.observers.is_empty()),
            Some(MembershipChanges::Observers) => (&said.observers, false),
            None | Some(MembershipChanges::Nobody(_)) => return,
        };
        let is_done = said.committed && said.outgoing.is_empty() && !has_newcomers;
        let members: Vec<Node> = members.iter().map(|id| Node(id.0)).collect();
        let mut state = self.state();
        state.said.insert(said_by, is_done.then(|| members.clone()));
        if is_done && said.since.0 > state.in_force.since {
            state.in_force = MembersInForce {
                members,
                since: said.since.0,
                said_by: Some(said_by),
            };
        }
    }

    /// Whom to ask, and for which members, as the cluster takes such an order; none where whoever leads has them.
    fn order(&self) -> Option<(Node, Vec<NodeId>)> {
        let leader = self.view.latest_leader()?;
        let state = self.state();
        if state
            .said
            .get(&leader)
            .is_some_and(|said| said.as_ref() == Some(&state.wanted))
        {
            return None;
        }
        let fixed = match self.changes {
            Some(MembershipChanges::Observers) => &self.voters[..],
            _ => &[],
        };
        let members = fixed.iter().chain(&state.wanted).map(|node| NodeId(node.0));
        Some((leader, members.collect()))
    }

    async fn pause(&self) {
        time::sleep(match self.order() {
            Some(_) => ASK_INTERVAL_CLOSELY,
            None => ASK_INTERVAL,
        })
        .await;
    }
}

impl Membership for Roster {
    fn can_change(&self) -> Vec<Node> {
        self.can_change.clone()
    }

    fn at_first(&self) -> Vec<Node> {
        self.at_first.clone()
    }

    fn in_force(&self) -> MembersInForce {
        self.state().in_force.clone()
    }

    fn want(&self, members: &[Node]) {
        let mut state = self.state();
        state.wanted = members.to_vec();
        // What was said before may have been overtaken by what was asked for last.
        state.said.clear();
    }

    fn has_what_is_wanted(&self) -> bool {
        self.view.latest_leader().is_some() && self.order().is_none()
    }

    fn voters(&self) -> Option<Vec<Node>> {
        match self.changes? {
            MembershipChanges::Voters => Some(self.in_force().members),
            MembershipChanges::Observers => Some(self.voters.clone()),
            MembershipChanges::Nobody(_) => None,
        }
    }
}

/// Asks one node who the members are, until the task is dropped.
pub(crate) async fn ask(at: NodeAddrs, roster: Arc<Roster>) {
    loop {
        // One that is down or paused says nothing; others do.
        if let Ok(said) = members(at.client, at.id, PATIENCE).await {
            roster.note(node_of(&at), &said);
        }
        roster.pause().await;
    }
}

/// Asks whoever leads for the members that are wanted, until the task is dropped.
pub(crate) async fn administer(cluster: Arc<Cluster>, roster: Arc<Roster>) {
    loop {
        if let Some((leader, order)) = roster.order()
            && let Some(at) = cluster.addrs().get(leader.index())
        {
            // Whatever becomes of it, the nodes will say.
            let _ = change_members(at.client, at.id, order, PATIENCE).await;
        }
        roster.pause().await;
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::Version;

    use super::*;

    /// Three voters with `n1` leading, and two nodes more, of which observers have the first.
    fn roster(changes: MembershipChanges) -> Roster {
        let at_first = match changes {
            MembershipChanges::Voters => Node::range(3),
            MembershipChanges::Observers => vec![Node(4)],
            MembershipChanges::Nobody(_) => Vec::new(),
        };
        let names: Vec<String> = Node::range(5).iter().map(Node::to_string).collect();
        let view = View::new(&names, true);
        view.lead(0, 1);
        Roster {
            changes: Some(changes),
            voters: Node::range(3),
            can_change: Node::range(5),
            view,
            state: Mutex::new(State {
                in_force: MembersInForce {
                    members: at_first.clone(),
                    since: 0,
                    said_by: None,
                },
                wanted: at_first.clone(),
                said: BTreeMap::new(),
            }),
            at_first,
        }
    }

    fn said(voters: &[u16], since: u64) -> Members {
        Members {
            voters: voters.iter().copied().map(NodeId).collect(),
            since: Version(since),
            committed: true,
            ..Members::default()
        }
    }

    #[test]
    fn only_what_is_decided_counts_and_the_latest_of_it() {
        let roster = roster(MembershipChanges::Voters);
        let members = || roster.in_force().members;
        let open = Members {
            committed: false,
            ..said(&[1, 2], 9)
        };
        let joint = Members {
            outgoing: vec![NodeId(3)],
            ..said(&[1, 2], 9)
        };
        let catching_up = Members {
            observers: vec![NodeId(4)],
            ..said(&[1, 2], 9)
        };
        for half_done in [open, joint, catching_up] {
            roster.note(Node(1), &half_done);
            assert_eq!(members(), Node::range(3));
        }
        roster.note(Node(1), &said(&[1, 2], 9));
        roster.note(Node(3), &said(&[1, 2, 3], 4));
        assert_eq!(members(), Node::range(2), "n3 has not heard of it yet");
    }

    #[test]
    fn whoever_leads_is_asked_until_it_has_the_members_for_good() {
        let roster = roster(MembershipChanges::Voters);
        let two = Some((Node(1), vec![NodeId(1), NodeId(2)]));
        roster.want(&Node::range(2));
        assert_eq!(roster.order(), two);
        roster.note(Node(2), &said(&[1, 2], 9));
        assert_eq!(roster.order(), two, "n2 does not lead");
        roster.note(Node(1), &said(&[1, 2], 9));
        assert!(roster.order().is_none() && roster.has_what_is_wanted());
        // Another change is under way, which nobody wants.
        let joining = Members {
            observers: vec![NodeId(4)],
            ..said(&[1, 2], 12)
        };
        roster.note(Node(1), &joining);
        assert_eq!(roster.order(), two);
    }

    #[test]
    fn voters_that_are_fixed_are_part_of_the_order() {
        let roster = roster(MembershipChanges::Observers);
        roster.want(&[Node(5)]);
        assert_eq!(roster.order(), Some((Node(1), [1, 2, 3, 5].map(NodeId).to_vec())));
        assert_eq!(roster.voters(), Some(Node::range(3)));
    }
}
