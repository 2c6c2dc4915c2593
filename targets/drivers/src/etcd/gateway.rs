//! The JSON gateway of etcd's v3 API. It encodes 64-bit numbers as strings and keys and values as base64, and omits
//! fields that are zero, false or empty.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};
use splitbrain_consensus::Version;
use splitbrain_service::wire::{ErrorCode, ReplyBody, RequestBody};

use super::SERIALIZABLE;
use crate::client::UNAUTHORIZED;
use crate::padding::Padding;

/// Marks a request that was rejected because it has no valid token.
pub(super) const EXPIRED: ErrorCode = ErrorCode(u16::MAX - 3);
pub(super) const CHECK_ACCOUNT: &str = "check `user` and `password` in [client]";

/// A request, as the path and the body of a POST.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Post {
    pub(super) path: &'static str,
    pub(super) body: Value,
}

/// The request for a member's status.
pub(super) fn status() -> Post {
    Post {
        path: "/v3/maintenance/status",
        body: json!({}),
    }
}

/// Encodes a key or a value for the gateway.
pub(super) fn text(text: impl AsRef<[u8]>) -> String {
    STANDARD.encode(text)
}

/// Stores a value.
pub(super) fn put(key: &str, value: impl AsRef<[u8]>) -> Value {
    json!({ "key": text(key), "value": text(value) })
}

/// A comparison of a key's revision. Revision 0 means that the key does not exist.
pub(super) fn is_of(key: impl AsRef<[u8]>, revision: u64) -> Value {
    json!({ "key": text(key), "target": "MOD", "result": "EQUAL", "mod_revision": revision.to_string() })
}

/// A transaction that atomically executes `success` if all of `compare` holds, and `failure` otherwise.
pub(super) fn txn(compare: &[Value], success: &[Value], failure: &[Value]) -> Post {
    let body = json!({ "compare": compare, "success": success, "failure": failure });
    Post {
        path: "/v3/kv/txn",
        body,
    }
}

/// The request for a register operation, or `None` for any other.
pub(super) fn post(body: &RequestBody<'_>, padding: Padding) -> Option<Post> {
    let register = |key: u64| text(format!("r{key}"));
    let put = |key: u64, value: i64| put(&format!("r{key}"), padding.encode(value));
    let (path, body) = match body {
        RequestBody::Read { key, read_mode } => {
            let serializable = read_mode.as_deref() == Some(SERIALIZABLE);
            (
                "/v3/kv/range",
                json!({ "key": register(*key), "serializable": serializable }),
            )
        }
        RequestBody::Write { key, value } => ("/v3/kv/put", put(*key, *value)),
        RequestBody::Cas { key, from, to } => (
            "/v3/kv/txn",
            json!({
                "compare": [{
                    "key": register(*key), "target": "VALUE", "result": "EQUAL", "value": text(padding.encode(*from)),
                }],
                "success": [{ "requestPut": put(*key, *to) }],
                "failure": [{ "requestRange": { "key": register(*key) } }],
            }),
        ),
        _ => return None,
    };
    Some(Post { path, body })
}

/// The fields of a response that the driver uses.
#[derive(Debug, Default, Deserialize)]
pub(super) struct GatewayResponse {
    #[serde(default)]
    pub(super) header: Header,
    #[serde(default)]
    pub(super) kvs: Vec<KeyValue>,
    #[serde(default)]
    pub(super) succeeded: bool,
    #[serde(default)]
    responses: Vec<Inner>,
    #[serde(default)]
    pub(super) members: Vec<super::membership::Listed>,
    /// The token that a login returned.
    #[serde(default)]
    pub(super) token: String,
    /// The lease that was granted.
    #[serde(default, rename = "ID", deserialize_with = "number")]
    pub(super) lease: u64,
    /// Its TTL, which is 0 once it has expired.
    #[serde(default, rename = "TTL", deserialize_with = "number")]
    pub(super) ttl_s: u64,
    /// The number of keys that were deleted.
    #[serde(default, deserialize_with = "number")]
    pub(super) deleted: u64,
    /// The only message of a streamed response.
    pub(super) result: Option<Box<GatewayResponse>>,
    /// The leader's ID, or 0 if the member knows none.
    #[serde(default, deserialize_with = "number")]
    pub(super) leader: u64,
    #[serde(default, rename = "raftIndex", deserialize_with = "number")]
    pub(super) raft_index: u64,
    #[serde(default, rename = "raftAppliedIndex", deserialize_with = "number")]
    pub(super) raft_applied_index: u64,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct Header {
    #[serde(default, deserialize_with = "number")]
    pub(super) member_id: u64,
    #[serde(default, deserialize_with = "number")]
    pub(super) revision: u64,
    #[serde(default, deserialize_with = "number")]
    pub(super) raft_term: u64,
}

/// A key and its value.
#[derive(Debug, Deserialize)]
pub(super) struct KeyValue {
    #[serde(default, deserialize_with = "bytes")]
    pub(super) key: Vec<u8>,
    #[serde(default, deserialize_with = "bytes")]
    pub(super) value: Vec<u8>,
    /// The revision at which it was created.
    #[serde(default, deserialize_with = "number")]
    pub(super) create_revision: u64,
    /// The revision of its last write.
    #[serde(default, deserialize_with = "number")]
    pub(super) mod_revision: u64,
}

/// The result of one request of a transaction.
#[derive(Debug, Default, Deserialize)]
struct Inner {
    response_range: Option<Range>,
    response_txn: Option<Box<GatewayResponse>>,
}

#[derive(Debug, Default, Deserialize)]
struct Range {
    #[serde(default)]
    kvs: Vec<KeyValue>,
}

pub(super) fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u64, D::Error> {
    let text = String::deserialize(deserializer)?;
    text.parse().map_err(serde::de::Error::custom)
}

fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<u8>, D::Error> {
    let text = String::deserialize(deserializer)?;
    STANDARD.decode(text).map_err(serde::de::Error::custom)
}

impl KeyValue {
    pub(super) fn strip(&mut self, padding: Padding) {
        self.value = padding.strip(&self.value).to_vec();
    }

