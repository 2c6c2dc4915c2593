//! Derives the results of a run from its directory.
//!
//! ```text
//! directory ─▶ Recording ─▶ rules ─▶ qualifiers ─▶ verdict
//! ```
//!
//! A rule sees only the recording, and returns findings, gaps and limits. A qualifier then amends those of all rules, for example
//! if the system may not be responsible. Nothing here starts a process, or reads the state of a cluster.

pub mod acceleration;
mod actions;
mod crash_identity;
mod decision;
mod exits;
mod findings;
mod history;
pub mod names;
mod notes;
mod outcome;
mod qualifiers;
mod recording;
mod results;
mod rules;
pub mod stored;
mod survivors;
#[cfg(test)]
mod tests;

use splitbrain_reports::results::RunResults;

use self::acceleration::Acceleration;
use self::recording::Recording;
use crate::config::registry::Registry;
use crate::failure::Result;
use crate::recording::Facts;
use crate::store::RunDirectory;
pub(crate) use history::check_with_program;
pub use history::run_times;

/// A run and its results.
pub(crate) struct Assessed {
    pub(crate) run: Recording,
    pub(crate) results: RunResults,
    acceleration: Option<Acceleration>,
}

/// Assesses the run in `directory`, which may have been killed.
///
/// # Errors
/// If its configuration or its record cannot be read, or its system is unknown. A problem with any other file is part of the results.
pub(crate) fn assess(directory: &RunDirectory, registry: &Registry) -> Result<Assessed> {
    assess_facts(directory, Facts::read(directory)?, registry)
}

/// The same with facts that its record lacks, because they could not be written.
pub(crate) fn assess_facts(directory: &RunDirectory, facts: Facts, registry: &Registry) -> Result<Assessed> {
    Recording::open(directory, facts, registry).map(evaluate)
}

fn evaluate(run: Recording) -> Assessed {
    let mut results = results::measurements(&run);
    for outcome in rules::ALL.iter().flat_map(|rule| rule(&run)) {
        outcome.add_to(&mut results);
    }
    let mut acceleration = run.acceleration();
    qualifiers::apply(&run, &mut results, acceleration.as_mut());
    decision::conclude(&run, &mut results);
    qualifiers::attribute(&run, &mut results);
    notes::add(&run, &mut results, acceleration.as_ref());
    Assessed {
        run,
        results,
        acceleration,
    }
}
