//! The JSON gateway of etcd's third API, as text: what a path and a body ask for, and the body of the answer. Numbers of 64 bits are
//! strings there, keys and values base64, and what is zero, false or empty is left out.
//!
//! A field that is not known here is refused: to pass over it would be to do something else than was asked for.

mod fields;
mod request;
mod response;

pub use request::{Request, request, split_progress_request};
pub use response::{Header, Standing, changes, created, failure, progress, response, status, watch_ended};

/// Why a request is not carried out: it had no effect, and never will.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// There is no such path, or lease.
    #[error("{0}")]
    NotFound(String),
    /// The body cannot be understood.
    #[error("{0}")]
    Malformed(String),
}
