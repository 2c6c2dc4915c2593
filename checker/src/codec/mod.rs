//! Histories in the formats of other tools, read and written.
//!
//! | format | what it is |
//! |---|---|
//! | `native` | JSON Lines of this harness: see [`crate::history::read_native`] |
//! | `jepsen-edn` | `history.edn` of Jepsen: maps, one after the other or in one vector or list |
//! | `elle-json` | one JSON array of ops, as elle-cli takes it |
//! | `knossos-log` | lines of a Jepsen log or `history.txt` with `:invoke`, `:ok`, `:fail`, `:info` between tabs |
//! | `porcupine-kv` | Porcupine's key-value histories: EDN maps with a `:key`, without times |
//! | `plume`, `dbcop`, `cobra` | Sessions of transactions, as those isolation checkers read them |
//!
//! All but the last three are streamed: beside the ops that were read, one op's text is in memory at a time, and that has a bound.

mod complete;
mod detect;
mod edn;
mod encoding;
mod events;
mod export;
mod fields;
mod json;
mod keys;
mod knossos;
mod plain;
mod plain_registers;
mod registers;
mod sessions;
mod source;
mod transactions;

use std::fmt;
use std::fs::File;
use std::io::{BufReader, Cursor, Read};
use std::path::Path;
use std::str::FromStr;

pub use edn::edn_value;
pub use export::{ExportError, KeyPart, Loss, each_key, export, export_calls};
pub use plain_registers::read_registers;
pub use registers::to_registers;
pub use sessions::read_cobra;
pub use transactions::{Deed, Interval, MicroOp, Transactions, read_plume, read_transactions};

use crate::call::{CallEvent, Calls, CallsBuilder, Marks, name_transactions, spell_deletes};
use crate::history::{
    History, Parsed, Problem, ReadError, Version, VersionScope, Warning, read_native_in_scope,
};

use encoding::Text;
use fields::Fields;
use plain::Names;
use source::Source;

/// A file of another tool is shorter than this: 2 GiB.
const MAX_BYTES: u64 = 2 << 30;

/// A format of histories.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum Format {
    /// JSON Lines of this harness.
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
    /// Those that record invocations and completions.
    pub const ALL: [Self; 5] = [
        Self::Native,
        Self::JepsenEdn,
        Self::ElleJson,
        Self::KnossosLog,
        Self::PorcupineKv,
    ];

    /// All that can be read.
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

    /// Whether it records only the order of each session, and not that of real time.
    #[must_use]
    pub fn has_only_sessions(self) -> bool {
        !Self::ALL.contains(&self)
    }

    /// The names of all that can be read.
    pub(crate) fn names() -> String {
        let names: Vec<&str> = Self::READABLE.iter().map(|format| format.name()).collect();
        names.join(", ")
    }

    /// Its name, as on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::JepsenEdn => "jepsen-edn",
            Self::ElleJson => "elle-json",
            Self::KnossosLog => "knossos-log",
            Self::PorcupineKv => "porcupine-kv",
            Self::Plume => "plume",
            Self::Dbcop => "dbcop",
            Self::Cobra => "cobra",
        }
    }
}

impl fmt::Display for Format {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A name that is no [`Format`].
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

/// A file that was read.
#[derive(Clone, Debug)]
pub struct Imported {
    /// Its format.
    pub format: Format,
    /// What it holds.
    pub content: Content,
    /// What was lost.
    pub warnings: Vec<Warning>,
    /// How the system counted the versions that it reported, where the file says so.
    pub versions: Option<VersionScope>,
    /// How the file was understood, a sentence each, where that is not plain.
    pub notes: Vec<String>,
    /// The line of each event, where these are calls.
    lines: Vec<u32>,
    /// The version of each call, where these have any.
    versions_of_calls: Vec<Option<Version>>,
    marks: Marks,
}

/// What a file holds.
#[derive(Clone, Debug)]
pub enum Content {
    /// A native history, of registers.
    Native(Parsed),
    /// Calls of whatever they are.
    Calls(Calls),
}

impl Imported {
    /// The line of an event of [`Content::Calls`], counted from 1.
    #[must_use]
    pub fn line_of(&self, event: u64) -> Option<u64> {
        let at = usize::try_from(event).ok()?;
        self.lines.get(at).map(|line| u64::from(*line))
    }

    /// The calls as registers, as by [`to_registers`], with the versions that came with their values.
    #[must_use]
    pub fn registers(&self) -> Option<History> {
        let Content::Calls(calls) = &self.content else {
            return None;
        };
        let mut history = to_registers(calls)?;
        for (op, version) in history.ops.iter_mut().zip(&self.versions_of_calls) {
            op.version = *version;
        }
        Some(history)
    }

