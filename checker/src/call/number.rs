//! Parsing numbers as Clojure does, and comparing them by value.

use std::num::IntErrorKind;

use num_bigint::BigInt;
use num_rational::Ratio;

use super::Datum;

/// The maximum number of digits of a non-decimal integer or a part of a ratio. Base conversion and reduction take
/// quadratic time.
const DIGITS_MAX: usize = 1_000;
const TOO_LONG: &str = "a non-decimal integer, or either part of a ratio, can have at most 1000 digits";

/// The canonical form of a number other than a 64-bit integer.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Number<'a> {
    /// Whether it is negative, and its digits without leading zeros.
    Integer(bool, &'a str),
    /// Whether it is negative, its digits without leading or trailing zeros, and the exponent of the last digit.
    Decimal(bool, String, i64),
    /// Whether it is negative, and its parts without leading zeros. Parsing has reduced it to lowest terms.
    Ratio(bool, &'a str, &'a str),
    /// The bits of a double, with a single zero and a single NaN.
    Double(u64),
    /// As it was written.
    Unknown(&'a str),
}

impl<'a> Number<'a> {
    pub(super) fn of(text: &'a str) -> Self {
        Self::known(text).unwrap_or(Self::Unknown(text))
    }

    fn known(text: &'a str) -> Option<Self> {
        match text {
            "##NaN" => return Some(Self::double(f64::NAN)),
            "##Inf" => return Some(Self::double(f64::INFINITY)),
            "##-Inf" => return Some(Self::double(f64::NEG_INFINITY)),
            _ => {}
        }
        let (is_negative, unsigned) = signed(text);
        let integer = unsigned.strip_suffix('N').unwrap_or(unsigned);
        if are_digits(integer) {
            return Some(Self::Integer(is_negative, integer.trim_start_matches('0')));
        }
        if let Some((over, under)) = parts_of_ratio(unsigned) {
            return Some(Self::Ratio(is_negative, over, under));
        }
        if let Some(decimal) = unsigned.strip_suffix('M') {
            return decimal_of(is_negative, decimal);
        }
        let is_double = unsigned.starts_with(|c: char| c.is_ascii_digit())
            && unsigned.bytes().all(|byte| b"0123456789.eE+-".contains(&byte));
        is_double.then(|| text.parse().ok().map(Self::double)).flatten()
    }

    fn double(value: f64) -> Self {
        Self::Double(match value {
            value if value.is_nan() => f64::NAN.to_bits(),
            // Both zeros.
            0.0 => 0,
            value => value.to_bits(),
        })
    }
}

/// Parses an EDN token that begins with a digit, or a sign and a digit. Integers are normalized: `12`, `0x1F`, `017`,
/// `2r101`, each also with an `N`, and `24/2`. Ratios are reduced here, once, because they are compared often. Other
/// numbers keep their text.
///
/// # Errors
/// If the token is not a valid number.
pub(crate) fn number(word: &str) -> Result<Datum, &'static str> {
    let (_, unsigned) = signed(word);
    let digits = unsigned.strip_suffix('N').unwrap_or(unsigned);
    if are_digits(digits) {
        return match digits.as_bytes() {
            [b'0', _, ..] => in_base(word, &digits[1..], 8)?
                .ok_or("an integer that starts with 0 is octal and cannot contain the digits 8 or 9"),
            _ => Ok(decimal(word)),
        };
    }
    if let Some(hexadecimal) = digits.strip_prefix("0x").or_else(|| digits.strip_prefix("0X")) {
        return in_base(word, hexadecimal, 16)?.ok_or("hexadecimal digits must follow `0x`");
    }
    // Whether a last `N` is a digit depends on the base.
    if let Some((base, digits)) = unsigned.split_once(['r', 'R'])
        && are_digits(base)
    {
        let found = match base.parse() {
            Ok(base @ 2..=36) => in_base(word, digits, base)?,
            _ => None,
        };
        return found.ok_or("expected a base from 2 to 36 before the `r` and digits of that base after it");
    }
    Ok(match ratio(word)? {
        Some(ratio) if ratio.is_integer() => integer(&ratio.to_integer()),
        Some(ratio) => Datum::Number(ratio.to_string().into()),
        None => Datum::Number(word.into()),
    })
}

