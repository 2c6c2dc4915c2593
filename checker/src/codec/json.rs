//! elle-cli's JSON: one array of ops.

use std::cell::RefCell;
use std::fmt;
use std::io::Read;

use serde::de::{
    self, Deserialize, DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor,
};

use super::Collector;
use super::fields::Fields;
use super::plain::{Notation, Plain};
use super::source::Source;
use crate::call::Datum;
use crate::history::Problem;

/// Our error message and the parser's for a number that must be read from its text.
const INEXACT: [&str; 2] = ["a number that no double is", "number out of range"];
/// The bound of 64-bit integers, 2^63.
const INTEGERS_END: f64 = 9_223_372_036_854_775_808.0;

/// Reads an array of objects, or a sequence of them without an array.
pub(super) fn read(source: &mut Source<impl Read>, collector: &mut Collector) -> Result<(), (u64, Problem)> {
    source.skip(char::is_whitespace)?;
    let in_array = source.rest().starts_with('[');
    source.consume(usize::from(in_array));
    let mut is_first = true;
    loop {
        source.skip(char::is_whitespace)?;
        if in_array && source.rest().starts_with(']') {
            source.consume(1);
            break;
        }
        if source.rest().is_empty() {
            return match in_array {
                true => collector.cut_off(source.line(), 0),
                false if collector.lines.is_empty() => Err((1, Problem::Empty)),
                false => Ok(()),
            };
        }
        if in_array && !is_first {
            if !source.rest().starts_with(',') {
                return Err(source.syntax(0, "a comma is missing between two ops"));
            }
            source.consume(1);
            source.skip(char::is_whitespace)?;
        }
        is_first = false;
        if let Some((fields, end)) = Plain::new(source.rest(), Notation::Json, &mut collector.names).op() {
            source.consume(end);
            collector.take(fields, source.line())?;
            continue;
        }
        match next(source)? {
            Some((value, end)) => {
                source.consume(end);
                let line = source.line();
                collector.take(
                    Fields::of(value).map_err(|why| (line, Problem::Shape(why)))?,
                    line,
                )?;
            }
            None => return collector.unfinished(source.line(), source.rest()),
        }
    }
    source.skip(char::is_whitespace)?;
    match (source.rest().is_empty(), collector.lines.is_empty()) {
        (false, _) => Err(source.syntax(0, "unexpected data after the end of the array of ops")),
        (true, true) => Err((1, Problem::Empty)),
        (true, false) => Ok(()),
    }
}

/// The next value and its end offset in the window. `None` if the input ends first.
fn next(source: &mut Source<impl Read>) -> Result<Option<(Datum, usize)>, (u64, Problem)> {
    // An error at the end of the window may disappear with more input.
    let mut is_confirmed = false;
    loop {
        let text = source.rest();
        let (found, end) = value(text);
        match found {
            Some(Ok(value)) if end < text.len() || source.is_ended() => return Ok(Some((value, end))),
            Some(Err(error)) if !error.is_eof() && (is_confirmed || source.is_ended()) => {
                // The parser counts lines from the start of the op.
                let lines = text.split_inclusive('\n').take(error.line().saturating_sub(1));
                let at = lines.map(str::len).sum::<usize>() + error.column().saturating_sub(1);
                let text = error.to_string();
                return Err(source.syntax(at, text.split(" at line ").next().unwrap_or(&text)));
            }
            Some(Err(_)) | None if source.is_ended() => return Ok(None),
            Some(Err(error)) => is_confirmed = !error.is_eof(),
            Some(Ok(_)) | None => {}
        }
        source.fill()?;
    }
}

/// The value that a text begins with, and where it ends.
pub(super) fn value(text: &str) -> (Option<serde_json::Result<Datum>>, usize) {
    let mut stream = serde_json::Deserializer::from_str(text).into_iter::<Quick>();
    match stream.next() {
        Some(Err(error)) if is_inexact(&error) => exact_value(text),
        found => (
            found.map(|found| found.map(|Quick(value)| value)),
            stream.byte_offset(),
        ),
    }
}

/// Parses a text that consists of exactly one JSON value.
#[must_use]
pub fn json_value(text: &str) -> Option<Datum> {
    match value(text) {
        (Some(Ok(value)), end) if end == text.len() => Some(value),
        _ => None,
    }
}

/// A value whose numbers the parser represents exactly.
struct Quick(Datum);

fn is_inexact(error: &serde_json::Error) -> bool {
    let text = error.to_string();
    INEXACT.iter().any(|inexact| text.starts_with(inexact))
}

