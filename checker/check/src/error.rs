//! Why a history cannot be checked.

use splitbrain_checker::history::ReadError;

/// An error of a check. An inconclusive check is an outcome, not an error.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The claim or an option does not apply to the history.
    #[error("{0}")]
    Usage(String),
    /// An operation does not belong to the model.
    #[error("{0}")]
    Input(String),
    /// The custom checker of this name panicked.
    #[error("the checker `{0}` panicked; its message is on standard error")]
    Panicked(&'static str),
    /// A streamed history cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// A flat or streamed history cannot decide the claim, or cannot explain the verdict.
    #[error("this representation of the history is insufficient; read it as calls")]
    NeedsCalls,
}

/// The result of a check.
pub type Result<T, E = Error> = std::result::Result<T, E>;
