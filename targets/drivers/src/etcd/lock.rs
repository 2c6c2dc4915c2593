//! A lock in etcd: a key that its holder created, and that expires with a lease.

use serde_json::{Map, Value, json};
use splitbrain_service::forms::{Form, integer};
use splitbrain_service::objects::Content;
use splitbrain_service::wire::{ErrorCode, ReplyBody};

use super::client::EtcdConn;
use super::gateway::{Post, is_of, put, text, txn};
use crate::optimistic::{RequestError, without_effect};

/// The key of a lock.
fn name(body: &Map<String, Value>) -> Result<String, RequestError> {
    Ok(format!("lock/{}", integer(body, "key")?))
}

fn is_held() -> ReplyBody {
    ReplyBody::error(ErrorCode::PRECONDITION_FAILED, "another client holds the lock")
}

impl EtcdConn {
    /// Acquires the lock if it is free, until it is released or the lease expires. The token is the revision.
    pub(super) async fn acquire(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let lock = name(body)?;
        let find = Post {
            path: "/v3/kv/range",
            body: json!({ "key": text(&lock), "serializable": true }),
        };
        if !self.exchange(find).await.map_err(without_effect)?.kvs.is_empty() {
            return Ok(is_held());
        }
        // Leases are in seconds. Rounding up is safe, because a longer lease also protects the holder.
        let seconds = (integer(body, "lease_ms")?.max(1) as u64).div_ceil(1000);
        let grant = Post {
            path: "/v3/lease/grant",
            body: json!({ "TTL": seconds.to_string() }),
        };
        let lease = self
            .exchange(grant)
            .await
            .map_err(without_effect)?
            .lease
            .to_string();
        let mut make = put(&lock, "");
        make["lease"] = lease.as_str().into();
        let acquire = txn(&[is_of(&lock, 0)], &[json!({ "requestPut": make })], &[]);
        let response = self.exchange(acquire).await?;
        if response.succeeded {
            let token = Content::Number(response.header.revision as i64);
            let form = Form::Field("acquire_ok", "token");
            return Ok(ReplyBody::Other(form.answer(vec![token])));
        }
        let revoke = Post {
            path: "/v3/lease/revoke",
            body: json!({ "ID": lease }),
        };
        // A lease without a key has no effect, and expires if this request fails.
        let _ = self.exchange(revoke).await;
        Ok(is_held())
    }

    /// Releases the lock, if this token still holds it.
    pub(super) async fn release(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let (lock, token) = (name(body)?, integer(body, "token")?.max(1) as u64);
        let remove = json!({ "requestDeleteRange": { "key": text(&lock) } });
        if self
            .exchange(txn(&[is_of(&lock, token)], &[remove], &[]))
            .await?
            .succeeded
        {
            let released = [("type".to_owned(), "release_ok".into())];
            return Ok(ReplyBody::Other(released.into_iter().collect()));
        }
        let text = "the token no longer holds the lock";
        Ok(ReplyBody::error(ErrorCode::PRECONDITION_FAILED, text))
    }
}
