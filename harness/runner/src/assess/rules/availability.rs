//! The share of requests that `--availability` states must succeed.

use splitbrain_reports::assessment::Gap;

use super::completeness;
use crate::assess::Recording;
use crate::assess::outcome::{Outcome, condition, conditions, violation};
use crate::check::invariants::AVAILABILITY;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let (plan, facts, served) = (&run.plan, &run.facts, &run.examined.served);
    let Some(required) = plan.options.availability else {
        return Vec::new();
    };
    let is_undisturbed = facts.errors.is_empty()
        && run.errors.is_empty()
        && facts.client_errors.client_failure.is_none()
        && facts.teardown.out_of_space.is_none()
        && facts.crashes.is_empty()
        && facts.corrupt_response.is_none()
        && completeness::is_history_intact(run)
        && facts.host_too_slow.is_none()
        && !run.is_interrupted();
    let mut outcomes = match served.shortfall(required) {
        None => Vec::new(),
        Some(shortfall) if is_undisturbed => violation(&AVAILABILITY, &plan.system, &shortfall, |_| {}),
        Some(shortfall) => {
            let detail = format!("{shortfall}; a crash, an error or a signal may explain that");
            vec![Outcome::Gap(Gap::new(AVAILABILITY.of, detail, None))]
        }
    };
    let met = "enough requests succeeded without waiting for a fault to end";
    let advice = || {
        format!(
            "give a --fault-time longer than --op-timeout (now {}), and enough --concurrency for the rate",
            plan.load.op_timeout
        )
    };
    outcomes.extend(conditions([condition(
        "availability-tested",
        met,
        served.doubt(required).as_slice(),
        advice,
    )]));
    outcomes
}
