//! Reads transactions and registers into flat arrays, which takes a fraction of the time and memory that calls do.

use std::fs::{File, Metadata};
use std::io::{BufRead as _, BufReader, Read};
use std::path::Path;

use splitbrain_checker::codec::{Transactions, read_plume, read_registers, read_transactions};
use splitbrain_checker::history::History;

use super::memory::WithinRoom;

/// The first character of a file is looked for in this many bytes.
const PEEK_BYTES: usize = 256;

/// Opens a file whose first character is one of these. A pipe is left alone, since nobody else could read it then.
fn open(file: &Path, first: &[u8]) -> Option<impl Read> {
    file.metadata().ok().filter(Metadata::is_file)?;
    let mut input = BufReader::with_capacity(PEEK_BYTES, File::open(file).ok()?);
    let begins = first.contains(input.fill_buf().ok()?.trim_ascii_start().first()?);
    begins.then(|| WithinRoom::new(input))
}

/// Reads the transactions of a file, if it is of the plain form.
#[must_use]
pub fn read(file: &Path) -> Option<Transactions> {
    open(file, b"{")
        .and_then(read_transactions)
        .or_else(|| read_plume(open(file, b"rw")?))
}

/// Reads the registers of an EDN file, if it is of the plain form, and whether they have keys.
#[must_use]
pub fn registers(file: &Path) -> Option<(History, bool)> {
    read_registers(open(file, b"{")?)
}

/// Whether a file cannot be read as calls, among which a small counterexample is looked for.
#[must_use]
pub fn is_too_long(file: &Path) -> bool {
    const CALLS_BYTES_MAX: u64 = 2 << 30;
    file.metadata()
        .is_ok_and(|metadata| metadata.len() >= CALLS_BYTES_MAX)
}
