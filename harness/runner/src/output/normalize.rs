//! Messages in the form that identifies a finding.

/// How much of a message identifies a finding.
const MESSAGE_CHARS_MAX: usize = 160;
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
