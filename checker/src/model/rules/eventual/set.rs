//! A grow-only set. The first pass records the additions, and the second compares the reads with them.

use super::readers::Readers;
use super::{Finals, NOT_CONVERGED, NOT_FINAL, ROLLED_BACK, interval, no_final_read};
use crate::call::{Call, Datum};
use crate::model::lower::{BadCall, Symbols, may_have_happened, ok_result};
use crate::model::rules::table::{Objects, OptionalCall, Table};
use crate::model::rules::{Example, Findings, RuleInput, RuleReport, Source, Stop};
use crate::model::set::{self, is_addition, is_read};
use crate::model::why::{describe_call, value};

const UNSUPPORTED: &str = "the final state of a set can be checked only with `add` and `read` of the whole set, because \
    removals may overtake additions";

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let figures = ["added", "acknowledged", "recovered"];
    let mut findings = Findings::new(&figures, &["lost", "missing", "unexpected", "duplicated"]);
    let (mut sets, mut symbols, mut bytes) = (Objects::<Set>::default(), Symbols::new(), 0);
    let mut readers = Readers::default();
    input.calls.each(|at, call| {
        readers.note(input.marks, call, is_read(&call.f));
        let bad = |why| BadCall::of(at, call, why);
        if is_addition(&call.f) && may_have_happened(call) {
            let set = sets.entry(&call.key);
            bytes -= set.elements.bytes();
            set.add(at, call);
            bytes += set.elements.bytes();
            set.finals.note_update(input.marks, call);
        } else if is_read(&call.f) && ok_result(call).is_some() {
            sets.entry(&call.key).finals.note_read(input.marks, at, call, ());
        } else if set::op(call, &mut symbols).map_err(bad)?.is_some() {
            return Err(bad(UNSUPPORTED.to_owned()).into());
        }
        Ok(input.budget.spend(bytes)?)
    })?;
    let is_complete = readers.check(&mut findings);
    for (_, set) in &mut sets.list {
        set.is_complete = is_complete;
        set.finals.finish(input.marks);
        set.find_due_reads();
    }
    input.calls.each(|at, call| {
        if let Some(result) = ok_result(call).filter(|_| is_read(&call.f)) {
            let elements = set::elements(call, result).map_err(|why| BadCall::of(at, call, why))?;
            let set = sets.entry(&call.key);
            input
                .budget
                .spend_steps(1 + elements.len(), set.elements.bytes())?;
            set.read(at, call, &elements, &mut findings);
        }
        Ok(())
    })?;
    for (key, set) in &sets.list {
        set.report(input, key.as_ref(), &mut findings);
    }
    if sets.list.is_empty() {
        no_final_read(input.marks, &mut findings);
    }
    Ok(findings.report(sets.list.len()))
}

#[derive(Clone, Copy, Default, PartialEq)]
struct Element {
    /// Its first addition, and when that was invoked.
    first: OptionalCall,
    first_ns: u64,
    /// The addition that was acknowledged first. Without one, the read that returned the element first.
    acknowledged: OptionalCall,
    observed: OptionalCall,
    /// When that call ended.
    known_ns: u64,
    /// The last read that returned it.
    read: OptionalCall,
    /// The number of final reads that returned it.
    shown: u32,
    /// The first read that should return it and has not: an index of [`Finals::reads`] if it was acknowledged, and of
    /// [`Finals::settled`] otherwise.
    due: u32,
    /// Whether a read has returned it twice.
    is_duplicated: bool,
    /// Whether one has returned it before any addition.
    is_unexpected: bool,
}

#[derive(Default)]
struct Set {
    elements: Table<(), Element>,
    finals: Finals<()>,
    is_broadcast: bool,
    /// Whether every client completed its final reads.
    is_complete: bool,
}

impl Set {
    fn add(&mut self, at: u32, call: &Call) {
        self.is_broadcast = &*call.f == "broadcast";
        let (element, (start_ns, end_ns)) = (self.elements.entry((), &call.argument), interval(call));
        if element.first.get().is_none() {
            (element.first, element.first_ns) = (OptionalCall::some(at), start_ns);
        }
        if let Some(end_ns) = end_ns
            && (element.acknowledged.get().is_none() || end_ns < element.known_ns)
        {
            (element.acknowledged, element.known_ns) = (OptionalCall::some(at), end_ns);
        }
    }

    fn find_due_reads(&mut self) {
        for element in self.elements.values_mut() {
            if element.acknowledged.get().is_some() {
                let reads = &self.finals.reads;
                element.due = reads.partition_point(|read| read.start_ns <= element.known_ns) as u32;
            }
        }
    }

