//! Delayed state transfer.

use splitbrain_stage::MessageFilter;

use crate::cluster::{Cluster, four, n};

/// Delivers all messages but those for n4.
fn deliver_without_n4(cluster: &mut Cluster) {
    while let Some(at) = {
        let mut all = cluster.in_flight().iter();
        all.position(|envelope| envelope.to != n(4))
    } {
        let envelope = cluster.in_flight().remove(at).expect("it is there");
        cluster.deliver_envelope(envelope);
    }
}

#[test]
fn a_delayed_state_transfer_does_not_roll_back_the_state() {
    let mut cluster = four(None, &[("checkpoint-interval", "2")]);
    cluster.write_all(n(1), &["a=1", "b=2"]);
    deliver_without_n4(&mut cluster);
    cluster.deliver(&MessageFilter::of_kind("Checkpoint"));
    // n4 has missed both requests and fetches the checkpoint that includes them.
    cluster.advance_ms(200, &[n(4)]);
    cluster.write_all(n(1), &["c=3", "d=4"]);
    deliver_without_n4(&mut cluster);
    // The delayed messages arrive, the checkpoint last.
    let (chunks, rest): (Vec<_>, Vec<_>) = cluster
        .in_flight()
        .drain(..)
        .partition(|envelope| format!("{:?}", envelope.message).starts_with("Piece"));
    assert!(!chunks.is_empty(), "it asked for the state");
    for envelope in rest.into_iter().chain(chunks) {
        cluster.deliver_envelope(envelope);
    }
    assert_eq!(cluster.state(n(4)), "a=1 b=2 c=3 d=4");
}
