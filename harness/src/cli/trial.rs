//! `trial`: the child process of a command with many runs.

use std::process::ExitCode;

use crate::failure::Result;
use crate::run::{Destination, Format};
use crate::terminal::print;
use crate::trials::{Kind, received_options};
use crate::{Registry, compare, config, hunt, run, shrink};

/// Executes a command with the options that the parent has sent.
pub(super) fn execute(kind: Kind, registry: &Registry) -> Result<ExitCode> {
    let exit = match kind {
        Kind::Run => {
            let plan = config::configure(received_options()?, registry)?;
            let destination = Destination {
                print: &print,
                format: Format::Trial,
                junit: None,
            };
            return run::run(&plan, destination);
        }
        Kind::Hunt => hunt::hunt(&received_options()?, registry, &print),
        Kind::Shrink => shrink::shrink(&received_options()?, registry, &print),
        Kind::Compare => compare::run_comparison(&received_options()?, registry, &print),
    };
    exit.map(ExitCode::from)
}
