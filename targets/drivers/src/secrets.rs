//! Masks the secrets of this process in text: those of its test, and the values of `secret('NAME')` in templates.

use std::borrow::Cow;
use std::ops::Range;
use std::path::Path;
use std::sync::{PoisonError, RwLock};

use percent_encoding::percent_encode_byte;

/// What replaces a secret in a message.
pub const MASK: &str = "[secret]";

/// The secrets that this process has read, and their encodings, the longest first.
static KNOWN: RwLock<Vec<String>> = RwLock::new(Vec::new());

/// A shorter line of a secret, such as a brace, may occur anywhere.
const LINE_BYTES_MIN: usize = 8;
/// A shorter beginning or end of a secret, such as the scheme of a URL, may occur anywhere too.
const PART_BYTES_MIN: usize = 16;

/// A shorter value, such as `root` or `true`, is a secret only if a template declares it.
pub const BYTES_MIN: usize = 6;
/// The length of the longest plain value, such as `minioadmin`.
const PLAIN_BYTES_MAX: usize = 10;

/// Whether a value is so short, or so like an ordinary word or number, that any text may contain it by chance.
#[must_use]
pub fn is_plain(value: &str) -> bool {
    let consists_of = |class: fn(&u8) -> bool| value.as_bytes().iter().all(class);
    value.len() < BYTES_MIN
        || value.len() <= PLAIN_BYTES_MAX
            && (consists_of(u8::is_ascii_lowercase) || consists_of(u8::is_ascii_digit))
}

