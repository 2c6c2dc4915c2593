//! Reading and writing histories in the native format and those of other tools.
//!
//! | Format | Description |
//! |---|---|
//! | `native` | Splitbrain's JSON Lines: see [`crate::history::read_native`] |
//! | `jepsen-edn` | Jepsen's `history.edn`: a sequence of maps, optionally in one vector or list |
//! | `elle-json` | One JSON array of operations, as elle-cli reads it |
//! | `knossos-log` | Lines of a Jepsen log or `history.txt`, with `:invoke`, `:ok`, `:fail` or `:info` between tabs |
//! | `porcupine-kv` | Porcupine's key-value histories: EDN maps with a `:key`, without times |
//! | `plume`, `dbcop`, `cobra` | Sessions of transactions, as those isolation checkers read them |
//!
//! All but the last three are streamed. Apart from the parsed operations, only the text of one operation is in memory,
//! and its size is limited. A [`Stream`] does not keep the operations either.

mod complete;
mod detect;
mod edn;
mod events;
mod export;
mod fields;
mod json;
mod keys;
mod knossos;
mod lines;
mod plain;
mod plain_registers;
mod registers;
mod sessions;
mod source;
mod time_order;
mod transactions;

use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::str::FromStr;

pub use edn::edn_value;
pub use export::to_calls;
pub use export::{ExportError, KeyPart, Loss, each_key, export, export_calls};
pub use json::json_value;
pub use lines::{Entry, Stream};
pub use plain_registers::read_registers;
pub use registers::Placeholders;
pub use registers::to_registers;
pub use sessions::read_cobra;
pub use transactions::{Interval, MicroOp, MicroOpKind, Transactions, read_plume, read_transactions};

use crate::call::{
    CallEvent, Calls, CallsBuilder, Datum, Marks, name_transactions, ordered_drains, spell_deletes,
};
use crate::history::{
    History, Outcome, Parsed, Problem, ReadError, Version, VersionScope, Warning, read_native_in_scope,
};
use crate::text;

use fields::Fields;
use plain::Names;
use source::Source;

/// The size limit of files in other tools' formats: 2 GiB.
const MAX_BYTES: u64 = 2 << 30;
/// A file is not text if it has a NUL among this many first bytes. Later ones can be left by a crash of the recorder.
const TEXT_PREFIX_BYTES: usize = 64;

/// A history format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
#[non_exhaustive]
pub enum Format {
    /// Splitbrain's JSON Lines.
    Native,
    /// Jepsen's EDN.
    JepsenEdn,
    /// elle-cli's JSON.
    ElleJson,
    /// Lines of a Jepsen log.
    KnossosLog,
    /// Porcupine's key-value histories.
    PorcupineKv,
    /// The text format of Plume, PolySI and AWDIT.
    Plume,
    /// dbcop's JSON, its text format, or the binary format of its early versions.
    Dbcop,
    /// The binary log of one of Cobra's clients. See [`read_cobra`] for several.
    Cobra,
}

impl Format {
    /// The formats that record invocations and completions.
    pub const ALL: [Self; 5] = [
        Self::Native,
        Self::JepsenEdn,
        Self::ElleJson,
        Self::KnossosLog,
        Self::PorcupineKv,
    ];

    /// All formats that can be read.
    pub const READABLE: &'static [Self] = &[
        Self::Native,
        Self::JepsenEdn,
        Self::ElleJson,
        Self::KnossosLog,
        Self::PorcupineKv,
        Self::Plume,
        Self::Dbcop,
        Self::Cobra,
    ];

    /// Whether it records only session order, and not real time.
    #[must_use]
    pub fn has_only_sessions(self) -> bool {
        !Self::ALL.contains(&self)
    }

    /// The names of all readable formats.
    pub(crate) fn names() -> String {
        let names: Vec<&str> = Self::READABLE.iter().map(|format| format.name()).collect();
        names.join(", ")
    }

    /// Its name, as on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The error for a name that is not a [`Format`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown format `{0}`; known: {known}", known = Format::names())]
pub struct UnknownFormat(String);

impl FromStr for Format {
    type Err = UnknownFormat;

    fn from_str(name: &str) -> Result<Self, UnknownFormat> {
        Self::READABLE
            .iter()
            .copied()
            .find(|format| format.name() == name)
            .ok_or_else(|| UnknownFormat(name.to_owned()))
    }
}

