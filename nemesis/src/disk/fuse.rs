//! The FUSE server of a disk. One thread handles all requests in order. Only a delayed sync gets a thread of its own,
//! so that other requests can continue.
//!
//! The kernel caches no names, and no attributes except those of directories, which every lookup refreshes. It drops a
//! file's cached content when the file is opened, so a power failure needs no cache invalidation. The writeback cache
//! is disabled, so writes reach this thread immediately.
//!
//! Unimplemented operations behave as on other file systems: the kernel returns `EOPNOTSUPP` (`O_TMPFILE`, extended
//! attributes) or implements them itself (locks, `copy_file_range`, `SEEK_DATA`).

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::thread;
use std::time::{Duration, SystemTime};

use fuser::{
    FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo, InitFlags,
    KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, Request, SecurityContext,
    SetAttr, TimeOrNow, WriteFlags,
};
use nix::errno::Errno;

use super::image::{INODES_MAX, NAME_MAX};
use super::inode::{Body, Directory, File, Ino};
use super::power::SyncCall;
use super::state::{RequestClass, Settings, State};
use super::watch::Subject;
use super::{Disk, Refusal};
use crate::schedule::FileOp;

/// Names and attributes are not cached.
const TTL: Duration = Duration::ZERO;
/// The kernel checks the permissions of each directory in a path right after the lookup that returned them. Without this, that is a
/// second request for each component.
const DIRECTORY_ATTR_TTL: Duration = Duration::from_secs(1);
const BLOCK: u64 = 512;
/// The interval at which a sync on a stalled disk checks whether it can continue.
const STALL_POLL: Duration = Duration::from_millis(2);
/// `RENAME_NOREPLACE` of rename(2).
const NO_REPLACE: u32 = 1;

/// Serves a disk.
pub(super) struct Server {
    disk: Disk,
}

fn errno(errno: Errno) -> fuser::Errno {
    fuser::Errno::from_i32(errno as i32)
}

fn finish(result: Result<(), Errno>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(errno(error)),
    }
}

fn finish_entry(state: &State, found: Result<Ino, Errno>, reply: ReplyEntry) {
    match found.and_then(|ino| attr(state, ino)) {
        Ok(attr) => reply.entry_with_ttls(attr_ttl(&attr), &TTL, &attr, Generation(0)),
        Err(error) => reply.error(errno(error)),
    }
}

fn attr_ttl(attr: &FileAttr) -> &'static Duration {
    match attr.kind {
        FileType::Directory => &DIRECTORY_ATTR_TTL,
        _ => &TTL,
    }
}

fn finish_open(opened: Result<FileHandle, Errno>, reply: ReplyOpen) {
    match opened {
        Ok(handle) => reply.opened(handle, FopenFlags::empty()),
        Err(error) => reply.error(errno(error)),
    }
}

fn kind(body: &Body) -> FileType {
    match body {
        Body::File(_) => FileType::RegularFile,
        Body::Directory(_) => FileType::Directory,
        Body::Link(_) => FileType::Symlink,
        Body::Socket => FileType::Socket,
        Body::Pipe => FileType::NamedPipe,
    }
}

fn body_of(kind: FileType) -> Result<Body, Errno> {
    match kind {
        FileType::RegularFile => Ok(Body::File(File::default())),
        FileType::Socket => Ok(Body::Socket),
        FileType::NamedPipe => Ok(Body::Pipe),
        // An unprivileged user cannot create devices.
        _ => Err(Errno::EPERM),
    }
}

fn attr(state: &State, ino: Ino) -> Result<FileAttr, Errno> {
    let inode = state.image.get(ino)?;
    Ok(FileAttr {
        ino: INodeNo(ino),
        size: inode.len(),
        blocks: inode.room().div_ceil(BLOCK),
        atime: inode.attributes.accessed,
        mtime: inode.attributes.modified,
        ctime: inode.attributes.changed,
        // Linux reads it only through `statx`, which is not implemented.
        crtime: SystemTime::UNIX_EPOCH,
        kind: kind(&inode.body),
        perm: inode.attributes.mode,
        // As on btrfs, a link count of 1 means that a directory's subdirectories are not counted.
        nlink: if inode.is_directory() { 1 } else { inode.links },
        uid: inode.attributes.owner.user,
        gid: inode.attributes.owner.group,
        rdev: 0,
        blksize: 4096,
        flags: 0,
    })
}

impl Server {
    pub(super) fn new(disk: Disk) -> Self {
        Self { disk }
    }

    /// Performs an operation that triggers can wait for.
    fn watched<T>(
        &self,
        op: FileOp,
        subject: Subject<'_>,
        work: impl FnOnce(&mut State) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let watched = self.disk.begin(op, subject)?;
        let result = work(&mut self.disk.state());
        watched.finish(result)
    }

