//! The amendments that apply to the outcomes of all rules.

mod corruption;
mod disk_errors;
mod first_cause;
mod known_bugs;
mod no_guarantee;

use splitbrain_reports::assessment::Assessment;
use splitbrain_reports::results::RunResults;

use super::acceleration::Acceleration;
use super::{Recording, decision};
use crate::recording::Repetition;
use crate::report::cause;

/// Those that can change the verdict. `acceleration` learns whether a repetition at a lower speed is needed.
pub(super) fn apply(run: &Recording, results: &mut RunResults, acceleration: Option<&mut Acceleration>) {
    first_cause::apply(run, results);
    disk_errors::apply(run, results);
    no_guarantee::apply(run, &mut results.assessment);
    apply_clocks(run, results, acceleration);
    decision::withhold_claims(&results.assessment, &mut results.claims);
    if let Some(repetition) = &run.facts.setting.repetition {
        carry_over(repetition, &mut results.assessment);
    }
}

/// Those that explain the verdict.
pub(super) fn attribute(run: &Recording, results: &mut RunResults) {
    let anomaly_ns = cause::first_anomaly_ns(results, &run.nemesis);
    corruption::attribute(results, &run.facts.teardown.corrupted, anomaly_ns);
    known_bugs::attribute(&run.plan, results);
}

/// No finding is confirmed if the clocks were accelerated, or if programs bypassed them.
fn apply_clocks(run: &Recording, results: &mut RunResults, acceleration: Option<&mut Acceleration>) {
    let assessment = &mut results.assessment;
    if let Some(problem) = &run.facts.teardown.clock_bypass {
        assessment
            .findings
            .iter_mut()
            .for_each(|it| it.mark_unconfirmed(problem));
        assessment
            .errors
            .insert(0, format!("{problem}; use --speed 1 without clock faults"));
        (results.system_error, results.ended) = (None, Vec::new());
        acceleration
            .into_iter()
            .for_each(|it| it.note_bypass(problem.clone()));
    } else if let Some(acceleration) = acceleration {
        let have_faults_begun = run.plan.faults.schedule.events.is_empty() || !run.faults.is_empty();
        acceleration.qualify(assessment, &mut results.claims, have_faults_begun);
    }
}

/// Adds the findings and warnings of the faster run. What did not recur remains unconfirmed.
fn carry_over(faster: &Repetition, assessment: &mut Assessment) {
    match &faster.assessment {
        Ok(earlier) => assessment.absorb(earlier, &faster.directory),
        Err(error) => assessment.errors.push(format!(
            "the results of the faster run {} cannot be read: {error}; run the test again",
            faster.directory.display()
        )),
    }
}
