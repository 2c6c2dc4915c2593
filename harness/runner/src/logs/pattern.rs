//! The pattern of a log line, which is the same for lines from one logging statement.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// Later words are mostly the attributes of a structured log.
const WORDS_MAX: usize = 24;
/// A word of so many hexadecimal letters is an identifier.
const HEX_LETTERS_MIN: usize = 6;

/// Word stems that indicate damaged or discarded state, and those that indicate any problem.
const SEVERE: [&str; 24] = [
    "panic",
    "fatal",
    "assert",
    "corrupt",
    "truncat",
    "rollback",
    "roll back",
    "rolling back",
    "rewind",
    "discard",
    "diverg",
    "inconsisten",
    "mismatch",
    "conflict",
    "repair",
    "overwrit",
    "checksum",
    "torn",
    "missing",
    "gap",
    "resync",
    "flush",
    "fork",
    "out of",
];
const NOTABLE: [&str; 5] = ["error", "warn", "exception", "fail", "unexpected"];

/// A hash of the words of a line, apart from numbers, addresses and identifiers.
pub(super) fn of(line: &str) -> u64 {
    let is_variable = |word: &str| {
        word.bytes().any(|byte| byte.is_ascii_digit())
            || word.len() >= HEX_LETTERS_MIN && word.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let words = line
        .split(|c: char| !c.is_alphanumeric())
        .filter(|word| !word.is_empty() && !is_variable(word));
    let mut hasher = DefaultHasher::new();
    words.take(WORDS_MAX).for_each(|word| word.hash(&mut hasher));
    hasher.finish()
}

/// Whether a line continues a stack trace: it is indented and has no timestamp, or is a call as Go prints it.
pub(super) fn is_stack_frame(line: &str) -> bool {
    let first = line.split_whitespace().next().unwrap_or_default();
    let has_timestamp = first.bytes().filter(u8::is_ascii_digit).count() >= 6;
    let is_call = first.starts_with(char::is_alphabetic)
        && first.contains('.')
        && first.contains('(')
        && line.ends_with(')');
    line.starts_with(char::is_whitespace) && !has_timestamp || is_call
}

/// From 0 to 4: how strongly the words of a line suggest a problem.
pub(super) fn severity(line: &str) -> u8 {
    let line = line.to_ascii_lowercase();
    let has = |stems: &[&str]| u8::from(stems.iter().any(|stem| line.contains(stem)));
    3 * has(&SEVERE) + has(&NOTABLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_indented_line_with_a_timestamp_is_no_stack_frame() {
        let lines = [
            "\tat a.B.c(B.java:1)",
            "main.run(0x1, 0x2)",
            "    2026-01-02T03:04:05Z [WARN] failed (3)",
        ];
        assert_eq!(lines.map(is_stack_frame), [true, true, false]);
    }

    #[test]
    fn only_the_words_of_a_line_count() {
        let line = of("12:00:01.5 INFO 8e9e05c52164694d became leader at term 2 (10.77.0.1:2380)");
        assert_eq!(
            line,
            of("12:07:44.9 INFO fadedcafe became leader at term 31 (10.77.0.3:2380)")
        );
        assert_ne!(
            line,
            of("12:00:01.5 INFO 8e9e05c52164694d became follower at term 2 (10.77.0.1:2380)")
        );
    }
}
