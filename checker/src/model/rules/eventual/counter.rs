//! A counter that is added to.

use super::totals::{self, Limit, Totals};
use super::{Finals, NOT_CONVERGED, NOT_FINAL, doubt_end};
use crate::budget::Budget;
use crate::model::counter::{Counter, Op};
use crate::model::lower::{Named, Part};
use crate::model::rules::{Example, Findings, RuleReport, Stop, Whole};
use crate::sort::SortByInts;

pub(in crate::model) fn check(whole: &Whole<'_>) -> Result<RuleReport, Stop> {
    let mut findings = Findings::new(&["acknowledged", "reads"], &["wrong-total", "impossible"]);
    let parts = Counter::parts(whole.calls)?;
    for part in &parts {
        judge(whole, part, &mut findings)?;
    }
    if parts.is_empty() {
        doubt_end(whole.marks.has_finals(), &mut findings);
    }
    Ok(findings.report(parts.len()))
}

fn judge(whole: &Whole<'_>, part: &Part<Counter>, findings: &mut Findings) -> Result<(), Stop> {
    let who = |at: usize| format!("process {}", whole.calls.calls[part.calls[at] as usize].process);
    let example = |at: usize, reason: String| Example {
        object: part.label.clone(),
        ..Example::new([part.calls[at]], reason)
    };
    let initial = i128::from(part.model.initial);
    // A read may have seen any of the additions that began before it returned. Ops stand in the order of their invocation.
    let mut by_end: Vec<(u64, usize, i64)> = Vec::new();
    for (at, op) in part.ops.iter().enumerate() {
        match (&op.op, op.end_ns) {
            (Op::Read(seen), Some(end)) => by_end.push((end, at, *seen)),
            (Op::Add(_), Some(_)) => findings.count("acknowledged", 1),
            _ => {}
        }
    }
    by_end.sort_by_ints(|(end, ..)| *end);
    findings.count("reads", by_end.len() as u64);
    let mut adds = part.ops.iter().filter_map(|op| match op.op {
        Op::Add(more) => Some((op.start_ns, i128::from(more))),
        Op::Read(_) => None,
    });
    let mut next = adds.next();
    let (mut low, mut high) = (initial, initial);
    for (end, at, seen) in by_end {
        whole.budget.spend(0)?;
        while let Some((_, more)) = next.filter(|(start, _)| *start <= end) {
            (low, high) = (low + more.min(0), high + more.max(0));
            next = adds.next();
        }
        if !(low..=high).contains(&i128::from(seen)) {
            findings.found("impossible", || {
                let reason = format!(
                    "{} read {seen}, but the increments up to then sum to between {low} and {high}",
                    who(at)
                );
                example(at, reason)
            });
        }
    }
    let finals = Finals::of(whole, &part.ops, &part.calls, |op| matches!(op, Op::Read(_)));
    finals.doubt(findings);
    let mut added = Added::of(part);
    // Who returned later may have seen more.
    let mut reads = finals.reads.clone();
    reads.sort_by_ints(|read| part.ops[*read].end_ns);
    for read in reads {
        let (Op::Read(seen), Some(end_ns)) = (&part.ops[read].op, part.ops[read].end_ns) else {
            continue;
        };
        let interval = (part.ops[read].start_ns, end_ns);
        let missed = match added.miss(i128::from(*seen), interval, &whole.budget) {
            Ok(None) => continue,
            Ok(Some(missed)) => missed,
            // What was found before is wrong all the same.
            Err(Limit::Spent(spent)) => {
                findings.doubt(|| format!("{spent} before there was a verdict"));
                break;
            }
            Err(Limit::Sums) => {
                findings.doubt(|| {
                    let who = who(read);
                    format!(
                        "{who}'s final read returned {seen}, and indeterminate increments allow too many \
                         totals to check it"
                    )
                });
                break;
            }
        };
        let reason = || {
            let some = match missed.open {
                0 => String::new(),
                1 => ", with or without one indeterminate increment".to_owned(),
                open => format!(", with or without any of {open} indeterminate increments"),
            };
            let (who, certain) = (who(read), missed.certain);
            format!("{who}'s final read returned {seen}, but the increments sum to {certain}{some}")
        };
        match finals.are_marked {
            true => findings.found("wrong-total", || example(read, reason())),
            false => findings.doubt(|| format!("{}; {NOT_FINAL}", reason())),
        }
    }
    if let Some([(one, low), (other, high)]) = disagreement(part, &finals) {
        findings.doubt(|| {
            format!(
                "{}'s last read returned {low}, but a final read of {} returned {high}, so {NOT_CONVERGED}",
                who(one),
                who(other)
            )
        });
    }
    Ok(())
}

/// The last read of a process, and a final read that it should have agreed with, each with its value.
fn disagreement(part: &Part<Counter>, finals: &Finals) -> Option<[(usize, i64); 2]> {
    let with_value = |at: &usize| match part.ops[*at].op {
        Op::Read(seen) => Some((*at, seen)),
        Op::Add(_) => None,
    };
    // Without decrements, no later read may return less than an earlier one.
    let only_grows = part.ops.iter().all(|op| !matches!(op.op, Op::Add(..0)));
    let others = if only_grows {
        &finals.reads
    } else {
        &finals.settled
    };
    let low = finals
        .settled
        .iter()
        .filter_map(with_value)
        .min_by_key(|(_, seen)| *seen)?;
    let high = others
        .iter()
        .filter_map(with_value)
        .max_by_key(|(_, seen)| *seen)?;
    (low.1 < high.1).then_some([low, high])
}

/// What a read should have shown.
struct Missed {
    /// What had been acknowledged when it began, and what was there at first.
    certain: i128,
    /// How many additions it may have seen or not.
    open: usize,
}

/// The additions to a counter, for reads in the order of their ends.
struct Added {
    initial: i128,
    /// Of those that returned the ends in order, each with the sum of all up to it.
    sums: Vec<(u64, i128)>,
    /// Those that returned, in the order of their starts, each with the latest end up to it.
    returned: Vec<(Addition, u64)>,
    /// Those of unknown outcome, in the order of their starts.
    unknown: Vec<Addition>,
    /// So many of them began before the last read ended, and what those can make, but for `waiting`.
    begun: usize,
    totals: Totals,
    waiting: Vec<i64>,
}

#[derive(Clone, Copy)]
struct Addition {
    start_ns: u64,
    /// When it returned; never, where that is not known.
    end_ns: u64,
    more: i64,
}

impl Added {
    /// Ops stand in the order of their starts.
    fn of(part: &Part<Counter>) -> Self {
        let additions = part.ops.iter().filter_map(|op| match op.op {
            Op::Add(more) => Some(Addition {
                start_ns: op.start_ns,
                end_ns: op.end_ns.unwrap_or(u64::MAX),
                more,
            }),
            Op::Read(_) => None,
        });
        let (unknown, returned): (Vec<_>, Vec<_>) =
            additions.partition(|addition| addition.end_ns == u64::MAX);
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
            initial: i128::from(part.model.initial),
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
        // Whatever is open need not have come.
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
