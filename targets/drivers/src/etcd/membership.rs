//! etcd's cluster API. A member's address is its peer URL.

use async_trait::async_trait;
use serde::Deserialize;
use serde_json::json;

use super::access::Access;
use super::actions::post;
use crate::driver::Endpoint;
use crate::membership::{Member, Membership};
use crate::status::StatusError;

#[derive(Debug, Deserialize)]
pub(super) struct Listed {
    #[serde(rename = "ID")]
    id: String,
    #[serde(default, rename = "peerURLs")]
    peer_urls: Vec<String>,
}

async fn members(access: &Access, at: Endpoint) -> Result<Vec<Listed>, StatusError> {
    let response = post(access, at, "/v3/cluster/member/list", json!({})).await?;
    Ok(response.members)
}

#[async_trait]
impl Membership for Access {
    async fn list(&self, at: Endpoint) -> Result<Vec<String>, StatusError> {
        let members = members(self, at).await?;
        Ok(members.into_iter().flat_map(|it| it.peer_urls).collect())
    }

    async fn add(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        let body = json!({"peerURLs": [member.address]});
        post(self, at, "/v3/cluster/member/add", body).await.map(drop)
    }

    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        let members = members(self, at).await?;
        let Some(listed) = members.iter().find(|it| it.peer_urls.contains(&member.address)) else {
            let text = format!("no member has the peer URL {}", member.address);
            return Err(StatusError::Rejected(text));
        };
        let body = json!({"ID": listed.id});
        post(self, at, "/v3/cluster/member/remove", body).await.map(drop)
    }
}
