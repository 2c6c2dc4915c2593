//! The verdict of a comparison, and the sentence that says how far it can be trusted.

use splitbrain_reports::comparison::SystemResult;
use splitbrain_reports::comparison::{Comparison, Outcome, Run, Scenario};
use splitbrain_reports::results::RunVerdict;

use super::scenarios::Column;
use crate::output;

/// The worst verdict of all runs. It is at best unknown if some never started.
pub(super) fn verdict(runs: &[Run], columns: &[Column], planned: usize) -> (RunVerdict, String) {
    verdict_among(runs, columns, planned, |_| true)
}

/// The result of the system with this label, which has had these failover times.
pub(super) fn of_system(
    label: &str,
    (runs, columns, planned): (&[Run], &[Column], usize),
    failovers_ms: &mut [f64],
) -> SystemResult {
    let (verdict, reason) = verdict_among(runs, columns, planned, |run| run.contestant == label);
    let mut counted = runs
        .iter()
        .chain(columns.iter().flat_map(|column| &column.counted));
    let unknown = counted.find(|run| run.contestant == label && run.verdict == RunVerdict::Unknown);
    failovers_ms.sort_by(f64::total_cmp);
    SystemResult {
        verdict,
        reason,
        gap: unknown.map(|run| run.reason.clone()),
        failover_ms: failovers_ms.get(failovers_ms.len() / 2).copied(),
    }
}

fn verdict_among(
    runs: &[Run],
    columns: &[Column],
    planned: usize,
    is_selected: impl Fn(&&Run) -> bool,
) -> (RunVerdict, String) {
    let all = || {
        runs.iter()
            .chain(columns.iter().flat_map(|column| &column.counted))
            .filter(&is_selected)
    };
    let worst = all().max_by_key(|run| run.verdict);
    match worst {
        Some(run) if run.verdict > RunVerdict::Pass => {
            let alike = all().filter(|other| other.verdict == run.verdict).count();
            let more = match alike {
                1 => String::new(),
                n => format!(
                    " ({} had the same verdict)",
                    output::plural(n as u64 - 1, "more run")
                ),
            };
            let Run {
                contestant,
                seed,
                reason,
                ..
            } = run;
            let shape = run.describe_shape();
            let text = format!("{contestant}, {shape}, seed {seed}: {reason}{more}");
            (run.verdict, text)
        }
        _ if runs.len() < planned => {
            let text = format!(
                "the comparison was interrupted after {} of {planned} runs",
                runs.len()
            );
            (RunVerdict::Unknown, text)
        }
        _ if columns.iter().any(|column| column.is_interrupted) => (
            RunVerdict::Unknown,
            "the comparison was interrupted during its scenarios".to_owned(),
        ),
        _ => {
            let text = match all().count() {
                1 => "every claim held".to_owned(),
                count if count > runs.iter().filter(&is_selected).count() => {
                    format!("every claim held in all {count} runs, including the scenarios")
                }
                runs => format!("every claim held in each of {runs} runs"),
            };
            (RunVerdict::Pass, text)
        }
    }
}

/// The rest of that sentence: what was not tested, and how many runs `overloaded` the host.
pub(super) fn qualifications(comparison: &Comparison, overloaded: usize) -> String {
    let is_shown = |scenario: &Scenario| comparison.columns().any(|it| it.name == scenario.name);
    let (cells, figures): (Vec<_>, Vec<_>) = comparison
        .gaps()
        .partition(|(scenario, cell, _)| cell.outcome == Outcome::NotTested && is_shown(scenario));
    let untested = [(cells.len(), "cell"), (figures.len(), "measurement")]
        .into_iter()
        .filter(|(count, _)| *count > 0);
    let untested = Vec::from_iter(untested.map(|(count, what)| output::plural(count as u64, what)));
    let mut runs = comparison
        .runs
        .iter()
        .chain(comparison.scenarios.iter().flat_map(|it| &it.runs));
    let mut text = match untested.len() {
        1.. => format!("; not tested: {}", untested.join(" and ")),
        0 if comparison.verdict != RunVerdict::Pass => String::new(),
        0 if runs.clone().all(|it| it.faults_scheduled == 0) => {
            let has_one_node = comparison.settings.iter().any(|it| it.voters + it.observers == 1);
            let fault = if has_one_node { "kill" } else { "partition" };
            format!("; there were no faults: to compare behavior under faults, add --nemesis {fault}")
        }
        0 if runs.all(|it| it.verdict == RunVerdict::Pass) => {
            ", and every fault is verified to have taken effect".to_owned()
        }
        0 => String::new(),
    };
    if overloaded > 0 {
        text += &format!(
            "; the host was overloaded in {}, whose timings are unreliable: lower --rate, or stop other programs",
            output::plural(overloaded as u64, "run")
        );
    }
    text
}
