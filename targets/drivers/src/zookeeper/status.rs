//! The role and the progress that a ZooKeeper server reports.

use std::io;

use splitbrain_consensus::{CatchUp, NodeId, Role, Version};
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use crate::connector::Connector;
use crate::driver::Endpoint;
use crate::status::{NodeStatus, StatusError};

/// The upper half of a zxid.
pub(super) fn epoch(zxid: i64) -> u64 {
    zxid.cast_unsigned() >> 32
}

/// Requests a server's status with the four-letter command `srvr`.
pub(super) async fn status(connector: &Connector, of: Endpoint) -> Result<NodeStatus, StatusError> {
    let (node, within) = (of.node, of.timeout);
    let mut stream = timeout(within, connector.connect(of.addr))
        .await
        .map_err(io::Error::from)??;
    let mut text = String::new();
    let received = timeout(within, async {
        stream.send(b"srvr").await?;
        stream.read_to_string(&mut text).await
    });
    received.await.map_err(io::Error::from)??;
    parse_status(&text, node).ok_or_else(|| StatusError::NoAnswer(text.trim().to_owned()))
}

/// Parses the response to `srvr`. A server in leader election reports only that it is not serving requests.
fn parse_status(text: &str, node: NodeId) -> Option<NodeStatus> {
    let field = |name: &str| {
        text.lines()
            .find_map(|line| line.strip_prefix(name))
            .map(str::trim)
    };
    let (role, zxid) = if text.contains("not currently serving requests") {
        (Role::Candidate, 0)
    } else {
        let role = match field("Mode:")? {
            "leader" | "standalone" => Role::Leader,
            "follower" => Role::Follower,
            "observer" => Role::Observer,
            _ => return None,
        };
        let zxid = field("Zxid:")?.strip_prefix("0x")?;
        (role, u64::from_str_radix(zxid, 16).ok()?)
    };
    // A leader begins its epoch with a zxid that belongs to no write. Its followers do not report that zxid: until the
    // first write, they report the last one of an earlier epoch.
    let is_write = zxid & u64::from(u32::MAX) != 0;
    let seen = Version(if is_write { zxid } else { 0 });
    Some(NodeStatus {
        role,
        // A standalone server stays in epoch 0.
        term: epoch(zxid.cast_signed()),
        leader: (role == Role::Leader).then_some(node),
        committed: seen,
        applied: seen,
        last: seen,
        catch_up: CatchUp::None,
        incarnation: None,
        digest: None,
        in_doubt_ms: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_has_the_role_and_the_last_applied_zxid() {
        let text =
            "Zookeeper version: 3.8.0\nLatency min/avg/max: 0/0.0/0\nZxid: 0x300000005\nMode: leader\n";
        let status = parse_status(text, NodeId(2)).unwrap();
        assert_eq!((status.role, status.term), (Role::Leader, 3));
        assert_eq!(
            (status.leader, status.applied),
            (Some(NodeId(2)), Version(0x3_0000_0005))
        );
    }

    #[test]
    fn a_leader_without_writes_is_not_ahead_of_its_followers() {
        let status = parse_status("Zxid: 0x200000000\nMode: leader\n", NodeId(1)).unwrap();
        assert_eq!((status.term, status.committed), (2, Version(0)));
    }

    #[test]
    fn a_standalone_server_is_the_leader() {
        let status = parse_status("Zxid: 0x7\nMode: standalone\n", NodeId(1)).unwrap();
        assert_eq!(
            (status.role, status.term, status.applied),
            (Role::Leader, 0, Version(7))
        );
    }

    #[test]
    fn a_server_without_a_leader_is_a_candidate() {
        let text = "This ZooKeeper instance is not currently serving requests\n";
        assert_eq!(parse_status(text, NodeId(1)).unwrap().role, Role::Candidate);
        assert_eq!(parse_status("imok", NodeId(1)), None);
    }
}
