//! The errors that end a command early.

use std::path::Path;

use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::exit::Exit;

/// An error with its exit code. A verdict is a result, not a failure.
#[derive(Debug, Error, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Failure {
    /// The command line or the configuration is invalid.
    #[error("{0}")]
    Usage(String),
    /// An input file cannot be used.
    #[error("{0}")]
    Input(String),
    /// The host lacks a feature or a permission, or an I/O operation failed.
    #[error("{problem}{}", fix_line(fix.as_deref()))]
    Host {
        /// The cause.
        problem: String,
        /// A one-line fix, if one is known.
        fix: Option<String>,
    },
}

/// The result of a command.
pub type Result<T> = std::result::Result<T, Failure>;

impl From<splitbrain_check::Error> for Failure {
    fn from(error: splitbrain_check::Error) -> Self {
        match error {
            splitbrain_check::Error::Usage(message) => Self::Usage(message),
            splitbrain_check::Error::Input(message) => Self::Input(message),
            splitbrain_check::Error::Read(error) => Self::Input(error.to_string()),
            other => Self::host(other.to_string()),
        }
    }
}

impl Failure {
    /// A host failure without a known fix.
    pub fn host(problem: impl Into<String>) -> Self {
        Self::Host {
            problem: problem.into(),
            fix: None,
        }
    }

    /// A file that could not be created or written.
    #[must_use]
    pub fn not_writable(path: &Path, error: &std::io::Error) -> Self {
        let why = match error.kind() {
            std::io::ErrorKind::AlreadyExists | std::io::ErrorKind::NotADirectory => {
                "a file exists where a directory is expected".to_owned()
            }
            _ => error.to_string(),
        };
        Self::Host {
            problem: format!("cannot write {}: {why}", path.display()),
            fix: Some("make that location writable, or choose another one".to_owned()),
        }
    }

    /// The exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Usage(_) | Self::Input(_) => Exit::Usage,
            Self::Host { .. } => Exit::Host,
        }
    }
}

/// The prefix of the line that gives the fix for a failure.
pub(crate) const FIX_PREFIX: &str = "to fix it: ";

fn fix_line(fix: Option<&str>) -> String {
    fix.map(|fix| format!("\n  {FIX_PREFIX}{fix}"))
        .unwrap_or_default()
}

/// The failure for options that contradict each other.
pub(crate) fn contradiction(text: impl std::fmt::Display) -> Failure {
    Failure::Usage(format!("contradiction: {text}"))
}

/// A failure of the host, with all its causes in one line.
pub(crate) fn host(doing: &str, error: &dyn std::error::Error) -> Failure {
    Failure::host(format!("{doing} failed: {}", causes(error)))
}

/// An error with its chain of causes.
pub(crate) fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(cause) = source {
        text = format!("{text}: {cause}");
        source = cause.source();
    }
    text
}
