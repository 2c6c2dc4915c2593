//! Compacts stored runs.
//!
//! A passing run is reduced to its configuration, results, schedule, nemesis log and compressed history, from
//! which `report` can render its report again. Every other run is evidence and is kept in full. So is a run
//! without results, which may still be in progress.

use std::fs::{self, File, TryLockError};
use std::io::{self, BufRead, BufReader, Read as _, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::SystemTime;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde::Deserialize;
use splitbrain_checker::history::{Parsed, ReadError, read_native, read_native_file};
use splitbrain_reports::results::RunVerdict;

use super::RunDirectory;
use crate::failure::{Failure, Result};

/// The maximum depth of the search for runs. A campaign stores them at `runs/ID/NAME/RUN`, and those of
/// `repro` are two levels deeper.
const DEPTH_MAX: usize = 8;
/// The files that are removed from a passing run. Anything else in its directory stays, such as the runs that
/// `repro` added.
const REMOVED: &[&str] = &[
    "history.jsonl",
    "report.html",
    "splitbrain.log",
    "plots",
    "nodes",
    "logs",
    super::COMMANDS_LOG,
    "messages.json",
];
/// The history file of a compacted run.
pub const COMPRESSED: &str = "history.jsonl.gz";
/// The unit of `st_blocks` on every file system.
pub(crate) const BLOCK_BYTES: u64 = 512;

/// Which runs are kept in full.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Keep {
    /// All runs.
    #[default]
    All,
    /// The runs that did not pass.
    Failures,
    /// The runs that did not pass, and this many of the newest that passed.
    Newest(usize),
}

impl FromStr for Keep {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        match text {
            "all" => Ok(Self::All),
            "failures" => Ok(Self::Failures),
            _ => text
                .parse()
                .map(Self::Newest)
                .map_err(|_| format!("`{text}` is neither `failures`, `all` nor a number of runs")),
        }
    }
}

/// The result of a compaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shrunk {
    /// The directories of the compacted runs.
    pub runs: Vec<PathBuf>,
    /// The disk space that was freed, in bytes.
    pub bytes: u64,
}

/// Compacts the runs below `root` that need not be kept in full.
///
/// # Errors
/// [`Failure::Host`] if a file cannot be read or written. The runs that were not reached are unchanged.
pub fn collect(root: &Path, keep: Keep) -> Result<Shrunk> {
    let spared = match keep {
        Keep::All => return Ok(Shrunk::default()),
        Keep::Failures => 0,
        Keep::Newest(count) => count,
    };
    let mut passed = Vec::new();
    find(root, DEPTH_MAX, &mut passed)?;
    passed.sort_by(|a, b| b.cmp(a));
    let mut shrunk = Shrunk::default();
    for (_, path) in passed.iter().skip(spared) {
        let bytes = shrink(path).map_err(|error| Failure::Host {
            problem: format!("cannot compact {}: {error}", path.display()),
            fix: None,
        })?;
        if bytes > 0 {
            shrunk.runs.push(path.clone());
            shrunk.bytes += bytes;
        }
    }
    Ok(shrunk)
}

/// Finds the passing runs below a directory, each with its end time.
fn find(directory: &Path, depth: usize, found: &mut Vec<(SystemTime, PathBuf)>) -> Result<()> {
    if let Ok(run) = RunDirectory::open(directory)
        && let Some(ended) = passed_at(&run)
    {
        found.push((ended, directory.to_owned()));
    }
    if depth == 0 {
        return Ok(());
    }
    let fail = |error: &io::Error| Failure::host(format!("{} cannot be read: {error}", directory.display()));
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        // Another process, such as a run in progress, has removed it.
        Err(error) if error.kind() == io::ErrorKind::NotFound && depth < DEPTH_MAX => return Ok(()),
        Err(error) => return Err(fail(&error)),
    };
    for entry in entries {
        let entry = entry.map_err(|error| fail(&error))?;
        // Links are not followed: `latest` is another name for a run that is found anyway.
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            find(&entry.path(), depth - 1, found)?;
        }
    }
    Ok(())
}

