//! This program as a child process.

use std::path::PathBuf;
use std::process::Command;
use std::time::Instant;

use splitbrain_reports::results::Results;

use crate::executor::Finished;
pub use crate::executor::child::{command_of, last_lines as last_words, this_program, wait};
use crate::failure::{Failure, Result};

/// The results of a run, and its directory.
#[derive(Debug)]
pub struct Stored {
    /// The results.
    pub results: Results,
    /// The directory.
    pub folder: PathBuf,
}

/// Executes a command that prints the results of a run as JSON. `what` names the run in an error.
pub fn stored(command: &mut Command, what: &str) -> Result<Stored> {
    // The caller may be inside an asynchronous runtime, where an executor cannot block.
    let begun = Instant::now();
    let output = command
        .output()
        .map_err(|error| Failure::host(format!("cannot start a run: {error}")))?;
    let stored = Finished {
        output,
        duration: begun.elapsed(),
        was_interrupted: false,
    }
    .results(what)?;
    Ok(Stored {
        results: stored.results.into(),
        folder: stored.folder,
    })
}

/// The same as [`stored`], without the directory.
pub fn results_of(command: &mut Command, what: &str) -> Result<Results> {
    stored(command, what).map(|stored| stored.results)
}
