//! A message follows every offset that a client had received before its send began.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rustc_hash::FxHashMap;

use super::log::Logs;
use super::{Step, who};
use crate::call::Call;
use crate::history::Outcome;
use crate::model::rules::{Example, Findings, Source};

#[derive(Default)]
pub(super) struct RealTime {
    /// The end, the call, the log and the offset of the responses that may overlap the next call.
    open: BinaryHeap<Reverse<(u64, u32, u32, i64)>>,
    /// By log, the greatest offset of the earlier ones, and its call.
    floors: FxHashMap<u32, (i64, u32)>,
}

impl RealTime {
    /// Takes the calls in invocation order, after all messages have been placed.
    pub(super) fn check(
        &mut self,
        calls: &impl Source,
        (at, call): (u32, &Call),
        (steps, has_committed): (&[Step<'_>], bool),
        logs: &mut Logs,
        findings: &mut Findings,
    ) {
        while let Some(&Reverse((end_ns, by, log, offset))) = self.open.peek()
            && end_ns < call.invoked_ns
        {
            self.open.pop();
            let floor = self.floors.entry(log).or_insert((offset, by));
            if floor.0 < offset {
                *floor = (offset, by);
            }
        }
        let end_ns = call.end_ns().filter(|_| call.outcome == Outcome::Ok);
        let mut received = |log: u32, offset: Option<i64>| {
            (self.open).extend(
                end_ns
                    .zip(offset)
                    .map(|(end_ns, offset)| Reverse((end_ns, at, log, offset))),
            );
        };
        for step in steps.iter().filter(|_| call.outcome != Outcome::Fail) {
            if let Step::Poll(Some(polled)) = step {
                for polled in polled {
                    received(
                        logs.number(&polled.log),
                        polled.messages.iter().filter_map(|it| it.0).max(),
                    );
                }
            }
            let (Step::Send { offset, .. }, Some((_, message))) = (step, logs.sent_by(step)) else {
                continue;
            };
            received(message.log, *offset);
            let own = offset.filter(|_| end_ns.is_some() || has_committed);
            if let Some(offset) = own.or(message.offset().filter(|_| message.sends == 1))
                && let Some(&(floor, before)) = self.floors.get(&message.log).filter(|floor| floor.0 > offset)
            {
                findings.found("reordered", || {
                    let reason = format!(
                        "log {} is out of order: the message that {} sent is at offset {offset}, though {} had \
                         received offset {floor} before that send began",
                        logs.name(message.log),
                        who(call),
                        who(&calls.call(before)),
                    );
                    let poll = message.polled.get().filter(|_| own.is_none());
                    Example::new(Vec::from_iter(poll.into_iter().chain([before, at])), reason)
                });
            }
        }
    }
}
