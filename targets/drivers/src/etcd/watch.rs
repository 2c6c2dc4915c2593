//! Watches in etcd. One stream stays open as long as each request continues where the previous one ended.

use std::io;
use std::sync::atomic::Ordering;
use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::client::conn::http1::SendRequest;
use serde::Deserialize;
use serde_json::{Map, Value, json};
use splitbrain_service::forms::integer;
use splitbrain_service::wire::{ErrorCode, LineBuffer, ReplyBody};
use tokio::time::{Instant, timeout_at};

use super::access::Access;
use super::client::{EtcdConn, reply};
use super::gateway::{Header, KeyValue, Post, number, text};
use super::namespace::Namespace;
use crate::client::{RESPONSE_BYTES_MAX, malformed, too_large};
use crate::http_client::open;
use crate::optimistic::RequestError;

/// The prefix of the watched keys, and the end of their range.
const WATCHED: [&str; 2] = ["watched/", "watched0"];
/// How long a request waits for a first event.
const FIRST_WITHIN: Duration = Duration::from_millis(50);
/// How long it then waits for more.
const MORE_WITHIN: Duration = Duration::from_millis(10);
/// The gateway's HTTP/1.1 is half-duplex, so this can only be sent together with the request that creates the watch.
const PROGRESS_REQUEST: &str = r#"{"progress_request":{}}"#;

/// A stream of events.
#[derive(Debug)]
pub(super) struct Watch {
    /// The first revision that has not been delivered yet.
    next: u64,
    /// Whether it reports deletes, progress notifications and compactions, which the workload `watch` does not expect.
    is_mvcc: bool,
    is_cancelled: bool,
    stream: Incoming,
    received: LineBuffer,
    /// Keeps the connection open.
    _sender: SendRequest<Full<Bytes>>,
}

/// A line of the stream.
#[derive(Deserialize)]
struct Line {
    /// Missing if the stream has failed.
    result: Option<Response>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    header: Header,
    events: Vec<Event>,
    created: bool,
    canceled: bool,
    cancel_reason: String,
    /// The oldest remaining revision, if the watch needs an older one.
    #[serde(deserialize_with = "number")]
    compact_revision: u64,
}

#[derive(Deserialize)]
struct Event {
    /// Omitted for a put.
    #[serde(default, rename = "type")]
    kind: String,
    kv: KeyValue,
}

fn watched_key(body: &Map<String, Value>) -> Result<String, RequestError> {
    Ok(format!("{}{}", WATCHED[0], integer(body, "key")?))
}

impl EtcdConn {
    pub(super) async fn put_watched(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        let value = self.access.padding.encode(integer(body, "value")?);
        let revision = self.put(&watched_key(body)?, &value).await?;
        Ok(reply(json!({"type": "put_ok", "revision": revision})))
    }

    pub(super) async fn delete_watched(
        &mut self,
        body: &Map<String, Value>,
    ) -> Result<ReplyBody, RequestError> {
        let delete = Post {
            path: "/v3/kv/deleterange",
            body: json!({ "key": text(watched_key(body)?) }),
        };
        let response = self.exchange(delete).await?;
        let revision = (response.deleted > 0).then_some(response.header.revision);
        Ok(reply(json!({"type": "delete_ok", "revision": revision})))
    }

    pub(super) async fn compact(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        // This also protects an existing cluster from a caller that ignores `omits`.
        if self.access.omits_compaction {
            let text = "compaction is disabled by `compaction = false`, and on an existing cluster";
            return Err((ErrorCode::ABORT, text.to_owned()));
        }
        let compact = Post {
            path: "/v3/kv/compaction",
            body: json!({ "revision": integer(body, "revision")?.to_string() }),
        };
        self.exchange(compact).await?;
        Ok(reply(json!({"type": "compact_ok"})))
    }

    /// The next events from a revision onward.
    pub(super) async fn watch(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        // For etcd, revision 0 means the current one.
        let from = integer(body, "from")?.max(1) as u64;
        let is_mvcc = body.get("workload").is_some_and(|name| name == "mvcc-watch");
        let limit = body.get("limit").and_then(Value::as_u64).unwrap_or(u64::MAX);
        let mut watch = match self.watch.take().filter(|watch| watch.next == from) {
            Some(watch) => watch,
            None => self.open_watch(from, is_mvcc).await?,
        };
        let events = watch.receive(&self.access, limit, self.deadline).await?;
        self.watch = Some(watch).filter(|watch| !watch.is_cancelled);
        Ok(reply(json!({"type": "watch_ok", "events": events})))
    }

