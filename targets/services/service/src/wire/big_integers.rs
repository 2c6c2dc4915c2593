//! Integers beyond 64 bits, which `serde_json` would round to doubles. They are wrapped before a text is parsed, and unwrapped
//! when it has been written again. `serde_json`'s own `arbitrary_precision` would change how every type in the program is read.

use std::borrow::Cow;

const OPENING: &[u8] = br#"{"$integer":""#;
const CLOSING: &[u8] = br#""}"#;
/// Every integer with fewer digits fits into 64 bits.
const DIGITS_MIN: usize = 19;

fn is_big_integer(word: &[u8]) -> bool {
    let digits = word.strip_prefix(b"-").unwrap_or(word);
    let fits = |text: &str| text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok();
    digits.len() >= DIGITS_MIN
        && digits.iter().all(u8::is_ascii_digit)
        && !str::from_utf8(word).is_ok_and(fits)
}

/// The length of the string, number or other single byte with which `json` begins.
fn token_length(json: &[u8]) -> usize {
    match json[0] {
        b'"' => {
            let mut at = 1;
            while at < json.len() && json[at] != b'"' {
                at += 1 + usize::from(json[at] == b'\\');
            }
            json.len().min(at + 1)
        }
        b'-' | b'0'..=b'9' => {
            let is_part = |byte: &&u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
            json.iter().take_while(is_part).count()
        }
        _ => 1,
    }
}

/// How many bytes to replace, and by what.
type Replacement = (usize, Vec<u8>);

/// Replaces parts of a text. `replace` gets the text from each token on.
fn rewrite(json: &[u8], replace: fn(&[u8]) -> Option<Replacement>) -> Cow<'_, [u8]> {
    let (mut rewritten, mut copied, mut at) = (Vec::new(), 0, 0);
    while at < json.len() {
        match replace(&json[at..]) {
            Some((length, replacement)) => {
                rewritten.extend_from_slice(&json[copied..at]);
                rewritten.extend(replacement);
                at += length;
                copied = at;
            }
            None => at += token_length(&json[at..]),
        }
    }
    if copied == 0 {
        return Cow::Borrowed(json);
    }
    rewritten.extend_from_slice(&json[copied..]);
    Cow::Owned(rewritten)
}

/// The JSON text with each big integer as an object that parses without loss. Equal integers become equal objects.
#[must_use]
pub fn wrap(json: &[u8]) -> Cow<'_, [u8]> {
    rewrite(json, |rest| {
        let word = &rest[..token_length(rest)];
        is_big_integer(word).then(|| (word.len(), [OPENING, word, CLOSING].concat()))
    })
}

/// Reverses [`wrap`] in a text that `serde_json` wrote in its compact form.
#[must_use]
pub fn unwrap(json: &[u8]) -> Cow<'_, [u8]> {
    rewrite(json, |rest| {
        let inner = rest.strip_prefix(OPENING).filter(|inner| !inner.is_empty())?;
        let (word, after) = inner.split_at(token_length(inner));
        let length = OPENING.len() + word.len() + CLOSING.len();
        (is_big_integer(word) && after.starts_with(CLOSING)).then(|| (length, word.to_vec()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn through_a_value(json: &str) -> String {
        let value: serde_json::Value = serde_json::from_slice(&wrap(json.as_bytes())).unwrap();
        String::from_utf8(unwrap(value.to_string().as_bytes()).into_owned()).unwrap()
    }

    #[test]
    fn every_integer_keeps_its_digits() {
        for json in [
            "18446744073709551616",
            r#"{"a":[-9223372036854775809,340282366920938463463374607431768211457,1],"b":1.5}"#,
            r#"["\"18446744073709551616",{"$integer":"5"},"{\"$integer\":\"18446744073709551616\"}"]"#,
        ] {
            assert_eq!(through_a_value(json), json);
        }
    }

    #[test]
    fn other_numbers_are_left_alone() {
        let json =
            b"[18446744073709551615,-9223372036854775808,0.18446744073709551616,18446744073709551616e2]";
        assert!(matches!(wrap(json), Cow::Borrowed(_)));
        assert_eq!(*wrap(b"\"\\"), *b"\"\\");
    }
}
