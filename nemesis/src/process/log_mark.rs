//! What a node has logged since a fault was injected.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use super::log_tail::all_lines;
use crate::disk::Disk;
use crate::events::matches_path;

/// A position in all logs of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogMark {
    patterns: Vec<PathBuf>,
    lengths: BTreeMap<PathBuf, u64>,
}

impl LogMark {
    /// The current end of these files, whose names may contain `*`. Those on the FUSE disk are omitted, because a fault can block a read.
    pub(crate) fn new(mut patterns: Vec<PathBuf>, disk: Option<&Disk>) -> Self {
        patterns.retain(|path| disk.is_none_or(|disk| !path.starts_with(disk.data())));
        let files = patterns.iter().flat_map(|pattern| expand(pattern));
        let lengths = files.map(|file| (file.clone(), length(&file))).collect();
        Self { patterns, lengths }
    }

    /// The lines that were added to each file since then.
    pub(crate) fn lines(&self) -> Vec<String> {
        let added = |file: PathBuf| {
            // A file that has shrunk was rotated or truncated.
            let before = self.lengths.get(&file).filter(|before| **before <= length(&file));
            all_lines(&file, before.copied().unwrap_or(0))
        };
        let files = self.patterns.iter().flat_map(|pattern| expand(pattern));
        files.flat_map(added).collect()
    }
}

fn length(file: &Path) -> u64 {
    fs::metadata(file).map_or(0, |metadata| metadata.len())
}

/// Whether `file` is one of the logs that `pattern` names.
pub(crate) fn matches_log(pattern: &Path, file: &Path) -> bool {
    let [name_pattern, name] =
        [pattern, file].map(|path| path.file_name().unwrap_or_default().to_string_lossy());
    pattern == file || pattern.parent() == file.parent() && matches_path(&name_pattern, &name)
}

fn expand(pattern: &Path) -> Vec<PathBuf> {
    let name = pattern.file_name().unwrap_or_default().to_string_lossy();
    let Some(directory) = pattern.parent().filter(|_| name.contains('*')) else {
        return vec![pattern.to_owned()];
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries
        .map(|entry| entry.path())
        .filter(|file| matches_log(pattern, file))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_later_lines_of_every_log_are_returned() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        fs::write(path("stderr"), "started\n").unwrap();
        let mark = LogMark::new(vec![path("stderr"), path("*.log")], None);
        assert!(mark.lines().is_empty());
        fs::write(path("stderr"), "started\nfailed\n").unwrap();
        fs::write(path("1.log"), "stopping\n").unwrap();
        assert_eq!(mark.lines(), ["failed", "stopping"]);
    }
}
