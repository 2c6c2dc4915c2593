//! The data directory of a node whose files may be corrupted. It is accessed with ordinary file operations, so it needs
//! no FUSE disk.

mod contents;

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use contents::Contents;

use crate::process::Death;

/// The most file data that is held in memory, for one file, one rollback or the changes that can be reverted.
pub(crate) const BYTES_MAX: u64 = 256 << 20;

/// A data directory, and the record of its corruption. Clones share the record.
#[derive(Clone, Debug)]
pub struct DataDirectory {
    root: PathBuf,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    is_corrupted: bool,
    /// The changes that may still be reverted, oldest first.
    changes: VecDeque<Change>,
    exits: Vec<Death>,
}

#[derive(Debug)]
struct Change {
    file: PathBuf,
    original: Contents,
    corrupted: Contents,
}

impl DataDirectory {
    /// The directory at `root`, which need not exist yet.
    #[must_use]
    pub fn new(root: PathBuf) -> Self {
        Self {
            root,
            state: Arc::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a file was ever corrupted. A revert does not reset this, because the node may have copied the corrupted
    /// data to other files.
    #[must_use]
    pub fn is_corrupted(&self) -> bool {
        self.state().is_corrupted
    }

    /// The exits of the node since its first corruption. They are not crashes.
    #[must_use]
    pub fn exits(&self) -> Vec<Death> {
        self.state().exits.clone()
    }

    pub(crate) fn record_exit(&self, death: &Death) {
        let mut state = self.state();
        if state.is_corrupted {
            state.exits.push(death.clone());
        }
    }

    /// The relative paths of the regular files of 1 to `BYTES_MAX` bytes, in order. Symbolic links are not followed,
    /// because they may lead out of the directory.
    pub(crate) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        let mut directories = Vec::from_iter(self.root.is_dir().then(PathBuf::new));
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(self.root.join(&directory))? {
                let entry = entry?;
                let (path, metadata) = (directory.join(entry.file_name()), entry.metadata()?);
                if metadata.is_dir() {
                    directories.push(path);
                } else if metadata.is_file() && (1..=BYTES_MAX).contains(&metadata.len()) {
                    files.push(path);
                }
            }
        }
        files.sort();
        Ok(files)
    }

    /// The contents of a file, or `None` if it is no longer a regular file of at most `BYTES_MAX` bytes.
    pub(crate) fn read(&self, file: &Path) -> io::Result<Option<Contents>> {
        let path = self.root.join(file);
        match fs::symlink_metadata(&path) {
            Ok(metadata) if metadata.is_file() && metadata.len() <= BYTES_MAX => {
                Contents::read(&path).map(Some)
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(None),
        }
    }

    /// Replaces the `original` contents of a file, and checks the result. The node must be down.
    pub(crate) fn corrupt(&self, file: &Path, original: Contents, corrupted: Contents) -> io::Result<()> {
        self.state().is_corrupted = true;
        corrupted.write(&self.root.join(file))?;
        if self.read(file)?.as_ref() != Some(&corrupted) {
            return Err(io::Error::other(format!(
                "{} does not contain what was written to it",
                file.display()
            )));
        }
        let changes = &mut self.state().changes;
        changes.push_back(Change {
            file: file.to_owned(),
            original,
            corrupted,
        });
        let mut bytes: u64 = changes.iter().map(|change| change.original.used()).sum();
        while let Some(oldest) = changes.front().filter(|_| bytes > BYTES_MAX) {
            bytes -= oldest.original.used();
            changes.pop_front();
        }
        Ok(())
    }

    /// Reverts the corruption of every file that the node has not modified since, and returns whether there was one.
    /// Reverting a modified file would discard the node's writes, which is a different fault. The node must be down.
    pub(crate) fn revert(&self) -> io::Result<bool> {
        let changes = std::mem::take(&mut self.state().changes);
        let mut has_reverted = false;
        for change in changes.into_iter().rev() {
            if self.read(&change.file)? == Some(change.corrupted) {
                change.original.write(&self.root.join(&change.file))?;
                has_reverted = true;
            }
        }
        Ok(has_reverted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flip(data: &DataDirectory, file: &str, offset: u64) {
        let original = data.read(file.as_ref()).unwrap().unwrap();
        let corrupted = original.flipped(offset, 0);
        data.corrupt(file.as_ref(), original, corrupted).unwrap();
    }

    #[test]
    fn only_unmodified_files_are_reverted() {
        let root = tempfile::tempdir().unwrap();
        let (data, path) = (DataDirectory::new(root.path().into()), |name| {
            root.path().join(name)
        });
        for name in ["log", "modified", "removed"] {
            fs::write(path(name), b"bb\0\0").unwrap();
            flip(&data, name, 0);
            flip(&data, name, 1);
            assert_eq!(fs::read(path(name)).unwrap(), b"cc\0\0");
        }
        fs::write(path("modified"), b"ccd\0").unwrap();
        fs::remove_file(path("removed")).unwrap();
        assert!(data.revert().unwrap());
        assert_eq!(fs::read(path("log")).unwrap(), b"bb\0\0");
        assert_eq!(fs::read(path("modified")).unwrap(), b"ccd\0");
        assert!(!path("removed").exists() && !data.revert().unwrap() && data.is_corrupted());
    }

    #[test]
    fn links_and_empty_files_are_not_listed() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("data/wal")).unwrap();
        for (name, text) in [("outside", "x"), ("data/wal/1", "x"), ("data/lock", "")] {
            fs::write(path(name), text).unwrap();
        }
        std::os::unix::fs::symlink(path("outside"), path("data/file")).unwrap();
        std::os::unix::fs::symlink(root.path(), path("data/directory")).unwrap();
        let data = DataDirectory::new(path("data"));
        assert_eq!(data.files().unwrap(), [Path::new("wal/1")]);
        assert_eq!(data.read("file".as_ref()).unwrap(), None);
    }
}
