//! Checks registers. Runs, native files and the files of other tools all get their verdict here.

use std::borrow::Cow;

use splitbrain_checker::ClaimVerdict;
use splitbrain_checker::call::Calls;
use splitbrain_checker::certificate::certify;
use splitbrain_checker::codec::{Imported, Placeholders};
use splitbrain_checker::consistency::{Consistency, FinalState, Models};
use splitbrain_checker::counterexample::{self, AnomalyClass};
use splitbrain_checker::history::{Action, History, Op, Outcome as OpOutcome, VersionScope};
use splitbrain_checker::linearizable::Verdict;
use splitbrain_checker::model::BadCall;

use crate::counterexample::{of_registers, of_same_ops};
use crate::explanation::Explanation;
use crate::weak_models::{self, ByVersions};
use crate::{Certified, CheckOptions, Left, Outcome};
use crate::{Counterexample, Naming, RunTimes, plural};

/// A history of registers in the compact form.
#[derive(Clone, Copy)]
pub struct Registers<'a> {
    /// The operations, whatever their read modes.
    pub history: &'a History,
    /// The scope of their versions, if that is known.
    pub versions: Option<VersionScope>,
    /// Classifies a violation by the run that the operations are a part of.
    pub naming: Option<&'a Naming<'a>>,
    /// The read mode of the reads, if they were selected by it.
    pub read_mode: Option<&'a str>,
    /// Whether a check of all read modes follows, which provides the certificate of a pass.
    pub is_preliminary: bool,
}

impl<'a> Registers<'a> {
    /// A whole history.
    #[must_use]
    pub fn new(history: &'a History, versions: Option<VersionScope>) -> Self {
        Self {
            history,
            versions,
            naming: None,
            read_mode: None,
            is_preliminary: false,
        }
    }
}

/// The reason of a model that held.
#[must_use]
pub fn held_over(history: &History) -> String {
    let is_ok_read = |op: &&Op| op.outcome == OpOutcome::Ok && op.action == Action::Read;
    let reads = history.ops.iter().filter(is_ok_read).count();
    format!(
        "held over {}, {reads} of them ok reads",
        plural(history.ops.len() as u64, "op")
    )
}

/// Checks a history that is not a part of a run.
pub(crate) fn check_file(registers: Registers<'_>, wanted: Consistency, options: &CheckOptions) -> Outcome {
    let mut checked = match registers.history.ops.is_empty() {
        true => Outcome::unknown(0, "there are no ops to check"),
        false => check(registers, wanted, options),
    };
    checked.read_mode = registers.read_mode.map(str::to_owned);
    checked
}

/// Only the verdict, if the order of the versions or a linearization decides it.
pub(crate) fn decide(registers: Registers<'_>, wanted: Consistency, options: &CheckOptions) -> Outcome {
    let (history, versions) = (registers.history, registers.versions.unwrap_or_default());
    let verdict = match Models::new(history, versions, &options.limits()).holds(wanted) {
        Some(true) => ClaimVerdict::Valid,
        Some(false) => ClaimVerdict::Invalid,
        None => ClaimVerdict::Unknown,
    };
    Outcome::empty(history.ops.len(), verdict)
}

/// Checks the history of a run. If that waited for its registers to converge, its final reads decide `eventual`.
pub(crate) fn check_run(
    registers: Registers<'_>,
    wanted: Consistency,
    run: &RunTimes,
    options: &CheckOptions,
) -> Outcome {
    let (Consistency::Eventual, Some(from_ns)) = (wanted, run.final_state_ns) else {
        return check(registers, wanted, options);
    };
    let (history, versions) = (
        registers.history,
        registers.versions.unwrap_or(VersionScope::None),
    );
    let Some(found) = FinalState::new(history, versions, from_ns).divergences().next() else {
        return check(registers, Consistency::Legal, options);
    };
    Outcome {
        counterexample: Some(of_registers(&found, "", wanted)),
        explanation: Some(Explanation::of_registers(history, &found)),
        ..Outcome::new(history.ops.len(), ClaimVerdict::Invalid, found.reason)
    }
}

fn check(registers: Registers<'_>, wanted: Consistency, options: &CheckOptions) -> Outcome {
    let (history, versions) = (registers.history, registers.versions.unwrap_or_default());
    let by_versions = |options: &CheckOptions| by_versions(registers, wanted, options);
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
    let mut checked = checked.unwrap_or_else(|bad| Outcome::unknown(history.ops.len(), &bad.to_string()));
    if let Some(found) = checked
        .counterexample
        .as_mut()
        .filter(|_| checked.shape.is_none())
    {
        registers
            .read_mode
            .unwrap_or_default()
            .clone_into(&mut found.read_mode);
        for op in &mut found.ops {
            op.index = history.index_of(op.index as usize).0.into();
        }
    }
    if checked.verdict == ClaimVerdict::Valid {
        checked.reason = held_over(history);
    }
    checked
}

