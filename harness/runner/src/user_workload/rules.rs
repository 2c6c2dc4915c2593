//! Checks a history with the rules of a workload's program.

use std::time::Instant;

use serde::Deserialize;
use splitbrain_check::custom::describe_briefly;
use splitbrain_checker::call::Call;
use splitbrain_checker::history::Outcome;
use splitbrain_reports::results::ViolatedRule;

use super::finals::Progress;
use super::json::{Event, text};
use super::model::{Stop, model_error};
use super::process::Process;
use crate::output;
use crate::workload::checker::{Verdict, Violation};

/// How many operations the finding of a rule quotes.
const RULE_OPERATIONS_MAX: usize = 6;

pub(super) const CHECK: &str = "check";
pub(super) const EVENTUALLY: &str = "eventually";

const UNFINISHED: &str =
    "`final()` did not finish at every node; if it only needs more time, raise --recovery-time";

/// The verdict of a model or of one rule.
pub(super) type Checked = (Verdict, Option<ViolatedRule>);

/// The first violation of each rule that the request `kind` checks. The program may omit those that it found after looking for
/// operations with a `watched` name.
pub(super) fn violations(
    process: &mut Process,
    kind: &str,
    calls: &[&Call],
    watched: &[&str],
    deadline: Option<Instant>,
) -> Result<Vec<(Violation, ViolatedRule)>, Stop> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Response {
        violation: Option<Found>,
        #[serde(default)]
        violations: Vec<Found>,
    }
    #[derive(Deserialize)]
    struct Found {
        rule: Option<String>,
        reason: String,
        ops: Vec<u32>,
    }
    let history = text(&Vec::from_iter(calls.iter().copied().map(Event::new)));
    let mut fields = format!(",\"history\":{history}");
    if !watched.is_empty() {
        fields += &format!(",\"watched\":{}", text(&watched));
    }
    let response: Response = process.ask_until(kind, &fields, deadline)?;
    let (mut violations, hides_no_rule) = (
        Vec::<(Violation, ViolatedRule)>::new(),
        response.violation.is_none(),
    );
    for Found { rule, reason, ops } in response.violation.into_iter().chain(response.violations) {
        let shown: Option<Vec<&Call>> = ops.iter().map(|op| calls.get(*op as usize).copied()).collect();
        let shown = shown.unwrap_or_default();
        let Some((&culprit, time_ns)) = ops.last().zip(shown.iter().copied().map(end_ns).max()) else {
            let problem = "a violation must list operations of the history";
            return Err(Stop::Error(model_error(process.error(problem))));
        };
        let name = rule.unwrap_or_else(|| output::normalized(&reason));
        if violations.iter().all(|(_, rule)| rule.name != name) {
            let rule = ViolatedRule {
                name,
                reason: reason.clone(),
                time_ns,
                operations: quoted(&shown),
                hides_no_rule,
            };
            violations.push((
                Violation {
                    kind: "violation",
                    reason,
                    culprit,
                    calls: ops,
                },
                rule,
            ));
        }
    }
    Ok(violations)
}

pub(super) fn end_ns(call: &Call) -> u64 {
    call.completed_ns.unwrap_or(call.invoked_ns)
}

/// The last of these operations in words.
pub(super) fn quoted(calls: &[&Call]) -> Vec<String> {
    let described = |call: &&Call| {
        output::shortened(&format!(
            "process {}: {}",
            call.process,
            describe_briefly(call, &[])
        ))
    };
    calls[calls.len().saturating_sub(RULE_OPERATIONS_MAX)..]
        .iter()
        .map(described)
        .collect()
}

/// Checks all rules. A violation is unknown if it may be due to final operations that are missing.
pub(super) fn check(
    process: &mut Process,
    calls: &[Call],
    finals: &Progress,
    deadline: Option<Instant>,
) -> Result<Vec<Checked>, Stop> {
    let (calls, description) = (Vec::from_iter(calls), process.description.clone());
    let kinds = [
        description.responds_to_check().then_some(CHECK),
        description.has_eventually.then_some(EVENTUALLY),
    ];
    let mut checked = Vec::new();
    for kind in kinds.into_iter().flatten() {
        if kind == EVENTUALLY && finals.is_pending {
            checked.push((
                Verdict::Unknown(format!("`eventually` was not checked, because {UNFINISHED}")),
                None,
            ));
            continue;
        }
        for (found, rule) in violations(process, kind, &calls, &[], deadline)? {
            // A program with `eventually` has put the rules that need the final operations there.
            let stands = !finals.is_pending
                || description.has_eventually
                || is_independent(process, &calls, (&found, &rule), finals, deadline)?;
            checked.push(match stands {
                true => (Verdict::Invalid(found), Some(rule)),
                false => (
                    Verdict::Unknown(format!("{}, but {UNFINISHED}", found.reason)),
                    None,
                ),
            });
        }
    }
    Ok(checked)
}

/// Whether no final operation could cure a violation: it is the same without all operations that have their names, and it is not
/// about something that is missing. A rule of that kind rejects an update by itself, as an element that is never returned.
fn is_independent(
    process: &mut Process,
    calls: &[&Call],
    (found, rule): (&Violation, &ViolatedRule),
    finals: &Progress,
    deadline: Option<Instant>,
) -> Result<bool, Stop> {
    let is_final = |call: &Call| finals.names.contains(&*call.f);
    let shown = || found.calls.iter().map(|at| calls[*at as usize]);
    if finals.names.is_empty() || shown().any(is_final) {
        return Ok(false);
    }
    let update = shown().find(|call| !super::is_read(&process.description.reads, &call.f));
    // If none succeeded, a rule that looks for them has no data.
    let has_result = calls
        .iter()
        .any(|call| is_final(call) && call.outcome == Outcome::Ok);
    let watched = Vec::from_iter(finals.names.iter().map(String::as_str).filter(|_| !has_result));
    // A rule need not handle these histories.
    let mut rules_violated_by =
        |calls: &[&Call], watched| match violations(process, CHECK, calls, watched, deadline) {
            Err(Stop::Error(_)) => Ok(None),
            found => found.map(Some),
        };
    let others = Vec::from_iter(calls.iter().copied().filter(|call| !is_final(call)));
    let remains = rules_violated_by(&others, &watched[..])?
        .is_some_and(|all| all.iter().any(|(_, other)| other == rule));
    let alone = update
        .map(|update| rules_violated_by(&[update], &[]))
        .transpose()?;
    Ok(remains && alone.is_none_or(|all| all.is_some_and(|all| all.is_empty())))
}
