//! Omits from a text what repeats a private file: its lines, their values, and the words of those.
//!
//! No list of patterns finds every password, so this does not try to decide which values are secret.

use std::collections::{BTreeSet, HashMap};

use serde_json::Value;

use super::private_files::PrivateFile;
use crate::output::normalized;

const OMITTED: &str = "[omitted]";
/// A shorter phrase occurs by chance.
const BYTES_MIN: usize = 6;
/// The characters that delimit the words of common formats.
const DELIMITERS: &str = "\"'`<>=:,;@()[]{}&|\\";
/// The fields of stored documents that hold text even if it is a single word.
const TEXT_FIELDS: [&str; 7] = [
    "details",
    "error",
    "last_lines",
    "log",
    "message",
    "rejection",
    "text",
];

/// The phrases to omit, by their first bytes, the longest first.
#[derive(Default)]
pub(super) struct Omission(HashMap<[u8; BYTES_MIN], Vec<String>>);

/// The phrases of a line. Ordinary words between spaces count only in a file that `is_used`, so that prose does not erase the logs.
fn phrases(line: &str, is_used: bool) -> Vec<&str> {
    let is_comment = ["#", "//", ";", "<!--"].iter().any(|it| line.starts_with(it));
    let is_delimiter = |c: char| c.is_whitespace() || DELIMITERS.contains(c);
    let mut words = Vec::from_iter(line.split(is_delimiter).filter(|it| !it.is_empty()));
    // The first word is the name of a setting, unless it is the first field of a record, as in `token:user` or `token,user`.
    if words.len() > 1
        && !line
            .strip_prefix(words[0])
            .is_some_and(|it| it.starts_with([':', ',']) && !it.starts_with(": "))
    {
        words.remove(0);
    }
    let is_prose = |word: &str| {
        let is_word = word.trim_end_matches('.').chars().all(char::is_alphabetic);
        is_word
            && (is_comment
                || !is_used
                    && line
                        .split_whitespace()
                        .any(|it| it.trim_matches([',', '"', '\'']) == word))
    };
    words.retain(|word| !is_prose(word));
    // A value may contain delimiters.
    let value = line.split_once(['=', ':', ' ']).filter(|_| !is_comment);
    let value = value.map(|(_, it)| it.trim_matches(|c: char| c.is_whitespace() || "\"'=,;".contains(c)));
    let quoted = line
        .split(['"', '\''])
        .skip(1)
        .step_by(2)
        .filter(|it| it.contains(is_delimiter) && is_used);
    let elements = line.split('>').filter_map(|it| Some(it.split_once("</")?.0));
    words
        .into_iter()
        .chain(value)
        .chain(quoted)
        .chain(elements)
        .chain([line])
        .collect()
}

impl Omission {
    /// What the `published` text has too is no secret, and the documents of a run need it.
    pub(super) fn new(files: &[PrivateFile], published: &str) -> Self {
        let mut all = BTreeSet::new();
        for file in files {
            let lines = file.text.lines().map(str::trim);
            all.extend(
                lines
                    .flat_map(|line| phrases(line, file.is_used))
                    .map(|it| (it, file.is_used)),
            );
        }
        let mut omission = Self::default();
        for (phrase, is_used) in all {
            omission.add(phrase, published);
            if is_used {
                // Messages are also stored without their numbers.
                let normalized = normalized(phrase);
                if normalized.replace('N', "").matches(char::is_alphabetic).count() >= BYTES_MIN {
                    omission.add(&normalized, published);
                }
            }
        }
        for phrases in omission.0.values_mut() {
            phrases.sort_by(|a, b| (b.len(), b).cmp(&(a.len(), a)));
            phrases.dedup();
        }
        omission
    }

    fn add(&mut self, phrase: &str, published: &str) {
        let start = phrase.as_bytes().first_chunk();
        if let Some(start) =
            start.filter(|_| phrase.contains(char::is_alphanumeric) && !published.contains(phrase))
        {
            self.0.entry(*start).or_default().push(phrase.to_owned());
        }
    }