    /// What the file says of calls beyond their fields.
    #[must_use]
    pub fn marks(&self) -> &Marks {
        &self.marks
    }
}

/// Reads the file at `path`, in `format` or whatever it looks like.
///
/// # Errors
/// When it cannot be read, looks like none of the formats, or breaks a rule of histories: with the line, and why.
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

/// Reads a history from memory. Errors call it `name`.
///
/// # Errors
/// As [`read_file`].
pub fn read_bytes(bytes: &[u8], format: Format, name: &str) -> Result<Imported, ReadError> {
    read_from(bytes, Some(format), name)
}

/// Reads a history from `input`, in `format` or whatever it looks like. Errors call it `name`.
///
/// Of input that has no end, such as a device or a file that somebody made to be read for ever, no more than a window
/// of some megabytes is held before it is refused, unless it really is a history without an end.
///
/// # Errors
/// As [`read_file`].
pub fn read_from(mut input: impl Read, format: Option<Format>, name: &str) -> Result<Imported, ReadError> {
    // One reader for all inputs: it need not be compiled again where it is called.
    read_any(&mut input, format, name, false)
}

/// As [`read_from`], but without Jepsen's conventions for operations of known names: no key is taken out of a value, and no completion
/// changes an argument or an outcome. Only calls that are ok have an answer. This suits models that are not built in.
///
/// # Errors
/// As [`read_file`].
pub fn read_verbatim(
    mut input: impl Read,
    format: Option<Format>,
    name: &str,
) -> Result<Imported, ReadError> {
    read_any(&mut input, format, name, true)
}

fn read_any(
    input: &mut dyn Read,
    format: Option<Format>,
    name: &str,
    is_verbatim: bool,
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
    let mut input = Text::of(input).map_err(|problem| match problem {
        Problem::Io(_) => failed((0, problem)),
        _ => failed((1, problem)),
    })?;
    let mut head = Vec::new();
    let format = match format {
        Some(format) => format,
        None => detect::detect(&mut input, &mut head).map_err(failed)?,
    };
    let mut input = Cursor::new(head).chain(input);
    if format.has_only_sessions() {
        return sessions::read(&mut input, format).map_err(failed);
    }
    if format == Format::Native {
        let input = BufReader::with_capacity(1 << 18, input);
        let (mut parsed, versions) = read_native_in_scope(input, name)?;
        return Ok(Imported {
            format,
            warnings: std::mem::take(&mut parsed.warnings),
            content: Content::Native(parsed),
            versions,
            notes: Vec::new(),
            lines: Vec::new(),
            versions_of_calls: Vec::new(),
            marks: Marks::default(),
        });
    }
    let mut collector = Collector {
        is_verbatim,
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

/// Takes events with their lines.
#[derive(Debug, Default)]
struct Collector {
    builder: CallsBuilder,
    names: Names,
    lines: Vec<u32>,
    warnings: Vec<Warning>,
    /// See [`Calls::failed_cas_answers`].
    failed_cas_answers: bool,
    marks: Marks,
    /// See [`read_verbatim`].
    is_verbatim: bool,
}

impl Collector {
    /// Takes the op that ends on `line`.
    fn take(&mut self, fields: Fields, line: u64) -> Result<(), (u64, Problem)> {
        let marks = (fields.is_final, fields.seeks_to_beginning);
        let event = fields.event().map_err(|why| (line, Problem::Shape(why)))?;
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
        let room = self.lines.try_reserve(1).and_then(|()| self.builder.reserve());
        room.map_err(|_| (line, Problem::OutOfMemory))?;
        self.lines.push(u32::try_from(line).unwrap_or(u32::MAX));
        let pushed = self.builder.push(event);
        pushed.map_err(|(event, error)| (self.line_of(event), Problem::Call(error)))
    }

    fn line_of(&self, event: u64) -> u64 {
        let line = usize::try_from(event).ok().and_then(|at| self.lines.get(at));
        line.map_or(0, |line| u64::from(*line))
    }

    /// That the input ends within an op that began on `line`, of which there are `bytes`. Without any event before it
    /// there is nothing left to use.
    fn cut_off(&mut self, line: u64, bytes: usize) -> Result<(), (u64, Problem)> {
        if self.lines.is_empty() {
            return Err((line, Problem::Empty));
        }
        self.warnings.push(Warning::CutOff { line, bytes });
        Ok(())
    }

    /// What was read: keys and versions told from values, and what completions tell filled in.
    fn finish(mut self, format: Format) -> Result<Imported, (u64, Problem)> {
        let overtaken = self.builder.overtaken().map(|event| self.line_of(event));
        self.warnings
            .extend(overtaken.map(|line| Warning::Overtaken { line }));
        let mut notes = Vec::new();
        if self.builder.has_no_invocations() {
            let note = "the history has no invocations: all ops are treated as concurrent";
            notes.push(note.to_owned());
        }
        let mut calls = std::mem::take(&mut self.builder).finish();
        calls.failed_cas_answers = self.failed_cas_answers;
        let misplaced = |(event, error)| (self.line_of(event), Problem::Call(error));
        let mut versions = Vec::new();
        if !self.is_verbatim {
            name_transactions(&mut calls.calls);
            versions = keys::split(&mut calls).map_err(misplaced)?;
        }
        if !versions.is_empty() {
            notes.push("its values are pairs, [version value]".to_owned());
        }
        for call in &mut calls.calls {
            let event = call.events.1.unwrap_or(call.events.0);
            match self.is_verbatim {
                true => {
                    call.answer = call
                        .answer
                        .take()
                        .filter(|_| call.outcome == crate::history::Outcome::Ok);
                }
                false => complete::settle(call).map_err(|error| misplaced((event, error)))?,
            }
            // Only now: as a write of nil, a delete would match a completion with any value.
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
            marks: self.marks,
        })
    }
}

/// White space, and what stands at the beginning of some files to say that they are text.
fn is_blank(c: char) -> bool {
    c.is_whitespace() || c == '\u{feff}'
}
