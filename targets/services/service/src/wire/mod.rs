//! The client protocol: newline-delimited JSON over TCP, with the bodies and error codes of Maelstrom.
//!
//! ```text
//! {"src":"c1","dest":"n1","body":{"type":"read","msg_id":2,"key":3,"read_mode":"lease"}}
//! {"src":"n1","dest":"c1","body":{"type":"read_ok","in_reply_to":2,"value":5,"version":17,"node":"n1","role":"leader","term":2,"incarnation":1}}
//! ```
//!
//! A client may have many requests open on one connection. Replies identify theirs by `in_reply_to`, and arrive in any
//! order, unless the protocol has sessions: then a connection's requests are served sequentially. The extensions to
//! Maelstrom are the fields `read_mode`, `version`, `node`, `role`, `term` (or `epoch`), `incarnation`, `last_seen`,
//! `found` and `digest`, and the requests `connect`, `status`, `members`, `change_members` and `transfer_leadership`.
//! In addition, a read of an unwritten register returns `"value":null` at version 0 instead of error 20, because it is
//! an ordinary observation for a checker.
//!
//! Requests of workloads other than registers are sent unchanged, in Maelstrom's format
//! ([`forms`](crate::forms)).

pub mod big_integers;
mod digest;
mod error_codes;
mod lines;
mod names;
mod reply;
mod request;

pub use digest::Digest;
pub use error_codes::{ERROR_CODES, ErrorCode, ErrorInfo, Outcome, outcome_of};
pub use lines::{LineBuffer, LineTooLong, MAX_LINE_BYTES};
pub use names::node_named;
pub use reply::{
    Era, Reply, ReplyBody, Served, UnreadableReply, decode_other_reply, decode_reply, encode_reply,
};
pub use request::{Rejected, Request, RequestBody, decode_request, encode_request};
