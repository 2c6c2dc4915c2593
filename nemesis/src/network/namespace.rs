//! A network namespace, held by a descriptor: no name, no bind mount, nothing to clean up.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::Arc;

use nix::sched::{CloneFlags, setns, unshare};

use super::loopback;

/// A network namespace. It lives as long as this value, a copy of it, or a process in it.
#[derive(Clone, Debug)]
pub struct Namespace {
    file: Arc<File>,
}

impl Namespace {
    /// Creates an empty namespace with `lo` up.
    pub(super) fn create() -> io::Result<Self> {
        // unshare(2) moves the calling thread into the new namespace, so a temporary thread creates it.
        on_new_thread(|| {
            unshare(CloneFlags::CLONE_NEWNET)?;
            loopback::bring_up()?;
            super::tcp::shorten_backoff();
            let file = File::open("/proc/thread-self/ns/net")?;
            Ok(Self { file: Arc::new(file) })
        })
    }

    /// Its inode number, which identifies it.
    ///
    /// # Errors
    /// If that cannot be read.
    pub fn number(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.ino())
    }

    pub(super) fn as_fd(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }

    /// Moves the calling thread into this namespace.
    pub(super) fn enter(&self) -> io::Result<()> {
        Ok(setns(self.file.as_fd(), CloneFlags::CLONE_NEWNET)?)
    }

    /// Runs `work` on a thread in this namespace and waits for it. Sockets that it opens stay in this namespace
    /// wherever they are used.
    ///
    /// # Errors
    /// If the thread cannot enter, or `work` fails.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
        on_new_thread(|| {
            self.enter()?;
            work()
        })
    }

    /// Lets `command` run in this namespace, each time it is spawned.
    pub fn attach(&self, command: &mut Command) {
        let namespace = self.clone();
        // SAFETY: between fork and exec only async-signal-safe calls are allowed. setns(2) is a bare system call,
        // and turning its error number into an `io::Error` does not allocate.
        unsafe { command.pre_exec(move || namespace.enter()) };
    }
}

/// Runs `work` on a temporary thread, so that the caller stays in its own namespace.
pub(super) fn on_new_thread<T: Send>(work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let joined = std::thread::Builder::new().spawn_scoped(scope, work)?.join();
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
