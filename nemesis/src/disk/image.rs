//! The content of a disk in two states: as programs see it, and as it would be after a power failure.
//!
//! This is pure data, without a kernel or a clock, so that the model can be tested in isolation. The [module](super)
//! describes its guarantees.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use nix::errno::Errno;

use super::content::Content;
use super::inode::{Attributes, Body, Change, Directory, File, Ino, Inode, Owner};
use super::journal::{Journal, Undo};
use super::temporaries::Temporaries;

/// The root directory.
pub(super) const ROOT: Ino = 1;
/// The longest name, in bytes, as on most file systems.
pub(super) const NAME_MAX: usize = 255;
/// The maximum number of inodes.
pub(super) const INODES_MAX: usize = 1 << 20;
/// The mode bit of a directory whose new entries inherit its group (`S_ISGID`).
const SETGID: u16 = 0o2000;
/// The age at which the access time of an unmodified file is updated.
const ATIME_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// The content of a disk.
#[derive(Debug)]
pub(super) struct Image {
    pub(super) inodes: BTreeMap<Ino, Inode>,
    next: Ino,
    pub(super) used: u64,
    capacity: u64,
    /// Whether a request has failed at the capacity or at the limit on files.
    pub(super) has_overflowed: bool,
    pub(super) journal: Journal,
    /// The number of power failures. Handles from an earlier epoch are invalid.
    pub(super) epoch: u64,
    /// The number of the node's syncs since the harness last settled the disk.
    pub(super) syncs: u64,
    /// The current time, which the caller sets before each request.
    pub(super) time: SystemTime,
    pub(super) temporaries: Temporaries,
    /// The inode of each sync that has been requested since the last power failure, and has not completed.
    pub(super) pending_syncs: Vec<Ino>,
}

impl Image {
    /// An empty disk that holds at most `capacity` bytes.
    pub(super) fn new(capacity: u64) -> Self {
        let time = SystemTime::UNIX_EPOCH;
        let root = Body::Directory(Directory::default());
        let mut root = Inode::new(root, 0o755, Owner::default(), time);
        (root.links, root.links_durable) = (1, 1);
        Self {
            inodes: BTreeMap::from([(ROOT, root)]),
            next: ROOT + 1,
            used: 0,
            capacity,
            has_overflowed: false,
            journal: Journal::default(),
            epoch: 0,
            syncs: 0,
            temporaries: Temporaries::default(),
            pending_syncs: Vec::new(),
            time,
        }
    }

    pub(super) fn used(&self) -> u64 {
        self.used
    }

    pub(super) fn capacity(&self) -> u64 {
        self.capacity
    }

    pub(super) fn get(&self, ino: Ino) -> Result<&Inode, Errno> {
        self.inodes.get(&ino).ok_or(Errno::ENOENT)
    }

    pub(super) fn get_mut(&mut self, ino: Ino) -> Result<&mut Inode, Errno> {
        self.inodes.get_mut(&ino).ok_or(Errno::ENOENT)
    }