    /// The register's value, and the revision at which it was written, which counts all writes of the cluster.
    fn read(&self) -> Result<(i64, Version), String> {
        Ok((self.integer()?, Version(self.mod_revision)))
    }

    /// The value as an integer.
    pub(super) fn integer(&self) -> Result<i64, String> {
        let parsed = str::from_utf8(&self.value)
            .ok()
            .and_then(|text| text.parse().ok());
        parsed.ok_or_else(|| format!("{:?} is not an integer", String::from_utf8_lossy(&self.value)))
    }
}

impl GatewayResponse {
    /// Removes the padding from the registers that it returns.
    pub(super) fn strip(&mut self, padding: Padding) {
        let ranges = self
            .responses
            .iter_mut()
            .filter_map(|inner| inner.response_range.as_mut());
        for kv in ranges.flat_map(|range| &mut range.kvs).chain(&mut self.kvs) {
            kv.strip(padding);
        }
    }

    /// The result of each range request of a transaction.
    pub(super) fn ranges(self) -> impl Iterator<Item = Vec<KeyValue>> {
        let ranges = self
            .responses
            .into_iter()
            .filter_map(|inner| inner.response_range);
        ranges.map(|range| range.kvs)
    }

    /// The response of the nested transaction, or this response if there is none.
    pub(super) fn nested_txn(mut self) -> Self {
        let inner = self
            .responses
            .first_mut()
            .and_then(|inner| inner.response_txn.take());
        inner.map_or(self, |inner| *inner)
    }

