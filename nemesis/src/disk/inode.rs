//! Inodes: files, directories, symbolic links, sockets and pipes.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::ops::Range;
use std::path::PathBuf;
use std::time::SystemTime;

use rand_chacha::ChaCha8Rng;

use super::content::Content;
use super::journal::Sequence;
use super::power::{Discarded, Tail};
use crate::rng;

/// An inode number. Numbers are never reused.
pub(super) type Ino = u64;

/// The unit that a disk writes atomically, in bytes.
pub(super) const SECTOR: usize = 512;

/// A file, directory, symbolic link, socket or pipe.
#[derive(Debug)]
pub(super) struct Inode {
    pub(super) body: Body,
    pub(super) attributes: Attributes,
    pub(super) durable_attributes: Attributes,
    /// The number of links that programs see, and the number that are durable.
    pub(super) links: u32,
    pub(super) links_durable: u32,
    /// Names that a rollback of the journal would restore.
    pub(super) links_journaled: u32,
    /// The last change of any of its metadata, including its times and names. fsync must commit it.
    pub(super) last_change: Sequence,
    /// Its creation, or its last truncation or fallocate(2). fdatasync must commit it too.
    pub(super) last_allocation: Sequence,
    /// Whether it belongs to the harness's probes. They bypass the journal, so that they do not change what a node loses.
    pub(super) is_probe: bool,
    /// Every directory that has ever linked to it.
    pub(super) directories: BTreeSet<Ino>,
    pub(super) opens: u64,
    /// The kernel's lookup count.
    pub(super) lookups: u64,
}

#[derive(Debug)]
pub(super) enum Body {
    File(File),
    Directory(Directory),
    /// A symbolic link and its target, which never changes.
    Link(PathBuf),
    /// A Unix socket. Its traffic passes only through the kernel.
    Socket,
    /// A named pipe, likewise.
    Pipe,
}

/// The owner of an inode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) user: u32,
    pub(super) group: u32,
}

/// The attributes that `stat` returns, except the size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Attributes {
    pub(super) mode: u16,
    pub(super) owner: Owner,
    pub(super) accessed: SystemTime,
    pub(super) modified: SystemTime,
    pub(super) changed: SystemTime,
}

#[derive(Debug, Default)]
pub(super) struct File {
    pub(super) now: Content,
    pub(super) durable: Content,
    /// The changes from `durable` to `now`.
    pub(super) unsynced: Vec<(Sequence, Change)>,
    /// When the node last synced it.
    pub(super) synced: Option<SystemTime>,
    pub(super) was_renamed: bool,
    /// How many of its unsynced bytes survived the last power failure.
    pub(super) survived: usize,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Write { at: usize, bytes: Vec<u8> },
    Resize(usize),
    Deallocate(Range<usize>),
}

#[derive(Debug, Default)]
pub(super) struct Directory {
    pub(super) now: BTreeMap<OsString, Ino>,
    pub(super) durable: BTreeMap<OsString, Ino>,
    pub(super) parent: Ino,
    /// The directories whose entries become durable together with this one's.
    pub(super) tied: BTreeSet<Ino>,
}

impl Inode {
    pub(super) fn new(body: Body, mode: u16, owner: Owner, time: SystemTime) -> Self {
        let attributes = Attributes {
            mode,
            owner,
            accessed: time,
            modified: time,
            changed: time,
        };
        Self {
            body,
            attributes,
            // An inode with a durable name always has a mode and an owner.
            durable_attributes: attributes,
            links: 0,
            links_durable: 0,
            links_journaled: 0,
            last_change: 0,
            last_allocation: 0,
            is_probe: false,
            directories: BTreeSet::new(),
            opens: 0,
            lookups: 0,
        }
    }

    pub(super) fn len(&self) -> u64 {
        match &self.body {
            Body::File(file) => file.now.len() as u64,
            Body::Link(target) => target.as_os_str().len() as u64,
            Body::Directory(_) | Body::Socket | Body::Pipe => 0,
        }
    }

    /// The disk space that it uses, in bytes.
    pub(super) fn room(&self) -> u64 {
        match &self.body {
            Body::File(_) => self.len(),
            _ => 0,
        }
    }

    pub(super) fn is_directory(&self) -> bool {
        matches!(self.body, Body::Directory(_))
    }
}

