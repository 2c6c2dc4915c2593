//! Reads the native format: JSON Lines with a header and one event per line. The file is streamed, and a
//! truncated one is usable up to its last complete line.

#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::fmt;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use rustc_hash::{FxHashMap, FxHashSet};
use serde::de::{Error as _, IgnoredAny, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use super::native_lines::{Sizes, for_each_line};
use super::{
    Action, CompletionDetails, DataModel, Event, EventKind, Header, History, HistoryBuilder, Key, NodeName,
    Problem, ProcessId, ReadError, ReadModeId, Value, Version, VersionScope, Warning,
};
use crate::text;

/// The value of the header's field `splitbrain`.
pub(super) const MAGIC: &str = "history";
/// The version of the format.
pub(super) const VERSION: u32 = 1;
/// The size of the buffer that lines are read from.
pub(super) const BUFFER_BYTES: usize = 256 << 10;
/// The line length limit. It is far above any event, and keeps invalid input from exhausting memory.
pub(super) const MAX_LINE_BYTES: usize = 64 * 1024;

/// A parsed native history.
#[derive(Clone, Debug)]
pub struct Parsed {
    /// Its header.
    pub header: Header,
    /// Its operations.
    pub history: History,
    /// The problems that did not prevent reading it.
    pub warnings: Vec<Warning>,
}

/// Reads the file at `path`.
///
/// # Errors
/// If the file cannot be read, is not a native history, or is not well formed. The error includes the line.
pub fn read_native_file(path: &Path) -> Result<Parsed, ReadError> {
    let name = path.display().to_string();
    match File::open(path) {
        Ok(file) => read_native(file, &name),
        Err(error) => Err(ReadError {
            file: name,
            line: 0,
            problem: error.into(),
        }),
    }
}

/// Reads a history from `input`. Errors refer to it as `name`.
///
/// # Errors
/// As [`read_native_file`].
pub fn read_native(input: impl Read, name: &str) -> Result<Parsed, ReadError> {
    read_native_in_scope(text::decoded(input), name).map(|(parsed, _)| parsed)
}

/// Like [`read_native`] for decoded text, and also returns the version scope, if the header states it.
pub(crate) fn read_native_in_scope(
    input: impl Read,
    name: &str,
) -> Result<(Parsed, Option<VersionScope>), ReadError> {
    read_in_pieces(
        BufReader::with_capacity(BUFFER_BYTES, input),
        name,
        Sizes::default(),
    )
}

/// Reads a history with these window and chunk sizes.
fn read_in_pieces(
    mut input: impl BufRead,
    name: &str,
    sizes: Sizes,
) -> Result<(Parsed, Option<VersionScope>), ReadError> {
    let mut line = 0;
    read_lines(&mut input, sizes, &mut line).map_err(|problem| ReadError {
        file: name.to_owned(),
        line,
        problem,
    })
}

fn read_lines(
    input: &mut impl BufRead,
    sizes: Sizes,
    number: &mut u64,
) -> Result<(Parsed, Option<VersionScope>), Problem> {
    let (header, versions) = read_header(input, number)?;
    let mut builder = HistoryBuilder::new(&header);
    let names = Names::new(&header);
    let mut events = 0;
    let warning = for_each_line(input, sizes, number, |line| {
        builder.reserve().map_err(|_| Problem::OutOfMemory)?;
        line.check_index(events)?;
        builder.push(&line.into_event(&header, &names, &builder)?)?;
        events += 1;
        Ok(())
    })?;
    let parsed = Parsed {
        header,
        history: builder.finish(),
        warnings: warning.into_iter().collect(),
    };
    Ok((parsed, versions))
}

/// Reads up to the first line that is not blank. `number` becomes its number.
pub(super) fn read_header(
    input: &mut impl BufRead,
    number: &mut u64,
) -> Result<(Header, Option<VersionScope>), Problem> {
    let (mut line, mut blank_bytes) = (Vec::new(), 0);
    loop {
        *number += 1;
        line.clear();
        let mut bounded = input.take(MAX_LINE_BYTES as u64 + 1);
        let read = bounded.read_until(b'\n', &mut line)?;
        if read == 0 {
            *number = 1;
            return Err(Problem::Empty);
        }
        if read > MAX_LINE_BYTES && line.last() != Some(&b'\n') || blank_bytes > MAX_LINE_BYTES {
            return Err(Problem::LineTooLong);
        }
        if !line.trim_ascii().is_empty() {
            return parse_header(&line);
        }
        blank_bytes += read;
    }
}

#[derive(Deserialize)]
struct HeaderLine {
    splitbrain: String,
    version: u32,
    #[serde(default)]
    versions: Option<VersionScope>,
    #[serde(flatten)]
    header: Header,
}

fn parse_header(line: &[u8]) -> Result<(Header, Option<VersionScope>), Problem> {
    let parsed: HeaderLine = serde_json::from_slice(line).map_err(|e| Problem::Header(e.to_string()))?;
    if parsed.splitbrain != MAGIC {
        return Err(Problem::Header(format!(
            "`splitbrain` is `{}`, not `{MAGIC}`",
            parsed.splitbrain
        )));
    }
    if parsed.version != VERSION {
        return Err(Problem::Version(parsed.version));
    }
    if parsed.header.nodes.len() > usize::from(u16::MAX)
        || parsed.header.read_modes.len() > usize::from(u8::MAX)
    {
        return Err(Problem::Header("too many nodes or read modes".to_owned()));
    }
    for (what, names) in [
        ("node", &parsed.header.nodes),
        ("read mode", &parsed.header.read_modes),
    ] {
        let mut seen = FxHashSet::default();
        if let Some(twice) = names.iter().find(|name| !seen.insert(*name)) {
            return Err(Problem::Header(format!("the {what} `{twice}` is listed twice")));
        }
    }
    Ok((parsed.header, parsed.versions))
}

/// Parses one line as JSON.
pub(super) fn parse_line(line: &[u8]) -> Result<Line<'_>, Problem> {
    serde_json::from_slice(line).map_err(|error| syntax(&error))
}

