//! Reads a history of JSON lines repeatedly, without loading it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io::BufRead;
use std::ops::ControlFlow;
use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::fields::Fields;
use super::plain::{Names, Notation, Plain};
use super::{Content, Format, Imported, complete, json};
use crate::call::{Call, CallError, CallEvent, Calls, Datum, Marks, Process};
use crate::history::{Outcome, Problem, ReadError};

/// The list in a longer line is parsed only on demand.
const EAGER_BYTES_MAX: usize = 512;

/// An error, and its line.
type Failure = (u64, Problem);

/// Opens a history from its beginning.
type Open = Box<dyn Fn() -> Result<Box<dyn BufRead>, ReadError> + Send + Sync>;

/// A history that stays on disk, in the format `elle-json` with one event per line. [`Selection`] checks it.
///
/// Every event has a process and a time, and times do not decrease. Keys are in the field `key`, because inferring them
/// from values needs the whole history.
///
/// [`Selection`]: crate::model::stream::Selection
pub struct Stream {
    open: Open,
    name: String,
    /// The number of lines that the first pass read. Later passes ignore any that were appended since.
    lines: u64,
    is_truncated: bool,
    marks: Marks,
    /// The calls without a completion, by position.
    unfinished: BTreeMap<u32, Call>,
    /// The names of its operations.
    pub(crate) names: BTreeSet<Arc<str>>,
}

/// A call whose result may not have been parsed yet.
pub struct Entry {
    position: u32,
    call: Call,
    /// The text of the list that is its result.
    deferred: Option<String>,
}

impl Entry {
    /// Its position among all calls, in invocation order.
    #[must_use]
    pub fn position(&self) -> u32 {
        self.position
    }

    /// The call, without its result if that is a long list.
    #[must_use]
    pub fn outline(&self) -> &Call {
        &self.call
    }

    pub(crate) fn outline_mut(&mut self) -> &mut Call {
        &mut self.call
    }

    /// The call with its result.
    #[must_use]
    pub fn into_call(self) -> Call {
        Call {
            answer: self.deferred.as_deref().map(parse_list).or(self.call.answer),
            ..self.call
        }
    }
}

/// A malformed list becomes a string, which the models reject.
fn parse_list(text: &str) -> Datum {
    let list = Plain::new(text, Notation::Json, &mut Names::default()).complete_value();
    (list.or_else(|| json::json_value(text))).unwrap_or_else(|| Datum::string(text))
}

impl Stream {
    /// Validates the history in one pass. Errors refer to it as `name`.
    ///
    /// # Errors
    /// If it cannot be read, or is not a history of this form.
    pub fn new(
        name: &str,
        open: impl Fn() -> Result<Box<dyn BufRead>, ReadError> + Send + Sync + 'static,
    ) -> Result<Self, ReadError> {
        let mut reader = Reader::new(open()?, u64::MAX);
        let mut stream = Self {
            open: Box::new(open),
            name: name.to_owned(),
            lines: 0,
            is_truncated: false,
            marks: Marks::default(),
            unfinished: BTreeMap::new(),
            names: BTreeSet::new(),
        };
        while let Some(entry) = reader.next().map_err(|failure| stream.error(failure))? {
            stream.names.insert(entry.call.f);
        }
        if reader.invoked == 0 {
            return Err(stream.error((1, Problem::Empty)));
        }
        (stream.lines, stream.is_truncated) = (reader.lines, reader.is_truncated);
        stream.marks = reader.marks;
        stream.unfinished = reader.open.into_values().collect();
        stream
            .names
            .extend(stream.unfinished.values().map(|call| call.f.clone()));
        Ok(stream)
    }

    /// Whether the last line is incomplete, and therefore ignored.
    #[must_use]
    pub fn is_truncated(&self) -> bool {
        self.is_truncated
    }

    /// Visits the calls in invocation order, until `visit` breaks. Only the calls that began during the oldest open one
    /// are in memory.
    ///
    /// # Errors
    /// If the history can no longer be read.
    pub fn scan(&self, visit: &mut dyn FnMut(Entry) -> ControlFlow<()>) -> Result<(), ReadError> {
        let mut reader = Reader::new((self.open)()?, self.lines);
        // The calls from the position `next` on, as far as they have completed.
        let (mut waiting, mut next) = (VecDeque::<Option<Entry>>::new(), 0);
        loop {
            let unfinished = self.unfinished.get(&next).map(|call| Entry {
                position: next,
                call: call.clone(),
                deferred: None,
            });
            if let Some(entry) = unfinished.or_else(|| waiting.front_mut()?.take()) {
                waiting.pop_front();
                next += 1;
                if visit(entry).is_break() {
                    return Ok(());
                }
                continue;
            }
            let completed = reader.next().map_err(|failure| self.error(failure))?;
            match completed {
                Some(entry) if entry.position >= next => {
                    let slot = (entry.position - next) as usize;
                    waiting.resize_with(waiting.len().max(slot + 1), || None);
                    waiting[slot] = Some(entry);
                }
                None if reader.lines == self.lines && reader.invoked == next => return Ok(()),
                _ => {
                    let why = "the file changed while it was being checked; check it again";
                    return Err(self.error((reader.lines, Problem::Shape(why.to_owned()))));
                }
            }
        }
    }

