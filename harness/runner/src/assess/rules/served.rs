//! Clients must be served before the first fault and after the last one.

use std::ops::Range;

use splitbrain_check::{OpKind, Operation, Operations};
use splitbrain_checker::history::{self};
use splitbrain_nemesis::schedule::FaultKind;
use splitbrain_reports::results::{Condition, FaultRecord};

use crate::assess::Recording;
use crate::assess::names::SERVED_AFTER_FAULTS;
use crate::assess::outcome::{Outcome, condition, conditions};
use crate::output::reads_of;

pub(super) fn check_before_faults(run: &Recording) -> Vec<Outcome> {
    let [before, _] = quiet_ns(&run.faults);
    let (name, when) = match run.faults.is_empty() {
        true => ("served", "during the run"),
        false => ("served-before-faults", "before the faults"),
    };
    conditions(
        run.examined
            .covers_clients(&run.plan)
            .then(|| served(run, name, when, &before)),
    )
}

pub(super) fn check_after_faults(run: &Recording) -> Vec<Outcome> {
    let [_, after] = quiet_ns(&run.faults);
    let applies = run.examined.covers_clients(&run.plan) && !run.faults.is_empty();
    conditions(applies.then(|| served(run, SERVED_AFTER_FAULTS, "after the faults", &after)))
}

/// The times before the first fault, and after the last one.
fn quiet_ns(faults: &[FaultRecord]) -> [Range<u64>; 2] {
    let first_ns = faults.iter().map(|fault| fault.felt_ns().start).min();
    let last_ns = faults.iter().map(|fault| fault.felt_ns().end).max();
    [
        0..first_ns.unwrap_or(u64::MAX),
        last_ns.unwrap_or(u64::MAX)..u64::MAX,
    ]
}

/// The ops that were served within a period, or that were invoked in it and not served.
fn ops_in<'a>(history: &'a Operations, period: &'a Range<u64>) -> impl Iterator<Item = &'a Operation> {
    let is_in = |op: &&Operation| {
        period.contains(&op.invoked_ns) && (op.outcome != history::Outcome::Ok || op.end_ns() < period.end)
    };
    history.ops.iter().filter(|op| !op.is_local).filter(is_in)
}

fn served(run: &Recording, name: &str, when: &str, period: &Range<u64>) -> Condition {
    let (plan, weights) = (&run.plan, run.plan.weights());
    let least = plan.ok_ops_min();
    // Clients that only read do so whatever the weights, and without reads every claim holds.
    let mut counts: Vec<(String, bool, u64)> = vec![
        ("writes".to_owned(), weights.write > 0, 0),
        ("cas".to_owned(), weights.cas > 0, 0),
    ];
    counts.extend(plan.read_modes.iter().map(|mode| (reads_of(&mode.name), true, 0)));
    let (mut all, mut failed) = (0_u64, 0_u64);
    let mut refused = vec![0_u64; counts.len()];
    for op in ops_in(run.operations(), period) {
        let kind = match op.kind {
            OpKind::Write => Some(0),
            OpKind::Cas => Some(1),
            OpKind::Read => op.read_mode.map(|mode| 2 + usize::from(mode.0)),
        };
        if let (history::Outcome::Ok, Some(kind)) = (op.outcome, kind) {
            counts[kind].2 += 1;
        }
        all += 1;
        // A cas that finds another value was served.
        let has_failed = op.outcome != history::Outcome::Ok && op.observed().is_none();
        failed += u64::from(has_failed);
        kind.inspect(|kind| refused[*kind] += u64::from(has_failed));
    }
    let short = counts
        .iter()
        .filter(|(_, wanted, count)| *wanted && *count < least);
    let short: Vec<String> = short
        .map(|(kind, _, count)| format!("{count} ok {kind}"))
        .collect();
    let problem = (!short.is_empty()).then(|| {
        format!(
            "only {} {when} (at least {least} of each are needed)",
            short.join(", ")
        )
    });
    let mut kinds = counts.iter().zip(refused);
    let is_refused = kinds.any(|((_, wanted, count), refused)| *wanted && *count < least && refused > *count);
    let advice = || {
        if period.start == 0 && !run.faults.is_empty() && !plan.faults.schedule.waits_for_load {
            "set `wait-for-load = true` at the top of the schedule, which delays the faults until clients have been served".to_owned()
        } else if 4 * failed > all || is_refused {
            let timeout = plan.load.op_timeout;
            format!(
                "{failed} of {all} operations {when} failed: {}. If they timed out, raise --op-timeout (now {timeout})",
                run.see_logs()
            )
        } else if is_too_slow(run.facts.load.unsent, all) {
            format!(
                "{} requests were never sent, because no client was free: lower --rate or --speed",
                run.facts.load.unsent
            )
        } else if plan.has_own_workload() {
            "too few of these operations were sent: make `generate` produce both updates and READS, or remove from READS what only `final` produces".to_owned()
        } else {
            let more = if plan.load.rate.is_some() {
                "--rate"
            } else {
                "--concurrency"
            };
            let longer = if run.faults.is_empty() {
                " or --time-limit"
            } else {
                ""
            };
            format!("too few of these operations were sent: raise {more}{longer}, or their share with --mix")
        }
    };
    let mut condition = condition(
        name,
        &format!("clients were served {when}"),
        problem.as_slice(),
        advice,
    );
    // The load ends with a change that never completes, so advice about the operations after it would mislead.
    let is_stuck = |fault: &FaultRecord| fault.kind == FaultKind::Membership.name() && !fault.proven;
    condition.advice.take_if(|_| run.faults.iter().any(is_stuck));
    condition
}

/// The numbers of ok ops before the first fault and after the last.
#[must_use]
pub(crate) fn count_quiet_ops(history: &Operations, faults: &[FaultRecord]) -> [u64; 2] {
    quiet_ns(faults).map(|period| {
        ops_in(history, &period)
            .filter(|op| op.outcome == history::Outcome::Ok)
            .count() as u64
    })
}

/// The numbers of `all` ok ops and of the [`count_quiet_ops`], for the notes of a run.
#[must_use]
pub(crate) fn describe_quiet_ops(all: u64, [before, after]: [u64; 2], faults: &[FaultRecord]) -> String {
    if faults.is_empty() {
        return format!("{all} ok ops, without any fault");
    }

    let meanwhile = all - before - after;
    format!("ok ops before the first fault: {before}, after the last: {after}, in between: {meanwhile}")
}

/// Whether an open loop fell behind its rate: more than a twentieth of its requests were never sent.
pub(crate) fn is_too_slow(unsent: u64, requests: u64) -> bool {
    20 * unsent > requests
}
