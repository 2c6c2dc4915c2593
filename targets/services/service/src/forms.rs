//! Translates Maelstrom-format requests of workloads other than registers to steps on objects, and the steps' results
//! to responses in the same format.
//!
//! | workload | requests |
//! |---|---|
//! | transactions | `txn` of `["r", key, null]`, `["w", key, value]`, `["append", key, value]` |
//! | `set` | `add` an `element`; `read` |
//! | `broadcast` | `broadcast` a `message`; `read`; `topology` |
//! | `counter` | `add` a `delta`; `read` |
//! | `unique-ids` | `generate` |
//! | `echo` | `echo` |
//! | `log` | `send` a `msg` to a `key`; `poll` from `offsets` |
//! | `queue` | `enqueue` a `value`; `dequeue` |
//! | `bank` | `transfer` an `amount` `from` one account `to` another; `read` the `accounts` |
//! | `lock` | `acquire` the lock `key` for `lease_ms`, which returns a `token`; `release` the `token` |
//! | `watch` | `put` a `value` under a `key`, which returns a `revision`; `watch` all changes `from` a revision on |
//!
//! Several workloads have an identical `read`. The field `workload`, which Maelstrom does not have, distinguishes them.

use serde_json::{Map, Value, json};

use crate::objects::{Content, Kind, Object, Step};
use crate::wire::ErrorCode;

/// A request as steps, and the format of its response.
#[derive(Clone, Debug, PartialEq)]
pub struct TranslatedRequest {
    /// The steps to execute. Empty if the response does not depend on any object.
    pub steps: Vec<Step>,
    /// The format of the response.
    pub form: Form,
}

/// The format in which the results of steps are returned.
#[derive(Clone, Debug, PartialEq)]
pub enum Form {
    /// This fixed response, regardless of the results.
    Just(Map<String, Value>),
    /// A field in a response of this type.
    Field(&'static str, &'static str),
    /// The same, with an empty list as the default.
    List(&'static str, &'static str),
    /// The same, with 0 as the default.
    Number(&'static str, &'static str),
    /// The micro-operations of a transaction, given as they were requested.
    Txn(Vec<Value>),
    /// The messages of these logs, starting at these offsets.
    Messages(Vec<(String, u64)>),
    /// The balances of these accounts.
    Accounts(Vec<String>),
}

/// Why a request cannot be served: a code and a sentence.
pub type Unservable = (ErrorCode, String);

