//! A server's role in the stream's Raft group, from its monitoring endpoint, which also responds during a partition.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::header::HOST;
use serde::Deserialize;
use splitbrain_consensus::{CatchUp, NodeId, Role, Version};
use tokio::time::{Instant, timeout};

use super::Nats;
use super::client::NatsConn;
use crate::driver::Endpoint;
use crate::http_client::open;
use crate::status::{NodeStatus, StatusError};

/// The groups of streams that belong to users who say no account.
const GROUPS: &str = "/raftz?acc=$G";
/// How the names of such groups begin; others keep consumers.
const OF_STREAM: &str = "S-";
/// The longest answer that is read. One group takes some hundred bytes.
const ANSWER_BYTES_MAX: usize = 1 << 20;

/// A group that orders its log by Raft, as one of its servers sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
struct Group {
    state: String,
    leader: String,
    term: u64,
    committed: u64,
    applied: u64,
    pindex: u64,
    catching_up: bool,
}

/// By account, then by name.
type Groups = BTreeMap<String, BTreeMap<String, Group>>;

impl Group {
    fn status(&self, node: NodeId) -> NodeStatus {
        let role = match (self.state.as_str(), self.leader.is_empty()) {
            ("LEADER", _) => Role::Leader,
            ("FOLLOWER", false) => Role::Follower,
            _ => Role::Candidate,
        };
        NodeStatus {
            role,
            term: self.term,
            leader: (role == Role::Leader).then_some(node),
            committed: Version(self.committed),
            applied: Version(self.applied),
            last: Version(self.pindex),
            catch_up: if self.catching_up {
                CatchUp::History
            } else {
                CatchUp::None
            },
            incarnation: None,
            digest: None,
            in_doubt_ms: None,
        }
    }
}

/// Asks a server where it stands.
pub(crate) async fn status(driver: &Nats, of: Endpoint) -> Result<NodeStatus, StatusError> {
    // An existing cluster has other streams too, and the endpoint does not say which group belongs to which.
    if driver.is_external {
        return without_group(driver, of, false).await;
    }
    let told = timeout(
        of.timeout,
        groups(driver, SocketAddr::new(of.addr.ip(), driver.monitor_port)),
    );
    let groups = told.await.map_err(io::Error::from)??;
    match groups.as_ref().and_then(of_stream) {
        Some(group) => Ok(group.status(of.node)),
        None => without_group(driver, of, groups.is_some()).await,
    }
}

fn of_stream(groups: &Groups) -> Option<&Group> {
    let mut all = groups.values().flatten();
    let (_, group) = all.find(|(name, _)| name.starts_with(OF_STREAM))?;
    Some(group)
}

/// The groups that a server belongs to; `None` where it has no such page, as before version 2.10.
async fn groups(driver: &Nats, addr: SocketAddr) -> io::Result<Option<Groups>> {
    let mut sender = open(&driver.monitor, addr).await?;
    let request = hyper::Request::get(GROUPS)
        .header(HOST, addr.to_string())
        .body(Full::new(Bytes::new()))
        .expect("a path and an address make a request");
    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    let is_found = response.status().is_success();
    let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX)
        .collect()
        .await;
    let body = body.map_err(io::Error::other)?.to_bytes();
    match is_found {
        true => Ok(serde_json::from_slice(&body)?),
        false => Ok(is_without_groups(&body).then(Groups::new)),
    }
}

/// Whether a server says so that knows what it was asked for.
fn is_without_groups(refusal: &[u8]) -> bool {
    String::from_utf8_lossy(refusal).contains("Raft")
}

/// Where a server stands that tells of no group with the stream. One that is alone needs none, and leads. Others have lost the stream, or
/// do not have it yet, unless they are too old to tell: then the leader knows, but not its term.
async fn without_group(driver: &Nats, of: Endpoint, tells_groups: bool) -> Result<NodeStatus, StatusError> {
    let (node, within) = (of.node, of.timeout);
    let mut conn = NatsConn::connect(driver, of).await?;
    let is_alone = conn.replicas == 1;
    if tells_groups && !is_alone {
        return Err(StatusError::NoAnswer(
            "the server has no replica of the stream".to_owned(),
        ));
    }
    conn.deadline = Instant::now() + within;
    let found = conn.look().await;
    let (leader, last) = found.map_err(|(_, text)| StatusError::NoAnswer(text))?;
    let leads = is_alone || leader == conn.server_name;
    let group = Group {
        state: if leads { "LEADER" } else { "FOLLOWER" }.to_owned(),
        leader,
        term: 0,
        committed: last,
        applied: last,
        pindex: last,
        catching_up: false,
    };
    Ok(group.status(node))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_what_it_says_of_the_group_that_keeps_the_stream() {
        let told = r#"{"$G": {
            "C-R3F-x": {"state": "LEADER", "leader": "b", "term": 2},
            "S-R3F-y": {"id": "a", "state": "FOLLOWER", "leader": "b", "term": 7, "committed": 40, "applied": 39, "pindex": 41}
        }}"#;
        let groups: Groups = serde_json::from_str(told).unwrap();
        let group = of_stream(&groups).unwrap().clone();
        let status = group.status(NodeId(1));
        assert_eq!((status.role, status.term), (Role::Follower, 7));
        assert_eq!(
            (status.committed, status.applied, status.last),
            (Version(40), Version(39), Version(41))
        );
        let lost = Group {
            leader: String::new(),
            ..group
        };
        assert_eq!(lost.status(NodeId(1)).role, Role::Candidate, "it follows nobody");
        assert_eq!(of_stream(&Groups::new()), None);
    }

    #[test]
    fn a_server_without_a_group_differs_from_one_that_does_not_know_the_page() {
        assert!(is_without_groups(b"No Raft nodes registered"));
        assert!(!is_without_groups(b"404 page not found"));
    }
}
