//! No assertion or test command may fail, no forbidden line may be logged, and the suite must test something.

use splitbrain_reports::assertions::{Assertion, SATISFIED, Status};
use splitbrain_reports::results::{Claim, ClaimVerdict, Condition, FaultRecord, LatencyMs, StalenessFigures};

use super::early_stop;
use crate::assess::names::{COMMANDS_DURING_FAULTS, SUITE};
use crate::assess::outcome::{Outcome, condition};
use crate::assess::{Recording, findings};
use crate::config::plan::Plan;
use crate::output;
use crate::recording::SuiteOutcome;
use crate::suite::{ALWAYS, FORBIDDEN_LOG};

/// How many of the faults before a violation are listed with it.
const FAULTS_LISTED: usize = 8;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let (plan, suite) = (&run.plan, &run.facts.suite);
    let all = assertions(suite, &run.faults);
    let mut outcomes = Vec::from_iter(claims(&plan.system, &all).into_iter().map(Outcome::Claim));
    let lines = [all.as_slice(), &suite.other_lines].concat();
    let violations = Vec::from_iter(lines.iter().filter_map(|it| Some((it, it.violation.as_ref()?))));
    let directories = run.directories(&run.facts.setting.directory);
    for (mut finding, (assertion, violation)) in findings::of_claims(&claims(&plan.system, &lines))
        .into_iter()
        .zip(&violations)
    {
        finding.time_ns = Some(violation.at_ns);
        // One pattern can match the lines of several bugs.
        let line = output::without_path_delimiters(&violation.details, &directories);
        finding.message = (assertion.kind == FORBIDDEN_LOG).then(|| output::normalized(&line));
        finding.node = plan.all_nodes().into_iter().find(|node| *node == violation.place);
        outcomes.push(Outcome::Finding(finding));
    }
    outcomes.extend(suite.dropped_lines.iter().cloned().map(Outcome::Finding));
    if plan.stops_on_violation() && !violations.is_empty() {
        outcomes.push(early_stop::gap("failed assertion or forbidden line"));
    }
    outcomes.extend(
        conditions(plan, suite, &run.faults)
            .into_iter()
            .map(Outcome::Condition),
    );
    outcomes
}

/// The assertions, with the failed ones first and the faults that preceded each of these.
pub(crate) fn assertions(suite: &SuiteOutcome, faults: &[FaultRecord]) -> Vec<Assertion> {
    let (mut failed, others): (Vec<_>, Vec<_>) = suite
        .assertions
        .iter()
        .cloned()
        .partition(|it| it.violation.is_some());
    failed.sort_by_key(|assertion| assertion.violation.as_ref().map(|violation| violation.at_ns));
    for violation in failed
        .iter_mut()
        .filter_map(|assertion| assertion.violation.as_mut())
    {
        let earlier: Vec<&FaultRecord> = faults
            .iter()
            .filter(|fault| fault.felt_ns().start <= violation.at_ns)
            .collect();
        for fault in &earlier[earlier.len().saturating_sub(FAULTS_LISTED)..] {
            let end = fault.stop_ns.filter(|end_ns| *end_ns <= violation.at_ns);
            let end = end.map_or_else(
                || "still active".to_owned(),
                |end_ns| format!("healed at {:.1} s", end_ns as f64 / 1e9),
            );
            let (start, nodes) = (fault.felt_ns().start as f64 / 1e9, fault.nodes.join(", "));
            violation.faults.push(format!(
                "{start:.1} s: {} {} ({nodes}), {end}",
                fault.kind, fault.variant
            ));
        }
    }
    [failed, others].concat()
}

/// A violated claim for each failed assertion, or else one claim for all that passed. Campaigns and `shrink` go by claims.
fn claims(system: &str, assertions: &[Assertion]) -> Vec<Claim> {
    let claim = |subject: String, verdict, reason, anomaly| Claim {
        system: system.to_owned(),
        read_mode: subject,
        claim: SATISFIED.to_owned(),
        claim_overridden: false,
        lacks_operations: false,
        has_undecided_models: false,
        rules: Vec::new(),
        promise: "no assertion or test command fails".to_owned(),
        verdict,
        reason,
        anomaly,
        shape: None,
        shown_by: Vec::new(),
        strongest_model: None,
        staleness: StalenessFigures::default(),
        read_latency_ms: LatencyMs::default(),
    };
    let violated = assertions.iter().filter_map(|assertion| {
        let violation = assertion.violation.as_ref()?;
        let reason = format!("{}: {:.300}", violation.place, violation.details);
        Some(claim(
            assertion.title(),
            ClaimVerdict::Invalid,
            reason,
            Some("failed-assertion".to_owned()),
        ))
    });
    let mut claims: Vec<Claim> = violated.collect();
    if claims.is_empty() && assertions.iter().any(could_have_failed) {
        claims.push(claim(
            "the test suite".to_owned(),
            ClaimVerdict::Valid,
            "no assertion or test command failed".to_owned(),
            None,
        ));
    }
    claims
}

fn could_have_failed(assertion: &Assertion) -> bool {
    matches!(assertion.status, Status::Passed | Status::Failed)
        && !["sometimes", "reachable"].contains(&assertion.kind.as_str())
}

/// The conditions for a pass.
fn conditions(plan: &Plan, suite: &SuiteOutcome, faults: &[FaultRecord]) -> Vec<Condition> {
    let mut problems = suite.doubts.clone();
    // An `unreachable` assertion passes even if its program does nothing.
    let was_evaluated = |assertion: &Assertion| {
        could_have_failed(assertion)
            && assertion.kind != "unreachable"
            && (!suite.only_precedes_faults || assertion.kind.starts_with(ALWAYS))
    };
    if plan.is_driverless() && !suite.assertions.iter().any(was_evaluated) {
        problems.push(
            "no test command completed during or after the load, and no `always` assertion was evaluated"
                .to_owned(),
        );
    }
    let mut conditions = Vec::new();
    if !problems.is_empty() || suite.is_complete && !suite.assertions.is_empty() {
        let advice = || {
            "see commands.log and the logs of the nodes; exempt the nodes that run test commands from faults"
                .to_owned()
        };
        conditions.push(condition(
            SUITE,
            "the test suite ran to its end",
            &problems,
            advice,
        ));
    }
    conditions.extend(reached(&suite.assertions));
    if let Some(overlapped) = suite
        .overlapped_faults
        .filter(|_| plan.is_driverless() && !faults.is_empty())
    {
        let problem = (!overlapped).then(|| "no test command ran during a fault".to_owned());
        let advice =
            || "make the commands run longer, or start the faults earlier with --schedule".to_owned();
        conditions.push(condition(
            COMMANDS_DURING_FAULTS,
            "test commands ran during the faults",
            problem.as_slice(),
            advice,
        ));
    }
    conditions
}

/// An `always` assertion that is declared must be evaluated, as in Antithesis.
fn reached(assertions: &[Assertion]) -> Option<Condition> {
    let mut always = assertions.iter().filter(|it| it.kind == ALWAYS).peekable();
    always.peek()?;
    let unreached = Vec::from_iter(always.filter(|it| it.status == Status::Unreached));
    let problem = unreached.first().map(|first| match unreached.len() - 1 {
        0 => format!("{} was never reached", first.title()),
        others => format!("{} and {others} more were never reached", first.title()),
    });
    let advice = || "make the test reach it, or use `always_or_unreachable` if it is optional".to_owned();
    let met = "every `always` assertion was evaluated";
    Some(condition("assertions-reached", met, problem.as_slice(), advice))
}
