//! The data directory of a node whose files may be corrupted. It is accessed with ordinary file operations, so it needs
//! no FUSE disk.

mod contents;
mod links;
mod reads;

use std::collections::VecDeque;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use contents::Contents;
pub use links::{is_mount_point, unshare};
pub use reads::CorruptedFile;
use reads::Reads;

use crate::process::matches_log;
use crate::schedule::corruption::Corruption;

/// The most file data that is held in memory, for one file, one rollback or the changes that can be reverted.
pub(crate) const BYTES_MAX: u64 = 256 << 20;

/// A data directory, and the record of its corruption. Clones share the record.
#[derive(Clone, Debug)]
pub struct DataDirectory {
    root: PathBuf,
    logs: Vec<PathBuf>,
    state: Arc<Mutex<State>>,
}

#[derive(Debug, Default)]
struct State {
    reads: Reads,
    /// The changes that may still be reverted, oldest first.
    changes: VecDeque<Change>,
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
            logs: Vec::new(),
            state: Arc::default(),
        }
    }

    /// Exempts the log files that the harness follows, because its reads would count as the node's.
    #[must_use]
    pub fn without_logs(self, logs: Vec<PathBuf>) -> Self {
        Self { logs, ..self }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the node has read a corrupted file, or can have noticed one otherwise. A revert does not reset this,
    /// because the node may have copied the corrupted data to other files.
    #[must_use]
    pub fn is_corrupted(&self) -> bool {
        self.state().reads.may_have_effect()
    }

    /// The files that were corrupted, once for each variant, in order.
    #[must_use]
    pub fn corrupted_files(&self) -> Vec<CorruptedFile> {
        self.state().reads.files()
    }

    /// The relative paths of the regular files of 1 to `BYTES_MAX` bytes, in order. Symbolic links and mounts are not
    /// followed, because they may lead out of the directory.
    pub(crate) fn files(&self) -> io::Result<Vec<PathBuf>> {
        let mut files = Vec::new();
        let is_own = self.root.symlink_metadata().is_ok_and(|it| it.is_dir());
        let mut directories = Vec::from_iter(is_own.then(PathBuf::new));
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(self.root.join(&directory))? {
                let entry = entry?;
                let (path, metadata) = (directory.join(entry.file_name()), entry.metadata()?);
                if is_mount_point(&entry.path()) {
                    continue;
                }
                if metadata.is_dir() {
                    directories.push(path);
                } else if metadata.is_file() && (1..=BYTES_MAX).contains(&metadata.len()) {
                    files.push(path);
                }
            }
        }
        files.retain(|file| {
            !self
                .logs
                .iter()
                .any(|log| matches_log(log, &self.root.join(file)))
        });
        files.sort();
        Ok(files)
    }

    /// The contents of a file, or `None` if it is no longer a regular file of at most `BYTES_MAX` bytes. The node must
    /// be down or paused.
    pub(crate) fn read(&self, file: &Path) -> io::Result<Option<Contents>> {
        let path = self.root.join(file);
        match fs::symlink_metadata(&path) {
            Ok(metadata) if metadata.is_file() && metadata.len() <= BYTES_MAX => {
                let reads = &mut self.state().reads;
                reads.update();
                let contents = Contents::read(&path);
                reads.discard().and(contents).map(Some)
            }
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(None),
        }
    }

    /// Overwrites a file. Its other names in the directory change too, as on a real disk, unless it has one elsewhere.
    fn write(&self, file: &Path, contents: &Contents) -> io::Result<()> {
        let path = self.root.join(file);
        let about = path.symlink_metadata()?;
        let is_same = |other: &&PathBuf| {
            self.root
                .join(other)
                .metadata()
                .is_ok_and(|it| it.ino() == about.ino())
        };
        if about.nlink() > 1 && about.nlink() > self.files()?.iter().filter(is_same).count() as u64 {
            unshare(&path)?;
        }
        contents.write(&path)
    }

    /// Replaces the `original` contents of a file, and checks the result. The node must be down.
    pub(crate) fn corrupt(
        &self,
        variant: Corruption,
        file: &Path,
        original: Contents,
        corrupted: Contents,
    ) -> io::Result<()> {
        self.write(file, &corrupted)?;
        if self.read(file)?.as_ref() != Some(&corrupted) {
            return Err(io::Error::other(format!(
                "{} does not contain what was written to it",
                file.display()
            )));
        }
        let State { reads, changes, .. } = &mut *self.state();
        reads.watch(
            &self.root,
            file,
            variant,
            (
                original.size() != corrupted.size(),
                corrupted.first_difference(&original),
            ),
        )?;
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
                self.write(&change.file, &change.original)?;
                self.state().reads.forget(&change.file);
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
        data.corrupt(
            Corruption::named("minority-bit-flip").unwrap(),
            file.as_ref(),
            original,
            corrupted,
        )
        .unwrap();
    }

    #[test]
    fn a_hard_link_outside_the_directory_is_not_corrupted() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("data")).unwrap();
        for (original, link) in [("seed", "data/seeded"), ("data/table", "data/checkpoint")] {
            fs::write(path(original), b"bb").unwrap();
            fs::hard_link(path(original), path(link)).unwrap();
        }
        let data = DataDirectory::new(path("data"));
        flip(&data, "seeded", 0);
        flip(&data, "table", 0);
        let contents = ["seed", "data/seeded", "data/checkpoint"].map(|name| fs::read(path(name)).unwrap());
        assert_eq!(contents, [b"bb", b"cb", b"cb"]);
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
    fn only_a_read_by_the_node_of_a_file_that_is_still_corrupted_counts() {
        let root = tempfile::tempdir().unwrap();
        let (data, path) = (DataDirectory::new(root.path().into()), |name| {
            root.path().join(name)
        });
        for name in ["appended", "read", "replaced", "reverted", "untouched"] {
            fs::write(path(name), b"bb").unwrap();
        }
        flip(&data, "reverted", 0);
        assert!(data.revert().unwrap());
        for name in ["appended", "read", "replaced", "untouched"] {
            flip(&data, name, 0);
            flip(&data, name, 1);
        }
        let mut appended = fs::File::options().append(true).open(path("appended")).unwrap();
        io::Write::write_all(&mut appended, b"d").unwrap();
        fs::write(path("new"), b"new").unwrap();
        fs::rename(path("new"), path("replaced")).unwrap();
        for name in ["read", "replaced", "reverted"] {
            fs::read(path(name)).unwrap();
        }
        let (read, unread): (Vec<_>, Vec<_>) = data.corrupted_files().into_iter().partition(|it| it.was_read);
        assert_eq!(
            (read.len(), &*read[0].path, unread.len()),
            (1, Path::new("read"), 4)
        );
    }

    #[test]
    fn a_read_after_a_write_counts_only_if_the_corrupted_bytes_remain() {
        for appends in [true, false] {
            let root = tempfile::tempdir().unwrap();
            let (data, path) = (DataDirectory::new(root.path().into()), root.path().join("db"));
            fs::write(&path, b"bb").unwrap();
            flip(&data, "db", 0);
            let file = fs::File::options().write(true).append(appends).open(&path);
            io::Write::write_all(&mut file.unwrap(), b"new").unwrap();
            fs::read(path).unwrap();
            assert_eq!(data.corrupted_files()[0].was_read, appends);
        }
    }

    #[test]
    fn a_memory_mapping_counts_as_a_read() {
        use nix::sys::mman::{MapFlags, ProtFlags, mmap};

        // The default temporary directory may be mounted with `noatime`.
        let root = tempfile::tempdir_in("/dev/shm").unwrap();
        let (data, path) = (DataDirectory::new(root.path().into()), root.path().join("db"));
        fs::write(&path, b"bb").unwrap();
        flip(&data, "db", 0);
        let (file, length) = (fs::File::open(path).unwrap(), std::num::NonZeroUsize::MIN);
        assert!(!data.is_corrupted());
        // SAFETY: the kernel chooses an unused address, which is never accessed.
        unsafe { mmap(None, length, ProtFlags::PROT_READ, MapFlags::MAP_SHARED, file, 0) }.unwrap();
        assert!(data.is_corrupted() && data.corrupted_files()[0].was_read);
    }

    #[test]
    fn links_logs_and_empty_files_are_not_listed() {
        let root = tempfile::tempdir().unwrap();
        let path = |name| root.path().join(name);
        fs::create_dir_all(path("data/wal")).unwrap();
        for (name, text) in [
            ("outside", "x"),
            ("data/wal/1", "x"),
            ("data/lock", ""),
            ("data/out", "x"),
        ] {
            fs::write(path(name), text).unwrap();
        }
        std::os::unix::fs::symlink(path("outside"), path("data/file")).unwrap();
        std::os::unix::fs::symlink(root.path(), path("data/directory")).unwrap();
        let data = DataDirectory::new(path("data")).without_logs(vec![path("data/out")]);
        assert_eq!(data.files().unwrap(), [Path::new("wal/1")]);
        assert_eq!(data.read("file".as_ref()).unwrap(), None);
    }

    #[test]
    fn logs_that_match_a_pattern_are_exempt() {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("wal")).unwrap();
        for name in ["server.log", "wal/1.log"] {
            fs::write(root.path().join(name), "text").unwrap();
        }
        let data = DataDirectory::new(root.path().into()).without_logs(vec![root.path().join("*.log")]);
        assert_eq!(data.files().unwrap(), [PathBuf::from("wal/1.log")]);
    }
}
