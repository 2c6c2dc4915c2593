//! Formats messages for traces. An entry appears with its index and, where it matters, its term: `3 x=1 (t2)`.

use splitbrain_parallel_raft::message::{Committed, Entry, Index, Message, Needed, Payload};
use splitbrain_stage::text;

/// The name of a message.
fn kind(message: &Message) -> String {
    let formatted = format!("{message:?}");
    formatted.split(' ').next().unwrap_or_default().to_owned()
}

/// Formats a message. Returns `None` for heartbeats and their responses.
pub(crate) fn message(message: &Message) -> Option<String> {
    let details = match message {
        Message::Heartbeat { .. } | Message::Alive { .. } => return None,
        Message::PreVote { term, whole } | Message::RequestVote { term, whole } => {
            format!("t{}, has all up to {}", term.0, whole.0)
        }
        Message::PreVoteGranted { term } | Message::Merged { term } | Message::Deposed { term } => {
            format!("t{}", term.0)
        }
        Message::Vote { term, report } => {
            let entries = report.entries.iter().map(|(index, entry)| (*index, entry));
            format!("t{} [{}]", term.0, list(entries))
        }
        Message::Merge { term, first, entries } => format!("t{} [{}]", term.0, row(*first, entries)),
        Message::Append {
            term,
            first,
            entries,
            behind,
            committed,
        } => {
            let behind = match behind.len() {
                0 => String::new(),
                count => format!(", knows {count} before"),
            };
            let entries = row(*first, entries);
            format!(
                "t{} [{entries}]{behind}, committed {}",
                term.0,
                self::committed(committed)
            )
        }
        Message::Appended { term, first, count } => {
            let last = first.0 + *count as u64 - 1;
            format!("t{} {}-{last}", term.0, first.0)
        }
        Message::Commit { term, committed } => format!("t{} {}", term.0, self::committed(committed)),
        Message::Learn { first, .. } => format!("from {}", first.0),
        Message::Learned { first, entries } => {
            let entries = (first.0..).map(Index).zip(entries);
            format!("[{}]", list(entries))
        }
        Message::SnapshotPiece {
            index,
            offset,
            bytes,
            done,
        } => {
            let end = if *done { ", the last piece" } else { "" };
            format!("of {} at {offset} \"{}\"{end}", index.0, text(bytes))
        }
        Message::Forward { term, payload } => format!("t{} {}", term.0, self::payload(payload)),
        Message::ReadIndex { term, .. } => format!("t{}", term.0),
        Message::ReadIndexReply { needed, .. } => match needed {
            Needed::Entry(index) => format!("after {}", index.0),
            Needed::All(index) => format!("after all up to {}", index.0),
        },
    };
    Some(format!("{} {details}", kind(message)))
}

fn committed(committed: &Committed) -> String {
    let beyond = committed.beyond.iter().map(|index| format!(" and {}", index.0));
    format!("up to {}{}", committed.whole.0, beyond.collect::<String>())
}

fn payload(payload: &Payload) -> String {
    match payload {
        Payload::Noop => "noop".into(),
        Payload::Command { command, .. } => text(command),
        Payload::Read { query, .. } => format!("read {}", text(query)),
    }
}

fn row(first: Index, entries: &[Payload]) -> String {
    let formatted = (first.0..).zip(entries);
    let formatted = formatted.map(|(index, entry)| format!("{index} {}", payload(entry)));
    formatted.collect::<Vec<_>>().join(", ")
}

/// Formats entries with their indexes and terms.
pub(crate) fn list<'a>(entries: impl Iterator<Item = (Index, &'a Entry)>) -> String {
    let formatted =
        entries.map(|(index, entry)| format!("{} {} (t{})", index.0, payload(&entry.payload), entry.term.0));
    formatted.collect::<Vec<_>>().join(", ")
}
