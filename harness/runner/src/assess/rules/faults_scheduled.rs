//! Every requested type of fault must occur. The condition is listed only if it is not met.

use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

fn evaluate(run: &Recording) -> Option<Condition> {
    let scheduled = run.plan.faults.schedule.kinds();
    let omitted = run
        .plan
        .faults
        .kinds
        .iter()
        .filter(|kind| !scheduled.contains(kind));
    let (problems, advice) = match run.plan.faults.omission.is_some() {
        true => (
            vec![
                match run.faults.is_empty() {
                    true => "no fault was injected, because the cluster did not serve all its clients",
                    false => "the later faults were omitted, because the cluster did not recover from one",
                }
                .to_owned(),
            ],
            "if it recovers slowly, raise --recovery-time and --failover-time",
        ),
        false => (
            Vec::from_iter(omitted.map(|kind| format!("no {kind} fault was injected"))),
            "omit or raise --time-limit, or select fewer faults",
        ),
    };
    let advice = || advice.to_owned();
    (!problems.is_empty()).then(|| condition("faults-scheduled", "", &problems, advice))
}
