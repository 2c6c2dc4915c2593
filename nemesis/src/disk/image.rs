//! The content of a disk, twice: as programs see it, and as it would be found after a power failure.
//!
//! Pure data, without a kernel or a clock, so that the model can be tested by itself. See the [module](super) for what
//! it promises.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use nix::errno::Errno;

use super::content::Content;
use super::inode::{Attributes, Body, Change, File, Folder, Ino, Inode, Owner};
use super::journal::{Journal, Undo};

/// The folder that all else is in.
pub(super) const ROOT: Ino = 1;
/// The longest name, in bytes, as on most file systems.
pub(super) const NAME_MAX: usize = 255;
/// How many files, folders and others there can be.
pub(super) const INODES_MAX: usize = 1 << 20;
/// The mode of a folder whose group is that of all that is made in it (`S_ISGID`).
const GROUP_STICKS: u16 = 0o2000;
/// How old the time of the last reading may become before it is noted anew, though nothing has changed since.
const READ_NOTED_EVERY: Duration = Duration::from_secs(24 * 3600);

/// All that is on a disk.
#[derive(Debug)]
pub(super) struct Image {
    pub(super) inodes: BTreeMap<Ino, Inode>,
    next: Ino,
    pub(super) used: u64,
    capacity: u64,
    pub(super) journal: Journal,
    /// How often power has failed. What was opened before the last time is open no more.
    pub(super) epoch: u64,
    /// What time it is, as whoever asks for something has said before.
    pub(super) time: SystemTime,
}