fn syntax(error: &serde_json::Error) -> Problem {
    // The parser sees one line at a time: its own "at line 1" would mislead.
    let text = error.to_string();
    let message = text.split(" at line ").next().unwrap_or(&text).to_owned();
    Problem::Syntax {
        column: error.column(),
        message,
    }
}

/// The ids of the names in the header.
pub(super) struct Names {
    nodes: FxHashMap<String, NodeName>,
    read_modes: FxHashMap<String, ReadModeId>,
}

impl Names {
    pub(super) fn new(header: &Header) -> Self {
        let nodes = (0..).map(NodeName);
        let read_modes = (0..).map(ReadModeId);
        Self {
            nodes: header.nodes.iter().cloned().zip(nodes).collect(),
            read_modes: header.read_modes.iter().cloned().zip(read_modes).collect(),
        }
    }

    fn node(&self, name: Option<Name<'_>>) -> Result<Option<NodeName>, Problem> {
        look_up(&self.nodes, "node", name)
    }

    fn read_mode(&self, name: Option<Name<'_>>) -> Result<Option<ReadModeId>, Problem> {
        look_up(&self.read_modes, "read mode", name)
    }
}

fn look_up<T: Copy>(
    ids: &FxHashMap<String, T>,
    what: &'static str,
    name: Option<Name<'_>>,
) -> Result<Option<T>, Problem> {
    let Some(Name(name)) = name else { return Ok(None) };
    match ids.get(name.as_ref()) {
        Some(id) => Ok(Some(*id)),
        None => Err(Problem::UnknownName {
            what,
            name: name.into_owned(),
        }),
    }
}

/// One parsed line, before its names and its invocation are resolved. Unknown fields are ignored.
#[derive(Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Line<'a> {
    pub(super) index: Option<u64>,
    pub(super) time: u64,
    #[serde(rename = "type")]
    pub(super) kind: Kind,
    pub(super) process: u64,
    pub(super) f: F,
    pub(super) key: u64,
    #[serde(default)]
    pub(super) value: Field,
    #[serde(borrow, default)]
    pub(super) read_mode: Option<Name<'a>>,
    #[serde(borrow, default)]
    pub(super) node: Option<Name<'a>>,
    #[serde(borrow, default)]
    pub(super) served_by: Option<Name<'a>>,
    pub(super) version: Option<u64>,
    pub(super) term: Option<u64>,
    pub(super) error: Option<u16>,
    #[serde(default)]
    pub(super) found: Field,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Invoke,
    Ok,
    Fail,
    Info,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum F {
    Read,
    Write,
    Cas,
}