/// Parses the fields of a request.
///
/// # Errors
/// If no workload has such requests (10), or a field is missing or of a wrong kind (12).
pub fn asked(body: &Map<String, Value>) -> Result<TranslatedRequest, Unservable> {
    let kind = body.get("type").and_then(Value::as_str).unwrap_or_default();
    let workload = body.get("workload").and_then(Value::as_str).unwrap_or_default();
    let one = |kind, step: fn(Object, i64) -> Step, value| step(only(kind), value);
    let (steps, form) = match (kind, workload) {
        ("txn", _) => return transaction(body),
        ("add", _) if body.contains_key("delta") => (
            vec![one(Kind::Counter, Step::Add, integer(body, "delta")?)],
            just("add_ok"),
        ),
        ("add", _) => (
            vec![one(Kind::Set, Step::Append, integer(body, "element")?)],
            just("add_ok"),
        ),
        ("broadcast", _) => (
            vec![one(Kind::Set, Step::Append, integer(body, "message")?)],
            just("broadcast_ok"),
        ),
        ("topology", _) => (Vec::new(), just("topology_ok")),
        ("read", "set") => (vec![Step::Read(only(Kind::Set))], Form::List("read_ok", "value")),
        ("read", "broadcast") => (
            vec![Step::Read(only(Kind::Set))],
            Form::List("read_ok", "messages"),
        ),
        ("read", "counter") => (
            vec![Step::Read(only(Kind::Counter))],
            Form::Number("read_ok", "value"),
        ),
        ("read", "bank") => return accounts(body),
        ("generate", _) => (
            vec![one(Kind::Ids, Step::Add, 1)],
            Form::Field("generate_ok", "id"),
        ),
        ("echo", _) => {
            let mut answer = object(json!({"type": "echo_ok"}));
            answer.insert("echo".to_owned(), field(body, "echo")?.clone());
            (Vec::new(), Form::Just(answer))
        }
        ("send", _) => {
            let log = Object {
                kind: Kind::Log,
                key: key(field(body, "key")?)?,
            };
            (
                vec![Step::Append(log, integer(body, "msg")?)],
                Form::Field("send_ok", "offset"),
            )
        }
        ("poll", _) => return poll(body),
        ("enqueue", _) => (
            vec![one(Kind::Queue, Step::Append, integer(body, "value")?)],
            just("enqueue_ok"),
        ),
        ("dequeue", _) => (
            vec![Step::Take(only(Kind::Queue))],
            Form::Field("dequeue_ok", "value"),
        ),
        ("transfer", _) => {
            let account = |name| {
                let key = key(field(body, name)?)?;
                let kind = Kind::Account;
                Ok::<_, Unservable>(Object { kind, key })
            };
            let amount = integer(body, "amount")?;
            let steps = vec![
                Step::Add(account("from")?, amount.wrapping_neg()),
                Step::Add(account("to")?, amount),
            ];
            (steps, just("transfer_ok"))
        }
        ("acquire", _) => {
            let lease = integer(body, "lease_ms")?;
            let step = Step::Acquire {
                lock: lock(body)?,
                lease_ms: u64::try_from(lease).map_err(|_| malformed(format!("a lease of {lease} ms")))?,
                ended: None,
            };
            (vec![step], Form::Field("acquire_ok", "token"))
        }
        ("release", _) => (
            vec![Step::Release(lock(body)?, integer(body, "token")?)],
            just("release_ok"),
        ),
        ("put", _) => {
            let (key, value) = (integer(body, "key")?, integer(body, "value")?);
            let step = Step::Put(only(Kind::Changes), key, value);
            (vec![step], Form::Field("put_ok", "revision"))
        }
        ("watch", _) => {
            let from = u64::try_from(integer(body, "from")?).unwrap_or(0);
            let step = Step::ReadFrom(only(Kind::Changes), from);
            (vec![step], Form::List("watch_ok", "events"))
        }
        _ => {
            let text = format!("requests of type {kind:?} are not supported");
            return Err((ErrorCode::NOT_SUPPORTED, text));
        }
    };
    Ok(TranslatedRequest { steps, form })
}

fn lock(body: &Map<String, Value>) -> Result<Object, Unservable> {
    let (kind, key) = (Kind::Lock, key(field(body, "key")?)?);
    Ok(Object { kind, key })
}

/// The one object of its kind.
fn only(kind: Kind) -> Object {
    let key = String::new();
    Object { kind, key }
}

fn object(value: Value) -> Map<String, Value> {
    match value {
        Value::Object(fields) => fields,
        _ => Map::new(),
    }
}

fn just(kind: &str) -> Form {
    Form::Just(object(json!({"type": kind})))
}

fn malformed(text: String) -> Unservable {
    (ErrorCode::MALFORMED_REQUEST, text)
}

fn field<'a>(body: &'a Map<String, Value>, name: &str) -> Result<&'a Value, Unservable> {
    let kind = body.get("type").and_then(Value::as_str).unwrap_or_default();
    body.get(name)
        .ok_or_else(|| malformed(format!("a {kind} request needs the field `{name}`")))
}

/// A field of a request that must be an integer.
///
/// # Errors
/// If it is missing or something else (12).
pub fn integer(body: &Map<String, Value>, name: &str) -> Result<i64, Unservable> {
    let value = field(body, name)?;
    value
        .as_i64()
        .ok_or_else(|| malformed(format!("`{name}` must be an integer, not {value}")))
}

/// Keys are integers or strings.
fn key(value: &Value) -> Result<String, Unservable> {
    match value {
        Value::String(text) => Ok(text.clone()),
        Value::Number(number) => Ok(number.to_string()),
        other => Err(malformed(format!(
            "a key must be an integer or a string, not {other}"
        ))),
    }
}