impl Image {
    /// An empty disk that holds at most `capacity` bytes.
    pub(super) fn new(capacity: u64) -> Self {
        let time = SystemTime::UNIX_EPOCH;
        let root = Body::Folder(Folder::default());
        let mut root = Inode::new(root, 0o755, Owner::default(), time);
        (root.links, root.links_durable) = (1, 1);
        Self {
            inodes: BTreeMap::from([(ROOT, root)]),
            next: ROOT + 1,
            used: 0,
            capacity,
            journal: Journal::default(),
            epoch: 0,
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

    pub(super) fn folder(&self, ino: Ino) -> Result<&Folder, Errno> {
        match &self.get(ino)?.body {
            Body::Folder(folder) => Ok(folder),
            _ => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn folder_mut(&mut self, ino: Ino) -> Result<&mut Folder, Errno> {
        match &mut self.get_mut(ino)?.body {
            Body::Folder(folder) => Ok(folder),
            _ => Err(Errno::ENOTDIR),
        }
    }

    pub(super) fn file(&self, ino: Ino) -> Result<&File, Errno> {
        match &self.get(ino)?.body {
            Body::File(file) => Ok(file),
            Body::Folder(_) => Err(Errno::EISDIR),
            _ => Err(Errno::EINVAL),
        }
    }

    pub(super) fn file_mut(&mut self, ino: Ino) -> Result<&mut File, Errno> {
        match &mut self.get_mut(ino)?.body {
            Body::File(file) => Ok(file),
            Body::Folder(_) => Err(Errno::EISDIR),
            _ => Err(Errno::EINVAL),
        }
    }

    /// The number behind a name.
    pub(super) fn find(&self, parent: Ino, name: &OsStr) -> Result<Ino, Errno> {
        if name.len() > NAME_MAX {
            return Err(Errno::ENAMETOOLONG);
        }
        self.folder(parent)?.now.get(name).copied().ok_or(Errno::ENOENT)
    }

    /// Every file that programs see below `folder`, with its path from there.
    pub(super) fn files_below(&self, folder: Ino) -> Vec<(Ino, PathBuf)> {
        let (mut found, mut folders) = (Vec::new(), vec![(folder, PathBuf::new())]);
        while let Some((folder, path)) = folders.pop() {
            let entries = self.folder(folder).map(|folder| &folder.now);
            for (name, ino) in entries.into_iter().flatten() {
                match self.inodes.get(ino).map(|inode| &inode.body) {
                    Some(Body::Folder(_)) => folders.push((*ino, path.join(name))),
                    Some(Body::File(_)) => found.push((*ino, path.join(name))),
                    _ => {}
                }
            }
        }
        found
    }

    /// The paths of those that are open or mapped.
    pub(super) fn open_files_below(&self, folder: Ino) -> Vec<PathBuf> {
        let files = self.files_below(folder).into_iter();
        let open = files.filter(|(ino, _)| self.get(*ino).is_ok_and(|inode| inode.opens > 0));
        open.map(|(_, path)| path).collect()
    }

    /// The kernel was told of it.
    pub(super) fn looked_up(&mut self, ino: Ino) {
        if let Some(inode) = self.inodes.get_mut(&ino) {
            inode.lookups += 1;
        }
    }

    /// The kernel has forgotten it so many times.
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

    /// Forgets what has no name and no user any more; of a folder, also the names that were durable in it.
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
            if let Some(Body::Folder(folder)) = self.inodes.remove(&ino).map(|inode| inode.body) {
                for child in folder.now.into_values() {
                    self.inodes.entry(child).and_modify(|inode| inode.links -= 1);
                    maybe.push(child);
                }
                for child in folder.durable.into_values() {
                    self.inodes
                        .entry(child)
                        .and_modify(|inode| inode.links_durable -= 1);
                    maybe.push(child);
                }
            }
        }
    }

    /// Makes something new.
    pub(super) fn make(
        &mut self,
        parent: Ino,
        name: &OsStr,
        mut body: Body,
        mut mode: u16,
        mut owner: Owner,
    ) -> Result<Ino, Errno> {
        if self.inodes.len() >= INODES_MAX {
            return Err(Errno::ENOSPC);
        }
        let above = self.get(parent)?.about;
        if above.mode & GROUP_STICKS != 0 {
            owner.group = above.owner.group;
        }
        if let Body::Folder(folder) = &mut body {
            folder.parent = parent;
            mode |= above.mode & GROUP_STICKS;
        }
        let ino = self.next;
        let mut inode = Inode::new(body, mode, owner, self.time);
        inode.is_probe = self.get(parent)?.is_probe;
        self.inodes.insert(ino, inode);
        let named = self.give_name(ino, parent, name);
        match named {
            Ok(()) => self.next += 1,
            Err(_) => drop(self.inodes.remove(&ino)),
        }
        named.map(|()| ino)
    }

    /// Gives something that is no folder a further name (a hard link).
    pub(super) fn link(&mut self, ino: Ino, parent: Ino, name: &OsStr) -> Result<(), Errno> {
        match self.get(ino)?.is_folder() {
            true => Err(Errno::EPERM),
            false => self.give_name(ino, parent, name),
        }
    }

    fn give_name(&mut self, ino: Ino, parent: Ino, name: &OsStr) -> Result<(), Errno> {
        match self.find(parent, name) {
            Ok(_) => return Err(Errno::EEXIST),
            Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno),
        }
        self.set_entry(parent, name, Some(ino))?;
        self.note_change_of_names(parent)?;
        let time = self.time;
        let inode = self.get_mut(ino)?;
        inode.links += 1;
        inode.folders.insert(parent);
        inode.about.changed = time;
        Ok(())
    }

    /// Removes a name; of a folder only if it is empty.
    pub(super) fn remove(&mut self, parent: Ino, name: &OsStr, is_folder: bool) -> Result<(), Errno> {
        let ino = self.find(parent, name)?;
        match (&self.get(ino)?.body, is_folder) {
            (Body::Folder(folder), true) if !folder.now.is_empty() => return Err(Errno::ENOTEMPTY),
            (Body::Folder(_), true) => {}
            (_, true) => return Err(Errno::ENOTDIR),
            (Body::Folder(_), false) => return Err(Errno::EISDIR),
            _ => {}
        }
        self.set_entry(parent, name, None)?;
        self.note_change_of_names(parent)?;
        let time = self.time;
        let inode = self.get_mut(ino)?;
        inode.links -= 1;
        inode.about.changed = time;
        if inode.links > 0 {
            // Its other names are durable no later than that this one is gone: who gives a file a new name and then removes
            // the old one has it under one of them, as after a rename.
            let others = inode.folders.clone();
            self.folder_mut(parent)?.tied.extend(others);
        } else {
            self.journal.deleted_bytes += self.get(ino)?.room();
        }
        self.drop_if_unused(ino);
        Ok(())
    }

    /// Gives something another name, in the place of what has that name, unless it must not `replace` anything.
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
            Ok(_) => self.remove(new_parent, new_name, self.get(ino)?.is_folder())?,
            Err(Errno::ENOENT) => {}
            Err(errno) => return Err(errno),
        }
        self.set_entry(parent, name, None)?;
        self.set_entry(new_parent, new_name, Some(ino))?;
        self.journal.merge_from(first_step);
        self.note_change_of_names(parent)?;
        self.note_change_of_names(new_parent)?;
        let time = self.time;
        let inode = self.get_mut(ino)?;
        inode.about.changed = time;
        if parent != new_parent {
            inode.folders.insert(new_parent);
            if let Body::Folder(folder) = &mut inode.body {
                folder.parent = new_parent;
            }
            self.folder_mut(parent)?.tied.insert(new_parent);
            self.folder_mut(new_parent)?.tied.insert(parent);
        }
        Ok(())
    }

    fn note_change_of_names(&mut self, folder: Ino) -> Result<(), Errno> {
        let time = self.time;
        let about = &mut self.get_mut(folder)?.about;
        (about.modified, about.changed) = (time, time);
        Ok(())
    }

    /// Changes attributes.
    pub(super) fn set(&mut self, ino: Ino, change: impl FnOnce(&mut Attributes)) -> Result<(), Errno> {
        let time = self.time;
        let about = &mut self.get_mut(ino)?.about;
        let Attributes { mode, owner, .. } = *about;
        change(about);
        about.changed = time;
        match (about.mode, about.owner) == (mode, owner) {
            true => Ok(()),
            false => self.record(ino, Undo::Access { ino, mode, owner }),
        }
    }

    /// What lies there, or less at the end of the file. When it was read is noted as by default on Linux (`relatime`): once
    /// after each change, and once a day.
    pub(super) fn read(&mut self, ino: Ino, at: u64, size: usize) -> Result<Vec<u8>, Errno> {
        let time = self.time;
        let about = &mut self.get_mut(ino)?.about;
        let age = time.duration_since(about.accessed).unwrap_or_default();
        if about.accessed <= about.modified || age > READ_NOTED_EVERY {
            about.accessed = time;
        }
        Ok(self
            .file(ino)?
            .now
            .read(usize::try_from(at).unwrap_or(usize::MAX), size))
    }

    /// Writes.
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

    /// Cuts a file, or appends zeros to it.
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
        if !matches!(change, Change::Write { .. }) {
            let index = self.file(ino)?.unsynced.len();
            self.record(ino, Undo::Extent { file: ino, index })?;
        }
        self.file_mut(ino)?.change(change);
        let time = self.time;
        self.set(ino, |about| about.modified = time)
    }

    /// Accounts for a file's growth to `end`, if it is one.
    fn grow(&mut self, ino: Ino, end: u64) -> Result<(), Errno> {
        let more = end.saturating_sub(self.file(ino)?.now.len() as u64);
        let used = self.used.saturating_add(more);
        if used > self.capacity {
            return Err(Errno::ENOSPC);
        }
        self.used = used;
        Ok(())
    }

    /// Replaces the content of a file on both images, and returns what it was: nobody asked for it.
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
