//! Splitbrain as a library: extend the `splitbrain` program, or start runs from your own tests.
//!
//! A program that calls [`main`] has every command of `splitbrain`, for its own systems, drivers, workloads, checkers
//! and faults as well as the built-in ones. [`Run`] starts a run of any such program and returns its results.
//! `examples/extension` in the repository shows both.
//!
//! ```no_run
//! use splitbrain::Run;
//! use splitbrain::results::RunVerdict;
//!
//! let run = Run::new("splitbrain", "raft").with("nemesis", "partition").execute()?;
//! assert_eq!(run.results.verdict, RunVerdict::Pass, "{}", run.results.reason);
//! # Ok::<(), splitbrain::Failure>(())
//! ```

mod api;
mod cli;
mod terminal;
mod test_run;

use std::process::ExitCode;

pub use api::{assessment, checker, drivers, nemesis, results, systems, workloads};
pub use splitbrain_runner::config::registry::Registry;
pub use splitbrain_runner::failure::Failure;
pub use test_run::{Finished, Run};

use splitbrain_runner::config::{options, rerun};
use splitbrain_runner::{assess, check, config, exit, failure, names, output, report, run, store, utc};
use splitbrain_studies::{
    bisect, bug_report, campaign, compare, hunt, known_bugs, mutants, repro, serve, shrink, simulate, trials,
};
use splitbrain_workloads as workload;
use splitbrain_workloads::units;

/// Runs the command line of this process with everything in `registry`.
///
/// Call it before starting any thread, because a run must enter its namespaces first. Commands such as `hunt` start this program
/// again, so it must always register the same things.
#[expect(clippy::needless_pass_by_value, reason = "the manual shows this signature")]
pub fn main(registry: Registry) -> ExitCode {
    output::set_console(&terminal::Stderr);
    let program = std::env::current_exe().unwrap_or_else(|_| "splitbrain".into());
    rerun::set_program_name(
        program
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned(),
    );
    match registry.check() {
        Ok(()) => cli::main(&registry),
        Err(problem) => {
            output::note(&format!("error: {problem}"));
            exit::Exit::Usage.into()
        }
    }
}