fn transaction(body: &Map<String, Value>) -> Result<TranslatedRequest, Unservable> {
    let wrong = |what: &Value| malformed(format!("{what} is not a transaction or a step of one"));
    let asked = field(body, "txn")?;
    let asked = asked.as_array().ok_or_else(|| wrong(asked))?;
    let step = |step: &Value| {
        let [f, name, value] = step.as_array().map(Vec::as_slice).unwrap_or_default() else {
            return Err(wrong(step));
        };
        let object = Object {
            kind: Kind::Key,
            key: key(name)?,
        };
        match (f.as_str(), value.as_i64()) {
            (Some("r"), _) => Ok(Step::Read(object)),
            (Some("w"), Some(value)) => Ok(Step::Write(object, value)),
            (Some("append"), Some(value)) => Ok(Step::Append(object, value)),
            _ => Err(wrong(step)),
        }
    };
    Ok(TranslatedRequest {
        steps: asked.iter().map(step).collect::<Result<_, _>>()?,
        form: Form::Txn(asked.clone()),
    })
}

fn poll(body: &Map<String, Value>) -> Result<TranslatedRequest, Unservable> {
    let offsets = field(body, "offsets")?;
    let wrong = || malformed(format!("{offsets} are not valid offsets"));
    let offsets = offsets.as_object().ok_or_else(wrong)?;
    let logs = offsets
        .iter()
        .map(|(key, from)| Some((key.clone(), from.as_u64()?)));
    let logs: Vec<(String, u64)> = logs.collect::<Option<_>>().ok_or_else(wrong)?;
    let read = |(key, from): &(String, u64)| {
        let (kind, key) = (Kind::Log, key.clone());
        Step::ReadFrom(Object { kind, key }, *from)
    };
    Ok(TranslatedRequest {
        steps: logs.iter().map(read).collect(),
        form: Form::Messages(logs),
    })
}

fn accounts(body: &Map<String, Value>) -> Result<TranslatedRequest, Unservable> {
    let named = field(body, "accounts")?;
    let named = named
        .as_array()
        .ok_or_else(|| malformed(format!("{named} is not a list of accounts")))?;
    let named: Vec<String> = named.iter().map(key).collect::<Result<_, _>>()?;
    let read = |key: &String| {
        let (kind, key) = (Kind::Account, key.clone());
        Step::Read(Object { kind, key })
    };
    Ok(TranslatedRequest {
        steps: named.iter().map(read).collect(),
        form: Form::Accounts(named),
    })
}

impl Form {
    /// Builds the response from the results of the steps.
    #[must_use]
    pub fn answer(&self, results: Vec<Content>) -> Map<String, Value> {
        let mut each = results.into_iter();
        let mut next = || each.next().unwrap_or(Content::Nothing);
        let with = |kind: &str, field: &str, value: Value| {
            let mut answer = object(json!({"type": kind}));
            answer.insert(field.to_owned(), value);
            answer
        };
        match self {
            Self::Just(answer) => answer.clone(),
            Self::Field(kind, field) => with(kind, field, to_json(next())),
            Self::List(kind, field) => with(kind, field, or(next(), json!([]))),
            Self::Number(kind, field) => with(kind, field, or(next(), json!(0))),
            Self::Txn(asked) => {
                let steps = asked.iter().map(|step| match (step.get(0), next()) {
                    (Some(f), content) if f == "r" => json!([f, step[1], to_json(content)]),
                    _ => step.clone(),
                });
                with("txn_ok", "txn", steps.collect())
            }
            Self::Messages(logs) => {
                let messages = logs.iter().map(|(log, from)| {
                    let Content::List(list) = next() else {
                        return (log.clone(), json!([]));
                    };
                    let messages = (*from..)
                        .zip(list)
                        .map(|(offset, message)| json!([offset, message]));
                    (log.clone(), messages.collect())
                });
                with("poll_ok", "msgs", Value::Object(messages.collect()))
            }
            Self::Accounts(named) => {
                let held = named.iter().map(|name| (name.clone(), or(next(), json!(0))));
                with("read_ok", "value", Value::Object(held.collect()))
            }
        }
    }
}

fn to_json(content: Content) -> Value {
    match content {
        Content::Nothing => Value::Null,
        Content::Number(number) => number.into(),
        Content::List(list) => list.into(),
        Content::Changes(changes) => json!(changes),
        Content::Held(token, _) => token.into(),
    }
}

