//! A queue from which everything that was put in comes out, at least once and in any order: the rule of Jepsen's `total-queue`. It
//! can be told where somebody found the queue empty when nothing more was put in, as a `drain` does.

use rustc_hash::FxHashMap;

use crate::call::{Call, Datum};
use crate::history::Outcome;
use crate::model::lower::{BadCall, inserts_nil, no_such};
use crate::model::rules::{Example, Findings, RuleReport, Stop, Whole};
use crate::model::why::{deed, value};

/// What a call did.
enum Deed<'a> {
    Insert(&'a Datum),
    Remove(&'a Datum),
    /// It returned, and found nothing.
    Empty,
    /// Nobody knows what it removed.
    RemoveSome,
}

fn of(call: &Call) -> Result<Option<Deed<'_>>, String> {
    Ok(match (&*call.f, call.outcome) {
        ("enqueue" | "dequeue", Outcome::Fail) => None,
        ("enqueue", _) if call.argument == Datum::Nil => return Err(inserts_nil(call)),
        ("enqueue", _) => Some(Deed::Insert(&call.argument)),
        ("dequeue", Outcome::Info) => Some(Deed::RemoveSome),
        ("dequeue", _) => Some(match call.answer.as_ref().unwrap_or(&Datum::Nil) {
            Datum::Nil => Deed::Empty,
            element => Deed::Remove(element),
        }),
        _ => return Err(no_such("queue", call, "enqueue, dequeue and drain")),
    })
}

/// An element of a queue.
#[derive(Default)]
struct Element {
    /// The first call that may have put it in, and how many did.
    first: Option<u32>,
    inserted: u64,
    /// The last that was acknowledged, and how many were.
    last: Option<u32>,
    acknowledged: u64,
    removed: u64,
}

/// A queue as a whole.
#[derive(Default)]
struct Queue {
    /// When the last insertion ended, or began that never did.
    rest_ns: Option<u64>,
    /// The last call that found it empty.
    empty: Option<u32>,
    /// The indeterminate dequeues. Each may have removed one element.
    indeterminate: Vec<u32>,
    /// How many acknowledged elements were never dequeued.
    missing: u64,
}

/// What an element takes, with its entry in a table.
const BYTES_PER_ELEMENT: usize = 128;

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let calls = &whole.calls.calls;
    let figures = ["acknowledged", "removed", "recovered", "duplicated"];
    let mut findings = Findings::new(&figures, &["lost", "unexpected"]);
    let mut queues: FxHashMap<&Option<Datum>, Queue> = FxHashMap::default();
    let mut places: FxHashMap<(&Option<Datum>, &Datum), usize> = FxHashMap::default();
    let mut elements: Vec<(&Option<Datum>, &Datum, Element)> = Vec::new();
    for (at, call) in (0..).zip(calls) {
        whole.budget.spend(elements.len() * BYTES_PER_ELEMENT)?;
        let Some(deed) = of(call).map_err(|why| BadCall::of(at, call, why))? else {
            continue;
        };
        let queue = queues.entry(&call.key).or_default();
        let (element, is_inserted) = match deed {
            Deed::Insert(element) => (element, true),
            Deed::Remove(element) => (element, false),
            Deed::Empty => {
                queue.empty = Some(at);
                continue;
            }
            Deed::RemoveSome => {
                queue.indeterminate.push(at);
                continue;
            }
        };
        let place = *places.entry((&call.key, element)).or_insert(elements.len());
        if place == elements.len() {
            elements.push((&call.key, element, Element::default()));
        }
        let known = &mut elements[place].2;
        if is_inserted {
            queue.rest_ns = queue.rest_ns.max(Some(call.end_ns().unwrap_or(call.invoked_ns)));
            known.first.get_or_insert(at);
            known.inserted += 1;
            if call.outcome == Outcome::Ok {
                (known.last, known.acknowledged) = (Some(at), known.acknowledged + 1);
            }
        } else {
            known.removed += 1;
        }
    }
    for (at, call) in (0..).zip(calls) {
        whole.budget.spend(0)?;
        let Ok(Some(Deed::Remove(element))) = of(call) else {
            continue;
        };
        let first = elements[places[&(&call.key, element)]].2.first;
        if first.is_none_or(|first| call.end_ns() < Some(calls[first as usize].invoked_ns)) {
            findings.found("unexpected", || {
                let (who, element) = (&call.process, value(element));
                Example::new(
                    [at],
                    format!("process {who} dequeued {element}, which no op could have enqueued by then"),
                )
            });
        }
    }
    for (key, _, element) in &elements {
        queues.entry(*key).or_default().missing += element.acknowledged.saturating_sub(element.removed);
    }
    // By queue, the missing elements so far, and the enqueues of those that indeterminate dequeues account for.
    let mut excused: FxHashMap<&Option<Datum>, (u64, Vec<u32>)> = FxHashMap::default();
    for (key, name, element) in &elements {
        findings.count("acknowledged", element.acknowledged);
        findings.count("removed", element.removed);
        let came = element.removed.min(element.inserted);
        findings.count("recovered", came.saturating_sub(element.acknowledged));
        findings.count(
            "duplicated",
            element.removed.saturating_sub(element.inserted.max(1)),
        );
        let Some(last) = element.last.filter(|_| element.removed < element.acknowledged) else {
            continue;
        };
        let queue = &queues[*key];
        let hidden = queue.indeterminate.len() as u64;
        let is_late = |empty: &u32| queue.rest_ns < Some(calls[*empty as usize].invoked_ns);
        let told = format!(
            "{} was acknowledged, but {} was never dequeued",
            deed(&calls[last as usize]),
            value(name)
        );
        match queue.empty.filter(is_late) {
            Some(empty) if queue.missing > hidden => {
                let (count, sends) = excused.entry(*key).or_default();
                *count += element.acknowledged - element.removed;
                if *count <= hidden {
                    sends.push(last);
                    continue;
                }
                findings.found("lost", || {
                    let who = &calls[empty as usize].process;
                    let reason = match hidden {
                        0 => format!("{told}, though process {who} found the queue empty at the end"),
                        _ => format!(
                            "{} acknowledged elements were never dequeued, such as {}, though process {who} found the queue \
                             empty at the end, and indeterminate dequeues can have removed only {hidden}",
                            queue.missing,
                            value(name)
                        ),
                    };
                    Example::new([&sends[..], &queue.indeterminate, &[last, empty]].concat(), reason)
                });
            }
            Some(_) => findings.doubt(|| format!("{told}; but an indeterminate dequeue may have removed it")),
            None => findings.doubt(|| {
                format!(
                    "{told}; but no op found the queue empty after the last enqueue, so it may still be \
                     there"
                )
            }),
        }
    }
    Ok(findings.report(queues.len()))
}
