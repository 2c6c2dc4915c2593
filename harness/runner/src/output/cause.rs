//! Events and the explanation of an anomaly, for a terminal.

use splitbrain_reports::event_log::{Cause, Entry};

use super::wrap::wrap;

/// How many unusual lines the summary of a run shows, and how much of each.
const UNUSUAL_MAX: usize = 4;
const LINE_CHARS_MAX: usize = 260;
/// The columns of the time and the node.
const INDENT: usize = 14;

/// The time, the node and the text of each event, wrapped to `width` columns.
#[must_use]
pub fn events(entries: &[Entry], width: usize) -> String {
    let line = |entry: &Entry| {
        let options = textwrap::Options::new(width.saturating_sub(INDENT).max(INDENT))
            .word_splitter(textwrap::WordSplitter::NoHyphenation);
        let text = textwrap::fill(&entry.text, options).replace('\n', &format!("\n{:INDENT$}", ""));
        format!("{:>9} {:<3} {text}\n", entry.seconds(), entry.place())
    };
    entries.iter().map(line).collect()
}

/// The paragraphs that follow the verdict.
pub(super) fn cause(cause: &Cause, width: usize) -> Vec<String> {
    let mut parts = Vec::new();
    if !cause.events.is_empty() {
        let others = cause
            .others
            .iter()
            .map(|others| wrap(&format!("{others}."), width) + "\n");
        parts.push(format!(
            "What happened, in seconds since the start of the run:\n{}{}",
            events(&cause.events, width),
            others.collect::<String>()
        ));
    }
    let mut unusual: Vec<Entry> = cause.unusual.iter().take(UNUSUAL_MAX).cloned().collect();
    unusual.sort_by_key(|entry| entry.time);
    for entry in &mut unusual {
        if let Some((end, _)) = entry.text.char_indices().nth(LINE_CHARS_MAX) {
            entry.text.replace_range(end.., "…");
        }
    }
    if !unusual.is_empty() {
        parts.push(format!("Unusual log lines:\n{}", events(&unusual, width)));
    }
    parts
}