    /// Syncs what has been written so far, now or when the disk's faults allow it.
    fn sync(&self, by: &Request, (ino, handle): (Ino, FileHandle), call: SyncCall, reply: ReplyEmpty) {
        let watched = match self.disk.begin(FileOp::Fsync, Subject::Inode(ino)) {
            Ok(watched) => watched,
            Err(error) => return reply.error(errno(error)),
        };
        let (admitted, last, delay) = {
            let mut state = self.disk.state();
            let admitted = state
                .is_open(handle)
                .and_then(|()| state.admit(by, RequestClass::Other));
            state.image.pending_syncs.extend(admitted.is_ok().then_some(ino));
            (
                admitted,
                state.image.journal.last,
                state.sync_delay.or(state.stalled.then_some(Duration::ZERO)),
            )
        };
        let (disk, waiting) = (self.disk.clone(), self.disk.clone());
        let sync = move || {
            let mut state = disk.state();
            // Power may have failed meanwhile.
            let synced = state
                .is_open(handle)
                .and_then(|()| state.image.sync_through(ino, call, last));
            drop(state);
            watched.finish(synced)
        };
        match (admitted, delay) {
            (Ok(()), Some(delay)) => {
                let (tracer, caller) = (self.disk.state().tracer.clone(), by.pid());
                // The number of these threads is bounded by the number of blocked callers.
                thread::spawn(move || {
                    // The kernel locks the file until it has the response, which would block the writes of other threads.
                    // A caller that the tracer can hold therefore gets its response at once, and waits on its way back.
                    let hold = tracer.and_then(|tracer| tracer.hold(caller).ok().flatten());
                    let reply = match hold {
                        Some(_) => {
                            reply.ok();
                            None
                        }
                        None => Some(reply),
                    };
                    thread::sleep(delay);
                    while waiting.state().is_stalled(handle) {
                        thread::sleep(STALL_POLL);
                    }
                    // This fails only if the caller was killed.
                    let synced = sync();
                    if let Some(reply) = reply {
                        finish(synced, reply);
                    }
                });
            }
            (Ok(()), None) => finish(sync(), reply),
            (refused, _) => finish(refused, reply),
        }
    }

    fn make(&self, by: &Request, at: (Ino, &OsStr), body: Body, access: (Mode, Owner), reply: ReplyEntry) {
        let mut state = self.disk.state();
        let created = state.make(by, at, body, access);
        finish_entry(&state, created, reply);
    }

    fn remove(&self, by: &Request, parent: Ino, name: &OsStr, is_directory: bool, reply: ReplyEmpty) {
        let removed = self.watched(FileOp::Unlink, Subject::Entry(parent, name), |state| {
            state.admit(by, RequestClass::Other)?;
            state.image.remove(parent, name, is_directory)
        });
        finish(removed, reply);
    }
}

