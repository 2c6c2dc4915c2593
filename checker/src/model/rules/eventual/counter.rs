//! A counter. The first pass checks the bounds of every read and finds the final reads. The second collects the
//! additions that these may or may not include.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::readers::Readers;
use super::totals::{self, Limit, Totals};
use super::{Finals, NOT_CONVERGED, NOT_FINAL, ROLLED_BACK, Read, interval, no_final_read};
use crate::budget::Budget;
use crate::call::Datum;
use crate::model::counter::{Op, added_to, keyed_op};
use crate::model::lower::BadCall;
use crate::model::rules::table::Objects;
use crate::model::rules::{Example, Findings, RuleInput, RuleReport, Source, Stop};
use crate::sort::SortByInts;

pub(in crate::model) fn check(input: &RuleInput<'_, impl Source>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["acknowledged", "reads"], &["wrong-total", "impossible"]);
    let (calls, mut counters) = (input.calls, Objects::<Counter>::default());
    let is_keyed = !calls.any(|call| added_to(call).is_none())?;
    let mut readers = Readers::default();
    calls.each(|at, call| {
        readers.note(input.marks, call, &*call.f == "read");
        let Some((key, op)) = keyed_op(call, is_keyed).map_err(|why| BadCall::of(at, call, why))? else {
            return Ok(());
        };
        let (counter, (start_ns, end_ns)) = (counters.entry(&key), interval(call));
        counter.check_bounds(calls, key.as_ref(), Some(start_ns), &mut findings);
        match op {
            Op::Add(more) => {
                findings.count("acknowledged", end_ns.is_some().into());
                counter.low += i128::from(more.min(0));
                counter.high += i128::from(more.max(0));
                counter.finals.note_update(input.marks, call);
            }
            Op::Read(seen) => {
                findings.count("reads", end_ns.is_some().into());
                counter
                    .open
                    .extend(end_ns.map(|end_ns| Reverse((end_ns, at, seen))));
                counter.greatest = counter.greatest.max(end_ns.map(|_| seen));
                counter.finals.note_read(input.marks, at, call, seen);
            }
        }
        Ok(input.budget.spend(0)?)
    })?;
    for (key, counter) in &mut counters.list {
        counter.check_bounds(calls, key.as_ref(), None, &mut findings);
        counter.finals.finish(input.marks);
    }
    calls.each(|_, call| {
        if let Ok(Some((key, Op::Add(more)))) = keyed_op(call, is_keyed) {
            counters.entry(&key).collect(more, interval(call));
        }
        Ok(input.budget.spend(0)?)
    })?;
    readers.check(&mut findings);
    let objects = counters.list.len();
    for (key, mut counter) in counters.list {
        counter.check_finals(input, key.as_ref(), &mut findings);
        counter.check_convergence(&mut findings);
    }
    if objects == 0 {
        no_final_read(input.marks, &mut findings);
    }
    Ok(findings.report(objects))
}

fn initial(calls: &impl Source) -> i128 {
    calls.initial().and_then(Datum::as_int).unwrap_or(0).into()
}

#[derive(Default)]
struct Counter {
    /// The sums of the negative and of the positive additions so far.
    low: i128,
    high: i128,
    /// The end, the position and the result of each read that may include later additions.
    open: BinaryHeap<Reverse<(u64, u32, i64)>>,
    /// The greatest result of any read.
    greatest: Option<i64>,
    finals: Finals<i64>,
    /// The sum of the additions that returned before the first final read began, and the other additions.
    early_sum: i128,
    late: Vec<Addition>,
}

impl Counter {
    /// Checks the reads that ended before `now_ns`, or all of them. A read may include any addition that began before
    /// it returned.
    fn check_bounds(
        &mut self,
        calls: &impl Source,
        key: Option<&Datum>,
        now_ns: Option<u64>,
        findings: &mut Findings,
    ) {
        while let Some(&Reverse((end_ns, at, seen))) = self.open.peek()
            && now_ns.is_none_or(|now_ns| end_ns < now_ns)
        {
            self.open.pop();
            let (low, high) = (initial(calls) + self.low, initial(calls) + self.high);
            if !(low..=high).contains(&i128::from(seen)) {
                findings.found("impossible", || {
                    let reason = format!(
                        "{} read {seen}, but the increments up to then sum to between {low} and {high}",
                        calls.who(at)
                    );
                    Example::new([at], reason).on(key)
                });
            }
        }
    }

    fn collect(&mut self, more: i64, (start_ns, end_ns): (u64, Option<u64>)) {
        let end_ns = end_ns.unwrap_or(u64::MAX);
        match self.finals.reads.first() {
            None => {}
            Some(read) if end_ns < read.start_ns => self.early_sum += i128::from(more),
            Some(_) => self.late.push(Addition {
                start_ns,
                end_ns,
                more,
            }),
        }
    }

