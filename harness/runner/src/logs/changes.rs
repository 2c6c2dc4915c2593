//! Tells which logs have changed, with inotify(7).
//!
//! A watch belongs to an inode, so it also reports writes from other mount namespaces. A log that cannot be watched counts as
//! changed at all times, so that it is polled.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};
use std::path::Path;

use nix::sys::statfs::{FUSE_SUPER_MAGIC, statfs};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

use super::follower::paths;

/// The changes to a directory after which a pattern may match other files. Writes are watched for each file instead, because
/// the directory may also hold a node's data.
const ENTRIES: WatchFlags = WatchFlags::CREATE
    .union(WatchFlags::DELETE)
    .union(WatchFlags::MOVE);
/// How many events one call of [`Changes::collect`] reads, so that a fast writer cannot occupy the caller.
const EVENTS_MAX: usize = 1 << 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    Unchanged,
    Written,
    /// Its watches are missing, or may be out of date.
    Unwatched,
    /// It is on a FUSE disk, whose faults change and replace files without an event.
    Unwatchable,
}

/// The changes to some logs, each of which is identified by its index.
pub(super) struct Changes {
    /// `None` if the user's limit on inotify instances is reached.
    inotify: Option<OwnedFd>,
    states: Vec<State>,
    /// The logs that depend on each watch descriptor.
    watches: BTreeMap<i32, BTreeSet<usize>>,
}

impl Changes {
    pub(super) fn new(logs: usize) -> Self {
        Self {
            inotify: inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK).ok(),
            states: vec![State::Unwatched; logs],
            watches: BTreeMap::new(),
        }
    }

    /// The descriptor that becomes readable at the next change. It is `None` while a log may have changed already.
    pub(super) fn descriptor(&self) -> Option<BorrowedFd<'_>> {
        let is_unchanged = self.states.iter().all(|state| *state == State::Unchanged);
        Some(self.inotify.as_ref().filter(|_| is_unchanged)?.as_fd())
    }

    /// Reads the pending events, without waiting.
    pub(super) fn collect(&mut self) {
        let Some(inotify) = &self.inotify else { return };
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(inotify, &mut buffer);
        for _ in 0..EVENTS_MAX {
            let Ok(event) = events.next() else { return };
            let logs = match event.events().contains(ReadFlags::QUEUE_OVERFLOW) {
                true => Vec::from_iter(0..self.states.len()),
                false => Vec::from_iter(self.watches.get(&event.wd()).into_iter().flatten().copied()),
            };
            for log in logs {
                self.states[log] = match self.states[log] {
                    State::Unwatchable => State::Unwatchable,
                    State::Unchanged | State::Written if event.events() == ReadFlags::MODIFY => {
                        State::Written
                    }
                    _ => State::Unwatched,
                };
            }
            if event.events().contains(ReadFlags::IGNORED) {
                self.watches.remove(&event.wd());
            }
        }
    }

    /// Whether the files that match `pattern` may have changed since the last call. The caller reads them afterwards, so no
    /// write is missed.
    pub(super) fn take(&mut self, log: usize, pattern: &Path) -> bool {
        let state = self.states[log];
        self.states[log] = match state {
            State::Unchanged | State::Written => State::Unchanged,
            State::Unwatched => self.watch(log, pattern).unwrap_or(State::Unwatched),
            State::Unwatchable => State::Unwatchable,
        };
        state != State::Unchanged
    }

    fn watch(&mut self, log: usize, pattern: &Path) -> io::Result<State> {
        let (Some(inotify), Some(dir)) = (&self.inotify, pattern.parent()) else {
            return Ok(State::Unwatchable);
        };
        let mut add = |path: &Path, flags: WatchFlags| {
            let watch = inotify::add_watch(inotify, path, flags | WatchFlags::MASK_ADD)?;
            self.watches.entry(watch).or_default().insert(log);
            io::Result::Ok(())
        };
        if statfs(dir)?.filesystem_type() == FUSE_SUPER_MAGIC {
            return Ok(State::Unwatchable);
        }
        add(dir, ENTRIES)?;
        for ancestor in dir.ancestors() {
            // A directory that this user cannot read is not one that a node moves.
            let _ = add(ancestor, WatchFlags::MOVE_SELF | WatchFlags::DELETE_SELF);
        }
        for path in paths(pattern) {
            match path.symlink_metadata() {
                // Its target can be replaced without an event.
                Ok(metadata) if metadata.is_symlink() => return Ok(State::Unwatched),
                Ok(metadata) if metadata.is_file() => add(&path, WatchFlags::MODIFY)?,
                _ => {}
            }
        }
        Ok(State::Unchanged)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn has_changed(changes: &mut Changes, pattern: &Path) -> bool {
        changes.collect();
        changes.take(0, pattern)
    }

    #[test]
    fn a_log_is_watched_from_its_creation_and_after_a_rotation() {
        for name in ["a.log", "a*"] {
            let dir = tempfile::tempdir().unwrap();
            let [pattern, path, data] = [name, "a.log", "data"].map(|name| dir.path().join(name));
            fs::write(&data, "").unwrap();
            let mut changes = Changes::new(1);
            assert!(has_changed(&mut changes, &pattern));
            let steps: [&dyn Fn() -> io::Result<()>; 5] = [
                &|| fs::write(&path, "created"),
                &|| fs::write(&path, "written"),
                &|| fs::rename(&path, dir.path().join("a.1")),
                &|| fs::write(&path, "created again"),
                &|| fs::write(&path, "written again"),
            ];
            for step in steps {
                fs::write(&data, "another file").unwrap();
                assert!(!has_changed(&mut changes, &pattern) && changes.descriptor().is_some());
                step().unwrap();
                assert!(has_changed(&mut changes, &pattern));
            }
        }
    }

    #[test]
    fn a_log_is_polled_while_its_directory_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let (logs, path) = (dir.path().join("data/logs"), dir.path().join("data/logs/a.log"));
        let mut changes = Changes::new(1);
        let removals: [&dyn Fn() -> io::Result<()>; 3] = [
            &|| fs::remove_dir_all(&logs),
            &|| fs::rename(dir.path().join("data"), dir.path().join("old")),
            &|| Ok(()),
        ];
        for remove in removals {
            assert!(has_changed(&mut changes, &path) && changes.descriptor().is_none());
            fs::create_dir_all(&logs).unwrap();
            assert!(has_changed(&mut changes, &path) && changes.descriptor().is_some());
            remove().unwrap();
        }
    }

    #[test]
    fn a_link_is_polled_and_so_is_any_log_without_inotify() {
        let dir = tempfile::tempdir().unwrap();
        let (link, file) = (dir.path().join("a.log"), dir.path().join("b.log"));
        std::os::unix::fs::symlink("elsewhere/a.log", &link).unwrap();
        let without_inotify = Changes {
            inotify: None,
            ..Changes::new(1)
        };
        for (mut changes, path) in [(Changes::new(1), link), (without_inotify, file)] {
            assert!(has_changed(&mut changes, &path) && has_changed(&mut changes, &path));
            assert!(changes.descriptor().is_none());
        }
    }
}