impl Filesystem for Server {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // The parts of a large direct write must arrive in order, so that a fault leaves a prefix of it.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let mut state = self.disk.state();
        let found = state.image.find(parent.0, name);
        if let Ok(ino) = found {
            state.image.looked_up(ino);
        }
        finish_entry(&state, found, reply);
    }

    fn forget(&self, _: &Request, ino: INodeNo, times: u64) {
        self.disk.state().image.forget(ino.0, times);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        match attr(&self.disk.state(), ino.0) {
            Ok(attr) => reply.attr(attr_ttl(&attr), &attr),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn setattr(
        &self,
        by: &Request,
        ino: INodeNo,
        changes: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let now = self.disk.state().image.time;
        let time = |time: Option<TimeOrNow>| {
            time.map(|time| match time {
                TimeOrNow::SpecificTime(time) => time,
                TimeOrNow::Now => now,
            })
        };
        let settings = Settings {
            mode: changes.mode.map(|mode| mode.bits()),
            user: changes.uid,
            group: changes.gid,
            size: changes.size,
            accessed: time(changes.atime),
            modified: time(changes.mtime),
        };
        let set = |state: &mut State| {
            state
                .set(by, ino.0, handle, settings)
                .and_then(|()| attr(state, ino.0))
        };
        let set = match changes.size {
            Some(_) => self.watched(FileOp::Truncate, Subject::Inode(ino.0), set),
            None => set(&mut self.disk.state()),
        };
        match set {
            Ok(attr) => reply.attr(&TTL, &attr),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn readlink(&self, by: &Request, ino: INodeNo, reply: ReplyData) {
        let mut state = self.disk.state();
        let admitted = state.admit(by, RequestClass::Other);
        match admitted.and_then(|()| Ok(&state.image.get(ino.0)?.body)) {
            Ok(Body::Link(target)) => reply.data(target.as_os_str().as_bytes()),
            Ok(_) => reply.error(fuser::Errno::EINVAL),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn mknod(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        _: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        match body_of(kind) {
            Ok(body) => self.make(by, (parent.0, name), body, (mode - umask, owner), reply),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn mkdir(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let body = Body::Directory(Directory::default());
        self.make(by, (parent.0, name), body, (mode - umask, owner), reply);
    }

    fn symlink(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let body = Body::Link(target.to_owned());
        self.make(
            by,
            (parent.0, name),
            body,
            (Mode::from_bits_retain(0o777), owner),
            reply,
        );
    }

    fn link(&self, by: &Request, ino: INodeNo, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let mut state = self.disk.state();
        let linked = state.link(by, ino.0, (parent.0, name));
        finish_entry(&state, linked, reply);
    }

    fn unlink(&self, by: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(by, parent.0, name, false, reply);
    }

    fn rmdir(&self, by: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove(by, parent.0, name, true, reply);
    }

    fn rename(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if flags.bits() & !NO_REPLACE != 0 {
            return reply.error(fuser::Errno::EINVAL);
        }
        let renamed = self.watched(FileOp::Rename, Subject::Entry(new_parent.0, new_name), |state| {
            state.admit(by, RequestClass::Other)?;
            let replace = flags.bits() & NO_REPLACE == 0;
            state
                .image
                .rename((parent.0, name), (new_parent.0, new_name), replace)
        });
        finish(renamed, reply);
    }

    fn open(&self, by: &Request, ino: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        finish_open(self.disk.state().open(by, ino.0), reply);
    }

    fn create(
        &self,
        by: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let created = self.watched(FileOp::Create, Subject::Entry(parent.0, name), |state| {
            let ino = state.make(
                by,
                (parent.0, name),
                Body::File(File::default()),
                (mode - umask, owner),
            )?;
            let handle = state.open(by, ino)?;
            Ok((attr(state, ino)?, handle))
        });
        match created {
            Ok((attr, handle)) => reply.created(&TTL, &attr, Generation(0), handle, FopenFlags::empty()),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn read(
        &self,
        by: &Request,
        ino: INodeNo,
        handle: FileHandle,
        at: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        match self.disk.state().read(by, ino.0, handle, at, size) {
            Ok(bytes) => reply.data(&bytes),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn write(
        &self,
        by: &Request,
        ino: INodeNo,
        handle: FileHandle,
        at: u64,
        bytes: &[u8],
        flags: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let write = |state: &mut State| state.write(by, ino.0, handle, at, bytes);
        let written = if flags.contains(WriteFlags::FUSE_WRITE_CACHE) {
            // The kernel writes back the mapped pages of a process that lost power. They are discarded without an error, which the kernel
            // would remember and report to the restarted process.
            let mut state = self.disk.state();
            state.is_open(handle).map_or(Ok(()), |()| write(&mut state))
        } else {
            self.watched(FileOp::Write, Subject::Inode(ino.0), write)
        };
        match written {
            Ok(()) => reply.written(bytes.len() as u32),
            Err(error) => reply.error(errno(error)),
        }
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        // close(2) promises nothing.
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        ino: INodeNo,
        _: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.disk.state().image.released(ino.0);
        reply.ok();
    }

    fn fsync(&self, by: &Request, ino: INodeNo, handle: FileHandle, data_only: bool, reply: ReplyEmpty) {
        let call = if data_only {
            SyncCall::Fdatasync
        } else {
            SyncCall::Fsync
        };
        self.sync(by, (ino.0, handle), call, reply);
    }

    fn opendir(&self, by: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        finish_open(self.disk.state().open_directory(by, ino.0), reply);
    }

    fn readdir(&self, by: &Request, ino: INodeNo, handle: FileHandle, at: u64, mut reply: ReplyDirectory) {
        let mut state = self.disk.state();
        let listing = match state.list(by, ino.0, handle, at) {
            Ok(listing) => listing,
            Err(error) => return reply.error(errno(error)),
        };
        for (next, name, ino, body) in listing {
            if reply.add(INodeNo(ino), next, kind(body), name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, ino: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.disk.state().close_directory(ino.0, handle);
        reply.ok();
    }

    fn fsyncdir(&self, by: &Request, ino: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        self.sync(by, (ino.0, handle), SyncCall::Fsync, reply);
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let state = self.disk.state();
        let blocks = state.image.capacity() / BLOCK;
        let free = match state.refusal {
            Some(Refusal::Growth) => 0,
            _ => blocks.saturating_sub(state.image.used().div_ceil(BLOCK)),
        };
        let inodes_free = INODES_MAX.saturating_sub(state.image.inodes.len());
        reply.statfs(
            blocks,
            free,
            free,
            INODES_MAX as u64,
            inodes_free as u64,
            BLOCK as u32,
            NAME_MAX as u32,
            BLOCK as u32,
        );
    }

    fn fallocate(
        &self,
        by: &Request,
        ino: INodeNo,
        handle: FileHandle,
        at: u64,
        len: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let allocated = self
            .disk
            .state()
            .allocate(by, ino.0, handle, (at, len), mode.bits());
        finish(allocated, reply);
    }
}
