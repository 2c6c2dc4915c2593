//! What a node has logged since a fault was injected.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::log_tail::{OUTPUT_BYTES, all_lines, select_tail};
use crate::disk::Disk;
use crate::events::matches_path;

/// A position in all logs of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogMark {
    patterns: Vec<PathBuf>,
    /// Those on the FUSE disk, which are read from its image, because a fault can block a request.
    on_disk: Vec<PathBuf>,
    lengths: BTreeMap<PathBuf, u64>,
}

impl LogMark {
    /// The current end of these files, whose names may contain `*`.
    pub(crate) fn new(patterns: Vec<PathBuf>, disk: Option<&Disk>) -> Self {
        let is_on_disk = |path: &PathBuf| disk.is_some_and(|disk| path.starts_with(disk.data()));
        let (on_disk, patterns): (Vec<_>, Vec<_>) = patterns.into_iter().partition(is_on_disk);
        let files = patterns.iter().flat_map(|pattern| expand(pattern));
        let mut lengths = BTreeMap::from_iter(files.map(|file| (file.clone(), length(&file))));
        if let Some(disk) = disk {
            disk.visit_logs(&on_disk, |file, content, _| {
                lengths.insert(file, content.len() as u64);
            });
        }
        Self {
            patterns,
            on_disk,
            lengths,
        }
    }

    /// The lines that were added to each file since then.
    pub(crate) fn lines(&self, disk: Option<&Disk>) -> Vec<String> {
        let files = self.patterns.iter().flat_map(|pattern| expand(pattern));
        let mut lines =
            Vec::from_iter(files.flat_map(|file| all_lines(&file, self.start(&file, length(&file)))));
        if let Some(disk) = disk {
            disk.visit_logs(&self.on_disk, |file, content, _| {
                let end = content.len() as u64;
                let start = self.start(&file, end).max(end.saturating_sub(OUTPUT_BYTES));
                let bytes = content.read(start as usize, (end - start) as usize);
                lines.extend(select_tail(String::from_utf8_lossy(&bytes).lines(), usize::MAX));
            });
        }
        lines
    }

    /// When one of its files was last modified.
    pub(super) fn modified(&self, disk: Option<&Disk>) -> Option<SystemTime> {
        let files = self.patterns.iter().flat_map(|pattern| expand(pattern));
        let mut last = files
            .filter_map(|file| fs::metadata(file).ok()?.modified().ok())
            .max();
        if let Some(disk) = disk {
            disk.visit_logs(&self.on_disk, |_, _, modified| last = last.max(Some(modified)));
        }
        last
    }

    /// Where the new lines of a file begin. One that has shrunk was rotated or truncated.
    fn start(&self, file: &Path, length: u64) -> u64 {
        self.lengths
            .get(file)
            .copied()
            .filter(|before| *before <= length)
            .unwrap_or(0)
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
        assert!(mark.lines(None).is_empty());
        fs::write(path("stderr"), "started\nfailed\n").unwrap();
        fs::write(path("1.log"), "stopping\n").unwrap();
        assert_eq!(mark.lines(None), ["failed", "stopping"]);
    }
}
