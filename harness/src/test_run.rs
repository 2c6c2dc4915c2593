//! Starting a run from a Rust test.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use splitbrain_reports::results::RunResults;
use splitbrain_studies::trials::{command_of, run_once};

use crate::failure::Failure;

/// A run of `splitbrain run`. It executes in a child process, because a test has threads and so cannot enter namespaces.
///
/// ```no_run
/// use splitbrain::Run;
/// use splitbrain::results::RunVerdict;
///
/// let run = Run::new("splitbrain", "system.toml").with("nemesis", "partition,kill").execute()?;
/// assert_eq!(run.results.verdict, RunVerdict::Pass, "{}", run.results.reason);
/// # Ok::<(), splitbrain::Failure>(())
/// ```
#[derive(Debug)]
pub struct Run(Command);

/// A run that has ended.
#[derive(Debug)]
pub struct Finished {
    /// The content of its `results.json`, with the findings, gaps and limits in `assessment`.
    pub results: RunResults,
    /// Its directory, with the history and the report.
    pub directory: PathBuf,
}

impl Run {
    /// A run of `system`, which is a name or a system file. `program` is `splitbrain`, or your own program that calls
    /// [`main`](crate::main): `env!("CARGO_BIN_EXE_<name>")`. `SPLITBRAIN_*` variables for options are ignored.
    #[must_use]
    pub fn new(program: impl AsRef<Path>, system: impl AsRef<OsStr>) -> Self {
        let mut command = command_of(program.as_ref());
        command.args(["run", "--json", "--system"]).arg(system);
        Self(command)
    }

    /// Sets an option of `splitbrain run`, named without its dashes.
    #[must_use]
    pub fn with(mut self, option: &str, value: impl AsRef<OsStr>) -> Self {
        let mut argument = OsStr::new(&format!("--{option}=")).to_owned();
        argument.push(value);
        self.0.arg(argument);
        self
    }

    /// Executes the run. A violation is a result, not an error.
    ///
    /// # Errors
    /// If the program cannot be started or reports no results, as with an invalid option. The message includes its output.
    pub fn execute(mut self) -> Result<Finished, Failure> {
        let what = format!("`{} run`", self.0.get_program().display());
        let run = run_once(&mut self.0, &what)?;
        Ok(Finished {
            results: run.results,
            directory: run.directory,
        })
    }
}
