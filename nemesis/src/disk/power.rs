//! What syncing makes durable, and what a power failure leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;

use nix::errno::Errno;
use rand_chacha::ChaCha8Rng;

use super::image::Image;
use super::inode::{Body, File, Ino, Inode};
use super::journal::Sequence;
use crate::rng;

/// What a power failure does to unsynced data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tail {
    /// All of it is lost.
    Lost,
    /// A random part of it survives, as the [`Model`] allows.
    Torn,
}

/// The guarantees of a disk in a power failure. The [module](super) describes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Model {
    /// What ext4 and XFS guarantee on a disk with atomic 512-byte sectors.
    Journaled,
    /// Only what POSIX guarantees, on a disk that can tear a write at any byte and corrupt that byte.
    Strict,
}

/// What a power failure discarded, not counting the probes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Discarded {
    /// Unsynced bytes that were discarded.
    pub bytes: u64,
    /// Metadata changes that were rolled back. The strict model counts directory entries only.
    pub metadata: u64,
    /// Unsynced bytes that survived.
    pub kept: u64,
    /// Files whose last surviving byte was corrupted, under the strict model.
    pub garbled: u64,
}

/// The system call that syncs an inode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncCall {
    Fsync,
    /// It omits the attributes, except the length.
    Fdatasync,
}

impl Image {
    /// Makes the content of a file, or the entries of a directory, durable. The call began after the change `last`.
    ///
    /// As on ext4, it commits the journal only if it needs an uncommitted change, and always for a directory.
    pub(super) fn sync_through(&mut self, ino: Ino, call: SyncCall, last: Sequence) -> Result<(), Errno> {
        if let Some(index) = self.pending_syncs.iter().position(|it| *it == ino) {
            self.pending_syncs.swap_remove(index);
        }
        let (time, committed) = (self.time, self.journal.committed);
        let inode = self.get_mut(ino)?;
        let needed = match call {
            SyncCall::Fsync => {
                inode.durable_attributes = inode.attributes;
                inode.last_change
            }
            SyncCall::Fdatasync => inode.last_allocation,
        };
        let is_probe = inode.is_probe;
        let commits = if let Body::File(file) = &mut inode.body {
            file.synced = Some(time);
            file.sync(last) || needed > committed
        } else {
            self.sync_directories(vec![ino])?;
            true
        };
        self.syncs += u64::from(!is_probe);
        if commits && !is_probe {
            self.commit_through(last);
        }
        Ok(())
    }

    /// Makes everything durable, except the content of the probes.
    pub(super) fn settle(&mut self) -> Result<(), Errno> {
        self.settle_through(self.journal.last)
    }

    fn settle_through(&mut self, last: Sequence) -> Result<(), Errno> {
        for inode in self.inodes.values_mut().filter(|inode| !inode.is_probe) {
            if let Body::File(file) = &mut inode.body {
                file.sync(last);
            }
        }
        self.checkpoint_through(last)
    }

    /// A node's syncfs(2), which began after the change `last`.
    pub(super) fn sync_all(&mut self, last: Sequence) -> Result<(), Errno> {
        self.syncs += 1;
        for inode in self.inodes.values_mut() {
            if let Body::File(file) = &mut inode.body {
                file.synced = Some(self.time);
            }
        }
        self.settle_through(last)
    }

    /// Makes all directory entries and attributes durable under both models, and frees deleted files.
    pub(super) fn checkpoint(&mut self) -> Result<(), Errno> {
        self.checkpoint_through(self.journal.last)
    }

    /// The strict model does not record the order of metadata changes, so it keeps those after `last` too.
    fn checkpoint_through(&mut self, last: Sequence) -> Result<(), Errno> {
        self.commit_through(last);
        self.journal.deleted_bytes = 0;
        let mut directories = Vec::new();
        for (ino, inode) in &mut self.inodes {
            inode.durable_attributes = inode.attributes;
            directories.extend(inode.is_directory().then_some(*ino));
        }
        self.sync_directories(directories)
    }

    /// Makes the entries of these directories durable, and those of all directories tied to them.
    fn sync_directories(&mut self, mut directories: Vec<Ino>) -> Result<(), Errno> {
        let mut synced = BTreeSet::new();
        while let Some(ino) = directories.pop() {
            // Syncing a directory frees the inodes that were no longer linked in it.
            if synced.insert(ino) && self.inodes.contains_key(&ino) {
                directories.extend(std::mem::take(&mut self.directory_mut(ino)?.tied));
                self.sync_names(ino)?;
            }
        }
        Ok(())
    }

