//! Messages in the form that identifies a finding.

use std::path::Path;
use std::sync::LazyLock;

use regex_lite::Regex;

/// How much of a message identifies a finding. Structured logs put the text after hundreds of characters of metadata.
/// Lines are stored with 4,000 characters, and where that cuts them varies with their numbers, so this limit is lower.
const MESSAGE_CHARS_MAX: usize = 2_000;
/// The words in the timestamps of log lines, including the time zones that change with daylight saving time.
const DATE_WORDS: &str = "Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM \
    GMT BST CET CEST EET EEST EST EDT CST CDT MST MDT PST PDT AEST AEDT NZST NZDT";
/// What replaces a number or a date.
const PLACEHOLDER: &str = "N";
/// The characters that can precede and follow a path.
const PATH_DELIMITERS: &str = " \"'`()[]{}<>=,;:";

/// A group of a UUID may have no digit, and would then count as a word.
static UUID: LazyLock<Regex> =
    LazyLock::new(|| regex("[0-9a-fA-F]{8}(?:-[0-9a-fA-F]{4}){3}-[0-9a-fA-F]{12}"));
/// A list of placeholders, with its sign. Brackets end it, so that they remain balanced.
static NUMBERS: LazyLock<Regex> = LazyLock::new(|| regex(r#"(?:\B-)?\bN\b(?:[-+ ,.:;'"]+N\b)*"#));

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).expect("the pattern is valid")
}

/// A message without secrets, colors, numbers, dates, directories and padding, so that it is the same in every run.
#[must_use]
pub fn normalized(message: &str) -> String {
    // A secret would no longer be recognized afterward.
    let text = splitbrain_drivers::secrets::redact(message);
    // A color code ends with a letter, and would form a number with the word after it.
    let text = splitbrain_nemesis::process::without_colors(&text);
    let text = without_numbers(&UUID.replace_all(&text, "0"));
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let text = text.replace("[ ", "[").replace(" ]", "]");
    let pieces = text.split_inclusive(|c: char| PATH_DELIMITERS.contains(c));
    let text: String = pieces.map(without_directories).collect();
    let text = NUMBERS.replace_all(&text, PLACEHOLDER);
    // A long list may have been truncated after a separator.
    format!("{:.MESSAGE_CHARS_MAX$}", text.trim_end_matches(','))
}

/// Replaces the spaces and other delimiters in these directories, so that [`normalized`] recognizes the paths below them.
pub(crate) fn without_path_delimiters(message: &str, directories: &[impl AsRef<Path>]) -> String {
    let names = directories.iter().filter_map(|it| it.as_ref().to_str());
    names.fold(message.to_owned(), |text, name| {
        text.replace(name, &name.replace(|c: char| PATH_DELIMITERS.contains(c), "_"))
    })
}

fn without_numbers(message: &str) -> String {
    let mut text = String::new();
    for piece in message.split_inclusive(|c: char| !c.is_alphanumeric()) {
        let word = piece.trim_end_matches(|c: char| !c.is_alphanumeric());
        let varies =
            word.contains(|c: char| c.is_ascii_digit()) || DATE_WORDS.split(' ').any(|it| it == word);
        text += if varies { PLACEHOLDER } else { word };
        text += &piece[word.len()..];
    }
    text
}

/// Shortens an absolute path to its last component that has a name, and the numbers after it. The directories of the data
/// and of the checkout differ between runs.
fn without_directories(piece: &str) -> String {
    let is_path = piece.starts_with("///") || piece.starts_with('/') && !piece.starts_with("//");
    let has_name = |at: &usize| {
        let mut words = piece[*at..].split(|c: char| !c.is_alphanumeric());
        words.any(|word| !word.is_empty() && word != PLACEHOLDER)
    };
    match piece.rmatch_indices('/').map(|(at, _)| at).find(has_name) {
        Some(at) if is_path => format!("...{}", &piece[at..]),
        _ => piece.to_owned(),
    }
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

    #[test]
    fn directories_and_padding_do_not_distinguish_messages() {
        for (message, expected) in [
            ("bad crc in /store/runs/a/n1/log", "bad crc in .../log"),
            ("open(\"/bugs/b/004.sst\"): denied", "open(\".../N.sst\"): denied"),
            ("/tmp/tree/src/log.c:12: failed", ".../log.c:N: failed"),
            ("dir=/store/snapshots/0017", "dir=.../snapshots/N"),
            ("at file:///app/log.js", "at file:.../log.js"),
            ("E     98 [  7] [WARN ]", "E N [N] [WARN]"),
            ("src/log.rs: read/write", "src/log.rs: read/write"),
            ("http://peer/raft/vote /10.0.0.1", "http://peer/raft/vote /N"),
        ] {
            assert_eq!(normalized(message), expected);
        }
    }

    #[test]
    fn uuids_signs_and_the_lengths_of_lists_do_not_distinguish_messages() {
        for (message, expected) in [
            ("txn 0c5e1a77-beef-4d02-abcd-7f3a9c1e5b60 lost", "txn N lost"),
            ("gaps [4] and [7, -8, 9]", "gaps [N] and [N]"),
            ("peers ['n1', 'n2'] at -1", "peers ['N'] at N"),
            ("gaps [7, 8,", "gaps [N"),
            ("WARN 3 NOT in node-2", "WARN N NOT in node-N"),
        ] {
            assert_eq!(normalized(message), expected);
        }
    }

    #[test]
    fn a_known_directory_may_contain_delimiters() {
        let message = without_path_delimiters("bad crc in /ci/a job (x)/runs/log", &["/ci/a job (x)/runs"]);
        assert_eq!(normalized(&message), "bad crc in .../log");
    }

    #[test]
    fn a_color_code_is_removed_without_the_next_word() {
        assert_eq!(
            normalized("\x1b[1;33mWARN\x1b[0m \x1b[2msync\x1b[m took 2m"),
            "WARN sync took N"
        );
    }

    #[test]
    fn daylight_saving_time_does_not_distinguish_messages() {
        assert_eq!(normalized("01:59:00 EST full"), normalized("03:00:00 EDT full"));
        assert_eq!(normalized("03:00:00 CRIT full"), "N CRIT full");
    }
}
