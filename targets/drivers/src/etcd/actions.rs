//! etcd's maintenance requests.

use serde_json::{Value, json};
use splitbrain_consensus::Role;

use super::access::Access;
use super::client::EtcdConn;
use super::gateway::{GatewayResponse, Post};
use crate::driver::{Action, Endpoint};
use crate::status::StatusError;
use std::borrow::Cow;

const COMPACT: &str = "compact";
const DEFRAGMENT: &str = "defragment";

/// The actions of etcd.
pub const ACTIONS: &[Action] = &[
    Action {
        name: Cow::Borrowed(COMPACT),
        on: None,
    },
    Action {
        name: Cow::Borrowed(DEFRAGMENT),
        on: None,
    },
    Action {
        name: Cow::Borrowed("transfer-leadership"),
        on: Some(Role::Follower),
    },
];

pub(super) async fn post(
    access: &Access,
    to: Endpoint,
    path: &'static str,
    body: Value,
) -> Result<GatewayResponse, StatusError> {
    let mut conn = EtcdConn::connect(access, to).await?;
    conn.exchange(Post { path, body })
        .await
        .map_err(|(_, text)| StatusError::NoAnswer(text))
}

pub(super) async fn act(
    access: &Access,
    name: &str,
    at: Endpoint,
    leader: Endpoint,
) -> Result<String, StatusError> {
    let header = post(access, at, "/v3/maintenance/status", json!({}))
        .await?
        .header;
    let (to, path, body, result) = match name {
        COMPACT => {
            let revision = header.revision.to_string();
            let result = format!("the revisions before {revision} were compacted");
            (
                at,
                "/v3/kv/compaction",
                json!({"revision": revision, "physical": true}),
                result,
            )
        }
        DEFRAGMENT => (
            at,
            "/v3/maintenance/defragment",
            json!({}),
            format!("{} was defragmented", at.node),
        ),
        _ => {
            let body = json!({"targetID": header.member_id.to_string()});
            (
                leader,
                "/v3/maintenance/transfer-leadership",
                body,
                format!("{} became the leader", at.node),
            )
        }
    };
    post(access, to, path, body).await.map(|_| result)
}
