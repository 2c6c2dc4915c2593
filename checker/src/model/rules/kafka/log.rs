//! The content of the logs: each message with its sender, its offset and its first poll.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::transactions::Dependencies;
use super::{Step, who};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::rules::table::{OptionalCall, Table};
use crate::model::rules::{Example, Findings, Source};
use crate::model::why::value;
use crate::sort::SortByInts;

/// A message of a log.
#[derive(Default)]
pub(super) struct Message {
    pub(super) log: u32,
    /// How many sends of it did not fail.
    pub(super) sends: u32,
    /// The first of these, or else a send that failed.
    pub(super) sender: OptionalCall,
    /// The invocation time of the first send that did not fail.
    pub(super) sent_ns: u64,
    /// The first send that was acknowledged.
    pub(super) acknowledged: OptionalCall,
    /// The first successful poll that returned it, and the end of the last.
    pub(super) polled: OptionalCall,
    pub(super) last_polled_ns: u64,
    /// Whether any call returned it, whatever its outcome.
    pub(super) is_seen: bool,
    /// Its least offset, and the first call that reported that.
    offset: i64,
    placed_by: OptionalCall,
}

impl Message {
    pub(super) fn offset(&self) -> Option<i64> {
        self.placed_by.get().map(|_| self.offset)
    }
}

const ABSENT: &str = "should not be there";

/// The memory of a message with its position in a log, or of a further offset.
const BYTES_PER_MESSAGE: usize = size_of::<Message>() + size_of::<(i64, u32)>();

/// Logs and messages are numbered in order of first occurrence.
#[derive(Default)]
pub(super) struct Logs {
    numbers: FxHashMap<Datum, u32>,
    names: Vec<Datum>,
    /// By log and text, the number of a message plus 1.
    by_text: Table<u32, u32>,
    pub(super) messages: Vec<Message>,
    /// The messages that have further offsets, with the first call that reported each.
    further: BTreeMap<(u32, i64), u32>,
    /// By log, the offsets and the messages that are certainly there, in order. See [`Self::sort`].
    pub(super) placed: Vec<Vec<(i64, u32)>>,
}

impl Logs {
    pub(super) fn bytes(&self) -> usize {
        self.by_text.bytes() + (self.messages.len() + self.further.len()) * BYTES_PER_MESSAGE
    }

    /// Records that a call reported a message at an offset.
    pub(super) fn place(&mut self, number: u32, offset: i64, at: u32) {
        let message = &mut self.messages[number as usize];
        let new = (offset, at);
        let old = message.placed_by.get().map_or(new, |by| (message.offset, by));
        let (least, other) = (old.min(new), old.max(new));
        (message.offset, message.placed_by) = (least.0, OptionalCall::some(least.1));
        if other.0 != least.0 {
            let by = self.further.entry((number, other.0)).or_insert(other.1);
            *by = other.1.min(*by);
        }
    }

    /// The first call that reported a message at one of its offsets.
    fn placed_by(&self, number: u32, offset: i64) -> u32 {
        let further = self.further.get(&(number, offset)).copied();
        (further.or(self.messages[number as usize].placed_by.get())).expect("the message has this offset")
    }

