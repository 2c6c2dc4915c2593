//! The JSON gateway of the etcd v3 API: parses a path and body into a request, and formats the response body. 64-bit
//! numbers are strings, keys and values are base64, and zero, false or empty fields are omitted.
//!
//! Unknown fields are rejected, because ignoring one would change the meaning of the request.

mod fields;
mod request;
mod response;

pub use request::{Request, request, split_progress_request};
pub use response::{
    Header, MemberStatus, changes, created, failure, progress, response, status, watch_ended,
};

/// The reason why a request is rejected. It had no effect, and never will.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// There is no such path, or lease.
    #[error("{0}")]
    NotFound(String),
    /// The body cannot be understood.
    #[error("{0}")]
    Malformed(String),
}
