//! Membership changes that an administrator repeats or replaces.

use splitbrain_consensus::{Members, NodeId, Protocol};

use crate::cluster::{Cluster, RaftCluster, n};

/// Three voters led by `n1`, a log that takes a new member some time to replicate, and a partitioned `n4`.
fn with_partitioned_new_node() -> Cluster {
    let mut cluster = Cluster::with_mutant(3, None);
    cluster.add(n(4));
    cluster.elect(n(1));
    let writes: Vec<String> = (0..100).map(|value| format!("x={value}")).collect();
    cluster.write_all(n(1), &writes.iter().map(String::as_str).collect::<Vec<_>>());
    cluster.deliver_all();
    cluster.partition(&[n(4)]);
    cluster
}

fn members(cluster: &Cluster) -> Members {
    cluster.core(n(1)).expect("a running node").members()
}

fn ids(ids: &[u16]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// While the new member is only a learner, the voters have not changed.
#[test]
fn an_unreachable_new_member_does_not_block_other_changes() {
    let mut cluster = with_partitioned_new_node();
    assert!(cluster.change_members(n(1), &ids(&[1, 2, 3, 4])));
    cluster.deliver_all();
    let waiting = members(&cluster);
    assert_eq!((waiting.voters, waiting.observers), (ids(&[1, 2, 3]), ids(&[4])));
    assert!(
        cluster.change_members(n(1), &ids(&[1, 2, 3, 4])),
        "already in progress"
    );
    assert_eq!(members(&cluster).since, waiting.since, "once");
    assert!(cluster.change_members(n(1), &ids(&[1, 2])));
    cluster.deliver_all();
    let now = members(&cluster);
    assert_eq!((now.voters, now.observers), (ids(&[1, 2]), Vec::new()));
    assert!(now.committed && now.outgoing.is_empty());
}

#[test]
fn a_change_to_the_current_membership_is_a_no_op() {
    let mut cluster = with_partitioned_new_node();
    let before = members(&cluster);
    assert!(cluster.change_members(n(1), &ids(&[3, 2, 1])));
    cluster.deliver_all();
    assert_eq!(members(&cluster), before);
    assert!(!cluster.change_members(n(2), &ids(&[3, 2, 1])), "n2 follows");
}

/// A removed node is not notified, but its election timeout clears its leader, so its clients fail fast.
#[test]
fn a_removed_node_forgets_its_leader_after_an_election_timeout() {
    let mut cluster = with_partitioned_new_node();
    assert!(cluster.change_members(n(1), &ids(&[1, 2])));
    cluster.deliver_all();
    assert_eq!(cluster.status(n(3)).leader, Some(n(1)));
    cluster.time_out(n(3));
    assert_eq!(cluster.status(n(3)).leader, None);
}
