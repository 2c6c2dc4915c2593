//! Recovery from lost messages.

use splitbrain_paxos::Options;
use splitbrain_stage::MessageFilter;

use crate::cluster::{Cluster, elect, n};

/// This holds however few proposals fit in a message. Otherwise a healed cluster would need one heartbeat per
/// message.
#[test]
fn all_lost_proposals_are_retransmitted_with_one_heartbeat() {
    let mut options = Options::default();
    options.set("message-slots-max", "1").expect("a known option");
    let mut cluster = Cluster::new(3, 0, options);
    elect(&mut cluster, n(1));
    cluster.write_all(n(1), &["a=1", "b=2", "c=3"]);
    cluster.lose(&MessageFilter::default());
    cluster.advance_ms(100, &[n(1)]);
    cluster.deliver(&MessageFilter::default());
    assert_eq!(cluster.state(n(1)), "a=1 b=2 c=3");
}
