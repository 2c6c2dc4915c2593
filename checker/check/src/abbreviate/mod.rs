//! Short descriptions of operations with long or nested values: reads of collections, log messages, watch events and
//! transactions.

mod transactions;

use splitbrain_checker::around_difference;
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::history::Outcome;

pub use transactions::describe_transaction;

/// The maximum number of elements that are shown in full.
const ELEMENTS_SHOWN: usize = 12;

/// A value of any kind. A long one is shortened around its difference from the `others`.
#[must_use]
pub fn value(value: &Datum, others: &[String]) -> String {
    let short = around_difference(&value.to_string(), others);
    if short == value.to_string() {
        return short;
    }
    let count = match value {
        Datum::Map(entries) => Some(entries.len()),
        _ => value.elements().map(|elements| elements.len()),
    };
    let size = count.map_or_else(String::new, |count| {
        format!(" ({})", crate::plural(count as u64, "element"))
    });
    short + &size
}

/// A short description of an operation, which says whether it saw the effects of the `wanted` operations. Returns
/// `None` if its values need no abbreviation.
pub fn shortened(call: &Call, wanted: &[&Call]) -> Option<String> {
    match &*call.f {
        "read" => read(call, wanted),
        "write" if call.argument == Datum::Nil => delete(call),
        "send" => send(call),
        "poll" => poll(call, wanted),
        "put" | "delete" => update(call),
        "watch" => watch(call),
        _ => None,
    }
}

/// Whether the value of an operation without a key contains keys. Otherwise a named object is one element of a set or a
/// queue.
#[must_use]
pub fn names_keys(call: &Call) -> bool {
    let is_pair = || matches!(&call.argument, Datum::Vector(pair) if pair.len() == 2);
    &*call.f == "txn" || (&*call.f == "add" && is_pair())
}

/// The result of a successful operation.
fn answer(call: &Call) -> Option<&Datum> {
    call.answer.as_ref().filter(|_| call.outcome == Outcome::Ok)
}

/// A write of nil to a keyed register.
fn delete(call: &Call) -> Option<String> {
    let end = if call.outcome == Outcome::Fail {
        " failed"
    } else {
        ""
    };
    Some(format!("delete {}{end}", call.key.as_ref()?))
}

/// A read of a long collection.
fn read(call: &Call, wanted: &[&Call]) -> Option<String> {
    let elements = answer(call)?.elements()?;
    if elements.len() <= ELEMENTS_SHOWN {
        return None;
    }
    let mut text = format!("read -> {} elements", elements.len());
    for wanted in wanted {
        let wanted = &wanted.argument;
        text += &format!(", {} {wanted}", with(elements.contains(&wanted)));
    }
    Some(text)
}

fn with(is_there: bool) -> &'static str {
    if is_there { "with" } else { "without" }
}

/// The log, the message and, if reported, the offset of a step `[f log message]`.
fn sent(value: &Datum) -> Option<(&Datum, &Datum, Option<&Datum>)> {
    let [step] = value.elements()?[..] else {
        return None;
    };
    let [f, log, message] = step.elements()?[..] else {
        return None;
    };
    let placed = message.elements();
    match (f.as_name()?, placed.as_deref()) {
        ("send", Some([offset, message])) => Some((log, message, Some(offset))),
        ("send", _) => Some((log, message, None)),
        _ => None,
    }
}

/// A message that was sent to a log.
fn send(call: &Call) -> Option<String> {
    let (log, message, _) = sent(&call.argument)?;
    let offset = answer(call).and_then(|answer| sent(answer)?.2);
    let end = match (offset, call.outcome) {
        (Some(offset), _) => format!(" -> offset {offset}"),
        (None, Outcome::Fail) => " failed".to_owned(),
        (None, _) => String::new(),
    };
    Some(format!("send {message} to log {}{end}", name(log)))
}

/// The offsets that a poll returned for each log. If it includes the logs of the `wanted` messages, only those are
/// shown.
fn poll(call: &Call, wanted: &[&Call]) -> Option<String> {
    let [step] = answer(call)?.elements()?[..] else {
        return None;
    };
    let [_, Datum::Map(logs)] = step.elements()?[..] else {
        return None;
    };
    let sent: Vec<_> = wanted.iter().filter_map(|call| sent(&call.argument)).collect();
    let is_wanted = |log: &Datum| sent.iter().any(|(of, ..)| name(of) == name(log));
    let has_wanted = logs.iter().any(|(log, _)| is_wanted(log));
    let mut parts = Vec::new();
    for (log, messages) in logs.iter().filter(|(log, _)| is_wanted(log) || !has_wanted) {
        let messages = messages.elements()?;
        let pairs: Vec<Vec<&Datum>> = messages.iter().filter_map(|pair| pair.elements()).collect();
        let (Some([first, _]), Some([last, _])) =
            (pairs.first().map(Vec::as_slice), pairs.last().map(Vec::as_slice))
        else {
            continue;
        };
        let mut part = match pairs.len() {
            1 => format!("1 message of log {}, at offset {first}", name(log)),
            count => format!(
                "{count} messages of log {}, at offsets {first} to {last}",
                name(log)
            ),
        };
        for (of, message, _) in &sent {
            let is_there = pairs.iter().any(|pair| pair.get(1) == Some(message));
            if name(of) == name(log) {
                part += &format!(", {} {message}", with(is_there));
            }
        }
        parts.push(part);
    }
    Some(match parts.is_empty() {
        true => "poll -> no message".to_owned(),
        false => format!("poll -> {}", parts.join("; ")),
    })
}

