//! Removes the gaps that are certain consequences of another one.

use splitbrain_reports::results::RunResults;

use crate::assess::Recording;
use crate::assess::names::{HISTORY_CHECKED, SPEED_SUSTAINED, TARGETS_RUNNING, UNDECIDED};
use crate::assess::rules::{completeness, host_capacity};

pub(super) fn apply(run: &Recording, results: &mut RunResults) {
    let (gaps, evidence) = (&mut results.assessment.gaps, &mut results.evidence);
    let is_starved = gaps.iter().any(|it| it.name == SPEED_SUSTAINED);
    if let Some(cause) = completeness::gap(run).or_else(|| host_capacity::gap(run)) {
        gaps.retain(|it| *it == cause || it.name == UNDECIDED && cause.name != HISTORY_CHECKED);
    } else if is_starved {
        // A later run that sustains its speed closes only the gaps that starvation can cause.
        gaps.retain(|it| [SPEED_SUSTAINED, TARGETS_RUNNING, UNDECIDED].contains(&it.name.as_str()));
    }
    // No other option helps such a run.
    if is_starved || run.has_ended_early() {
        let others = evidence.iter_mut().filter(|it| it.name != SPEED_SUSTAINED);
        for condition in others {
            condition.advice = None;
            gaps.iter_mut()
                .filter(|it| it.name == condition.name)
                .for_each(|it| it.advice = None);
        }
    }
}