    /// The text without the phrases. Overlapping ones become one omission.
    pub(super) fn text(&self, text: &str) -> String {
        let (mut kept, mut end) = (String::new(), 0);
        let bytes = if self.0.is_empty() { &[] } else { text.as_bytes() };
        for (at, start) in bytes.array_windows().enumerate() {
            // A word or a number is not repeated by a longer one.
            let is_repeated = |phrase: &&String| {
                let continues = |class: fn(&u8) -> bool| {
                    let neighbors = [at.checked_sub(1), Some(at + phrase.len())];
                    phrase.as_bytes().iter().all(class)
                        && neighbors
                            .into_iter()
                            .flatten()
                            .any(|it| bytes.get(it).is_some_and(class))
                };
                bytes[at..].starts_with(phrase.as_bytes())
                    && !continues(u8::is_ascii_lowercase)
                    && !continues(u8::is_ascii_digit)
            };
            if let Some(phrase) = self.0.get(start).and_then(|it| it.iter().find(is_repeated)) {
                if at >= end {
                    kept.extend([&text[end..at], OMITTED]);
                }
                end = end.max(at + phrase.len());
            }
        }
        kept + &text[end..]
    }

    /// Applies [`text`](Self::text) to the strings of a document, except for names such as that of a fault.
    pub(super) fn document(&self, value: &mut Value, is_text: bool) {
        let is_name = |text: &str| text.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
        match value {
            Value::String(text) if is_text || !is_name(text) => *text = self.text(text),
            Value::Array(elements) => elements.iter_mut().for_each(|it| self.document(it, is_text)),
            Value::Object(fields) => {
                for (name, field) in fields {
                    self.document(field, TEXT_FIELDS.contains(&name.as_str()));
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn omission(text: &str, is_used: bool) -> Omission {
        let text = text.to_owned();
        Omission::new(&[PrivateFile { text, is_used }], "name = 'orchard'")
    }

    #[test]
    fn a_value_is_omitted_in_any_context() {
        for (file, value) in [
            ("<a><login>quince-4</login></a>", "quince-4"),
            ("user app on >quinces ~*", "quinces"),
            ("db:\n  login: >-\n    quince-4\n", "quince-4"),
            ("URL=postgres://app:qu/in+ce@db/app", "qu/in+ce"),
            ("login = 'q:u@i n=ce'", "q:u@i n=ce"),
            ("{\"a\": 1, \"login\": \"q:u@in,ce\"}", "q:u@in,ce"),
            ("# login quince-4", "quince-4"),
            ("quince-4:admin", "quince-4"),
            ("quince-4,admin,1", "quince-4"),
            ("pin 48211734", "48211734"),
        ] {
            let omission = omission(file, true);
            assert_eq!(
                omission.text(&format!("é using ({value}).")),
                "é using ([omitted]).",
                "{file}"
            );
            assert!(!omission.text(file).contains(value), "{file}");
        }
    }

    #[test]
    fn other_text_and_the_names_in_documents_remain() {
        let used = omission(
            "# Elects a leader\nelection-timeout 100000\ncluster orchard\nmode partition",
            true,
        );
        let line = "leader of orchard: election-timeout at 11000001, 2 partitions";
        assert_eq!(used.text(line), line);
        assert_eq!(omission("about = a leader election", false).text(line), line);
        assert_eq!(
            omission("db:5432:*:app:quinces", false).text("as quinces"),
            "as [omitted]"
        );
        let mut document =
            serde_json::json!({"kind": "partition", "text": "partition", "why": ["a partition"]});
        used.document(&mut document, false);
        assert_eq!(
            document,
            serde_json::json!({"kind": "partition", "text": OMITTED, "why": ["a [omitted]"]})
        );
    }
}
