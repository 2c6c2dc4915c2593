//! Accessing a file system that this process serves, in a way that lets the process be killed.
//!
//! The kernel aborts a FUSE connection when its server closes `/dev/fuse`, and a killed process closes its files only
//! after all its threads have exited. A thread that waits for a FUSE response cannot exit without one, because the
//! kernel cannot cancel a request that the server has read. A process that is killed during a request to itself would
//! therefore hang forever, as would the nodes that wait for the same server. The requesting thread avoids that with a
//! private file descriptor table that does not contain `/dev/fuse`.

use std::io;
use std::os::fd::RawFd;
use std::path::Path;
use std::{fs, thread};

use nix::sched::{CloneFlags, unshare};
use nix::unistd::close;

use super::DEVICE;

/// Runs `work` on a new thread. It may open files on the disk, but must not use any that are already open.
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

/// Closes every descriptor of `/dev/fuse`, in this thread only.
fn close_fuse_devices() -> io::Result<()> {
    unshare(CloneFlags::CLONE_FILES)?;
    let mut servers: Vec<RawFd> = Vec::new();
    for entry in fs::read_dir("/proc/thread-self/fd")? {
        let entry = entry?;
        // Another thread may have closed the file, but it is still open in this table, so its link resolves.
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