    /// Translates the response to `request` into the client protocol.
    ///
    /// # Errors
    /// If a value in it cannot be read.
    pub(super) fn reply(&self, request: &RequestBody<'_>) -> Result<ReplyBody, String> {
        let version = Version(self.header.revision);
        Ok(match request {
            RequestBody::Read { .. } => match self.kvs.first().map(KeyValue::read).transpose()? {
                Some((value, version)) => ReplyBody::ReadOk {
                    value: Some(value),
                    version,
                },
                None => ReplyBody::ReadOk {
                    value: None,
                    version: Version(0),
                },
            },
            RequestBody::Cas { .. } if self.succeeded => ReplyBody::CasOk { version },
            RequestBody::Cas { .. } => {
                let range = self
                    .responses
                    .first()
                    .and_then(|inner| inner.response_range.as_ref());
                let found = range
                    .ok_or("the response lacks the register's value")?
                    .kvs
                    .first();
                match found.map(KeyValue::read).transpose()? {
                    Some(found) => ReplyBody::Error {
                        code: ErrorCode::PRECONDITION_FAILED,
                        text: format!("the register holds {}", found.0),
                        found: Some(found),
                    },
                    None => ReplyBody::error(ErrorCode::KEY_DOES_NOT_EXIST, "the register was never written"),
                }
            }
            _ => ReplyBody::WriteOk { version },
        })
    }
}

/// The error for an unsuccessful response. It is definite only if the request was invalid or does not exist. Any other
/// error may come from a member that has already proposed the request.
pub(super) fn failure(status: u16, body: &[u8]) -> (ErrorCode, String) {
    #[derive(Deserialize)]
    struct Problem {
        #[serde(default)]
        message: String,
    }
    let message = serde_json::from_slice(body).map_or_else(
        |_| String::from_utf8_lossy(body).trim().to_owned(),
        |problem: Problem| problem.message,
    );
    let code = match status {
        401 => EXPIRED,
        400 if message.ends_with("user name is empty")
            || message.ends_with("revision of auth store is old") =>
        {
            EXPIRED
        }
        400 | 403 | 412 if status == 403 || message.contains("authentication") => {
            return (UNAUTHORIZED, format!("HTTP {status}: {message}; {CHECK_ACCOUNT}"));
        }
        400 if message.starts_with("CommonName of client") => {
            let text = "with authentication, etcd's JSON gateway needs a client certificate without a common name; set `tls.cert` \
                        in [client] to one, and set `user` and `password`";
            return (UNAUTHORIZED, format!("HTTP {status}: {text}"));
        }
        400 if message.ends_with("too many operations in txn request") => {
            let text = format!("HTTP {status}: {message}; raise etcd's --max-txn-ops, or lower --keys");
            return (ErrorCode::MALFORMED_REQUEST, text);
        }
        400 => ErrorCode::MALFORMED_REQUEST,
        404 => ErrorCode::NOT_SUPPORTED,
        _ => ErrorCode::CRASH,
    };
    (code, format!("HTTP {status}: {message}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CAS: RequestBody<'_> = RequestBody::Cas {
        key: 1,
        from: 5,
        to: 6,
    };

    fn reply(request: &RequestBody<'_>, response: &str) -> ReplyBody {
        serde_json::from_str::<GatewayResponse>(response)
            .unwrap()
            .reply(request)
            .unwrap()
    }

    #[test]
    fn a_read_returns_the_revision_of_the_observed_write() {
        let read = RequestBody::Read {
            key: 1,
            read_mode: Some(SERIALIZABLE.into()),
        };
        let Post { path, body } = post(&read, Padding::NONE).unwrap();
        assert_eq!((path, &body["serializable"]), ("/v3/kv/range", &json!(true)));
        let header = r#""header":{"cluster_id":"122","member_id":"165","revision":"9","raft_term":"2"}"#;
        let kvs =
            r#""kvs":[{"key":"cjE=","create_revision":"2","mod_revision":"3","version":"1","value":"NQ=="}]"#;
        assert_eq!(
            reply(&read, &format!("{{{header},{kvs},\"count\":\"1\"}}")),
            ReplyBody::ReadOk {
                value: Some(5),
                version: Version(3)
            }
        );
        assert_eq!(
            reply(&read, &format!("{{{header}}}")),
            ReplyBody::ReadOk {
                value: None,
                version: Version(0)
            }
        );
    }

    #[test]
    fn a_failed_compare_returns_the_current_value() {
        let header = r#""header":{"revision":"3","raft_term":"2"}"#;
        let done = format!(
            r#"{{{header},"succeeded":true,"responses":[{{"response_put":{{"header":{{"revision":"3"}}}}}}]}}"#
        );
        assert_eq!(reply(&CAS, &done), ReplyBody::CasOk { version: Version(3) });
        let found = format!(
            r#"{{{header},"responses":[{{"response_range":{{"kvs":[{{"mod_revision":"2","value":"Ng=="}}]}}}}]}}"#
        );
        let ReplyBody::Error { code, found, .. } = reply(&CAS, &found) else {
            panic!("it did not fail")
        };
        assert_eq!(
            (code, found),
            (ErrorCode::PRECONDITION_FAILED, Some((6, Version(2))))
        );
        let nothing = format!(r#"{{{header},"responses":[{{"response_range":{{}}}}]}}"#);
        let ReplyBody::Error { code, .. } = reply(&CAS, &nothing) else {
            panic!("it did not fail")
        };
        assert_eq!(code, ErrorCode::KEY_DOES_NOT_EXIST);
        // A response without a result does not mean that the key is missing.
        let silent: GatewayResponse = serde_json::from_str(&format!("{{{header}}}")).unwrap();
        assert!(silent.reply(&CAS).is_err());
    }

    #[test]
    fn only_an_invalid_request_fails_definitely() {
        let body = br#"{"error":"etcdserver: request timed out","message":"etcdserver: request timed out","code":14}"#;
        let (code, text) = failure(503, body);
        assert!(!code.is_definite());
        assert_eq!(text, "HTTP 503: etcdserver: request timed out");
        assert!(failure(400, b"{}").0.is_definite());
    }

    #[test]
    fn limits_of_the_server_are_reported_with_their_fix() {
        let (code, text) = failure(
            400,
            b"CommonName of client sending a request against gateway will be ignored\n",
        );
        assert_eq!(code, UNAUTHORIZED);
        assert!(text.contains("without a common name"), "{text}");
        let (code, text) = failure(
            400,
            br#"{"message":"etcdserver: too many operations in txn request"}"#,
        );
        assert_eq!(code, ErrorCode::MALFORMED_REQUEST);
        assert!(text.contains("--max-txn-ops"), "{text}");
    }
}
