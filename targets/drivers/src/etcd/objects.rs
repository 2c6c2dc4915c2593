//! The workloads other than registers. A set has a key for each element, a queue has keys in creation order, and an ID
//! is a revision. The others are transactions with one key for each object.

use std::slice;
use std::time::{SystemTime, UNIX_EPOCH};

use serde_json::{Map, Value, json};
use splitbrain_service::forms::{self, Form};
use splitbrain_service::objects::{Content, Kind, Object, Step};
use splitbrain_service::wire::{ErrorCode, ReplyBody};

use super::SERIALIZABLE;
use super::client::EtcdConn;
use super::gateway::{KeyValue, Post, is_of, put, text, txn};
use crate::client::malformed;
use crate::key_access::KeyAccess;
use crate::optimistic::{self, RequestError, Store, Versioned, decode, encode, name, without_effect};

/// The key ranges of the set and of the queue: a prefix, and the first key after all keys with that prefix.
const SET: [&str; 2] = ["set/", "set0"];
const QUEUE: [&str; 2] = ["queue/", "queue0"];
/// The number of elements that a dequeue reads. It removes the first that still exists.
const FOUND_MAX: usize = 16;
/// A key that is written only to obtain revisions.
const IDS: &str = "ids";

impl EtcdConn {
    /// Executes the request with these fields.
    pub(super) async fn serve(&mut self, body: &Map<String, Value>) -> Result<ReplyBody, RequestError> {
        match body.get("type").and_then(Value::as_str) {
            Some("acquire") => return self.acquire(body).await,
            Some("release") => return self.release(body).await,
            Some("put") => return self.put_watched(body).await,
            Some("delete") => return self.delete_watched(body).await,
            Some("compact") => return self.compact(body).await,
            Some("grant") => return self.grant(body).await,
            Some("renew") => return self.renew(body).await,
            Some("lookup") => return self.lookup(body).await,
            Some("watch") => return self.watch(body).await,
            _ => {}
        }
        let is_serializable = body.get("read_mode").is_some_and(|mode| mode == SERIALIZABLE);
        if let Some((key, access)) = KeyAccess::parse(body)? {
            return self.access_key(key, access, is_serializable).await;
        }
        let asked = match forms::asked(body) {
            Ok(asked) => asked,
            Err((code, text)) => return Ok(ReplyBody::error(code, text)),
        };
        let result = match asked.steps.as_slice() {
            [] => {
                let text = "the etcd client does not support this request";
                return Ok(ReplyBody::error(ErrorCode::NOT_SUPPORTED, text));
            }
            [Step::Append(Object { kind, key }, value)] => match kind {
                Kind::Set => self.add(*value).await?,
                Kind::Queue => self.enqueue(*value).await?,
                Kind::Log => self.send(key, *value).await?,
                _ => return self.transact(&asked, is_serializable).await,
            },
            [Step::Read(object)] if object.kind == Kind::Set => self.elements(is_serializable).await?,
            [Step::Take(object)] if object.kind == Kind::Queue => self.dequeue().await?,
            [Step::Add(object, _)] if object.kind == Kind::Ids => self.new_id().await?,
            _ => match &asked.form {
                Form::Messages(logs) => return self.poll(logs, is_serializable).await,
                _ => return self.transact(&asked, is_serializable).await,
            },
        };
        Ok(ReplyBody::Other(asked.form.answer(vec![result])))
    }

    async fn access_key(
        &mut self,
        key: u64,
        access: KeyAccess,
        is_serializable: bool,
    ) -> Result<ReplyBody, RequestError> {
        let (key, padding) = (format!("r{key}"), self.access.padding);
        let (path, body) = match access {
            KeyAccess::Get => (
                "/v3/kv/range",
                json!({ "key": text(key), "serializable": is_serializable }),
            ),
            KeyAccess::Set(value) => ("/v3/kv/put", put(&key, padding.encode(value))),
            KeyAccess::Unset => ("/v3/kv/deleterange", json!({ "key": text(key) })),
        };
        let mut response = self.exchange(Post { path, body }).await?;
        response.strip(padding);
        let found = response.kvs.first().map(KeyValue::integer).transpose();
        Ok(access.reply(found.map_err(malformed)?))
    }

    async fn transact(
        &mut self,
        asked: &forms::TranslatedRequest,
        is_serializable: bool,
    ) -> Result<ReplyBody, RequestError> {
        let deadline = self.deadline;
        let mut keys = Keys {
            conn: self,
            is_serializable,
        };
        optimistic::serve(&mut keys, asked, deadline).await
    }

    async fn add(&mut self, element: i64) -> Result<Content, RequestError> {
        self.put(&format!("{}{element}", SET[0]), "").await?;
        Ok(Content::Nothing)
    }

