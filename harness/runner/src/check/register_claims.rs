//! Checks claims on the compact history of registers.

use splitbrain_checker::consistency::{Consistency, FinalState, Models};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{Action, History, VersionScope};
use splitbrain_checker::linearizable::Verdict;
use splitbrain_checker::staleness::staleness;
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample};

use super::anomaly_names::Naming;
use super::claim_checker::{ClaimChecker, Context, Finding};
use super::explanation::Explanation;
use super::invariants::{DURABILITY, judge_numbering};
use super::sessions::{clients_moved, is_reportable};
use super::{JudgeOptions, registers, results};
use crate::config::catalog;
use crate::failure::Result;

/// The reason of a claim that had no chance to be violated.
pub(super) fn too_few_reads(reads: u64) -> String {
    format!("too few reads to check: {reads}")
}

pub(super) struct RegisterClaims<'a> {
    recorded: &'a History,
    ordered: Ordered<'a>,
    context: Context<'a>,
}

impl<'a> RegisterClaims<'a> {
    pub(super) fn new(recorded: &'a History, context: Context<'a>) -> Self {
        Self {
            recorded,
            ordered: Ordered::new(recorded, context.versions, !context.is_user_system),
            context,
        }
    }

    fn part(&self, modes: &[usize]) -> History {
        self.ordered.history.filter(|op| {
            op.action != Action::Read || op.read_mode.is_some_and(|mode| modes.contains(&mode.0.into()))
        })
    }

    /// What the final reads show, if the run has waited for its registers to converge.
    fn final_state<'p>(&self, part: &'p History, limits: &JudgeOptions) -> Option<FinalState<'p>> {
        let versions = self.ordered.versions.unwrap_or(VersionScope::None);
        Some(FinalState::new(part, versions, limits.final_state_ns?))
    }

    /// A lost write that no claim has reported.
    fn check_durability(&self, system: &str, limits: &JudgeOptions) -> Option<(Claim, Counterexample)> {
        let mut claims = self
            .context
            .modes
            .iter()
            .filter_map(|mode| catalog::model(&mode.claim).ok());
        claims
            .all(|claim| !claim.implies(Consistency::Eventual))
            .then_some(())?;
        let lost = self.final_state(&self.ordered.history, limits)?.losses().next()?;
        let found = Counterexample {
            model: DURABILITY.claim.to_owned(),
            ..results::counterexample(&lost, DURABILITY.of, Consistency::Eventual)
        };
        Some((DURABILITY.broken(system, lost.reason, found.ops.clone()), found))
    }

    /// Each check of registers has the whole time limit.
    fn models<'p>(&self, part: &'p History, limits: &JudgeOptions) -> Models<'p> {
        Models::new(
            part,
            self.ordered.versions.unwrap_or_default(),
            &limits.undivided(),
        )
    }
}

impl ClaimChecker for RegisterClaims<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> Result<Finding> {
        let (mut model, part) = (catalog::model(claim)?, self.part(modes));
        if let (Consistency::Eventual, Some(state)) = (model, self.final_state(&part, limits)) {
            match state.divergences().next() {
                Some(found) => {
                    return Ok(Finding {
                        verdict: ClaimVerdict::Invalid,
                        reason: found.reason.clone(),
                        allowed: Vec::new(),
                        anomaly: Some(found.class.name().to_owned()),
                        shape: None,
                        counterexample: Some(results::counterexample(&found, "", model)),
                    });
                }
                None => model = Consistency::Legal,
            }
        }
        let naming = Naming::new(&self.ordered.history, self.ordered.versions, self.context.modes);
        let versions = self.ordered.versions.unwrap_or_default();
        // Each check of registers has the whole time limit.
        let checked = registers::check(&part, versions, Some(&naming), None, model, &limits.renewed());
        let explanation = checked.explanation.as_ref();
        let class = explanation.and_then(|it| it.class()?.parse().ok());
        let class = class.unwrap_or(AnomalyClass::SessionOrderViolation);
        Ok(Finding {
            verdict: checked.verdict,
            reason: results::explain_shared_versions(&self.ordered, model, checked.verdict, checked.reason),
            allowed: Vec::new(),
            anomaly: checked.counterexample.is_some().then(|| class.name().to_owned()),
            shape: explanation.and_then(Explanation::shape).map(str::to_owned),
            counterexample: checked.counterexample,
        })
    }

    fn is_violated(&self, claim: &str, modes: &[usize], limits: &JudgeOptions) -> bool {
        let part = self.part(modes);
        catalog::model(claim).is_ok_and(|model| self.models(&part, limits).holds(model) == Some(false))
    }

    /// Linearizable read modes expose one register, so one order must explain the reads of all. The weaker models say nothing across
    /// modes.
    fn is_joint(&self, claim: &str) -> bool {
        claim == Consistency::Linearizable.name()
    }

    fn too_few_reads(&self, reads: u64) -> String {
        too_few_reads(reads)
    }

    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &JudgeOptions) {
        let part = self.part(modes);
        if claim.verdict == ClaimVerdict::Valid {
            claim.reason = results::reason(&Verdict::Valid, &part);
        }
        if has_enough_reads {
            let strongest = strongest(&self.models(&part, limits), claim, clients_moved(&part, modes));
            claim.strongest_model = strongest.map(|model| model.name().to_owned());
        }
        let measured = staleness(&part);
        claim.staleness = results::figures(&measured);
        let of_load = measured.summary_of(|read| limits.is_of_load(read.invoked_ns));
        results::set_rates(&mut claim.staleness, &of_load);
        if modes.len() == 1 {
            claim.staleness = results::with_atomicity(std::mem::take(&mut claim.staleness), &part);
        }
    }

    fn invariant_violation(&self, system: &str, limits: &JudgeOptions) -> Option<(Claim, Counterexample)> {
        let Context {
            is_user_system,
            versions,
            ..
        } = self.context;
        judge_numbering(system, is_user_system, self.recorded, versions)
            .or_else(|| self.check_durability(system, limits))
    }
}

/// The strongest model that holds. It is unknown if a stronger one cannot be decided.
fn strongest(models: &Models<'_>, checked: &Claim, have_moved: bool) -> Option<Consistency> {
    let candidates = Consistency::ALL.into_iter();
    for candidate in candidates.filter(|model| is_reportable(*model, &checked.claim, have_moved)) {
        let holds = match checked.verdict {
            _ if candidate.name() != checked.claim => models.holds(candidate)?,
            ClaimVerdict::Valid => true,
            ClaimVerdict::Invalid => false,
            ClaimVerdict::Unknown => return None,
        };
        if holds {
            return Some(candidate);
        }
    }
    None
}
