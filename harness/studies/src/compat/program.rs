//! This program as a child process.

use std::path::PathBuf;
use std::process::Command;

use splitbrain_reports::results::Results;

pub use crate::executor::child::{command_of, last_lines as last_words, this_program, wait};
use crate::executor::run_once;
use crate::failure::Result;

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
    let stored = run_once(command, what)?;
    Ok(Stored {
        results: stored.results.into(),
        folder: stored.directory,
    })
}

/// The same as [`stored`], without the directory.
pub fn results_of(command: &mut Command, what: &str) -> Result<Results> {
    stored(command, what).map(|stored| stored.results)
}
