//! Masks secrets in the documents of a run, and in the data of its history.
//!
//! A secret is masked in all free text. In data, a plain one is not, and in a name only a long one is: they may occur
//! there by chance, and masking them could change the verdict.

use serde_json::Value;
use splitbrain_drivers::secrets::{MASK, is_plain, known, redact};
use splitbrain_reports::results::RunResults;

const LONG_BYTES_MIN: usize = 16;

/// The results without secrets. They quote commands and logs.
pub(crate) fn masked_results(results: RunResults) -> RunResults {
    if known().is_empty() {
        return results;
    }
    // The command has references instead, and a weak secret may equal one of its words.
    let command = results.command.clone();
    let document = masked_document(serde_json::to_value(results).expect("results are plain data"));
    RunResults {
        command,
        ..serde_json::from_value(document).expect("only free text has changed")
    }
}

/// A document without secrets.
pub(crate) fn masked_document(value: Value) -> Value {
    match &known()[..] {
        [] => value,
        secrets => masked(value, Content::Unknown, secrets),
    }
}

/// A value as the history stores it. A result may quote a server's error, and that may quote a secret.
pub(crate) fn masked_data(value: Value) -> Value {
    masked(value, Content::Data, &known())
}

/// What the strings of a value are.
#[derive(Clone, Copy, PartialEq)]
enum Content {
    Data,
    Text,
    /// Each is a name if it looks like one.
    Unknown,
}

fn masked(value: Value, content: Content, secrets: &[String]) -> Value {
    let is_name = |text: &str| text.chars().all(|c| c.is_alphanumeric() || "-_.".contains(c));
    let without_long = |text: String| {
        let long = secrets.iter().filter(|secret| match content {
            Content::Data => !is_plain(secret),
            Content::Text | Content::Unknown => secret.len() >= LONG_BYTES_MIN,
        });
        long.fold(text, |text, secret| text.replace(secret, MASK))
    };
    let field = |(name, value): (String, Value)| match (content, name.as_str()) {
        (Content::Data, _) => (without_long(name), masked(value, content, secrets)),
        (_, "last_lines" | "log" | "details" | "rejection") => (name, masked(value, Content::Text, secrets)),
        _ => (name, masked(value, Content::Unknown, secrets)),
    };
    match value {
        Value::String(text) if content == Content::Data || content == Content::Unknown && is_name(&text) => {
            without_long(text).into()
        }
        Value::String(text) => redact(&text).into(),
        Value::Array(elements) => elements
            .into_iter()
            .map(|it| masked(it, content, secrets))
            .collect(),
        Value::Object(fields) => fields.into_iter().map(field).collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_secret_is_masked_in_data_and_in_names() {
        let secrets = ["token-of-the-workload", "wk7"].map(str::to_owned);
        let data = serde_json::json!({"token-of-the-workload": ["token-of-the-workload is over its quota", "wk7 too"]});
        assert_eq!(
            masked(data, Content::Data, &secrets),
            serde_json::json!({"[secret]": ["[secret] is over its quota", "wk7 too"]})
        );
        assert_eq!(
            masked(secrets.to_vec().into(), Content::Unknown, &secrets),
            serde_json::json!(["[secret]", "wk7"])
        );
    }
}
