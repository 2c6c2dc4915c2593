//! The findings for which a disk, and not the system, may be responsible.

use splitbrain_reports::assessment::FindingKind;
use splitbrain_reports::results::RunResults;

use crate::assess::Recording;
use crate::check::invariants::RECOVERY;

pub(super) fn apply(run: &Recording, results: &mut RunResults) {
    let findings = &mut results.assessment.findings;
    if run.facts.teardown.out_of_space.is_some() {
        for finding in findings
            .iter_mut()
            .filter(|it| it.kind == FindingKind::Crash || it.subject == RECOVERY.of)
        {
            finding.mark_unconfirmed("a node filled its disk, although no fault did");
        }
        (results.system_error, results.ended) = (None, Vec::new());
    }
    if let Some(why) = run.facts.restart_caveat() {
        for finding in findings.iter_mut().filter(|it| it.kind == FindingKind::Liveness) {
            finding.mark_unconfirmed(&why);
        }
    }
}
