//! Wrapping text to the width of a terminal.

use splitbrain_drivers::secrets::{Length, truncated};
pub(super) use textwrap::core::display_width as visible_width;
use textwrap::{Options, WordSplitter};

/// Breaks a text into lines of at most `width` columns, between words. A longer word, such as a path, is not broken.
#[must_use]
pub fn wrap(text: &str, width: usize) -> String {
    let words: Vec<&str> = text.split_whitespace().collect();
    let options = Options::new(width)
        .break_words(false)
        .word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(&words.join(" "), options)
}

/// Breaks a text into lines that begin `indent` columns in, and those after the first two more.
#[must_use]
pub fn paragraph(text: &str, indent: usize, width: usize) -> String {
    let lines = wrap(text, width.saturating_sub(indent + 2));
    let rest = format!("\n{}", " ".repeat(indent + 2));
    format!("{}{}\n", " ".repeat(indent), lines.replace('\n', &rest))
}

/// The text without secrets, cut off after three lines' worth of characters.
#[must_use]
pub fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 240;
    truncated(text, Length::Chars(CHARS_MAX), "…")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wide_characters_take_two_columns_and_color_codes_none() {
        assert_eq!(wrap("日本語 日本語 a", 10), "日本語\n日本語 a");
        assert_eq!(
            wrap("\x1b[1mab\x1b[0m cd read-your-writes", 5),
            "\x1b[1mab\x1b[0m cd\nread-your-writes"
        );
    }
}
