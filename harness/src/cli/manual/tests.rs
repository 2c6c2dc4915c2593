//! Checks the commands and options in the manual against the command line.

#[path = "../../../tests/integration/support/markdown.rs"]
mod markdown;

use std::collections::BTreeSet;

use clap::error::ErrorKind;
use clap::{CommandFactory as _, Parser as _};

use self::markdown::{blocks, prose, spans};
use super::FILES;
use crate::cli::Cli;

/// The pages that are not generated from the help text. The changelog is omitted too, because it names removed options.
fn written_pages() -> impl Iterator<Item = (&'static str, &'static str)> {
    let is_written =
        |name: &str| name.ends_with(".md") && !name.ends_with("cli.md") && name != "CHANGELOG.md";
    let pages = FILES.iter().filter(move |(name, _)| is_written(name));
    pages.map(|(name, bytes)| (*name, str::from_utf8(bytes).unwrap()))
}

/// The `splitbrain` commands of a shell script, without comments and redirections.
fn commands(script: &str) -> Vec<String> {
    script
        .replace("\\\n", " ")
        .lines()
        .filter_map(|line| line.split(['#', '>']).next())
        .flat_map(|line| line.split(['|', '&']))
        .map(str::trim)
        .filter(|command| command.starts_with("splitbrain "))
        .map(str::to_owned)
        .collect()
}

#[test]
fn every_command_parses() {
    let mut checked = 0;
    for (name, page) in written_pages() {
        let scripts = blocks(page)
            .into_iter()
            .filter(|(language, _)| matches!(*language, "sh" | "yaml"));
        let in_blocks = scripts.flat_map(|(_, script)| commands(script));
        let text = prose(page);
        let in_prose = spans(&text).flat_map(commands);
        let all = in_blocks
            .map(|command| (command, false))
            .chain(in_prose.map(|command| (command, true)));
        for (command, is_prose) in all {
            if let Err(error) = Cli::try_parse_from(command.split_whitespace()) {
                // A sentence can name a command without its arguments.
                let is_incomplete = matches!(
                    error.kind(),
                    ErrorKind::MissingRequiredArgument | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
                );
                assert!(is_prose && is_incomplete, "{name}: {command}\n{error}");
            }
            checked += 1;
        }
    }
    assert!(checked > 50, "only {checked} commands were found");
}

/// The long options of a command and its subcommands, including aliases.
fn long_options(command: &clap::Command) -> BTreeSet<String> {
    let mut options: BTreeSet<String> = command.get_subcommands().flat_map(long_options).collect();
    for argument in command.get_arguments() {
        options.extend(argument.get_long().map(str::to_owned));
        let aliases = argument.get_all_aliases().unwrap_or_default();
        options.extend(aliases.into_iter().map(str::to_owned));
    }
    options
}

#[test]
fn every_option_mentioned_exists() {
    let known = long_options(&Cli::command());
    for (name, page) in written_pages() {
        let text = prose(page);
        for option in spans(&text).filter_map(|span| span.strip_prefix("--")) {
            let option = option.split([' ', '=']).next().unwrap();
            assert!(known.contains(option), "{name}: no command has --{option}");
        }
    }
}
