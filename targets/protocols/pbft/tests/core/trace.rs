//! Formats messages and statuses for traces.

use splitbrain_consensus::{Role, Status};
use splitbrain_pbft::message::{Message, Op, Seq, Value, View, ViewChange, Vote};
use splitbrain_stage::text;

/// Formats a message. Returns `None` for status messages.
pub(crate) fn message(message: &Message) -> Option<String> {
    Some(match message {
        Message::Status(_) => return None,
        Message::Request(request) => format!("Request {}", op(&request.op)),
        Message::PrePrepare { view, first, values } => {
            format!("PrePrepare {} [{}]", self::view(*view), row(*first, values))
        }
        Message::Prepare { view, votes } => format!("Prepare {} {}", self::view(*view), numbers(votes)),
        Message::Commit { view, votes } => format!("Commit {} {}", self::view(*view), numbers(votes)),
        Message::Checkpoint { seq, .. } => format!("Checkpoint of {}", seq.0),
        Message::ViewChange(change) => format!("ViewChange {}", report(change)),
        Message::Vouch { view, seen } => {
            let senders: Vec<_> = seen.iter().map(|(sender, _)| sender.to_string()).collect();
            format!("Vouch {} for {}", self::view(*view), senders.join(" "))
        }
        Message::NewView(new_view) => {
            let senders = new_view.changes.iter().map(|(sender, _)| sender.to_string());
            let senders: Vec<_> = senders.collect();
            format!("NewView {} by {}", view(new_view.view), senders.join(" "))
        }
        Message::Learned { first, values } => format!("Learned [{}]", row(*first, values)),
        Message::Fetch { seq, offset } => format!("Fetch state of {} from {offset}", seq.0),
        Message::Piece {
            seq, offset, done, ..
        } => {
            let end = if *done { ", the last piece" } else { "" };
            format!("Piece of state {} at {offset}{end}", seq.0)
        }
        Message::Ask { query, .. } => format!("Ask {}", text(query)),
        Message::Reply { id, result, .. } => format!("Reply #{} {}", id.seq, text(result)),
    })
}

fn view(view: View) -> String {
    format!("v{}", view.0)
}

fn op(op: &Op) -> String {
    match op {
        Op::Write(command) => text(command),
        Op::Read(query) => format!("read {}", text(query)),
    }
}

fn value(value: &Value) -> String {
    match value {
        Value::Null => "null".into(),
        Value::Request(request) => op(&request.op),
    }
}

fn row(first: Seq, values: &[Value]) -> String {
    let parts = (first.0..).zip(values);
    let parts: Vec<_> = parts
        .map(|(seq, value)| format!("{seq} {}", self::value(value)))
        .collect();
    parts.join(", ")
}

/// Formats votes as sequence numbers with digest prefixes.
fn numbers(votes: &[Vote]) -> String {
    let parts: Vec<_> = votes
        .iter()
        .map(|(seq, digest)| format!("{}={digest:?}", seq.0))
        .collect();
    parts.join(", ")
}

fn report(change: &ViewChange) -> String {
    let prepared = change.prepared.iter();
    let prepared: Vec<_> = prepared
        .map(|(seq, view, value)| format!("{} {} ({})", seq.0, self::value(value), self::view(*view)))
        .collect();
    format!(
        "{} after {} prepared [{}]",
        view(change.view),
        change.stable.0,
        prepared.join(", ")
    )
}

/// Formats a node's role: `primary of v1`.
pub(crate) fn format_role(status: &Status) -> String {
    let view = view(View(status.term));
    match (status.role, status.leader) {
        (Role::Leader, _) => format!("primary of {view}"),
        (_, Some(primary)) => format!("backup of {primary} in {view}"),
        (_, None) => format!("waiting for {view}"),
    }
}
