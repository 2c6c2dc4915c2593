//! Reads must return data that was written. The check of a claim requires that of a history of calls. Registers are checked in
//! parts, so it is required here of each read mode. A workload may also require that its final reads return all of its data.

use splitbrain_check::{Operation, evidence};
use splitbrain_checker::history::{self};
use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::names::READ_BACK;
use crate::assess::outcome::{Outcome, condition, conditions};

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    conditions(evaluate(run))
}

fn evaluate(run: &Recording) -> Option<Condition> {
    // Unless the run was complete and the system served it, there may have been nothing to read.
    let reads = run
        .facts
        .final_reads
        .as_ref()
        .filter(|it| it.problems.is_empty())?;
    let ok = || {
        run.operations()
            .ops
            .iter()
            .filter(|op| op.outcome == history::Outcome::Ok)
    };
    let is_own = run.plan.has_own_workload();
    ok().find(|op| !op.is_read() || is_own)?;
    let problems: Vec<String> = match run.plan.ops() {
        Some(_) => reads.unread.clone().into_iter().collect(),
        None => {
            let values = ok()
                .filter(|op| op.is_read() && op.to_register().is_some_and(|op| evidence::is_dependent(&op)));
            let mode = |op: &Operation| op.read_mode.map(|mode| usize::from(mode.0));
            let mut has_read = vec![false; run.plan.read_modes.len()];
            values.filter_map(mode).for_each(|mode| has_read[mode] = true);
            let blind = run
                .plan
                .read_modes
                .iter()
                .zip(has_read)
                .filter(|(_, has_read)| !has_read);
            blind
                .map(|(mode, _)| format!("no {} read returned a written value", mode.name))
                .collect()
        }
    };
    let advice = || match run.plan.has_own_workload() {
        true => "see the client errors in the run's splitbrain.log, and their tracebacks in clients.log"
            .to_owned(),
        false => format!(
            "the system, or its adapter, does not return what it acknowledged: {}",
            run.see_logs()
        ),
    };
    Some(condition(
        READ_BACK,
        "acknowledged writes were read back",
        &problems,
        advice,
    ))
}