impl Change {
    fn apply(&self, content: &mut Content) {
        match self {
            Self::Write { at, bytes } => content.write(*at, bytes),
            Self::Resize(len) => content.resize(*len),
            Self::Deallocate(range) => content.clear(range),
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Write { bytes, .. } => bytes.len(),
            Self::Resize(_) | Self::Deallocate(_) => 0,
        }
    }
}

impl File {
    /// Makes the changes up to `last` durable. Returns whether a write among them extended the file or needed a new
    /// block. ext4 and XFS allocate blocks at writeback, so an earlier commit does not include that metadata.
    pub(super) fn sync(&mut self, last: Sequence) -> bool {
        let count = self.unsynced.partition_point(|(sequence, _)| *sequence <= last);
        let mut has_allocated = false;
        for (_, change) in self.unsynced.drain(..count) {
            if let Change::Write { at, bytes } = &change {
                has_allocated |= !self.durable.is_allocated(*at..at + bytes.len());
            }
            change.apply(&mut self.durable);
        }
        has_allocated
    }

    pub(super) fn change(&mut self, sequence: Sequence, change: Change) {
        change.apply(&mut self.now);
        self.unsynced.push((sequence, change));
    }

    /// The number of bytes that were written since the last sync.
    pub(super) fn unsynced_bytes(&self) -> usize {
        self.unsynced.iter().map(|(_, change)| change.bytes()).sum()
    }

    /// A power failure under the journaled model, after the journal was rolled back: the remaining changes of length are durable, and
    /// each written sector is old or new. Returns the number of written bytes that survive.
    pub(super) fn lose_sectors(&mut self, tail: Tail, rng: &mut ChaCha8Rng) -> usize {
        if self.unsynced.is_empty() && self.now == self.durable {
            return 0;
        }
        let mut new = self.durable.clone();
        // The bytes written to each sector.
        let mut dirty = BTreeMap::<usize, usize>::new();
        for (_, change) in std::mem::take(&mut self.unsynced) {
            change.apply(&mut new);
            let Change::Write { at, bytes } = change else {
                change.apply(&mut self.durable);
                continue;
            };
            let end = at + bytes.len();
            for start in (at - at % SECTOR..end).step_by(SECTOR) {
                *dirty.entry(start).or_default() += end.min(start + SECTOR) - at.max(start);
            }
        }
        dirty.split_off(&new.len());
        let mut written: Vec<(usize, usize)> = dirty.into_iter().collect();
        match tail {
            Tail::Lost => written.clear(),
            // Independent choices alone would almost never leave a long write intact up to some point.
            Tail::Torn if written.len() > 1 && rng::below(2, rng) == 0 => {
                written.truncate(rng::below(written.len() as u64, rng) as usize);
            }
            Tail::Torn => written.retain(|_| rng::below(2, rng) == 0),
        }
        for (start, _) in &written {
            self.durable.write(*start, &new.read(*start, SECTOR));
        }
        self.now.clone_from(&self.durable);
        written.iter().map(|(_, bytes)| bytes).sum()
    }

    /// A power failure under the strict model: at most a prefix of the unsynced changes survives.
    pub(super) fn lose_bytes(&mut self, tail: Tail, rng: &mut ChaCha8Rng, lost: &mut Discarded) {
        let total = self.unsynced_bytes();
        let mut left = match tail {
            // A torn write loses at least one byte.
            Tail::Torn if total > 0 => rng::below(total as u64, rng) as usize,
            Tail::Lost | Tail::Torn => 0,
        };
        lost.bytes += (total - left) as u64;
        lost.kept += left as u64;
        self.survived = left;
        let mut last = None;
        for (_, change) in std::mem::take(&mut self.unsynced) {
            if left == 0 {
                break;
            }
            match change {
                Change::Write { at, mut bytes } => {
                    bytes.truncate(left);
                    left -= bytes.len();
                    last = Some(at + bytes.len() - 1);
                    Change::Write { at, bytes }.apply(&mut self.durable);
                }
                other => other.apply(&mut self.durable),
            }
        }
        if let Some(at) = last.filter(|at| *at < self.durable.len())
            && rng::below(2, rng) == 0
        {
            self.durable.flip(at, rng::below(8, rng));
            lost.garbled += 1;
        }
        self.now.clone_from(&self.durable);
    }
}
