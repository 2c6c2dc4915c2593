//! Messages that are known to be in a log, but that no poll returned.

use super::consumers::Scans;
use super::log::{Logs, Message};
use super::{Step, Whole, who};
use crate::call::Call;
use crate::model::rules::{Example, Findings, Stop};

pub(super) fn find<'a>(
    whole: &Whole<'_>,
    all: &[Vec<Step<'a>>],
    logs: &Logs<'a>,
    scans: &Scans,
    findings: &mut Findings,
) -> Result<(), Stop> {
    let calls = &whole.calls.calls;
    // By log, the greatest offset that a successful poll returned, and that poll.
    let furthest = logs.standing.iter().map(|log| {
        log.iter()
            .rev()
            .find_map(|(offset, message)| Some((*offset, logs.messages[*message as usize].polled?)))
    });
    let furthest: Vec<Option<(i64, u32)>> = furthest.collect();
    // The end of the last poll that may have consumed messages without returning them.
    let hides =
        |(_, steps): &(&Call, &Vec<Step<'_>>)| steps.iter().any(|step| matches!(step, Step::Poll(None)));
    let hidden = calls.iter().zip(all).filter(hides);
    let hidden = hidden.map(|(call, _)| call.end_ns().unwrap_or(u64::MAX)).max();
    let (later_sends, mut tail) = (LaterSends::new(calls, logs), Vec::new());
    for message in &logs.messages {
        whole.budget.spend(0)?;
        let is_polled = u64::from(message.polled.is_some());
        findings.count("polled", is_polled);
        match message.acknowledged {
            Some(_) => findings.count("acknowledged", 1),
            None => findings.count("recovered", is_polled),
        }
        let committed = message
            .acknowledged
            .map(|sender| (sender, sender))
            .or(message.implied);
        let Some((sender, proof)) = committed.filter(|_| !message.is_seen) else {
            continue;
        };
        // The message is at this offset, or before it.
        let bound = message.offset.or_else(|| {
            let later = later_sends.least_offset(message.log, calls[proof as usize].end_ns()?);
            later
                .into_iter()
                .chain(successor(&all[sender as usize], message, logs))
                .min()?
                .checked_sub(1)
        });
        let is_beyond = |(offset, _): &(i64, u32)| bound.is_some_and(|bound| bound < *offset);
        // For a message with an offset, `passed` has this evidence.
        let scan = scans
            .get(&message.log)
            .copied()
            .filter(|scan| message.offset.is_none() && is_beyond(scan));
        let Some((last, reader)) = scan.or(furthest[message.log as usize].filter(is_beyond)) else {
            findings.count("unseen", 1);
            tail.push(message);
            continue;
        };
        let describe = |what: &str| {
            let (sent, described) = (who(&calls[sender as usize]), logs.describe(message));
            let place = message
                .offset
                .map_or(String::new(), |offset| format!(" at offset {offset}"));
            let evidence = match message.acknowledged {
                Some(_) => format!("{sent} was acknowledged{place}"),
                None => format!(
                    "{sent} sent it{place} and committed, because {} returned another of its messages",
                    who(&calls[proof as usize])
                ),
            };
            let skip = match message.passed {
                Some(by) => format!("{} went past it", who(&calls[by as usize])),
                None => format!("{} advanced to offset {last}", who(&calls[reader as usize])),
            };
            format!("{described} {what}: {evidence}, but no poll returned it, though {skip}")
        };
        let was_skipped = message.passed.is_some() || scan.is_some();
        if !was_skipped && message.acknowledged.is_none() {
            findings.count("unseen", 1);
            findings.doubt(|| {
                format!(
                    "{}; but that consumer may have started after it",
                    describe("may be lost")
                )
            });
        } else if was_skipped || hidden.is_none_or(|end| end < calls[sender as usize].invoked_ns) {
            let kind = if message.acknowledged.is_some() {
                "lost"
            } else {
                "torn"
            };
            findings.found(kind, || {
                Example::new(
                    [sender, proof, message.passed.unwrap_or(reader)],
                    describe("was lost"),
                )
            });
        } else {
            findings.count("unseen", 1);
            findings.doubt(|| {
                format!(
                    "{}; but a poll that did not succeed may have consumed it",
                    describe("may be lost")
                )
            });
        }
    }
    if let Some(first) = tail.first() {
        findings.doubt(|| {
            let others = match tail.len() - 1 {
                0 => String::new(),
                more => format!(" or {more} more"),
            };
            format!("no poll returned the committed {}{others}, so the end of a log may be lost; poll every log to its end", logs.describe(first))
        });
    }
    Ok(())
}

/// The least offset of the messages that the same transaction sent to the same log afterwards.
fn successor<'a>(steps: &[Step<'a>], message: &Message<'a>, logs: &Logs<'a>) -> Option<i64> {
    let sent = steps.iter().filter_map(|step| match step {
        Step::Send { log, message, .. } => logs.find(log, message),
        Step::Poll(_) => None,
    });
    let later = sent.skip_while(|other| !std::ptr::eq(*other, message));
    later
        .filter(|other| other.log == message.log && other.sends == 1)
        .filter_map(|other| other.offset)
        .min()
}

/// By log, the invocations and offsets of sends, both ascending.
struct LaterSends(Vec<Vec<(u64, i64)>>);

impl LaterSends {
    fn new(calls: &[Call], logs: &Logs<'_>) -> Self {
        let of_log = |log: &Vec<(i64, u32)>| {
            let sent = |(offset, message): &(i64, u32)| {
                let message = &logs.messages[*message as usize];
                Some((
                    calls[message.sender.filter(|_| message.sends > 0)? as usize].invoked_ns,
                    *offset,
                ))
            };
            // In the order of offsets, only a send that began after all before it can be the answer.
            let mut sends: Vec<(u64, i64)> = log.iter().filter_map(sent).collect();
            sends.dedup_by(|later, kept| later.0 <= kept.0);
            sends
        };
        Self(logs.standing.iter().map(of_log).collect())
    }

    fn least_offset(&self, log: u32, after_ns: u64) -> Option<i64> {
        let sends = &self.0[log as usize];
        Some(
            sends
                .get(sends.partition_point(|(invoked_ns, _)| *invoked_ns <= after_ns))?
                .1,
        )
    }
}
