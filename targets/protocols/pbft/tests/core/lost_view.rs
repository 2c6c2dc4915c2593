//! A replica that crashes before its new view is durable.

use splitbrain_consensus::NodeId;
use splitbrain_pbft::Options;

use crate::cluster::{Cluster, n};

#[test]
fn view_change_messages_are_resent_to_a_replica_that_lost_them() {
    let mut cluster = Cluster::new(5, 0, Options::default());
    cluster.deliver_all();
    cluster.crash(n(1), 0);
    cluster.write_all(n(2), &["a=1"]);
    cluster.manual_sync = true;
    let forgetful = n(3);
    let sync_others = |cluster: &mut Cluster| {
        let others = [n(2), n(4), n(5)].into_iter();
        others.for_each(|id: NodeId| cluster.sync(id));
    };
    // The replica joins the view change, acknowledges the view-change messages, and then crashes.
    let mut since = 0;
    while since < 10 {
        cluster.run_ms(10);
        sync_others(&mut cluster);
        since += u32::from(cluster.status(forgetful).term == 2);
    }
    cluster.restart(forgetful);
    assert_eq!(cluster.status(forgetful).term, 1, "the view was not durable");
    sync_others(&mut cluster);
    cluster.manual_sync = false;
    cluster.run_ms(5_000);
    assert!(cluster.leader().is_some(), "four of five nodes can go on");
    assert_eq!(cluster.state(forgetful), "a=1");
}