/// A parsed history file.
#[derive(Clone, Debug)]
pub struct Imported {
    /// Its format.
    pub format: Format,
    /// The history.
    pub content: Content,
    /// The problems that did not prevent reading it.
    pub warnings: Vec<Warning>,
    /// The scope of the system's versions, if the file states it.
    pub versions: Option<VersionScope>,
    /// Sentences that explain any nonobvious interpretation of the file.
    pub notes: Vec<String>,
    /// For calls, the line of each event.
    lines: Vec<u32>,
    /// For calls with versions, the version of each.
    versions_of_calls: Vec<Option<Version>>,
    /// The recorded time of each event, if these contradict the order of the file.
    recorded_ns: Vec<u64>,
    marks: Marks,
}

/// The history in a file.
#[derive(Clone, Debug)]
pub enum Content {
    /// A native history, of registers.
    Native(Parsed),
    /// Calls on any data type.
    Calls(Calls),
}

impl Imported {
    /// The line of an event of [`Content::Calls`], counted from 1.
    #[must_use]
    pub fn line_of(&self, event: u64) -> Option<u64> {
        // The events of a stream are numbered by line.
        if self.format == Format::ElleJson && self.lines.is_empty() {
            return event.checked_add(1);
        }
        let at = usize::try_from(event).ok()?;
        self.lines.get(at).map(|line| u64::from(*line))
    }

    /// The calls as registers, as from [`to_registers`], with the versions that their values included.
    #[must_use]
    pub fn registers(&self) -> Option<History> {
        self.registers_by(&mut Datum::as_int)
    }

    /// Like [`Self::registers`] for keys, values and processes of any type, which `names` replaces with integers.
    #[must_use]
    pub fn numbered_registers(&self, names: &mut Placeholders) -> Option<History> {
        self.registers_by(&mut |name| names.number(name))
    }

    fn registers_by(&self, number: registers::Numbering<'_>) -> Option<History> {
        let Content::Calls(calls) = &self.content else {
            return None;
        };
        let mut history = registers::convert(calls, number)?;
        for (op, version) in history.ops.iter_mut().zip(&self.versions_of_calls) {
            op.version = *version;
        }
        Some(history)
    }

    /// Whether the file ends within an event or a list, so that it lacks an unknown number of events.
    #[must_use]
    pub fn is_cut_off(&self) -> bool {
        self.warnings
            .iter()
            .any(|it| matches!(it, Warning::CutOff { .. }))
    }

    /// The annotations of the calls.
    #[must_use]
    pub fn marks(&self) -> &Marks {
        &self.marks
    }
}

/// Reads the file at `path`. Without a `format`, it is detected.
///
/// # Errors
/// If the file cannot be read, has no known format, or is not a well-formed history. The error includes the line.
pub fn read_file(path: &Path, format: Option<Format>) -> Result<Imported, ReadError> {
    let name = path.display().to_string();
    match File::open(path) {
        Ok(file) => read_from(file, format, &name),
        Err(error) => Err(ReadError {
            file: name,
            line: 0,
            problem: error.into(),
        }),
    }
}

/// Reads a history from memory. Errors refer to it as `name`.
///
/// # Errors
/// As [`read_file`].
pub fn read_bytes(bytes: &[u8], format: Format, name: &str) -> Result<Imported, ReadError> {
    read_from(bytes, Some(format), name)
}

/// Reads a history from `input`. Without a `format`, it is detected. Errors refer to it as `name`.
///
/// Endless input, such as a device, is rejected after a few megabytes, unless it consists of valid operations.
///
/// # Errors
/// As [`read_file`].
pub fn read_from(mut input: impl Read, format: Option<Format>, name: &str) -> Result<Imported, ReadError> {
    // A trait object avoids compiling the reader again for each caller.
    read_any(&mut input, format, name, Reading::Jepsen)
}

/// Like [`read_from`], but without Jepsen's conventions for operations with known names: no key is taken out of a
/// value, and no completion changes an argument or an outcome. Only successful calls have a result. This suits models
/// that are not built in.
///
/// # Errors
/// As [`read_file`].
pub fn read_verbatim(
    mut input: impl Read,
    format: Option<Format>,
    name: &str,
) -> Result<Imported, ReadError> {
    read_any(&mut input, format, name, Reading::Verbatim)
}

/// Like [`read_verbatim`], but an all-uppercase operation name is not lowercased.
pub fn read_keeping_case(
    input: &mut dyn Read,
    format: Option<Format>,
    name: &str,
) -> Result<Imported, ReadError> {
    read_any(input, format, name, Reading::KeepingCase)
}

/// Which conventions apply to the operations of a history.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Jepsen,
    Verbatim,
    KeepingCase,
}