    pub(crate) fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Some of its calls as a history in memory.
    pub(crate) fn import(&self, calls: Calls) -> Imported {
        Imported {
            format: Format::ElleJson,
            content: Content::Calls(calls),
            warnings: Vec::new(),
            versions: None,
            notes: Vec::new(),
            lines: Vec::new(),
            versions_of_calls: Vec::new(),
            recorded_ns: Vec::new(),
            marks: self.marks.clone(),
        }
    }

    pub(crate) fn error(&self, (line, problem): Failure) -> ReadError {
        ReadError {
            file: self.name.clone(),
            line,
            problem,
        }
    }
}

/// One pass over the lines. The index of an event is that of its line.
struct Reader {
    input: Box<dyn BufRead>,
    line: Vec<u8>,
    names: Names,
    lines: u64,
    lines_max: u64,
    is_truncated: bool,
    marks: Marks,
    /// The open call of each process, with its position.
    open: FxHashMap<Process, (u32, Call)>,
    invoked: u32,
    /// The recorded and the adjusted time of the last event.
    last_ns: Option<(u64, u64)>,
}

impl Reader {
    fn new(input: Box<dyn BufRead>, lines_max: u64) -> Self {
        Self {
            input,
            line: Vec::new(),
            names: Names::default(),
            lines: 0,
            lines_max,
            is_truncated: false,
            marks: Marks::default(),
            open: FxHashMap::default(),
            invoked: 0,
            last_ns: None,
        }
    }

    /// The next call that completes.
    fn next(&mut self) -> Result<Option<Entry>, Failure> {
        while self.lines < self.lines_max {
            self.line.clear();
            let read = self.input.read_until(b'\n', &mut self.line);
            read.map_err(|error| (self.lines + 1, error.into()))?;
            if self.line.last() != Some(&b'\n') {
                self.is_truncated = !self.line.trim_ascii().is_empty();
                break;
            }
            let completed = match self.line.trim_ascii() {
                [] => None,
                _ => self.take_line().map_err(|problem| (self.lines + 1, problem))?,
            };
            self.lines += 1;
            if completed.is_some() {
                return Ok(completed);
            }
        }
        Ok(None)
    }

    fn take_line(&mut self) -> Result<Option<Entry>, Problem> {
        let text = str::from_utf8(self.line.trim_ascii()).map_err(|_| unsupported("it is not UTF-8"))?;
        let (fields, deferred) = parse(text, &mut self.names)?;
        (self.marks).note(self.lines, fields.is_final, fields.seeks_to_beginning);
        let mut event = fields.event().map_err(Problem::Shape)?;
        let (Some(process), Some(recorded_ns)) = (event.process.take(), event.time_ns) else {
            return Err(unsupported("it has no process or no time"));
        };
        // As in a loaded history, the order of the lines breaks ties.
        let time_ns = match self.last_ns {
            None => recorded_ns,
            Some((last_ns, _)) if recorded_ns < last_ns => return Err(unsupported("its time decreases")),
            Some((_, adjusted_ns)) => recorded_ns.max(adjusted_ns.saturating_add(1)),
        };
        self.last_ns = Some((recorded_ns, time_ns));
        match (self.open.remove(&process), event.outcome) {
            (None, None) => {
                event.value = deferred.as_deref().map(parse_list).or(event.value);
                self.invoke(process, event, time_ns).map(|()| None)
            }
            (Some((position, mut call)), Some(outcome)) if (&call.f, &call.key) == (&event.f, &event.key) => {
                (call.outcome, call.completed_ns, call.events.1) = (outcome, Some(time_ns), Some(self.lines));
                (call.answer, call.error) = (event.value.filter(|_| deferred.is_none()), event.error);
                complete::settle(&mut call).map_err(Problem::Call)?;
                Ok(Some(Entry {
                    position,
                    call,
                    deferred,
                }))
            }
            _ => Err(unsupported("it does not match the previous event of its process")),
        }
    }

    fn invoke(&mut self, process: Process, event: CallEvent, invoked_ns: u64) -> Result<(), Problem> {
        let call = Call {
            process: process.clone(),
            f: event.f,
            key: event.key,
            argument: event.value.unwrap_or(Datum::Nil),
            answer: None,
            outcome: Outcome::Info,
            invoked_ns,
            completed_ns: None,
            error: None,
            events: (self.lines, None),
        };
        self.open.insert(process, (self.invoked, call));
        self.invoked = (self.invoked.checked_add(1)).ok_or(Problem::Call(CallError::TooManyCalls))?;
        Ok(())
    }
}