fn or(content: Content, nothing: Value) -> Value {
    match content {
        Content::Nothing => nothing,
        content => to_json(content),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, Query, Registers, Response};
    use splitbrain_consensus::Version;

    /// The state machine's responses to these requests, executed in order.
    fn responses(requests: &[Value]) -> Vec<Value> {
        let mut state = Registers::new();
        let responses = (1..).map(Version).zip(requests).map(|(version, request)| {
            let TranslatedRequest { steps, form } = asked(request.as_object().unwrap()).unwrap();
            let answer = match steps.iter().all(Step::is_read) {
                true => state.answer(Query::Steps(steps)),
                false => state.execute(version, Command::Steps(steps)),
            };
            let Response::Steps(results) = answer else {
                panic!("{request} brought {answer:?}");
            };
            Value::Object(form.answer(results))
        });
        responses.collect()
    }

    #[test]
    fn every_workload_gets_responses_in_its_format() {
        for (asked, expected) in [
            (
                json!({"type": "echo", "echo": {"a": 1}}),
                json!({"type": "echo_ok", "echo": {"a": 1}}),
            ),
            (
                json!({"type": "generate"}),
                json!({"type": "generate_ok", "id": 1}),
            ),
            (
                json!({"type": "read", "workload": "set"}),
                json!({"type": "read_ok", "value": []}),
            ),
            (
                json!({"type": "read", "workload": "counter"}),
                json!({"type": "read_ok", "value": 0}),
            ),
            (
                json!({"type": "dequeue"}),
                json!({"type": "dequeue_ok", "value": null}),
            ),
            (
                json!({"type": "txn", "txn": [["append", 1, 7], ["r", 1, null], ["w", 2, 5], ["r", "2", null], ["r", 3, null]]}),
                json!({"type": "txn_ok", "txn": [["append", 1, 7], ["r", 1, [7]], ["w", 2, 5], ["r", "2", 5], ["r", 3, null]]}),
            ),
        ] {
            assert_eq!(responses(&[asked]), [expected]);
        }
        let last = |requests: &[Value]| responses(requests).pop().unwrap();
        assert_eq!(
            last(&[
                json!({"type": "broadcast", "message": 3}),
                json!({"type": "read", "workload": "broadcast"})
            ]),
            json!({"type": "read_ok", "messages": [3]})
        );
        assert_eq!(
            last(&[
                json!({"type": "send", "key": "k", "msg": 3}),
                json!({"type": "send", "key": "k", "msg": 4}),
                json!({"type": "poll", "offsets": {"k": 1, "other": 0}})
            ]),
            json!({"type": "poll_ok", "msgs": {"k": [[1, 4]], "other": []}})
        );
        assert_eq!(
            last(&[
                json!({"type": "transfer", "from": 0, "to": 1, "amount": 3}),
                json!({"type": "read", "workload": "bank", "accounts": [0, 1, 2]})
            ]),
            json!({"type": "read_ok", "value": {"0": -3, "1": 3, "2": 0}})
        );
    }

    #[test]
    fn a_lock_and_watched_keys_are_served() {
        let results = responses(&[
            json!({"type": "acquire", "key": 0, "lease_ms": 1000}),
            json!({"type": "release", "key": 0, "token": 1}),
            json!({"type": "put", "key": 3, "value": 5}),
            json!({"type": "watch", "from": 0}),
            json!({"type": "watch", "from": 4}),
        ]);
        let expected = [
            json!({"type": "acquire_ok", "token": 1}),
            json!({"type": "release_ok"}),
            json!({"type": "put_ok", "revision": 3}),
            json!({"type": "watch_ok", "events": [[3, 3, 5]]}),
            json!({"type": "watch_ok", "events": []}),
        ];
        assert_eq!(results, expected);
    }

    #[test]
    fn unsupported_requests_are_rejected_by_name() {
        let refused = |body: Value| asked(body.as_object().unwrap()).unwrap_err();
        assert_eq!(refused(json!({"type": "mget"})).0, ErrorCode::NOT_SUPPORTED);
        for (body, to_json) in [
            (json!({"type": "add"}), "needs the field `element`"),
            (json!({"type": "send", "key": [], "msg": 1}), "a key must be"),
            (json!({"type": "txn", "txn": [["r", 1]]}), "or a step of one"),
            (json!({"type": "txn", "txn": [["w", 1, "x"]]}), "or a step of one"),
        ] {
            let (code, text) = refused(body);
            assert_eq!(code, ErrorCode::MALFORMED_REQUEST);
            assert!(text.contains(to_json), "{text}");
        }
    }
}
