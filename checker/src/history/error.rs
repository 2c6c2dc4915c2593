//! What can be wrong with a history file, and where.

use std::fmt;
use std::io;

use thiserror::Error;

use super::pair::EventError;
use crate::call::CallError;

/// A file that cannot be used: which line of it, and why.
#[derive(Debug, Error)]
#[error("{file}{}: {problem}", Line(*line))]
pub struct ReadError {
    /// The file, as it was named by the caller.
    pub file: String,
    /// The line, counted from 1; 0 where the file could not even be opened.
    pub line: u64,
    /// What is wrong with it.
    #[source]
    pub problem: Problem,
}

/// A place in a file, as it follows the file's name.
struct Line(u64);

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            line => write!(f, ":{line}"),
        }
    }
}

/// What is wrong with a line.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Problem {
    /// The file cannot be opened or read.
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    /// There is nothing in the file.
    #[error("the file is empty")]
    Empty,
    /// There are lines in the file, but none with an op.
    #[error("no line contains an op; if this is a Jepsen log, use the history.edn in the same directory")]
    NoOp,
    /// The file is compressed.
    #[error("compressed with {by}; decompress it first: {unpack} FILE | splitbrain check -")]
    Compressed {
        /// By which program.
        by: &'static str,
        /// The command that writes its text.
        unpack: &'static str,
    },
    /// The file is Jepsen's binary `test.jepsen`.
    #[error(
        "this is Jepsen's binary format, which only Jepsen can read; use the history.edn in the same \
         directory"
    )]
    JepsenBinary,
    /// The file has operations as Porcupine holds them in memory, written as JSON.
    #[error(
        "unsupported format: this is Porcupine's operations in JSON, as etcd's robustness tests write them \
         for each client; write the ops of all clients to one file in a format from \
         docs/reference/histories.md"
    )]
    PorcupineOperations,
    /// There is no memory for more of the file.
    #[error("out of memory: the history does not fit; provide more memory or use a shorter history")]
    OutOfMemory,
    /// The first line is not the header of a native history.
    #[error("not the header of a native history: {0}")]
    Header(String),
    /// The file is of a version that this program does not know.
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
        /// What the parser says.
        message: String,
    },
    /// An event whose index is not the number of events before it: some were left out, repeated or moved.
    #[error("the event has the index {index}, but {expected} events come before it")]
    Index {
        /// The index on the line.
        index: u64,
        /// The index that its place in the file gives it.
        expected: u64,
    },
    /// A value that does not go with its op.
    #[error("the value of a {f} must be {expected}")]
    WrongValue {
        /// The op: `read`, `write` or `cas`.
        f: &'static str,
        /// What it should have been.
        expected: &'static str,
    },
    /// An op that the data model of the header does not have.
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
    /// The same, of a history of another tool.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A value that is no event, or lacks what events have.
    #[error("not an event: {0}")]
    Shape(String),
    /// The file looks like none of the known formats.
    #[error(
        "unrecognized format; known: {known}; if it is one of them, specify it with --format, otherwise see \
         docs/reference/histories.md for the history formats",
        known = crate::codec::Format::names()
    )]
    UnknownFormat,
    /// The file is a table with commas between its columns.
    #[error(
        "CSV is not a supported history format; write each event as a line of JSON instead, such as \
         {{\"process\": 0, \"type\": \"invoke\", \"f\": \"write\", \"value\": 1}}, and another with \
         \"type\": \"ok\" for the completion"
    )]
    Table,
    /// The file is of another tool, and longer than any history of these.
    #[error("the file is larger than 2 GiB, which only the native format supports")]
    FileTooLong,
    /// An op, or what stands between two, is longer than any can be.
    #[error("an op, or the text before it, is longer than 16 MiB")]
    OpTooLong,
    /// The file is text in UTF-32.
    #[error("the text is UTF-32; convert it first: iconv -f utf-32 -t utf-8 FILE | splitbrain check -")]
    Utf32,
    /// The file is no text.
    #[error("not valid UTF-8 text; convert it, for example with `iconv -f latin1 -t utf-8`")]
    NotText,
}

/// Something that is wrong with a file, though what it holds can be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Warning {
    /// The last line has no end and is no whole event: the recording was cut off. All that comes before it counts.
    CutOff {
        /// The line, counted from 1.
        line: u64,
        /// The length of what was cut off, in bytes; 0 where only the end of a list of events is missing.
        bytes: usize,
    },
    /// Times do not ascend, as those of Jepsen's threads may not: events count in the order of the file.
    Overtaken {
        /// The first line whose time is earlier than one before it, counted from 1.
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
                    "the time on line {line} is earlier than a previous one; events are processed in file \
                     order"
                )
            }
        }
    }
}
