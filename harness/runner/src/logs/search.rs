//! Searches the captured lines for the patterns of `forbidden-logs`.

use std::sync::mpsc::{self, Receiver, Sender};

use regex_lite::Regex;
use splitbrain_reports::event_log::Entry;

use super::follower::{plain, shortened};

/// The source of the output of test commands, and how the headings that the harness adds to it begin.
pub(super) const COMMANDS: &str = "commands";
pub(crate) const COMMAND_HEADING: &str = "== ";

/// A result of the search.
#[derive(Debug)]
pub(crate) enum Found {
    /// A line, and the pattern that it matches.
    Line(Entry, String),
    /// Why some lines were not searched, with the fix.
    Gap(String),
}

/// The patterns, and where their results go. The default has no patterns.
#[derive(Clone, Debug, Default)]
pub(crate) struct Search(Option<(Vec<Regex>, Sender<Found>)>);

impl Search {
    pub(crate) fn new(patterns: Vec<Regex>) -> (Self, Receiver<Found>) {
        let (found, received) = mpsc::channel();
        (
            Self((!patterns.is_empty()).then_some((patterns, found))),
            received,
        )
    }

    /// Searches a line that has the node and the source of `origin`. It is neither shortened nor masked first, because that
    /// could hide a match.
    pub(super) fn line(&self, origin: &Entry, time: u64, line: &[u8]) {
        let Some((patterns, found)) = &self.0 else { return };
        let text = plain(line);
        if text.is_empty() || origin.source == COMMANDS && text.starts_with(COMMAND_HEADING) {
            return;
        }
        for pattern in patterns.iter().filter(|pattern| pattern.is_match(&text)) {
            let entry = Entry::new(time, origin.node.as_deref(), &origin.source, shortened(&text));
            // The receiver is gone only if the suite has failed, which the run reports.
            let _ = found.send(Found::Line(entry, pattern.to_string()));
        }
    }

    pub(super) fn gap(&self, reason: String) {
        if let Some((_, found)) = &self.0 {
            let _ = found.send(Found::Gap(reason));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_lines_are_searched_without_colors_and_headings() {
        let (search, found) = Search::new(vec![Regex::new("ERROR raft$").unwrap()]);
        let long = "x".repeat(100_000) + "ERROR raft";
        for (source, line, is_match) in [
            ("stderr", "\x1b[1;31mERROR\x1b[0m raft\r\n", true),
            ("stdout", &long, true),
            ("stdout", "== ERROR raft", true),
            (COMMANDS, "ERROR raft", true),
            (COMMANDS, "== ERROR raft", false),
            ("stderr", "ERROR rafts", false),
        ] {
            search.line(&Entry::new(0, None, source, String::new()), 1, line.as_bytes());
            assert_eq!(found.try_recv().is_ok(), is_match, "{line:.40}");
        }
    }
}
