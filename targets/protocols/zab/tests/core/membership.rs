//! Adding and removing observers.

use splitbrain_consensus::{NodeId, Protocol};

use crate::cluster::{Cluster, change_members, n, settled};

/// Three voters with `n3` leading, and the observers `n4` and `n5`.
fn ensemble() -> Cluster {
    let cluster = settled(3, 2, None);
    assert_eq!(cluster.leader(), Some(n(3)));
    cluster
}

fn observers(cluster: &Cluster, id: NodeId) -> Vec<NodeId> {
    cluster.core(id).expect("a running node").members().observers
}

/// Writes `x` at the leader, and returns its value at each observer.
fn seen(cluster: &mut Cluster, leader: NodeId, x: u32) -> [String; 2] {
    cluster.write(leader, &format!("x={x}"));
    cluster.run_ms(1_000);
    [cluster.state(n(4)), cluster.state(n(5))]
}

#[test]
fn a_removed_observer_receives_nothing_until_it_is_added_again() {
    let mut cluster = ensemble();
    assert!(change_members(&mut cluster, n(3), &[1, 2, 3, 4]));
    cluster.run_ms(1_000);
    assert_eq!(observers(&cluster, n(1)), [n(4)]);
    assert_eq!(seen(&mut cluster, n(3), 1), ["x=1", ""]);
    assert_eq!(cluster.status(n(5)).leader, None, "it serves no clients");
    assert!(change_members(&mut cluster, n(3), &[1, 2, 3, 4, 5]));
    cluster.run_ms(1_000);
    assert_eq!(seen(&mut cluster, n(3), 2), ["x=2", "x=2"]);
    assert_eq!(observers(&cluster, n(5)), [n(4), n(5)]);
}

#[test]
fn a_removal_survives_leader_changes_and_restarts() {
    let mut cluster = ensemble();
    change_members(&mut cluster, n(3), &[1, 2, 3, 5]);
    cluster.run_ms(1_000);
    cluster.restart(n(3));
    cluster.run_ms(2_000);
    let leader = cluster.leader().expect("a leader");
    assert_eq!(seen(&mut cluster, leader, 1), ["", "x=1"]);
    for id in [1, 2, 3] {
        cluster.restart(n(id));
    }
    cluster.run_ms(2_000);
    let leader = cluster.leader().expect("a leader");
    assert_eq!(seen(&mut cluster, leader, 2), ["", "x=2"]);
}

#[test]
fn voters_are_fixed_and_only_the_leader_accepts_changes() {
    let mut cluster = ensemble();
    assert!(
        !change_members(&mut cluster, n(3), &[1, 2, 4, 5]),
        "n3 would leave"
    );
    assert!(!change_members(&mut cluster, n(1), &[1, 2, 3]), "n1 follows");
    assert!(
        change_members(&mut cluster, n(3), &[5, 4, 3, 2, 1]),
        "already in effect"
    );
    cluster.partition(&[n(3)]);
    assert!(change_members(&mut cluster, n(3), &[1, 2, 3, 4]));
    assert!(
        change_members(&mut cluster, n(3), &[1, 2, 3, 4]),
        "already in progress"
    );
    assert!(
        !change_members(&mut cluster, n(3), &[1, 2, 3]),
        "only one change at a time"
    );
    assert_eq!(observers(&cluster, n(3)), [n(4), n(5)], "nobody has agreed yet");
}
