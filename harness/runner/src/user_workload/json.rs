//! Operations as a workload's program receives them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use serde_json::value::RawValue;
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::history::Outcome;

/// A call. Only one that succeeded has a result.
#[derive(Serialize)]
pub(super) struct Op<'a> {
    /// An all-uppercase name is lowercased, and `recorded_f` has the original.
    f: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    recorded_f: Option<&'a str>,
    value: Json<'a>,
    #[serde(skip_serializing_if = "Option::is_none")]
    process: Option<Json<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    key: Option<Json<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) result: Option<Json<'a>>,
    /// The value and the result again, if they contain a set or a decimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    typed_value: Option<Typed<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    typed_result: Option<Typed<'a>>,
}

impl<'a> Op<'a> {
    pub(super) fn new(call: &'a Call, with_process: bool) -> Self {
        let is_uppercase = call.f.contains(|c: char| c.is_ascii_uppercase())
            && !call.f.contains(|c: char| c.is_ascii_lowercase());
        Self {
            f: match is_uppercase {
                true => call.f.to_ascii_lowercase().into(),
                false => Cow::Borrowed(&call.f),
            },
            recorded_f: is_uppercase.then_some(&call.f),
            value: Json(&call.argument),
            process: with_process.then_some(Json(&call.process)),
            key: call.key.as_ref().map(Json),
            result: (call.outcome == Outcome::Ok).then(|| Json(call.answer.as_ref().unwrap_or(&Datum::Nil))),
            typed_value: needs_types(&call.argument).then_some(Typed(&call.argument)),
            typed_result: (call.answer.as_ref())
                .filter(|answer| call.outcome == Outcome::Ok && needs_types(answer))
                .map(Typed),
        }
    }
}

/// A call with its times and its outcome.
#[derive(Serialize)]
pub(super) struct Event<'a> {
    #[serde(flatten)]
    op: Op<'a>,
    start_ns: u64,
    end_ns: Option<u64>,
    outcome: &'static str,
}

impl<'a> Event<'a> {
    pub(super) fn new(call: &'a Call) -> Self {
        Self {
            op: Op::new(call, true),
            start_ns: call.invoked_ns,
            end_ns: call.end_ns(),
            outcome: match call.outcome {
                Outcome::Ok => "ok",
                Outcome::Fail => "fail",
                Outcome::Info => "info",
            },
        }
    }
}

/// Keywords and symbols become strings, sets become lists, and the keys of maps become their text. Numbers keep all
/// their digits.
pub(super) struct Json<'a>(&'a Datum);

impl Json<'_> {
    /// Whether it contains an integer that a [`serde_json::Value`] would round.
    pub(super) fn has_large_integer(&self) -> bool {
        let has = |datum| Json(datum).has_large_integer();
        match self.0 {
            Datum::Number(text) => {
                let digits = text.trim_end_matches('N');
                digits
                    .trim_start_matches(['+', '-'])
                    .bytes()
                    .all(|it| it.is_ascii_digit())
                    && digits.parse::<u64>().is_err()
            }
            Datum::Vector(items) | Datum::List(items) => items.iter().any(has),
            Datum::Set(items) => items.iter().any(has),
            Datum::Map(entries) => entries.iter().any(|(_, value)| has(value)),
            Datum::Tagged(_, value) => has(value),
            _ => false,
        }
    }
}

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Datum::Nil => serializer.serialize_unit(),
            Datum::Bool(flag) => serializer.serialize_bool(*flag),
            Datum::Int(integer) => serializer.serialize_i64(*integer),
            Datum::Number(text) => match serde_json::from_str::<&RawValue>(
                text.trim_start_matches('+').trim_end_matches(['N', 'M']),
            ) {
                Ok(number) => number.serialize(serializer),
                // JSON has no ratios and no infinity.
                Err(_) => serializer.serialize_str(text),
            },
            Datum::Str(text) | Datum::Keyword(text) | Datum::Symbol(text) | Datum::Char(text) => {
                serializer.serialize_str(text)
            }
            Datum::Vector(items) | Datum::List(items) => serializer.collect_seq(items.iter().map(Json)),
            Datum::Set(items) => serializer.collect_seq(items.iter().map(Json)),
            Datum::Map(entries) => {
                serializer.collect_map(entries.iter().map(|(key, value)| (name(key), Json(value))))
            }
            Datum::Tagged(_, value) => Json(value).serialize(serializer),
        }
    }
}

fn name(key: &Datum) -> String {
    key.as_name().map_or_else(|| key.to_string(), str::to_owned)
}

/// Like [`Json`], but each set, decimal and map is an object whose only key names its type.
struct Typed<'a>(&'a Datum);

fn needs_types(datum: &Datum) -> bool {
    match datum {
        Datum::Set(_) => true,
        Datum::Number(text) => text.ends_with('M'),
        Datum::Vector(items) | Datum::List(items) => items.iter().any(needs_types),
        Datum::Map(entries) => entries.iter().any(|(_, value)| needs_types(value)),
        Datum::Tagged(_, value) => needs_types(value),
        _ => false,
    }
}

impl Serialize for Typed<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Datum::Set(items) => serializer.collect_map([("set", Vec::from_iter(items.iter().map(Typed)))]),
            Datum::Number(text) if text.ends_with('M') => {
                serializer.collect_map([("decimal", text.trim_end_matches('M'))])
            }
            Datum::Vector(items) | Datum::List(items) => serializer.collect_seq(items.iter().map(Typed)),
            Datum::Map(entries) => {
                let entries = entries.iter().map(|(key, value)| (name(key), Typed(value)));
                serializer.collect_map([("map", entries.collect::<BTreeMap<_, _>>())])
            }
            Datum::Tagged(_, value) => Typed(value).serialize(serializer),
            _ => Json(self.0).serialize(serializer),
        }
    }
}

pub(super) fn text(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("the keys of all maps are strings")
}
