//! Using a file system that this very process serves, such that it can still be killed.
//!
//! The kernel gives a FUSE file system up when its server has closed `/dev/fuse`, and a process that is killed closes its files
//! when all of its threads have ended. A thread that awaits an answer of the file system does not end without one: what
//! the server has read of a request, the kernel cannot take back. So a process that is killed while it asks itself would be there
//! for ever, and with it the nodes that wait for the same server. Whoever asks therefore has a table of open files of its
//! own, in which there is no `/dev/fuse`.

use std::io;
use std::os::fd::RawFd;
use std::path::Path;
use std::{fs, thread};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::close;

use super::DEVICE;

/// Does `work`, which uses files on the disk and no others that are open already, in a thread of its own.
pub(super) fn in_private_fd_table<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    thread::scope(|scope| {
        let builder = thread::Builder::new().name("ask-disk".to_owned());
        let worker = builder.spawn_scoped(scope, || {
            close_fuse_devices()?;
            work()
        })?;
        worker
            .join()
            .unwrap_or_else(|_| Err(io::Error::other("the thread that accesses the disk panicked")))
    })
}

/// Closes every `/dev/fuse`, for this thread alone.
fn close_fuse_devices() -> io::Result<()> {
    unshare(CloneFlags::CLONE_FILES)?;
    let mut servers: Vec<RawFd> = Vec::new();
    for entry in fs::read_dir("/proc/thread-self/fd")? {
        let entry = entry?;
        // Another thread's file may be gone by now: here it is still open, and has a name.
        if fs::read_link(entry.path()).is_ok_and(|target| target == Path::new(DEVICE)) {
            servers.extend(
                entry
                    .file_name()
                    .to_str()
                    .and_then(|name| name.parse::<RawFd>().ok()),
            );
        }
    }
    servers
        .into_iter()
        .try_for_each(|server| close(server).map_err(Into::into))
}
