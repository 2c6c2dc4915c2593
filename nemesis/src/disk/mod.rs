//! A node's disk: a FUSE file system that tracks which data would survive a power failure.
//!
//! # Lifetime
//!
//! A thread of the harness serves the disk, which is mounted below the sandbox's private `/run`. It is therefore
//! invisible outside the sandbox, and disappears however the run ends. Its content is kept in memory so that a power
//! failure can discard it; killing the server of a FUSE file system would break the mount instead. The final content
//! can be [copied](Mount::end) to a directory.
//!
//! # What survives a power failure
//!
//! The disk tracks two models at once, so each power failure can use either.
//!
//! [`Model::Journaled`] is what ext4 and XFS guarantee on a disk with atomic 512-byte sectors:
//!
//! - Synced bytes never change. A file's content is durable once fsync or fdatasync of that file has returned.
//! - Each sector that was written since then is old or new. [`Tail::Lost`] leaves all of them old. [`Tail::Torn`] leaves any
//!   combination, so a later write can survive an earlier one. An appended file ends with its last surviving sector.
//! - Metadata changes (create, link, rename, unlink, truncate, fallocate, chmod, chown) are atomic, and become durable in order, when
//!   a sync commits the journal. [`Tail::Lost`] rolls back all uncommitted ones, [`Tail::Torn`] a random suffix.
//! - As on ext4, a sync of a directory or of the whole disk always commits the journal. A sync of a file does so only if that file
//!   has uncommitted metadata: any for fsync, and its creation, length or allocated blocks for fdatasync.
//!
//! [`Model::Strict`] is only what POSIX guarantees (Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014), on a disk
//! without atomic sectors:
//!
//! - A file's content and length are durable once fsync or fdatasync of that file has returned. Its permissions, owner and times need
//!   fsync.
//! - A directory entry is durable once fsync of its directory has returned. Syncing the file is not enough. A rename is atomic, also
//!   between two directories, and a file that always had a name keeps one.
//! - [`Tail::Torn`] keeps a prefix of each file's unsynced writes, cut at any byte. Half of the time it flips a bit in the last byte
//!   of that prefix, even if the write had only repeated a synced byte.
//!
//! Under both models, a sync covers only the writes that preceded its start. Data does not become durable with time, and descriptors
//! from before a power failure are invalid after it.
//!
//! # What counts as a sync
//!
//! The kernel sends fsync, fdatasync, `msync(MS_SYNC)` and writes with `O_SYNC` or `O_DSYNC` as FUSE sync requests. It does not send
//! sync(2) and syncfs(2), so [`Disk::spawn`] intercepts them. `O_DIRECT` and `sync_file_range` guarantee no durability.
//!
//! After a failed fsync, the data stays unsynced, and the next fsync syncs it. Linux discards it instead (Rebello et
//! al., "Can Applications Recover from fsync Failures?", USENIX ATC 2020). No system that recovers from what it reads
//! back survives that, so modeling it would blame every system for the kernel's behavior.

mod content;
mod exits;
mod export;
mod fd_table;
mod fuse;
mod image;
mod inode;
mod journal;
mod losses;
mod power;
mod probe;
mod state;
mod syncfs;
mod temporaries;
#[cfg(test)]
mod tests;
mod watch;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use fuser::{BackgroundSession, Config, MountOption, SessionACL};
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::stat::Mode;
use nix::sys::statvfs::statvfs;
use std::os::fd::AsRawFd as _;

pub(crate) use exits::GracePeriod;
use fd_table::in_private_fd_table;
pub use losses::{DATA_LOSS, NO_SYNC};
pub use power::{Discarded, Model, Tail};
pub use probe::ProbeFile;

use crate::rng;
use content::Content;
use image::{Image, ROOT};
use inode::{Body, Directory, Ino, Owner};
use state::State;

/// The capacity of a disk in bytes, limited because it is held in memory. A node that writes more gets `ENOSPC`.
const CAPACITY: u64 = 4 << 30;
/// The node's directory on the disk. The files next to it are probes.
const DATA: &str = "data";
const DEVICE: &str = "/dev/fuse";

