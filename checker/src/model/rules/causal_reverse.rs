//! Jepsen's `causal-reverse` test, whose operations are `write v` and `read` of all elements. If one addition completed
//! before another began, a read that sees the second must see the first. Stale reads are allowed.

use rustc_hash::FxHashMap;

use super::{Example, Findings, RuleInput, RuleReport, Stop};
use crate::model::lower::{BadCall, Named, Part};
use crate::model::set::{Op, Set, doubled};
use crate::model::why::{describe_call, value};

pub(in crate::model) fn check(input: &RuleInput<'_>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["added", "reads"], &["reversed", "unexpected", "duplicated"]);
    let parts = Set::parts(input.calls)?;
    for part in &parts {
        check_part(input, part, &mut findings)?;
    }
    let mut ops = parts.iter().flat_map(|part| &part.ops);
    if !ops.any(|op| matches!(&op.op, Op::Read(all) if !all.is_empty())) {
        findings.inconclusive(|| {
            "no read returned an element, so the order of additions was not checked".to_owned()
        });
    }
    Ok(findings.report(parts.len()))
}

/// The addition of an element: the first that was invoked, and when the first returned.
struct Added {
    first: usize,
    returned: Option<(u64, usize)>,
}

fn check_part(input: &RuleInput<'_>, part: &Part<Set>, findings: &mut Findings) -> Result<(), Stop> {
    let call = |at: usize| &input.calls.calls[part.calls[at] as usize];
    let name = |element: u32| value(part.model.name(element));
    let example = |calls: &[usize], reason: String| Example {
        object: part.label.clone(),
        ..Example::new(calls.iter().map(|at| part.calls[*at]).collect::<Vec<_>>(), reason)
    };
    let mut added: FxHashMap<u32, Added> = FxHashMap::default();
    for (at, op) in part.ops.iter().enumerate() {
        input.budget.spend(added.len() * 64)?;
        match op.op {
            Op::Add(element) => {
                let known = added.entry(element).or_insert(Added {
                    first: at,
                    returned: None,
                });
                let returned = op.end_ns.map(|end| (end, at));
                known.returned = [known.returned, returned].into_iter().flatten().min();
            }
            Op::Read(_) => {}
            _ => {
                let why = "the model `causal-reverse` supports only additions and `read` of the whole set"
                    .to_owned();
                return Err(BadCall::of(part.calls[at], call(at), why).into());
            }
        }
    }
    findings.count("added", added.len() as u64);
    // In the order in which they returned.
    let mut returned: Vec<(u64, usize, u32)> = (added.iter())
        .filter_map(|(element, add)| add.returned.map(|(end, at)| (end, at, *element)))
        .collect();
    returned.sort();
    for (at, op) in part.ops.iter().enumerate() {
        let (Op::Read(all), Some(end)) = (&op.op, op.end_ns) else {
            continue;
        };
        input.budget.spend_steps(1 + all.len(), 0)?;
        findings.count("reads", 1);
        let who = &call(at).process;
        if let Some(element) = doubled(all).next() {
            findings.found("duplicated", || {
                let element = name(element);
                example(
                    &[at],
                    format!("process {who}'s read has {element} twice, but a set has no duplicates"),
                )
            });
        }
        // Of those that it has the one that began last.
        let mut last: Option<(u64, usize)> = None;
        for element in all {
            match added.get(element) {
                Some(add) if part.ops[add.first].start_ns <= end => {
                    last = last.max(Some((part.ops[add.first].start_ns, add.first)));
                }
                _ => findings.found("unexpected", || {
                    let element = name(*element);
                    example(
                        &[at],
                        format!("process {who}'s read has {element}, which no op could have added by then"),
                    )
                }),
            }
        }
        let Some((start, later)) = last else { continue };
        let before = &returned[..returned.partition_point(|(end, ..)| *end < start)];
        let is_before = |element: &&u32| {
            let add = added.get(element).and_then(|add| add.returned);
            add.is_some_and(|(end, _)| end < start)
        };
        let seen =
            all.iter().filter(is_before).count() - doubled(all).filter(|element| is_before(&element)).count();
        if seen < before.len() {
            findings.found("reversed", || {
                let lacks = |(_, _, element): &&(u64, usize, u32)| all.binary_search(element).is_err();
                let (_, earlier, element) = before.iter().find(lacks).expect("it has fewer");
                let reason = format!(
                    "process {who}'s read lacks {}, though it has that of {}, which began after {} had \
                     returned",
                    name(*element),
                    describe_call(call(later)),
                    describe_call(call(*earlier))
                );
                example(&[*earlier, later, at], reason)
            });
        }
    }
    Ok(())
}
