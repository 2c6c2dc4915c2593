//! What a run has checked without finding anything, which decides whether it could have shown a bug.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::results::{ClaimVerdict, JOINT, RunResults};

use super::{Faults, Symptom};
use crate::blame::is_of_cluster;

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Checks {
    /// The types of fault that took effect.
    pub(crate) faults: Faults,
    /// Each read mode with a claim that held.
    pub(crate) claims: BTreeSet<(String, String)>,
    /// The titles of the assertions, test commands and forbidden patterns.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) assertions: BTreeSet<String>,
}

impl Checks {
    pub(super) fn of(results: &RunResults) -> Self {
        let effective = results.faults.iter().filter(|it| it.took_effect());
        let held = results
            .claims
            .iter()
            .filter(|it| it.verdict == ClaimVerdict::Valid);
        Self {
            faults: effective.map(|it| it.kind.clone()).collect(),
            claims: held.map(|it| (it.read_mode.clone(), it.claim.clone())).collect(),
            assertions: results.assertions.iter().map(|it| it.title()).collect(),
        }
    }

    /// Those of a complete run, unless a finding may have hidden other bugs. A failed assertion hides none.
    pub(crate) fn of_clean_run(results: &RunResults) -> Option<Self> {
        let mut checks = Self::of(results);
        for finding in &results.assessment.findings {
            if finding.kind != FindingKind::Assertion {
                return None;
            }
            checks.assertions.remove(&finding.subject);
        }
        Some(checks)
    }

    /// Whether they include the claim or the assertion that a symptom violates.
    pub(crate) fn cover(&self, symptom: &Symptom) -> bool {
        let holds = |subject: &str, rule: &String| {
            let mut modes = subject.split(JOINT);
            modes.all(|mode| self.claims.contains(&(mode.to_owned(), rule.clone())))
        };
        match symptom {
            Symptom::Updates => !self.claims.is_empty(),
            Symptom::StaleReads { subject, rule } | Symptom::MissedWrites { subject, rule } => {
                holds(subject, rule)
            }
            Symptom::Other {
                kind, subject, rule, ..
            } => match kind {
                // The claims of the cluster are listed only when they are violated.
                FindingKind::Violation => is_of_cluster(subject) || holds(subject, rule),
                FindingKind::Assertion => self.assertions.contains(subject),
                _ => true,
            },
        }
    }
}
