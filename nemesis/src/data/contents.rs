//! The contents of a file, in memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

const ZEROS: [u8; 4096] = [0; 4096];

/// The contents of a file. Trailing zeros are not stored, because many servers preallocate their logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Contents {
    /// The bytes up to the last that is not zero.
    bytes: Vec<u8>,
    len: u64,
}

impl Contents {
    fn new(mut bytes: Vec<u8>, len: u64) -> Self {
        while bytes.ends_with(&ZEROS) {
            bytes.truncate(bytes.len() - ZEROS.len());
        }
        bytes.truncate(
            bytes
                .iter()
                .rposition(|byte| *byte != 0)
                .map_or(0, |last| last + 1),
        );
        bytes.shrink_to_fit();
        Self { bytes, len }
    }

    pub(crate) fn read(path: &Path) -> io::Result<Self> {
        let bytes = std::fs::read(path)?;
        let len = bytes.len() as u64;
        Ok(Self::new(bytes, len))
    }

    /// Overwrites an existing file, which keeps its owner, its links and its modification time. The file is synced, so
    /// that a later power failure does not revert it.
    pub(super) fn write(&self, path: &Path) -> io::Result<()> {
        let file = File::options().write(true).open(path)?;
        let modified = file.metadata()?.modified()?;
        file.write_all_at(&self.bytes, 0)?;
        file.set_len(self.used())?;
        file.set_len(self.len)?;
        file.set_modified(modified)?;
        file.sync_all()
    }

    /// The size of the file.
    pub(crate) fn size(&self) -> u64 {
        self.len
    }

    /// The size without trailing zeros.
    pub(crate) fn used(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Its first bytes that differ from `other`, with their offset.
    pub(super) fn first_difference(&self, other: &Self) -> Option<(u64, Vec<u8>)> {
        const BYTES_MAX: usize = 16;
        let offset = self
            .bytes
            .iter()
            .zip(&other.bytes)
            .position(|(own, other)| own != other)?;
        Some((
            offset as u64,
            self.bytes[offset..].iter().take(BYTES_MAX).copied().collect(),
        ))
    }

    /// These contents with one bit flipped. `offset` must be less than [`used`](Self::used).
    pub(crate) fn flipped(&self, offset: u64, bit: u64) -> Self {
        let mut bytes = self.bytes.clone();
        bytes[offset as usize] ^= 1 << bit;
        Self::new(bytes, self.len)
    }

    /// The first `len` bytes, which must be fewer than [`used`](Self::used).
    pub(crate) fn truncated(&self, len: u64) -> Self {
        Self::new(self.bytes[..len as usize].to_vec(), len)
    }
}
