//! The segment file: recovery, appends and atomic replacement.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::format::{self, Damage, HEADER_BYTES};

/// Why the write-ahead log cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// An I/O operation failed.
    #[error("cannot {doing} {path}: {source}")]
    Io {
        /// The operation that failed.
        doing: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// Something that was persisted cannot be read any more.
    #[error(
        "the write-ahead log {path} is corrupt at byte {offset}: persisted data cannot be read, so this \
         node must not continue with this log"
    )]
    Corrupt {
        /// The segment.
        path: PathBuf,
        /// The offset in the file, in bytes.
        offset: usize,
    },
    /// A record is intact, but does not belong to this protocol.
    #[error(
        "the record at byte {offset} of {path} does not belong to this protocol; use an empty data directory"
    )]
    Foreign {
        /// The segment.
        path: PathBuf,
        /// The offset in the file, in bytes.
        offset: usize,
    },
}

impl WalError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io {
            doing,
            path: path.to_owned(),
            source,
        }
    }
}

/// The one live segment of a data directory, open for appending.
#[derive(Debug)]
pub struct Segment {
    dir: PathBuf,
    number: u64,
    path: PathBuf,
    file: File,
    buffer: Vec<u8>,
}

impl Segment {
    /// Opens the log in `dir`, which must exist, and reads all its records, oldest first. Truncates a torn tail, and
    /// removes the leftovers of an interrupted replacement. Creates an empty log if there is none.
    ///
    /// # Errors
    /// If persisted data is unreadable, or an I/O operation fails.
    pub fn open<R: Serialize + DeserializeOwned>(dir: &Path) -> Result<(Self, Vec<R>), WalError> {
        // The name of the newest segment must be durable before older segments are removed.
        sync_dir(dir)?;
        let Some(number) = remove_leftovers(dir)? else {
            return Ok((Self::create::<R>(dir, 1, &[])?, Vec::new()));
        };
        let path = segment_path(dir, number);
        let bytes = fs::read(&path).map_err(WalError::io("read", &path))?;
        let (payloads, damage) = format::scan(&bytes);
        let file = OpenOptions::new()
            .append(true)
            .open(&path)
            .map_err(WalError::io("open for appending", &path))?;
        match damage {
            // Data that a killed process wrote without syncing is read back from the page cache. From now on it counts
            // as persisted, so it must be synced.
            None => file.sync_all().map_err(WalError::io("sync", &path))?,
            Some(Damage::Corrupt { offset }) => return Err(WalError::Corrupt { path, offset }),
            Some(Damage::TornTail { offset }) => {
                let bytes = bytes.len() - offset;
                tracing::warn!(path = %path.display(), offset, bytes, "truncated a torn tail of the write-ahead log");
                file.set_len(offset as u64)
                    .map_err(WalError::io("truncate the torn tail of", &path))?;
                file.sync_all().map_err(WalError::io("sync", &path))?;
            }
        }
        let decode = |payload: std::ops::Range<usize>| {
            postcard::from_bytes(&bytes[payload.clone()]).map_err(|_| WalError::Foreign {
                path: path.clone(),
                offset: payload.start,
            })
        };
        let records = payloads.into_iter().map(decode).collect::<Result<_, _>>()?;
        Ok((
            Self {
                dir: dir.to_owned(),
                number,
                path,
                file,
                buffer: Vec::new(),
            },
            records,
        ))
    }

    /// Adds records to what the next [`flush`](Self::flush) writes.
    pub fn append<R: Serialize>(&mut self, records: &[R]) {
        append_all(&mut self.buffer, records);
    }

    /// Writes the appended records at once, and syncs them if `sync` is set.
    ///
    /// # Errors
    /// If an I/O operation fails. It is then unknown how much was written, so the node must stop.
    pub fn flush(&mut self, sync: bool) -> Result<(), WalError> {
        self.file
            .write_all(&self.buffer)
            .map_err(WalError::io("append to", &self.path))?;
        self.buffer.clear();
        if sync {
            self.file.sync_data().map_err(WalError::io("sync", &self.path))?;
        }
        Ok(())
    }