    fn read(&mut self, at: u32, call: &Call, elements: &[&Datum], findings: &mut Findings) {
        let example = |name: &Datum, rest: &str| {
            let reason = format!("process {}'s read has {}{rest}", call.process, value(name));
            Example::new([at], reason).on(call.key.as_ref())
        };
        let as_final = self.finals.reads.binary_search_by_key(&at, |read| read.at).ok();
        let as_settled = as_final.and_then(|index| self.finals.settled.binary_search(&index).ok());
        let end_ns = interval(call).1.unwrap_or(u64::MAX);
        for name in elements {
            let element = self.elements.entry((), name);
            if std::mem::replace(&mut element.read, OptionalCall::some(at)).get() == Some(at) {
                if !std::mem::replace(&mut element.is_duplicated, true) {
                    findings.found("duplicated", || {
                        example(name, " twice, but a set has no duplicates")
                    });
                }
                continue;
            }
            if element.first.get().is_none() || end_ns < element.first_ns {
                if !std::mem::replace(&mut element.is_unexpected, true) {
                    findings.found("unexpected", || {
                        example(name, ", which no op could have added by then")
                    });
                }
            } else {
                element.shown += u32::from(as_final.is_some());
                if element.acknowledged.get().is_none()
                    && (element.observed.get().is_none() || end_ns < element.known_ns)
                {
                    (element.observed, element.known_ns) = (OptionalCall::some(at), end_ns);
                }
            }
            let index = element.acknowledged.get().map_or(as_settled, |_| as_final);
            element.due += u32::from(index == Some(element.due as usize));
        }
    }

    fn report(&self, input: &RuleInput<'_, impl Source>, key: Option<&Datum>, findings: &mut Findings) {
        let (reads, settled) = (&self.finals.reads, &self.finals.settled);
        if settled.is_empty() {
            no_final_read(input.marks, findings);
        }
        let (mut added, mut acknowledged, mut recovered) = (0, 0, 0);
        // Additions, each with a read that lacks its element.
        let (mut lacking, mut disputed) = (Vec::new(), Vec::new());
        // Indeterminate additions, each with a read that had its element before a final read began.
        let mut vanished = Vec::new();
        for (.., element) in self.elements.iter() {
            let (Some(first), due) = (element.first.get(), element.due as usize) else {
                continue;
            };
            added += 1;
            if let Some(add) = element.acknowledged.get() {
                acknowledged += 1;
                lacking.extend((due < reads.len()).then_some((add, element.due, element.shown)));
            } else if element.shown > 0 {
                recovered += 1;
                disputed.extend(settled.get(due).map(|read| (first, *read)));
            } else if let Some(observed) = element.observed.get()
                && reads.last().is_some_and(|last| element.known_ns < last.start_ns)
            {
                vanished.push((first, observed));
            }
        }
        findings.count("added", added);
        findings.count("acknowledged", acknowledged);
        findings.count("recovered", recovered);
        lacking.sort_unstable();
        for (add, read, shown) in lacking {
            let read = &reads[read as usize];
            let reason = |which: &str| {
                let (who, add) = (&read.process, input.calls.call(add));
                let (element, adder) = (value(&add.argument), describe_call(&add));
                let others = match shown {
                    0 => "no final read has it".to_owned(),
                    1 => format!("another {which} read has it"),
                    shown => format!("{shown} other {which} reads have it"),
                };
                format!(
                    "process {who}'s {which} read lacks {element}, though {adder} had returned before it began; {others}"
                )
            };
            if input.marks.has_finals() {
                let kind = if shown == 0 { "lost" } else { "missing" };
                findings.found(kind, || Example::new([add, read.at], reason("final")).on(key));
            } else {
                findings.inconclusive(|| format!("{}; {NOT_FINAL}", reason("last")));
            }
        }
        self.report_vanished(input, key, &vanished, findings);
        if let Some((add, read)) = disputed.into_iter().min() {
            findings.inconclusive(|| {
                let (who, add) = (&reads[read].process, input.calls.call(add));
                let (element, adder) = (value(&add.argument), describe_call(&add));
                format!(
                    "process {who}'s last read lacks {element}, which another final read has from {adder}, whose outcome is unknown, so {NOT_CONVERGED}"
                )
            });
        }
    }

    /// Reports the elements that were read, but are in no final read. A broadcast must deliver them, as in Maelstrom. A
    /// store may roll back an update that it has not acknowledged.
    fn report_vanished(
        &self,
        input: &RuleInput<'_, impl Source>,
        key: Option<&Datum>,
        vanished: &[(u32, u32)],
        findings: &mut Findings,
    ) {
        let Some((&(add, observed), last)) = vanished.iter().min().zip(self.finals.reads.last()) else {
            return;
        };
        let reason = || {
            let (who, element) = (input.calls.who(observed), value(&input.calls.call(add).argument));
            format!("{who} read {element}, but no later final read has it")
        };
        if self.is_broadcast && self.is_complete && input.marks.has_finals() {
            let example = || Example::new([add, observed, last.at], reason()).on(key);
            findings.found_many("lost", vanished.len() as u64, example);
        } else if self.is_broadcast {
            findings.inconclusive(|| format!("{}, so {NOT_CONVERGED}", reason()));
        } else {
            findings.warn(ROLLED_BACK);
        }
    }
}
