//! A queue that delivers every element at least once, in any order: the rule of Jepsen's `total-queue`. A loss is
//! certain only if an operation found the queue empty after the last enqueue, as a `drain` does.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, inserts_nil, no_such};
use crate::model::rules::table::{Objects, Table};
use crate::model::rules::{Example, Findings, RuleInput, RuleReport, Source, Stop};
use crate::model::why::{describe_call, value};

enum Op<'a> {
    Insert(&'a Datum),
    Remove(&'a Datum),
    /// A dequeue that found the queue empty.
    Empty,
    /// An indeterminate dequeue.
    RemoveUnknown,
}

fn op(call: &Call) -> Result<Option<Op<'_>>, String> {
    Ok(match (&*call.f, call.outcome) {
        ("enqueue" | "dequeue", Outcome::Fail) => None,
        ("enqueue", _) if call.argument == Datum::Nil => return Err(inserts_nil(call)),
        ("enqueue", _) => Some(Op::Insert(&call.argument)),
        ("dequeue", Outcome::Info) => Some(Op::RemoveUnknown),
        ("dequeue", _) => Some(match call.answer.as_ref().unwrap_or(&Datum::Nil) {
            Datum::Nil => Op::Empty,
            element => Op::Remove(element),
        }),
        _ => return Err(no_such("queue", call, "enqueue, dequeue and drain")),
    })
}

/// How often an element may have been inserted, was acknowledged, and was removed.
#[derive(Clone, Copy, Default, PartialEq)]
struct Element {
    inserted: u32,
    acknowledged: u32,
    removed: u32,
    /// How many acknowledged enqueues have a dequeue that ended after they began.
    delivered: u32,
}

#[derive(Default)]
struct Queue {
    elements: Table<(), Element>,
    /// The end, the position and the element of each dequeue that may overlap the next call.
    open: BinaryHeap<Reverse<(u64, u32, Datum)>>,
    /// The dequeues that no enqueue explains, each with its element.
    unexplained: Vec<(u32, Datum)>,
    /// The end of the last insertion, or its start if it has none.
    last_insertion_ns: Option<u64>,
    /// The last call that found it empty, with its start and its end, unless a new element appeared after it.
    empty: Option<(u32, u64, u64)>,
    /// The indeterminate dequeues. Each may have removed one element.
    indeterminate: Vec<u32>,
    /// The number of acknowledged elements that were never dequeued.
    missing: u64,
    /// How many of these have been reported, and the enqueues of those that indeterminate dequeues account for.
    reported: u64,
    excused: Vec<u32>,
}

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let figures = ["acknowledged", "removed", "recovered", "duplicated"];
    let mut findings = Findings::new(&figures, &["lost", "unexpected"]);
    let (mut queues, mut bytes) = (Objects::<Queue>::default(), 0);
    input.calls.each(|at, call| {
        if let Some(op) = op(call).map_err(|why| BadCall::of(at, call, why))? {
            let queue = queues.entry(&call.key);
            bytes -= queue.elements.bytes();
            queue.note(at, call, &op);
            bytes += queue.elements.bytes();
        }
        Ok(input.budget.spend(bytes)?)
    })?;
    for (_, queue) in &mut queues.list {
        queue.settle(None);
        queue.count(&mut findings);
        queue.report_unexpected(input.calls, &mut findings);
    }
    if queues.list.iter().any(|(_, queue)| queue.missing > 0) {
        input.calls.each(|at, call| {
            if let (Ok(Some(Op::Insert(_))), Outcome::Ok) = (op(call), call.outcome) {
                (queues.entry(&call.key)).report_missing(input.calls, at, call, &mut findings);
            }
            Ok(input.budget.spend(0)?)
        })?;
    }
    Ok(findings.report(queues.list.len()))
}

