//! What a rule returns.

use splitbrain_reports::assessment::{Finding, Gap, Limit, Warning};
use splitbrain_reports::results::{Claim, Condition, RunResults};

use super::findings;
use crate::check::invariants::Rule;

/// One result of a rule. A rule that held and has no condition returns none.
#[derive(Debug)]
pub(super) enum Outcome {
    Claim(Claim),
    Finding(Finding),
    Warning(Warning),
    Error(String),
    /// If it is not met, it is also a gap, or a limit if it is not required.
    Condition(Condition),
    Gap(Gap),
    Limit(Limit),
}

impl Outcome {
    pub(super) fn add_to(self, results: &mut RunResults) {
        let assessment = &mut results.assessment;
        match self {
            Self::Claim(claim) => results.claims.push(claim),
            Self::Finding(finding) => assessment.findings.push(finding),
            Self::Warning(warning) => assessment.warnings.push(warning),
            Self::Error(error) if assessment.errors.contains(&error) => {}
            Self::Error(error) => assessment.errors.push(error),
            Self::Gap(gap) => assessment.gaps.push(gap),
            Self::Limit(limit) => assessment.limits.push(limit),
            Self::Condition(condition) => {
                let (name, detail, advice) = (&condition.name, &condition.detail, condition.advice.clone());
                match (condition.met, condition.required) {
                    (true, _) => {}
                    (false, true) => assessment.gaps.push(Gap::new(name, detail, advice)),
                    (false, false) => assessment.limits.push(Limit::of_run(name, detail, advice)),
                }
                results.evidence.push(condition);
            }
        }
    }
}

pub(super) fn conditions(all: impl IntoIterator<Item = Condition>) -> Vec<Outcome> {
    all.into_iter().map(Outcome::Condition).collect()
}

/// The claim and the finding for a violated rule about the cluster.
pub(super) fn violation(
    rule: &Rule,
    system: &str,
    reason: &str,
    amend: impl FnOnce(&mut Finding),
) -> Vec<Outcome> {
    let claim = rule.broken(system, reason.to_owned(), Vec::new());
    let mut finding = findings::of_claim(&claim);
    amend(&mut finding);
    vec![Outcome::Claim(claim), Outcome::Finding(finding)]
}

/// A required condition that is met if there are no `problems`.
pub(super) fn condition(
    name: &str,
    met: &str,
    problems: &[String],
    advice: impl FnOnce() -> String,
) -> Condition {
    Condition {
        name: name.to_owned(),
        met: problems.is_empty(),
        required: true,
        detail: match problems.is_empty() {
            true => met.to_owned(),
            false => problems.join("; "),
        },
        advice: (!problems.is_empty()).then(advice),
    }
}
