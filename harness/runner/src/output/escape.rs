//! Keeps the output of nodes and the values of histories from being interpreted by a terminal, an XML parser or a Markdown
//! renderer.

use std::fmt::Write as _;

use super::style;

/// Whether a terminal would act on a character instead of showing it, or XML forbids it.
pub(crate) fn is_unprintable(c: char) -> bool {
    let reorders_text = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    c.is_control() || reorders_text || matches!(c, '\u{fffe}' | '\u{ffff}')
}

/// The text with unprintable characters, except newline and tab, written as `\u001b`. That is also JSON's notation, so a
/// JSON document keeps its meaning.
#[must_use]
pub fn printable(text: &str) -> String {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~' | b'\n')) {
        return text.to_owned();
    }
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) && !matches!(c, '\n' | '\t') {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Like [`printable`], but the color codes of this program's verdicts remain.
#[must_use]
pub fn for_terminal(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(at) = rest.find('\x1b') {
        let kept = style::code_length(&rest[at..]);
        let end = at + kept.unwrap_or(1);
        let plain = if kept.is_some() { at } else { end };
        escaped += &printable(&rest[..plain]);
        escaped += &rest[plain..end];
        rest = &rest[end..];
    }
    escaped + &printable(rest)
}

fn one_line(text: &str) -> String {
    printable(text).replace('\n', "\\n")
}

/// Markdown that renders as this text, on one line.
#[must_use]
pub fn markdown_text(text: &str) -> String {
    let mut escaped = String::new();
    for c in one_line(text).chars() {
        if "\\`*_[]<>&|~#$".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    escaped
}

/// A Markdown code span of this text. In a table, `|` must be escaped as well.
#[must_use]
pub fn markdown_code(text: &str) -> String {
    let fence = fence(text, 1);
    let padding = if fence.len() > 1 || text.is_empty() {
        " "
    } else {
        ""
    };
    format!("{fence}{padding}{}{padding}{fence}", one_line(text))
}

/// A Markdown code block that its content cannot close.
#[must_use]
pub fn markdown_block(language: &str, text: &str) -> String {
    let fence = fence(text, 3);
    let text = printable(&text.replace("\r\n", "\n"));
    format!("{fence}{language}\n{}\n{fence}", text.trim_end_matches('\n'))
}

/// More backticks than the text has in a row.
fn fence(text: &str, least: usize) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(least.max(longest + 1))
}

#[cfg(test)]
mod tests {
    use splitbrain_reports::results::RunVerdict;

    use super::*;

    #[test]
    fn a_terminal_gets_only_our_own_color_codes() {
        let badge = style::run_badge(RunVerdict::Violation);
        assert_eq!(
            for_terminal(&format!(
                "{badge}\t\x1b]0;title\x07\x1b[8m\r\u{9b}\u{202e}é\n\x1b"
            )),
            format!("{badge}\t\\u001b]0;title\\u0007\\u001b[8m\\u000d\\u009b\\u202eé\n\\u001b")
        );
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = "\\\u{7f}\u{9b}\x1b\u{fffe}\n";
        let json = for_terminal(&serde_json::to_string(value).unwrap());
        assert!(json.is_ascii(), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), value);
    }

    #[test]
    fn markup_stays_text() {
        assert_eq!(markdown_text("<b>\n# [a](b)"), r"\<b\>\\n\# \[a\](b)");
        assert_eq!(markdown_code("a"), "`a`");
        assert_eq!(markdown_code("`a\n``"), r"``` `a\n`` ```");
        assert_eq!(markdown_block("sh", "a\n```\n"), "````sh\na\n```\n````");
    }
}
