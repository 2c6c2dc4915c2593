//! Errors from shared code suggest options of `run`, which the current command may not have.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::{Command, CommandFactory as _};

use super::Cli;

/// A note that says where to set the options of `run` that an error suggests and the invoked command lacks.
pub(super) fn foreign_options(error: &str, arguments: impl Iterator<Item = OsString>) -> Option<String> {
    let program = Cli::command();
    let (mut command, mut path) = (&program, Vec::new());
    for argument in arguments {
        let Some(subcommand) = command.find_subcommand(argument) else {
            break;
        };
        command = subcommand;
        path.push(command.get_name());
    }
    let run = program.find_subcommand("run")?;
    // Options that follow the name of the program belong to a complete command.
    let hints = error.lines().filter_map(|line| line.split("splitbrain ").next());
    let words = hints.flat_map(|hint| hint.split(|c: char| !c.is_ascii_lowercase() && c != '-'));
    let flags: BTreeSet<&str> = words
        .filter_map(|word| word.strip_prefix("--"))
        .filter(|flag| has(run, flag) && !has(command, flag))
        .collect();
    if flags.is_empty() {
        return None;
    }
    let flags = Vec::from_iter(flags).join(", --");
    let name = path.join(" ");
    Some(match name.as_str() {
        "campaign plan" | "campaign nightly" => {
            format!(
                "note: set --{flags} in the campaign file, under [[compare]], [[hunt]], [[matrix]] or [matrix.run]"
            )
        }
        _ => format!("note: `splitbrain {name}` does not have --{flags}; use `splitbrain run` to set that"),
    })
}

fn has(command: &Command, flag: &str) -> bool {
    command.get_arguments().any(|argument| {
        let names = argument.get_long_and_visible_aliases();
        names.is_some_and(|names| names.contains(&flag))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_option_that_the_command_lacks_is_explained() {
        let note = |line: &str, error| foreign_options(error, line.split(' ').map(OsString::from));
        let error = "raise --time-limit, or lower --fault-gap";
        assert_eq!(note("run raft", error), None);
        assert!(
            note("compare raft", error)
                .unwrap()
                .contains("does not have --fault-gap;")
        );
        assert!(
            note("campaign plan f", error)
                .unwrap()
                .contains("in the campaign file")
        );
        assert_eq!(note("report r", "try `splitbrain check --read-mode MODE`"), None);
    }
}