/// Parses a decimal integer of any length.
fn decimal(word: &str) -> Datum {
    match word.strip_suffix('N').unwrap_or(word).parse() {
        Ok(value) => Datum::Int(value),
        Err(error) => {
            debug_assert!(matches!(
                error.kind(),
                IntErrorKind::PosOverflow | IntErrorKind::NegOverflow
            ));
            Datum::Number(word.into())
        }
    }
}

/// Parses digits in `base`, with the sign of `word`. `None` if they are not valid in that base.
fn in_base(word: &str, digits: &str, base: u32) -> Result<Option<Datum>, &'static str> {
    if digits.is_empty() || !digits.chars().all(|digit| digit.is_digit(base)) {
        return Ok(None);
    }
    if digits.len() > DIGITS_MAX {
        return Err(TOO_LONG);
    }
    let value = BigInt::parse_bytes(digits.as_bytes(), base);
    let signed = value.map(|value| if word.starts_with('-') { -value } else { value });
    Ok(signed.as_ref().map(integer))
}

fn integer(value: &BigInt) -> Datum {
    i64::try_from(value).map_or_else(|_| Datum::Number(format!("{value}N").into()), Datum::Int)
}

/// Parses a ratio into lowest terms. `None` if the text is not a ratio, or its denominator is 0.
fn ratio(text: &str) -> Result<Option<Ratio<BigInt>>, &'static str> {
    let (is_negative, unsigned) = signed(text);
    let Some((over, under)) = parts_of_ratio(unsigned).filter(|(_, under)| !under.is_empty()) else {
        return Ok(None);
    };
    if over.len().max(under.len()) > DIGITS_MAX {
        return Err(TOO_LONG);
    }
    let part = |digits: &str| BigInt::parse_bytes(digits.as_bytes(), 10).unwrap_or_default();
    let over = if is_negative { -part(over) } else { part(over) };
    Ok(Some(Ratio::new(over, part(under))))
}

/// The numerator and denominator of a ratio, without leading zeros.
fn parts_of_ratio(unsigned: &str) -> Option<(&str, &str)> {
    let (over, under) = unsigned.split_once('/')?;
    let digits = |part| are_digits(part).then(|| part.trim_start_matches('0'));
    digits(over).zip(digits(under))
}

fn signed(text: &str) -> (bool, &str) {
    match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    }
}

fn are_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

fn decimal_of<'a>(is_negative: bool, text: &str) -> Option<Number<'a>> {
    let (digits, exponent) = match text.split_once(['e', 'E']) {
        Some((digits, exponent)) => (digits, exponent.parse::<i64>().ok()?),
        None => (text, 0),
    };
    let (before, after) = digits.split_once('.').unwrap_or((digits, ""));
    let all = format!("{before}{after}");
    if all.is_empty() || !all.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let kept = all.trim_end_matches('0');
    let exponent = exponent.checked_add((all.len() - kept.len()) as i64 - after.len() as i64)?;
    let kept = kept.trim_start_matches('0');
    Some(match kept.is_empty() {
        true => Number::Decimal(false, String::new(), 0),
        false => Number::Decimal(is_negative, kept.to_owned(), exponent),
    })
}

#[cfg(test)]
mod tests {
    use super::{DIGITS_MAX, number};

    #[test]
    fn expensive_base_conversions_are_rejected() {
        let digits = "7".repeat(DIGITS_MAX);
        for word in [
            format!("0x{digits}"),
            format!("{digits}/{digits}8"),
            format!("-36r{digits}"),
        ] {
            assert_eq!(number(&word).is_ok(), !word.contains('/'), "{word}");
            assert!(number(&word.replacen('7', "77", 1)).is_err(), "{word}");
        }
        // Decimal numbers need no conversion.
        assert!(number(&digits.repeat(100)).is_ok());
        assert_eq!(number("6/-4").unwrap().to_string(), "6/-4");
        assert_eq!(number("-6/4").unwrap().to_string(), "-3/2");
    }
}