/// When the run ended, if it passed without a warning. The evidence of a warning must be kept. Unreadable
/// results do not count as a pass.
pub(crate) fn passed_at(run: &RunDirectory) -> Option<SystemTime> {
    #[derive(Deserialize)]
    struct Verdict {
        verdict: RunVerdict,
        #[serde(default)]
        warnings: Vec<serde::de::IgnoredAny>,
    }
    let text = fs::read_to_string(run.results()).ok()?;
    let results: Verdict = serde_json::from_str(&text).ok()?;
    let ended = fs::metadata(run.results())
        .and_then(|file| file.modified())
        .ok()?;
    (results.verdict == RunVerdict::Pass && results.warnings.is_empty()).then_some(ended)
}

/// Compacts one run, and returns the number of bytes freed. The next call completes an interrupted
/// compaction. A run that another process is compacting is skipped: machines may share a campaign directory,
/// and concurrent writes and removals could lose a history.
fn shrink(path: &Path) -> io::Result<u64> {
    // Opened for writing, because a network file system cannot lock a read-only descriptor exclusively.
    let results = File::options()
        .read(true)
        .write(true)
        .open(path.join("results.json"))?;
    match results.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return Ok(0),
        Err(TryLockError::Error(error)) => return Err(error),
    }
    let before = size(path)?;
    let history = path.join("history.jsonl");
    if history.is_file() {
        compress(&history, &path.join(COMPRESSED))?;
    }
    for name in REMOVED {
        let path = path.join(name);
        let removed = if path.is_dir() {
            fs::remove_dir_all(&path)
        } else {
            fs::remove_file(&path)
        };
        match removed {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(before.saturating_sub(size(path)?))
}

/// Compresses a file, and verifies the result by reading it back.
fn compress(from: &Path, to: &Path) -> io::Result<()> {
    let bytes = fs::read(from)?;
    let part = to.with_extension("part");
    let mut encoder = GzEncoder::new(File::create(&part)?, Compression::default());
    encoder.write_all(&bytes)?;
    encoder.finish()?.sync_all()?;
    let mut again = Vec::with_capacity(bytes.len());
    GzDecoder::new(File::open(&part)?).read_to_end(&mut again)?;
    if again != bytes {
        return Err(io::Error::other(
            "the compressed history differs from the original",
        ));
    }
    fs::rename(&part, to)
}

/// The compressed history of a compacted run, with its name, or `None` if the history is not compressed.
pub fn compressed(history: &Path) -> Option<(impl BufRead + use<>, String)> {
    if history.exists() {
        return None;
    }
    let packed = history.with_file_name(COMPRESSED);
    let decoder = GzDecoder::new(File::open(&packed).ok()?);
    Some((BufReader::new(decoder), packed.display().to_string()))
}

/// Reads the history of a run, which may be compacted.
pub fn read_history(history: &Path) -> std::result::Result<Parsed, ReadError> {
    match compressed(history) {
        Some((packed, name)) => read_native(packed, &name),
        None => read_native_file(history),
    }
}

/// The disk space of the files in a directory, in bytes. Node logs and disk data may be sparse.
fn size(directory: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if kind.is_dir() {
            bytes += size(&entry.path())?;
        } else if kind.is_file() {
            bytes += entry.metadata()?.blocks() * BLOCK_BYTES;
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tempfile::TempDir;

    use super::*;

    /// A synthetic run with this verdict, or one in progress. A greater `age` makes it end later.
    fn run(store: &TempDir, name: &str, verdict: Option<&str>, age: u64) -> PathBuf {
        let path = store.path().join("raft-register").join(name);
        fs::create_dir_all(path.join("nodes/n1")).unwrap();
        fs::create_dir_all(path.join("plots")).unwrap();
        for file in [
            "test.json",
            "history.jsonl",
            "nemesis.jsonl",
            "nodes/n1/stdout.log",
            "report.html",
            "schedule.toml",
            "plots/x.svg",
        ] {
            fs::write(path.join(file), format!("{file} of {name}\n").repeat(200)).unwrap();
        }
        if let Some(verdict) = verdict {
            fs::write(
                path.join("results.json"),
                format!("{{\"verdict\":\"{verdict}\"}}"),
            )
            .unwrap();
            let ended = SystemTime::UNIX_EPOCH + Duration::from_secs(1_700_000_000 + age);
            File::options()
                .write(true)
                .open(path.join("results.json"))
                .unwrap()
                .set_modified(ended)
                .unwrap();
        }
        path
    }

    fn is_uncompacted(path: &Path) -> bool {
        path.join("nodes/n1/stdout.log").is_file() && path.join("history.jsonl").is_file()
    }

    #[test]
    fn only_runs_that_passed_shrink_and_their_histories_read_back() {
        let store = tempfile::tempdir().unwrap();
        let passed = run(&store, "passed", Some("pass"), 1);
        let within = run(&store, "passed/repro/broken", Some("violation"), 6);
        let others = [
            run(&store, "broken", Some("violation"), 2),
            run(&store, "unknown", Some("unknown"), 3),
            run(&store, "failed", Some("harness-error"), 4),
            run(&store, "going-on", None, 0),
            run(&store, "damaged", Some("pass\" \"x"), 5),
        ];
        std::os::unix::fs::symlink(&others[0], store.path().join("latest")).unwrap();
        let history = fs::read(passed.join("history.jsonl")).unwrap();
        let shrunk = collect(store.path(), Keep::Failures).unwrap();
        assert_eq!(shrunk.runs, std::slice::from_ref(&passed));
        assert!(shrunk.bytes > 0 && others.iter().all(|path| is_uncompacted(path)));
        assert!(is_uncompacted(&within), "what repro added is no part of the run");
        let mut left: Vec<_> = fs::read_dir(&passed)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        left.sort();
        assert_eq!(
            left,
            [
                "history.jsonl.gz",
                "nemesis.jsonl",
                "repro",
                "results.json",
                "schedule.toml",
                "test.json"
            ]
        );
        let mut again = Vec::new();
        GzDecoder::new(File::open(passed.join(COMPRESSED)).unwrap())
            .read_to_end(&mut again)
            .unwrap();
        assert_eq!(again, history);
        assert_eq!(collect(store.path(), Keep::Failures).unwrap(), Shrunk::default());
    }

    #[test]
    fn a_run_that_another_process_is_compacting_is_skipped() {
        let store = tempfile::tempdir().unwrap();
        let passed = run(&store, "passed", Some("pass"), 1);
        let other = File::options()
            .write(true)
            .open(passed.join("results.json"))
            .unwrap();
        other.try_lock().unwrap();
        assert_eq!(collect(store.path(), Keep::Failures).unwrap(), Shrunk::default());
        assert!(is_uncompacted(&passed));
        drop(other);
        assert_eq!(collect(store.path(), Keep::Failures).unwrap().runs, [passed]);
    }

    #[test]
    fn holes_in_sparse_files_do_not_count_as_freed() {
        let store = tempfile::tempdir().unwrap();
        let passed = run(&store, "passed", Some("pass"), 1);
        let disk = File::create(passed.join("nodes/n1/disk.img")).unwrap();
        disk.set_len(1 << 30).unwrap();
        let freed = collect(store.path(), Keep::Failures).unwrap().bytes;
        assert!(freed > 0 && freed < 1 << 20, "{freed}");
    }

    #[test]
    fn the_newest_passing_runs_can_be_kept() {
        let store = tempfile::tempdir().unwrap();
        let runs: Vec<_> = [3, 1, 2]
            .map(|age| run(&store, &format!("r{age}"), Some("pass"), age))
            .into();
        assert_eq!(collect(store.path(), Keep::All).unwrap(), Shrunk::default());
        assert_eq!(
            collect(store.path(), Keep::Newest(2)).unwrap().runs,
            [runs[1].clone()]
        );
        let uncompacted: Vec<bool> = runs.iter().map(|path| is_uncompacted(path)).collect();
        assert_eq!(uncompacted, [true, false, true]);
    }

    #[test]
    fn keep_is_parsed_from_a_word_or_a_number() {
        assert_eq!("failures".parse(), Ok(Keep::Failures));
        assert_eq!("all".parse(), Ok(Keep::All));
        assert_eq!("12".parse(), Ok(Keep::Newest(12)));
        assert!("some".parse::<Keep>().is_err() && "-1".parse::<Keep>().is_err());
    }
}
