//! A server's role in the stream's Raft group, from its monitoring endpoint, which also responds during a partition.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::PoisonError;

use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::Bytes;
use hyper::header::HOST;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde_json::Value;
use splitbrain_consensus::{CatchUp, NodeId, Role, Version};
use tokio::time::{Instant, timeout};

use super::Nats;
use super::client::NatsConn;
use super::stream::STREAM;
use crate::driver::Endpoint;
use crate::http_client::open;
use crate::status::{NodeStatus, StatusError};

/// The account of clients that name none.
const GLOBAL_ACCOUNT: &str = "$G";
/// The page that lists a server's streams with their Raft groups.
const STREAMS: &str = "/jsz?accounts=true&streams=true&raft=true";
/// The size limit of a response. A group or a stream takes about a kilobyte.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// Identifies the Raft group of the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct GroupId {
    account: String,
    name: String,
}

/// A Raft group, as one of its servers reports it.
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

/// What the monitoring endpoint reports about the stream's group.
enum Report {
    Member(Group),
    NoMember,
    /// The server is older than `/raftz`.
    Unsupported,
}

/// Requests the status of a server.
pub(crate) async fn status(driver: &Nats, of: Endpoint) -> Result<NodeStatus, StatusError> {
    // An existing cluster need not expose the endpoint, and a stream with one replica has no group.
    if driver.is_external || driver.replicas == Some(1) {
        return without_group(driver, of, false).await;
    }
    let addr = SocketAddr::new(of.addr.ip(), driver.monitor_port);
    let report = timeout(of.timeout, report(driver, addr)).await;
    match report.map_err(io::Error::from)?? {
        Report::Member(group) => Ok(group.status(of.node)),
        Report::NoMember => without_group(driver, of, true).await,
        Report::Unsupported => without_group(driver, of, false).await,
    }
}

