//! The sends: who sent each message, and whether their offsets respect program order.

use smallvec::SmallVec;

use super::log::Logs;
use super::transactions::Dependencies;
use super::{Step, who};
use crate::call::Call;
use crate::history::Outcome;
use crate::model::rules::table::OptionalCall;
use crate::model::rules::{Example, Findings, Source};

/// A send that reported its offset.
struct Reported {
    log: u32,
    message: u32,
    offset: i64,
}

/// What one call sent to one log.
struct Span {
    log: u32,
    last: i64,
}

#[derive(Default)]
pub(super) struct Sends {
    /// Indeterminate calls that reported offsets. These count only if a poll proves the commit.
    indeterminate: Vec<(u32, SmallVec<Reported, 1>)>,
}

impl Sends {
    pub(super) fn note(
        &mut self,
        calls: &impl Source,
        (at, call): (u32, &Call),
        steps: &[Step<'_>],
        logs: &mut Logs,
        findings: &mut Findings,
    ) {
        let mut reported = SmallVec::new();
        for step in steps {
            let Step::Send { log, message, offset } = step else {
                continue;
            };
            let log = logs.number(log);
            let number = logs.message(log, message);
            let message = &mut logs.messages[number as usize];
            if call.outcome == Outcome::Fail {
                message.sender.set_first(at);
                continue;
            }
            if message.sends == 0 {
                (message.sender, message.sent_ns) = (OptionalCall::some(at), call.invoked_ns);
            }
            message.sends += 1;
            if call.outcome == Outcome::Ok {
                message.acknowledged.set_first(at);
            }
            reported.extend(offset.map(|offset| Reported {
                log,
                message: number,
                offset,
            }));
        }
        if call.outcome == Outcome::Ok {
            commit(calls, at, &reported, logs, findings);
        } else if !reported.is_empty() {
            self.indeterminate.push((at, reported));
        }
    }

    /// Places the messages of the indeterminate calls that are known to have committed.
    pub(super) fn finish(
        self,
        calls: &impl Source,
        dependencies: &Dependencies,
        logs: &mut Logs,
        findings: &mut Findings,
    ) {
        for (at, reported) in self.indeterminate {
            if dependencies.proof_of_commit(at).is_some() {
                commit(calls, at, &reported, logs, findings);
            }
        }
    }
}

/// Places the messages of a committed call, and checks their order.
fn commit(calls: &impl Source, at: u32, sends: &[Reported], logs: &mut Logs, findings: &mut Findings) {
    let mut spans: SmallVec<Span, 1> = SmallVec::new();
    for &Reported { log, message, offset } in sends {
        logs.place(message, offset, at);
        match spans.iter_mut().find(|span| span.log == log) {
            Some(span) if offset <= span.last => {
                findings.found("reordered", || {
                    let (who, text, log) = (who(&calls.call(at)), logs.text(message), logs.name(log));
                    let reason = format!(
                        "log {log} is out of order: {who} sent {text} last, but it is at offset {offset}, not \
                         after {}",
                        span.last
                    );
                    Example::new([at], reason)
                });
            }
            Some(span) => span.last = offset,
            None => spans.push(Span { log, last: offset }),
        }
    }
}
