//! Messages in the form that identifies a finding.

/// How much of a message identifies a finding. Structured logs put the text after hundreds of characters of metadata.
/// Lines are stored with 4,000 characters, and where that cuts them varies with their numbers, so this limit is lower.
const MESSAGE_CHARS_MAX: usize = 2_000;
/// The words in the timestamps of log lines.
const DATE_WORDS: &str = "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM";

/// A message without secrets, numbers and dates, so that it is the same in every run.
pub(crate) fn normalized(message: &str) -> String {
    let mut normalized = String::new();
    // A secret would no longer be recognized afterward.
    for piece in splitbrain_drivers::secrets::redact(message).split_inclusive(|c: char| !c.is_alphanumeric())
    {
        let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
        let varies =
            word.contains(|c: char| c.is_ascii_digit()) || DATE_WORDS.split(' ').any(|it| it == word);
        normalized += if varies { "N" } else { word };
        normalized += &piece[word.len()..];
    }
    format!("{normalized:.MESSAGE_CHARS_MAX$}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_after_a_long_prefix_distinguishes_messages() {
        let line = |text: &str| normalized(&format!("{}{text}", "logger=storage ".repeat(40)));
        assert_ne!(line("disk is slow"), line("log is corrupt"));
        assert_eq!(line("lost entry 7"), line("lost entry 1024"));
    }
}
