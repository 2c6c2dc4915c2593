//! Generates `docs/reference/cli.md` from the clap definitions, and tests that the file is current.

use std::fmt::Write as _;
use std::path::Path;

use clap::{Arg, Command, CommandFactory as _};

use super::Cli;

const REGENERATE: &str = "UPDATE_CLI_REFERENCE=1 cargo test -p splitbrain --lib reference";
const COLUMNS: usize = 120;

/// The environment variables that belong to no option.
const ENVIRONMENT: [(&str, &str); 8] = [
    (
        splitbrain_runner::fetch::CACHE,
        "Directory for downloaded releases and unpacked images [default: ~/.cache/splitbrain]",
    ),
    (
        splitbrain_runner::fetch::ALLOW_UNPINNED,
        "Set to 1 to run third-party builds that have no pinned SHA-256",
    ),
    (
        splitbrain_runner::fetch::image::IMAGES,
        "Archives and OCI layouts in which image names are looked up first, separated by `:`",
    ),
    (
        splitbrain_runner::fetch::image::MAX_LAYER,
        "Size limit of an unpacked image layer, in MiB [default: 8192]",
    ),
    (
        "SPLITBRAIN_SECRET_NAME",
        "The value of `[secret:NAME]` in a stored run or command",
    ),
    (
        splitbrain_runner::store::limits::MAX_LOG,
        "Size limit of each node log, in MiB [default: 16]",
    ),
    (
        splitbrain_runner::store::limits::MAX_DATA,
        "Size limit of the data retained per node, in MiB [default: 32]",
    ),
    (
        splitbrain_runner::store::limits::MAX_MEMORY,
        "Memory limit for loading and checking a history, in MiB; a run that needs more is `unknown` [default: the available memory]",
    ),
];

/// The visible commands that have no subcommands, by their full names.
fn leaves<'a>(command: &'a Command, prefix: &str) -> Vec<(String, &'a Command)> {
    let visible =
        (command.get_subcommands()).filter(|command| !command.is_hide_set() && command.get_name() != "help");
    let of = |command: &'a Command| match command.has_subcommands() {
        true => leaves(command, &format!("{prefix}{} ", command.get_name())),
        false => vec![(format!("{prefix}{}", command.get_name()), command)],
    };
    visible.flat_map(of).collect()
}

/// The name and the description of each argument, as table cells.
fn rows(command: &Command) -> Vec<(String, String)> {
    let visible =
        (command.get_arguments()).filter(|argument| !argument.is_hide_set() && argument.get_id() != "help");
    let cell = |text: String| text.replace('|', "\\|");
    visible
        .map(|argument| (cell(name(argument)), cell(description(argument))))
        .collect()
}

fn name(argument: &Arg) -> String {
    let short = argument.get_short().map(|short| format!("`-{short}`, "));
    format!(
        "{}`{}`",
        short.unwrap_or_default(),
        argument.to_string().replace(['<', '>'], "")
    )
}

fn description(argument: &Arg) -> String {
    let mut text = argument.get_help().expect("every argument has help").to_string();
    if argument.get_action().takes_values() {
        let values = argument.get_possible_values();
        let values = values
            .iter()
            .filter(|value| !value.is_hide_set())
            .map(|value| match value.get_help() {
                Some(help) => format!("`{}` ({})", value.get_name(), help.to_string().to_lowercase()),
                None => format!("`{}`", value.get_name()),
            });
        let values: Vec<String> = values.collect();
        if !values.is_empty() && !argument.is_require_equals_set() {
            let _ = write!(text, " [values: {}]", values.join(", "));
        }
        for default in argument.get_default_values() {
            let _ = write!(text, " [default: {}]", default.display());
        }
    }
    for alias in argument.get_visible_aliases().unwrap_or_default() {
        let _ = write!(text, " [alias: `--{alias}`]");
    }
    text
}

fn paragraphs(text: &str) -> String {
    let paragraph = |text: &str| match text.strip_prefix("Examples:") {
        Some(commands) => format!("```sh{}\n```\n\n", commands.replace("\n  ", "\n")),
        None => crate::output::wrap(text, COLUMNS) + "\n\n",
    };
    text.split("\n\n").map(paragraph).collect()
}

fn table(heading: &str, rows: &[(String, String)]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let mut text = format!("| {heading} | Description |\n|---|---|\n");
    for (name, description) in rows {
        let _ = writeln!(text, "| {name} | {description} |");
    }
    text + "\n"
}

fn reference() -> String {
    let mut program = Cli::command();
    program.build();
    let commands = leaves(&program, "");
    let all: Vec<_> = commands.iter().flat_map(|(_, command)| rows(command)).collect();
    // An option is shared if several commands define it identically. Of two such definitions, the commoner one is.
    let count = |row: &(String, String)| all.iter().filter(|other| *other == row).count();
    let shared = all
        .iter()
        .filter(|row| row.0.starts_with("`--") && count(row) > 1);
    let mut shared: Vec<_> = shared.cloned().collect();
    shared.sort_by_key(|row| (row.0.clone(), std::cmp::Reverse(count(row))));
    shared.dedup_by(|a, b| a.0 == b.0);

    let mut text = format!("# Command-line reference\n\n<!-- Generated by: {REGENERATE} -->\n\n");
    let links: Vec<String> = (commands.iter())
        .map(|(name, _)| format!("[{name}](#{})", name.replace(' ', "-")))
        .collect();
    for line in links.chunks(3) {
        let _ = writeln!(text, "{} ·", line.join(" · "));
    }
    text += "[shared options](#shared-options) · [environment variables](#environment-variables)\n\n";
    text += &paragraphs(super::EXIT_CODES.rsplit("\n\n").next().unwrap());
    for (name, command) in &commands {
        let _ = write!(text, "## {name}\n\n");
        let about = command
            .get_long_about()
            .or(command.get_about())
            .unwrap()
            .to_string();
        for paragraph in about.split("\n\n") {
            text += &paragraphs(&format!("{}.", paragraph.trim_end_matches('.')));
        }
        let (common, own): (Vec<_>, Vec<_>) = rows(command).into_iter().partition(|row| shared.contains(row));
        text += &table("Argument", &own);
        if !common.is_empty() {
            let flags = common
                .iter()
                .map(|(name, _)| format!("`{}`", name[1..].split([' ', '`']).next().unwrap()));
            text += &paragraphs(&format!("Shared options: {}.", Vec::from_iter(flags).join(", ")));
        }
        if let Some(more) = command.get_after_long_help().or(command.get_after_help()) {
            text += &paragraphs(&more.to_string());
        }
    }
    text += "## Shared options\n\n";
    text += &table("Option", &shared);
    text += "## Environment variables\n\n";
    let variables = ENVIRONMENT.map(|(name, about)| (format!("`{name}`"), about.to_owned()));
    text += &table("Variable", &variables);
    text.trim_end().to_owned() + "\n"
}

#[test]
fn the_reference_is_current() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("manual/docs/reference/cli.md");
    let expected = reference();
    if std::env::var_os("UPDATE_CLI_REFERENCE").is_some() {
        std::fs::write(&path, &expected).unwrap();
    }
    assert!(
        std::fs::read_to_string(&path).is_ok_and(|text| text == expected),
        "docs/reference/cli.md is stale; regenerate it with: {REGENERATE}"
    );
}
