//! Registers: the verdict on them, in the words of the results.

use splitbrain_checker::certificate::certify;
use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{History, VersionScope};
use splitbrain_checker::linearizable::{UnknownReason, Verdict};
use splitbrain_reports::results::ClaimVerdict;

use super::anomaly_names::Naming;
use super::explanation::Explanation;
use super::results;
use super::{Certified, JudgeOptions, Judged, Left, observations};

/// Judges a history of registers, whatever its read modes. `naming` is that of the run which it is a part of.
#[must_use]
pub fn judge_registers(
    history: &History,
    versions: VersionScope,
    naming: Option<&Naming<'_>>,
    mode: Option<&str>,
    consistency: Consistency,
    options: &JudgeOptions,
) -> Judged {
    let judged = Judged {
        read_mode: mode.map(str::to_owned),
        reason: "there are no ops to check".to_owned(),
        ..Judged::empty(history.ops.len(), ClaimVerdict::Unknown)
    };
    if history.ops.is_empty() {
        return judged;
    }
    let mut checked = Models::new(history, versions, &options.limits()).check(consistency);
    if let Some(naming) = naming {
        checked = naming.name(checked);
    }
    if let Verdict::Invalid(found) = &mut checked
        && found.class == AnomalyClass::NoLinearization
    {
        let steps = found
            .cycle_in_words(history)
            .into_iter()
            .filter(|step| step.depth == 0);
        let steps: Vec<String> = steps.map(|step| step.text).collect();
        if !steps.is_empty() {
            found.reason = format!("{}: {}", found.reason, steps.join("; "));
        }
    }
    let found = checked.counterexample();
    // Of several modes the reads of all together show it, once those of each have.
    let is_last = found.is_some() || mode == options.read_mode();
    let warnings = match checked {
        Verdict::Valid => observations::of_registers(history)
            .into_iter()
            .map(str::to_owned)
            .collect(),
        _ => Vec::new(),
    };
    let certificate = (options.certifies() && is_last).then(|| certify(history, &checked, &options.limits()));
    Judged {
        certificate: certificate.map(Certified::Linearizability),
        warnings,
        verdict: results::claim_verdict(&checked),
        reason: results::reason(&checked, history),
        undecided: match &checked {
            Verdict::Unknown(UnknownReason::Spent(undecided)) => Some(Left::new(undecided)),
            _ => None,
        },
        counterexample: found.map(|found| results::counterexample(found, mode.unwrap_or(""), consistency)),
        explanation: found.map(|found| Explanation::of_registers(history, found)),
        ..judged
    }
}
