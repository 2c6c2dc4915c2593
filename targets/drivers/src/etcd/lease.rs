//! Leases in etcd. Each has one key, which shows whether it is still held.

use serde_json::{Map, Value, json};
use splitbrain_service::forms::integer;
use splitbrain_service::wire::{ErrorCode, ReplyBody};

use super::SERIALIZABLE;
use super::client::{EtcdConn, reply};
use super::gateway::{Post, put, text};
use crate::optimistic::{RequestError, without_effect};

pub(super) const KEEP_ALIVE: &str = "/v3/lease/keepalive";

fn key(body: &Map<String, Value>) -> Result<String, RequestError> {
    Ok(format!("leased/{}", integer(body, "key")?))
}

impl EtcdConn {
    /// Grants a lease, and attaches its key.
    pub(super) async fn grant(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let seconds = (integer(body, "ttl_ms")?.max(1) as u64).div_ceil(1000);
        let grant = Post {
            path: "/v3/lease/grant",
            body: json!({ "TTL": seconds.to_string() }),
        };
        let granted = self.exchange(grant).await.map_err(without_effect)?;
        let lease = granted.lease.to_string();
        let mut attach = Post {
            path: "/v3/kv/put",
            body: put(&key(body)?, ""),
        };
        attach.body["lease"] = lease.as_str().into();
        let attached = self.exchange(attach).await.map_err(|(code, text)| match code {
            // The 404 means that the lease has already expired.
            ErrorCode::NOT_SUPPORTED => (ErrorCode::ABORT, text),
            _ => (code, text),
        })?;
        let (ttl_ms, term) = (granted.ttl_s.saturating_mul(1000), attached.header.raft_term);
        Ok(reply(
            json!({"type": "grant_ok", "lease": lease, "ttl_ms": ttl_ms, "leader_term": term}),
        ))
    }

    pub(super) async fn renew(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let renew = Post {
            path: KEEP_ALIVE,
            body: json!({ "ID": body.get("lease") }),
        };
        // The response is a stream, so it can fail after its status line.
        let renewed = self.exchange(renew).await?.result;
        let renewed = renewed.ok_or_else(|| (ErrorCode::CRASH, "the keep-alive stream failed".to_owned()))?;
        Ok(reply(json!({"type": "renew_ok", "held": renewed.ttl_s > 0})))
    }

    pub(super) async fn lookup(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let is_serializable = body.get("read_mode").is_some_and(|mode| mode == SERIALIZABLE);
        let range = Post {
            path: "/v3/kv/range",
            body: json!({ "key": text(key(body)?), "serializable": is_serializable }),
        };
        let is_held = !self.exchange(range).await?.kvs.is_empty();
        Ok(reply(json!({"type": "lookup_ok", "held": is_held})))
    }
}
