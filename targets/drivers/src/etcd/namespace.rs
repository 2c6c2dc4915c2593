//! Confines a run to the keys with its prefix, as etcd's own `namespace` client does. Every request and response passes
//! through here, so the workloads need not know.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The prefix of all keys. It is empty in the sandbox.
#[derive(Clone, Debug, Default)]
pub(super) struct Namespace(pub(super) String);

impl Namespace {
    /// The text of a request, with the prefix before each key.
    pub(super) fn encode(&self, body: &Value) -> String {
        if self.0.is_empty() {
            return body.to_string();
        }
        let mut body = body.clone();
        replace_keys(&mut body, &|key| [self.0.as_bytes(), key].concat());
        body.to_string()
    }

    /// Parses a response, and removes the prefix from each key.
    pub(super) fn decode<T: DeserializeOwned>(&self, text: &[u8]) -> serde_json::Result<T> {
        if self.0.is_empty() {
            return serde_json::from_slice(text);
        }
        let mut body = serde_json::from_slice(text)?;
        replace_keys(&mut body, &|key| {
            key.strip_prefix(self.0.as_bytes()).unwrap_or(key).to_vec()
        });
        serde_json::from_value(body)
    }
}

fn replace_keys(value: &mut Value, replace: &dyn Fn(&[u8]) -> Vec<u8>) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(|item| replace_keys(item, replace)),
        Value::Object(fields) => {
            for (name, value) in fields {
                let key = value.as_str().filter(|_| name == "key" || name == "range_end");
                match key.and_then(|key| STANDARD.decode(key).ok()) {
                    Some(key) => *value = STANDARD.encode(replace(&key)).into(),
                    None => replace_keys(value, replace),
                }
            }
        }
        _ => {}
    }
}