    async fn open_watch(&mut self, from: u64, is_mvcc: bool) -> Result<Watch, RequestError> {
        let [first, end] = WATCHED.map(text);
        if self.access.login.is_some() {
            // A watch does not report that its token has expired, so a read renews it first.
            let body = json!({ "key": first, "serializable": true });
            self.exchange(Post {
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
        let wants_progress = is_mvcc && !self.access.omits_progress_requests;
        let request = self.request(&post, if wants_progress { PROGRESS_REQUEST } else { "" });
        let opened = async {
            let mut sender = open(&self.access.connector, self.addr).await?;
            let response = sender.send_request(request).await;
            Ok((response.map_err(io::Error::other)?, sender))
        };
        let opened: io::Result<_> = timeout_at(self.deadline, opened)
            .await
            .unwrap_or_else(|late| Err(late.into()));
        let (response, sender) = opened.map_err(failed)?;
        if !response.status().is_success() {
            return Err((
                ErrorCode::CRASH,
                format!("HTTP {} instead of a watch", response.status()),
            ));
        }
        Ok(Watch {
            next: from,
            is_mvcc,
            is_cancelled: false,
            stream: response.into_body(),
            received: LineBuffer::new(RESPONSE_BYTES_MAX),
            _sender: sender,
        })
    }
}

fn failed(error: impl std::fmt::Display) -> RequestError {
    (ErrorCode::CRASH, format!("the watch failed: {error}"))
}

impl Watch {
    /// The next events. It stops reading after `limit` of them, but returns whole lines, because each line has all
    /// changes of its revisions.
    async fn receive(
        &mut self,
        access: &Access,
        limit: u64,
        deadline: Instant,
    ) -> Result<Vec<Value>, RequestError> {
        let mut events = Vec::new();
        let mut until = deadline.min(Instant::now() + FIRST_WITHIN);
        loop {
            let was_empty = events.is_empty();
            while let Some(line) = self.received.next_line() {
                let mut response = parse(&access.namespace, line.map_err(|_| too_large())?)?;
                for event in &mut response.events {
                    event.kv.strip(access.padding);
                }
                events.extend(response.events(self.is_mvcc, &mut self.next)?);
                self.is_cancelled = response.canceled;
                if self.is_cancelled || events.len() as u64 >= limit {
                    return Ok(events);
                }
            }
            if was_empty && !events.is_empty() {
                until = deadline.min(Instant::now() + MORE_WITHIN);
            }
            match timeout_at(until, self.stream.frame()).await {
                Err(_) => return Ok(events),
                Ok(None) => return Err(failed("the member closed the stream")),
                Ok(Some(frame)) => {
                    if let Ok(bytes) = frame.map_err(failed)?.into_data() {
                        self.received.buffer_mut().extend_from_slice(&bytes);
                    }
                }
            }
        }
    }
}

fn parse(namespace: &Namespace, line: &[u8]) -> Result<Response, RequestError> {
    let parsed: Line = namespace
        .decode(line)
        .map_err(|error| malformed(error.to_string()))?;
    parsed.result.ok_or_else(|| failed(String::from_utf8_lossy(line)))
}

impl Response {
    /// Its events in the client protocol. Advances `next` past them.
    fn events(&self, is_mvcc: bool, next: &mut u64) -> Result<Vec<Value>, RequestError> {
        if self.canceled {
            let mut text = format!("etcd cancelled the watch: {}", self.cancel_reason);
            match self.compact_revision {
                0 => {}
                oldest if is_mvcc => return Ok(vec![json!(["compacted", oldest])]),
                oldest => text += &format!("; revisions before {oldest} are compacted"),
            }
            return Err((ErrorCode::ABORT, text));
        }
        if is_mvcc && self.events.is_empty() && !self.created {
            *next = self.header.revision.saturating_add(1).max(*next);
            return Ok(vec![json!(["progress", self.header.revision])]);
        }
        let change = |Event { kind, kv }: &Event| {
            let key = str::from_utf8(&kv.key)
                .ok()
                .and_then(|key| key.strip_prefix(WATCHED[0])?.parse::<i64>().ok());
            let key = key.ok_or_else(|| malformed("the watch reported a key that no client writes"))?;
            let value = match is_mvcc && kind == "DELETE" {
                true => None,
                false => Some(kv.integer().map_err(malformed)?),
            };
            *next = kv.mod_revision.saturating_add(1);
            Ok(json!([kv.mod_revision, key, value]))
        };
        self.events.iter().map(change).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The events of a line for a watch from revision 5, and the revision at which it then resumes.
    fn events(is_mvcc: bool, result: &str) -> Result<(Value, u64), RequestError> {
        let (line, mut next) = (format!(r#"{{"result":{result}}}"#), 5);
        let events = parse(&Namespace::default(), line.as_bytes())?.events(is_mvcc, &mut next)?;
        Ok((events.into(), next))
    }

    #[test]
    fn puts_and_deletes_advance_the_watch() {
        let put = r#"{"events":[{"kv":{"key":"d2F0Y2hlZC8x","mod_revision":"9","value":"Nw=="}}]}"#;
        assert_eq!(events(false, put), Ok((json!([[9, 1, 7]]), 10)));
        let delete = r#"{"events":[{"type":"DELETE","kv":{"key":"d2F0Y2hlZC8x","mod_revision":"9"}}]}"#;
        assert_eq!(events(true, delete), Ok((json!([[9, 1, null]]), 10)));
    }

    #[test]
    fn only_an_otherwise_empty_response_is_a_progress_notification() {
        let created = r#"{"header":{"revision":"9"},"created":true}"#;
        assert_eq!(events(true, created), Ok((json!([]), 5)));
        let progress = r#"{"header":{"revision":"9"},"watch_id":"-1"}"#;
        assert_eq!(events(true, progress), Ok((json!([["progress", 9]]), 10)));
        assert_eq!(events(false, progress), Ok((json!([]), 5)));
        let behind = r#"{"header":{"revision":"2"}}"#;
        assert_eq!(events(true, behind), Ok((json!([["progress", 2]]), 5)));
    }

    #[test]
    fn a_cancellation_is_an_error_unless_the_workload_expects_compactions() {
        let compacted = r#"{"header":{},"canceled":true,"compact_revision":"7"}"#;
        assert_eq!(events(true, compacted), Ok((json!([["compacted", 7]]), 5)));
        let (_, text) = events(false, compacted).unwrap_err();
        assert!(text.contains("revisions before 7"), "{text}");
        assert!(events(true, r#"{"canceled":true,"cancel_reason":"permission denied"}"#).is_err());
        let failure = br#"{"error":{"message":"etcdserver: no leader"}}"#;
        let code = |line: &[u8]| parse(&Namespace::default(), line).err().map(|(code, _)| code);
        assert_eq!(code(failure), Some(ErrorCode::CRASH));
        assert_eq!(code(br#"{"result":{"events":7}}"#), Some(malformed("").0));
    }
}
