//! After recovery, every node must respond to the final reads.

use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::names::FINAL_READS;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

fn evaluate(run: &Recording) -> Option<Condition> {
    let advice = || {
        let timeout = run.plan.load.op_timeout;
        format!(
            "if the system stopped serving, {}. If it is only slow, raise --op-timeout (now {timeout})",
            run.see_logs()
        )
    };
    Some(condition(
        FINAL_READS,
        "the final reads succeeded",
        &run.facts.final_reads.as_ref()?.problems,
        advice,
    ))
}
