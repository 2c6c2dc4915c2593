//! Limits on the logs and data that the nodes of a run leave on disk.
//!
//! Nodes write directly to their log files. During the run, the middle of an oversized log is deallocated, which changes
//! neither its length nor any offset, so writers and readers are unaffected. After the run the gap is cut out.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use nix::fcntl::{FallocateFlags, fallocate};

use splitbrain_clock::real;
use splitbrain_nemesis::data::is_mount_point;

use super::{LOGS, RunDirectory};
use crate::failure::{Failure, Result};

/// The environment variable with the limit for each log file of a node, in MiB.
pub const MAX_LOG: &str = "SPLITBRAIN_MAX_LOG_MIB";
/// The environment variable with the limit for the data that is retained of each node, in MiB.
pub const MAX_DATA: &str = "SPLITBRAIN_MAX_DATA_MIB";
/// The environment variable with the limit for the resident memory of Splitbrain while it checks a history, in MiB.
pub const MAX_MEMORY: &str = "SPLITBRAIN_MAX_MEMORY_MIB";

/// The file in a node's directory that lists the data that was dropped.
const DROPPED: &str = "dropped.txt";

const MIB: u64 = 1 << 20;
const LOG_MIB_DEFAULT: u64 = 16;
const DATA_MIB_DEFAULT: u64 = 32;
/// How often the logs are checked during the run.
const INTERVAL: Duration = Duration::from_millis(250);
/// The unit in which files are searched for zeros, and sampled for text.
const CHUNK: usize = 64 * 1024;

/// The limits, in bytes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub(crate) log: u64,
    data: u64,
}

/// The limits of a run in progress.
pub(crate) struct Enforced {
    limits: Limits,
    nodes: Vec<(String, PathBuf)>,
    stop: mpsc::Sender<()>,
    thread: thread::JoinHandle<()>,
}

/// The size that an environment variable sets, in bytes.
fn bytes(name: &str, default_mib: u64) -> Result<u64> {
    let Some(value) = std::env::var_os(name).filter(|value| !value.is_empty()) else {
        return Ok(default_mib.saturating_mul(MIB));
    };
    match value.to_string_lossy().parse::<u64>() {
        Ok(mib @ 1..) => Ok(mib.saturating_mul(MIB)),
        _ => Err(Failure::Usage(format!(
            "{name} is `{}`; set it to a whole number of MiB, at least 1",
            value.display()
        ))),
    }
}

/// The limit that [`MAX_MEMORY`] sets, in bytes.
///
/// # Errors
/// [`Failure::Usage`] if its value is invalid.
pub fn memory_bytes() -> Result<u64> {
    bytes(MAX_MEMORY, u64::MAX)
}

impl Limits {
    /// The defaults, or what the environment variables set.
    pub(crate) fn from_environment() -> Result<Self> {
        memory_bytes()?;
        Ok(Self {
            log: bytes(MAX_LOG, LOG_MIB_DEFAULT)?,
            data: bytes(MAX_DATA, DATA_MIB_DEFAULT)?,
        })
    }

    /// Starts limiting the logs of a run's nodes.
    pub(crate) fn enforce(self, run: &RunDirectory, nodes: &[String]) -> Result<Enforced> {
        let nodes: Vec<_> = nodes.iter().map(|node| (node.clone(), run.node(node))).collect();
        let logs: Vec<PathBuf> = (nodes.iter())
            .flat_map(|(_, dir)| LOGS.map(|log| dir.join(log)))
            .collect();
        let (stop, stopped) = mpsc::channel();
        let thread = thread::Builder::new().spawn(move || {
            while stopped.recv_timeout(real(INTERVAL)) == Err(RecvTimeoutError::Timeout) {
                for log in &logs {
                    // A file system without holes keeps the whole log until the end of the run.
                    let _ = deallocate_middle(log, self.log);
                }
            }
        });
        Ok(Enforced {
            limits: self,
            nodes,
            stop,
            thread: thread.map_err(|error| Failure::host(format!("cannot start a thread: {error}")))?,
        })
    }
}

impl Enforced {
    /// Applies the limits once the nodes are dead. Returns notes on what was dropped. A failure here is only a note,
    /// because it does not affect the verdict.
    pub(crate) fn finish(self) -> Vec<String> {
        drop(self.stop);
        let _ = self.thread.join();
        let Limits { log, data } = self.limits;
        let (mut notes, mut truncated, mut reduced) = (Vec::new(), Vec::new(), Vec::new());
        for (node, dir) in &self.nodes {
            let mut apply = || -> io::Result<()> {
                for name in LOGS.iter().filter(|name| dir.join(name).is_file()) {
                    if cut_middle(&dir.join(name), log)? {
                        truncated.push(format!("{node}/{name}"));
                    }
                }
                if limit_data(dir, data)? {
                    reduced.push(node.as_str());
                }
                Ok(())
            };
            if let Err(error) = apply() {
                notes.push(format!("the size limits could not be applied to {node}: {error}"));
            }
        }
        if !truncated.is_empty() {
            notes.push(format!(
                "only the first and last lines of {} were kept: the limit is {} MiB per log; raise {MAX_LOG} to keep more",
                truncated.join(", "),
                log / MIB
            ));
        }
        if !reduced.is_empty() {
            notes.push(format!(
                "the largest data files of {} were dropped (see {DROPPED} in the node's directory): the limit is {} MiB \
                 per node; raise {MAX_DATA} to keep more",
                reduced.join(", "),
                data / MIB
            ));
        }
        notes
    }
}

