//! The effect of key-value requests on a key's value. The services differ in which state they use.

use serde_json::{Map, Value, json};
use splitbrain_service::wire::ErrorCode;

/// A request to a key-value service.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Request {
    /// The key, any JSON, as text.
    pub(super) key: String,
    action: Action,
}

#[derive(Clone, Debug, PartialEq)]
enum Action {
    Read,
    Write(Value),
    Cas { from: Value, to: Value, creates: bool },
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Done {
    /// The response, without the id of the request.
    pub(super) response: Value,
    /// The key's new value, if it changed.
    pub(super) change: Option<Value>,
}

impl Request {
    /// Reads the body of a message. A field that is left out counts as null, as with Maelstrom.
    ///
    /// # Errors
    /// The error response, if the request is invalid.
    pub(super) fn read(body: &Map<String, Value>) -> Result<Self, Value> {
        let field = |name: &str| body.get(name).cloned().unwrap_or_default();
        let action = match body.get("type").and_then(Value::as_str) {
            Some("read") => Action::Read,
            Some("write") => Action::Write(field("value")),
            Some("cas") => Action::Cas {
                from: field("from"),
                to: field("to"),
                creates: field("create_if_not_exists") == Value::Bool(true),
            },
            _ => return Err(not_served(body, "read, write and cas")),
        };
        let key = field("key").to_string();
        Ok(Self { key, action })
    }

    /// Applies the request to a key with this value.
    pub(super) fn act(&self, held: Option<&Value>) -> Done {
        let response = |response: Value| Done {
            response,
            change: None,
        };
        let set = |to: &Value, kind: &str| Done {
            response: json!({"type": kind}),
            change: (held != Some(to)).then(|| to.clone()),
        };
        match (&self.action, held) {
            (Action::Read, Some(value)) => response(json!({"type": "read_ok", "value": value})),
            (Action::Write(value), _) => set(value, "write_ok"),
            (
                Action::Cas {
                    to, creates: true, ..
                },
                None,
            ) => set(to, "cas_ok"),
            (Action::Cas { from, to, .. }, Some(value)) if from == value => set(to, "cas_ok"),
            (Action::Cas { from, .. }, Some(value)) => {
                let text = format!("{} holds {value}, not {from}", self.key);
                response(error(ErrorCode::PRECONDITION_FAILED, &text))
            }
            (Action::Read | Action::Cas { .. }, None) => {
                let text = format!("key {} does not exist", self.key);
                response(error(ErrorCode::KEY_DOES_NOT_EXIST, &text))
            }
        }
    }
}

/// The response to a request that a service does not support.
pub(super) fn not_served(body: &Map<String, Value>, served: &str) -> Value {
    let kind = body.get("type").unwrap_or(&Value::Null);
    error(
        ErrorCode::NOT_SUPPORTED,
        &format!("this service supports {served}, not {kind}"),
    )
}

fn error(code: ErrorCode, text: &str) -> Value {
    json!({"type": "error", "code": code.0, "text": text})
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A request with this body.
    pub(in super::super) fn request(body: impl Into<Value>) -> Request {
        Request::read(body.into().as_object().unwrap()).unwrap()
    }

    #[test]
    fn keys_are_set_compared_and_created() {
        let (one, two) = (json!({"a": [1]}), json!("2"));
        let cas = |more: &str| {
            let body = format!(r#"{{"type":"cas","key":[1,"x"],"from":{one},"to":{two}{more}}}"#);
            request(serde_json::from_str::<Value>(&body).unwrap())
        };
        let (plain, creating) = (cas(""), cas(r#","create_if_not_exists":true"#));
        let code = |done: &Done| done.response["code"].clone();
        assert_eq!(code(&plain.act(None)), 20);
        assert_eq!(code(&plain.act(Some(&two))), 22);
        assert_eq!(plain.act(Some(&one)).change, Some(two.clone()));
        assert_eq!(creating.act(None).change, Some(two.clone()));
        assert_eq!(code(&creating.act(Some(&two))), 22, "it exists");
        let read = request(json!({"type": "read", "key": 1}));
        assert_eq!(code(&read.act(None)), 20);
        assert_eq!(
            read.act(Some(&one)).response,
            json!({"type": "read_ok", "value": one})
        );
        let same = request(json!({"type": "write", "key": 1, "value": "2"})).act(Some(&two));
        assert_eq!((same.change, same.response), (None, json!({"type": "write_ok"})));
    }

    #[test]
    fn invalid_requests_are_rejected() {
        let body = json!({"type": "append", "key": 1});
        let refusal = Request::read(body.as_object().unwrap()).unwrap_err();
        assert_eq!(refusal["code"], 10);
    }
}
