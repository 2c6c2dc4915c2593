//! Reads the JSON lines that the recorder wrote, one at a time and without parsing their values.

use std::collections::{BTreeMap, HashMap};
use std::io::BufRead;
use std::ops::Range;

use serde_json::Value;
use splitbrain_checker::call::{Call, Datum};
use splitbrain_checker::history::Outcome;

/// An invocation or a completion.
#[derive(Clone, Debug)]
pub(super) struct Line {
    /// Its position in the file, from 0.
    pub(super) number: u64,
    pub(super) time_ns: u64,
    /// `None` for an invocation.
    pub(super) outcome: Option<Outcome>,
    pub(super) process: u64,
    pub(super) key: Option<i64>,
    pub(super) is_final: bool,
    pub(super) text: String,
    f: Range<usize>,
    /// This includes the error of an operation that did not succeed.
    value: Range<usize>,
}

impl Line {
    /// `None` unless the fields are those of the recorder, in its order.
    pub(super) fn parse(number: u64, text: String) -> Option<Self> {
        let mut rest = text.strip_prefix('{')?;
        let mut field = |name: &str| {
            let own = rest.strip_prefix(name)?;
            let (start, length) = (text.len() - own.len(), own.bytes().position(|byte| byte == b',')?);
            rest = &own[length + 1..];
            Some(start..start + length)
        };
        field("\"index\":")?;
        let time_ns = text[field("\"time\":")?].parse().ok()?;
        let outcome = match &text[field("\"type\":")?] {
            "\"invoke\"" => None,
            "\"ok\"" => Some(Outcome::Ok),
            "\"fail\"" => Some(Outcome::Fail),
            "\"info\"" => Some(Outcome::Info),
            _ => return None,
        };
        let process = text[field("\"process\":")?].parse().ok()?;
        let f = field("\"f\":\"")?;
        let key = field("\"key\":").map(|key| text[key].parse()).transpose().ok()?;
        let rest = rest.strip_prefix("\"value\":")?;
        // The last two fields are names, which have no commas.
        let mut parts = rest.rsplitn(3, ',');
        parts.nth(1).filter(|node| node.starts_with("\"node\":"))?;
        let marked = parts.next()?;
        let marked = marked
            .strip_suffix(",\"seek-to-beginning?\":true")
            .unwrap_or(marked);
        let value = marked.strip_suffix(",\"final?\":true").unwrap_or(marked);
        let start = text.len() - rest.len();
        Some(Self {
            number,
            time_ns,
            outcome,
            process,
            key,
            is_final: value.len() < marked.len(),
            f: f.start..f.start + text[f].strip_suffix('"')?.len(),
            value: start..start + value.len(),
            text,
        })
    }

    pub(super) fn f(&self) -> &str {
        &self.text[self.f.clone()]
    }

    pub(super) fn is_ok(&self) -> bool {
        self.outcome == Some(Outcome::Ok)
    }

    /// The text of its value.
    pub(super) fn value(&self) -> &str {
        &self.text[self.value.clone()]
    }

    /// The text of its error.
    pub(super) fn error(&self) -> Option<&str> {
        let failure = Some(self.value()).filter(|_| !self.is_ok())?;
        Some(failure.split_once(",\"error\":")?.1)
    }

    pub(super) fn json(&self) -> Option<Value> {
        serde_json::from_str(self.value()).ok()
    }

    /// The line with another value.
    pub(super) fn with_value(&self, value: &str) -> String {
        [
            &self.text[..self.value.start],
            value,
            &self.text[self.value.end..],
        ]
        .concat()
    }
}

/// An operation, as far as it has been read.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// Its index in the history.
    pub(super) index: u32,
    pub(super) start: Line,
    pub(super) end: Option<Line>,
}

impl Entry {
    /// Its completion, if it succeeded.
    pub(super) fn ok(&self) -> Option<&Line> {
        self.end.as_ref().filter(|end| end.is_ok())
    }

