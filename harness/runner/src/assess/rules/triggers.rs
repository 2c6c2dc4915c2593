//! Every trigger must fire in time.

use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::names::TRIGGERS_FIRED;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

fn evaluate(run: &Recording) -> Option<Condition> {
    run.plan.faults.schedule.triggers().next()?;
    let problem = |(id, reason): &(u32, String)| {
        let fault = run
            .plan
            .faults
            .schedule
            .events
            .iter()
            .find(|fault| fault.id == *id)?;
        Some(format!("fault {id} ({}): {reason}", fault.variant))
    };
    let problems: Vec<String> = run.facts.missed.iter().filter_map(problem).collect();
    let advice = || {
        "raise `within-ms`, or correct the trigger, whose patterns have only the wildcards * and ?; sights.json lists the file operations of each node".to_owned()
    };
    Some(condition(
        TRIGGERS_FIRED,
        "every fault met its trigger",
        &problems,
        advice,
    ))
}
