//! What checking a claim needs to know about the representation of a history.

use splitbrain_check::{CheckOptions, Outcome, RunTimes};
use splitbrain_checker::history::VersionScope;
use splitbrain_checker::lost_writes::Circumstances;
use splitbrain_reports::results::{Claim, ClaimVerdict, Counterexample};

use crate::config::plan::JudgedMode;
use crate::failure::Result;

/// What is known about the run of a history.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    /// Its read modes and their claims.
    pub modes: &'a [JudgedMode],
    /// The scope of the system's versions, if that is known.
    pub versions: Option<VersionScope>,
    /// Whether a file describes the system. It may then give one version to concurrent writes.
    pub is_user_system: bool,
    /// Whether a fault skewed the clocks of nodes.
    pub has_clock_faults: bool,
    /// Whether the run has ended.
    pub is_complete: bool,
}

impl Context<'_> {
    /// What decides whether the writes of its registers were lost. `versions` is the scope in which their versions are ordered.
    #[must_use]
    pub fn circumstances(&self, versions: Option<VersionScope>, times: &RunTimes) -> Circumstances {
        Circumstances {
            versions: versions.unwrap_or(VersionScope::None),
            is_linearizable: self.modes.iter().map(JudgedMode::is_linearizable).collect(),
            load_end_ns: times.load_end_ns,
            reading_again_ns: times.reading_again_ns,
            faults: times.faults.clone(),
        }
    }
}

/// Checks claims on one history. `modes` selects the reads of these read modes, and all updates. Omitting reads is sound, because an
/// order that explains all operations explains any subset that keeps the updates.
pub trait ClaimChecker {
    /// Checks a claim, and explains a violation.
    ///
    /// # Errors
    /// If the claim is unknown, or an operation is not one of the workload.
    fn check(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> Result<Outcome>;

    /// Whether the claim is certainly violated, where no explanation is needed.
    fn is_violated(&self, claim: &str, modes: &[usize], limits: &CheckOptions) -> bool {
        let finding = self.check(claim, modes, &limits.verdict_only());
        finding.is_ok_and(|finding| finding.verdict == ClaimVerdict::Invalid)
    }

    /// Whether read modes that all make this claim must also satisfy it together.
    fn is_joint(&self, claim: &str) -> bool;

    /// Why so few successful reads are not enough for a verdict.
    fn too_few_reads(&self, reads: u64) -> String;

    /// Adds what else is known about these modes, such as staleness and the strongest model that held.
    fn describe(&self, claim: &mut Claim, modes: &[usize], has_enough_reads: bool, limits: &CheckOptions);

    /// The violations of what every system guarantees, whatever its read modes claim. `has_violation` says whether
    /// one of those claims is violated.
    fn invariant_violations(
        &self,
        _system: &str,
        _has_violation: bool,
        _limits: &CheckOptions,
    ) -> Vec<(Claim, Counterexample)> {
        Vec::new()
    }
}