    fn check_finals(
        &mut self,
        input: &RuleInput<'_, impl Source>,
        key: Option<&Datum>,
        findings: &mut Findings,
    ) {
        if self.finals.settled.is_empty() {
            no_final_read(input.marks, findings);
        }
        let mut added = Added::new(
            initial(input.calls) + self.early_sum,
            std::mem::take(&mut self.late),
        );
        // A read that returned later may include more additions.
        let mut reads: Vec<&Read<i64>> = self.finals.reads.iter().collect();
        reads.sort_by_ints(|read| read.end_ns);
        for read in reads {
            let fact = || format!("process {}'s final read returned {}", read.process, read.value);
            let missed = match added.miss(read.value.into(), (read.start_ns, read.end_ns), &input.budget) {
                Ok(None) => continue,
                Ok(Some(missed)) => missed,
                // The violations that were already found remain valid.
                Err(Limit::LimitExceeded(exceeded)) => {
                    return findings.inconclusive(|| format!("{exceeded} before there was a verdict"));
                }
                Err(Limit::Sums) => {
                    return findings.inconclusive(|| {
                        format!(
                            "{}, and indeterminate increments allow too many totals to check it",
                            fact()
                        )
                    });
                }
            };
            let reason = || {
                let some = match missed.open {
                    0 => String::new(),
                    1 => ", with or without one indeterminate increment".to_owned(),
                    open => format!(", with or without any of {open} indeterminate increments"),
                };
                format!("{}, but the increments sum to {}{some}", fact(), missed.certain)
            };
            match input.marks.has_finals() {
                true => findings.found("wrong-total", || Example::new([read.at], reason()).on(key)),
                false => findings.inconclusive(|| format!("{}; {NOT_FINAL}", reason())),
            }
        }
    }

    /// Checks that the last read of each process agrees with the other reads.
    fn check_convergence(&self, findings: &mut Findings) {
        let settled = || self.finals.settled.iter().map(|index| &self.finals.reads[*index]);
        let Some(low) = settled().min_by_key(|read| read.value) else {
            return;
        };
        // An earlier read may lack any decrement, so only a greater difference shows a missing increment.
        if self
            .greatest
            .is_some_and(|high| i128::from(low.value) < i128::from(high) + self.low)
        {
            findings.warn(ROLLED_BACK);
        }
        let high = match self.low {
            // Without decrements, no later final read may return less than an earlier one.
            0 => self.finals.reads.iter().max_by_key(|read| read.value),
            _ => settled().max_by_key(|read| read.value),
        };
        if let Some(high) = high.filter(|high| low.value < high.value) {
            findings.inconclusive(|| {
                format!(
                    "process {}'s last read returned {}, but a final read of process {} returned {}, so {NOT_CONVERGED}", low.process, low.value, high.process, high.value
                )
            });
        }
    }
}

/// What a read should have shown.
struct Missed {
    /// The initial value plus the additions that were acknowledged before it began.
    certain: i128,
    /// The number of additions that it may or may not include.
    open: usize,
}

/// The additions to a counter, for reads in the order of their ends.
struct Added {
    initial: i128,
    /// The ends of those that returned, in order, each with the sum up to it.
    sums: Vec<(u64, i128)>,
    /// Those that returned, in the order of their starts, each with the latest end up to it.
    returned: Vec<(Addition, u64)>,
    /// Those of unknown outcome, in the order of their starts.
    unknown: Vec<Addition>,
    /// How many of them began before the last read ended, and their possible sums, excluding `waiting`.
    begun: usize,
    totals: Totals,
    waiting: Vec<i64>,
}

#[derive(Clone, Copy)]
struct Addition {
    start_ns: u64,
    /// `u64::MAX` if it is indeterminate.
    end_ns: u64,
    more: i64,
}

impl Added {
    /// `additions` are in invocation order.
    fn new(initial: i128, additions: Vec<Addition>) -> Self {
        let (unknown, returned): (Vec<_>, Vec<_>) = additions
            .into_iter()
            .partition(|addition| addition.end_ns == u64::MAX);
        let mut sums: Vec<(u64, i128)> = (returned.iter())
            .map(|addition| (addition.end_ns, i128::from(addition.more)))
            .collect();
        sums.sort_by_ints(|(end_ns, _)| *end_ns);
        let (mut sum, mut latest) = (0, 0);
        for (_, more) in &mut sums {
            sum += *more;
            *more = sum;
        }
        let with_latest = |addition: Addition| {
            latest = addition.end_ns.max(latest);
            (addition, latest)
        };
        Self {
            initial,
            sums,
            returned: returned.into_iter().map(with_latest).collect(),
            unknown,
            begun: 0,
            totals: Totals::new(),
            waiting: Vec::new(),
        }
    }

    /// What a read in this interval should have shown, if that is not `seen`.
    fn miss(
        &mut self,
        seen: i128,
        (start_ns, end_ns): (u64, u64),
        budget: &Budget,
    ) -> Result<Option<Missed>, Limit> {
        let before = self.sums.partition_point(|(end, _)| *end < start_ns);
        let certain = self.initial + before.checked_sub(1).map_or(0, |last| self.sums[last].1);
        let begun =
            self.begun + self.unknown[self.begun..].partition_point(|addition| addition.start_ns <= end_ns);
        self.waiting.extend(
            self.unknown[self.begun..begun]
                .iter()
                .map(|addition| addition.more),
        );
        self.begun = begun;
        budget.spend(0)?;
        // The open additions need not have taken effect.
        if seen == certain {
            return Ok(None);
        }
        let first_after = self
            .returned
            .partition_point(|(addition, _)| addition.start_ns <= end_ns);
        let mut late = Vec::new();
        for (addition, latest) in self.returned[..first_after].iter().rev() {
            budget.spend(0)?;
            if *latest < start_ns {
                break;
            }
            late.extend((addition.end_ns >= start_ns).then_some(addition.more));
        }
        let open = late.len() + self.begun;
        self.totals.add(&mut self.waiting, budget)?;
        let late = totals::sums(late, budget)?;
        let is_possible = self.totals.make(seen - certain, &late, budget)?;
        Ok((!is_possible).then_some(Missed { certain, open }))
    }
}
