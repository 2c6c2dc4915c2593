//! The polls of each consumer: it neither rewinds nor skips a message.

use rustc_hash::{FxHashMap, FxHashSet};

use super::log::Logs;
use super::steps::name;
use super::{Step, who};
use crate::call::{Call, Marks, Process};
use crate::history::Outcome;
use crate::model::rules::{Example, Findings};

/// The offset of a consumer that has moved to the beginning of a log.
const BEGINNING: i64 = i64::MIN;

/// The last offset that a consumer received from a log, and the call that returned it.
#[derive(Clone, Copy)]
struct Position {
    offset: i64,
    call: u32,
    /// Whether the consumer has read the log from its beginning up to here.
    is_from_beginning: bool,
}

struct Consumer {
    positions: FxHashMap<u32, Position>,
    /// A rebalance can move a subscriber between any two polls.
    may_subscribe: bool,
}

pub(super) struct Consumers {
    /// A process that has not assigned itself any log may have inherited a subscription.
    has_subscriptions: bool,
    consumers: FxHashMap<Process, Consumer>,
    gaps: Gaps,
    /// By log, the greatest offset up to which one consumer has read it from its beginning, and the call that returned it.
    pub(super) scans: FxHashMap<u32, (i64, u32)>,
}

impl Consumers {
    pub(super) fn new(logs: &Logs, has_subscriptions: bool) -> Self {
        Self {
            has_subscriptions,
            consumers: FxHashMap::default(),
            gaps: Gaps::new(logs),
            scans: FxHashMap::default(),
        }
    }

    /// The call that skipped a message which no poll returned.
    pub(super) fn passed(&self, message: u32) -> Option<u32> {
        self.gaps.passed.get(&message).copied()
    }

    pub(super) fn follow(
        &mut self,
        marks: &Marks,
        (at, call): (u32, &Call),
        steps: &[Step<'_>],
        logs: &mut Logs,
        findings: &mut Findings,
    ) {
        match &*call.f {
            "send" | "commit" => return,
            "crash" => _ = self.consumers.remove(&call.process),
            _ => {}
        }
        let consumer = self
            .consumers
            .entry(call.process.clone())
            .or_insert_with(|| Consumer {
                positions: FxHashMap::default(),
                may_subscribe: self.has_subscriptions,
            });
        let is_ok = call.outcome == Outcome::Ok;
        match &*call.f {
            "subscribe" => consumer.may_subscribe = true,
            "assign" if is_ok => {
                let assigned = call.argument.elements().unwrap_or_default().into_iter();
                let assigned: FxHashSet<u32> = assigned.map(|log| logs.number(&name(log))).collect();
                // As in Kafka's Java client, a consumer keeps its position in a log that remains assigned.
                let was_subscriber = std::mem::take(&mut consumer.may_subscribe);
                consumer
                    .positions
                    .retain(|log, _| !was_subscriber && assigned.contains(log));
                if marks.seeks_to_beginning(call) {
                    let start = Position {
                        offset: BEGINNING,
                        call: at,
                        is_from_beginning: true,
                    };
                    consumer
                        .positions
                        .extend(assigned.into_iter().map(|log| (log, start)));
                }
            }
            _ => {}
        }
        for step in steps {
            let Step::Poll(polled) = step else { continue };
            if consumer.may_subscribe {
                findings.warn("the order of a subscriber's messages was checked only within each poll, because a rebalance may move it between polls");
            }
            if consumer.may_subscribe || !is_ok || polled.is_none() {
                consumer.positions.clear();
            }
            for polled in polled.iter().flatten() {
                let log = logs.number(&polled.log);
                for (offset, _) in &polled.messages {
                    let last = consumer.positions.remove(&log);
                    let Some(offset) = *offset else { continue };
                    let is_from_beginning = last.is_some_and(|last| last.is_from_beginning);
                    let next = Position {
                        offset,
                        call: at,
                        is_from_beginning,
                    };
                    consumer.positions.insert(log, next);
                    if let Some(last) = last {
                        self.gaps.check(logs, log, (last, next), call, findings);
                    }
                    if is_from_beginning && self.scans.get(&log).is_none_or(|(reached, _)| *reached < offset)
                    {
                        self.scans.insert(log, (offset, at));
                    }
                }
            }
        }
        if !is_ok {
            // The consumer may or may not have returned to its previous position.
            consumer.positions = FxHashMap::default();
        }
    }
}

/// Checks what lies between two consecutive messages of a consumer.
struct Gaps {
    /// By log, the offsets and messages that no poll returned, in order.
    unseen: Vec<Vec<(i64, u32)>>,
    /// Those of them that a consumer skipped, each with the call.
    passed: FxHashMap<u32, u32>,
}

impl Gaps {
    fn new(logs: &Logs) -> Self {
        let unseen = |log: &Vec<(i64, u32)>| {
            let is_unseen = |(_, message): &&(i64, u32)| !logs.messages[*message as usize].is_seen;
            log.iter().filter(is_unseen).copied().collect()
        };
        Self {
            unseen: logs.placed.iter().map(unseen).collect(),
            passed: FxHashMap::default(),
        }
    }

    fn check(
        &mut self,
        logs: &Logs,
        log: u32,
        (last, next): (Position, Position),
        call: &Call,
        findings: &mut Findings,
    ) {
        let (from, to) = (last.offset, next.offset);
        if to <= from {
            return findings.found("reordered", || {
                let (log, who) = (logs.name(log), who(call));
                let reason =
                    format!("log {log} was read backwards: {who} returned offset {to} after offset {from}");
                Example::new([last.call, next.call], reason)
            });
        }
        let skipped = between(&logs.placed[log as usize], from, to);
        let lost = between(&self.unseen[log as usize], from, to);
        for (_, message) in lost {
            self.passed.entry(*message).or_insert(next.call);
        }
        if skipped.len() > lost.len() {
            findings.found("skipped", || {
                let is_seen = |(_, message): &&(i64, u32)| logs.messages[*message as usize].is_seen;
                let (offset, number) = skipped.iter().find(is_seen).expect("there are more than are unseen");
                let message = &logs.messages[*number as usize];
                let from = match from {
                    BEGINNING => "from the beginning".to_owned(),
                    from => format!("from offset {from}"),
                };
                let reason = format!(
                    "{} was skipped: {} went {from} to offset {to}, but the message is between them, at offset {offset}",
                    logs.describe(*number),
                    who(call)
                );
                let other = message.polled.get().or(message.acknowledged.get());
                Example::new(other.into_iter().chain([last.call, next.call]).collect::<Vec<_>>(), reason)
            });
        }
    }
}

/// The part of a log between two offsets.
fn between(log: &[(i64, u32)], from: i64, to: i64) -> &[(i64, u32)] {
    let first = log.partition_point(|(offset, _)| *offset <= from);
    let end = log.partition_point(|(offset, _)| *offset < to);
    &log[first..end.max(first)]
}