/// Why a disk is unavailable.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// The kernel has no FUSE.
    #[error("there is no {DEVICE}")]
    Missing,
    /// FUSE exists, but this user cannot mount it.
    #[error("FUSE file systems cannot be mounted: {0}")]
    Unusable(String),
    /// Another I/O operation failed.
    #[error("{step} a disk failed")]
    Io {
        /// The step that failed.
        step: &'static str,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

impl DiskError {
    /// A one-line fix, if there is one.
    #[must_use]
    pub fn fix(&self) -> Option<&'static str> {
        match self {
            Self::Missing => Some("sudo modprobe fuse"),
            Self::Unusable(_) => {
                Some("run splitbrain as root, or let everyone use FUSE: sudo chmod 666 /dev/fuse")
            }
            Self::Io { .. } => None,
        }
    }

    fn io(step: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { step, source }
    }
}

/// The requests that a faulty disk rejects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Requests that need more space (`ENOSPC`).
    Growth,
    /// Reads, writes, syncs and directory changes (`EIO`).
    Everything,
}

impl Refusal {
    fn errno(self) -> Errno {
        match self {
            Self::Growth => Errno::ENOSPC,
            Self::Everything => Errno::EIO,
        }
    }
}

/// How a file is corrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Corruption {
    /// One bit in the first half of the file is flipped.
    BitFlip,
    /// The file is truncated to zero bytes.
    Truncation,
}

/// A corrupted file, with its original content.
#[derive(Debug)]
pub struct Corrupted {
    ino: Ino,
    before: Content,
    after: Content,
    /// A description of the corruption.
    pub description: String,
}

/// The minimum size of a file in which a bit is flipped, in bytes. Records must follow the bit, so that the node can
/// distinguish it from a torn write.
const FLIP_MIN: usize = 1024;

/// A handle to a disk. Clones refer to the same disk.
#[derive(Clone, Debug)]
pub struct Disk {
    state: Arc<Mutex<State>>,
    root: PathBuf,
    model: Model,
}

/// A mounted disk. Dropping it unmounts it.
#[derive(Debug)]
pub struct Mount {
    disk: Disk,
    session: Option<BackgroundSession>,
}

impl Mount {
    /// Mounts an empty disk at `root`, which is created if necessary. The disk contains the node's data directory,
    /// which is durable. Power failures follow `model` by default. Call this inside a sandbox.
    ///
    /// # Errors
    /// If FUSE is unavailable, or a directory cannot be created.
    pub fn new(root: &Path, model: Model) -> Result<Self, DiskError> {
        fs::create_dir_all(root).map_err(DiskError::io("creating the mount point of"))?;
        let disk = Disk {
            state: Arc::new(Mutex::new(State::new(Image::new(CAPACITY)))),
            root: root.to_owned(),
            model,
        };
        let created = {
            let mut state = disk.state();
            let (image, body, owner) = (
                &mut state.image,
                Body::Directory(Directory::default()),
                current_owner(),
            );
            let owned = image.set(ROOT, |attributes| attributes.owner = owner);
            owned
                .and_then(|()| image.make(ROOT, DATA.as_ref(), body, 0o755, owner))
                .and_then(|_| image.settle())
                .and_then(|()| image.get_mut(ROOT))
                .map(|root| root.is_probe = true)
        };
        created.map_err(|errno| DiskError::io("preparing")(errno.into()))?;
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName("splitbrain".to_owned()),
            MountOption::DefaultPermissions,
        ];
        // A server may switch to another user after it starts.
        config.acl = SessionACL::All;
        let session = fuser::spawn_mount(fuse::Server::new(disk.clone()), root, &config)
            .map_err(|error| DiskError::Unusable(error.to_string()))?;
        let session = Some(session);
        Ok(Self { disk, session })
    }

    /// The disk.
    #[must_use]
    pub fn disk(&self) -> &Disk {
        &self.disk
    }

    /// Copies the node's data to the directory `to`, and unmounts the disk. No process may be using it.
    ///
    /// # Errors
    /// If the copy cannot be written.
    pub fn end(self, to: &Path) -> Result<(), DiskError> {
        let copied = {
            let state = self.disk.state();
            state
                .image
                .find(ROOT, DATA.as_ref())
                .map_err(io::Error::from)
                .and_then(|data| export::copy(&state.image, data, to))
        };
        copied.map_err(DiskError::io("copying the files of"))
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        if let Some(session) = self.session.take() {
            // Detach it first, because dropping the session would wait for a busy mount. The thread ends when the kernel
            // releases the mount, at the latest with the run.
            let _ = umount2(&self.disk.root, MntFlags::MNT_DETACH);
            drop(session);
        }
    }
}