fn unsupported(why: &str) -> Problem {
    Problem::Shape(format!(
        "the event cannot be streamed, because {why}; load the history instead"
    ))
}

/// If the value of a line is a long list without strings or lists in it, the line with an empty list, and that list.
/// Reads of a large set are most of their history, and most passes do not need them.
fn split_off_list(text: &str) -> Option<(String, &str)> {
    const VALUE: &str = r#""value":"#;
    if text.len() <= EAGER_BYTES_MAX {
        return None;
    }
    let (head, rest) = text.split_at(text.find(VALUE)? + VALUE.len());
    let (list, tail) = rest.split_at(rest.find(']')? + 1);
    let is_top_level = head.rfind('{') == Some(0);
    let is_flat = list.starts_with('[') && !list[1..].contains('[') && !list.contains('"');
    (is_top_level && is_flat).then(|| (format!("{head}[]{tail}"), list))
}

/// The fields of a line, and the text of its value if parsing that is deferred.
fn parse(text: &str, names: &mut Names) -> Result<(Fields, Option<String>), Problem> {
    let list = split_off_list(text);
    let text = list.as_ref().map_or(text, |(shortened, _)| shortened);
    let fields = match Plain::new(text, Notation::Json, names).op() {
        Some((fields, end)) if end == text.len() => fields,
        _ => {
            let value = json::json_value(text).ok_or_else(|| unsupported("it is not one JSON value"))?;
            Fields::of(value).map_err(Problem::Shape)?
        }
    };
    Ok((fields, list.map(|(_, list)| list.to_owned())))
}

#[cfg(test)]
mod tests {
    use std::io::Cursor;
    use std::sync::{Arc, Mutex};

    use super::*;
    use crate::codec::read_bytes;

    /// A stream of a text that may change.
    fn open(text: &Arc<Mutex<String>>) -> Result<Stream, ReadError> {
        let text = Arc::clone(text);
        Stream::new("test", move || {
            Ok(Box::new(Cursor::new(text.lock().unwrap().clone())))
        })
    }

    fn calls(stream: &Stream) -> Result<Vec<Call>, ReadError> {
        let mut calls = Vec::new();
        stream.scan(&mut |entry| {
            assert_eq!(entry.position() as usize, calls.len());
            calls.push(entry.into_call());
            ControlFlow::Continue(())
        })?;
        Ok(calls)
    }

    fn line(process: u32, kind: &str, f: &str, value: &str) -> String {
        format!(r#"{{"time":5,"type":"{kind}","process":{process},"f":"{f}","value":{value}}}"#) + "\n"
    }

    /// The first call never completes, and the second completes last, with a long result.
    fn history() -> String {
        let long = format!("{:?}", (0..500).collect::<Vec<_>>());
        [
            line(0, "invoke", "add", "1"),
            line(1, "invoke", "read", "null"),
            line(2, "invoke", "add", r#""a\"b""#),
            line(2, "info", "add", r#""a\"b""#),
            line(1, "ok", "read", &long),
            line(3, "invoke", "add", "2"),
        ]
        .concat()
    }

    #[test]
    fn a_stream_has_the_calls_of_the_loaded_history() {
        let stream = open(&Arc::new(Mutex::new(history() + r#"{"time":6,"ty"#))).unwrap();
        let loaded = read_bytes(history().as_bytes(), Format::ElleJson, "test").unwrap();
        let Content::Calls(loaded) = loaded.content else {
            panic!("it is not a native history");
        };
        assert_eq!(calls(&stream).unwrap(), loaded.calls);
        assert!(stream.is_truncated());
    }

    #[test]
    fn appended_lines_are_ignored_and_missing_lines_are_an_error() {
        let text = Arc::new(Mutex::new(history()));
        let stream = open(&text).unwrap();
        let expected = calls(&stream).unwrap();
        *text.lock().unwrap() += &line(0, "ok", "add", "1");
        assert_eq!(calls(&stream).unwrap(), expected);
        *text.lock().unwrap() = line(0, "invoke", "add", "1");
        assert!(calls(&stream).is_err());
    }

    #[test]
    fn an_event_that_cannot_be_streamed_is_reported_with_its_line() {
        let earlier = line(9, "invoke", "add", "3").replace(":5", ":4");
        for bad in [
            line(9, "ok", "add", "3"),
            line(0, "ok", "read", "[]"),
            earlier,
            "[]\n".to_owned(),
        ] {
            let error = open(&Arc::new(Mutex::new(history() + &bad))).err();
            assert_eq!(error.map(|error| error.line), Some(7), "{bad}");
        }
    }
}
