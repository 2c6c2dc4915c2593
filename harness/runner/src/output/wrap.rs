//! Wrapping text to the width of a terminal.

/// Breaks a text into lines of at most `width` columns, between words.
#[must_use]
pub fn wrap(text: &str, width: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    let mut used = 0;
    for word in text.split_whitespace() {
        let columns = visible_width(word);
        used += 1 + columns;
        match lines.last_mut() {
            Some(line) if used <= width => line.extend([" ", word]),
            _ => {
                lines.push(word.to_owned());
                used = columns;
            }
        }
    }
    lines.join("\n")
}

/// Breaks a text into lines that begin `indent` columns in, and those after the first two more.
#[must_use]
pub fn paragraph(text: &str, indent: usize, width: usize) -> String {
    let lines = wrap(text, width.saturating_sub(indent + 2));
    let rest = format!("\n{}", " ".repeat(indent + 2));
    format!("{}{}\n", " ".repeat(indent), lines.replace('\n', &rest))
}

/// How many columns a text takes, its colour codes left out.
pub(super) fn visible_width(text: &str) -> usize {
    let mut width = 0;
    let mut in_code = false;
    for c in text.chars() {
        match (in_code, c) {
            (false, '\x1b') => in_code = true,
            (false, _) => width += 1,
            (true, 'm') => in_code = false,
            (true, _) => {}
        }
    }
    width
}
