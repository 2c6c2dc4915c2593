//! Logs in etcd. The offset of a message is its revision, so offsets increase and have gaps. Its key ends in the offset
//! of the previous message, so a consumer can look up the successor of its position.

use serde_json::{Value, json};
use splitbrain_service::objects::Content;
use splitbrain_service::wire::{ErrorCode, ReplyBody};

use super::client::EtcdConn;
use super::gateway::{KeyValue, Post, is_of, put, text, txn};
use crate::client::malformed;
use crate::optimistic::{RequestError, without_effect};

/// The maximum number of messages that a poll returns for each log.
const POLLED_MAX: usize = 100;

/// Written with each message of a log, so that its revision is the last offset.
fn end(log: &str) -> String {
    format!("log-end/{log}")
}

/// The key of the message that follows the one at this offset.
fn after(log: &str, offset: u64) -> String {
    format!("log/{log}/{offset:020}")
}

impl EtcdConn {
    pub(super) async fn send(&mut self, log: &str, message: i64) -> Result<Content, RequestError> {
        let end = end(log);
        let find = json!({ "key": text(&end) });
        let range_request = Post {
            path: "/v3/kv/range",
            body: find.clone(),
        };
        let mut found = self.exchange(range_request).await.map_err(without_effect)?.kvs;
        loop {
            let last = found.first().map_or(0, |end| end.mod_revision);
            let send = [put(&after(log, last), message.to_string()), put(&end, "")];
            let send = send.map(|put| json!({ "requestPut": put }));
            let find = json!({ "requestRange": find });
            let response = self.exchange(txn(&[is_of(&end, last)], &send, &[find])).await?;
            if response.succeeded {
                return Ok(Content::Number(response.header.revision as i64));
            }
            found = response.ranges().flatten().collect();
        }
    }

    /// Reads these logs from these offsets. Each offset is 0, or the position after a message.
    pub(super) async fn poll(
        &mut self,
        logs: &[(String, u64)],
        is_serializable: bool,
    ) -> Result<ReplyBody, RequestError> {
        let range = |(log, from): &(String, u64)| {
            let (first, beyond) = (after(log, from.saturating_sub(1)), format!("log/{log}0"));
            json!({ "requestRange": {
                "key": text(first), "range_end": text(beyond), "limit": POLLED_MAX.to_string(),
                "serializable": is_serializable,
            }})
        };
        let found = self
            .exchange(txn(&[], &logs.iter().map(range).collect::<Vec<_>>(), &[]))
            .await?;
        let polled = logs.iter().zip(found.ranges()).map(|((log, from), found)| {
            let follows = after(log, from.saturating_sub(1));
            if found.first().is_some_and(|first| first.key != follows.as_bytes()) {
                let text = format!("offset {from} of log {log} does not follow a message");
                return Err((ErrorCode::MALFORMED_REQUEST, text));
            }
            Ok((
                log.clone(),
                found.iter().map(message_to_json).collect::<Result<_, _>>()?,
            ))
        });
        let polled: serde_json::Map<String, Value> = polled.collect::<Result<_, RequestError>>()?;
        if polled.len() != logs.len() {
            return Err(malformed("the response lacks some of the requested logs"));
        }
        let response = [
            ("type".to_owned(), "poll_ok".into()),
            ("msgs".to_owned(), polled.into()),
        ];
        Ok(ReplyBody::Other(response.into_iter().collect()))
    }
}

/// A message with its offset.
fn message_to_json(message: &KeyValue) -> Result<Value, RequestError> {
    let value = message.integer().map_err(malformed)?;
    Ok(json!([message.create_revision, value]))
}
