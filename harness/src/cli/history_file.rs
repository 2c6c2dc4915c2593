//! The history argument of a command: a file, the directory of a run, or `-` for standard input.

use std::collections::BinaryHeap;
use std::fs::{self, File};
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use splitbrain_checker::codec::{self, Format, Imported};

use crate::check::memory::WithinRoom;
use crate::failure::{Failure, Result};
use crate::output;
use crate::store::compaction;
use crate::workload::Model;

/// The argument that means standard input.
const STDIN: &str = "-";
/// The magic number of a gzip file.
const GZIP: [u8; 2] = [0x1f, 0x8b];
/// The names of the history file in a directory, in order of preference: those of a Splitbrain run, a
/// compacted run, and a Jepsen run.
const HISTORIES: [&str; 5] = [
    "history.jsonl",
    compaction::COMPRESSED,
    "history.edn",
    "history.txt",
    "jepsen.log",
];

/// The link to the latest run in a store.
const LATEST: &str = "latest";

/// Whether the argument means standard input.
pub(super) fn is_stdin(file: &Path) -> bool {
    file == Path::new(STDIN)
}

/// The path of the history file. As for `report`, a run's directory stands for its history.
pub(super) fn history_of(file: &Path) -> PathBuf {
    match file.is_dir() {
        true => in_directory(file).unwrap_or_else(|| file.join(HISTORIES[0])),
        false => file.to_owned(),
    }
}

fn in_directory(directory: &Path) -> Option<PathBuf> {
    let files = HISTORIES.iter().map(|name| directory.join(name));
    files.into_iter().find(|file| file.is_file())
}

/// Whether two paths refer to the same existing file.
pub(super) fn is_same_file(a: &Path, b: &Path) -> bool {
    matches!((a.canonicalize(), b.canonicalize()), (Ok(a), Ok(b)) if a == b)
}

/// Reads a history in `format` or the detected format, and prints a note on anything that could not be
/// imported.
///
/// # Errors
/// [`Failure::Input`] if it cannot be read or parsed. The error gives the line.
pub(super) fn read(file: &Path, format: Option<Format>, model: Option<Model>) -> Result<Imported> {
    let read = import(file, format, model)?;
    let warnings = read.warnings.iter().map(ToString::to_string);
    for note in warnings.chain(read.notes.iter().cloned()) {
        output::note(&format!("note: {}: {note}", file.display()));
    }
    Ok(read)
}

/// Reads a history in `format` or the detected format. It may be compressed with gzip.
///
/// # Errors
/// As [`read`].
pub(super) fn import(file: &Path, format: Option<Format>, model: Option<Model>) -> Result<Imported> {
    if is_stdin(file) {
        return read_from(io::stdin().lock(), format, model, STDIN);
    }
    if file.is_dir() && in_directory(file).is_none() {
        return cobra_logs(file)?.ok_or_else(|| no_history(file));
    }
    let path = history_of(file);
    if let Some((packed, name)) = compaction::compressed(&path) {
        return read_from(packed, format, model, &name);
    }
    let name = path.display().to_string();
    match File::open(&path) {
        Ok(file) => read_from(file, format, model, &name),
        Err(error) => Err(Failure::Input(format!("{name}: cannot be read: {error}"))),
    }
}

/// The history of a directory of Cobra's logs, if it is one.
fn cobra_logs(directory: &Path) -> Result<Option<Imported>> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let is_log = |name: &str| {
        name.strip_prefix('T')
            .and_then(|rest| rest.strip_suffix(".log")?.parse::<u64>().ok())
    };
    let numbered = entries.filter_map(|entry| Some((is_log(entry.file_name().to_str()?)?, entry.path())));
    let mut logs = Vec::new();
    for (_, path) in numbered.collect::<BinaryHeap<_>>().into_sorted_vec() {
        let name = path.display().to_string();
        let log =
            fs::read(&path).map_err(|error| Failure::Input(format!("{name}: cannot be read: {error}")))?;
        logs.push((name, log));
    }
    let read = (!logs.is_empty()).then(|| codec::read_cobra(&logs)).transpose();
    read.map_err(|error| Failure::Input(error.to_string()))
}

fn read_from(
    mut input: impl Read,
    format: Option<Format>,
    model: Option<Model>,
    name: &str,
) -> Result<Imported> {
    let failed = |error: &dyn std::fmt::Display| Failure::Input(error.to_string());
    let mut head = Vec::new();
    let read = (&mut input).take(GZIP.len() as u64).read_to_end(&mut head);
    read.map_err(|error| failed(&format!("{name}: cannot be read: {error}")))?;
    let is_packed = head == GZIP;
    let stream = Cursor::new(head).chain(input);
    let parse = |input: &mut dyn Read| match model {
        Some(model) => model.read(input, format, name),
        None => codec::read_from(input, format, name),
    };
    let read = match is_packed {
        true => parse(&mut WithinRoom::new(MultiGzDecoder::new(stream))),
        false => parse(&mut WithinRoom::new(stream)),
    };
    read.map_err(|error| failed(&error))
}

/// The error for a directory without a history. It mentions subdirectories that have one, such as the per-key
/// ones in Jepsen's `independent`.
fn no_history(directory: &Path) -> Failure {
    let inner = fs::read_dir(directory).into_iter().flatten().flatten();
    let inner = inner
        .filter(|entry| in_directory(&entry.path()).is_some())
        .count();
    let shown = directory.display();
    let latest = directory.join(LATEST);
    Failure::Input(match inner {
        _ if in_directory(&latest).is_some() => format!(
            "{shown} is a store, not a history; check the latest run with {}, or all runs of one name with {shown}/NAME/*",
            latest.display()
        ),
        0 => format!(
            "{shown} is not a run directory and has no history: it contains none of {}; give a history file, or a \
             run directory such as store/{LATEST}",
            HISTORIES.join(", ")
        ),
        _ => format!(
            "{shown} has no history itself, but {} with one; check them with {shown}/*",
            match inner {
                1 => "1 subdirectory".to_owned(),
                _ => format!("{inner} subdirectories"),
            }
        ),
    })
}