    fn sync_names(&mut self, ino: Ino) -> Result<(), Errno> {
        let directory = self.directory_mut(ino)?;
        if directory.now == directory.durable {
            return Ok(());
        }
        let now: Vec<Ino> = directory.now.values().copied().collect();
        let before = std::mem::replace(&mut directory.durable, directory.now.clone());
        for ino in now {
            self.get_mut(ino)?.links_durable += 1;
        }
        for ino in before.into_values() {
            if let Some(inode) = self.inodes.get_mut(&ino) {
                inode.links_durable -= 1;
            }
            self.drop_if_unused(ino);
        }
        Ok(())
    }

    /// Power fails and returns: only what survives under `model` remains. Nothing may be using the disk.
    pub(super) fn lose_power(
        &mut self,
        model: Model,
        tail: Tail,
        rng: &mut ChaCha8Rng,
    ) -> Result<Discarded, Errno> {
        self.epoch += 1;
        self.pending_syncs.clear();
        let lost = match model {
            Model::Journaled => self.recover_journaled(tail, rng),
            Model::Strict => self.recover_strict(tail, rng),
        };
        let parents: Vec<(Ino, Ino)> = self
            .inodes
            .iter()
            .filter_map(|(ino, inode)| match &inode.body {
                Body::Directory(directory) => Some(directory.now.values().map(|child| (*child, *ino))),
                _ => None,
            })
            .flatten()
            .collect();
        for (child, parent) in parents {
            if let Ok(directory) = self.directory_mut(child) {
                directory.parent = parent;
            }
        }
        self.used = self.inodes.values().map(Inode::room).sum();
        self.checkpoint()?;
        let all: Vec<Ino> = self.inodes.keys().copied().collect();
        for ino in all {
            self.drop_if_unused(ino);
        }
        Ok(lost)
    }

    fn recover_journaled(&mut self, tail: Tail, rng: &mut ChaCha8Rng) -> Discarded {
        let of_node = self.inodes.iter().filter(|(_, inode)| !inode.is_probe);
        let files = of_node.filter_map(|(ino, _)| self.file(*ino).ok());
        let unsynced: usize = files.map(File::unsynced_bytes).sum();
        let committed = match tail {
            Tail::Lost => 0,
            Tail::Torn => rng::between(0, self.journal.len() as u64, rng) as usize,
        };
        let metadata = self.roll_back(committed);
        let mut kept = 0;
        for inode in self.inodes.values_mut() {
            if let Body::File(file) = &mut inode.body {
                file.survived = file.lose_sectors(tail, rng);
                kept += if inode.is_probe { 0 } else { file.survived };
            }
        }
        Discarded {
            bytes: (unsynced - kept) as u64,
            metadata,
            kept: kept as u64,
            garbled: 0,
        }
    }

    fn recover_strict(&mut self, tail: Tail, rng: &mut ChaCha8Rng) -> Discarded {
        let mut lost = Discarded::default();
        for inode in self.inodes.values_mut() {
            inode.links = inode.links_durable;
            match &mut inode.body {
                Body::File(file) if inode.is_probe => file.lose_bytes(tail, rng, &mut Discarded::default()),
                Body::File(file) => file.lose_bytes(tail, rng, &mut lost),
                Body::Directory(directory) => {
                    lost.metadata += changed_names(&directory.now, &directory.durable);
                    directory.now.clone_from(&directory.durable);
                    directory.tied.clear();
                }
                // These cannot be synced: their attributes are as durable as their names.
                Body::Link(_) | Body::Socket | Body::Pipe => continue,
            }
            inode.attributes = inode.durable_attributes;
        }
        lost
    }
}

/// The number of entries that differ between two directories.
fn changed_names(a: &BTreeMap<OsString, Ino>, b: &BTreeMap<OsString, Ino>) -> u64 {
    let names: BTreeSet<&OsString> = a.keys().chain(b.keys()).collect();
    names
        .into_iter()
        .filter(|name| a.get(*name) != b.get(*name))
        .count() as u64
}
