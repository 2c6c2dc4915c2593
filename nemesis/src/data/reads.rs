//! Whether a node has read its corrupted files.
//!
//! inotify(7) reports every read, but no memory mapping. The access time shows both, unless the file system does not
//! maintain it. Neither identifies the process, so the harness must [discard](Reads::discard) its own reads.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, FileTimes};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use crate::schedule::corruption::Corruption;
use nix::sys::statfs::{FUSE_SUPER_MAGIC, fstatfs};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

/// A file that was corrupted at least once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CorruptedFile {
    /// Its path from the data directory.
    pub path: PathBuf,
    /// The name of the fault's variant.
    pub variant: Corruption,
    /// Whether the node read it while it was corrupted.
    pub was_read: bool,
}

/// A corrupted file that has not been read yet.
#[derive(Debug)]
struct Watch {
    path: PathBuf,
    variants: BTreeSet<Corruption>,
    /// The open file, if reads update its access time.
    file: Option<File>,
    /// Some corrupted bytes, which show whether a modification has replaced them.
    sample: Option<Sample>,
    is_modified: bool,
}

/// Bytes of a file, with their offset.
pub(super) type Sample = (u64, Vec<u8>);

impl Watch {
    fn has_sample(&self, root: &Path) -> bool {
        self.sample.as_ref().is_none_or(|(offset, expected)| {
            let mut found = vec![0; expected.len()];
            let read =
                File::open(root.join(&self.path)).and_then(|file| file.read_exact_at(&mut found, *offset));
            read.is_ok() && found == *expected
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Reads {
    root: PathBuf,
    inotify: Option<OwnedFd>,
    /// By watch descriptor, which identifies an inode.
    watches: BTreeMap<i32, Watch>,
    was_read: BTreeMap<(PathBuf, Corruption), bool>,
    /// Whether the node can have noticed a corruption without a read that is observable.
    is_inconclusive: bool,
}

/// Under `relatime`, the next read updates an access time that precedes the modification time.
fn reset_access_time(file: &File) -> io::Result<()> {
    file.set_times(FileTimes::new().set_accessed(UNIX_EPOCH))
}

fn was_accessed(file: &File) -> io::Result<bool> {
    Ok(file.metadata()?.accessed()? != UNIX_EPOCH)
}

fn has_access_time(file: &File) -> io::Result<bool> {
    // A FUSE disk does not see the reads that the page cache serves.
    if fstatfs(file)?.filesystem_type() == FUSE_SUPER_MAGIC {
        return Ok(false);
    }
    reset_access_time(file)?;
    file.read_at(&mut [0], 0)?;
    was_accessed(file)
}

impl Reads {
    /// Watches a file that has just been corrupted. A change of its size is visible without a read.
    pub(super) fn watch(
        &mut self,
        root: &Path,
        path: &Path,
        variant: Corruption,
        (is_resized, sample): (bool, Option<Sample>),
    ) -> io::Result<()> {
        let failed = |errno| {
            let fix = "raise the sysctls fs.inotify.max_user_instances and fs.inotify.max_user_watches";
            io::Error::other(format!("cannot watch {}: {errno}; {fix}", path.display()))
        };
        let file = File::open(root.join(path))?;
        let file = has_access_time(&file)?.then_some(file);
        self.is_inconclusive |= is_resized || file.is_none();
        let inotify = match &self.inotify {
            Some(inotify) => inotify,
            None => {
                let created = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK);
                self.inotify.insert(created.map_err(failed)?)
            }
        };
        let descriptor = inotify::add_watch(
            inotify,
            root.join(path),
            WatchFlags::ACCESS | WatchFlags::MODIFY | WatchFlags::ATTRIB,
        )
        .map_err(failed)?;
        let earlier = self.watches.remove(&descriptor);
        let mut variants = earlier.map(|watch| watch.variants).unwrap_or_default();
        variants.insert(variant);
        let path = path.to_owned();
        self.was_read.entry((path.clone(), variant)).or_default();
        self.watches.insert(
            descriptor,
            Watch {
                path,
                variants,
                file,
                sample,
                is_modified: false,
            },
        );
        root.clone_into(&mut self.root);
        self.discard()
    }

    /// The events since the last call, in order: each with the descriptor of its file.
    fn take_events(&self) -> Vec<(i32, ReadFlags)> {
        let (mut buffer, mut all) = ([MaybeUninit::uninit(); 1024], Vec::new());
        if let Some(inotify) = &self.inotify {
            let mut events = inotify::Reader::new(inotify, &mut buffer);
            while let Ok(event) = events.next() {
                all.push((event.wd(), event.events()));
            }
        }
        all
    }

    /// Records the reads since the last call as the node's.
    pub(super) fn update(&mut self) {
        let mut read = BTreeSet::new();
        for (descriptor, event) in self.take_events() {
            let Some(watch) = self.watches.get_mut(&descriptor) else {
                continue;
            };
            if event.contains(ReadFlags::ACCESS) {
                read.insert(descriptor);
            } else if event.contains(ReadFlags::MODIFY) {
                watch.is_modified |= !read.contains(&descriptor);
            } else if event.contains(ReadFlags::ATTRIB) {
                // utimes(2) may have set the access time, which then proves nothing.
                let was_changed = |file: &mut File| was_accessed(file).unwrap_or(true);
                self.is_inconclusive |=
                    watch.file.take_if(was_changed).is_some() && !read.contains(&descriptor);
            }
        }
        for (descriptor, watch) in &self.watches {
            match watch.file.as_ref().map_or(Ok(false), was_accessed) {
                Ok(was_accessed) => read.extend(was_accessed.then_some(*descriptor)),
                Err(_) => self.is_inconclusive = true,
            }
        }
        for descriptor in read {
            let Some(watch) = self.unwatch(descriptor) else {
                continue;
            };
            if watch.is_modified && !watch.has_sample(&self.root) {
                // The corrupted bytes are gone, but the node may have read them before that.
                self.is_inconclusive = true;
                continue;
            }
            let entries = watch
                .variants
                .iter()
                .map(|variant| ((watch.path.clone(), *variant), true));
            self.was_read.extend(entries);
        }
    }

    /// Forgets the reads since the last [`update`](Self::update). The node must not have run meanwhile.
    pub(super) fn discard(&self) -> io::Result<()> {
        let mut files = self.watches.values().filter_map(|watch| watch.file.as_ref());
        let reset = files.try_for_each(reset_access_time);
        // inotify also reports a change of the access time as a read.
        self.take_events();
        reset
    }

    /// Stops watching a file whose corruption was reverted.
    pub(super) fn forget(&mut self, path: &Path) {
        let watches = self.watches.iter().filter(|(_, watch)| watch.path == path);
        for descriptor in Vec::from_iter(watches.map(|(descriptor, _)| *descriptor)) {
            self.unwatch(descriptor);
        }
    }

    fn unwatch(&mut self, descriptor: i32) -> Option<Watch> {
        // The kernel has already removed the watch of a deleted file.
        let _ = inotify::remove_watch(self.inotify.as_ref()?, descriptor);
        self.watches.remove(&descriptor)
    }

    /// Whether a corruption can have affected the node.
    pub(super) fn may_have_effect(&mut self) -> bool {
        self.update();
        self.is_inconclusive || self.was_read.values().any(|was_read| *was_read)
    }

    pub(super) fn files(&mut self) -> Vec<CorruptedFile> {
        self.update();
        let file = |((path, variant), was_read): (&(PathBuf, Corruption), &bool)| CorruptedFile {
            path: path.clone(),
            variant: *variant,
            was_read: *was_read,
        };
        self.was_read.iter().map(file).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn setting_the_times_of_a_file_is_not_a_read() {
        let (root, mut reads) = (tempfile::tempdir().unwrap(), Reads::default());
        let path = root.path().join("lock");
        std::fs::write(&path, "data").unwrap();
        reads
            .watch(
                root.path(),
                Path::new("lock"),
                Corruption::named("minority-bit-flip").unwrap(),
                (false, None),
            )
            .unwrap();
        let times = FileTimes::new()
            .set_accessed(SystemTime::now())
            .set_modified(SystemTime::now());
        File::open(&path).unwrap().set_times(times).unwrap();
        assert!(!reads.files()[0].was_read);
        std::fs::read(&path).unwrap();
        assert!(reads.files()[0].was_read);
    }
}
