//! `doctor SYSTEM --controls`: breaks the cluster on purpose, and reports whether each test of the system notices.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Serialize;
use splitbrain_checker::model::BuiltIn;
use splitbrain_reports::results::{RunResults, RunVerdict, SystemError};
use splitbrain_runner::config::registry::Registry;

use crate::assess::names::CONTROL_APPLIED;
use crate::config::control::{self, Control};
use crate::config::plan::Plan;
use crate::config::{self, SUITE};
use crate::exit::Exit;
use crate::failure::Result;
use crate::options::Options;
use crate::output::Print;
use crate::output::{self, paragraph};
use crate::run::diagnosis;
use crate::trials::{Stored, retention, run_alone};
use crate::workload::{Model, Weights};

/// A queue that is almost empty would lose nothing in a rollback.
const GROWING_QUEUE: Weights = Weights {
    read: 1,
    write: 4,
    cas: 0,
};

/// How a test reacted to a control.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Reaction {
    /// The defect does not affect what the workload checks.
    NotApplicable,
    Noticed,
    /// The control failed, or the run had no verdict for a reason that may be unrelated.
    Inconclusive,
    /// The run passed.
    Missed,
}

/// The result of one control on one workload or suite.
#[derive(Debug, Serialize)]
struct Finding {
    workload: String,
    control: Control,
    result: Reaction,
    reason: String,
    /// The directory of the run. It is kept only if the control was not noticed.
    run: Option<PathBuf>,
}

/// Runs every control on each workload of the system that `options` select, or on its suite.
///
/// # Errors
/// If the options are invalid, or the host does not allow a run.
pub fn run_controls(options: &Options, json: bool, registry: &Registry, print: Print<'_>) -> Result<Exit> {
    let system = registry.system(options.system.as_deref().unwrap_or_default())?;
    if config::external::spec(&system).is_some() {
        let reason = "it replaces the data of every node, and keeps them all down";
        return Err(config::external::needs_sandbox("--controls", reason, &system));
    }
    let store = std::env::temp_dir().join(format!("splitbrain-controls-{}", config::draw_seed()));
    let mut findings = Vec::new();
    for test in diagnosis::workload_tests(options, &store, registry)? {
        let baseline = execute(None, &test, options, &store, registry)?;
        for control in [Control::Rollback, Control::Outage] {
            let finding = apply(control, &test, options, &store, &baseline, registry)?;
            if !json {
                print(&finding.text(output::width()));
            }
            findings.push(finding);
        }
    }
    let worst = findings.iter().map(|finding| finding.result).max();
    let (exit, summary) = match worst {
        Some(Reaction::Missed) => (
            Exit::Missing,
            "✗ A test passed although the cluster was broken. Make it check what was written, or state a stronger claim.",
        ),
        Some(Reaction::Inconclusive) => (
            Exit::Unknown,
            "? Some controls were inconclusive. See the reports of their runs.",
        ),
        _ => (Exit::Pass, "✓ Every test noticed that the cluster was broken."),
    };
    if exit == Exit::Pass {
        // Nothing else is in it, and it is temporary anyway.
        retention::remove(&store);
    }
    print(&match json {
        true => format!(
            "{}\n",
            serde_json::json!({"ok": exit == Exit::Pass, "controls": findings})
        ),
        false => format!("\n{}", paragraph(summary, 0, output::width())),
    });
    Ok(exit)
}

fn workload(test: &Plan) -> &str {
    if test.is_driverless() {
        SUITE
    } else {
        &test.load.workload
    }
}

/// Runs the test with a control, or for as long on a healthy cluster.
fn execute(
    control: Option<Control>,
    test: &Plan,
    options: &Options,
    store: &Path,
    registry: &Registry,
) -> Result<Stored> {
    let model = test.ops().filter(|_| !test.is_driverless()).map(|ops| ops.model);
    let is_queue = |model: &Model| matches!(model.built_in(), Some(BuiltIn::Queue | BuiltIn::FifoQueue));
    let options = Options {
        mix: model.filter(is_queue).map(|_| GROWING_QUEUE),
        workload: (!test.is_driverless()).then(|| test.load.workload.clone()),
        time_limit: control.is_none().then_some(control::TIME_LIMIT),
        store: Some(store.to_owned()),
        control,
        ..options.clone()
    };
    let resolved = config::configure(options, registry)?;
    let options = Options {
        read_mode: Vec::new(),
        ..resolved.options.clone()
    };
    let run = control.map_or("baseline".to_owned(), |control| format!("{control} control"));
    run_alone(&options, &format!("the {run} of {}", workload(test)))
}

