//! ZooKeeper's lock recipe: each contender creates an ephemeral sequential znode, and the lowest number holds the lock.

use serde_json::{Map, Value};
use splitbrain_consensus::Version;
use splitbrain_service::forms::{Form, integer};
use splitbrain_service::objects::Content;
use splitbrain_service::wire::{ErrorCode, ReplyBody};
use tokio::time::Instant;

use super::client::{ZooKeeperConn, indeterminate};
use super::jute::{CLOSE_SESSION, EPHEMERAL_SEQUENTIAL};
use crate::client::malformed;
use crate::driver::Endpoint;
use crate::optimistic::{RequestError, without_effect};

/// The parent znode of a lock's contenders.
fn name(body: &Map<String, Value>) -> Result<String, RequestError> {
    Ok(format!("lock-{}", integer(body, "key")?))
}

fn is_held() -> ReplyBody {
    ReplyBody::error(ErrorCode::PRECONDITION_FAILED, "another client holds the lock")
}

impl ZooKeeperConn {
    /// Acquires the lock if it is free. The lease is a separate session, which sends nothing more. The token is the
    /// sequence number.
    pub(super) async fn acquire(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let lock = self.path(&name(body)?);
        let lease_ms = i32::try_from(integer(body, "lease_ms")?)
            .unwrap_or(i32::MAX)
            .max(1);
        // A client that does not get the lock also creates a znode, which would block others once the lock is free.
        if !self.children(&lock).await.map_err(without_effect)?.is_empty() {
            return Ok(is_held());
        }
        let mut session = self.session(lease_ms).await.map_err(without_effect)?;
        // From here on, this client may hold the lock until the session expires, even if it gets no response.
        let created = session.create_below(&lock, "", "", EPHEMERAL_SEQUENTIAL).await?;
        let number = created
            .strip_prefix(lock.as_str())
            .and_then(|name| name.strip_prefix('/'));
        let number = number.ok_or_else(|| malformed("the server created a znode with an unexpected name"))?;
        let all = session.children(&lock).await?;
        if all.iter().map(String::as_str).min() == Some(number) {
            let token = number
                .parse()
                .map_err(|_| malformed(format!("{number:?} is not a number")))?;
            let form = Form::Field("acquire_ok", "token");
            return Ok(ReplyBody::Other(form.answer(vec![Content::Number(token)])));
        }
        // If this fails, the znode is deleted when the session expires. Until then it may block other clients, but
        // grants the lock to none.
        let _ = session.request(CLOSE_SESSION, |frame| frame).await;
        Ok(is_held())
    }

    /// Releases the lock, if this token still holds it. Its session is left to expire.
    pub(super) async fn release(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let (lock, token) = (self.path(&name(body)?), integer(body, "token")?);
        if self.delete(&format!("{lock}/{token:010}")).await? {
            let released = [("type".to_owned(), "release_ok".into())];
            return Ok(ReplyBody::Other(released.into_iter().collect()));
        }
        let text = "the token no longer holds the lock";
        Ok(ReplyBody::error(ErrorCode::PRECONDITION_FAILED, text))
    }

    /// Another session with the same server.
    async fn session(&self, timeout_ms: i32) -> Result<Self, RequestError> {
        let to = Endpoint {
            node: self.dest,
            addr: self.addr,
            timeout: self.deadline.saturating_duration_since(Instant::now()),
        };
        let session = Self::connect(&self.access, to).await;
        let mut session = session.map_err(|error| indeterminate(format!("cannot connect: {error}")))?;
        session.deadline = self.deadline;
        session.begin(Version(0), timeout_ms).await?;
        Ok(session)
    }
}
