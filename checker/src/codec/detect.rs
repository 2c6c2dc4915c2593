//! Detecting the format of a file from its beginning.

use super::{Format, knossos};
use crate::history::Problem;

/// The number of bytes that are examined.
pub(super) const HEAD_BYTES: usize = 4096;

/// Detects the format from the first [`HEAD_BYTES`] of the input.
pub(super) fn detect(head: &[u8]) -> Result<Format, Problem> {
    let text = String::from_utf8_lossy(head);
    if text.trim().is_empty() && head.len() < HEAD_BYTES {
        return Err(Problem::Empty);
    }
    if ["\"ClientId\"", "\"Input\"", "\"Call\""]
        .iter()
        .all(|field| text.contains(field))
    {
        return Err(Problem::PorcupineOperations);
    }
    format_of(&text).ok_or_else(|| match is_table(&text) {
        true => Problem::Table,
        false => Problem::UnknownFormat,
    })
}

/// Whether the first lines have the same number of commas, and more than one.
fn is_table(head: &str) -> bool {
    let commas = |line: &str| line.matches(',').count();
    let mut lines = head.lines().map(commas);
    let first = lines.next().unwrap_or(0);
    first > 1 && lines.next().is_none_or(|second| second == first)
}

/// The format that this beginning matches, if any.
fn format_of(head: &str) -> Option<Format> {
    let start = head.trim_start_matches(|c: char| c.is_whitespace() || c == ',');
    let inner = start.strip_prefix(['[', '(']).map_or(start, str::trim_start);
    if ["r(", "w(", "R(", "W("]
        .iter()
        .any(|step| start.starts_with(step))
    {
        return Some(Format::Plume);
    }
    let first = start
        .lines()
        .map(str::trim)
        .find(|line| !line.is_empty() && !line.starts_with("//"));
    let step = first.and_then(|line| line.strip_prefix('[')?.split_whitespace().next());
    let is_step =
        |step: &str| !step.starts_with(['{', '#', ';']) && (step.contains(":=") || step.contains("=="));
    let is_nested = start.starts_with('[') && inner.starts_with('[');
    let has_sessions = head.contains("\"events\"")
        && (is_nested || head.contains("\"params\"") || head.contains("\"committed\""));
    if step.is_some_and(is_step) || (has_sessions && !head.contains("\"type\"")) {
        return Some(Format::Dbcop);
    }
    if head.contains(knossos::OLD_MARK) {
        return Some(Format::KnossosLog);
    }
    if start.starts_with('{') && start.trim_start_matches('{').trim_start().starts_with('"') {
        // Without a header, this is a sequence of operations.
        let has = |names: &[&str]| names.iter().all(|name| head.contains(name));
        let is_op = !has(&["\"splitbrain\""]) && (has(&["\"process\""]) || has(&["\"type\"", "\"f\""]));
        return Some(if is_op { Format::ElleJson } else { Format::Native });
    }
    let begins_with_name = |map: &str| map.trim_start().starts_with('"');
    if start.starts_with('[')
        && (inner.starts_with("{}")
            || inner.starts_with(']')
            || inner.strip_prefix('{').is_some_and(begins_with_name))
    {
        return Some(Format::ElleJson);
    }
    if start.lines().next().is_some_and(knossos::is_vector) {
        return Some(Format::KnossosLog);
    }
    if !(inner.starts_with(['{', '#', ';']) || start.starts_with(['[', '('])) {
        return start
            .lines()
            .any(knossos::is_of_log)
            .then_some(Format::KnossosLog);
    }
    let first = inner.lines().next().unwrap_or_default();
    let is_porcupine = first.contains(":key ") && !first.contains(":time ");
    Some(if is_porcupine {
        Format::PorcupineKv
    } else {
        Format::JepsenEdn
    })
}
