//! The journal of a node: one line for each message that was sent, received or dropped there, with fields separated by tabs.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;

use super::packet::Packet;

/// The longest body that is recorded in full, in bytes.
const BODY_BYTES_MAX: usize = 1024;
/// Bodies are truncated once the journals of a run reach about this size.
const RUN_BYTES: u64 = 256 << 20;
const SHORT_BODY_BYTES: usize = 40;
const NAME_BYTES_MAX: usize = 64;

/// What happened to a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Step {
    /// It was sent.
    Send,
    /// It was delivered.
    Receive,
    /// It was dropped.
    Drop,
}

impl Step {
    const ALL: [Self; 3] = [Self::Send, Self::Receive, Self::Drop];

    fn name(self) -> &'static str {
        self.into()
    }
}

/// The reason for dropping a message to an unknown destination.
pub const NO_SUCH_NODE: &str = "no such node";
/// The reason for dropping a message to a client that does not belong to any of its requests.
pub const NOT_A_RESPONSE: &str = "`in_reply_to` names no request";

/// A line of a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record<'a> {
    /// When it happened, on the history's clock.
    pub time_ns: u64,
    /// What happened.
    pub step: Step,
    /// The sender.
    pub from: &'a str,
    /// The receiver.
    pub to: &'a str,
    /// When the message was sent. With the sender and the receiver, this identifies it.
    pub sent_ns: u64,
    /// Whether it is from or to a client.
    pub involves_client: bool,
    /// The `type` of its body.
    pub kind: &'a str,
    /// Its body, or why it was dropped.
    pub text: &'a str,
}

impl<'a> Record<'a> {
    /// Parses a line without its line feed.
    #[must_use]
    pub fn parse(line: &'a str) -> Option<Self> {
        let mut fields = line.splitn(8, '\t');
        Some(Self {
            time_ns: fields.next()?.parse().ok()?,
            step: fields
                .next()
                .and_then(|name| Step::ALL.into_iter().find(|step| step.name() == name))?,
            from: fields.next()?,
            to: fields.next()?,
            sent_ns: fields.next()?.parse().ok()?,
            involves_client: fields.next()? == "client",
            kind: fields.next()?,
            text: fields.next()?,
        })
    }
}

pub(super) struct Journal {
    file: File,
    pending: Vec<u8>,
    /// The number of bytes that may still be written before bodies are truncated.
    remaining_bytes: u64,
}

impl Journal {
    /// Opens the journal of one node in a cluster of `nodes`. A restarted node appends to it.
    pub(super) fn open(path: &Path, nodes: usize) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(path)?;
        let written = file.metadata()?.len();
        Ok(Self {
            file,
            // A kill may have cut the last line short.
            pending: if written > 0 { vec![b'\n'] } else { Vec::new() },
            remaining_bytes: (RUN_BYTES / nodes as u64).saturating_sub(written),
        })
    }

    pub(super) fn add(&mut self, time_ns: u64, step: Step, packet: &Packet, text: &str) {
        let class = if packet.involves_client {
            "client"
        } else {
            "server"
        };
        let [from, to, kind] = [&packet.from, &packet.dest, &packet.kind]
            .map(|name| prefix(name, NAME_BYTES_MAX).replace(char::is_control, " "));
        let shown = prefix(
            text,
            if self.remaining_bytes > 0 {
                BODY_BYTES_MAX
            } else {
                SHORT_BODY_BYTES
            },
        );
        let ellipsis = if shown.len() < text.len() { "…" } else { "" };
        let (step, sent_ns) = (step.name(), packet.sent_ns);
        writeln!(
            self.pending,
            "{time_ns}\t{step}\t{from}\t{to}\t{sent_ns}\t{class}\t{kind}\t{shown}{ellipsis}"
        )
        .expect("writing to memory succeeds");
    }

    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.remaining_bytes = self.remaining_bytes.saturating_sub(self.pending.len() as u64);
        let written = self.file.write_all(&self.pending);
        self.pending.clear();
        written
    }
}

fn prefix(text: &str, bytes: usize) -> &str {
    let end = (0..=bytes.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}