    pub(super) fn outcome(&self) -> Outcome {
        self.end
            .as_ref()
            .and_then(|end| end.outcome)
            .unwrap_or(Outcome::Info)
    }

    /// The call without its values.
    pub(super) fn outline(&self) -> Call {
        Call {
            process: Datum::Int(self.start.process as i64),
            f: self.start.f().into(),
            key: self.start.key.map(Datum::Int),
            argument: Datum::Nil,
            answer: None,
            outcome: self.outcome(),
            invoked_ns: self.start.time_ns,
            completed_ns: self.end.as_ref().map(|end| end.time_ns),
            error: None,
            events: (self.start.number, self.end.as_ref().map(|end| end.number)),
        }
    }

    /// The call without its result.
    pub(super) fn request(&self) -> Call {
        Call {
            argument: self.start.json().map_or(Datum::Nil, |value| datum(&value)),
            ..self.outline()
        }
    }

    /// The call without its error.
    pub(super) fn call(&self) -> Call {
        Call {
            answer: self.ok().and_then(Line::json).map(|value| datum(&value)),
            ..self.request()
        }
    }
}

fn datum(value: &Value) -> Datum {
    match value {
        Value::Null => Datum::Nil,
        Value::Bool(truth) => Datum::Bool(*truth),
        Value::Number(number) => {
            (number.as_i64()).map_or_else(|| Datum::Number(number.to_string().into()), Datum::Int)
        }
        Value::String(text) => Datum::string(text),
        Value::Array(items) => Datum::Vector(items.iter().map(datum).collect()),
        Value::Object(map) => Datum::map(
            map.iter()
                .map(|(key, value)| (Datum::string(key), datum(value)))
                .collect(),
        ),
    }
}

/// When a visitor sees an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Invoked,
    /// At its completion, or at the end of the file if it has none.
    Ended,
}

/// Visits every operation twice, in the order of the events. Returns whether the last line was truncated and skipped.
///
/// # Errors
/// The number of the line, from 1, and what is wrong with it.
pub(super) fn visit(
    input: &mut dyn BufRead,
    each: &mut dyn FnMut(&Entry, Stage),
) -> Result<bool, (u64, String)> {
    let (mut open, mut index, mut last_ns) = (HashMap::<u64, Entry>::new(), 0_u32, 0);
    let (mut bytes, mut number, mut blank_lines) = (Vec::new(), 0, 0);
    loop {
        let failed = move |why: &str| (number + blank_lines + 1, why.to_owned());
        bytes.clear();
        input
            .read_until(b'\n', &mut bytes)
            .map_err(|error| failed(&error.to_string()))?;
        if bytes.last() != Some(&b'\n') {
            break;
        }
        if bytes.trim_ascii().is_empty() {
            blank_lines += 1;
            continue;
        }
        let line = str::from_utf8(&bytes)
            .ok()
            .and_then(|text| Line::parse(number, text.to_owned()));
        let line = line.filter(|line| {
            line.time_ns >= last_ns && line.outcome.is_some() == open.contains_key(&line.process)
        });
        let line = line.ok_or_else(|| {
            failed("the run did not record this line; check the file instead of its directory")
        })?;
        last_ns = line.time_ns;
        if let Some(mut entry) = open.remove(&line.process) {
            entry.end = Some(line);
            each(&entry, Stage::Ended);
        } else {
            let entry = Entry {
                index,
                start: line,
                end: None,
            };
            each(&entry, Stage::Invoked);
            open.insert(entry.start.process, entry);
            index = index
                .checked_add(1)
                .ok_or_else(|| failed("too many operations; use a shorter run"))?;
        }
        number += 1;
    }
    let open: BTreeMap<u32, &Entry> = open.values().map(|entry| (entry.index, entry)).collect();
    open.values().for_each(|entry| each(entry, Stage::Ended));
    Ok(!bytes.is_empty())
}