/// The name of a log, which is a string when it is a map key.
fn name(log: &Datum) -> String {
    log.as_name().map_or_else(|| log.to_string(), str::to_owned)
}

/// A put or a delete of a watched key: `[revision key value]`. The revision is known only from the response.
fn update(call: &Call) -> Option<String> {
    let [_, key, value] = call.argument.elements()?[..] else {
        return None;
    };
    let answer = answer(call).and_then(Datum::elements);
    let end = match (answer.as_deref(), call.outcome) {
        (Some([Datum::Nil, ..]), _) => " -> no such key".to_owned(),
        (Some([revision, ..]), _) => format!(" -> revision {revision}"),
        (_, Outcome::Fail) => " failed".to_owned(),
        _ => String::new(),
    };
    Some(match &*call.f {
        "delete" => format!("delete {key}{end}"),
        _ => format!("put {value} under {key}{end}"),
    })
}

/// The events that a watcher received. Consecutive changes are summarized.
fn watch(call: &Call) -> Option<String> {
    let events = answer(call)?.elements()?;
    let revision = |event: &Datum| event.elements()?.first()?.as_int();
    let describe = |run: &[&Datum]| {
        Some(match (revision(run[0]), revision(run[run.len() - 1])) {
            (Some(first), Some(last)) if run.len() > 1 => {
                format!("{} changes, at revisions {first} to {last}", run.len())
            }
            (Some(only), _) => format!("a change at revision {only}"),
            (None, _) => match run[0].elements()?[..] {
                [kind, revision] => format!("{} at revision {revision}", kind.as_name()?),
                _ => return None,
            },
        })
    };
    let runs = events.chunk_by(|one, next| revision(one).is_some() && revision(next).is_some());
    let runs: Vec<String> = runs.map(describe).collect::<Option<_>>()?;
    let received = match runs.is_empty() {
        true => "no change".to_owned(),
        false => runs.join("; "),
    };
    Some(format!("watch from revision {} -> {received}", call.argument))
}

#[cfg(test)]
mod tests {
    use splitbrain_checker::codec::{self, Content, Format};

    use super::*;

    /// Parses a history with one EDN event per line.
    fn calls(history: &str) -> Vec<Call> {
        let read = codec::read_from(history.as_bytes(), Some(Format::JepsenEdn), "history.edn").unwrap();
        match read.content {
            Content::Calls(calls) => calls.calls,
            Content::Native(_) => panic!("it has no registers"),
        }
    }

    #[test]
    fn messages_are_told_by_log_and_offset() {
        let calls = calls(
            r#"{:process 0, :type :invoke, :f :send, :value [[:send "3" 17]], :time 1, :index 0}
            {:process 0, :type :ok, :f :send, :value [[:send "3" [42 17]]], :time 2, :index 1}
            {:process 1, :type :invoke, :f :poll, :value [[:poll]], :time 3, :index 2}
            {:process 1, :type :ok, :f :poll, :value [[:poll {"3" [[41 16] [43 18]], "4" [[7 5]]}]], :time 4, :index 3}
            {:process 1, :type :invoke, :f :poll, :value [[:poll]], :time 5, :index 4}
            {:process 1, :type :ok, :f :poll, :value [[:poll {}]], :time 6, :index 5}"#,
        );
        let abbreviated = |at: usize| shortened(&calls[at], &[&calls[0]]).unwrap();
        assert_eq!(abbreviated(0), "send 17 to log 3 -> offset 42");
        assert_eq!(
            abbreviated(1),
            "poll -> 2 messages of log 3, at offsets 41 to 43, without 17"
        );
        assert_eq!(abbreviated(2), "poll -> no message");
    }

    #[test]
    fn changes_are_told_by_their_revisions() {
        let calls = calls(
            r"{:process 0, :type :invoke, :f :put, :value [nil 3 17], :time 1, :index 0}
            {:process 0, :type :ok, :f :put, :value [9 3 17], :time 2, :index 1}
            {:process 1, :type :invoke, :f :watch, :value 4, :time 3, :index 2}
            {:process 1, :type :ok, :f :watch, :value [[4 1 1] [9 3 17]], :time 4, :index 3}
            {:process 1, :type :invoke, :f :watch, :value 10, :time 5, :index 4}
            {:process 1, :type :ok, :f :watch, :value [], :time 6, :index 5}",
        );
        let abbreviated = |at: usize| shortened(&calls[at], &[]).unwrap();
        assert_eq!(abbreviated(0), "put 17 under 3 -> revision 9");
        assert_eq!(
            abbreviated(1),
            "watch from revision 4 -> 2 changes, at revisions 4 to 9"
        );
        assert_eq!(abbreviated(2), "watch from revision 10 -> no change");
    }
}
