//! Watches in etcd. One stream stays open as long as each request continues where the previous one ended.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use splitbrain_service::forms::{Form, integer};
use splitbrain_service::objects::Content;
use splitbrain_service::wire::{ErrorCode, LineBuffer, ReplyBody};
use tokio::time::{Instant, timeout_at};

use super::client::{ANSWER_BYTES_MAX, EtcdConn};
use super::gateway::{KeyValue, Post, number, text};
use super::namespace::Namespace;
use crate::http_client::open;
use crate::optimistic::Lost;

/// All keys that are watched are below this, up to the key that follows all that begin so.
const WATCHED: [&str; 2] = ["watched/", "watched0"];
/// How long a request waits for a first change.
const FIRST_WITHIN: Duration = Duration::from_millis(50);
/// How long it then waits for more.
const MORE_WITHIN: Duration = Duration::from_millis(10);

/// A stream of changes.
#[derive(Debug)]
pub(super) struct Watch {
    /// The revision from which on nothing has been told yet.
    next: u64,
    changes: Incoming,
    received: LineBuffer,
    /// The connection lasts as long as this.
    _sender: SendRequest<Full<Bytes>>,
}

/// A line of the stream.
#[derive(Deserialize)]
struct Line {
    /// Missing where the stream has failed.
    result: Option<Changes>,
}

#[derive(Deserialize)]
struct Changes {
    #[serde(default)]
    events: Vec<Event>,
    #[serde(default)]
    canceled: bool,
    #[serde(default)]
    cancel_reason: String,
    /// The first revision that is still there, where the watch began before it.
    #[serde(default, deserialize_with = "number")]
    compact_revision: u64,
}

#[derive(Deserialize)]
struct Event {
    kv: KeyValue,
}

impl EtcdConn {
    /// Stores a value that watches show.
    pub(super) async fn put_watched(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, Lost> {
        let (key, value) = (integer(body, "key")?, integer(body, "value")?);
        let revision = self
            .put(&format!("{}{key}", WATCHED[0]), &value.to_string())
            .await?;
        let form = Form::Field("put_ok", "revision");
        Ok(ReplyBody::Other(
            form.answer(vec![Content::Number(revision as i64)]),
        ))
    }

    /// The changes from a revision on, as they come.
    pub(super) async fn watch(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, Lost> {
        // From 0 on would be from now on.
        let from = integer(body, "from")?.max(1) as u64;
        let goes_on = self.watch.take().filter(|watch| watch.next == from);
        let mut watch = match goes_on {
            Some(watch) => watch,
            None => self.open_watch(from).await?,
        };
        let changes = watch.changes(&self.access.namespace, self.deadline).await?;
        self.watch = Some(watch);
        let answer = [
            ("type".to_owned(), "watch_ok".into()),
            ("events".to_owned(), changes.into()),
        ];
        Ok(ReplyBody::Other(answer.into_iter().collect()))
    }

    async fn open_watch(&mut self, from: u64) -> Result<Watch, Lost> {
        let [first, end] = WATCHED.map(text);
        if self.access.login.is_some() {
            // A watch does not say that its token has expired, so a read renews it first.
            let body = json!({ "key": first, "serializable": true });
            self.ask(Post {
                path: "/v3/kv/range",
                body,
            })
            .await?;
        }
        let start = from.max(self.access.first_revision.load(Ordering::Relaxed));
        let create = json!({ "key": first, "range_end": end, "start_revision": start.to_string() });
        let post = Post {
            path: "/v3/watch",
            body: json!({ "create_request": create }),
        };
        let opened = async {
            let mut sender = open(&self.access.connector, self.addr).await?;
            let answer = sender.send_request(self.request(&post)).await;
            Ok((answer.map_err(io::Error::other)?, sender))
        };
        let opened: io::Result<_> = timeout_at(self.deadline, opened)
            .await
            .unwrap_or_else(|late| Err(late.into()));
        let (answer, sender) = opened.map_err(lost)?;
        if !answer.status().is_success() {
            return Err((
                ErrorCode::CRASH,
                format!("HTTP {} instead of a watch", answer.status()),
            ));
        }
        Ok(Watch {
            next: from,
            changes: answer.into_body(),
            received: LineBuffer::new(ANSWER_BYTES_MAX),
            _sender: sender,
        })
    }
}

fn lost(error: impl std::fmt::Display) -> Lost {
    (ErrorCode::CRASH, format!("the watch failed: {error}"))
}

impl Watch {
    /// What comes next, as `[revision, key, value]`. etcd tells all changes of a revision in one line, and lines are told whole.
    async fn changes(&mut self, namespace: &Namespace, deadline: Instant) -> Result<Vec<Value>, Lost> {
        let mut told = Vec::new();
        let mut until = deadline.min(Instant::now() + FIRST_WITHIN);
        loop {
            let was_empty = told.is_empty();
            while let Some(line) = self.received.next_line() {
                for Event { kv } in events(namespace, line.map_err(lost)?)? {
                    self.next = kv.mod_revision + 1;
                    told.push(change(&kv)?);
                }
            }
            if was_empty && !told.is_empty() {
                until = deadline.min(Instant::now() + MORE_WITHIN);
            }
            match timeout_at(until, self.changes.frame()).await {
                Err(_) => return Ok(told),
                Ok(None) => return Err(lost("the member closed the stream")),
                Ok(Some(frame)) => {
                    if let Ok(bytes) = frame.map_err(lost)?.into_data() {
                        self.received.spare().extend_from_slice(&bytes);
                    }
                }
            }
        }
    }
}

/// The changes that a line tells.
fn events(namespace: &Namespace, line: &[u8]) -> Result<Vec<Event>, Lost> {
    let told: Line = namespace.decode(line).map_err(lost)?;
    let changes = told.result.ok_or_else(|| lost(String::from_utf8_lossy(line)))?;
    if changes.canceled {
        let mut text = format!("etcd cancelled the watch: {}", changes.cancel_reason);
        if changes.compact_revision > 0 {
            text += &format!("; revisions before {} are compacted", changes.compact_revision);
        }
        return Err((ErrorCode::ABORT, text));
    }
    Ok(changes.events)
}

fn change(kv: &KeyValue) -> Result<Value, Lost> {
    let key = str::from_utf8(&kv.key)
        .ok()
        .and_then(|key| key.strip_prefix(WATCHED[0])?.parse::<i64>().ok());
    let key = key.ok_or_else(|| lost("it reported a key that no client writes"))?;
    Ok(json!([kv.mod_revision, key, kv.integer().map_err(lost)?]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_tells_changes_or_that_there_will_be_none() {
        let line = br#"{"result":{"header":{"revision":"9"},"events":[{"kv":{"key":"d2F0Y2hlZC8x","mod_revision":"9","value":"Nw=="}}]}}"#;
        let told = events(&Namespace::default(), line).unwrap();
        assert_eq!(change(&told[0].kv), Ok(json!([9, 1, 7])));
        assert!(
            events(
                &Namespace::default(),
                br#"{"result":{"header":{},"created":true}}"#
            )
            .unwrap()
            .is_empty()
        );
        let cancelled = br#"{"result":{"header":{},"canceled":true,"compact_revision":"5"}}"#;
        let (_, text) = events(&Namespace::default(), cancelled).err().unwrap();
        assert!(text.contains("revisions before 5"), "{text}");
        assert!(
            events(
                &Namespace::default(),
                br#"{"error":{"message":"etcdserver: no leader"}}"#
            )
            .is_err()
        );
    }
}
