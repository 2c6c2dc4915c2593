//! What the logs hold: each message with who sent it, where it stands, and who polled it.

use rustc_hash::FxHashMap;

use super::transactions::Dependencies;
use super::{Step, Whole, who};
use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Stop};
use crate::model::why::value;
use crate::sort::SortByInts;

/// A message of a log.
pub(super) struct Message<'a> {
    pub(super) log: u32,
    pub(super) text: &'a Datum,
    /// How many sends of it did not fail.
    pub(super) sends: u32,
    /// The first of these that was invoked; else one that failed, if any was.
    pub(super) sender: Option<u32>,
    /// The first send that was acknowledged.
    pub(super) acknowledged: Option<u32>,
    /// An indeterminate send of it that committed, and the poll that proves it.
    pub(super) implied: Option<(u32, u32)>,
    /// The first poll that succeeded and returned it.
    pub(super) polled: Option<u32>,
    /// When the last such poll ended.
    pub(super) last_polled_ns: Option<u64>,
    /// Whether any call returned it, whatever became of that.
    pub(super) is_seen: bool,
    /// Where it stands: the first offset that was told.
    pub(super) offset: Option<i64>,
    /// The call that passed over it, though it stood there.
    pub(super) passed: Option<u32>,
}

/// That a call told that a message stands at an offset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    log: u32,
    offset: i64,
    message: u32,
    call: u32,
}

/// What is said of a message that nobody has sent, as far as that counts.
const NOT_THERE: &str = "should not be there";

/// What a send, a message and a place take at most, with their entries in tables.
const BYTES_PER_STEP: usize = 256;

pub(super) struct Logs<'a> {
    numbers: FxHashMap<Datum, u32>,
    names: Vec<Datum>,
    by_text: FxHashMap<(u32, &'a Datum), u32>,
    pub(super) messages: Vec<Message<'a>>,
    places: Vec<Place>,
    /// Per log the offsets and messages of those that certainly stand there, in order.
    pub(super) standing: Vec<Vec<(i64, u32)>>,
}

