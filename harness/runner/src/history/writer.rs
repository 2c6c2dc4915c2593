//! Encodes events: register operations in the native format, all others as the JSON lines that `check` and elle-cli read.

use std::io::{self, BufWriter, Write};

use serde::Serialize;
use serde_json::Value;
use splitbrain_checker::history::{self, Header, NativeWriter, Outcome, VersionScope};
use splitbrain_service::wire::big_integers;

use super::event::Event;
use crate::workload::ops::Mark;

/// How much is collected before it goes to the sink.
const BUFFER_BYTES: usize = 64 * 1024;

/// The format of a history file.
#[derive(Clone, Copy, Debug)]
pub enum Encoding {
    /// The native format, for registers whose versions have this scope.
    Native(Option<VersionScope>),
    /// JSON lines.
    Json,
}

/// Writes a history file.
#[derive(Debug)]
pub(super) enum Writer<W: Write> {
    Native(NativeWriter<W>),
    Json(JsonLines<BufWriter<W>>),
}

impl<W: Write> Writer<W> {
    pub(super) fn new(sink: W, header: &Header, encoding: Encoding) -> io::Result<Self> {
        Ok(match encoding {
            Encoding::Native(versions) => Self::Native(NativeWriter::in_scope(sink, header, versions)?),
            Encoding::Json => Self::Json(JsonLines::new(
                BufWriter::with_capacity(BUFFER_BYTES, sink),
                header,
            )),
        })
    }

    pub(super) fn write(&mut self, time_ns: u64, event: &Event<'_>) -> io::Result<()> {
        match (self, event.compact(time_ns)) {
            (Self::Native(writer), Some(event)) => writer.write(&event),
            (Self::Json(writer), None) => writer.write(time_ns, event),
            _ => Err(io::Error::other(
                "only the built-in register workload can use `Op::register`; give the operation a JSON request",
            )),
        }
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Native(writer) => writer.flush(),
            Self::Json(writer) => writer.sink.flush(),
        }
    }
}

/// Events in memory, for a check before the end of a run and for the simulator.
#[derive(Debug)]
pub struct Buffer {
    compact: Vec<history::Event>,
    json: JsonLines<Vec<u8>>,
}

impl Buffer {
    /// An empty buffer.
    #[must_use]
    pub fn new(header: &Header) -> Self {
        Self {
            compact: Vec::new(),
            json: JsonLines::new(Vec::new(), header),
        }
    }

    /// Appends an event.
    pub fn push(&mut self, time_ns: u64, event: &Event<'_>) {
        match event.compact(time_ns) {
            Some(event) => self.compact.push(event),
            None => self
                .json
                .write(time_ns, event)
                .expect("writing to memory succeeds"),
        }
    }

    /// Removes and returns the events so far: those of registers, and the JSON lines of all others.
    pub fn take(&mut self) -> (Vec<history::Event>, Vec<u8>) {
        (
            std::mem::take(&mut self.compact),
            std::mem::take(&mut self.json.sink),
        )
    }
}

#[derive(Serialize)]
struct Line<'a> {
    index: u64,
    time: u64,
    r#type: &'static str,
    process: u64,
    f: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<u64>,
    value: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<&'a str>,
    #[serde(rename = "final?", skip_serializing_if = "std::ops::Not::not")]
    is_final: bool,
    #[serde(rename = "seek-to-beginning?", skip_serializing_if = "std::ops::Not::not")]
    from_beginning: bool,
    node: &'a str,
    read_mode: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    served_by: Option<&'a String>,
}

#[derive(Debug)]
pub(super) struct JsonLines<W> {
    sink: W,
    header: Header,
    next_index: u64,
    /// One line, so that the sink receives only whole lines.
    line: Vec<u8>,
}

impl<W: Write> JsonLines<W> {
    fn new(sink: W, header: &Header) -> Self {
        Self {
            sink,
            header: header.clone(),
            next_index: 0,
            line: Vec::new(),
        }
    }

    fn write(&mut self, time_ns: u64, event: &Event<'_>) -> io::Result<()> {
        let (op, value) = (event.op, event.response.map(|response| response.value.as_ref()));
        let line = Line {
            index: self.next_index,
            time: time_ns,
            r#type: match event.response.map(|response| response.outcome) {
                None => "invoke",
                Some(Outcome::Ok) => "ok",
                Some(Outcome::Fail) => "fail",
                Some(Outcome::Info) => "info",
            },
            process: event.process.0,
            f: op.f,
            key: match op.mark {
                Some(Mark::Of(key)) => Some(key),
                _ => None,
            },
            value: value.and_then(Result::ok).unwrap_or(&op.value),
            error: value.and_then(Result::err).map(String::as_str),
            is_final: op.mark == Some(Mark::Final),
            from_beginning: op.mark == Some(Mark::FromBeginning),
            node: &self.header.nodes[event.node],
            read_mode: &self.header.read_modes[event.read_mode],
            served_by: event
                .response
                .and_then(|response| self.header.nodes.get(usize::from(response.answer.served_by?.0))),
        };
        self.line.clear();
        serde_json::to_writer(&mut self.line, &line)?;
        self.line.push(b'\n');
        self.next_index += 1;
        self.sink.write_all(&big_integers::unwrap(&self.line))
    }
}
