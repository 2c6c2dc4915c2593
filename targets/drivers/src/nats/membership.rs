//! The servers of a JetStream cluster. A server joins by starting, and its address is its `server_name`. Listing and
//! removing servers needs the system account.

use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Nats;
use super::client::NatsConn;
use crate::driver::Endpoint;
use crate::membership::{Member, Membership};
use crate::status::StatusError;

async fn request(conn: &mut NatsConn, subject: &str, body: Value) -> Result<Value, StatusError> {
    let response = conn.request(subject, body.to_string().as_bytes()).await;
    let response = response.map_err(|(_, text)| StatusError::NoAnswer(text))?;
    let response: Value = serde_json::from_slice(&response).map_err(std::io::Error::from)?;
    match response["error"]["description"].as_str() {
        Some(error) => Err(StatusError::Rejected(error.to_owned())),
        None => Ok(response),
    }
}

async fn connect(driver: &Nats, at: Endpoint) -> Result<NatsConn, StatusError> {
    let mut conn = NatsConn::connect(driver, at).await?;
    conn.deadline = Instant::now() + at.timeout;
    Ok(conn)
}

/// The servers of a Raft group, as its leader reports them, each with whether it has caught up.
fn servers(group: &Value) -> Vec<(&str, bool)> {
    let replicas = group["replicas"].as_array().into_iter().flatten();
    let replicas = replicas.filter_map(|it| Some((it["name"].as_str()?, it["current"] == true)));
    let leader = group["leader"].as_str().map(|name| (name, true));
    leader.into_iter().chain(replicas).collect()
}

impl Nats {
    async fn system_request(&self, at: Endpoint, subject: &str, body: Value) -> Result<Value, StatusError> {
        let system = Self {
            login: self.system_login.clone(),
            token: None,
            ..self.clone()
        };
        request(&mut connect(&system, at).await?, subject, body).await
    }
}

#[async_trait]
impl Membership for Nats {
    async fn list(&self, at: Endpoint) -> Result<Vec<String>, StatusError> {
        let body = json!({"leader_only": true});
        let jsz = self.system_request(at, "$SYS.REQ.SERVER.PING.JSZ", body).await?;
        let members = servers(&jsz["data"]["meta_cluster"]);
        // The stream has its own Raft group, which follows a change later. Until then, another change could lose its data.
        let mut conn = connect(self, at).await?;
        let subject = format!("$JS.API.STREAM.INFO.{}", conn.stream());
        let stream = request(&mut conn, &subject, json!({})).await?;
        let replicas = servers(&stream["cluster"]);
        let is_ready = |replica: &(&str, bool)| replica.1 && members.contains(replica);
        if replicas.len() != conn.replicas.min(members.len()) || !replicas.iter().all(is_ready) {
            let text = format!(
                "the stream has not caught up with the servers: {}",
                stream["cluster"]
            );
            return Err(StatusError::NoAnswer(text));
        }
        Ok(members.into_iter().map(|(name, _)| name.to_owned()).collect())
    }

    async fn add(&self, _at: Endpoint, _member: &Member) -> Result<(), StatusError> {
        Ok(())
    }

    async fn remove(&self, at: Endpoint, member: &Member) -> Result<(), StatusError> {
        let body = json!({"peer": member.address});
        let removed = self
            .system_request(at, "$JS.API.SERVER.REMOVE", body.clone())
            .await;
        let Err(error @ StatusError::Rejected(_)) = removed else {
            return removed.map(drop);
        };
        // An earlier attempt may have removed the server but left it in the stream, as when it led the cluster.
        let mut conn = connect(self, at).await?;
        let subject = format!("$JS.API.STREAM.PEER.REMOVE.{}", conn.stream());
        request(&mut conn, &subject, body).await.map(drop).or(Err(error))
    }
}