/// Only `/jsz` says which group belongs to the stream. It reads the state of every stream, which a disk fault may block, so it
/// is requested only if the server is not in the last known group.
async fn report(driver: &Nats, addr: SocketAddr) -> Result<Report, StatusError> {
    let cache = || {
        Some(
            driver
                .group
                .as_ref()?
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    };
    let known: Option<GroupId> = cache().and_then(|known| (*known).clone());
    let account = known.as_ref().map_or(GLOBAL_ACCOUNT, |id| id.account.as_str());
    let Some(all) = groups(driver, addr, account).await? else {
        return Ok(Report::Unsupported);
    };
    if let Some(group) = known.and_then(|id| id.find_in(&all)) {
        return Ok(Report::Member(group));
    }
    let (_, streams) = get(driver, addr, STREAMS).await?;
    let Some(id) = GroupId::of_stream(&serde_json::from_slice(&streams).map_err(io::Error::from)?)? else {
        return Ok(Report::NoMember);
    };
    let all = groups(driver, addr, &id.account).await?;
    let Some(group) = all.and_then(|all| id.find_in(&all)) else {
        return Ok(Report::NoMember);
    };
    if let Some(mut known) = cache() {
        *known = Some(id);
    }
    Ok(Report::Member(group))
}

impl GroupId {
    /// Finds the stream in the response of `/jsz`.
    fn of_stream(jsz: &Value) -> Result<Option<Self>, StatusError> {
        let in_account = |account: &Value| {
            let streams = account["stream_detail"].as_array()?;
            let stream = streams.iter().find(|stream| stream["name"] == STREAM)?;
            Some(Self {
                account: account["id"].as_str()?.to_owned(),
                name: stream["stream_raft_group"].as_str()?.to_owned(),
            })
        };
        let accounts = jsz["account_details"].as_array().into_iter().flatten();
        let mut found = accounts.filter_map(in_account);
        match (found.next(), found.next()) {
            (id, None) => Ok(id),
            _ => Err(StatusError::Rejected(format!(
                "several accounts have a stream named {STREAM}; rename those that the clients do not use"
            ))),
        }
    }

    fn find_in(&self, groups: &Groups) -> Option<Group> {
        groups.get(&self.account)?.get(&self.name).cloned()
    }
}

/// The server's groups in an account; `None` if it has no such page, as before version 2.10.
async fn groups(driver: &Nats, addr: SocketAddr, account: &str) -> io::Result<Option<Groups>> {
    let path = format!("/raftz?acc={}", utf8_percent_encode(account, NON_ALPHANUMERIC));
    match get(driver, addr, &path).await? {
        (true, body) => Ok(serde_json::from_slice(&body)?),
        (false, body) => Ok(is_without_groups(&body).then(Groups::new)),
    }
}

/// Requests a page of the monitoring endpoint. Returns whether the request succeeded, and the body.
async fn get(driver: &Nats, addr: SocketAddr, path: &str) -> io::Result<(bool, Bytes)> {
    let mut sender = open(&driver.monitor, addr).await?;
    let request = hyper::Request::get(path)
        .header(HOST, addr.to_string())
        .body(Full::new(Bytes::new()))
        .map_err(io::Error::other)?;
    let response = sender.send_request(request).await.map_err(io::Error::other)?;
    let is_success = response.status().is_success();
    let body = Limited::new(response.into_body(), RESPONSE_BYTES_MAX)
        .collect()
        .await;
    Ok((is_success, body.map_err(io::Error::other)?.to_bytes()))
}

/// Whether this error response comes from a server that has the page, but no groups.
fn is_without_groups(body: &[u8]) -> bool {
    String::from_utf8_lossy(body).contains("Raft")
}

/// The status of a server according to the stream's leader, which reports no term. `is_no_member` is set if the server itself
/// has reported that it is not in the stream's group.
async fn without_group(driver: &Nats, of: Endpoint, is_no_member: bool) -> Result<NodeStatus, StatusError> {
    let no_replica = || StatusError::NoAnswer("the server has no replica of the stream".to_owned());
    let mut conn = NatsConn::connect(driver, of).await?;
    let lacks_replica = is_no_member && conn.replicas > 1;
    if lacks_replica && driver.servers <= conn.replicas {
        return Err(no_replica());
    }
    conn.deadline = Instant::now() + of.timeout;
    let found = conn.stream_info().await;
    let (placement, last) = found.map_err(|(_, text)| StatusError::NoAnswer(text))?;
    if lacks_replica {
        // A server that needs no replica never lags.
        return match placement.is_complete_without(&conn.server_name, conn.replicas) {
            true => Ok(NodeStatus::new(Role::Observer, 0).at(u64::MAX)),
            false => Err(no_replica()),
        };
    }
    let is_alone = conn.replicas == 1 && driver.servers <= 1;
    let leads = is_alone || placement.leader == conn.server_name;
    let group = Group {
        state: if leads { "LEADER" } else { "FOLLOWER" }.to_owned(),
        leader: placement.leader,
        term: 0,
        committed: last,
        applied: last,
        pindex: last,
        catching_up: false,
    };
    Ok(group.status(of.node))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_status_is_that_of_the_group_of_the_tested_stream() {
        let raftz = r#"{"APP": {
            "S-R3F-x": {"state": "LEADER", "leader": "a", "term": 2},
            "S-R3F-y": {"id": "a", "state": "FOLLOWER", "leader": "b", "term": 7, "committed": 40, "applied": 39, "pindex": 41}
        }}"#;
        let other = json!({"name": "KV_users", "stream_raft_group": "S-R3F-x"});
        let tested = json!({"name": STREAM, "stream_raft_group": "S-R3F-y"});
        let account = json!({"id": "APP", "stream_detail": [other, tested]});
        let find = |accounts: Value| GroupId::of_stream(&json!({"account_details": accounts}));
        assert_eq!(
            find(json!([{"id": "APP", "stream_detail": [other]}])).unwrap(),
            None
        );
        assert!(find(json!([account, account])).is_err());
        let id = find(json!([{"id": "$SYS"}, account])).unwrap().unwrap();
        let groups: Groups = serde_json::from_str(raftz).unwrap();
        let group = id.find_in(&groups).unwrap();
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
        assert_eq!(lost.status(NodeId(1)).role, Role::Candidate, "it has no leader");
        assert_eq!(id.find_in(&Groups::new()), None);
    }

    #[test]
    fn a_server_without_a_group_differs_from_one_that_does_not_know_the_page() {
        assert!(is_without_groups(b"No Raft nodes registered"));
        assert!(!is_without_groups(b"404 page not found"));
    }
}