/// The range of a log that exceeds the limit. The start-up messages and the last lines are outside it.
fn middle(length: u64, limit: u64) -> Option<(u64, u64)> {
    let head = limit / 8;
    (length > limit).then(|| (head, length - (limit - head)))
}

pub(crate) fn deallocate_middle(log: &Path, limit: u64) -> io::Result<()> {
    match middle(fs::metadata(log)?.len(), limit) {
        Some((start, end)) => punch_hole(&open_unlinked(log)?, start, end),
        None => Ok(()),
    }
}

/// Opens a file for a change in place. It fails for a link, whose other name may be a file of the user.
fn open_unlinked(path: &Path) -> io::Result<File> {
    match path.symlink_metadata()? {
        about if about.is_file() && about.nlink() == 1 => File::options().read(true).write(true).open(path),
        _ => Err(io::Error::other("the file is a link")),
    }
}

fn punch_hole(file: &File, start: u64, end: u64) -> io::Result<()> {
    let flags = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    let offset = |bytes: u64| bytes.try_into().map_err(io::Error::other);
    Ok(fallocate(file, flags, offset(start)?, offset(end - start)?)?)
}

fn read_range(file: &File, start: u64, end: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(end - start).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, start)?;
    Ok(bytes)
}

/// Replaces the middle of an oversized log with one line. Returns whether it was oversized.
pub(crate) fn cut_middle(log: &Path, limit: u64) -> io::Result<bool> {
    let file = File::open(log)?;
    let length = file.metadata()?.len();
    let Some((start, end)) = middle(length, limit) else {
        return Ok(false);
    };
    let part = log.with_added_extension("splitbrain-part");
    let mut short = File::create_new(&part)?;
    short.write_all(&read_range(&file, 0, start)?)?;
    writeln!(short, "\n[splitbrain dropped {} bytes here]", end - start)?;
    short.write_all(&read_range(&file, end, length)?)?;
    fs::rename(part, log)?;
    Ok(true)
}

/// Reduces the data in a node's directory to the limit. Returns whether anything was lost.
fn limit_data(dir: &Path, limit: u64) -> io::Result<bool> {
    let mut paths = Vec::new();
    collect_files(dir, &mut paths)?;
    paths.retain(|path| !LOGS.iter().any(|log| *path == dir.join(log)));
    // The message counts of the run are computed from it.
    paths.retain(|path| *path != dir.join(super::JOURNAL));
    if paths.iter().map(|path| allocated(path)).sum::<u64>() <= limit {
        return Ok(false);
    }
    // Databases preallocate their journals, so this alone is often enough, and it loses nothing.
    for path in &paths {
        let _ = deallocate_zeros(path);
    }
    let mut files: Vec<(u64, PathBuf)> = paths
        .into_iter()
        .map(|path| (allocated(path.as_path()), path))
        .collect();
    files.sort_by(|a, b| b.cmp(a));
    let mut total: u64 = files.iter().map(|(bytes, _)| bytes).sum();
    let mut dropped = String::new();
    for (bytes, path) in files {
        if total <= limit {
            break;
        }
        // A server may write its log among its data, and the end of a log is always kept.
        let action = if is_text(&path)? {
            if !cut_middle(&path, MIB.min(limit / 4))? {
                continue;
            }
            "truncated"
        } else {
            fs::remove_file(&path)?;
            "removed"
        };
        total = total - bytes + allocated(&path);
        let name = path.strip_prefix(dir).unwrap_or(&path).display();
        dropped += &format!("{action} {name} ({bytes} bytes)\n");
    }
    if !dropped.is_empty() {
        fs::write(dir.join(DROPPED), &dropped)?;
    }
    Ok(!dropped.is_empty())
}

/// The regular files below a directory. Symbolic links and mounts are not followed.
fn collect_files(dir: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if is_mount_point(&entry.path()) {
            continue;
        }
        if kind.is_dir() {
            collect_files(&entry.path(), files)?;
        } else if kind.is_file() {
            files.push(entry.path());
        }
    }
    Ok(())
}

/// The disk space of a file, or 0 if it is gone.
fn allocated(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |file| file.blocks() * super::compaction::BLOCK_BYTES)
}