impl<'a> Logs<'a> {
    /// The logs by what was sent to them.
    pub(super) fn sent(
        whole: &Whole<'a>,
        all: &[Vec<Step<'a>>],
        dependencies: &Dependencies,
        findings: &mut Findings,
    ) -> Result<Self, Stop> {
        let mut logs = Self {
            numbers: FxHashMap::default(),
            names: Vec::new(),
            by_text: FxHashMap::default(),
            messages: Vec::new(),
            places: Vec::new(),
            standing: Vec::new(),
        };
        // What each call sent: its log, and the least and the greatest offset there.
        let mut spans: Vec<Span> = Vec::new();
        for (at, (call, steps)) in (0..).zip(whole.calls.calls.iter().zip(all)) {
            let first = spans.len();
            let proof = dependencies.proof_of_commit(&whole.calls.calls, at);
            for step in steps {
                whole.budget.spend(logs.messages.len() * BYTES_PER_STEP)?;
                let Step::Send { log, message, offset } = step else {
                    continue;
                };
                let log = logs.number(log);
                let number = logs.message(log, message);
                let message = &mut logs.messages[number as usize];
                if call.outcome == Outcome::Fail {
                    message.sender.get_or_insert(at);
                    continue;
                }
                if message.sends == 0 {
                    message.sender = Some(at);
                }
                message.sends += 1;
                match (call.outcome, proof) {
                    (Outcome::Ok, _) => _ = message.acknowledged.get_or_insert(at),
                    (_, Some(proof)) => _ = message.implied.get_or_insert((at, proof)),
                    (_, None) => continue,
                }
                let Some(offset) = *offset else { continue };
                logs.places.push(Place {
                    log,
                    offset,
                    message: number,
                    call: at,
                });
                match spans[first..].iter_mut().find(|span| span.log == log) {
                    Some(span) if offset <= span.last => {
                        let (last, text) = (span.last, logs.messages[number as usize].text);
                        findings.found("reordered", || {
                            let (who, text, log) = (who(call), value(text), logs.name(log));
                            let reason = format!(
                                "log {log} is out of order: {who} sent {text} last, but it is at offset \
                                 {offset}, not after {last}"
                            );
                            Example::new([at], reason)
                        });
                        span.least = span.least.min(offset);
                    }
                    Some(span) => span.last = offset,
                    None => spans.push(Span {
                        log,
                        least: offset,
                        last: offset,
                        call: at,
                    }),
                }
            }
        }
        logs.in_real_time(&spans, whole, findings)?;
        Ok(logs)
    }

    /// That what was sent when something else had been acknowledged stands after it.
    fn in_real_time(&self, spans: &[Span], whole: &Whole<'_>, findings: &mut Findings) -> Result<(), Stop> {
        let calls = &whole.calls.calls;
        let end = |span: &Span| calls[span.call as usize].end_ns().unwrap_or(u64::MAX);
        let mut by_end: Vec<&Span> = spans.iter().collect();
        by_end.sort_by_ints(|span| (end(span), span.call));
        let mut by_end = by_end.into_iter().peekable();
        // Per log the send that stands last of all that had returned.
        let mut last: Vec<Option<&Span>> = vec![None; self.names.len()];
        for span in spans {
            whole.budget.spend(size_of_val(spans))?;
            let call = &calls[span.call as usize];
            while let Some(returned) = by_end.next_if(|other| end(other) < call.invoked_ns) {
                let last = &mut last[returned.log as usize];
                if last.is_none_or(|last| last.last < returned.last) {
                    *last = Some(returned);
                }
            }
            if let Some(before) = last[span.log as usize].filter(|before| before.last > span.least) {
                findings.found("reordered", || {
                    let reason = format!(
                        "log {} is out of order: the message that {} sent is at offset {}, though {} had \
                         received offset {} before that send began",
                        self.name(span.log),
                        who(call),
                        span.least,
                        who(&calls[before.call as usize]),
                        before.last
                    );
                    Example::new([before.call, span.call], reason)
                });
            }
        }
        Ok(())
    }

    /// Puts in what was polled, and finds what should not have been.
    pub(super) fn poll(
        &mut self,
        whole: &Whole<'a>,
        all: &[Vec<Step<'a>>],
        findings: &mut Findings,
    ) -> Result<(), Stop> {
        let calls = &whole.calls.calls;
        for (at, (call, steps)) in (0..).zip(calls.iter().zip(all)) {
            let is_ok = call.outcome == Outcome::Ok;
            for step in steps {
                let Step::Poll(Some(polled)) = step else { continue };
                for polled in polled {
                    let log = self.number(&polled.log);
                    for &(offset, text) in &polled.messages {
                        whole
                            .budget
                            .spend((self.places.len() + self.messages.len()) * BYTES_PER_STEP)?;
                        let number = self.message(log, text);
                        self.messages[number as usize].is_seen = true;
                        if is_ok {
                            let offset = offset.map(|offset| Place {
                                log,
                                offset,
                                message: number,
                                call: at,
                            });
                            self.places.extend(offset);
                            self.returned(calls, number, at, findings);
                        }
                    }
                }
            }
        }
        Ok(())
    }

    /// Notes that a poll returned a message, and finds out whether that cannot have been there.
    fn returned(&mut self, calls: &[Call], number: u32, at: u32, findings: &mut Findings) {
        let message = &mut self.messages[number as usize];
        let is_known = message.polled.is_some();
        message.polled.get_or_insert(at);
        message.last_polled_ns = message.last_polled_ns.max(calls[at as usize].end_ns());
        let message = &self.messages[number as usize];
        let poll = &calls[at as usize];
        let told = |what: &str| format!("{} {what}: {} returned it", self.describe(message), who(poll));
        let own = |sender: u32| who(&calls[sender as usize]);
        if message.sender == Some(at) && message.sends > 0 {
            findings.found("uncommitted", || {
                let reason = format!(
                    "{}, which had sent it itself and not yet committed",
                    told("was read too early")
                );
                Example::new([at], reason)
            });
        }
        // Each message is one finding, however many polled it.
        if is_known {
            return;
        }
        let is_later = |sender: u32| poll.end_ns() < Some(calls[sender as usize].invoked_ns);
        match message.sender {
            Some(sender) if message.sends == 0 => findings.found("aborted", || {
                let reason = format!("{}, though {} of it had failed", told(NOT_THERE), own(sender));
                Example::new([sender, at], reason)
            }),
            None => findings.found("unexpected", || {
                Example::new([at], format!("{}, but it was never sent", told(NOT_THERE)))
            }),
            Some(sender) if is_later(sender) => findings.found("unexpected", || {
                let reason = format!(
                    "{} before {} of it began, which was the first",
                    told("was read too early"),
                    own(sender)
                );
                Example::new([sender, at], reason)
            }),
            Some(_) => {}
        }
    }

    /// Finds offsets that hold several messages, and messages that stand at several offsets.
    pub(super) fn place(&mut self, whole: &Whole<'_>, findings: &mut Findings) -> Result<(), Stop> {
        let calls = &whole.calls.calls;
        whole.budget.spend_steps(self.places.len(), 0)?;
        self.places.sort_unstable();
        self.places
            .dedup_by_key(|place| (place.log, place.offset, place.message));
        self.standing = vec![Vec::new(); self.names.len()];
        for same in self
            .places
            .chunk_by(|a, b| (a.log, a.offset) == (b.log, b.offset))
        {
            let Place { log, offset, .. } = same[0];
            self.standing[log as usize].extend(same.iter().map(|place| (offset, place.message)));
            if let [one, other, ..] = same {
                findings.found("inconsistent-offset", || {
                    let mut both = [one, other];
                    both.sort_by_ints(|place| calls[place.call as usize].end_ns());
                    let told = both.map(|place| {
                        let text = value(self.messages[place.message as usize].text);
                        format!("{text} by {}", who(&calls[place.call as usize]))
                    });
                    let reason = format!(
                        "log {} has several messages at offset {offset}: {}",
                        self.name(log),
                        told.join(", and ")
                    );
                    Example::new(both.map(|place| place.call), reason)
                });
            }
        }
        let mut by_message: Vec<&Place> = self.places.iter().collect();
        by_message.sort_by_ints(|place| (place.message, place.offset));
        for same in by_message.chunk_by(|a, b| a.message == b.message) {
            let message = &mut self.messages[same[0].message as usize];
            message.offset = Some(same[0].offset);
            // What nobody sent has been found already.
            if same.len() > message.sends.max(1) as usize {
                let message = &self.messages[same[0].message as usize];
                findings.found("duplicated", || {
                    let mut both = [same[0], same[1]];
                    both.sort_by_ints(|place| calls[place.call as usize].end_ns());
                    let told =
                        both.map(|place| format!("{} by {}", place.offset, who(&calls[place.call as usize])));
                    let (described, places) = (self.describe(message), same.len());
                    let times = match message.sends {
                        0 | 1 => "once".to_owned(),
                        times => format!("{times} times"),
                    };
                    let told = told.join(", and at ");
                    let reason = format!(
                        "{described} appears {places} times, though it was sent {times}: at offset {told}"
                    );
                    Example::new(both.map(|place| place.call), reason)
                });
            }
        }
        Ok(())
    }

    pub(super) fn find(&self, log: &Datum, text: &'a Datum) -> Option<&Message<'a>> {
        let number = self.by_text.get(&(*self.numbers.get(log)?, text))?;
        Some(&self.messages[*number as usize])
    }

    pub(super) fn count(&self) -> usize {
        self.names.len()
    }

    /// `message 7 of log 3`.
    pub(super) fn describe(&self, message: &Message<'_>) -> String {
        format!(
            "message {} of log {}",
            value(message.text),
            self.name(message.log)
        )
    }

    /// What a log is called.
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

    pub(super) fn message(&mut self, log: u32, text: &'a Datum) -> u32 {
        let next = u32::try_from(self.messages.len()).expect("a memory limit is reached before that");
        let number = *self.by_text.entry((log, text)).or_insert(next);
        if number == next {
            self.messages.push(Message {
                log,
                text,
                sends: 0,
                sender: None,
                acknowledged: None,
                implied: None,
                polled: None,
                last_polled_ns: None,
                is_seen: false,
                offset: None,
                passed: None,
            });
        }
        number
    }
}

/// What a call sent to one log.
#[derive(Clone, Copy)]
struct Span {
    log: u32,
    least: i64,
    last: i64,
    call: u32,
}
