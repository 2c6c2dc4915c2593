//! The metadata journal of [`Model::Journaled`](super::Model::Journaled): the uncommitted changes, in order.
//!
//! It is an undo log. A commit discards a prefix of it, and a power failure rolls back a suffix.

use std::ffi::{OsStr, OsString};

use nix::errno::Errno;

use super::image::Image;
use super::inode::{Ino, Owner};

/// The journal is committed without a sync when it has this many transactions.
const TRANSACTIONS_MAX: usize = 100_000;
/// Deleted files stay in memory while a power failure could bring them back, up to this many bytes.
pub(super) const DELETED_BYTES_MAX: u64 = 256 << 20;

/// The position of a change among all changes of a disk's data and metadata. The first is 1.
pub(super) type Sequence = u64;

/// One step of a metadata change, with what it replaced.
#[derive(Debug)]
pub(super) enum Undo {
    /// A directory entry was added, replaced or removed.
    Entry {
        directory: Ino,
        name: OsString,
        before: Option<Ino>,
    },
    /// A file was resized, or a range of it was deallocated, by its unsynced change with this number.
    Extent { file: Ino, change: Sequence },
    /// Permissions or ownership changed.
    Access { ino: Ino, mode: u16, owner: Owner },
}

/// The metadata changes that may not be durable yet.
#[derive(Debug, Default)]
pub(super) struct Journal {
    /// Oldest first. Each is atomic.
    transactions: Vec<(Sequence, Vec<Undo>)>,
    /// The disk's latest change.
    pub(super) last: Sequence,
    /// All metadata changes up to this one are durable.
    pub(super) committed: Sequence,
    /// The size of the files that were deleted since the last checkpoint.
    pub(super) deleted_bytes: u64,
}

impl Journal {
    pub(super) fn len(&self) -> usize {
        self.transactions.len()
    }

    /// Numbers a new change.
    pub(super) fn advance(&mut self) -> Sequence {
        self.last += 1;
        self.last
    }

    /// Makes the transactions from `first` on one atomic transaction.
    pub(super) fn merge_from(&mut self, first: usize) {
        let steps: Vec<Undo> = self
            .transactions
            .drain(first..)
            .flat_map(|(_, steps)| steps)
            .collect();
        self.transactions
            .extend((!steps.is_empty()).then_some((self.last, steps)));
    }
}

impl Image {
    /// Records a change to `ino`, unless that belongs to the probes.
    pub(super) fn record(&mut self, ino: Ino, undo: Undo) -> Result<(), Errno> {
        if self.get(ino)?.is_probe {
            return Ok(());
        }
        if let Undo::Entry {
            before: Some(before), ..
        } = undo
        {
            self.get_mut(before)?.links_journaled += 1;
        }
        let sequence = self.journal.advance();
        self.journal.transactions.push((sequence, vec![undo]));
        Ok(())
    }

    /// Sets or removes a directory entry, and records that. The caller adjusts the link counts.
    pub(super) fn set_entry(&mut self, directory: Ino, name: &OsStr, ino: Option<Ino>) -> Result<(), Errno> {
        let before = self.replace_entry(directory, name, ino)?;
        let name = name.to_owned();
        self.record(
            directory,
            Undo::Entry {
                directory,
                name,
                before,
            },
        )
    }

    fn replace_entry(
        &mut self,
        directory: Ino,
        name: &OsStr,
        ino: Option<Ino>,
    ) -> Result<Option<Ino>, Errno> {
        let entries = &mut self.directory_mut(directory)?.now;
        Ok(match ino {
            Some(ino) => entries.insert(name.to_owned(), ino),
            None => entries.remove(name),
        })
    }

    /// Makes every change in the journal durable.
    pub(super) fn commit(&mut self) {
        self.commit_through(self.journal.last);
    }

    /// Makes the changes up to `last` durable.
    pub(super) fn commit_through(&mut self, last: Sequence) {
        let journal = &mut self.journal;
        journal.committed = journal.committed.max(last);
        let count = journal
            .transactions
            .partition_point(|(sequence, _)| *sequence <= last);
        let later = journal.transactions.split_off(count);
        for undo in std::mem::replace(&mut journal.transactions, later)
            .iter()
            .flat_map(|(_, steps)| steps)
        {
            if let Undo::Entry {
                before: Some(before), ..
            } = *undo
            {
                self.inodes
                    .entry(before)
                    .and_modify(|inode| inode.links_journaled -= 1);
                self.drop_if_unused(before);
            }
        }
    }

    /// Makes all directory entries durable under both models when the journal or the deleted files take too much memory. A file
    /// system may do that at any time.
    pub(super) fn checkpoint_if_due(&mut self) -> Result<(), Errno> {
        match self.journal.len() >= TRANSACTIONS_MAX || self.journal.deleted_bytes >= DELETED_BYTES_MAX {
            true => self.checkpoint(),
            false => Ok(()),
        }
    }

    /// Rolls back all transactions but the first `kept`, and returns their number. [`commit`](Self::commit) must follow.
    pub(super) fn roll_back(&mut self, kept: usize) -> u64 {
        let transactions = std::mem::take(&mut self.journal.transactions);
        for undo in transactions[kept..].iter().flat_map(|(_, steps)| steps).rev() {
            // An inode that is gone has no name in any state that a rollback can reach.
            let _ = self.undo(undo);
        }
        self.journal.transactions = transactions;
        (self.journal.len() - kept) as u64
    }

    fn undo(&mut self, undo: &Undo) -> Result<(), Errno> {
        match undo {
            Undo::Entry {
                directory,
                name,
                before,
            } => {
                if let Some(after) = self.replace_entry(*directory, name, *before)? {
                    self.get_mut(after)?.links -= 1;
                }
                if let Some(before) = before {
                    self.get_mut(*before)?.links += 1;
                }
            }
            // Later writes went to blocks that the file does not own without this change.
            Undo::Extent { file, change } => {
                let unsynced = &mut self.file_mut(*file)?.unsynced;
                unsynced.truncate(unsynced.partition_point(|(sequence, _)| sequence < change));
            }
            Undo::Access { ino, mode, owner } => {
                let attributes = &mut self.get_mut(*ino)?.attributes;
                (attributes.mode, attributes.owner) = (*mode, *owner);
            }
        }
        Ok(())
    }
}
