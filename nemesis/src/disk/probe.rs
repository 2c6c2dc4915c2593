//! Probes that observe a disk through the kernel, as any program would, using files next to the node's directory.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use super::inode::SECTOR;
use super::{Disk, in_private_fd_table};

/// The part of the probe file that is synced.
const SYNCED: &[u8] = b"this was synced";
/// The part that is not. It spans so many sectors that a torn write practically never keeps them all.
const UNSYNCED: &[u8] = &[b'u'; 64 * SECTOR];

/// A file of which a part is synced and a part is not.
#[derive(Debug)]
pub struct ProbeFile {
    path: PathBuf,
}

impl Disk {
    /// Writes a probe file that later shows whether power has failed.
    ///
    /// # Errors
    /// If the file cannot be written, for example because of another disk fault.
    pub fn write_probe_file(&self) -> io::Result<ProbeFile> {
        let path = self.root.join("planted");
        in_private_fd_table(|| {
            let mut file = File::create(&path)?;
            file.write_all(SYNCED)?;
            file.sync_all()?;
            File::open(&self.root)?.sync_all()?;
            file.write_all(UNSYNCED)
        })?;
        Ok(ProbeFile { path })
    }

    /// Writes a small file and syncs it. Returns how long the sync took.
    ///
    /// # Errors
    /// If the disk rejects a request.
    pub fn sync_once(&self) -> io::Result<Duration> {
        in_private_fd_table(|| {
            let mut file = OpenOptions::new()
                .create(true)
                .append(true)
                .open(self.root.join("synced"))?;
            file.write_all(b".")?;
            let started = Instant::now();
            file.sync_all()?;
            Ok(started.elapsed())
        })
    }
}

impl ProbeFile {
    /// Whether the file proves a power failure, with a description: the synced part is intact, and the unsynced part is not.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn check(&self) -> io::Result<(bool, String)> {
        let found = in_private_fd_table(|| fs::read(&self.path))?;
        let kept = found.starts_with(SYNCED);
        let rest = found.iter().skip(SYNCED.len());
        let rest = rest.filter(|byte| **byte == UNSYNCED[0]).count();
        Ok((
            kept && rest < UNSYNCED.len(),
            format!(
                "a probe file {} its {} synced bytes, and kept {rest} of its {} unsynced bytes",
                if kept { "kept" } else { "lost" },
                SYNCED.len(),
                UNSYNCED.len()
            ),
        ))
    }
}
