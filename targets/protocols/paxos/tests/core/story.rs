//! Formats events for golden scripts: one line for each message, role change, applied command and response. A
//! ballot is written `b2`, and a value with its slot `3 x=1`.

use splitbrain_consensus::{Role, Status};
use splitbrain_paxos::Ballot;
use splitbrain_paxos::message::{Message, Slot, Value, Vote};
use splitbrain_stage::text;

/// The name of a message.
fn kind(message: &Message) -> String {
    let told = format!("{message:?}");
    told.split(' ').next().unwrap_or_default().to_owned()
}

/// Formats a message, or returns `None` for a keepalive.
pub(crate) fn message(message: &Message) -> Option<String> {
    let details = match message {
        Message::Heartbeat { .. } | Message::Alive { .. } => return None,
        Message::Suspect { ballot } => self::ballot(*ballot),
        Message::Concur { ballot, promised } => {
            format!("{}, promised {}", self::ballot(*ballot), self::ballot(*promised))
        }
        Message::Prepare { ballot, first } => format!("{} from slot {}", self::ballot(*ballot), first.0),
        Message::Promise { ballot, base, votes } => {
            let base = if base.0 > 0 {
                format!(" after slot {}", base.0)
            } else {
                String::new()
            };
            format!("{}{base} [{}]", self::ballot(*ballot), list(votes))
        }
        Message::Accept {
            ballot,
            first,
            values,
            chosen,
        } => format!(
            "{} [{}] chosen {}",
            self::ballot(*ballot),
            row(*first, values),
            chosen.0
        ),
        Message::Accepted { ballot, first, count } => {
            let last = first.0 + *count as u64 - 1;
            format!("{} {}-{last}", self::ballot(*ballot), first.0)
        }
        Message::Refused { ballot, promised } => {
            format!("{}, promised {}", self::ballot(*ballot), self::ballot(*promised))
        }
        Message::Chosen { ballot, chosen } => format!("{} up to {}", self::ballot(*ballot), chosen.0),
        Message::Learn { first, .. } => format!("from slot {}", first.0),
        Message::Learned { first, values } => format!("[{}]", row(*first, values)),
        Message::SnapshotPiece {
            slot,
            offset,
            bytes,
            done,
        } => {
            let end = if *done { ", the last piece" } else { "" };
            format!("of slot {} at {offset} \"{}\"{end}", slot.0, text(bytes))
        }
        Message::Forward { ballot, value } => format!("{} {}", self::ballot(*ballot), self::value(value)),
    };
    Some(format!("{} {details}", kind(message)))
}

pub(crate) fn ballot(ballot: Ballot) -> String {
    match ballot {
        Ballot::CHOSEN => "chosen".into(),
        Ballot(number) => format!("b{number}"),
    }
}

fn value(value: &Value) -> String {
    match value {
        Value::Noop => "noop".into(),
        Value::Command { command, .. } => text(command),
        Value::Read { query, .. } => format!("read {}", text(query)),
    }
}

fn row(first: Slot, values: &[Value]) -> String {
    let told = (first.0..).zip(values);
    let told: Vec<_> = told
        .map(|(slot, value)| format!("{slot} {}", self::value(value)))
        .collect();
    told.join(", ")
}

/// Accepted values with their ballots, such as `3 x=1 (b2)`.
pub(crate) fn list(votes: &[(Slot, Vote)]) -> String {
    let told = votes.iter().map(|(slot, vote)| {
        let (value, ballot) = (value(&vote.value), ballot(vote.ballot));
        format!("{} {value} ({ballot})", slot.0)
    });
    told.collect::<Vec<_>>().join(", ")
}

/// A node's role, such as `leader of b1`.
pub(crate) fn format_role(status: &Status) -> String {
    let ballot = ballot(Ballot(status.term));
    match (status.role, status.leader) {
        (Role::Leader, _) => format!("leader of {ballot}"),
        (Role::Candidate, _) => format!("candidate, {ballot}"),
        (_, Some(leader)) => format!("follower of {leader} in {ballot}"),
        (_, None) => format!("without a leader, {ballot}"),
    }
}