    /// Atomically replaces the log with `records`: after a crash, either the old or the new log is complete. Records
    /// that were appended but not flushed belong to the old log, and are discarded.
    ///
    /// # Errors
    /// If an I/O operation fails.
    pub fn replace<R: Serialize>(&mut self, records: &[R]) -> Result<(), WalError> {
        let next = Self::create(&self.dir, self.number + 1, records)?;
        let old = std::mem::replace(self, next).path;
        fs::remove_file(&old).map_err(WalError::io("remove", &old))
    }

    /// Writes a segment under a temporary name, syncs it, and then renames it.
    fn create<R: Serialize>(dir: &Path, number: u64, records: &[R]) -> Result<Self, WalError> {
        let path = segment_path(dir, number);
        let temporary = path.with_extension("tmp");
        let mut bytes = vec![0; HEADER_BYTES];
        append_all(&mut bytes, records);
        let header = format::header(bytes.len() as u64);
        bytes[..HEADER_BYTES].copy_from_slice(&header);
        fs::write(&temporary, &bytes).map_err(WalError::io("write", &temporary))?;
        let file = OpenOptions::new()
            .append(true)
            .open(&temporary)
            .map_err(WalError::io("open", &temporary))?;
        file.sync_all().map_err(WalError::io("sync", &temporary))?;
        fs::rename(&temporary, &path).map_err(WalError::io("rename", &temporary))?;
        sync_dir(dir)?;
        Ok(Self {
            dir: dir.to_owned(),
            number,
            path,
            file,
            buffer: Vec::new(),
        })
    }
}

fn append_all(out: &mut Vec<u8>, records: &[impl Serialize]) {
    for record in records {
        format::append_record(out, |out| {
            postcard::to_extend(record, out).expect("records of a protocol always encode");
        });
    }
}

fn segment_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("wal-{number:010}.log"))
}

/// Makes the names in a directory durable.
pub(crate) fn sync_dir(dir: &Path) -> Result<(), WalError> {
    File::open(dir)
        .and_then(|file| file.sync_all())
        .map_err(WalError::io("sync the directory", dir))
}

