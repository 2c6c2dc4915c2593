//! Equality of values, as defined by Clojure's `=` (see its "Equality" guide), because most histories come from
//! Clojure.
//!
//! A vector and a list with equal elements are equal. So are numbers of the same category and value: integers of any
//! length, doubles (`1.0` and `1.00`, 0 of either sign), decimals (`1.0M` and `1.00M`) and ratios. Numbers of different
//! categories are not: 1 is neither `1.0` nor `1M`. `#inst` and `#uuid` values are compared regardless of spelling.
//! Unlike in Clojure, `##NaN` equals itself, so that a read can be matched with its write. The original text is
//! preserved for export.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use super::Datum;
use super::instant::nanoseconds;
use super::number::Number;

/// The canonical form of a value for comparison.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Canon<'a> {
    Nil,
    Bool(bool),
    Int(i64),
    Number(Number<'a>),
    Str(&'a str),
    Keyword(&'a str),
    Symbol(&'a str),
    Char(Char<'a>),
    Sequence(&'a [Datum]),
    Set(&'a std::collections::BTreeSet<Datum>),
    Map(&'a [(Datum, Datum)]),
    Instant(i128),
    Uuid(String),
    Tagged(&'a str, &'a Datum),
}

impl<'a> Canon<'a> {
    fn of(value: &'a Datum) -> Self {
        match value {
            Datum::Nil => Self::Nil,
            Datum::Bool(value) => Self::Bool(*value),
            Datum::Int(value) => Self::Int(*value),
            Datum::Number(text) => Self::Number(Number::of(text)),
            Datum::Str(text) => Self::Str(text),
            Datum::Keyword(name) => Self::Keyword(name),
            Datum::Symbol(name) => Self::Symbol(name),
            Datum::Char(name) => Self::Char(Char::of(name)),
            Datum::Vector(items) | Datum::List(items) => Self::Sequence(items),
            Datum::Set(items) => Self::Set(items),
            Datum::Map(entries) => Self::Map(entries),
            Datum::Tagged(tag, value) => Self::tagged(tag, value),
        }
    }

    fn tagged(tag: &'a str, value: &'a Datum) -> Self {
        match (tag, value) {
            ("inst", Datum::Str(text)) => nanoseconds(text).map(Self::Instant),
            ("uuid", Datum::Str(text)) => Some(Self::Uuid(text.to_ascii_lowercase())),
            _ => None,
        }
        .unwrap_or(Self::Tagged(tag, value))
    }
}

impl PartialEq for Datum {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            // The most common cases.
            (Self::Int(a), Self::Int(b)) => a == b,
            (Self::Nil, other) | (other, Self::Nil) => matches!(other, Self::Nil),
            _ => Canon::of(self) == Canon::of(other),
        }
    }
}

impl Eq for Datum {}

impl PartialOrd for Datum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Datum {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Int(a), Self::Int(b)) => a.cmp(b),
            _ => Canon::of(self).cmp(&Canon::of(other)),
        }
    }
}

impl Hash for Datum {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Canon::of(self).hash(state);
    }
}

/// A character: `\newline` is `\u000a`.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Char<'a> {
    Known(char),
    Unknown(&'a str),
}

impl<'a> Char<'a> {
    fn of(name: &'a str) -> Self {
        let mut chars = name.chars();
        let known = match (chars.next(), chars.as_str()) {
            (Some(only), "") => Some(only),
            (Some('u'), code) if code.len() == 4 => {
                u32::from_str_radix(code, 16).ok().and_then(char::from_u32)
            }
            (Some('o'), code) => u32::from_str_radix(code, 8).ok().and_then(char::from_u32),
            _ => match name {
                "newline" => Some('\n'),
                "space" => Some(' '),
                "tab" => Some('\t'),
                "return" => Some('\r'),
                "formfeed" => Some('\u{c}'),
                "backspace" => Some('\u{8}'),
                _ => None,
            },
        };
        known.map_or(Self::Unknown(name), Self::Known)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::hash::{BuildHasher, RandomState};

    use crate::call::Datum;
    use crate::codec::edn_value;

    fn read(text: &str) -> Datum {
        edn_value(text).unwrap_or_else(|| panic!("{text} is no value"))
    }

    #[test]
    fn equality_matches_clojure() {
        let hash = RandomState::new();
        for (a, b) in [
            ("(1 2)", "[1 2]"),
            ("[[1] (2)]", "((1) [2])"),
            ("{(1) 2}", "{[1] 2}"),
            ("#{[1]}", "#{(1)}"),
            ("#x (1)", "#x [1]"),
            ("1.0", "1.00"),
            ("1e2", "100.0"),
            ("0.0", "-0.0"),
            ("##Inf", "1e999"),
            ("##NaN", "##NaN"),
            ("1.0M", "1.00M"),
            ("100M", "1e2M"),
            ("0M", "-0.00M"),
            ("12345678901234567890", "+12345678901234567890N"),
            ("1/2", "2/4"),
            ("1/36893488147419103232", "2/73786976294838206464"),
            ("36893488147419103232/2", "18446744073709551616N"),
            ("0x1F", "31"),
            ("-0xff", "-255"),
            ("0xFFFFFFFFFFFFFFFFF", "295147905179352825855"),
            ("017", "15"),
            ("017N", "15"),
            ("2r101", "5"),
            ("36rZZ", "1295"),
            ("-0", "0"),
            ("#inst \"2020\"", "#inst \"2020-01-01T00:00:00.000-00:00\""),
            (
                "#inst \"2020-02-29T23:30:00Z\"",
                "#inst \"2020-03-01T01:30:00.0+02:00\"",
            ),
            (
                "#inst \"1969-12-31T23:59:59.5Z\"",
                "#inst \"1969-12-31T23:59:59.500\"",
            ),
            (
                "#uuid \"F81D4FAE-7DEC-11D0-A765-00A0C91E6BF6\"",
                "#uuid \"f81d4fae-7dec-11d0-a765-00a0c91e6bf6\"",
            ),
            ("4/2", "2"),
            ("-06/010", "-3/5"),
            ("0/5", "0"),
            ("5N", "5"),
            ("\\newline", "\\u000a"),
            ("\\A", "\\u0041"),
        ] {
            let (first, second) = (read(a), read(b));
            assert_eq!(first, second, "{a} and {b}");
            assert!(first.cmp(&second).is_eq(), "{a} and {b}");
            assert_eq!(hash.hash_one(&first), hash.hash_one(&second), "{a} and {b}");
        }
    }

    #[test]
    fn different_values_are_not_equal() {
        let values = [
            "1",
            "1.0",
            "1M",
            "1.5",
            "1.5M",
            "3/2",
            "-3/2",
            "12345678901234567890",
            "-12345678901234567890",
            "12345678901234567891",
            "##Inf",
            "##-Inf",
            "##NaN",
            "10M",
            "-10M",
            "0.1M",
            "[1]",
            "#{1}",
            "{1 1}",
            "[1 2]",
            "[2 1]",
            "nil",
            "true",
            "\"a\"",
            ":a",
            "a",
            "\\a",
            "\\newline",
            "\\u000b",
            "#x 1",
            "#y 1",
            "0x10",
            "0x11",
            "1/36893488147419103232",
            "1/36893488147419103233",
            "1/0",
            "#inst \"2020\"",
            "#inst \"2020-01-01T00:00:00.000000001Z\"",
            "#inst \"2020-01-01T00:00:00+00:01\"",
            "#inst \"2020-13\"",
            "#inst \"2021-02-29\"",
            "#inst \"2021-03-01\"",
            "#inst \"2021-05\"",
            "#inst \"2021-05:00\"",
            "#inst \"2021.0\"",
            "#inst \"2021-05-01T00:01Z\"",
            "#inst \"2021-05-01T00:00:60Z\"",
            "#inst \"2021-05-01T23:01+23:60\"",
        ];
        let all: BTreeSet<Datum> = values.iter().map(|text| read(text)).collect();
        assert_eq!(all.len(), values.len());
        for (at, a) in values.iter().enumerate() {
            for b in &values[at + 1..] {
                assert_ne!(read(a), read(b), "{a} and {b}");
            }
        }
    }
}
