//! Secrets: the values that templates read from the environment with `secret('NAME')`. They must not be stored or printed.

use std::borrow::Cow;
use std::sync::{PoisonError, RwLock};

/// What replaces a secret in a message.
const MASK: &str = "[secret]";

/// The secrets that this process has read, and their encodings, the longest first.
static KNOWN: RwLock<Vec<String>> = RwLock::new(Vec::new());

/// A shorter line of a secret, such as a brace, may occur anywhere.
const LINE_BYTES_MIN: usize = 8;

pub(crate) fn add(secret: &str) {
    // Logs are processed line by line.
    let lines = secret.lines().map(str::trim);
    lines
        .filter(|line| *line != secret && line.len() >= LINE_BYTES_MIN)
        .for_each(add);
    add_form(secret);
    // JSON logs escape it, and Go's encoder also escapes markup.
    let quoted = serde_json::Value::from(secret).to_string();
    let json = &quoted[1..quoted.len() - 1];
    add_form(json);
    add_form(
        &json
            .replace('&', "\\u0026")
            .replace('<', "\\u003c")
            .replace('>', "\\u003e"),
    );
}

fn add_form(secret: &str) {
    if !secret.is_empty() && !known().iter().any(|known| known == secret) {
        let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
        known.push(secret.to_owned());
        known.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    }
}

/// Returns `encoded`, which is a secret too if `text` is one or has one.
pub(crate) fn derived(text: &str, encoded: String) -> String {
    if redact(text) != text {
        add(&encoded);
    }
    encoded
}

/// The secrets that templates have read so far, the longest first.
#[must_use]
pub fn known() -> Vec<String> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Replaces each secret in a message.
#[must_use]
pub fn redact(text: &str) -> Cow<'_, str> {
    let known = KNOWN.read().unwrap_or_else(PoisonError::into_inner);
    known
        .iter()
        .fold(text.into(), |text, secret| match text.contains(secret) {
            true => text.replace(secret, MASK).into(),
            false => text,
        })
}