/// Checks the calls of a file, whose keys, values and processes may have any type.
pub(crate) fn check_named(
    read: &Imported,
    calls: &Calls,
    wanted: Consistency,
    options: &CheckOptions,
) -> Result<Outcome, BadCall> {
    let (mut names, versions) = (
        Placeholders::default(),
        read.versions.unwrap_or(VersionScope::None),
    );
    let history = read.numbered_registers(&mut names);
    let by_versions = history.as_ref().map(|history| {
        |options: &CheckOptions| {
            let mut checked = by_versions(
                Registers::new(history, Some(versions)),
                wanted,
                &options.without_certificate(),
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
        None if wanted == Consistency::Linearizable => Outcome::empty(calls.calls.len(), ClaimVerdict::Valid),
        _ => {
            let has_order = history
                .as_ref()
                .is_some_and(|it| has_order(it, versions, wanted, options));
            let by_versions = by_versions.as_ref().map(|check| check as ByVersions<'_>);
            weak_models::check(|| Cow::Borrowed(calls), (by_versions, has_order), wanted, options)?
        }
    };
    if checked.verdict == ClaimVerdict::Valid && history.is_none() && read.versions.is_some() {
        checked = Outcome::unknown(
            calls.calls.len(),
            "its values show no violation, but its versions cannot be checked if a register is deleted or does not \
             start as nil; record the values without versions",
        );
    }
    Ok(checked)
}

/// Whether the compact form is likely to decide `wanted`: it has versions, or is not even legal.
fn has_order(history: &History, versions: VersionScope, wanted: Consistency, options: &CheckOptions) -> bool {
    let has_version = |op: &Op| op.version.is_some_and(|version| version.0 > 0);
    wanted == Consistency::Legal
        || versions != VersionScope::None && history.ops.iter().any(has_version)
        || Models::new(history, versions, &options.for_part(4).limits()).holds(Consistency::Legal)
            == Some(false)
}

/// Linearizable operations satisfy every weaker model, whatever their versions. If those of `found` are, they stand alone only with
/// the operations that show that the history is not.
fn add_nonlinearizable_ops(
    found: &mut counterexample::Counterexample,
    history: &History,
    options: &CheckOptions,
) {
    let (limits, part) = (options.limits(), found.history(history));
    if Models::new(&part, VersionScope::None, &limits).holds(Consistency::Linearizable) == Some(true)
        && let Verdict::Invalid(other) =
            Models::new(history, VersionScope::None, &limits).check(Consistency::Linearizable)
    {
        found.ops.extend(other.ops);
        found.ops.sort_by_key(|it| it.index);
        found.ops.dedup_by_key(|it| it.index);
    }
}

/// Checks linearizability, or a weaker model in the order of the versions.
fn by_versions(registers: Registers<'_>, wanted: Consistency, options: &CheckOptions) -> Outcome {
    let (history, versions) = (registers.history, registers.versions.unwrap_or_default());
    let mut checked = Models::new(history, versions, &options.limits()).check(wanted);
    // A proof refers to the culprit of the search.
    let is_last = checked.is_invalid() || !registers.is_preliminary;
    let certificate = (options.certifies && is_last).then(|| certify(history, &checked, &options.limits()));
    let blame = |checked: &mut Verdict, with_writes| {
        if let (Verdict::Invalid(found), Consistency::Linearizable) = (checked, wanted)
            && !(with_writes && found.class == AnomalyClass::LostWrite)
        {
            found.blame_outdated(history, versions, with_writes);
        }
    };
    // The run is asked about the read that is at fault. If it then names a write, that says more than the write's version.
    blame(&mut checked, false);
    if let Some(naming) = registers.naming {
        checked = naming.name(checked);
    }
    blame(&mut checked, true);
    if let Verdict::Invalid(found) = &mut checked
        && wanted != Consistency::Linearizable
    {
        add_nonlinearizable_ops(found, history, options);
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
    let (verdict, reason) = match &checked {
        Verdict::Valid => (ClaimVerdict::Valid, held_over(history)),
        Verdict::Invalid(found) => (ClaimVerdict::Invalid, found.reason.clone()),
        Verdict::Unknown(reason) => (ClaimVerdict::Unknown, reason.to_string()),
    };
    Outcome {
        certificate: certificate.map(Certified::Linearizability),
        shape: found.map(|found| found.shape()),
        undecided: match &checked {
            Verdict::Unknown(reason) => Left::of(reason),
            _ => None,
        },
        counterexample: found.map(|found| of_registers(found, registers.read_mode.unwrap_or(""), wanted)),
        explanation: found.map(|found| Explanation::of_registers(history, found)),
        ..Outcome::new(history.ops.len(), verdict, reason)
    }
}