    async fn elements(&mut self, is_serializable: bool) -> Result<Content, RequestError> {
        let [first, end] = SET.map(text);
        let body =
            json!({ "key": first, "range_end": end, "keys_only": true, "serializable": is_serializable });
        let path = "/v3/kv/range";
        let found = self.exchange(Post { path, body }).await?.kvs;
        let element = |found: &KeyValue| {
            str::from_utf8(&found.key)
                .ok()?
                .strip_prefix(SET[0])?
                .parse()
                .ok()
        };
        let elements: Option<Vec<i64>> = found.iter().map(element).collect();
        let invalid = || malformed("the set contains an element that no client adds");
        elements.map(Content::List).ok_or_else(invalid)
    }

    /// Each write has a unique revision.
    async fn new_id(&mut self) -> Result<Content, RequestError> {
        Ok(Content::Number(self.put(IDS, "").await? as i64))
    }

    /// Creates a new key. Its name is the current time, so that collisions are rare.
    async fn enqueue(&mut self, value: i64) -> Result<Content, RequestError> {
        loop {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            let key = format!("{}{:020}", QUEUE[0], now.as_nanos());
            let enqueue = json!({ "requestPut": put(&key, value.to_string()) });
            if self
                .exchange(txn(&[is_of(&key, 0)], &[enqueue], &[]))
                .await?
                .succeeded
            {
                return Ok(Content::Nothing);
            }
        }
    }

    /// Removes the first key that still exists, among those that were read. All earlier keys had been deleted by then,
    /// and none is created again.
    pub(super) async fn dequeue(&mut self) -> Result<Content, RequestError> {
        let [first, end] = QUEUE.map(text);
        let find = json!({ "requestRange": {
            "key": first, "range_end": end, "limit": FOUND_MAX.to_string(),
            "sort_order": "ASCEND", "sort_target": "CREATE",
        }});
        let range_request = txn(&[], slice::from_ref(&find), &[]);
        let mut response = self.exchange(range_request).await.map_err(without_effect)?;
        loop {
            let invalid = || malformed("the response lacks the contents of the queue");
            let found = response.ranges().next().ok_or_else(invalid)?;
            if found.is_empty() {
                return Ok(Content::Nothing);
            }
            response = self.exchange(take_first(&found, &find)).await?;
            for key in &found {
                if response.succeeded {
                    let value = key.integer().map_err(malformed)?;
                    return Ok(Content::Number(value));
                }
                response = response.nested_txn();
            }
        }
    }

    /// Stores a value, and returns the revision of the write.
    pub(super) async fn put(&mut self, key: &str, value: &str) -> Result<u64, RequestError> {
        let post = Post {
            path: "/v3/kv/put",
            body: put(key, value),
        };
        Ok(self.exchange(post).await?.header.revision)
    }
}

/// Deletes the first of these keys that still exists, or executes `otherwise` if none does. Concurrent dequeues
/// therefore do not wait for each other.
fn take_first(found: &[KeyValue], otherwise: &Value) -> Post {
    let remove = |key: &KeyValue| json!({ "requestDeleteRange": { "key": text(&key.key) } });
    let exists = |key: &KeyValue| is_of(&key.key, key.mod_revision);
    let take = |on_failure: Value, key: &KeyValue| {
        let Post { body, .. } = txn(&[exists(key)], &[remove(key)], &[on_failure]);
        json!({ "requestTxn": body })
    };
    let (first, rest) = found.split_first().expect("some were found");
    let on_failure = rest.iter().rev().fold(otherwise.clone(), take);
    txn(&[exists(first)], &[remove(first)], &[on_failure])
}

/// Objects that are stored as one key each. A revision uniquely identifies a value of a key.
struct Keys<'a> {
    conn: &'a mut EtcdConn,
    is_serializable: bool,
}

impl Store for Keys<'_> {
    type Version = u64;

    async fn read_snapshot(&mut self, objects: &[Object]) -> Result<Vec<Versioned<u64>>, RequestError> {
        let range = |object| {
            let range = json!({ "key": text(name(object)), "serializable": self.is_serializable });
            json!({ "requestRange": range })
        };
        let range_request = txn(&[], &objects.iter().map(range).collect::<Vec<_>>(), &[]);
        let found = self.conn.exchange(range_request).await?;
        let held: Vec<_> = found
            .ranges()
            .map(|found| match found.first() {
                None => Ok((Content::Nothing, 0)),
                Some(found) => Ok((decode(&found.value)?, found.mod_revision)),
            })
            .map(|held| held.map(|(content, version)| Versioned { content, version }))
            .collect::<Result<_, RequestError>>()?;
        if held.len() != objects.len() {
            return Err(malformed("the response lacks some of the requested keys"));
        }
        Ok(held)
    }

    async fn replace(
        &mut self,
        objects: &[Object],
        before: &[Versioned<u64>],
        after: &[Content],
    ) -> Result<bool, RequestError> {
        let each = || objects.iter().zip(before);
        let compare = each().map(|(object, held)| is_of(name(object), held.version));
        let changed = each()
            .zip(after)
            .filter(|((_, held), after)| held.content != **after);
        let changes =
            changed.map(|((object, _), after)| json!({ "requestPut": put(&name(object), encode(after)) }));
        let replace = txn(&compare.collect::<Vec<_>>(), &changes.collect::<Vec<_>>(), &[]);
        Ok(self.conn.exchange(replace).await?.succeeded)
    }
}
