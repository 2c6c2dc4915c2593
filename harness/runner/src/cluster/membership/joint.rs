//! Membership changes through the client protocol: the leader gets the whole new configuration in one request.

use std::sync::Arc;
use std::time::Duration;

use splitbrain_consensus::{Members, NodeId};
use splitbrain_drivers::json_lines::{change_members, members};
use splitbrain_nemesis::membership::MembersInForce;
use splitbrain_nemesis::node::Node;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{Context, Engine, nodes};
use crate::cluster::nodes::node_of;

/// The interval of requests, and the same during a change.
const POLL: Duration = Duration::from_millis(100);
const POLL_CHANGING: Duration = Duration::from_millis(20);
const TIMEOUT: Duration = Duration::from_millis(500);

/// Polls each node for its configuration, and sends the wanted one to the leader until that reports it.
pub(super) fn start(engine: &Arc<Engine>, context: &Context, tasks: &mut JoinSet<()>) {
    for at in context.cluster.addrs().iter().copied() {
        let (engine, view) = (Arc::clone(engine), Arc::clone(&context.view));
        tasks.spawn(async move {
            loop {
                if let Ok(reported) = members(at.client, at.id, TIMEOUT).await {
                    record(&engine, node_of(&at), &reported);
                }
                sleep(reconcile(&engine, view.latest_leader()).map_or(POLL, |_| POLL_CHANGING)).await;
            }
        });
    }
    let (engine, view) = (Arc::clone(engine), Arc::clone(&context.view));
    let addrs = context.cluster.addrs().to_vec();
    tasks.spawn(async move {
        loop {
            let Some((leader, members)) = reconcile(&engine, view.latest_leader()) else {
                sleep(POLL).await;
                continue;
            };
            let at = addrs[leader.index()];
            // The polls show whether it succeeded.
            let _ = change_members(at.client, at.id, members, TIMEOUT).await;
            sleep(POLL_CHANGING).await;
        }
    });
}

/// Records the configuration of a node. One that is uncommitted or joint does not count.
fn record(engine: &Engine, node: Node, reported: &Members) {
    let (members, has_learners) = match engine.fixed_voters {
        None => (nodes(&reported.voters), !reported.observers.is_empty()),
        Some(_) => (nodes(&reported.observers), false),
    };
    let mut state = engine.state();
    if !reported.committed || !reported.outgoing.is_empty() || has_learners {
        state.reported.remove(&node);
        return;
    }
    state.reported.insert(node, members.clone());
    if reported.since.0 > state.in_force.since {
        state.in_force = MembersInForce {
            members,
            since: reported.since.0,
            said_by: Some(node),
        };
    }
}

/// Updates whether the leader has the wanted members. If it lacks them, returns it with the request to send.
fn reconcile(engine: &Engine, leader: Option<Node>) -> Option<(Node, Vec<NodeId>)> {
    let mut state = engine.state();
    state.is_settled = leader.is_some_and(|leader| state.reported.get(&leader) == Some(&state.wanted));
    let members = engine.fixed_voters.iter().flatten().chain(&state.wanted);
    Some((
        leader.filter(|_| !state.is_settled)?,
        members.map(|node| NodeId(node.0)).collect(),
    ))
}

#[cfg(test)]
mod tests {
    use splitbrain_consensus::Version;
    use splitbrain_nemesis::membership::Membership as _;
    use splitbrain_systems::MembershipChanges;

    use super::*;

    const LEADER: Option<Node> = Some(Node(1));

    fn engine(changes: MembershipChanges) -> Engine {
        Engine::new(changes, Node::range(5), Node::range(3), vec![Node(4)])
    }

    fn committed(voters: &[u16], since: u64) -> Members {
        Members {
            voters: voters.iter().copied().map(NodeId).collect(),
            since: Version(since),
            committed: true,
            ..Members::default()
        }
    }

    #[test]
    fn only_the_latest_complete_configuration_counts() {
        let engine = engine(MembershipChanges::Voters);
        let members = || engine.in_force().members;
        let open = Members {
            committed: false,
            ..committed(&[1, 2], 9)
        };
        let joint = Members {
            outgoing: vec![NodeId(3)],
            ..committed(&[1, 2], 9)
        };
        let catching_up = Members {
            observers: vec![NodeId(4)],
            ..committed(&[1, 2], 9)
        };
        for incomplete in [open, joint, catching_up] {
            record(&engine, Node(1), &incomplete);
            assert_eq!(members(), Node::range(3));
        }
        record(&engine, Node(1), &committed(&[1, 2], 9));
        record(&engine, Node(3), &committed(&[1, 2, 3], 4));
        assert_eq!(members(), Node::range(2), "n3 is behind");
    }

    #[test]
    fn the_request_is_repeated_until_the_leader_reports_it() {
        let engine = engine(MembershipChanges::Voters);
        let two = Some((Node(1), vec![NodeId(1), NodeId(2)]));
        engine.want(&Node::range(2));
        assert_eq!(reconcile(&engine, LEADER), two);
        record(&engine, Node(2), &committed(&[1, 2], 9));
        assert_eq!(reconcile(&engine, LEADER), two, "n2 does not lead");
        record(&engine, Node(1), &committed(&[1, 2], 9));
        assert!(reconcile(&engine, LEADER).is_none() && engine.has_what_is_wanted());
        // An earlier request takes effect late.
        let joining = Members {
            observers: vec![NodeId(4)],
            ..committed(&[1, 2], 12)
        };
        record(&engine, Node(1), &joining);
        assert_eq!(reconcile(&engine, LEADER), two);
    }

    #[test]
    fn fixed_voters_are_part_of_the_request() {
        let engine = engine(MembershipChanges::Observers);
        engine.want(&[Node(5)]);
        assert_eq!(
            reconcile(&engine, LEADER),
            Some((Node(1), [1, 2, 3, 5].map(NodeId).to_vec()))
        );
        assert_eq!(engine.voters(), Some(Node::range(3)));
    }
}
