//! Writes the native format: JSON Lines with a header and one event per line.
//!
//! Recording is on a run's hot path, so lines are formatted directly into one buffer, without allocation or a
//! serializer.

use std::io::{self, Write};

use serde::Serialize;

use super::native::{MAGIC, VERSION};
use super::{Action, CompletionDetails, Event, EventKind, Header, Value, VersionScope};

/// The number of bytes that are buffered before a write to the sink.
const BUFFER_BYTES: usize = 64 * 1024;

#[derive(Serialize)]
struct HeaderLine<'a> {
    splitbrain: &'static str,
    version: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    versions: Option<VersionScope>,
    #[serde(flatten)]
    header: &'a Header,
}

/// A buffered writer of native histories, which writes only whole lines. Call [`NativeWriter::flush`] to bound
/// what a crash can lose, and [`NativeWriter::finish`] at the end. Dropping it discards unflushed events.
#[derive(Debug)]
pub struct NativeWriter<W: Write> {
    sink: W,
    buffer: Vec<u8>,
    next_index: u64,
    /// Names as JSON strings, quotes included.
    nodes: Vec<Vec<u8>>,
    read_modes: Vec<Vec<u8>>,
}

impl<W: Write> NativeWriter<W> {
    /// Writes the header.
    ///
    /// # Errors
    /// If the sink fails.
    pub fn new(sink: W, header: &Header) -> io::Result<Self> {
        Self::in_scope(sink, header, None)
    }

    /// Like [`new`](Self::new), and records the version scope in the header.
    ///
    /// # Errors
    /// If the sink fails.
    pub fn in_scope(sink: W, header: &Header, versions: Option<VersionScope>) -> io::Result<Self> {
        let quoted = |names: &[String]| {
            names
                .iter()
                .map(serde_json::to_vec)
                .collect::<Result<Vec<_>, _>>()
        };
        let mut writer = Self {
            sink,
            buffer: Vec::with_capacity(BUFFER_BYTES + 1024),
            next_index: 0,
            nodes: quoted(&header.nodes)?,
            read_modes: quoted(&header.read_modes)?,
        };
        serde_json::to_writer(
            &mut writer.buffer,
            &HeaderLine {
                splitbrain: MAGIC,
                version: VERSION,
                versions,
                header,
            },
        )?;
        writer.buffer.push(b'\n');
        writer.flush()?;
        Ok(writer)
    }

    /// Appends one event. Its index in the file is the number of events before it.
    ///
    /// # Errors
    /// If the sink fails, or the event has a node or read mode that is not in the header.
    pub fn write(&mut self, event: &Event) -> io::Result<()> {
        let start = self.buffer.len();
        if let Err(error) = format(
            &mut self.buffer,
            self.next_index,
            event,
            &self.nodes,
            &self.read_modes,
        ) {
            self.buffer.truncate(start);
            return Err(error);
        }
        self.next_index += 1;
        if self.buffer.len() >= BUFFER_BYTES {
            self.drain()
        } else {
            Ok(())
        }
    }

    /// Writes the buffer to the sink, and flushes that.
    ///
    /// # Errors
    /// If the sink fails.
    pub fn flush(&mut self) -> io::Result<()> {
        self.drain()?;
        self.sink.flush()
    }

    /// Flushes, and returns the sink.
    ///
    /// # Errors
    /// If the sink fails.
    pub fn finish(mut self) -> io::Result<W> {
        self.flush()?;
        Ok(self.sink)
    }

    fn drain(&mut self) -> io::Result<()> {
        self.sink.write_all(&self.buffer)?;
        self.buffer.clear();
        Ok(())
    }
}

/// Appends the line of an event. It is not generic, so it is optimized with this crate instead of the caller's.
fn format(
    out: &mut Vec<u8>,
    index: u64,
    event: &Event,
    nodes: &[Vec<u8>],
    read_modes: &[Vec<u8>],
) -> io::Result<()> {
    let (kind, f) = (kind_name(&event.kind), f_name(event.action));
    number(out, b"{\"index\":", index);
    number(out, b",\"time\":", event.time_ns);
    out.extend_from_slice(b",\"type\":\"");
    out.extend_from_slice(kind);
    number(out, b"\",\"process\":", event.process.0);
    out.extend_from_slice(b",\"f\":\"");
    out.extend_from_slice(f);
    number(out, b"\",\"key\":", event.key.0);
    match event.action {
        Action::Read => {}
        Action::Write { value } => signed(out, b",\"value\":", value.0),
        Action::Cas { from, to } => {
            signed(out, b",\"value\":[", from.0);
            signed(out, b",", to.0);
            out.push(b']');
        }
    }
    match event.kind {
        EventKind::Invoke { read_mode, node } => {
            name(
                out,
                b",\"read_mode\":",
                read_modes,
                read_mode.map(|m| usize::from(m.0)),
            )?;
            name(out, b",\"node\":", nodes, node.map(|n| usize::from(n.0)))?;
        }
        EventKind::Ok(response) | EventKind::Fail(response) | EventKind::Info(response) => {
            format_response(out, nodes, event.action, &response)?;
        }
    }
    out.extend_from_slice(b"}\n");
    Ok(())
}

fn format_response(
    out: &mut Vec<u8>,
    nodes: &[Vec<u8>],
    action: Action,
    response: &CompletionDetails,
) -> io::Result<()> {
    if let Some(observed) = response.observed {
        let field: &[u8] = if action == Action::Read {
            b",\"value\":"
        } else {
            b",\"found\":"
        };
        match observed {
            Some(Value(value)) => signed(out, field, value),
            None => {
                out.extend_from_slice(field);
                out.extend_from_slice(b"null");
            }
        }
    }
    if let Some(version) = response.version {
        number(out, b",\"version\":", version.0);
    }
    name(
        out,
        b",\"served_by\":",
        nodes,
        response.served_by.map(|n| usize::from(n.0)),
    )?;
    if let Some(term) = response.term {
        number(out, b",\"term\":", term);
    }
    if let Some(error) = response.error {
        number(out, b",\"error\":", u64::from(error));
    }
    Ok(())
}

fn kind_name(kind: &EventKind) -> &'static [u8] {
    match kind {
        EventKind::Invoke { .. } => b"invoke",
        EventKind::Ok(_) => b"ok",
        EventKind::Fail(_) => b"fail",
        EventKind::Info(_) => b"info",
    }
}

fn f_name(action: Action) -> &'static [u8] {
    match action {
        Action::Read => b"read",
        Action::Write { .. } => b"write",
        Action::Cas { .. } => b"cas",
    }
}

fn name(out: &mut Vec<u8>, field: &[u8], names: &[Vec<u8>], id: Option<usize>) -> io::Result<()> {
    let Some(id) = id else { return Ok(()) };
    let Some(name) = names.get(id) else {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("id {id} is not defined in the header"),
        ));
    };
    out.extend_from_slice(field);
    out.extend_from_slice(name);
    Ok(())
}

fn signed(out: &mut Vec<u8>, field: &[u8], value: i64) {
    out.extend_from_slice(field);
    if value < 0 {
        out.push(b'-');
    }
    digits(out, value.unsigned_abs());
}

fn number(out: &mut Vec<u8>, field: &[u8], value: u64) {
    out.extend_from_slice(field);
    digits(out, value);
}

fn digits(out: &mut Vec<u8>, value: u64) {
    out.extend_from_slice(itoa::Buffer::new().format(value).as_bytes());
}