impl Line<'_> {
    /// Checks that no line is missing, because that could change the verdict either way.
    pub(super) fn check_index(&self, expected: u64) -> Result<(), Problem> {
        match self.index {
            Some(index) if index != expected => Err(Problem::Index { index, expected }),
            _ => Ok(()),
        }
    }

    pub(super) fn into_event(
        self,
        header: &Header,
        names: &Names,
        builder: &HistoryBuilder,
    ) -> Result<Event, Problem> {
        let process = ProcessId(self.process);
        if self.f == F::Cas && header.model == DataModel::Register {
            return Err(Problem::NoCas);
        }
        let action = if self.kind == Kind::Invoke {
            self.invoked_action()?
        } else {
            self.completed_action(builder.open_op(process).map(|op| op.action))?
        };
        let kind = if self.kind == Kind::Invoke {
            EventKind::Invoke {
                read_mode: names.read_mode(self.read_mode)?,
                node: names.node(self.node)?,
            }
        } else {
            let observed = if self.f == F::Read { self.value } else { self.found };
            let response = CompletionDetails {
                observed: observed.observed(if self.f == F::Read { "read" } else { "failed cas" })?,
                version: self.version.map(Version),
                served_by: names.node(self.served_by)?,
                term: self.term,
                error: self.error,
            };
            match self.kind {
                Kind::Ok => EventKind::Ok(response),
                Kind::Fail => EventKind::Fail(response),
                Kind::Invoke | Kind::Info => EventKind::Info(response),
            }
        };
        Ok(Event {
            time_ns: self.time,
            process,
            key: Key(self.key),
            action,
            kind,
        })
    }

    fn invoked_action(&self) -> Result<Action, Problem> {
        match (self.f, self.value) {
            (F::Read, Field::Absent | Field::Null) => Ok(Action::Read),
            (F::Read, _) => Err(Problem::WrongValue {
                f: "read invocation",
                expected: "absent or null",
            }),
            (F::Write, Field::Int(value)) => Ok(Action::Write { value: Value(value) }),
            (F::Write, _) => Err(Problem::WrongValue {
                f: "write",
                expected: "an integer",
            }),
            (F::Cas, Field::Pair(from, to)) => Ok(Action::Cas {
                from: Value(from),
                to: Value(to),
            }),
            (F::Cas, _) => Err(Problem::WrongValue {
                f: "cas",
                expected: "two integers, [from, to]",
            }),
        }
    }

    /// A completion can omit the value of its write or cas.
    fn completed_action(&self, open: Option<Action>) -> Result<Action, Problem> {
        match (self.f, self.value, open) {
            (F::Read, ..) => Ok(Action::Read),
            (F::Write, Field::Absent, Some(action @ Action::Write { .. }))
            | (F::Cas, Field::Absent, Some(action @ Action::Cas { .. })) => Ok(action),
            _ => self.invoked_action(),
        }
    }
}

/// A string of the line, borrowed unless it has escapes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Name<'a>(pub(super) Cow<'a, str>);

impl<'de: 'a, 'a> Deserialize<'de> for Name<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameVisitor;
        impl<'de> Visitor<'de> for NameVisitor {
            type Value = Name<'de>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name")
            }
            fn visit_borrowed_str<E>(self, name: &'de str) -> Result<Name<'de>, E> {
                Ok(Name(Cow::Borrowed(name)))
            }
            fn visit_str<E>(self, name: &str) -> Result<Name<'de>, E> {
                Ok(Name(Cow::Owned(name.to_owned())))
            }
        }
        deserializer.deserialize_str(NameVisitor)
    }
}

/// A value field, which distinguishes absent from null.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Field {
    #[default]
    Absent,
    Null,
    Int(i64),
    Pair(i64, i64),
}

impl Field {
    fn observed(self, f: &'static str) -> Result<Option<Option<Value>>, Problem> {
        match self {
            Self::Absent => Ok(None),
            Self::Null => Ok(Some(None)),
            Self::Int(value) => Ok(Some(Some(Value(value)))),
            Self::Pair(..) => Err(Problem::WrongValue {
                f,
                expected: "an integer or null",
            }),
        }
    }
}

impl<'de> Deserialize<'de> for Field {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FieldVisitor)
    }
}

struct FieldVisitor;

impl<'de> Visitor<'de> for FieldVisitor {
    type Value = Field;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("null, an integer, or [from, to]")
    }

    fn visit_unit<E>(self) -> Result<Field, E> {
        Ok(Field::Null)
    }

    fn visit_i64<E>(self, value: i64) -> Result<Field, E> {
        Ok(Field::Int(value))
    }

    fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<Field, E> {
        i64::try_from(value)
            .map(Field::Int)
            .map_err(|_| E::custom("the value does not fit in a signed 64-bit integer"))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<Field, A::Error> {
        let mut next = || {
            seq.next_element::<i64>()?
                .ok_or_else(|| A::Error::custom("expected [from, to]"))
        };
        let (from, to) = (next()?, next()?);
        match seq.next_element::<IgnoredAny>()? {
            None => Ok(Field::Pair(from, to)),
            Some(_) => Err(A::Error::custom("expected [from, to]")),
        }
    }
}