    /// Records what a call polled. All sends must have been recorded.
    pub(super) fn poll(
        &mut self,
        calls: &impl Source,
        (at, call): (u32, &Call),
        steps: &[Step<'_>],
        dependencies: &mut Dependencies,
        findings: &mut Findings,
    ) {
        for step in steps {
            let Step::Poll(Some(polled)) = step else { continue };
            for polled in polled {
                let log = self.number(&polled.log);
                for &(offset, text) in &polled.messages {
                    let number = self.message(log, text);
                    self.messages[number as usize].is_seen = true;
                    dependencies.note_poll(at, call, &self.messages[number as usize]);
                    if call.outcome == Outcome::Ok {
                        offset
                            .into_iter()
                            .for_each(|offset| self.place(number, offset, at));
                        self.returned(calls, number, (at, call), findings);
                    }
                }
            }
        }
    }

    /// Records that a successful poll returned a message, and checks that the message can have been there.
    fn returned(
        &mut self,
        calls: &impl Source,
        number: u32,
        (at, poll): (u32, &Call),
        findings: &mut Findings,
    ) {
        let message = &mut self.messages[number as usize];
        let is_known = message.polled.get().is_some();
        message.polled.set_first(at);
        message.last_polled_ns = message.last_polled_ns.max(poll.end_ns().unwrap_or(u64::MAX));
        let message = &self.messages[number as usize];
        let fact = |what: &str| format!("{} {what}: {} returned it", self.describe(number), who(poll));
        let own = |sender: u32| who(&calls.call(sender));
        if message.sender.get() == Some(at) && message.sends > 0 {
            findings.found("uncommitted", || {
                let reason = fact("was read too early") + ", which had sent it itself and not yet committed";
                Example::new([at], reason)
            });
        }
        // A message that was never sent is one finding, however many polled it.
        if is_known && (message.sends == 0 || poll.end_ns() >= Some(message.sent_ns)) {
            return;
        }
        match message.sender.get() {
            Some(sender) if message.sends == 0 => findings.found("aborted", || {
                let reason = format!("{}, though {} of it had failed", fact(ABSENT), own(sender));
                Example::new([sender, at], reason)
            }),
            None => findings.found("unexpected", || {
                Example::new([at], fact(ABSENT) + ", but it was never sent")
            }),
            Some(sender) if poll.end_ns() < Some(message.sent_ns) => findings.found("unexpected", || {
                let reason = format!(
                    "{} before {} of it began, which was the first",
                    fact("was read too early"),
                    own(sender)
                );
                Example::new([sender, at], reason)
            }),
            Some(_) => {}
        }
    }

    /// Sorts the messages by offset. Finds offsets that hold several messages, and messages that have several offsets.
    pub(super) fn sort(&mut self, calls: &impl Source, findings: &mut Findings) {
        self.placed = vec![Vec::new(); self.names.len()];
        let least = (0..).zip(&self.messages);
        let least = least.filter_map(|(number, message)| Some((number, message.offset()?)));
        for (number, offset) in least.chain(self.further.keys().copied()) {
            self.placed[self.messages[number as usize].log as usize].push((offset, number));
        }
        self.placed.iter_mut().for_each(|log| log.sort_unstable());
        // Two offsets and messages in the order in which they were reported, each with the call and its description.
        let reports = |both: [(i64, u32); 2]| {
            let mut both = both.map(|(offset, number)| (offset, number, self.placed_by(number, offset)));
            both.sort_by_ints(|(.., at)| calls.call(*at).end_ns());
            both.map(|(offset, number, at)| (offset, number, at, who(&calls.call(at))))
        };
        for (log, placed) in (0..).zip(&self.placed) {
            for same in placed.chunk_by(|a, b| a.0 == b.0).filter(|same| same.len() > 1) {
                findings.found("inconsistent-offset", || {
                    let [(offset, one, first, by), (_, other, second, other_by)] = reports([same[0], same[1]]);
                    let (log, one, other) = (self.name(log), self.text(one), self.text(other));
                    let reason = format!(
                        "log {log} has several messages at offset {offset}: {one} by {by}, and {other} by {other_by}"
                    );
                    Example::new([first, second], reason)
                });
            }
        }
        let further: Vec<(u32, i64)> = self.further.keys().copied().collect();
        for same in further.chunk_by(|a, b| a.0 == b.0) {
            let ((number, next), places) = (same[0], same.len() + 1);
            let message = &self.messages[number as usize];
            // A message that was never sent has already been reported.
            if places > message.sends.max(1) as usize {
                findings.found("duplicated", || {
                    let [(one, _, first, by), (other, _, second, other_by)] =
                        reports([(message.offset, number), (next, number)]);
                    let times = match message.sends {
                        0 | 1 => "once".to_owned(),
                        times => format!("{times} times"),
                    };
                    let reason = format!(
                        "{} appears {places} times, though it was sent {times}: at offset {one} by {by}, and at \
                         {other} by {other_by}",
                        self.describe(number)
                    );
                    Example::new([first, second], reason)
                });
            }
        }
    }

    /// The number and the message of a step, if it is a send.
    pub(super) fn sent_by(&self, step: &Step<'_>) -> Option<(u32, &Message)> {
        let Step::Send { log, message, .. } = step else {
            return None;
        };
        let number = self
            .by_text
            .get(*self.numbers.get(&**log)?, message)
            .checked_sub(1)?;
        Some((number, &self.messages[number as usize]))
    }

    pub(super) fn count(&self) -> usize {
        self.names.len()
    }

    /// `message 7 of log 3`.
    pub(super) fn describe(&self, number: u32) -> String {
        let log = self.name(self.messages[number as usize].log);
        format!("message {} of log {log}", self.text(number))
    }

    /// The text of a message. This searches all messages.
    pub(super) fn text(&self, number: u32) -> String {
        let entry = self.by_text.iter().find(|(.., found)| **found == number + 1);
        value(&entry.expect("every message has a text").1)
    }

    pub(super) fn name(&self, log: u32) -> String {
        value(&self.names[log as usize])
    }

    pub(super) fn number(&mut self, log: &Datum) -> u32 {
        if let Some(number) = self.numbers.get(log) {
            return *number;
        }
        let number = u32::try_from(self.names.len()).expect("a log comes with an op, and a u32 counts those");
        self.names.push(log.clone());
        self.numbers.insert(log.clone(), number);
        number
    }

    pub(super) fn message(&mut self, log: u32, text: &Datum) -> u32 {
        let entry = self.by_text.entry(log, text);
        if *entry == 0 {
            self.messages.push(Message {
                log,
                ..Message::default()
            });
            *entry = u32::try_from(self.messages.len()).expect("a memory limit is reached before that");
        }
        *entry - 1
    }
}
