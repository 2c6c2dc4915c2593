//! Converting the fields of an operation to an event, for all formats that have fields.

use std::borrow::Cow;
use std::sync::Arc;

use crate::call::{CallEvent, Datum, short};
use crate::history::Outcome;

/// The relevant fields, in the order of [`Fields::values`].
const NAMES: [&str; 7] = ["type", "process", "f", "key", "value", "time", "error"];
const TYPE: usize = 0;
const PROCESS: usize = 1;
const F: usize = 2;
const KEY: usize = 3;
const VALUE: usize = 4;
const TIME: usize = 5;
const ERROR: usize = 6;

/// The relevant fields of an operation, as read.
#[derive(Debug, Default)]
pub(super) struct Fields {
    values: [Option<Datum>; NAMES.len()],
    /// Which of them were repeated.
    again: [bool; NAMES.len()],
    /// Whether it has `:final? true`, which marks reads made after recovery.
    pub(super) is_final: bool,
    /// Whether it has `:seek-to-beginning? true`, which marks assignments of logs that are then read from their
    /// beginning.
    pub(super) seeks_to_beginning: bool,
}

impl Fields {
    /// Sets a field, if it is relevant.
    pub(super) fn set(&mut self, name: &str, value: Datum) {
        let Some(at) = NAMES.iter().position(|known| *known == name) else {
            match name {
                "final?" => self.is_final = value == Datum::Bool(true),
                "seek-to-beginning?" => self.seeks_to_beginning = value == Datum::Bool(true),
                _ => {}
            }
            return;
        };
        self.again[at] |= self.values[at].is_some();
        self.values[at].get_or_insert(value);
    }

    /// The fields of a map, or of a record as newer versions of Jepsen write it.
    pub(super) fn of(value: Datum) -> Result<Self, String> {
        let kind = value.kind();
        let map = match value {
            Datum::Tagged(_, inner) => *inner,
            other => other,
        };
        let Datum::Map(entries) = map else {
            return Err(format!("an op must be a map, but is {kind}"));
        };
        let mut fields = Self::default();
        for (key, value) in entries {
            if let Datum::Keyword(name) | Datum::Str(name) = key {
                fields.set(&name, value);
            }
        }
        Ok(fields)
    }

    /// Takes a field, unless it is missing or nil.
    fn take(&mut self, at: usize) -> Option<Datum> {
        self.values[at].take().filter(|value| *value != Datum::Nil)
    }

    /// Converts the fields to an event for a built-in model.
    pub(super) fn event(self) -> Result<CallEvent, String> {
        self.event_for(false)
    }

    /// Converts the fields to an event. Unless it `keeps_case`, an all-uppercase operation name is lowercased.
    pub(super) fn event_for(mut self, keeps_case: bool) -> Result<CallEvent, String> {
        // JSON and EDN readers disagree on which duplicate wins.
        if let Some(at) = self.again.iter().position(|again| *again) {
            return Err(format!("the op has more than one `{}`", NAMES[at]));
        }
        let kind = self.take(TYPE);
        let outcome = match &*plain_name(name(kind.as_ref(), "type")?, false) {
            "invoke" => None,
            "ok" => Some(Outcome::Ok),
            "fail" => Some(Outcome::Fail),
            "info" => Some(Outcome::Info),
            other => {
                return Err(format!(
                    "the `type` of the op is `{}`, not invoke, ok, fail or info",
                    short(other)
                ));
            }
        };
        let (key, value) = keyed(self.values[VALUE].take());
        let f = self.take(F);
        // Elle omits the function name of transactions.
        let is_txn = || value.as_ref().is_some_and(has_only_steps);
        let process = self.take(PROCESS).map(integer);
        if let Some(process) = &process
            && process.as_int().is_none()
            && process.as_name().is_none()
        {
            return Err(format!(
                "the `process` of the op must be a number or a name, but is {}",
                process.kind()
            ));
        }
        let f: Arc<str> = match f {
            None if is_txn() => "txn".into(),
            Some(Datum::Str(f) | Datum::Keyword(f) | Datum::Symbol(f)) => match plain_name(&f, keeps_case) {
                Cow::Borrowed(_) => f,
                Cow::Owned(plain) => plain.into(),
            },
            other => name(other.as_ref(), "f")?.into(),
        };
        Ok(CallEvent {
            outcome,
            process,
            f,
            key: self.take(KEY).or(key),
            value,
            time_ns: time(self.take(TIME).map(integer).as_ref())?,
            error: self.take(ERROR),
        })
    }
}

fn name<'a>(value: Option<&'a Datum>, field: &str) -> Result<&'a str, String> {
    let value = value.ok_or_else(|| format!("the op has no `{field}`"))?;
    let name = value.as_name();
    name.ok_or_else(|| format!("the `{field}` of the op must be a name, but is {}", value.kind()))
}

/// Normalizes a name. It removes the colon of a keyword that was converted to a string. Unless it `keeps_case`, it
/// lowercases an all-uppercase name, such as a Java constant.
fn plain_name(name: &str, keeps_case: bool) -> Cow<'_, str> {
    let plain = name.strip_prefix(':').unwrap_or(name);
    match !keeps_case
        && plain.contains(|c: char| c.is_ascii_uppercase())
        && !plain.contains(|c: char| c.is_ascii_lowercase())
    {
        true => Cow::Owned(plain.to_ascii_lowercase()),
        false if plain.len() < name.len() => Cow::Owned(plain.to_owned()),
        false => Cow::Borrowed(name),
    }
}

/// Whether a value is a list of lists, as the steps of a transaction are.
fn has_only_steps(value: &Datum) -> bool {
    matches!(value, Datum::Vector(steps) if steps.iter().all(|step| step.elements().is_some()))
}

/// Pairs of a key and a value are tagged by newer versions of Jepsen.
fn keyed(value: Option<Datum>) -> (Option<Datum>, Option<Datum>) {
    match value {
        Some(Datum::Tagged(tag, pair)) if tag.ends_with("uple") || tag.ends_with("MapEntry") => {
            match pair.elements().as_deref() {
                Some([key, value]) => (Some((*key).clone()), Some((*value).clone())),
                _ => (None, Some(Datum::Tagged(tag, pair))),
            }
        }
        value => (None, value),
    }
}

fn time(value: Option<&Datum>) -> Result<Option<u64>, String> {
    match value {
        None => Ok(None),
        Some(Datum::Int(time)) => match u64::try_from(*time) {
            Ok(time) => Ok(Some(time)),
            // Not a measurement: Jepsen marks unknown times so.
            Err(_) if *time == -1 => Ok(None),
            Err(_) => Err(format!(
                "the `time` of the op is {time}, but must not be negative"
            )),
        },
        Some(other) => Err(format!(
            "the `time` of the op must be an integer number of nanoseconds, but is {}",
            other.kind()
        )),
    }
}

/// Converts an integral floating-point number to an integer. Some languages write 3 as 3.0, and large integers as
/// 1.7E18.
fn integer(value: Datum) -> Datum {
    const END: f64 = 9_223_372_036_854_775_808.0;
    let number = match &value {
        Datum::Number(text) => text.parse().unwrap_or(f64::NAN),
        _ => return value,
    };
    #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
    match (-END..END).contains(&number) && number.fract() == 0.0 {
        true => Datum::Int(number as i64),
        false => value,
    }
}
