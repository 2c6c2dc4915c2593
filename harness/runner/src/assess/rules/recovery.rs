//! After healing, the statuses of the nodes must converge. It is a violation if they never do, and a gap if they are late.

use splitbrain_reports::results::Condition;

use crate::assess::Recording;
use crate::assess::names::RECOVERED;
use crate::assess::outcome::{Outcome, condition, conditions, violation};
use crate::check::invariants::RECOVERY;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let mut outcomes = conditions(converged(run));
    if let Some(failure) = run.facts.recovery.as_ref().and_then(|it| it.failure.as_ref()) {
        outcomes.extend(violation(&RECOVERY, &run.plan.system, failure, |finding| {
            let unserved = run.facts.unserved.iter();
            finding
                .evidence
                .extend(unserved.flat_map(|it| it.sentences(&run.plan)));
        }));
    }
    outcomes
}

fn converged(run: &Recording) -> Option<Condition> {
    let advice = || {
        format!(
            "if the system is only slow, give --failover-time: recovery may take six times that. Otherwise {}",
            run.see_logs()
        )
    };
    Some(condition(
        RECOVERED,
        "the cluster converged at the end",
        &run.facts.recovery.as_ref()?.doubts,
        advice,
    ))
}
