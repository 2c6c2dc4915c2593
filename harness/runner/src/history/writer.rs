//! Writes ops that are no registers: a line of JSON for each event, as `check` reads them, and elle-cli too.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::Value;

use crate::workload::ops::{Mark, Op};

/// How much is collected before it goes to the sink.
const BUFFER_BYTES: usize = 64 * 1024;

/// What an event says of its op.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Moment {
    /// It begins.
    Invoke,
    /// It happened.
    Ok,
    /// It definitely did not happen.
    Fail,
    /// Nobody knows whether it happened.
    Info,
}

/// An event of an op.
#[derive(Clone, Copy, Debug)]
pub struct OpEvent<'a> {
    /// Who asks.
    pub process: u64,
    /// What happens to the op.
    pub moment: Moment,
    /// The op.
    pub op: &'a Op,
    /// What it is invoked or completes with.
    pub value: &'a Value,
    /// Why it did not happen, or may not have.
    pub error: Option<&'a str>,
    /// The node that the client talks to.
    pub node: &'a str,
    /// The read mode of the client.
    pub read_mode: &'a str,
}

#[derive(Serialize)]
struct Line<'a> {
    index: u64,
    time: u64,
    r#type: Moment,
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
}

/// A streaming writer, as [`NativeWriter`](splitbrain_checker::history::NativeWriter) is one for registers.
#[derive(Debug)]
pub struct OpWriter<W: Write> {
    sink: W,
    buffer: Vec<u8>,
    next_index: u64,
    /// The lines since somebody last asked for them; none if nobody listens.
    heard: Option<Vec<u8>>,
}

impl<W: Write> OpWriter<W> {
    /// A writer that has written nothing yet.
    pub fn new(sink: W) -> Self {
        Self {
            sink,
            buffer: Vec::new(),
            next_index: 0,
            heard: None,
        }
    }

    /// Keeps a copy of what is written from now on, for [`OpWriter::hear`]; or, where nobody `listens` any more, keeps none.
    pub(super) fn listen(&mut self, listens: bool) {
        self.heard = listens.then(Vec::new);
    }

    /// Adds the lines since the last time to `lines`.
    pub(super) fn hear(&mut self, lines: &mut Vec<u8>) {
        if let Some(heard) = &mut self.heard {
            lines.append(heard);
        }
    }

    /// Appends one event.
    ///
    /// # Errors
    /// When the sink fails.
    pub fn write(&mut self, time_ns: u64, event: &OpEvent<'_>) -> io::Result<()> {
        let line = Line {
            index: self.next_index,
            time: time_ns,
            r#type: event.moment,
            process: event.process,
            f: event.op.f,
            key: match event.op.mark {
                Some(Mark::Of(key)) => Some(key),
                _ => None,
            },
            value: event.value,
            error: event.error,
            is_final: event.op.mark == Some(Mark::Final),
            from_beginning: event.op.mark == Some(Mark::FromBeginning),
            node: event.node,
            read_mode: event.read_mode,
        };
        let before = self.buffer.len();
        serde_json::to_writer(&mut self.buffer, &line)?;
        self.buffer.push(b'\n');
        if let Some(heard) = &mut self.heard {
            heard.extend_from_slice(&self.buffer[before..]);
        }
        self.next_index += 1;
        match self.buffer.len() >= BUFFER_BYTES {
            true => self.flush(),
            false => Ok(()),
        }
    }

    /// Hands everything to the sink, and flushes that.
    ///
    /// # Errors
    /// When the sink fails.
    pub fn flush(&mut self) -> io::Result<()> {
        self.sink.write_all(&self.buffer)?;
        self.buffer.clear();
        self.sink.flush()
    }

    /// Flushes, and gives the sink back.
    ///
    /// # Errors
    /// When the sink fails.
    pub fn finish(mut self) -> io::Result<W> {
        self.flush()?;
        Ok(self.sink)
    }
}