fn read_any(
    input: &mut dyn Read,
    format: Option<Format>,
    name: &str,
    reading: Reading,
) -> Result<Imported, ReadError> {
    let failed = |(line, problem)| ReadError {
        file: name.to_owned(),
        line,
        problem,
    };
    if format == Some(Format::Cobra) {
        return sessions::read(input, Format::Cobra).map_err(failed);
    }
    let mut start = Vec::new();
    let read = input
        .take(sessions::DBCOP_HEADER_BYTES as u64)
        .read_to_end(&mut start);
    read.map_err(|error| failed((0, error.into())))?;
    let is_binary = matches!(format, None | Some(Format::Dbcop)) && sessions::is_binary_dbcop(&start);
    let input: &mut dyn Read = &mut Cursor::new(start).chain(input);
    if is_binary {
        return sessions::read(input, Format::Dbcop).map_err(failed);
    }
    let mut input = text::decoded(input);
    let mut head = Vec::new();
    let read = (&mut input)
        .take(detect::HEAD_BYTES as u64)
        .read_to_end(&mut head);
    read.map_err(|error| failed((0, error.into())))?;
    if head.iter().take(TEXT_PREFIX_BYTES).any(|byte| *byte == 0) {
        let why = "it is compressed, binary, or text in an unsupported encoding; decompress it, save it as UTF-8, or for \
                   a test.jepsen use the history.edn in the same directory";
        return Err(failed((
            0,
            io::Error::new(io::ErrorKind::InvalidData, why).into(),
        )));
    }
    let format = match format {
        Some(format) => format,
        None => detect::detect(&head).map_err(|problem| failed((1, problem)))?,
    };
    let mut input = Cursor::new(head).chain(input);
    if format.has_only_sessions() {
        return sessions::read(&mut input, format).map_err(failed);
    }
    if format == Format::Native {
        let (mut parsed, versions) = read_native_in_scope(input, name)?;
        return Ok(Imported {
            format,
            warnings: std::mem::take(&mut parsed.warnings),
            content: Content::Native(parsed),
            versions,
            notes: Vec::new(),
            lines: Vec::new(),
            versions_of_calls: Vec::new(),
            recorded_ns: Vec::new(),
            marks: Marks::default(),
        });
    }
    let mut collector = Collector {
        is_verbatim: reading != Reading::Jepsen,
        keeps_case: reading == Reading::KeepingCase,
        ..Collector::default()
    };
    let mut source = Source::new(input, MAX_BYTES);
    let read = match format {
        Format::ElleJson => json::read(&mut source, &mut collector),
        Format::KnossosLog => knossos::read(&mut source, &mut collector),
        _ => events::read_edn(&mut source, &mut collector),
    };
    read.map_err(failed)?;
    collector.finish(format).map_err(failed)
}

/// Collects events with their line numbers.
#[derive(Debug, Default)]
struct Collector {
    builder: CallsBuilder,
    names: Names,
    lines: Vec<u32>,
    recorded_ns: Vec<u64>,
    /// Whether a completion has an earlier time than a preceding event. An invocation may be stamped long before it is
    /// logged, which contradicts nothing.
    is_disordered: bool,
    warnings: Vec<Warning>,
    /// See [`Calls::failed_cas_observes`].
    failed_cas_observes: bool,
    marks: Marks,
    /// See [`read_verbatim`].
    is_verbatim: bool,
    /// See [`read_keeping_case`].
    keeps_case: bool,
}

impl Collector {
    /// Takes the op that ends on `line`.
    fn take(&mut self, fields: Fields, line: u64) -> Result<(), (u64, Problem)> {
        let marks = (fields.is_final, fields.seeks_to_beginning);
        let event = fields
            .event_for(self.keeps_case)
            .map_err(|why| (line, Problem::Shape(why)))?;
        self.push_marked(event, line, marks)
    }

    fn push(&mut self, event: CallEvent, line: u64) -> Result<(), (u64, Problem)> {
        self.push_marked(event, line, (false, false))
    }

    fn push_marked(
        &mut self,
        mut event: CallEvent,
        line: u64,
        (mut is_final, seeks): (bool, bool),
    ) -> Result<(), (u64, Problem)> {
        if !self.is_verbatim && &*event.f == "final-read" {
            (event.f, is_final) = (self.names.of("read"), true);
        }
        self.marks.note(self.lines.len() as u64, is_final, seeks);
        let room = (self.lines.try_reserve(1))
            .and_then(|()| self.recorded_ns.try_reserve(1))
            .and_then(|()| self.builder.reserve());
        room.map_err(|_| (line, Problem::OutOfMemory))?;
        self.lines.push(u32::try_from(line).unwrap_or(u32::MAX));
        self.recorded_ns.extend(event.time_ns);
        let is_early = event
            .time_ns
            .is_some_and(|time_ns| time_ns < self.builder.latest_ns());
        self.is_disordered |= is_early && event.outcome.is_some();
        let pushed = self.builder.push(event);
        pushed.map_err(|(event, error)| (self.line_of(event), Problem::Call(error)))
    }

