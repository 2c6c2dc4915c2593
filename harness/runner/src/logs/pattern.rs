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