impl Queue {
    fn note(&mut self, at: u32, call: &Call, op: &Op<'_>) {
        self.settle(Some(call.invoked_ns));
        match op {
            Op::Insert(name) => {
                let element = self.elements.entry((), name);
                element.inserted += 1;
                element.acknowledged += u32::from(call.outcome == Outcome::Ok);
                self.last_insertion_ns = self
                    .last_insertion_ns
                    .max(call.end_ns().or(Some(call.invoked_ns)));
            }
            Op::Remove(name) => {
                let is_new = self.elements.entry((), name).removed == 0;
                self.empty
                    .take_if(|(.., end_ns)| is_new && *end_ns < call.invoked_ns);
                (self.open).push(Reverse((call.end_ns().unwrap_or(u64::MAX), at, (*name).clone())));
            }
            Op::Empty => self.empty = Some((at, call.invoked_ns, call.end_ns().unwrap_or(u64::MAX))),
            Op::RemoveUnknown => self.indeterminate.push(at),
        }
    }

    /// Matches the dequeues that ended before a time, or all of them, with the enqueues so far.
    fn settle(&mut self, now_ns: Option<u64>) {
        while (self.open.peek())
            .is_some_and(|Reverse((end_ns, ..))| now_ns.is_none_or(|now_ns| *end_ns < now_ns))
            && let Some(Reverse((_, at, name))) = self.open.pop()
        {
            let element = self.elements.entry((), &name);
            element.removed += 1;
            element.delivered = element.acknowledged.min(element.delivered + 1);
            self.unexplained
                .extend((element.inserted == 0).then_some((at, name)));
        }
    }

    fn count(&mut self, findings: &mut Findings) {
        let (mut acknowledged, mut removed, mut recovered, mut duplicated) = (0, 0, 0, 0);
        for (.., it) in self.elements.iter() {
            acknowledged += u64::from(it.acknowledged);
            removed += u64::from(it.removed);
            recovered += u64::from(it.removed.min(it.inserted).saturating_sub(it.acknowledged));
            duplicated += u64::from(it.removed.saturating_sub(it.inserted.max(1)));
            self.missing += u64::from(it.acknowledged - it.delivered);
        }
        findings.count("acknowledged", acknowledged);
        findings.count("removed", removed);
        findings.count("recovered", recovered);
        findings.count("duplicated", duplicated);
    }

    fn report_unexpected(&self, calls: &impl Source, findings: &mut Findings) {
        let dequeues = self.unexplained.iter().map(|(at, name)| (*at, name));
        if let Some((at, name)) = dequeues.clone().min() {
            findings.found_many("unexpected", dequeues.count() as u64, || {
                let (who, name) = (calls.who(at), value(name));
                Example::new(
                    [at],
                    format!("{who} dequeued {name}, which no op could have enqueued by then"),
                )
            });
        }
    }

    /// Reports the element of an acknowledged enqueue, if it is missing.
    fn report_missing(&mut self, calls: &impl Source, at: u32, enqueue: &Call, findings: &mut Findings) {
        let element = self.elements.entry((), &enqueue.argument);
        let missing = element.acknowledged - element.delivered;
        if missing == 0 {
            return;
        }
        // An element that was enqueued repeatedly is reported once.
        element.delivered = element.acknowledged;
        self.reported += u64::from(missing);
        let hidden = self.indeterminate.len() as u64;
        let name = || value(&enqueue.argument);
        let fact = || {
            format!(
                "{} was acknowledged, but {} was never dequeued",
                describe_call(enqueue),
                name()
            )
        };
        match (self.empty).filter(|(_, start_ns, _)| self.last_insertion_ns < Some(*start_ns)) {
            None => findings.inconclusive(|| {
                let fact = fact();
                format!("{fact}; but no op found the queue empty after the last enqueue, so it may still be there")
            }),
            Some(_) if self.missing <= hidden => {
                findings.inconclusive(|| format!("{}; but an indeterminate dequeue may have removed it", fact()));
            }
            Some(_) if self.reported <= hidden => self.excused.push(at),
            Some((empty, ..)) => findings.found("lost", || {
                let who = calls.who(empty);
                let reason = match hidden {
                    0 => format!("{}, though {who} found the queue empty at the end", fact()),
                    _ => format!(
                        "{} acknowledged elements were never dequeued, such as {}, though {who} found the queue \
                         empty at the end, and indeterminate dequeues can have removed only {hidden}",
                        self.missing,
                        name()
                    ),
                };
                Example::new([&self.excused[..], &self.indeterminate, &[at, empty]].concat(), reason)
            }),
        }
    }
}
