//! Response bodies.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::Problem;
use crate::operation::{Bytes, Found, Output, Refused};
use crate::store::{Change, KeyValue};

/// The member's details in every response, besides the revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// The number of the member.
    pub member: u64,
    /// The term that it is in.
    pub term: u64,
}

/// The status of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberStatus {
    /// The number of the member that leads; 0 where it knows none.
    pub leader: u64,
    /// The index up to which the log is committed.
    pub committed: u64,
    /// The index up to which it is applied.
    pub applied: u64,
}

/// An object of those fields that are not zero, false or empty.
fn object<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let is_emitted = |value: &Value| match value {
        Value::Null | Value::Bool(false) => false,
        Value::String(text) => !text.is_empty() && text != "0",
        Value::Array(list) => !list.is_empty(),
        _ => true,
    };
    let mut object = Map::new();
    for (name, value) in fields {
        if is_emitted(&value) {
            object.insert(name.to_owned(), value);
        }
    }
    Value::Object(object)
}

fn number(number: u64) -> Value {
    number.to_string().into()
}

fn bytes(bytes: &[u8]) -> Value {
    STANDARD.encode(bytes).into()
}

impl Header {
    fn at(self, revision: u64) -> Value {
        object([
            ("cluster_id", number(1)),
            ("member_id", number(self.member)),
            ("revision", number(revision)),
            ("raft_term", number(self.term)),
        ])
    }
}

fn key_value((key, held): &(Bytes, KeyValue)) -> Value {
    object([
        ("key", bytes(key)),
        ("create_revision", number(held.create_revision)),
        ("mod_revision", number(held.mod_revision)),
        ("version", number(held.version)),
        ("value", bytes(&held.value)),
        ("lease", number(held.lease)),
    ])
}

fn key_values(all: &[(Bytes, KeyValue)]) -> Value {
    all.iter().map(key_value).collect()
}

/// The response to a successful request.
#[must_use]
pub fn response(header: Header, revision: u64, output: &Output) -> Value {
    body(
        &header.at(revision),
        &json!({ "revision": number(revision) }),
        output,
    )
}

/// The response body with this header, and another header for nested responses.
fn body(header: &Value, inner: &Value, output: &Output) -> Value {
    let header = ("header", header.clone());
    match output {
        Output::Range(Found { kvs, count }) => {
            let more = *count > kvs.len() as u64 && !kvs.is_empty();
            object([
                header,
                ("kvs", key_values(kvs)),
                ("more", more.into()),
                ("count", number(*count)),
            ])
        }
        Output::Put(previous) => object([
            header,
            ("prev_kv", previous.as_ref().map_or(Value::Null, key_value)),
        ]),
        Output::Delete { deleted, previous } => object([
            header,
            ("deleted", number(*deleted)),
            ("prev_kvs", key_values(previous)),
        ]),
        Output::Txn { succeeded, output } => {
            let part = |output: &Output| {
                let name = match output {
                    Output::Range(_) => "response_range",
                    Output::Put(_) => "response_put",
                    Output::Delete { .. } => "response_delete_range",
                    _ => "response_txn",
                };
                object([(name, body(inner, inner, output))])
            };
            object([
                header,
                ("succeeded", (*succeeded).into()),
                ("responses", output.iter().map(part).collect()),
            ])
        }
        Output::Granted { id, ttl_s } => object([header, ("ID", number(*id)), ("TTL", number(*ttl_s))]),
        // In etcd this is a stream.
        Output::Renewed { id, ttl_s } => {
            json!({ "result": object([header, ("ID", number(*id)), ("TTL", number(*ttl_s))]) })
        }
        Output::Leases(ids) => {
            let lease = |id: &u64| json!({ "ID": number(*id) });
            object([header, ("leases", ids.iter().map(lease).collect())])
        }
        Output::Changes { .. } | Output::Done => object([header]),
    }
}

/// The response to a status request.
#[must_use]
pub fn status(header: Header, revision: u64, member_status: MemberStatus) -> Value {
    object([
        ("header", header.at(revision)),
        (
            "version",
            concat!("splitbrain-", env!("CARGO_PKG_VERSION")).into(),
        ),
        ("leader", number(member_status.leader)),
        ("raftIndex", number(member_status.committed)),
        ("raftTerm", number(header.term)),
        ("raftAppliedIndex", number(member_status.applied)),
    ])
}

/// The first message of a watch.
#[must_use]
pub fn created(header: Header, revision: u64) -> Value {
    json!({ "result": { "header": header.at(revision), "created": true } })
}

/// The notification that a watch has delivered all changes up to `revision`.
#[must_use]
pub fn progress(header: Header, revision: u64) -> Value {
    json!({ "result": { "header": header.at(revision) } })
}

/// The watch message for these changes. Changes of one revision are sent together.
#[must_use]
pub fn changes(header: Header, revision: u64, changes: &[(u64, Change)]) -> Value {
    let event = |(at, change): &(u64, Change)| match &change.now {
        Some(held) => json!({ "kv": key_value(&(change.key.clone(), held.clone())) }),
        None => json!({
            "type": "DELETE",
            "kv": { "key": bytes(&change.key), "mod_revision": number(*at) },
        }),
    };
    let events: Vec<Value> = changes.iter().map(event).collect();
    json!({ "result": { "header": header.at(revision), "events": events } })
}

/// The last message of a watch that cannot continue.
#[must_use]
pub fn watch_ended(header: Header, revision: u64, refused: &Refused) -> Value {
    let oldest = match refused {
        Refused::Compacted { oldest, .. } => *oldest,
        _ => 0,
    };
    let result = object([
        ("header", header.at(revision)),
        ("canceled", true.into()),
        ("compact_revision", number(oldest)),
        ("cancel_reason", refused.to_string().into()),
    ]);
    json!({ "result": result })
}

/// The HTTP status and body for a request that had no effect, with gRPC codes as the gateway maps them.
#[must_use]
pub fn failure(problem: &Problem) -> (u16, Value) {
    const INVALID_ARGUMENT: u8 = 3;
    const NOT_FOUND: u8 = 5;
    let (status, code) = match problem {
        Problem::NotFound(_) => (404, NOT_FOUND),
        Problem::Malformed(_) => (400, INVALID_ARGUMENT),
    };
    let text = problem.to_string();
    (status, json!({ "error": text, "message": text, "code": code }))
}

impl From<Refused> for Problem {
    fn from(refused: Refused) -> Self {
        match refused {
            Refused::NoLease(_) => Self::NotFound(refused.to_string()),
            refused => Self::Malformed(refused.to_string()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: Header = Header { member: 2, term: 3 };

    #[test]
    fn default_values_are_omitted() {
        let nothing = response(HEADER, 4, &Output::Range(Found::default()));
        let header = json!({ "cluster_id": "1", "member_id": "2", "revision": "4", "raft_term": "3" });
        assert_eq!(nothing, json!({ "header": header }));
    }

    #[test]
    fn transaction_responses_are_tagged_by_type() {
        let txn = Output::Txn {
            succeeded: true,
            output: vec![
                Output::Put(None),
                Output::Txn {
                    succeeded: false,
                    output: vec![Output::Range(Found::default())],
                },
            ],
        };
        let output = response(HEADER, 4, &txn);
        assert_eq!(output["succeeded"], json!(true));
        assert_eq!(
            output["responses"][0],
            json!({ "response_put": { "header": { "revision": "4" } } })
        );
        let inner = &output["responses"][1]["response_txn"];
        assert_eq!(inner.get("succeeded"), None);
        assert!(inner["responses"][0].get("response_range").is_some());
    }
}