/// Removes temporary files and all segments but the newest, whose number it returns. The newest is the log,
/// because a segment is renamed only when it is complete.
fn remove_leftovers(dir: &Path) -> Result<Option<u64>, WalError> {
    let (mut numbers, mut leftovers) = (Vec::new(), Vec::new());
    for entry in fs::read_dir(dir).map_err(WalError::io("read the directory", dir))? {
        let path = entry.map_err(WalError::io("read the directory", dir))?.path();
        let name = path
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default();
        let Some((number, kind)) = name.strip_prefix("wal-").and_then(|rest| rest.split_once('.')) else {
            continue;
        };
        match (number.parse(), kind) {
            (Ok(number), "log") => numbers.push(number),
            (Ok(_), "tmp") => leftovers.push(path),
            _ => {}
        }
    }
    numbers.sort_unstable();
    let newest = numbers.pop();
    leftovers.extend(numbers.into_iter().map(|number| segment_path(dir, number)));
    for path in leftovers {
        tracing::info!(path = %path.display(), "removed the leftovers of an interrupted log replacement");
        fs::remove_file(&path).map_err(WalError::io("remove", &path))?;
    }
    Ok(newest)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(range: std::ops::Range<u64>) -> Vec<String> {
        range.map(|at| format!("record {at}")).collect()
    }

    fn reopen(dir: &Path) -> (Segment, Vec<String>) {
        Segment::open(dir).unwrap()
    }

    fn log_file(dir: &Path) -> PathBuf {
        let mut paths: Vec<_> = fs::read_dir(dir)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .collect();
        assert_eq!(paths.len(), 1, "{paths:?}");
        paths.remove(0)
    }

    #[test]
    fn flushed_records_are_recovered() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segment, found) = reopen(dir.path());
        assert!(found.is_empty());
        segment.append(&records(0..3));
        segment.flush(true).unwrap();
        segment.append(&records(3..4));
        segment.flush(false).unwrap();
        assert_eq!(reopen(dir.path()).1, records(0..4));
    }

    #[test]
    fn truncation_at_any_byte_keeps_the_complete_records_and_allows_appends() {
        let source = tempfile::tempdir().unwrap();
        let (mut segment, _) = reopen(source.path());
        segment.append(&records(0..3));
        segment.flush(true).unwrap();
        let bytes = fs::read(log_file(source.path())).unwrap();
        let record_bytes = (bytes.len() - HEADER_BYTES) / 3;
        for cut in HEADER_BYTES..=bytes.len() {
            let dir = tempfile::tempdir().unwrap();
            fs::write(segment_path(dir.path(), 1), &bytes[..cut]).unwrap();
            let (mut segment, found) = reopen(dir.path());
            let complete = ((cut - HEADER_BYTES) / record_bytes) as u64;
            assert_eq!(found, records(0..complete), "cut at {cut}");
            segment.append(&records(complete..complete + 1));
            segment.flush(true).unwrap();
            assert_eq!(reopen(dir.path()).1, records(0..complete + 1), "cut at {cut}");
        }
    }

    #[test]
    fn corruption_in_the_middle_is_an_error_with_file_and_offset() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segment, _) = reopen(dir.path());
        segment.append(&records(0..3));
        segment.flush(true).unwrap();
        let path = log_file(dir.path());
        let mut bytes = fs::read(&path).unwrap();
        bytes[HEADER_BYTES + 14] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let error = Segment::open::<String>(dir.path()).unwrap_err();
        assert!(
            matches!(&error, WalError::Corrupt { offset: HEADER_BYTES, path: at } if *at == path),
            "{error}"
        );
        assert_eq!(fs::read(&path).unwrap(), bytes, "a corrupt log is left as it is");
    }

    #[test]
    fn records_of_another_protocol_are_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segment, _) = Segment::open::<u8>(dir.path()).unwrap();
        segment.append(&[200u8]);
        segment.flush(true).unwrap();
        let error = Segment::open::<String>(dir.path()).unwrap_err();
        assert!(matches!(error, WalError::Foreign { .. }), "{error}");
    }

    #[test]
    fn a_replaced_log_holds_only_the_new_records() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segment, _) = reopen(dir.path());
        segment.append(&records(0..3));
        segment.flush(true).unwrap();
        segment.replace(&records(10..12)).unwrap();
        segment.append(&records(12..13));
        segment.flush(true).unwrap();
        log_file(dir.path());
        assert_eq!(reopen(dir.path()).1, records(10..13));
    }

    #[test]
    fn a_replacement_interrupted_before_its_rename_leaves_the_old_log() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segment, _) = reopen(dir.path());
        segment.append(&records(0..3));
        segment.flush(true).unwrap();
        fs::write(
            segment_path(dir.path(), 2).with_extension("tmp"),
            b"half of a seg",
        )
        .unwrap();
        assert_eq!(reopen(dir.path()).1, records(0..3));
        log_file(dir.path());
    }

    #[test]
    fn a_replacement_interrupted_before_the_old_log_was_removed_leaves_the_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let (mut segment, _) = reopen(dir.path());
        segment.append(&records(0..3));
        segment.flush(true).unwrap();
        let old = (log_file(dir.path()), fs::read(log_file(dir.path())).unwrap());
        segment.replace(&records(10..12)).unwrap();
        fs::write(&old.0, &old.1).unwrap();
        assert_eq!(reopen(dir.path()).1, records(10..12));
        log_file(dir.path());
    }
}
