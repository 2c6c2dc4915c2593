//! Names the known bugs of a system that its findings fit.

use splitbrain_reports::assessment::Finding;
use splitbrain_reports::results::{JOINT, RunResults};
use splitbrain_systems::known_bugs::Symptoms;

use crate::config::plan::Plan;

/// Adds them to each finding. The same symptom can have another cause, so the verdict does not change.
pub(crate) fn attribute(plan: &Plan, results: &mut RunResults) {
    let sentences = Vec::from_iter(
        results
            .assessment
            .findings
            .iter()
            .map(|it| sentences(plan, results, it)),
    );
    for (finding, sentences) in results.assessment.findings.iter_mut().zip(sentences) {
        finding.known_bugs = sentences;
    }
}

fn sentences(plan: &Plan, results: &RunResults, finding: &Finding) -> Vec<String> {
    let kind = serde_json::to_value(finding.kind).unwrap_or_default();
    let anomalies = Vec::from_iter([kind.as_str(), finding.anomaly.as_deref()].into_iter().flatten());
    let ended = results
        .ended
        .iter()
        .filter(|it| Some(&it.node) == finding.node.as_ref());
    let messages = ended
        .flat_map(|it| &it.last_lines)
        .chain(&finding.evidence)
        .chain([&finding.summary]);
    let faults = results
        .faults
        .iter()
        .filter(|it| finding.time_ns.is_none_or(|at| it.felt_ns().start <= at));
    let found = Symptoms {
        version: results.system_version.as_deref(),
        anomalies: &anomalies,
        messages: &Vec::from_iter(messages.map(String::as_str)),
        faults: &Vec::from_iter(faults.map(|it| it.kind.as_str())),
        read_modes: &Vec::from_iter(finding.subject.split(JOINT)),
        workload: &plan.load.workload,
        options: &plan.settings,
        nodes: plan.layout().voters,
    };
    let bugs = plan.spec().known_bugs(&found).into_iter();
    let system = results.system_with_version();
    bugs.map(|(text, url)| format!("this fits a known problem of {system}: {text}; see {url}"))
        .collect()
}
