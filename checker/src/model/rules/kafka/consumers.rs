//! What each consumer polled, one after the other: it neither goes back nor passes over a message that stands there.

use rustc_hash::FxHashMap;

use super::log::Logs;
use super::steps::name;
use super::{Step, Whole, who};
use crate::call::Datum;
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Stop};

/// What a log takes for each consumer.
const BYTES_PER_LOG: usize = 64;

/// Where a consumer is in a log: the last offset, and the call that told it.
type At = (i64, u32);

pub(super) fn follow(
    whole: &Whole<'_>,
    all: &[Vec<Step<'_>>],
    logs: &mut Logs<'_>,
    findings: &mut Findings,
) -> Result<(), Stop> {
    let calls = &whole.calls.calls;
    // Then the system gives logs to consumers as it likes, and takes them away.
    if calls.iter().any(|call| &*call.f == "subscribe") {
        return Ok(());
    }
    // What was acknowledged, and never polled, per log in order.
    let unseen = |log: &Vec<(i64, u32)>| {
        let is_unseen = |(_, message): &&(i64, u32)| !logs.messages[*message as usize].is_seen;
        log.iter().filter(is_unseen).copied().collect()
    };
    let unseen: Vec<Vec<(i64, u32)>> = logs.standing.iter().map(unseen).collect();
    let mut places: FxHashMap<&Datum, FxHashMap<u32, At>> = FxHashMap::default();
    let mut passed: Vec<(u32, u32)> = Vec::new();
    for (at, (call, steps)) in (0..).zip(calls.iter().zip(all)) {
        let own = places.entry(&call.process).or_default();
        if &*call.f == "assign" {
            own.clear();
            if call.outcome == Outcome::Ok && whole.marks.seeks_to_beginning(call) {
                let assigned = call.argument.elements().unwrap_or_default();
                own.extend(
                    assigned
                        .into_iter()
                        .map(|log| (logs.number(&name(log)), (i64::MIN, at))),
                );
            }
            continue;
        }
        if &*call.f == "crash" {
            // Whatever became of that, another consumer comes after it.
            own.clear();
            continue;
        }
        if matches!(&*call.f, "send" | "commit") {
            continue;
        }
        if call.outcome != Outcome::Ok {
            // Whatever it polled may count as polled, or not.
            own.clear();
            continue;
        }
        for step in steps {
            let Step::Poll(polled) = step else { continue };
            let Some(polled) = polled else {
                own.clear();
                continue;
            };
            for polled in polled {
                let log = logs.number(&polled.log);
                for (offset, _) in &polled.messages {
                    whole.budget.spend(own.len() * BYTES_PER_LOG)?;
                    let Some(offset) = *offset else {
                        own.remove(&log);
                        continue;
                    };
                    let Some((last, by)) = own.insert(log, (offset, at)) else {
                        continue;
                    };
                    if offset <= last {
                        findings.found("reordered", || {
                            let reason = format!(
                                "log {} was read backwards: {} returned offset {offset} after offset {last}",
                                logs.name(log),
                                who(call)
                            );
                            Example::new([by, at], reason)
                        });
                        continue;
                    }
                    let passed_over = between(&logs.standing[log as usize], last, offset);
                    let lost = between(&unseen[log as usize], last, offset);
                    passed.extend(lost.iter().map(|(_, message)| (*message, at)));
                    if passed_over.len() > lost.len() {
                        findings.found("skipped", || {
                            let is_seen =
                                |(_, message): &&(i64, u32)| logs.messages[*message as usize].is_seen;
                            let (over, message) = passed_over
                                .iter()
                                .find(is_seen)
                                .expect("there are more than are unseen");
                            let message = &logs.messages[*message as usize];
                            let from = match last {
                                i64::MIN => "from the beginning".to_owned(),
                                last => format!("from offset {last}"),
                            };
                            let reason = format!(
                                "{} was skipped: {} went {from} to offset {offset}, but the message is \
                                 between them, at offset {over}",
                                logs.describe(message),
                                who(call)
                            );
                            let other = message.polled.or(message.acknowledged);
                            let shown: Vec<u32> = other.into_iter().chain([by, at]).collect();
                            Example::new(shown, reason)
                        });
                    }
                }
            }
        }
    }
    for (message, by) in passed {
        logs.messages[message as usize].passed.get_or_insert(by);
    }
    Ok(())
}

/// The part of a log between two offsets.
fn between(log: &[(i64, u32)], from: i64, to: i64) -> &[(i64, u32)] {
    let first = log.partition_point(|(offset, _)| *offset <= from);
    let end = log.partition_point(|(offset, _)| *offset < to);
    &log[first..end.max(first)]
}