/// Like `value`, but reads each number from its text.
fn exact_value(text: &str) -> (Option<serde_json::Result<Datum>>, usize) {
    let mut stream = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let parsed = stream.next();
    let end = stream.byte_offset();
    let found = parsed.map(|parsed| {
        parsed?;
        let numbers = RefCell::new(Numbers(&text[..end]));
        let shape = without_numbers(&text[..end]);
        DatumVisitor(Some(&numbers)).deserialize(&mut serde_json::Deserializer::from_str(&shape))
    });
    (found, end)
}

/// A JSON text with each number replaced by 0, to avoid the parser's limits.
fn without_numbers(text: &str) -> String {
    let mut shape = String::with_capacity(text.len());
    let mut numbers = Numbers(text);
    let mut rest = text;
    while let Some(number) = numbers.next() {
        let end = rest.len() - numbers.0.len();
        shape.push_str(&rest[..end - number.len()]);
        shape.push('0');
        rest = numbers.0;
    }
    shape + rest
}

/// An iterator over the text of the remaining numbers.
struct Numbers<'a>(&'a str);

impl<'a> Iterator for Numbers<'a> {
    type Item = &'a str;

    fn next(&mut self) -> Option<&'a str> {
        loop {
            let at = self
                .0
                .find(|c: char| c == '"' || c == '-' || c.is_ascii_digit())?;
            let rest = &self.0[at..];
            if let Some(string) = rest.strip_prefix('"') {
                self.0 = after_string(string);
                continue;
            }
            let end = rest.find(|c: char| !(c.is_ascii_digit() || "+-.eE".contains(c)));
            let (number, rest) = rest.split_at(end.unwrap_or(rest.len()));
            self.0 = rest;
            return Some(number);
        }
    }
}

/// The text after the end of a string, given a position inside it.
fn after_string(mut text: &str) -> &str {
    while let Some(at) = text.find(['"', '\\']) {
        let is_end = text.as_bytes()[at] == b'"';
        text = &text[at + 1..];
        if is_end {
            return text;
        }
        let mut chars = text.chars();
        chars.next();
        text = chars.as_str();
    }
    ""
}

impl<'de> Deserialize<'de> for Quick {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        DatumVisitor(None).deserialize(deserializer).map(Self)
    }
}

/// A visitor that takes numbers from their texts, in order, if doubles are not exact.
#[derive(Clone, Copy)]
struct DatumVisitor<'a>(Option<&'a RefCell<Numbers<'a>>>);

impl<'a> DatumVisitor<'a> {
    fn text(self) -> Option<&'a str> {
        self.0?.borrow_mut().next()
    }
}

/// Parses a JSON number.
fn exact_number<E: de::Error>(text: &str) -> Result<Datum, E> {
    if !text.contains(['.', 'e', 'E']) {
        return Ok(text
            .parse()
            .map_or_else(|_| Datum::Number(text.into()), Datum::Int));
    }
    match text.parse::<f64>() {
        Ok(double) if double.is_finite() => Ok(Datum::Number(format!("{double:?}").into())),
        _ => Err(E::custom("a number too large for a double")),
    }
}

impl<'de> DeserializeSeed<'de> for DatumVisitor<'_> {
    type Value = Datum;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Datum, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for DatumVisitor<'_> {
    type Value = Datum;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Datum, E> {
        Ok(Datum::Nil)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Datum, E> {
        Ok(Datum::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Datum, E> {
        Ok(Datum::Int(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Datum, E> {
        match self.text() {
            Some(text) => exact_number(text),
            None => {
                Ok(i64::try_from(value).map_or_else(|_| Datum::Number(value.to_string().into()), Datum::Int))
            }
        }
    }

    /// Handles doubles, and the integers that the parser converts to doubles: `-0`, and those beyond 64 bits, which
    /// would lose precision.
    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Datum, E> {
        if value.abs() >= INTEGERS_END || value == 0.0 && value.is_sign_negative() {
            return Err(E::custom(INEXACT[0]));
        }
        Ok(Datum::Number(format!("{value:?}").into()))
    }

    fn visit_str<E>(self, value: &str) -> Result<Datum, E> {
        Ok(Datum::string(value))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Datum, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = seq.next_element_seed(self)? {
            items.push(item);
        }
        Ok(Datum::Vector(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Datum, A::Error> {
        let mut entries = Vec::new();
        while let Some(key) = map.next_key::<String>()? {
            entries.push((Datum::Str(key.into()), map.next_value_seed(self)?));
        }
        Ok(Datum::map(entries))
    }
}
