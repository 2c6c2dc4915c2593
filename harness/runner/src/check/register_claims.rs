//! Checks claims on the compact history of registers.

use splitbrain_check::{
    CheckOptions, Input, Naming, Operations, Outcome, Registers, check, counterexample, held_over,
};
use splitbrain_checker::consistency::{Consistency, FinalState, Models};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{Action, History};
use splitbrain_checker::lost_writes::{Circumstances, LostWrites};
use splitbrain_checker::staleness::staleness;
use splitbrain_checker::versions::Ordered;
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample};

use super::claim_checker::{ClaimChecker, Context};
use super::invariants::{DURABILITY, judge_numbering};
use super::results;
use super::sessions::{clients_moved, is_reportable};
use crate::config::catalog;
use crate::failure::Result;

/// The reason of a claim that had no chance to be violated.
pub(super) fn too_few_reads(reads: u64) -> String {
    format!("too few reads to check: {reads}")
}

pub(super) struct RegisterClaims<'a> {
    recorded: &'a History,
    operations: &'a Operations,
    ordered: Ordered<'a>,
    context: Context<'a>,
    is_measured: bool,
}

impl<'a> RegisterClaims<'a> {
    pub(super) fn new(recorded: &'a History, operations: &'a Operations, context: Context<'a>) -> Self {
        Self {
            recorded,
            operations,
            ordered: Ordered::new(recorded, context.versions, !context.is_user_system),
            context,
            is_measured: true,
        }
    }

    pub(super) fn without_measurements(self) -> Self {
        Self {
            is_measured: false,
            ..self
        }
    }

    fn part(&self, modes: &[usize]) -> History {
        self.ordered.history.filter(|op| {
            op.action != Action::Read || op.read_mode.is_some_and(|mode| modes.contains(&mode.0.into()))
        })
    }

    /// `None` while the run is in progress, because a write may still reappear.
    fn circumstances(&self, limits: &CheckOptions) -> Option<Circumstances> {
        let times = limits
            .run
            .as_ref()
            .filter(|_| self.context.is_complete && !self.context.modes.is_empty())?;
        Some(self.context.circumstances(self.ordered.versions, times))
    }

    /// A lost write. A read mode that claims convergence reports by itself what the final reads lack after the wait for that.
    fn check_durability(
        &self,
        system: &str,
        has_violation: bool,
        limits: &CheckOptions,
    ) -> Option<(Claim, Counterexample)> {
        let (history, run) = (&*self.ordered.history, self.circumstances(limits)?);
        let after_convergence = || {
            let mut claims = self
                .context
                .modes
                .iter()
                .filter_map(|mode| catalog::model(&mode.claim).ok());
            let from_ns = limits
                .run
                .as_ref()?
                .final_state_ns
                .filter(|_| claims.all(|claim| !claim.implies(Consistency::Eventual)))?;
            FinalState::new(history, run.versions, from_ns).losses().next()
        };
        // A witness only explains a violation. What no claim forbids may be the system's design.
        let witnessed = has_violation.then(|| LostWrites::find(history, &run).counterexample());
        let lost = witnessed.flatten().or_else(after_convergence)?;
        let found = Counterexample {
            model: DURABILITY.claim.to_owned(),
            ..counterexample::of_registers(&lost, DURABILITY.of, Consistency::Eventual)
        };
        Some((DURABILITY.broken(system, lost.reason, found.ops.clone()), found))
    }

    /// Each check of registers has the whole time limit.
    fn models<'p>(&self, part: &'p History, limits: &CheckOptions) -> Models<'p> {
        Models::new(
            part,
            self.ordered.versions.unwrap_or_default(),
            &limits.renewed().limits(),
        )
    }
}

impl ClaimChecker for RegisterClaims<'_> {
    fn check(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Result<Outcome> {
        let (model, part) = (catalog::model(claim)?, self.part(modes));
        let naming = self
            .circumstances(limits)
            .map(|run| Naming::new(&self.ordered.history, run));
        let registers = Registers {
            naming: naming.as_ref(),
            ..Registers::new(&part, self.ordered.versions)
        };
        // Each check of registers has the whole time limit.
        let checked = check(Input::Registers(registers), &model.into(), &limits.renewed())?;
        let class = checked.anomaly.as_ref().and_then(|name| name.parse().ok());
        let class = class.unwrap_or(AnomalyClass::SessionOrderViolation);
        Ok(Outcome {
            reason: results::explain_shared_versions(&self.ordered, model, checked.verdict, checked.reason),
            anomaly: checked.counterexample.is_some().then(|| class.name().to_owned()),
            ..checked
        })
    }

    /// Linearizable read modes expose one register, so one order must explain the reads of all. The weaker models say nothing across
    /// modes.
    fn is_joint(&self, claim: &str) -> bool {
        claim == Consistency::Linearizable.name()
    }

    fn too_few_reads(&self, reads: u64) -> String {
        too_few_reads(reads)
    }

    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &CheckOptions) {
        let part = self.part(modes);
        if claim.verdict == ClaimVerdict::Valid {
            claim.reason = held_over(&part);
        }
        if !self.is_measured {
            return;
        }
        if has_enough_reads {
            let strongest = strongest(
                &self.models(&part, limits),
                claim,
                clients_moved(self.operations, modes),
            );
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

    fn invariant_violations(
        &self,
        system: &str,
        has_violation: bool,
        limits: &CheckOptions,
    ) -> Vec<(Claim, Counterexample)> {
        let Context {
            is_user_system,
            versions,
            ..
        } = self.context;
        let numbering = judge_numbering(system, is_user_system, self.recorded, versions);
        self.check_durability(system, has_violation, limits)
            .into_iter()
            .chain(numbering)
            .collect()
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