impl Disk {
    fn state(&self) -> MutexGuard<'_, State> {
        // The image remains usable after a panic in another thread, and its users must still be served.
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        state.image.time = splitbrain_clock::host_time();
        state
    }

    /// The node's data directory.
    #[must_use]
    pub fn data(&self) -> PathBuf {
        self.root.join(DATA)
    }

    /// Makes all data durable, as the kernel's writeback would after half an idle minute.
    ///
    /// # Errors
    /// If the disk does not respond, or the directory tree is inconsistent.
    pub fn settle(&self) -> Result<(), DiskError> {
        self.write_back().map_err(DiskError::io("syncing"))?;
        let mut state = self.state();
        state.image.syncs = 0;
        let settled = state.image.settle();
        settled.map_err(|errno| DiskError::io("syncing")(errno.into()))
    }

    /// Cuts the power: open handles become invalid, and syncs in progress have no effect. Call
    /// [`lose_power`](Self::lose_power) next.
    pub fn cut_power(&self) {
        self.state().image.epoch += 1;
    }

    /// The model of its power failures, unless a fault names another.
    #[must_use]
    pub fn model(&self) -> Model {
        self.model
    }

    /// Why the disk may have missed calls of sync(2) or syncfs(2), if it may. A power failure then discards nothing of the node's.
    /// A disk that is strict by default is exempt: it is for programs that are known not to call them.
    #[must_use]
    pub fn missed_syncs(&self) -> Option<Errno> {
        self.state().missed_syncs.filter(|_| self.model != Model::Strict)
    }

    /// Simulates a power failure, and restores power immediately. The processes that used the disk must have exited.
    ///
    /// # Errors
    /// If the disk does not respond.
    pub fn lose_power(&self, model: Model, tail: Tail, seed: u64) -> Result<Discarded, DiskError> {
        // One thread serves all requests in order: once it has responded to this one, none from a dead process is left.
        self.wait_for_response()?;
        if self.missed_syncs().is_some() {
            self.settle()?;
        }
        let lost = self
            .state()
            .image
            .lose_power(model, tail, &mut rng::from_seed(seed));
        lost.map_err(|errno| DiskError::io("recovering")(errno.into()))
    }

    /// Waits until the disk has responded to a request.
    fn wait_for_response(&self) -> Result<(), DiskError> {
        in_private_fd_table(|| Ok(statvfs(&self.root).map(|_| ())?)).map_err(DiskError::io("querying"))
    }

    /// Starts rejecting requests. Returns `false`, and changes nothing, if the disk already rejects some.
    #[must_use]
    pub fn refuse(&self, refusal: Refusal) -> bool {
        let mut state = self.state();
        let is_free = state.refusal.is_none();
        if is_free {
            (state.refusal, state.refused) = (Some(refusal), 0);
        }
        is_free
    }

    /// Stops rejecting requests.
    pub fn accept(&self) {
        self.state().refusal = None;
    }

    /// Stops rejecting requests only if none of the node's was rejected, so that the fault had no consequences. Returns
    /// whether it stopped.
    #[must_use]
    pub fn accept_if_nothing_was_refused(&self) -> bool {
        let mut state = self.state();
        let untouched = state.refused == 0;
        if untouched {
            state.refusal = None;
        }
        untouched
    }

    /// The number of the node's requests that the last fault has rejected.
    pub(crate) fn rejected_requests(&self) -> u64 {
        self.state().refused
    }

    /// Whether a file is corrupted.
    pub(crate) fn is_corrupted(&self) -> bool {
        self.state().corrupted
    }

    /// Whether the node got `ENOSPC` because it reached the limits of this disk, and not from a fault.
    #[must_use]
    pub fn has_overflowed(&self) -> bool {
        self.state().image.has_overflowed
    }

    /// The requests that the disk currently rejects.
    #[must_use]
    pub fn refusal(&self) -> Option<Refusal> {
        self.state().refusal
    }

    /// Delays each fsync by this duration. `None` removes the delay.
    pub fn delay_syncs(&self, by: Option<Duration>) {
        self.state().sync_delay = by;
    }

    /// Lets other threads write to a file during a delayed sync of it, as on ext4.
    pub(crate) fn hold_callers_with(&self, tracer: splitbrain_stall::Tracer) {
        self.state().tracer = Some(tracer);
    }

    /// Blocks every new fsync, like a disk with a full queue, or releases them. A power failure discards the blocked
    /// ones.
    pub fn stall(&self, stalled: bool) {
        self.state().stalled = stalled;
    }

    /// Corrupts the node's largest file, ignoring trailing zeros. Returns `None` if no file is large enough. The
    /// processes that used the disk must have exited, and their writes count as synced.
    pub fn corrupt(&self, corruption: Corruption, seed: u64) -> Result<Option<Corrupted>, DiskError> {
        self.wait_for_response()?;
        let mut state = self.state();
        let corrupted = corrupt(&mut state.image, corruption, seed)
            .map_err(|errno| DiskError::io("corrupting a file of")(errno.into()))?;
        state.corrupted |= corrupted.is_some();
        Ok(corrupted)
    }

    /// Reverts a corruption. Returns `false` if the file has changed since, so that it cannot be restored.
    #[must_use]
    pub fn restore(&self, corrupted: &Corrupted) -> bool {
        let mut state = self.state();
        state.corrupted = false;
        let Corrupted {
            ino, before, after, ..
        } = corrupted;
        let unchanged = state.image.file(*ino).is_ok_and(|file| file.now == *after);
        unchanged && state.image.replace(*ino, before.clone()).is_ok()
    }
}