    pub(super) fn directory(&self, ino: Ino) -> Result<&Directory, Errno> {
        match &self.get(ino)?.body {
            Body::Directory(directory) => Ok(directory),
            _ => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn directory_mut(&mut self, ino: Ino) -> Result<&mut Directory, Errno> {
        match &mut self.get_mut(ino)?.body {
            Body::Directory(directory) => Ok(directory),
            _ => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn file(&self, ino: Ino) -> Result<&File, Errno> {
        match &self.get(ino)?.body {
            Body::File(file) => Ok(file),
            Body::Directory(_) => Err(Errno::EISDIR),
            _ => Err(Errno::EINVAL),
        }
    }

    pub(super) fn file_mut(&mut self, ino: Ino) -> Result<&mut File, Errno> {
        match &mut self.get_mut(ino)?.body {
            Body::File(file) => Ok(file),
            Body::Directory(_) => Err(Errno::EISDIR),
            _ => Err(Errno::EINVAL),
        }
    }

    /// Looks up a name in a directory.
    pub(super) fn find(&self, parent: Ino, name: &OsStr) -> Result<Ino, Errno> {
        if name.len() > NAME_MAX {
            return Err(Errno::ENAMETOOLONG);
        }
        self.directory(parent)?
            .now
            .get(name)
            .copied()
            .ok_or(Errno::ENOENT)
    }

    /// Every file that programs see below `directory`, with its relative path.
    pub(super) fn files_below(&self, directory: Ino) -> Vec<(Ino, PathBuf)> {
        let (mut found, mut directories) = (Vec::new(), vec![(directory, PathBuf::new())]);
        while let Some((directory, path)) = directories.pop() {
            let entries = self.directory(directory).map(|directory| &directory.now);
            for (name, ino) in entries.into_iter().flatten() {
                match self.inodes.get(ino).map(|inode| &inode.body) {
                    Some(Body::Directory(_)) => directories.push((*ino, path.join(name))),
                    Some(Body::File(_)) => found.push((*ino, path.join(name))),
                    _ => {}
                }
            }
        }
        found
    }

    /// The paths of those that are open or mapped.
    pub(super) fn open_files_below(&self, directory: Ino) -> Vec<PathBuf> {
        let files = self.files_below(directory).into_iter();
        let open = files.filter(|(ino, _)| self.get(*ino).is_ok_and(|inode| inode.opens > 0));
        open.map(|(_, path)| path).collect()
    }

    /// Counts a lookup by the kernel.
    pub(super) fn looked_up(&mut self, ino: Ino) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.lookups += 1;
        }
    }

    /// Subtracts the lookups that the kernel has forgotten.
    pub(super) fn forget(&mut self, ino: Ino, times: u64) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.lookups = inode.lookups.saturating_sub(times);
        }
        self.drop_if_unused(ino);
    }

    pub(super) fn opened(&mut self, ino: Ino) -> Result<(), Errno> {
        self.get_mut(ino)?.opens += 1;
        Ok(())
    }