fn apply(
    control: Control,
    test: &Plan,
    options: &Options,
    store: &Path,
    baseline: &Stored,
    registry: &Registry,
) -> Result<Finding> {
    let finding = |result, reason: &str, run| Finding {
        workload: workload(test).to_owned(),
        control,
        result,
        reason: reason.to_owned(),
        run,
    };
    if let (Control::Rollback, Some(reason)) = (control, ignores_rollback(test)) {
        return Ok(finding(Reaction::NotApplicable, reason, None));
    }
    if !matches!(baseline.results.verdict, RunVerdict::Pass | RunVerdict::Unknown) {
        let reason = format!(
            "the test also fails on a healthy cluster: {}",
            baseline.results.reason
        );
        return Ok(finding(
            Reaction::Inconclusive,
            &reason,
            Some(baseline.directory.clone()),
        ));
    }
    let Stored {
        results, directory, ..
    } = execute(Some(control), test, options, store, registry)?;
    let (mut reaction, mut reason) = reaction(control, &results, &baseline.results);
    let exempt = test.exempt_groups().join(", ");
    if (control, reaction) == (Control::Rollback, Reaction::Missed) && !exempt.is_empty() {
        reaction = Reaction::Inconclusive;
        reason = format!(
            "the run passed, but the data may be in a group that is exempt from faults, and was not rolled back: \
             {exempt}. To include a group, remove its `faults = false`, or set `x-splitbrain.exempt` to a list without it"
        );
    } else if reaction == Reaction::Inconclusive && baseline.results.verdict == RunVerdict::Unknown {
        reason += &format!(
            ". The healthy cluster had no verdict either: {}",
            baseline.results.reason
        );
    }
    if reaction == Reaction::Noticed {
        retention::remove(&directory);
    }
    Ok(finding(
        reaction,
        &reason,
        (reaction != Reaction::Noticed).then_some(directory),
    ))
}

/// Why a correct checker cannot notice a rollback in this workload, if that is so.
fn ignores_rollback(test: &Plan) -> Option<&'static str> {
    match test.ops().filter(|_| !test.is_driverless())?.model.built_in()? {
        BuiltIn::Echo => Some("the workload stores nothing"),
        BuiltIn::UniqueIds => Some("IDs can be unique without any stored data"),
        BuiltIn::Bank => Some("the total is also right in every earlier state"),
        _ => None,
    }
}

/// Whether a run lacks evidence that the baseline has.
fn has_less_evidence(results: &RunResults, baseline: &RunResults) -> bool {
    let unmet = |results: &RunResults| -> BTreeSet<String> {
        let conditions = results.evidence.iter().filter(|it| it.required && !it.met);
        conditions.map(|it| it.name.clone()).collect()
    };
    baseline.verdict == RunVerdict::Pass || !unmet(results).is_subset(&unmet(baseline))
}

fn reaction(control: Control, results: &RunResults, baseline: &RunResults) -> (Reaction, String) {
    let applied = results
        .evidence
        .iter()
        .find(|condition| condition.name == CONTROL_APPLIED);
    let Some(applied) = applied.filter(|condition| condition.met) else {
        return (
            Reaction::Inconclusive,
            format!("the control was not applied: {}", results.reason),
        );
    };
    let reaction = match (results.verdict, control) {
        (RunVerdict::Pass, _) => {
            return (
                Reaction::Missed,
                format!("the run passed, although {}", applied.detail),
            );
        }
        (RunVerdict::Violation, _) => Reaction::Noticed,
        // A short run cannot show that a cluster never recovers, so `unknown` is the expected verdict of an outage.
        (RunVerdict::Unknown, Control::Outage) if has_less_evidence(results, baseline) => Reaction::Noticed,
        _ if results.system_error == Some(SystemError::Crash) => Reaction::Noticed,
        _ => Reaction::Inconclusive,
    };
    (reaction, results.reason.clone())
}

impl Finding {
    fn text(&self, width: usize) -> String {
        let (glyph, result) = match self.result {
            Reaction::NotApplicable => ('–', "not applicable"),
            Reaction::Noticed => ('✓', "noticed"),
            Reaction::Inconclusive => ('?', "inconclusive"),
            Reaction::Missed => ('✗', "not noticed"),
        };
        let heading = format!("{glyph} {}, {}: {result}\n", self.workload, self.control);
        let run = self.run.iter().map(|run| format!("  {}\n", run.display()));
        heading + &paragraph(&self.reason, 2, width) + &run.collect::<String>()
    }
}
