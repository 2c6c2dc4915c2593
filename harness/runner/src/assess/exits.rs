//! Describes the exits that were not crashes, and how a system file can declare an exit.

use splitbrain_drivers::secrets::{Length, MASK, truncated};
use splitbrain_nemesis::process::{
    ExitClass, RecordedExit, UnexpectedExit, describe_exit_status, is_program_error, reason_for_exit,
};

use crate::config::plan::Plan;

/// A shorter part of a message would match unrelated lines.
const PATTERN_CHARS_MIN: usize = 8;
/// How much of a line is searched for a pattern. The event log keeps about as much.
const LINE_CHARS_MAX: usize = 4_000;

/// A note for each expected exit.
pub(crate) fn notes(exits: &[RecordedExit]) -> impl Iterator<Item = String> {
    exits.iter().map(|exit| {
        let times = match exit.count {
            1 => String::new(),
            count => format!("{count} times; "),
        };
        let reason = match exit.class {
            ExitClass::Injected => "its output names the injected error",
            ExitClass::Declared => "the system file declares it",
        };
        let summary = match exit
            .exit
            .storage_error()
            .filter(|_| exit.class == ExitClass::Injected)
        {
            Some(line) => format!("{}: {line}", exit.exit.describe_status()),
            None => exit.exit.summary(),
        };
        format!("{summary} ({times}expected, because {reason})")
    })
}

/// The line of the user's system file that would declare the crashes.
pub(crate) fn declaration_hint(plan: &Plan, crashes: &[UnexpectedExit]) -> Option<String> {
    let file = Some(plan.spec()).filter(|file| file.path().is_some() && plan.maelstrom().is_none())?;
    let mut patterns = file.expected_exits.clone();
    let crashes = Vec::from_iter(crashes.iter().filter(|death| !is_program_error(death.status)));
    if crashes.iter().any(|death| pattern(death).is_none()) {
        return Some("hint: if that exit is intended, make the server print its reason to stderr, or exit with a status of its own, and declare that in `expected-exits`; a log file may be on the disk that failed".to_owned());
    }
    for pattern in crashes.into_iter().filter_map(pattern) {
        if !patterns.contains(&pattern) {
            patterns.push(pattern);
        }
    }
    (patterns.len() > file.expected_exits.len()).then(|| {
        format!(
            "hint: if that exit is intended, declare it at the top of the system file, and the node will be restarted: expected-exits = {}",
            toml::Value::from(patterns)
        )
    })
}

/// A pattern for the longest part of the message that has no number, path or secret, or else for the status. Status 1
/// would declare most bugs too.
fn pattern(death: &UnexpectedExit) -> Option<String> {
    let reason = reason_for_exit(&death.last_lines).unwrap_or_default();
    let is_variable = |c: char| c.is_ascii_digit() || c.is_control() || c == '/';
    // The reason can join two lines, and a pattern is matched against one.
    let lines = death.last_lines.iter().map(|line| line.trim());
    let line = lines
        .filter(|line| reason.ends_with(line) && !death.is_silent)
        .max_by_key(|line| line.len());
    let line = truncated(line.unwrap_or_default(), Length::Chars(LINE_CHARS_MAX), "");
    let parts = line.split(MASK).flat_map(|part| part.split(is_variable));
    match parts
        .map(str::trim)
        .max_by_key(|part| part.len())
        .filter(|part| part.len() >= PATTERN_CHARS_MIN)
    {
        Some(part) => Some(regex_lite::escape(part)),
        None if death.status.code() == Some(1) => None,
        None => Some(regex_lite::escape(&describe_exit_status(death.status)) + "$"),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt as _;

    use splitbrain_nemesis::node::Node;

    use super::*;

    #[test]
    fn the_pattern_of_an_exit_matches_it_in_other_runs() {
        for (output, expected) in [
            ("12:00:01 lost the quorum (term 7)", r"lost the quorum \(term"),
            (
                "thread 'main' panicked at src/a.rs:1:\nfenced off\nnote: a backtrace",
                "fenced off",
            ),
            ("bye", "exited with status 3$"),
        ] {
            let death = UnexpectedExit {
                node: Node(1),
                pid: 7,
                program: Some("db".to_owned()),
                status: std::process::ExitStatus::from_raw(3 << 8),
                last_lines: output.lines().map(str::to_owned).collect(),
                had_no_memory: false,
                is_silent: false,
            };
            assert_eq!(pattern(&death).unwrap(), expected);
            let status = std::process::ExitStatus::from_raw(1 << 8);
            assert_eq!(
                pattern(&UnexpectedExit {
                    status,
                    is_silent: true,
                    ..death
                }),
                None
            );
        }
    }
}
