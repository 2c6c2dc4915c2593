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

/// The node below which those of a lock are.
fn name(body: &Map<String, Value>) -> Result<String, RequestError> {
    Ok(format!("lock-{}", integer(body, "key")?))
}

fn is_held() -> ReplyBody {
    ReplyBody::error(ErrorCode::PRECONDITION_FAILED, "another client holds the lock")
}

impl ZooKeeperConn {
    /// Takes the lock if nobody holds it. The lease is a session of its own, of which the server hears nothing more. The token is the
    /// number.
    pub(super) async fn acquire(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let lock = self.path(&name(body)?);
        let lease_ms = i32::try_from(integer(body, "lease_ms")?)
            .unwrap_or(i32::MAX)
            .max(1);
        // A client that does not get the lock makes a node as well, which would keep others from a lock that has become free.
        if !self.children(&lock).await.map_err(without_effect)?.is_empty() {
            return Ok(is_held());
        }
        let mut session = self.session(lease_ms).await.map_err(without_effect)?;
        // From here on this client may hold the lock until the session ends, whether or not it learns so.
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
        // If this fails, the node goes when the session ends. Until then it may keep others from the lock, but lets nobody have it.
        let _ = session.request(CLOSE_SESSION, |frame| frame).await;
        Ok(is_held())
    }

    /// Gives the lock back, if this token still holds it. Its session then ends by itself.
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
