//! A set to which elements are added.

use rustc_hash::FxHashMap;

use super::{Finals, NOT_CONVERGED, NOT_FINAL, doubt_end};
use crate::model::lower::{BadCall, Named, Part};
use crate::model::rules::{Example, Findings, RuleReport, Stop, Whole};
use crate::model::set::{Op, Set, doubled};
use crate::model::why::{deed, value};
use crate::sort::SortByInts;

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let figures = ["added", "acknowledged", "recovered"];
    let mut findings = Findings::new(&figures, &["lost", "missing", "unexpected", "duplicated"]);
    let parts = Set::parts(whole.calls)?;
    for part in &parts {
        judge(whole, part, &mut findings)?;
    }
    if parts.is_empty() {
        doubt_end(whole.marks.has_finals(), &mut findings);
    }
    Ok(findings.report(parts.len()))
}

/// The addition of an element: the first that was invoked, and the first that was acknowledged.
struct Added {
    first: usize,
    acknowledged: Option<usize>,
    /// In how many of the final reads it is.
    shown: usize,
}

fn judge(whole: &Whole<'_>, part: &Part<Set>, findings: &mut Findings) -> Result<(), Stop> {
    let call = |at: usize| &whole.calls.calls[part.calls[at] as usize];
    let position = |at: usize| part.calls[at];
    let example = |calls: &[usize], reason: String| Example {
        object: part.label.clone(),
        ..Example::new(calls.iter().map(|at| position(*at)).collect::<Vec<_>>(), reason)
    };
    let name = |element: u32| value(part.model.name(element));
    let mut added: FxHashMap<u32, Added> = FxHashMap::default();
    for (at, op) in part.ops.iter().enumerate() {
        whole.budget.spend(added.len() * 64)?;
        match op.op {
            Op::Add(element) => {
                let known = added.entry(element).or_insert(Added {
                    first: at,
                    acknowledged: None,
                    shown: 0,
                });
                if let Some(end) = op.end_ns
                    && known
                        .acknowledged
                        .is_none_or(|other| Some(end) < part.ops[other].end_ns)
                {
                    known.acknowledged = Some(at);
                }
            }
            Op::Read(_) => {}
            _ => {
                let why = "the final state of a set can be checked only with `add` and `read` of the whole set, \
                     because removals may overtake additions";
                return Err(BadCall::of(position(at), call(at), why.to_owned()).into());
            }
        }
    }
    let finals = Finals::of(whole, &part.ops, &part.calls, |op| matches!(op, Op::Read(_)));
    let mut is_final = finals.reads.iter().copied().peekable();
    for (at, op) in part.ops.iter().enumerate() {
        let Op::Read(all) = &op.op else { continue };
        whole.budget.spend_steps(1 + all.len(), 0)?;
        let who = &call(at).process;
        let is_final = is_final.next_if_eq(&at).is_some();
        for element in doubled(all) {
            findings.found("duplicated", || {
                let element = name(element);
                example(
                    &[at],
                    format!("process {who}'s read has {element} twice, but a set has no duplicates"),
                )
            });
        }
        // An element that is there twice is in one read all the same.
        for element in all.chunk_by(|a, b| a == b).map(|same| &same[0]) {
            match added.get_mut(element) {
                Some(add) if Some(part.ops[add.first].start_ns) <= op.end_ns => {
                    add.shown += usize::from(is_final);
                }
                _ => findings.found("unexpected", || {
                    let element = name(*element);
                    let reason =
                        format!("process {who}'s read has {element}, which no op could have added by then");
                    example(&[at], reason)
                }),
            }
        }
    }
    finals.doubt(findings);
    findings.count("added", added.len() as u64);
    let mut disputed: Vec<(usize, u32)> = Vec::new();
    let mut lacking: Vec<(&u32, &Added, usize)> = Vec::new();
    for (element, add) in &added {
        let Some(acknowledged) = add.acknowledged else {
            findings.count("recovered", u64::from(add.shown > 0));
            disputed.extend(
                (1..finals.reads.len())
                    .contains(&add.shown)
                    .then_some((add.first, *element)),
            );
            continue;
        };
        findings.count("acknowledged", 1);
        if add.shown < finals.reads.len() {
            lacking.push((element, add, acknowledged));
        }
    }
    lacking.sort_by_ints(|(_, _, acknowledged)| *acknowledged);
    for (element, add, acknowledged) in lacking {
        whole.budget.spend(0)?;
        let lacks = |read: &&usize| {
            let Op::Read(all) = &part.ops[**read].op else {
                return false;
            };
            part.ops[acknowledged].end_ns < Some(part.ops[**read].start_ns)
                && all.binary_search(element).is_err()
        };
        let Some(read) = finals.reads.iter().find(lacks).copied() else {
            continue;
        };
        let reason = || {
            let (who, element) = (&call(read).process, name(*element));
            let also = match add.shown {
                0 => "no final read has it".to_owned(),
                1 => "another has it".to_owned(),
                shown => format!("{shown} others have it"),
            };
            let adder = deed(call(acknowledged));
            format!(
                "process {who}'s final read lacks {element}, though {adder} had returned before it began; {also}"
            )
        };
        if finals.are_marked {
            let kind = if add.shown == 0 { "lost" } else { "missing" };
            findings.found(kind, || example(&[acknowledged, read], reason()));
        } else {
            findings.doubt(|| format!("{}; {NOT_FINAL}", reason().replacen("final read", "last read", 1)));
            // One doubt is told.
            break;
        }
    }
    disputed.sort_unstable();
    for (add, element) in disputed {
        whole.budget.spend_steps(finals.settled.len(), 0)?;
        let lacks = |read: &&usize| matches!(&part.ops[**read].op, Op::Read(all) if all.binary_search(&element).is_err());
        if let Some(read) = finals.settled.iter().find(lacks) {
            findings.doubt(|| {
                let (who, element, adder) = (&call(*read).process, name(element), deed(call(add)));
                format!("process {who}'s last read lacks {element}, which another final read has from {adder}, so {NOT_CONVERGED}")
            });
            break;
        }
    }
    Ok(())
}
