//! Shell completions: the shell asks this program for the candidates at a position of the command line.

use clap::CommandFactory as _;
use clap_complete::env::Shells;
use clap_complete::{CompleteEnv, Shell};

use super::Cli;
use crate::failure::{Failure, Result};
use splitbrain_runner::config::registry::Registry;

/// The environment variable with which a shell's script requests completions.
const REQUEST_VARIABLE: &str = "SPLITBRAIN_COMPLETE";
const PROGRAM: &str = "splitbrain";

/// Prints the completions and exits, if a shell has requested them.
pub(super) fn respond(registry: &Registry) {
    CompleteEnv::with_factory(|| crate::config::completion::with_names(Cli::command(), registry))
        .var(REQUEST_VARIABLE)
        .complete();
}

/// The completion script for a shell.
///
/// # Errors
/// [`Failure::Host`] if there is none for this shell.
pub(super) fn script(shell: Shell) -> Result<String> {
    let shells = Shells::builtins();
    let name = shell.to_string();
    let completer = shells.completer(&name);
    let completer = completer.ok_or_else(|| Failure::host(format!("there are no completions for {name}")))?;
    let mut script = Vec::new();
    completer
        .write_registration(REQUEST_VARIABLE, PROGRAM, PROGRAM, PROGRAM, &mut script)
        .map_err(|error| Failure::host(format!("cannot write the completions: {error}")))?;
    let mut script = String::from_utf8_lossy(&script).into_owned();
    if shell == Shell::Zsh {
        // Zsh loads the script at the first completion, and expects the candidates from that call too.
        script += "[[ $funcstack[1] == _splitbrain ]] && _clap_dynamic_completer_splitbrain\n";
    }
    Ok(script)
}
