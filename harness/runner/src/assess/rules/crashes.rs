//! No node may exit unless that is expected, and every response must be decodable.
//!
//! Both have the exit code of an error: no consistency claim says that processes never exit, and a host that is short of memory ends
//! them too.

use splitbrain_reports::results::{EndedNode, SystemError};

use crate::assess::outcome::Outcome;
use crate::assess::{Recording, crash_identity};
use crate::recording::{self, Crash, Symptoms, Unserved};
use crate::report::cause;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let mut findings =
        crash_identity::of_crashes(&crashed(run), &run.directories(&run.facts.setting.directory));
    for finding in &mut findings {
        finding.time_ns = finding
            .node
            .as_ref()
            .and_then(|node| cause::exit_ns(node, run.examined.load_end_ns, &run.nemesis));
    }
    findings.extend(run.facts.corrupt_response.clone());
    findings.into_iter().map(Outcome::Finding).collect()
}

/// The error of the tested system, if it has one.
pub(in crate::assess) fn system_error(run: &Recording) -> Option<SystemError> {
    match (crashed(run).is_empty(), &run.facts.corrupt_response) {
        _ if run.facts.teardown.missing_files.is_some() => None,
        (false, _) => Some(SystemError::Crash),
        (true, Some(_)) => Some(SystemError::MalformedResponse),
        (true, None) => run.facts.start_failure,
    }
}

/// The nodes that crashed, or did not start.
pub(in crate::assess) fn ended(run: &Recording) -> Vec<EndedNode> {
    match system_error(run) {
        Some(SystemError::NoStart) => run.facts.symptoms.iter().map(Symptoms::as_unready).collect(),
        _ => crashed(run).into_iter().map(|(ended, _)| ended).collect(),
    }
}

/// A server behind a wrapper that exited cleanly counts only if the cluster then stopped serving.
fn crashed(run: &Recording) -> Vec<Crash> {
    let facts = &run.facts;
    if facts.teardown.missing_files.is_some() {
        return Vec::new();
    }
    let statuses = facts.crashes.iter().map(|it| Some(it.status));
    let mut crashed = Vec::from_iter(recording::ended(&facts.crashes).into_iter().zip(statuses));
    let has_stopped = facts.recovery.as_ref().is_some_and(|it| !it.doubts.is_empty())
        || facts
            .final_reads
            .as_ref()
            .is_some_and(|it| !it.problems.is_empty())
        || facts.unserved.as_ref().is_some_and(Unserved::has_refusals);
    if crashed.is_empty() && has_stopped {
        crashed.extend(facts.symptoms.iter().filter_map(Symptoms::as_crash));
        crashed.retain(|(ended, _)| !facts.teardown.corrupted.contains(&ended.node));
    }
    crashed
}
