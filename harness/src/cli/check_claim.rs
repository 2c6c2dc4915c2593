//! Checks the operations of a run against the claims of its read modes, or against `--model` and `--consistency`.

use std::borrow::Cow;
use std::fs;
use std::path::Path;

use splitbrain_checker::codec::{Format, Imported};
use splitbrain_checker::history::DataModel;
use splitbrain_checker::model::BuiltIn;

use super::check_modes::OWN_CLAIMS;
use crate::check::RunHistory;
use crate::check::claims::{Checked, check_claims, in_short};
use crate::check::long::Long;
use crate::check::{JudgeOptions, Judged};
use crate::config::unpromised_by;
use crate::failure::Result;
use crate::names;
use crate::output;
use crate::report::responders;
use crate::test_file::Test;
use crate::workload::Model;
use splitbrain_runner::config::registry::Registry;

/// Checks the history that was `read` from the run directory `file` against the claims of its read modes. The
/// result includes the name of what was checked. Returns `None` if `file` is not a run directory, or the
/// options request another check.
///
/// # Errors
/// If the test of the run cannot be read, or has no such read mode.
pub(super) fn check_run(
    read: &Imported,
    file: &Path,
    by: &JudgeOptions,
    registry: &Registry,
) -> Result<Option<(Model, &'static str, Judged)>> {
    let Some(test) = test_of(file, by, registry)? else {
        return Ok(None);
    };
    let Some(ops) = test.workload()?.ops else {
        return Ok(None);
    };
    let run = RunHistory::of_run(Cow::Borrowed(read), &test, ops, file);
    let summary = summarize(&test, check_claims(&test, &run, by)?, run.history.ops.len(), by)?;
    Ok(Some((ops.model, OWN_CLAIMS, summary)))
}

/// Checks the claims of the run in the directory `file` without loading its history. Returns `None` unless it
/// is a long run and the options request no other check.
///
/// # Errors
/// If the run cannot be read, or has no such read mode.
pub(super) fn check_long_run_claims(
    file: &Path,
    by: &JudgeOptions,
    registry: &Registry,
) -> Result<Option<(Model, Format, Judged)>> {
    let (Some(test), history) = (test_of(file, by, registry)?, file.join("history.jsonl")) else {
        return Ok(None);
    };
    let Some(long) = Long::for_check(&test, &history) else {
        return Ok(None);
    };
    let mut ops = 0;
    let outcome = long.check(by, u64::MAX, &mut |part| ops += part.ops.len())?;
    if outcome.needs_whole() {
        return Ok(None);
    }
    for warning in &outcome.run.warnings {
        output::note(&format!("note: {}: {warning}", file.display()));
    }
    let mut summary = summarize(&test, outcome.checked, ops, by)?;
    if let Some(workload) = test.ops() {
        return Ok(Some((workload.model, Format::ElleJson, summary)));
    }
    if let Some(found) = &mut summary.counterexample {
        found.answered = responders::in_folder(file, &outcome.run.history, found, registry);
    }
    let model = match test.header().model {
        DataModel::Register => BuiltIn::Register,
        DataModel::CasRegister => BuiltIn::CasRegister,
    };
    Ok(Some((model.into(), Format::Native, summary)))
}

/// The verdict on all claims, or on that of the requested read mode.
fn summarize(test: &Test, mut checked: Checked, ops: usize, by: &JudgeOptions) -> Result<Judged> {
    if let Some(name) = by.read_mode() {
        let known: Vec<&str> = test.read_modes.iter().map(|mode| mode.name.as_str()).collect();
        let name = *names::find("read mode of the run", name, &known, |mode| mode)?;
        checked.claims.retain(|claim| claim.read_mode == name);
        checked.counterexample = checked.counterexample.filter(|found| found.read_mode == name);
    }
    let (verdict, reason) = in_short(&checked, ops);
    Ok(Judged {
        reason,
        counterexample: checked.counterexample,
        ..Judged::empty(ops, verdict)
    })
}

/// The model that `file` will be checked with, if the options or its run name one. Errors in the run are reported later.
pub(super) fn model_of(file: &Path, by: &JudgeOptions, registry: &Registry) -> Option<Model> {
    by.model()
        .or_else(|| Some(test_of(file, by, registry).ok()??.ops()?.model))
}

/// The test of the run in the directory `file`. Returns `None` if `file` is not a run directory, or the
/// options request a check other than the run's claims.
fn test_of(file: &Path, by: &JudgeOptions, registry: &Registry) -> Result<Option<Test>> {
    let path = file.join("test.json");
    // Other tools also write a file with this name.
    let is_ours = || fs::read_to_string(&path).is_ok_and(|text| text.contains("\"splitbrain\""));
    match by.leaves_all_to_the_run() && is_ours() {
        true => Test::read(&path, registry).map(Some),
        false => Ok(None),
    }
}

/// Why the system of the run in the directory `file` promises nothing: more nodes may have been Byzantine than it tolerates.
///
/// # Errors
/// If the test of the run cannot be read.
pub(super) fn excuse(file: &Path, by: &JudgeOptions, registry: &Registry) -> Result<Option<String>> {
    let why = test_of(file, by, registry)?
        .as_ref()
        .map(unpromised_by)
        .transpose()?
        .flatten();
    Ok(why.map(|why| format!("no guarantee applies: {why}")))
}
