//! Messages that are known to be in a log, but that no poll returned.

use std::collections::BTreeMap;

use super::consumers::Consumers;
use super::log::{Logs, Message};
use super::transactions::Dependencies;
use super::{Step, who};
use crate::call::Call;
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Source};

/// The committed send of a message that no poll returned.
struct Unseen {
    sender: u32,
    sent_ns: u64,
    /// The call that proves the commit, which is the sender if it was acknowledged, and its end.
    proof: (u32, Option<u64>),
    /// The least offset of the messages that the same transaction sent to the same log afterwards.
    successor: Option<i64>,
}

#[derive(Default)]
pub(super) struct Missing {
    /// By message.
    unseen: BTreeMap<u32, Unseen>,
    /// The end of the last poll that may have consumed messages without returning them.
    hidden_ns: Option<u64>,
}

impl Missing {
    pub(super) fn note(
        &mut self,
        (at, call): (u32, &Call),
        steps: &[Step<'_>],
        logs: &Logs,
        dependencies: &Dependencies,
    ) {
        if steps.iter().any(|step| matches!(step, Step::Poll(None))) {
            self.hidden_ns = self.hidden_ns.max(Some(call.end_ns().unwrap_or(u64::MAX)));
        }
        let mut sent = steps.iter().filter_map(|step| logs.sent_by(step));
        while let Some((number, message)) = sent.next() {
            let proof = match message.acknowledged.get() {
                _ if message.is_seen => None,
                Some(sender) => (sender == at).then_some((at, call.end_ns())),
                None => dependencies
                    .proof_of_commit(at)
                    .filter(|_| call.outcome == Outcome::Info),
            };
            let Some(proof) = proof else { continue };
            let later = sent.clone().map(|(_, other)| other);
            let later = later.filter(|other| other.log == message.log && other.sends == 1);
            self.unseen.entry(number).or_insert_with(|| Unseen {
                sender: at,
                sent_ns: call.invoked_ns,
                proof,
                successor: later.filter_map(Message::offset).min(),
            });
        }
    }

    pub(super) fn report(
        &self,
        calls: &impl Source,
        logs: &Logs,
        consumers: &Consumers,
        findings: &mut Findings,
    ) {
        for (number, message) in (0..).zip(&logs.messages) {
            let is_polled = u64::from(message.polled.get().is_some());
            findings.count("polled", is_polled);
            match message.acknowledged.get() {
                Some(_) => findings.count("acknowledged", 1),
                None => findings.count("recovered", is_polled),
            }
            if message.acknowledged.get().is_some() && message.is_seen && is_polled == 0 {
                findings.count("unseen", 1);
                findings.inconclusive(|| {
                    let message = logs.describe(number);
                    format!("no successful poll returned the committed {message}, so it may be lost; poll every log again from its beginning")
                });
            }
        }
        if self.unseen.is_empty() {
            return;
        }
        // By log, the greatest offset that a successful poll returned, and that poll.
        let furthest = logs.placed.iter().map(|log| {
            log.iter()
                .rev()
                .find_map(|(offset, message)| Some((*offset, logs.messages[*message as usize].polled.get()?)))
        });
        let furthest: Vec<Option<(i64, u32)>> = furthest.collect();
        let (later_sends, mut tail) = (LaterSends::new(logs), Vec::new());
        for (&number, unseen) in &self.unseen {
            let message = &logs.messages[number as usize];
            // The message is at this offset, or before it.
            let bound = message.offset().or_else(|| {
                let later = later_sends.least_offset(message.log, unseen.proof.1?);
                later.into_iter().chain(unseen.successor).min()?.checked_sub(1)
            });
            let is_beyond = |(offset, _): &(i64, u32)| bound.is_some_and(|bound| bound < *offset);
            // For a message with an offset, `passed` has this evidence.
            let scan = consumers.scans.get(&message.log).copied();
            let scan = scan.filter(|scan| message.offset().is_none() && is_beyond(scan));
            let Some((last, reader)) = scan.or(furthest[message.log as usize].filter(is_beyond)) else {
                tail.push(number);
                continue;
            };
            let passed = consumers.passed(number);
            let describe = |what: &str| {
                let skip = match passed {
                    Some(by) => format!("{} went past it", who(&calls.call(by))),
                    None => format!("{} advanced to offset {last}", who(&calls.call(reader))),
                };
                let (described, evidence) = (logs.describe(number), unseen.evidence(calls, message));
                format!("{described} {what}: {evidence}, but no poll returned it, though {skip}")
            };
            let is_acknowledged = message.acknowledged.get().is_some();
            let explanation = match passed.is_some() || scan.is_some() {
                false if !is_acknowledged => "that consumer may have started after it",
                false if self.hidden_ns >= Some(unseen.sent_ns) => {
                    "a poll that did not succeed may have consumed it"
                }
                _ => {
                    let shown = [unseen.sender, unseen.proof.0, passed.unwrap_or(reader)];
                    let kind = if is_acknowledged { "lost" } else { "torn" };
                    findings.found(kind, || Example::new(shown, describe("was lost")));
                    continue;
                }
            };
            findings.count("unseen", 1);
            findings.inconclusive(|| format!("{}; but {explanation}", describe("may be lost")));
        }
        findings.count("unseen", tail.len() as u64);
        if let Some(first) = tail.first() {
            findings.inconclusive(|| {
                let others = match tail.len() - 1 {
                    0 => String::new(),
                    more => format!(" or {more} more"),
                };
                format!("no poll returned the committed {}{others}, so the end of a log may be lost; poll every log to its end", logs.describe(*first))
            });
        }
    }
}

impl Unseen {
    /// Why its message must be in the log.
    fn evidence(&self, calls: &impl Source, message: &Message) -> String {
        let sent = who(&calls.call(self.sender));
        let place = (message.offset()).map_or(String::new(), |offset| format!(" at offset {offset}"));
        match message.acknowledged.get() {
            Some(_) => format!("{sent} was acknowledged{place}"),
            None => format!(
                "{sent} sent it{place} and committed, because {} returned another of its messages",
                who(&calls.call(self.proof.0))
            ),
        }
    }
}

/// By log, the invocations and offsets of sends, both ascending.
struct LaterSends(Vec<Vec<(u64, i64)>>);

impl LaterSends {
    fn new(logs: &Logs) -> Self {
        let of_log = |log: &Vec<(i64, u32)>| {
            let sent = |(offset, message): &(i64, u32)| {
                let message = &logs.messages[*message as usize];
                (message.sends > 0).then_some((message.sent_ns, *offset))
            };
            // In the order of offsets, only a send that began after all before it can be the result.
            let mut sends: Vec<(u64, i64)> = log.iter().filter_map(sent).collect();
            sends.dedup_by(|later, kept| later.0 <= kept.0);
            sends
        };
        Self(logs.placed.iter().map(of_log).collect())
    }

    fn least_offset(&self, log: u32, after_ns: u64) -> Option<i64> {
        let sends = &self.0[log as usize];
        let first = sends.get(sends.partition_point(|(invoked_ns, _)| *invoked_ns <= after_ns))?;
        Some(first.1)
    }
}
