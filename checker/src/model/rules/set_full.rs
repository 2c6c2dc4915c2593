//! Jepsen's `set-full`: classifies each element of a set that is read throughout the history.
//!
//! An element is *known* once its addition or a read of it has returned. It is *stable* if the last read to begin
//! contains it, and *stale* if, in addition, it is missing from a read that began after it was known. It is *lost* if
//! the last read began after it was known but does not contain it, and otherwise *never read*. Stale elements are
//! counted, but are not a violation.

use rustc_hash::FxHashMap;

use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::call::Datum;
use crate::model::lower::{BadCall, Named, Part};
use crate::model::set::{Op, Set, doubled};
use crate::model::why::{describe_call, value};
use crate::sort::SortByInts;

/// The names and percentiles of the stable latency: the time from when an element is known until it is no longer
/// missing from any read.
const LATENCIES: [(&str, usize); 4] = [
    ("stable-latency-p50-ms", 50),
    ("stable-latency-p95-ms", 95),
    ("stable-latency-p99-ms", 99),
    ("stable-latency-max-ms", 100),
];

pub(in crate::model) fn check(input: &RuleInput<'_>) -> Result<RuleReport, Stop> {
    let mut figures = vec!["added", "stable", "stale", "never-read"];
    figures.extend(
        LATENCIES
            .iter()
            .filter(|_| input.calls.has_times)
            .map(|(name, _)| *name),
    );
    let mut findings = Findings::new(&figures, &["lost", "unexpected", "duplicated"]);
    let is_other = |f: &str| matches!(f, "remove" | "contains");
    if let Some((at, call)) = (0..).zip(&input.calls.calls).find(|(_, call)| is_other(&call.f)) {
        let why = format!(
            "the model `set-full` has no `{}`, only add and read; use --model set",
            call.f
        );
        return Err(BadCall::of(at, call, why).into());
    }
    let (parts, mut latencies_ns) = (Set::parts(input.calls)?, Vec::new());
    for part in &parts {
        let stable = latencies_ns.len();
        check_part(input, part, &mut findings, &mut latencies_ns)?;
        if let Some(key) = &part.label
            && latencies_ns.len() == stable
            && (part.ops.iter()).any(|op| matches!(op.op, Op::Add(_)) && op.end_ns.is_some())
        {
            findings.inconclusive(|| {
                format!("no element of key {key} became stable; read each set after adding to it")
            });
        }
    }
    latencies_ns.sort_unstable();
    match latencies_ns.len() {
        0 => findings.inconclusive(|| "no element became stable; read the set after adding to it".to_owned()),
        count if input.calls.has_times => {
            for (name, percent) in LATENCIES {
                findings.count(
                    name,
                    latencies_ns[(count * percent / 100).min(count - 1)] / 1_000_000,
                );
            }
        }
        _ => {}
    }
    Ok(findings.report(parts.len()))
}

struct Element {
    /// When its first addition was invoked.
    added_ns: u64,
    /// When it became known, and by which op.
    known: Option<(u64, usize)>,
}

fn check_part(
    input: &RuleInput<'_>,
    part: &Part<Set>,
    findings: &mut Findings,
    latencies_ns: &mut Vec<u64>,
) -> Result<(), Stop> {
    let call = |at: usize| &input.calls.calls[part.calls[at] as usize];
    let example = |ops: &[usize], reason: String| Example {
        object: part.label.clone(),
        ..Example::new(ops.iter().map(|at| part.calls[*at]).collect::<Vec<_>>(), reason)
    };
    let name = |element: u32| value(part.model.name(element));
    let who = |read: usize| -> &Datum { &call(read).process };
    let mut elements: FxHashMap<u32, Element> = FxHashMap::default();
    let (mut open, mut reads) = (Vec::new(), Vec::new());
    let learn = |element: &mut Element, at: usize| {
        element.known = element
            .known
            .into_iter()
            .chain(part.ops[at].end_ns.map(|end| (end, at)))
            .min();
    };
    for (at, op) in part.ops.iter().enumerate() {
        match &op.op {
            Op::Add(number) => {
                let element = elements.entry(*number).or_insert_with(|| {
                    open.push(*number);
                    Element {
                        added_ns: op.start_ns,
                        known: None,
                    }
                });
                learn(element, at);
            }
            Op::Read(all) => reads.push((at, all)),
            _ => {}
        }
    }
    findings.count("added", open.len() as u64);
    let mut duplicated = std::collections::BTreeSet::new();
    let mut unexpected = std::collections::BTreeSet::new();
    for (at, all) in reads.iter().copied() {
        input.budget.spend_steps(1 + all.len(), 0)?;
        for number in doubled(all).filter(|number| duplicated.insert(*number)) {
            findings.found("duplicated", || {
                example(
                    &[at],
                    format!("process {}'s read has {} twice", who(at), name(number)),
                )
            });
        }
        for number in all {
            match elements
                .get_mut(number)
                .filter(|element| Some(element.added_ns) <= part.ops[at].end_ns)
            {
                Some(element) => learn(element, at),
                None if !unexpected.insert(*number) => {}
                None => findings.found("unexpected", || {
                    let reason = format!(
                        "process {}'s read has {}, which no op could have added by then",
                        who(at),
                        name(*number)
                    );
                    example(&[at], reason)
                }),
            }
        }
    }
    reads.sort_by_ints(|(at, _)| part.ops[*at].start_ns);
    // Going backward from the last read, an element stays open only while the reads contain it. This bounds the work by
    // the size of the reads.
    for (turn, (at, all)) in reads.iter().rev().enumerate() {
        input.budget.spend_steps(1 + open.len(), 0)?;
        for number in open.extract_if(.., |number| all.binary_search(number).is_err()) {
            let start_ns = part.ops[*at].start_ns;
            match (
                turn,
                elements[&number]
                    .known
                    .filter(|(known_ns, _)| *known_ns < start_ns),
            ) {
                (0, None) => findings.count("never-read", 1),
                (0, Some((_, by))) => findings.found("lost", || {
                    let showed = match part.ops[by].op {
                        Op::Add(_) => format!("{} had returned", describe_call(call(by))),
                        _ => format!("process {} had read it", who(by)),
                    };
                    let reason = format!(
                        "the last read, by process {}, lacks {}, though {showed} before it began",
                        who(*at),
                        name(number)
                    );
                    example(&[by, *at], reason)
                }),
                (_, known) => {
                    findings.count("stable", 1);
                    findings.count("stale", known.is_some().into());
                    latencies_ns.push(known.map_or(0, |(known_ns, _)| start_ns - known_ns));
                }
            }
        }
    }
    if reads.is_empty() {
        findings.count("never-read", open.len() as u64);
    } else {
        findings.count("stable", open.len() as u64);
        latencies_ns.extend(open.iter().map(|_| 0));
    }
    Ok(())
}