/// Turns runs of zeros into holes, which read the same.
fn deallocate_zeros(path: &Path) -> io::Result<()> {
    static ZEROS: [u8; CHUNK] = [0; CHUNK];
    let file = open_unlinked(path)?;
    let length = file.metadata()?.len();
    // A file that is mostly holes already may be far too long to read.
    if allocated(path) < length / 16 {
        return Ok(());
    }
    let mut zeros_from = 0;
    for start in (0..length).step_by(CHUNK).chain([length]) {
        let end = length.min(start + CHUNK as u64);
        if read_range(&file, start, end)? != ZEROS {
            if zeros_from < start {
                punch_hole(&file, zeros_from, start)?;
            }
            zeros_from = end;
        }
    }
    Ok(())
}

/// Whether a file ends in lines of text.
fn is_text(path: &Path) -> io::Result<bool> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let end = read_range(&file, length.saturating_sub(CHUNK as u64), length)?;
    Ok(end.contains(&b'\n') && !end.contains(&0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(count: usize) -> String {
        (0..count).map(|number| format!("line {number}\n")).collect()
    }

    #[test]
    fn a_log_keeps_its_offsets_during_the_run_and_both_ends_afterwards() {
        let dir = tempfile::tempdir().unwrap();
        let (log, text) = (dir.path().join("stdout.log"), lines(400_000));
        fs::write(&log, &text).unwrap();
        deallocate_middle(&log, MIB).unwrap();
        assert_eq!(fs::metadata(&log).unwrap().len(), text.len() as u64);
        assert!(allocated(&log) < 2 * MIB);
        let mut writer = File::options().append(true).open(&log).unwrap();
        writer.write_all(b"panic\n").unwrap();
        assert!(cut_middle(&log, MIB).unwrap());
        let kept = fs::read_to_string(&log).unwrap();
        assert!(kept.starts_with("line 0\n") && kept.ends_with("line 399999\npanic\n"));
        assert!(kept.contains("\n[splitbrain dropped ") && !kept.contains('\0'));
        assert!(kept.len() as u64 <= MIB + 100);
        assert!(!cut_middle(&log, 2 * MIB).unwrap());
    }

    #[test]
    fn the_message_journal_is_kept_whole() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(crate::store::JOURNAL), lines(10_000)).unwrap();
        assert!(!limit_data(dir.path(), 4096).unwrap());
    }

    #[test]
    fn preallocated_space_is_freed_without_loss() {
        let dir = tempfile::tempdir().unwrap();
        let mut journal = vec![0; 4 << 20];
        (journal[7], journal[2 << 20]) = (1, 2);
        fs::write(dir.path().join("journal"), &journal).unwrap();
        assert!(!limit_data(dir.path(), MIB).unwrap());
        assert!(allocated(&dir.path().join("journal")) < MIB);
        assert!(fs::read(dir.path().join("journal")).unwrap() == journal);
    }

    #[test]
    fn the_largest_data_files_go_first_and_a_log_among_them_keeps_its_end() {
        let (dir, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let data = dir.path().join("data");
        fs::create_dir(&data).unwrap();
        let binary = [0, 1].repeat(1 << 20);
        fs::write(data.join("table"), &binary).unwrap();
        fs::write(data.join("meta"), [0, 1]).unwrap();
        fs::write(data.join("server.log"), lines(400_000)).unwrap();
        fs::write(outside.path().join("table"), &binary).unwrap();
        std::os::unix::fs::symlink(outside.path(), data.join("link")).unwrap();
        assert!(limit_data(dir.path(), MIB).unwrap());
        assert!(data.join("meta").exists() && !data.join("table").exists());
        assert!(outside.path().join("table").exists());
        let log = fs::read_to_string(data.join("server.log")).unwrap();
        assert!(log.ends_with("line 399999\n"));
        let dropped = fs::read_to_string(dir.path().join(DROPPED)).unwrap();
        assert!(dropped.contains("truncated data/server.log") && dropped.contains("removed data/table"));
    }

    #[test]
    fn a_linked_file_keeps_its_content_and_its_space() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("n1")).unwrap();
        let contents = [
            ("log", lines(400_000).into_bytes()),
            ("journal", vec![0; 4 << 20]),
        ];
        for (name, content) in &contents {
            fs::write(path(name), content).unwrap();
            fs::hard_link(path(name), path("n1").join(name)).unwrap();
        }
        std::os::unix::fs::symlink(path("log"), path("n1/link")).unwrap();
        assert!(
            ["n1/log", "n1/link"]
                .iter()
                .all(|it| deallocate_middle(&path(it), MIB).is_err())
        );
        assert!(limit_data(&path("n1"), MIB).unwrap());
        for (name, content) in contents {
            assert!(fs::read(path(name)).unwrap() == content && allocated(&path(name)) > 2 * MIB);
        }
    }
}