    pub(super) fn released(&mut self, ino: Ino) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.opens = inode.opens.saturating_sub(1);
        }
        self.drop_if_unused(ino);
    }

    /// Frees an inode that has no links and no users. For a directory, this also releases its durable entries.
    pub(super) fn drop_if_unused(&mut self, ino: Ino) {
        let mut maybe = vec![ino];
        while let Some(ino) = maybe.pop() {
            let is_unused = |inode: &Inode| {
                inode.links + inode.links_durable + inode.links_journaled == 0
                    && inode.opens == 0
                    && inode.lookups == 0
            };
            let Some(inode) = self.inodes.get(&ino).filter(|inode| is_unused(inode)) else {
                continue;
            };
            self.used -= inode.room();
            if let Some(Body::Directory(directory)) = self.inodes.remove(&ino).map(|inode| inode.body) {
                for child in directory.now.into_values() {
                    self.inodes.entry(child).and_modify(|inode| inode.links -= 1);
                    maybe.push(child);
                }
                for child in directory.durable.into_values() {
                    self.inodes
                        .entry(child)
                        .and_modify(|inode| inode.links_durable -= 1);
                    maybe.push(child);
                }
            }
        }
    }

    /// Creates an inode and its directory entry.
    pub(super) fn make(
        &mut self,
        parent: Ino,
        name: &OsStr,
        mut body: Body,
        mut mode: u16,
        mut owner: Owner,
    ) -> Result<Ino, Errno> {
        if self.inodes.len() >= INODES_MAX {
            self.has_overflowed = true;
            return Err(Errno::ENOSPC);
        }
        let above = self.get(parent)?.attributes;
        if above.mode & SETGID != 0 {
            owner.group = above.owner.group;
        }
        if let Body::Directory(directory) = &mut body {
            directory.parent = parent;
            mode |= above.mode & SETGID;
        }
        let ino = self.next;
        let mut inode = Inode::new(body, mode, owner, self.time);
        inode.is_probe = self.get(parent)?.is_probe;
        self.inodes.insert(ino, inode);
        let named = self.add_entry(ino, parent, name);
        match named {
            Ok(()) => self.next += 1,
            Err(_) => drop(self.inodes.remove(&ino)),
        }
        named?;
        self.record_allocation(ino)?;
        Ok(ino)
    }

    /// Creates a hard link. Directories cannot be linked.
    pub(super) fn link(&mut self, ino: Ino, parent: Ino, name: &OsStr) -> Result<(), Errno> {
        match self.get(ino)?.is_directory() {
            true => Err(Errno::EPERM),
            false => self.add_entry(ino, parent, name),
        }
    }

    fn add_entry(&mut self, ino: Ino, parent: Ino, name: &OsStr) -> Result<(), Errno> {
        match self.find(parent, name) {
            Ok(_) => return Err(Errno::EEXIST),
            Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno),
        }
        self.set_entry(parent, name, Some(ino))?;
        self.record_entry_change(parent)?;
        let inode = self.touch(ino)?;
        inode.links += 1;
        inode.directories.insert(parent);
        Ok(())
    }

    /// Removes a directory entry. A directory must be empty.
    pub(super) fn remove(&mut self, parent: Ino, name: &OsStr, is_directory: bool) -> Result<(), Errno> {
        let ino = self.find(parent, name)?;
        match (&self.get(ino)?.body, is_directory) {
            (Body::Directory(directory), true) if !directory.now.is_empty() => return Err(Errno::ENOTEMPTY),
            (Body::Directory(_), true) => {}
            (_, true) => return Err(Errno::ENOTDIR),
            (Body::Directory(_), false) => return Err(Errno::EISDIR),
            _ => {}
        }
        self.set_entry(parent, name, None)?;
        self.record_entry_change(parent)?;
        let inode = self.touch(ino)?;
        inode.links -= 1;
        if inode.links > 0 {
            // The file's other links become durable no later than this removal. A link followed by an unlink therefore
            // keeps one of the names, as a rename does.
            let others = inode.directories.clone();
            self.directory_mut(parent)?.tied.extend(others);
        } else {
            self.journal.deleted_bytes += self.get(ino)?.room();
        }
        self.drop_if_unused(ino);
        Ok(())
    }

    /// Renames an entry. An existing target is an error unless `replace` is set.
    pub(super) fn rename(
        &mut self,
        (parent, name): (Ino, &OsStr),
        (new_parent, new_name): (Ino, &OsStr),
        replace: bool,
    ) -> Result<(), Errno> {
        let ino = self.find(parent, name)?;
        let first_step = self.journal.len();
        match self.find(new_parent, new_name) {
            Ok(_) if !replace => return Err(Errno::EEXIST),
            // Two names of one file: POSIX leaves both.
            Ok(same) if same == ino => return Ok(()),
            Ok(_) => self.remove(new_parent, new_name, self.get(ino)?.is_directory())?,
            Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno),
        }
        self.set_entry(parent, name, None)?;
        self.set_entry(new_parent, new_name, Some(ino))?;
        self.journal.merge_from(first_step);
        self.record_entry_change(parent)?;
        self.record_entry_change(new_parent)?;
        if self
            .file(ino)
            .is_ok_and(|it| it.synced.is_some() && !it.was_renamed)
        {
            self.temporaries.note(parent, name.as_ref(), new_name.as_ref());
        }
        let inode = self.touch(ino)?;
        if let Body::File(file) = &mut inode.body {
            file.was_renamed = true;
        }
        if parent != new_parent {
            inode.directories.insert(new_parent);
            if let Body::Directory(directory) = &mut inode.body {
                directory.parent = new_parent;
            }
            self.directory_mut(parent)?.tied.insert(new_parent);
            self.directory_mut(new_parent)?.tied.insert(parent);
        }
        Ok(())
    }

    fn record_entry_change(&mut self, directory: Ino) -> Result<(), Errno> {
        let time = self.time;
        let attributes = &mut self.get_mut(directory)?.attributes;
        (attributes.modified, attributes.changed) = (time, time);
        Ok(())
    }

    /// Records that some metadata of an inode changes.
    fn touch(&mut self, ino: Ino) -> Result<&mut Inode, Errno> {
        let (time, sequence) = (self.time, self.journal.advance());
        let inode = self.get_mut(ino)?;
        (inode.attributes.changed, inode.last_change) = (time, sequence);
        Ok(inode)
    }

    /// Records a change of the metadata that locates a file's data.
    pub(super) fn record_allocation(&mut self, ino: Ino) -> Result<(), Errno> {
        let inode = self.touch(ino)?;
        inode.last_allocation = inode.last_change;
        Ok(())
    }

    /// Changes attributes.
    pub(super) fn set(&mut self, ino: Ino, change: impl FnOnce(&mut Attributes)) -> Result<(), Errno> {
        let attributes = &mut self.touch(ino)?.attributes;
        let Attributes { mode, owner, .. } = *attributes;
        change(attributes);
        match (attributes.mode, attributes.owner) == (mode, owner) {
            true => Ok(()),
            false => self.record(ino, Undo::Access { ino, mode, owner }),
        }
    }

    /// Reads up to `size` bytes. The access time follows Linux's default (`relatime`): it is updated once after each
    /// modification, and once a day.
    pub(super) fn read(&mut self, ino: Ino, at: u64, size: usize) -> Result<Vec<u8>, Errno> {
        let time = self.time;
        let attributes = &mut self.get_mut(ino)?.attributes;
        let age = time.duration_since(attributes.accessed).unwrap_or_default();
        if attributes.accessed <= attributes.modified || age > ATIME_INTERVAL {
            attributes.accessed = time;
            self.get_mut(ino)?.last_change = self.journal.advance();
        }
        Ok(self
            .file(ino)?
            .now
            .read(usize::try_from(at).unwrap_or(usize::MAX), size))
    }

    /// Writes `bytes` at offset `at`, extending the file if necessary.
    pub(super) fn write(&mut self, ino: Ino, at: u64, bytes: &[u8]) -> Result<(), Errno> {
        if bytes.is_empty() {
            return Ok(());
        }
        let end = at.checked_add(bytes.len() as u64).ok_or(Errno::EFBIG)?;
        self.grow(ino, end)?;
        let at = usize::try_from(at).map_err(|_| Errno::EFBIG)?;
        let bytes = bytes.to_vec();
        self.change(ino, Change::Write { at, bytes })
    }

    /// Truncates a file, or extends it with zeros.
    pub(super) fn resize(&mut self, ino: Ino, len: u64) -> Result<(), Errno> {
        self.grow(ino, len)?;
        let before = self.file(ino)?.now.len() as u64;
        let size = usize::try_from(len).map_err(|_| Errno::EFBIG)?;
        self.change(ino, Change::Resize(size))?;
        self.used -= before.saturating_sub(len);
        Ok(())
    }

    /// Makes a range of a file read as zeros.
    pub(super) fn deallocate(&mut self, ino: Ino, range: Range<usize>) -> Result<(), Errno> {
        self.change(ino, Change::Deallocate(range))
    }

    fn change(&mut self, ino: Ino, change: Change) -> Result<(), Errno> {
        let (sequence, is_write) = (self.journal.advance(), matches!(change, Change::Write { .. }));
        self.file_mut(ino)?.change(sequence, change);
        if !is_write {
            self.record(
                ino,
                Undo::Extent {
                    file: ino,
                    change: sequence,
                },
            )?;
            self.record_allocation(ino)?;
        }
        let time = self.time;
        self.set(ino, |attributes| attributes.modified = time)
    }

    /// Accounts for the space that a file needs to extend to `end`.
    fn grow(&mut self, ino: Ino, end: u64) -> Result<(), Errno> {
        let more = end.saturating_sub(self.file(ino)?.now.len() as u64);
        let used = self.used.saturating_add(more);
        if used > self.capacity {
            self.has_overflowed = true;
            return Err(Errno::ENOSPC);
        }
        self.used = used;
        Ok(())
    }

    /// Replaces both the visible and the durable content of a file, to inject corruption. Returns the previous content.
    pub(super) fn replace(&mut self, ino: Ino, content: Content) -> Result<Content, Errno> {
        self.commit();
        let file = self.file_mut(ino)?;
        file.unsynced.clear();
        file.durable.clone_from(&content);
        let before = std::mem::replace(&mut file.now, content);
        self.used = self.inodes.values().map(Inode::room).sum();
        Ok(before)
    }
}
