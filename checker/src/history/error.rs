//! Errors and warnings from reading a history file.

use std::fmt;
use std::io;

use thiserror::Error;

use super::pair::EventError;
use crate::call::CallError;

/// An error in a history file, with its location.
#[derive(Debug, Error)]
#[error("{file}{}: {problem}", Line(*line))]
pub struct ReadError {
    /// The file name that the caller gave.
    pub file: String,
    /// The line, counted from 1, or 0 if the error applies to no line.
    pub line: u64,
    /// The problem.
    #[source]
    pub problem: Problem,
}

/// Displays a line number as a suffix of the file name.
struct Line(u64);

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            line => write!(f, ":{line}"),
        }
    }
}

/// A problem that prevents reading a history.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Problem {
    /// The file cannot be opened or read.
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The file is empty.
    #[error("the file is empty")]
    Empty,
    /// No line of the file has an operation.
    #[error("no line contains an op; if this is a Jepsen log, use the history.edn in the same directory")]
    NoOp,
    /// The file has operations as Porcupine holds them in memory, written as JSON.
    #[error(
        "unsupported format: this is Porcupine's operations in JSON, as etcd's robustness tests write them \
         for each client; write the ops of all clients to one file in a format from \
         docs/reference/histories.md"
    )]
    PorcupineOperations,
    /// The history does not fit into memory.
    #[error("out of memory: the history does not fit; provide more memory or use a shorter history")]
    OutOfMemory,
    /// The first line is not the header of a native history.
    #[error("not the header of a native history: {0}")]
    Header(String),
    /// The file's format version is not supported.
    #[error("history version {0} is not supported, only {supported}", supported = super::native::VERSION)]
    Version(u32),
    /// The line is longer than any event can be.
    #[error("the line is longer than {max} bytes", max = super::native::MAX_LINE_BYTES)]
    LineTooLong,
    /// The line is not a JSON object with the fields of an event.
    #[error("not an event: {message} (column {column})")]
    Syntax {
        /// The column, counted from 1; 0 where unknown.
        column: usize,
        /// The parser's message.
        message: String,
    },
    /// An event's index does not match its position, so events were omitted, repeated or reordered.
    #[error("the event has the index {index}, but {expected} events come before it")]
    Index {
        /// The index on the line.
        index: u64,
        /// The index that its position implies.
        expected: u64,
    },
    /// A value does not match its function.
    #[error("the value of a {f} must be {expected}")]
    WrongValue {
        /// The function: `read`, `write` or `cas`.
        f: &'static str,
        /// The expected form of the value.
        expected: &'static str,
    },
    /// The history has a cas, but its header declares a register without one.
    #[error("the model `register` has no cas")]
    NoCas,
    /// A name that the header does not list.
    #[error("the {what} `{name}` is not in the header")]
    UnknownName {
        /// `node` or `read mode`.
        what: &'static str,
        /// The name.
        name: String,
    },
    /// An event that cannot follow those before it.
    #[error(transparent)]
    Event(#[from] EventError),
    /// The same in another tool's format.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A value is not an event, or lacks a required field.
    #[error("not an event: {0}")]
    Shape(String),
    /// The file matches no known format.
    #[error(
        "unrecognized format; known: {known}; if it is one of them, specify it with --format, otherwise see \
         docs/reference/histories.md for the history formats",
        known = crate::codec::Format::names()
    )]
    UnknownFormat,
    /// The file is CSV.
    #[error(
        "CSV is not a supported history format; write each event as a line of JSON instead, such as \
         {{\"process\": 0, \"type\": \"invoke\", \"f\": \"write\", \"value\": 1}}, and another with \
         \"type\": \"ok\" for the completion"
    )]
    Table,
    /// The file exceeds the size limit of other tools' formats.
    #[error("the file is larger than 2 GiB, which only the native format supports")]
    FileTooLong,
    /// An operation, or the text between two, exceeds the size limit.
    #[error("an op, or the text before it, is longer than 16 MiB")]
    OpTooLong,
    /// The file is not valid text.
    #[error("not valid UTF-8 text; convert it, for example with `iconv -f latin1 -t utf-8`")]
    NotText,
}

/// A problem in a file that can still be checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// The recording was truncated within its last line. All earlier events are used.
    CutOff {
        /// The line, counted from 1.
        line: u64,
        /// The length of the incomplete event in bytes, or 0 if only the end of the list is missing.
        bytes: usize,
    },
    /// Timestamps are out of order, as can happen with Jepsen's threads. The order of the file is used.
    Overtaken {
        /// The first line whose time is earlier than a previous one, counted from 1.
        line: u64,
    },
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::CutOff { line, bytes: 0 } => {
                write!(
                    f,
                    "the list of ops is not terminated on line {line}; everything before that is complete"
                )
            }
            Self::CutOff { line, bytes } => {
                write!(
                    f,
                    "line {line} is truncated after {bytes} bytes and was ignored; everything before it is \
                     complete"
                )
            }
            Self::Overtaken { line } => {
                write!(
                    f,
                    "the time on line {line} is earlier than a previous one; the timestamps do not follow the \
                     order of the file"
                )
            }
        }
    }
}
