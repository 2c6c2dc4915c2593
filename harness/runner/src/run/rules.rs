//! The rules about a cluster as a whole. `None` means that a rule does not apply, or that a condition reports on it.

use splitbrain_reports::assessment::{Assessment, Finding, Gap, Limit, RuleOutcome, Warning};
use splitbrain_reports::results::{Claim, NemesisEvent};

use super::examine::Examined;
use super::record::Recorded;
use crate::check::invariants::{AVAILABILITY, ELECTION, RECOVERY, REPLICATION, Rule, SERVICE};
use crate::cluster::replicas::Comparison;
use crate::config::test_file::Test;
use crate::verdict::{elections, findings};

/// What the rules examine, and where their results go.
pub(super) struct ClusterRules<'a> {
    pub(super) test: &'a Test,
    pub(super) recorded: &'a Recorded,
    pub(super) assessment: &'a mut Assessment,
    /// A violated rule is also one of these.
    pub(super) claims: &'a mut Vec<Claim>,
}

impl ClusterRules<'_> {
    pub(super) fn check(mut self, examined: &Examined, replicas: &Comparison, nemesis: &[NemesisEvent]) {
        let outcomes = [
            self.replication(replicas),
            self.recovery(),
            self.availability(examined),
            self.elections(nemesis),
        ];
        for outcome in outcomes.into_iter().flatten() {
            self.assessment.record(outcome);
        }
    }

    fn violate(&mut self, rule: &Rule, reason: &str) -> Finding {
        let claim = rule.broken(&self.test.system, reason.to_owned(), Vec::new());
        let finding = findings::of_claim(&claim);
        self.claims.push(claim);
        finding
    }

    /// It applies to a cluster whose final reads were made, or whose digests differed before.
    fn replication(&mut self, replicas: &Comparison) -> Option<RuleOutcome> {
        if let Some(difference) = &replicas.difference {
            return Some(RuleOutcome::Violated(self.violate(&REPLICATION, difference)));
        }
        self.recorded
            .after
            .final_reads
            .as_ref()
            .filter(|_| self.test.nodes.len() > 1)?;
        let detail = "the data of the nodes was not compared, because they report no digests";
        Some(match replicas.compared {
            0 => RuleOutcome::OutOfScope(Limit::of_run("replicas-compared", detail, None)),
            _ => RuleOutcome::Held,
        })
    }

    /// Whether the statuses converged, and the clients were served again. The condition `recovered` reports late statuses.
    fn recovery(&mut self) -> Option<RuleOutcome> {
        let after = &self.recorded.after;
        let failure = after.recovery.as_ref().and_then(|it| it.failure.as_ref());
        let mut outcome = match (failure, &after.unserved) {
            (Some(failure), unserved) => {
                let mut finding = self.violate(&RECOVERY, failure);
                finding
                    .evidence
                    .extend(unserved.iter().flat_map(|it| it.sentences(self.test)));
                RuleOutcome::Violated(finding)
            }
            (None, unserved) => {
                let unserved = unserved.as_ref()?;
                self.assessment.limits.extend(unserved.limits(self.test));
                unserved.outcome(self.test, |reason| self.violate(&SERVICE, reason))
            }
        };
        if let (RuleOutcome::Violated(finding), true) = (&mut outcome, after.is_out_of_space) {
            finding.mark_unconfirmed(OUT_OF_SPACE);
        }
        Some(outcome)
    }

    fn availability(&mut self, examined: &Examined) -> Option<RuleOutcome> {
        let (required, recorded) = (self.test.availability?, self.recorded);
        let Some(shortfall) = examined.served.shortfall(required) else {
            return Some(RuleOutcome::Held);
        };
        let is_complete = self.assessment.errors.is_empty()
            && recorded.deaths.is_empty()
            && recorded.after.corrupt_response.is_none()
            && recorded.after.interrupted.is_none();
        Some(match is_complete {
            true => RuleOutcome::Violated(self.violate(&AVAILABILITY, &shortfall)),
            false => {
                let detail = format!("{shortfall}; a crash, an error or a signal may explain that");
                RuleOutcome::NotChecked(Gap::new(AVAILABILITY.of, detail, None))
            }
        })
    }

    /// The first irregularity that a claim forbids is the violation, and the others are warnings. The condition
    /// `terms-reported` reports a claim that no term has tested.
    fn elections(&mut self, nemesis: &[NemesisEvent]) -> Option<RuleOutcome> {
        let mut all = elections::irregularities(self.test, nemesis);
        let first = all.iter().position(|it| it.is_violation).map(|at| all.remove(at));
        let warnings = all.into_iter().map(|it| Warning::new(it.name, it.sentence));
        self.assessment.warnings.extend(warnings);
        let first = first?;
        let mut finding = self.violate(&ELECTION, &first.sentence);
        finding.time_ns = Some(first.time_ns);
        Some(RuleOutcome::Violated(finding))
    }
}

/// Why a crash or a failed recovery is not the system's fault.
pub(super) const OUT_OF_SPACE: &str = "a node filled its disk, although no fault did";