/// Masks a value and its common encodings from now on.
pub fn add(secret: &str) {
    // The template of a request adds its secrets each time that it is rendered.
    if is_known(secret) {
        return;
    }
    // Logs are processed line by line.
    let lines = secret.lines().map(str::trim);
    lines
        .filter(|line| *line != secret && line.len() >= LINE_BYTES_MIN)
        .for_each(add);
    // Python's `repr`, which some exceptions apply to their arguments.
    add_form(&secret.replace('\\', r"\\").replace('\'', r"\'"));
    // Its `repr` of bytes, which escapes a single quote only if both kinds occur.
    let bytes = secret
        .as_bytes()
        .escape_ascii()
        .to_string()
        .replace(r#"\""#, "\"");
    add_form(&bytes);
    add_form(&bytes.replace(r"\'", "'"));
    for form in json_forms(secret).into_iter().chain(url_forms(secret)) {
        add_form(&form);
    }
    add_form(secret);
}

pub(crate) fn is_known(secret: &str) -> bool {
    let known = KNOWN.read().unwrap_or_else(PoisonError::into_inner);
    known.iter().any(|known| known == secret)
}

/// The contents of the JSON strings that common encoders write. They differ in what they escape.
fn json_forms(secret: &str) -> [String; 7] {
    let minimal = json_escaped(secret, |_| false, false);
    let python = json_escaped(secret, |c| !c.is_ascii(), false);
    let go = json_escaped(secret, |c| "&<>".contains(c), false);
    let gson = json_escaped(secret, |c| "&<>='".contains(c), false);
    let dotnet = json_escaped(secret, |c| !c.is_ascii() || "&<>+'\"`".contains(c), true);
    let (php, php_unicode) = (python.replace('/', r"\/"), minimal.replace('/', r"\/"));
    [minimal, python, go, gson, dotnet, php, php_unicode]
}

/// The results of common percent-encoders. They differ in the characters that they keep, and in how they write a space.
fn url_forms(secret: &str) -> impl Iterator<Item = String> {
    // RFC 3986, Python's `quote`, JavaScript's `encodeURIComponent`, and HTML forms as in Java.
    ["-._~", "-._~/", "-._~!*'()", "-._*"]
        .into_iter()
        .flat_map(|kept| {
            let encode = |byte: u8| match byte.is_ascii_alphanumeric() || kept.as_bytes().contains(&byte) {
                true => char::from(byte).to_string(),
                false => percent_encode_byte(byte).to_owned(),
            };
            let encoded = String::from_iter(secret.bytes().map(encode));
            [encoded.replace("%20", "+"), encoded]
        })
}

/// Escapes what JSON requires, and writes the characters that `is_numeric` selects as `\uXXXX`.
fn json_escaped(text: &str, is_numeric: fn(char) -> bool, is_uppercase: bool) -> String {
    let mut parts = Vec::new();
    for c in text.chars() {
        if is_numeric(c) {
            let mut units = [0_u16; 2];
            parts.extend(c.encode_utf16(&mut units).iter().map(|unit| match is_uppercase {
                true => format!(r"\u{unit:04X}"),
                false => format!(r"\u{unit:04x}"),
            }));
        } else {
            let quoted = serde_json::Value::from(c.to_string()).to_string();
            parts.push(quoted[1..quoted.len() - 1].to_owned());
        }
    }
    parts.concat()
}

fn add_form(secret: &str) {
    if !secret.is_empty() && !is_known(secret) {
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

/// The secrets that have been added so far, the longest first.
#[must_use]
pub fn known() -> Vec<String> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// A limit on the length of a text.
#[derive(Clone, Copy, Debug)]
pub enum Length {
    /// In bytes.
    Bytes(usize),
    /// In characters.
    Chars(usize),
}

/// The beginning of a text, followed by `marker` if the text exceeds `limit`. Secrets are masked first, because a short
/// part of one cannot be recognized later.
#[must_use]
pub fn truncated(text: &str, limit: Length, marker: &str) -> String {
    let text = redact(text);
    let end = match limit {
        Length::Bytes(count) => text.floor_char_boundary(count),
        Length::Chars(count) => text.char_indices().nth(count).map_or(text.len(), |(at, _)| at),
    };
    text[..end].to_owned() + if end < text.len() { marker } else { "" }
}

/// Replaces each secret in a message. Call it before the message is quoted or its white space is changed.
#[must_use]
pub fn redact(text: &str) -> Cow<'_, str> {
    let known = KNOWN.read().unwrap_or_else(PoisonError::into_inner);
    // All are located before any is replaced, because two secrets may overlap or begin alike.
    let mut ranges = Vec::from_iter(known.iter().flat_map(|secret| occurrences(text, secret)));
    if ranges.is_empty() {
        return text.into();
    }
    ranges.sort_by_key(|range| range.start);
    let (mut masked, mut end) = (String::new(), 0);
    for range in ranges {
        if range.start >= end {
            masked += &text[end..range.start];
            masked += MASK;
        }
        end = end.max(range.end);
    }
    (masked + &text[end..]).into()
}

/// Where a text has a secret, its beginning or its end. Servers truncate their messages, and logs are read only in part.
fn occurrences(text: &str, secret: &str) -> Vec<Range<usize>> {
    fn common_bytes(one: impl Iterator<Item = char>, other: impl Iterator<Item = char>) -> usize {
        let common = one.zip(other).take_while(|(one, other)| one == other);
        common.map(|(one, _)| one.len_utf8()).sum()
    }
    let mut ranges = Vec::from_iter(
        text.match_indices(secret)
            .map(|(start, _)| start..start + secret.len()),
    );
    // The path of a secret file shares its beginning with paths that messages must show.
    let is_file = || secret.starts_with('/') && Path::new(secret).exists();
    if secret.len() <= PART_BYTES_MIN || is_file() {
        return ranges;
    }
    let head = &secret[..secret.ceil_char_boundary(PART_BYTES_MIN)];
    for (start, _) in text.match_indices(head) {
        ranges.push(start..start + common_bytes(text[start..].chars(), secret.chars()));
    }
    let tail = &secret[secret.floor_char_boundary(secret.len() - PART_BYTES_MIN)..];
    for end in text.rmatch_indices(tail).map(|(start, _)| start + tail.len()) {
        ranges.push(end - common_bytes(text[..end].chars().rev(), secret.chars().rev())..end);
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcript::excerpt;

    #[test]
    fn a_secret_that_others_have_truncated_is_masked() {
        let secret = "0123456789abcdeféghijklmnopqrstüvwxyz";
        add(secret);
        let (head, tail) = (&secret[..20], &secret[10..]);
        assert_eq!(redact(&format!("{tail} and {head}…")), "[secret] and [secret]…");
        assert_eq!(redact("0123456789 is too common"), "0123456789 is too common");
    }

    #[test]
    fn a_secret_is_masked_in_a_url() {
        add("p@ w/r*d");
        for form in ["p%40%20w/r%2Ad", "p%40+w%2Fr%2Ad", "p%40%20w%2Fr*d"] {
            assert_eq!(redact(&format!("http://me:{form}@n1")), "http://me:[secret]@n1");
        }
    }

    #[test]
    fn a_secret_is_masked_in_a_python_literal() {
        add("o'c\"k");
        assert_eq!(redact(r#"KeyError: 'o\'c"k'"#), "KeyError: '[secret]'");
        add("dö'r");
        assert_eq!(redact(r#"b"d\xc3\xb6'r""#), r#"b"[secret]""#);
        add("tö'\"r");
        assert_eq!(redact(r#"b't\xc3\xb6\'"r'"#), "b'[secret]'");
    }

    #[test]
    fn a_secret_is_masked_as_common_json_encoders_write_it() {
        add("é/<+𝄞=");
        for form in [
            r"\u00e9/<+\ud834\udd1e=",
            r"\u00e9\/<+\ud834\udd1e=",
            r"é\/<+𝄞=",
            r"é/\u003c+𝄞=",
            r"é/\u003c+𝄞\u003d",
            r"\u00E9/\u003C\u002B\uD834\uDD1E=",
        ] {
            assert_eq!(redact(form), MASK, "{form}");
        }
    }

    #[test]
    fn secrets_with_a_common_prefix_are_masked_after_truncation() {
        add("one.header.of.two.tokens.the-first-and-longer-payload");
        add("one.header.of.two.tokens.second-payload");
        assert_eq!(redact("bad one.header.of.two.tokens.second-p"), "bad [secret]");
    }

    #[test]
    fn the_directory_of_a_secret_file_stays_visible() {
        add(concat!(env!("CARGO_MANIFEST_DIR"), "/src/secrets.rs"));
        let other = concat!(env!("CARGO_MANIFEST_DIR"), "/store");
        assert_eq!(redact(other), other);
    }

    #[test]
    fn an_excerpt_has_no_part_of_a_secret_wherever_it_ends() {
        add("QQ  ZZ");
        for offset in 280..310 {
            let shown = excerpt(format!("{}QQ  ZZ", ".".repeat(offset)).as_bytes());
            assert!(!shown.contains(['Q', 'Z']), "{shown}");
        }
    }
}
