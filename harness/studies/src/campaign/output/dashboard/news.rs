//! The summary of a nightly run's results in a few sentences.

use splitbrain_reports::results::RunVerdict;

use crate::campaign::output::report::Report;
use crate::output::plural;

/// Longer reasons of runs are cut.
const REASON_MAX: usize = 300;

/// The night's verdict in a few sentences.
pub(super) fn reason(report: &Report) -> String {
    let (findings, night) = (&report.findings, &report.findings.night);
    let (clean, tally) = (night.clean(), night.tally());
    let mut sentences = Vec::from_iter(
        report
            .too_little_tested()
            .map(|why| format!("Too little was tested: {why}.")),
    );
    sentences.extend(bugs(report));
    let unexplained = night
        .violations()
        .filter(|(unit, _)| !report.is_explained(&unit.id))
        .count() as u64;
    if unexplained > 0 {
        sentences.push(format!(
            "{} violated a claim without a signature, which counts as new.",
            plural(unexplained, "run")
        ));
    }
    if clean.violation == 0 && report.bugs.iter().all(|bug| !bug.is_present) {
        let verdict = clean.pass + clean.violation;
        sentences.push(match (clean.units, verdict) {
            (0, _) if tally.units == 0 => {
                "This shard of the plan has no units, so there are no results.".to_owned()
            }
            (0, _) => "All runs tested mutants, so there is no result for a clean system.".to_owned(),
            (_, 0) => "No result: no run of a clean system has a verdict.".to_owned(),
            (units, passed) => format!(
                "No violation: {passed} of {} passed.",
                plural(
                    units,
                    if night.plan.units.iter().all(|it| it.is_run()) {
                        "run"
                    } else {
                        "planned test"
                    }
                )
            ),
        });
    }
    let mut errors = findings.night.clean_records().filter(|(unit, record)| {
        record.verdict == RunVerdict::HarnessError && !report.is_explained(&unit.id)
    });
    if let Some((_, first)) = errors.next() {
        let runs = plural(errors.count() as u64 + 1, "run");
        sentences.push(format!(
            "{runs} of a clean system ended with an error: {}.",
            short(&first.reason)
        ));
    }
    let left = [(clean.unknown, "without a verdict"), (tally.not_run, "not run")];
    let left: Vec<String> = left
        .into_iter()
        .filter(|(count, _)| *count > 0)
        .map(|(count, how)| format!("{count} {how}"))
        .collect();
    if !left.is_empty() {
        sentences.push(format!("Also: {}.", left.join(", ")));
    }
    sentences.join(" ")
}

/// The number of bugs in each state, if there are any.
fn bugs(report: &Report) -> Option<String> {
    let counts = ["found", "new", "regressed", "fixed", "closed", "open", "not seen"]
        .into_iter()
        .filter_map(|state| {
            let count = report
                .current_bugs()
                .filter(|bug| report.label_of(bug) == state)
                .count();
            let state = if state == "open" { "still open" } else { state };
            (count > 0).then(|| format!("{count} {state}"))
        });
    let counts = Some(Vec::from_iter(counts).join(", ")).filter(|it| !it.is_empty())?;
    let advice = match report.bugs.iter().find(|bug| bug.is_news) {
        _ if !report.has_history => " Use `campaign merge` to see which are new.",
        Some(bug) if report.state_of(bug) == "open" => " An open bug now shows where it did not before.",
        _ => "",
    };
    Some(format!("Bugs: {counts}.{advice}"))
}

fn short(text: &str) -> String {
    match text.char_indices().nth(REASON_MAX) {
        Some((end, _)) => format!("{} …", &text[..end]),
        None => text.trim_end_matches('.').to_owned(),
    }
}
