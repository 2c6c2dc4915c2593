//! The harness, the host, the configuration and the client programs must not fail, and the cluster must start.

use splitbrain_reports::results::SystemError;

use super::crashes;
use crate::assess::Recording;
use crate::assess::outcome::Outcome;
use crate::recording::Symptoms;

pub(super) fn check(run: &Recording) -> Vec<Outcome> {
    let facts = &run.facts;
    let mut errors = Vec::from_iter(facts.teardown.missing_files.clone());
    if crashes::system_error(run) == Some(SystemError::NoStart) {
        errors.extend(facts.symptoms.iter().filter_map(Symptoms::exit));
    }
    errors.extend(facts.client_errors.client_failure.clone());
    errors.extend_from_slice(&facts.errors);
    errors.extend(facts.teardown.out_of_space.map(|node| format!(
        "{node} filled its fault-injecting disk of 4 GiB or a million files, on which the holes of sparse files count; write less, or make the server preallocate or map less"
    )));
    errors.extend(run.errors.iter().chain(&facts.suite.error).cloned());
    errors.into_iter().map(Outcome::Error).collect()
}
