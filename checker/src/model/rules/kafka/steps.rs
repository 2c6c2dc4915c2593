//! The steps of an op on logs, as Jepsen's Kafka workload writes them: `[:send key value]`, completed as
//! `[:send key [offset value]]`, and `[:poll]`, completed as `[:poll {key [[offset value] …]}]`.

use std::borrow::Cow;

use crate::call::{Call, Datum};
use crate::model::lower::{no_such, reject_false, wrong_value};
use crate::model::rules::numbered;

pub(super) enum Step<'a> {
    Send {
        log: Cow<'a, Datum>,
        message: &'a Datum,
        /// Its offset, if that was reported.
        offset: Option<i64>,
    },
    /// The offsets and messages of each log, in order. `None` if the result is unknown.
    Poll(Option<Vec<Polled<'a>>>),
}

impl Step<'_> {
    /// The number of messages that it sent or polled.
    pub(super) fn messages(&self) -> usize {
        match self {
            Self::Send { .. } => 1,
            Self::Poll(logs) => logs.iter().flatten().map(|log| log.messages.len()).sum(),
        }
    }
}

/// What a poll returned from one log.
pub(super) struct Polled<'a> {
    pub(super) log: Cow<'a, Datum>,
    pub(super) messages: Vec<(Option<i64>, &'a Datum)>,
}

const EXPECTED: &str = "a list of [:send key value] and [:poll {key [[offset value]]}]";

/// The steps of a call; none if it only concerns the consumer. A call that did not succeed may still report offsets
/// and messages.
pub(super) fn steps(call: &Call) -> Result<Vec<Step<'_>>, String> {
    match &*call.f {
        "poll" => {}
        "send" | "txn" => reject_false(call)?,
        "assign" | "commit" | "subscribe" | "crash" | "debug-topic-partitions" => return Ok(Vec::new()),
        _ => {
            return Err(no_such(
                "kafka",
                call,
                "send, poll, txn, assign, commit, subscribe and crash",
            ));
        }
    }
    let result = call
        .answer
        .as_ref()
        .filter(|response| response.as_sequence().is_some());
    let recorded = result.unwrap_or(&call.argument);
    let bad = || wrong_value(call, EXPECTED, recorded);
    let requested = call.argument.as_sequence().unwrap_or_default();
    let mut steps = Vec::new();
    for (at, step) in recorded.as_sequence().ok_or_else(bad)?.iter().enumerate() {
        let step = step.as_sequence().ok_or_else(bad)?;
        let (f, rest) = step.split_first().ok_or_else(bad)?;
        steps.push(match (f.as_name(), rest) {
            (Some("send"), [log, sent]) => {
                let requested = requested
                    .get(at)
                    .and_then(|requested| requested.as_sequence()?.get(2));
                let (offset, message) = match (sent.as_sequence(), requested) {
                    (Some([offset, message]), Some(requested)) if message == requested => {
                        (place(offset), message)
                    }
                    (_, Some(requested)) if sent == requested => (None, sent),
                    (Some([offset, message]), None) => (place(offset), message),
                    (_, None) => (None, sent),
                    (_, Some(requested)) => {
                        return Err(format!("a send of {requested} was completed by one of {sent}"));
                    }
                };
                let log = name(log);
                Step::Send { log, message, offset }
            }
            (Some("poll"), [] | [Datum::Nil]) => Step::Poll(None),
            (Some("poll"), [Datum::Map(logs)]) => {
                let logs = logs
                    .iter()
                    .map(|(log, messages)| polled(log, messages).ok_or_else(bad));
                Step::Poll(Some(logs.collect::<Result<_, _>>()?))
            }
            _ => return Err(bad()),
        });
    }
    Ok(steps)
}

/// Kafka reports -1 if the client did not wait for the offset.
fn place(offset: &Datum) -> Option<i64> {
    offset.as_int().filter(|offset| *offset >= 0)
}

fn polled<'a>(log: &'a Datum, messages: &'a Datum) -> Option<Polled<'a>> {
    let pair = |pair: &'a Datum| match pair.as_sequence()? {
        [offset, message] => Some((place(offset), message)),
        _ => None,
    };
    Some(Polled {
        log: name(log),
        messages: messages
            .elements()?
            .into_iter()
            .map(pair)
            .collect::<Option<_>>()?,
    })
}

/// The name of a log. A numeric string stands for its number, because JSON has only strings as map keys.
pub(super) fn name(log: &Datum) -> Cow<'_, Datum> {
    numbered(log).map_or(Cow::Borrowed(log), Cow::Owned)
}
