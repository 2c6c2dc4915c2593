//! Checks registers. Runs, native files and the files of other tools all get their verdict here.

use std::borrow::Cow;

use splitbrain_checker::call::Calls;
use splitbrain_checker::certificate::certify;
use splitbrain_checker::codec::{Imported, Placeholders};
use splitbrain_checker::consistency::{Consistency, Models};
use splitbrain_checker::counterexample::AnomalyClass;
use splitbrain_checker::history::{History, Op, VersionScope};
use splitbrain_checker::linearizable::Verdict;
use splitbrain_checker::model::BadCall;
use splitbrain_reports::results::{ClaimVerdict, Counterexample};

use super::anomaly_names::Naming;
use super::counterexample::of_same_ops;
use super::explanation::Explanation;
use super::weak_models::{self, ByVersions};
use super::{Certified, JudgeOptions, Judged, Left, observations, results};

/// Checks a history of registers, whatever its read modes. `naming` is that of the run which it is a part of.
#[must_use]
pub fn judge_registers(
    history: &History,
    versions: VersionScope,
    naming: Option<&Naming<'_>>,
    mode: Option<&str>,
    consistency: Consistency,
    options: &JudgeOptions,
) -> Judged {
    let mut checked = match history.ops.is_empty() {
        true => Judged::unknown(0, "there are no ops to check"),
        false => check(history, versions, naming, mode, consistency, options),
    };
    checked.weaken(observations::of_registers(history));
    checked.read_mode = mode.map(str::to_owned);
    checked
}

/// The same without asking whether the history could have failed, which a run decides by its own evidence.
pub(super) fn check(
    history: &History,
    versions: VersionScope,
    naming: Option<&Naming<'_>>,
    mode: Option<&str>,
    wanted: Consistency,
    options: &JudgeOptions,
) -> Judged {
    let by_versions = |options: &JudgeOptions| by_versions(history, versions, naming, mode, wanted, options);
    if wanted == Consistency::Linearizable {
        return by_versions(options);
    }
    // The result of a check by values refers to positions in `history`, which may be a part.
    let calls = || Cow::Owned(weak_models::calls_of(history, wanted));
    let compact = (
        Some(&by_versions as ByVersions<'_>),
        has_order(history, versions, wanted, options),
    );
    let checked = weak_models::check(calls, compact, wanted, options);
    let mut checked = checked.unwrap_or_else(|bad| Judged::unknown(history.ops.len(), &bad.to_string()));
    let is_by_values = checked
        .explanation
        .as_ref()
        .and_then(Explanation::shape)
        .is_none();
    if let Some(found) = checked.counterexample.as_mut().filter(|_| is_by_values) {
        mode.unwrap_or_default().clone_into(&mut found.read_mode);
        for op in &mut found.ops {
            op.index = history.index_of(op.index as usize).0.into();
        }
    }
    if checked.verdict == ClaimVerdict::Valid {
        checked.reason = results::reason(&Verdict::Valid, history);
    }
    checked
}

/// Checks the calls of a file, whose keys, values and processes may have any type.
pub(super) fn check_named(
    read: &Imported,
    calls: &Calls,
    wanted: Consistency,
    options: &JudgeOptions,
) -> Result<Judged, BadCall> {
    let (mut names, versions) = (
        Placeholders::default(),
        read.versions.unwrap_or(VersionScope::None),
    );
    let history = read.numbered_registers(&mut names);
    let by_versions = history.as_ref().map(|history| {
        |options: &JudgeOptions| {
            let mut checked = by_versions(
                history,
                versions,
                None,
                None,
                wanted,
                &options.with_certificate(false),
            );
            checked.reason = names.restore(&checked.reason);
            checked.counterexample = checked.counterexample.map(|found| Counterexample {
                reason: checked.reason.clone(),
                ..of_same_ops(calls, &found)
            });
            checked
        }
    });
    let mut checked = match &by_versions {
        Some(check) if wanted == Consistency::Linearizable => check(options),
        None if wanted == Consistency::Linearizable => Judged::empty(calls.calls.len(), ClaimVerdict::Valid),
        _ => {
            let has_order = history
                .as_ref()
                .is_some_and(|it| has_order(it, versions, wanted, options));
            let by_versions = by_versions.as_ref().map(|check| check as ByVersions<'_>);
            weak_models::check(|| Cow::Borrowed(calls), (by_versions, has_order), wanted, options)?
        }
    };
    if checked.verdict == ClaimVerdict::Valid && history.is_none() && read.versions.is_some() {
        checked = Judged::unknown(
            calls.calls.len(),
            "its values show no violation, but its versions cannot be checked if a register is deleted or does not \
             start as nil; record the values without versions",
        );
    }
    Ok(checked)
}

/// Whether the compact form is likely to decide `wanted`: it has versions, or is not even legal.
fn has_order(history: &History, versions: VersionScope, wanted: Consistency, options: &JudgeOptions) -> bool {
    let has_version = |op: &Op| op.version.is_some_and(|version| version.0 > 0);
    wanted == Consistency::Legal
        || versions != VersionScope::None && history.ops.iter().any(has_version)
        || Models::new(history, versions, &options.for_part(4).limits()).holds(Consistency::Legal)
            == Some(false)
}

/// Checks linearizability, or a weaker model in the order of the versions.
fn by_versions(
    history: &History,
    versions: VersionScope,
    naming: Option<&Naming<'_>>,
    mode: Option<&str>,
    wanted: Consistency,
    options: &JudgeOptions,
) -> Judged {
    let mut checked = Models::new(history, versions, &options.limits()).check(wanted);
    if let Some(naming) = naming {
        checked = naming.name(checked);
    }
    if let Verdict::Invalid(found) = &mut checked
        && found.class == AnomalyClass::NoLinearization
    {
        let steps = found
            .explain_cycle(history)
            .into_iter()
            .filter(|step| step.depth == 0);
        let steps: Vec<String> = steps.map(|step| step.text).collect();
        if !steps.is_empty() {
            found.reason = format!("{}: {}", found.reason, steps.join("; "));
        }
    }
    let found = checked.counterexample();
    // With several modes, the certificate of a pass comes from the check of all their reads together.
    let is_last = found.is_some() || mode == options.read_mode();
    let certificate = (options.certifies() && is_last).then(|| certify(history, &checked, &options.limits()));
    Judged {
        certificate: certificate.map(Certified::Linearizability),
        reason: results::reason(&checked, history),
        undecided: match &checked {
            Verdict::Unknown(reason) => Left::of(reason),
            _ => None,
        },
        counterexample: found.map(|found| results::counterexample(found, mode.unwrap_or(""), wanted)),
        explanation: found.map(|found| Explanation::of_registers(history, found)),
        ..Judged::empty(history.ops.len(), results::claim_verdict(&checked))
    }
}