/// The owner of an empty disk, which is the user of the process that serves it.
fn current_owner() -> Owner {
    Owner {
        user: nix::unistd::getuid().as_raw(),
        group: nix::unistd::getgid().as_raw(),
    }
}

fn corrupt(image: &mut Image, corruption: Corruption, seed: u64) -> Result<Option<Corrupted>, Errno> {
    let data = image.find(ROOT, DATA.as_ref())?;
    let used = |ino| image.file(ino).map_or(0, |file| file.now.used());
    let files = image.files_below(data);
    let Some((ino, path)) = files.into_iter().max_by_key(|(ino, _)| used(*ino)) else {
        return Ok(None);
    };
    let before = image.file(ino)?.now.clone();
    let size = before.used();
    let file = format!("its largest file (`{}`, {size} bytes in use)", path.display());
    let (after, description) = match corruption {
        Corruption::BitFlip => {
            if size < FLIP_MIN {
                return Ok(None);
            }
            let mut rng = rng::from_seed(seed);
            let at = rng::below(size as u64 / 2, &mut rng) as usize;
            let mut after = before.clone();
            after.flip(at, rng::below(8, &mut rng));
            (after, format!("a bit of byte {at} of {file} was flipped"))
        }
        Corruption::Truncation => {
            if size == 0 {
                return Ok(None);
            }
            (Content::default(), format!("{file} was truncated to zero length"))
        }
    };
    image.replace(ino, after.clone())?;
    Ok(Some(Corrupted {
        ino,
        before,
        after,
        description,
    }))
}

/// Reconstructs the error that [`probe_fuse`] printed in a sandboxed process.
pub(crate) fn parse_error(message: &str) -> DiskError {
    if !Path::new(DEVICE).exists() {
        return DiskError::Missing;
    }
    let reason = message.strip_prefix("FUSE file systems cannot be mounted: ");
    DiskError::Unusable(reason.unwrap_or(message).to_owned())
}

/// Checks that FUSE can be used here, by mounting and unmounting a file system without a server.
///
/// # Errors
/// If FUSE is missing, or the mount fails.
pub(crate) fn probe_fuse() -> Result<(), DiskError> {
    let unusable = |step: &str| {
        let step = step.to_owned();
        move |errno: Errno| DiskError::Unusable(format!("{step}: {}", errno.desc()))
    };
    if !Path::new(DEVICE).exists() {
        return Err(DiskError::Missing);
    }
    let device = open(DEVICE, OFlag::O_RDWR | OFlag::O_CLOEXEC, Mode::empty())
        .map_err(unusable("opening /dev/fuse"))?;
    let root = Path::new("/run/disk");
    fs::create_dir_all(root).map_err(DiskError::io("creating the mount point of"))?;
    let options = format!("fd={},rootmode=40000,user_id=0,group_id=0", device.as_raw_fd());
    mount(
        Some("splitbrain"),
        root,
        Some("fuse"),
        MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
        Some(options.as_str()),
    )
    .map_err(unusable("mounting"))?;
    umount2(root, MntFlags::MNT_DETACH).map_err(unusable("unmounting"))
}
