//! The data that disk faults cannot affect: what a container keeps in its writable layer, and any other node in its `/tmp`.
//! Overlayfs does not accept a FUSE file system as its upper layer.
//!
//! Files that are written during a start do not count, because entrypoints generate configuration then. Each start overwrites
//! modification times, so the supervisor collects the files of the previous one first.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;
use splitbrain_systems::state_dir;

use super::{Runtime, runtime_file};
use crate::cluster::exec::write_atomically;

/// The file in a node's state directory that holds its [`Watch`].
const WATCH: &str = "layer.json";
/// What a restart may take beyond the first start.
const START_MARGIN: Duration = Duration::from_secs(1);
/// The first start includes the wait for other services. Ignoring writes for that long after a restart could hide all of them.
const START_TIME_MAX: Duration = Duration::from_secs(5);
const FILES_MAX: usize = 1_000;
/// By convention, these hold no data that must survive a crash.
const SCRATCH_DIRS: [&str; 4] = ["run", "var/run", "var/lock", "var/cache"];
const SCRATCH_PARTS: [&str; 3] = ["__pycache__", "hsperfdata_", ".cache"];
const SCRATCH_EXTENSIONS: [&str; 6] = ["pid", "lock", "so", "jar", "class", "pyc"];

#[derive(Serialize, Deserialize)]
struct Watch {
    /// Writes count from this time on.
    since: SystemTime,
    start_time: Duration,
    /// The files that were written: their path in the container, and in the sandbox.
    files: BTreeSet<(PathBuf, PathBuf)>,
}

/// Starts watching a node, which took `start_time` to start.
pub(in crate::cluster) fn watch(node: NodeId, start_time: Duration) -> io::Result<()> {
    let watch = Watch {
        since: splitbrain_clock::host_time(),
        start_time: start_time / splitbrain_clock::speed(),
        files: BTreeSet::new(),
    };
    write_atomically(&state_dir(node).join(WATCH), &serde_json::to_vec(&watch)?)
}

/// Adds the files that have been written since the last start, if the node is watched.
fn collect(state: &Path) -> io::Result<Option<Watch>> {
    let Ok(stored) = fs::read(state.join(WATCH)) else {
        return Ok(None);
    };
    let mut watch: Watch = serde_json::from_slice(&stored)?;
    // Each directory, with its path on the node.
    let mut dirs = vec![(state.join("tmp"), "tmp")];
    for runtime in [false, true]
        .into_iter()
        .filter_map(|it| fs::read(state.join(runtime_file(it))).ok())
    {
        let root = serde_json::from_slice::<Runtime>(&runtime)?.root;
        dirs.push((root.with_file_name("upper"), ""));
    }
    for (dir, on_node) in dirs {
        for file in written_files(&dir, watch.since) {
            let path = Path::new(on_node).join(file.strip_prefix(&dir).unwrap_or(&file));
            if !is_scratch(&path) && watch.files.len() < FILES_MAX {
                watch.files.insert((Path::new("/").join(path), file));
            }
        }
    }
    Ok(Some(watch))
}

/// Must be called before each start of a node.
pub(in crate::cluster) fn note_start(state: &Path) -> io::Result<()> {
    let Some(mut watch) = collect(state)? else {
        return Ok(());
    };
    watch.since = splitbrain_clock::host_time() + watch.start_time.min(START_TIME_MAX) + START_MARGIN;
    write_atomically(&state.join(WATCH), &serde_json::to_vec(&watch)?)
}

/// The files that a node wrote while it ran: their path in the container, and in the sandbox.
pub(in crate::cluster) fn written(node: NodeId) -> io::Result<BTreeSet<(PathBuf, PathBuf)>> {
    Ok(collect(&state_dir(node))?
        .map(|watch| watch.files)
        .unwrap_or_default())
}

/// The regular files below `dir` that were modified after a time. Links and mounts are not followed.
fn written_files(dir: &Path, since: SystemTime) -> Vec<PathBuf> {
    let device = fs::metadata(dir).ok().map(|about| about.dev());
    let (mut dirs, mut files) = (vec![dir.to_owned()], Vec::new());
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
            let Some(about) = entry.metadata().ok().filter(|it| Some(it.dev()) == device) else {
                continue;
            };
            if about.is_dir() {
                dirs.push(entry.path());
            } else if about.is_file()
                && about.modified().is_ok_and(|time| time > since)
                && entry.path().to_str().is_some()
            {
                files.push(entry.path());
            }
        }
    }
    files
}

/// `path` is relative to the root of the container.
fn is_scratch(path: &Path) -> bool {
    let has_part = |part: &&str| path.iter().any(|it| it.to_string_lossy().starts_with(part));
    SCRATCH_DIRS.iter().any(|dir| path.starts_with(dir))
        || SCRATCH_PARTS.iter().any(has_part)
        || SCRATCH_EXTENSIONS
            .iter()
            .any(|extension| path.extension().is_some_and(|it| it == *extension))
}

/// Whether a path looks like that of a log.
pub(crate) fn is_log(path: &str) -> bool {
    let mut words = path.split(['/', '.', '-', '_']);
    words.any(|word| ["log", "logs", "out"].contains(&word))
}

/// Whether a file is only a diagnostic log. A write-ahead log may have the same name, but it is read after a crash.
pub(crate) fn is_diagnostic(path: &Path, file: &Path) -> bool {
    // Before Linux 5.18, tmpfs has no creation times.
    let times = fs::symlink_metadata(file).and_then(|about| Ok((about.accessed()?, about.created()?)));
    let was_read = times.is_ok_and(|(accessed, created)| accessed > created);
    is_log(&path.to_string_lossy()) && !was_read
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_in_tmp_is_collected_and_temporary_files_are_not() {
        let state = tempfile::tempdir().unwrap();
        let watch = Watch {
            since: SystemTime::UNIX_EPOCH,
            start_time: Duration::ZERO,
            files: BTreeSet::new(),
        };
        fs::write(state.path().join(WATCH), serde_json::to_vec(&watch).unwrap()).unwrap();
        fs::create_dir(state.path().join("tmp")).unwrap();
        for name in ["tmp/snapshot.1", "tmp/server.pid"] {
            fs::write(state.path().join(name), "1").unwrap();
        }
        let files = collect(state.path()).unwrap().unwrap().files;
        let paths: Vec<PathBuf> = files.into_iter().map(|(path, _)| path).collect();
        assert_eq!(paths, [Path::new("/tmp/snapshot.1")]);
    }
}
