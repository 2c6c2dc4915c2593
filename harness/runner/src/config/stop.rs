//! When a run stops at its first violation by default.

use super::plan::Plan;
use super::unpromised_by;
use crate::workload::ops::OWN_RULE;
use splitbrain_checker::consistency::Consistency;

impl Plan {
    /// Whether the first violation answers all that the test asks, so that `run` need not complete its default schedule.
    #[must_use]
    pub fn is_decided_by_a_violation(&self) -> bool {
        let has_one_claim = matches!(&self.read_modes[..], [mode] if self.is_prefix_closed(&mode.claim))
            && self.options.availability.is_none()
            && !self.spec().has_suite()
            && matches!(unpromised_by(self), Ok(None));
        // Only registers are checked incrementally.
        self.faults.is_paced && self.load.has_derived_time_limit && self.ops().is_none() && has_one_claim
    }

    /// Whether a prefix of a run that violates this claim proves that the whole run does.
    pub(crate) fn is_prefix_closed(&self, claim: &str) -> bool {
        match self.ops() {
            _ if claim == Consistency::Linearizable.name() => true,
            // The weaker models are checked by versions, and those of a user's system may turn out to define no order.
            None => self.has_exact_versions(),
            // Most isolation levels ignore real time, so a later write may explain an earlier read. `eventual` is about the end.
            Some(ops) => claim == OWN_RULE && ops.model.is_rule_prefix_closed(),
        }
    }
}
