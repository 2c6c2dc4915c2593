//! A message in transit. Its body is never rewritten, so numbers of any size remain exact.

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Packet {
    /// The sender that the message names, and the real one. They differ if a node forwards a client's message.
    pub(super) src: String,
    pub(super) from: String,
    pub(super) dest: String,
    pub(super) sent_ns: u64,
    pub(super) involves_client: bool,
    /// The `type` of the body.
    pub(super) kind: String,
    pub(super) body: Box<RawValue>,
}

/// A message as a program reads and writes it.
#[derive(Serialize, Deserialize)]
pub(super) struct Envelope<'a> {
    /// Maelstrom numbers the messages that it delivers.
    #[serde(skip_deserializing)]
    pub(super) id: u64,
    pub(super) src: String,
    pub(super) dest: String,
    #[serde(borrow)]
    pub(super) body: &'a RawValue,
}

/// The fields of a body that the host needs.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Header {
    #[serde(rename = "type")]
    pub(super) kind: Value,
    pub(super) msg_id: Value,
    pub(super) in_reply_to: Value,
}

impl Header {
    pub(super) fn of(body: &RawValue) -> Self {
        serde_json::from_str(body.get()).unwrap_or_default()
    }
}

impl Packet {
    /// The line that its receiver reads.
    pub(super) fn line(&self, id: u64) -> String {
        let envelope = Envelope {
            id,
            src: self.src.clone(),
            dest: self.dest.clone(),
            body: &self.body,
        };
        serde_json::to_string(&envelope).expect("text and JSON")
    }
}