    fn line_of(&self, event: u64) -> u64 {
        let line = usize::try_from(event).ok().and_then(|at| self.lines.get(at));
        line.map_or(0, |line| u64::from(*line))
    }

    /// Handles input that ends after `bytes` of an operation that began on `line`. That is a warning, or an error if
    /// there is no earlier event.
    fn cut_off(&mut self, line: u64, bytes: usize) -> Result<(), (u64, Problem)> {
        if self.lines.is_empty() {
            return Err((line, Problem::Empty));
        }
        self.warnings.push(Warning::CutOff { line, bytes });
        Ok(())
    }

    /// Handles an operation that began on `line` and is still open at the end of the input, which is `rest`. It is
    /// truncated only if no other operation follows it.
    fn unfinished(&mut self, line: u64, rest: &str) -> Result<(), (u64, Problem)> {
        let begins_op = |text: &str| text.trim_start().starts_with(['{', '#']) && count_events(text) > 0;
        // An error map may have a `:type` too, but it names no process or function.
        let nested = rest.splitn(3, '{').nth(2).unwrap_or_default();
        let has_op_fields = words(nested).any(|word| matches!(word, "process" | "f"));
        let events_max = if has_op_fields { 1 } else { 2 };
        if count_events(rest) > events_max || rest.lines().skip(1).any(begins_op) {
            let why =
                "the op has an unclosed bracket or quote, and other ops follow it; correct or remove it";
            return Err((line, Problem::Shape(why.to_owned())));
        }
        self.cut_off(line, rest.len())
    }

    /// Finishes the history: splits off keys and versions, and fills in arguments from completions.
    fn finish(mut self, format: Format) -> Result<Imported, (u64, Problem)> {
        let overtaken = self.builder.overtaken().map(|event| self.line_of(event));
        self.warnings
            .extend(overtaken.map(|line| Warning::Overtaken { line }));
        self.marks.note_shift(self.builder.shift_ns());
        // Without invocations, neither order constrains the operations of different processes.
        if !self.is_disordered || self.builder.has_no_invocations() {
            self.recorded_ns = Vec::new();
        }
        let mut notes = Vec::new();
        if self.builder.has_no_invocations() {
            let note = "the history has no invocations: only ops of the same process are ordered";
            notes.push(note.to_owned());
        }
        let mut calls = std::mem::take(&mut self.builder).finish();
        calls.failed_cas_observes = self.failed_cas_observes;
        let misplaced = |(event, error)| (self.line_of(event), Problem::Call(error));
        let mut versions = Vec::new();
        if !self.is_verbatim {
            name_transactions(&mut calls.calls);
            versions = keys::split(&mut calls).map_err(misplaced)?;
            if complete::settle_all(&mut calls.calls).map_err(misplaced)? {
                let note = "an indeterminate update without a value is checked as a write of nil, which can hide a \
                            lost write; invoke it with its value";
                notes.push(note.to_owned());
            }
        }
        if !self.is_verbatim
            && ordered_drains(&calls.calls)
                .iter()
                .any(|(_, is_isolated)| !is_isolated)
        {
            notes.push("the order within a drain that overlaps other ops is not checked".to_owned());
        }
        if !versions.is_empty() {
            notes.push("its values are pairs, [version value]".to_owned());
        }
        for call in &mut calls.calls {
            if self.is_verbatim && call.outcome != Outcome::Ok {
                call.answer = None;
            }
            // This comes last, because as a write of nil, a delete would match a completion with any value.
            if !self.is_verbatim && &*call.f == "txn" {
                spell_deletes(&mut call.argument);
                call.answer.iter_mut().for_each(spell_deletes);
            }
        }
        Ok(Imported {
            format,
            content: Content::Calls(calls),
            versions: (!versions.is_empty()).then_some(VersionScope::InValues),
            warnings: self.warnings,
            notes,
            lines: self.lines,
            versions_of_calls: versions,
            recorded_ns: self.recorded_ns,
            marks: self.marks,
        })
    }
}

/// The number of event types, such as `:type :ok`, in EDN or JSON that cannot be parsed.
fn count_events(text: &str) -> usize {
    let is_type = |pair: &(&str, &str)| matches!(pair, ("type", "invoke" | "ok" | "fail" | "info"));
    words(text).zip(words(text).skip(1)).filter(is_type).count()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '\t', '\r', '\n', ',', ':', '"', '{', '}'])
        .filter(|word| !word.is_empty())
}
