//! The named pipe on which a supervisor waits. The harness writes to it after each request, and the supervisor's signal
//! handlers do so for SIGTERM and SIGCHLD.
//!
//! Unlike inotify, a pipe has no limit per user, which the nodes of many concurrent runs could reach.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

use crate::cluster::fifo;

const PIPE: &str = "wakeup";

static IS_TERMINATING: AtomicBool = AtomicBool::new(false);
/// The descriptor to which the signal handler writes.
static SIGNALLED: AtomicI32 = AtomicI32::new(-1);

pub(in crate::cluster) fn is_terminating() -> bool {
    IS_TERMINATING.load(Ordering::Relaxed)
}

/// Makes the supervisor with this state directory read its requests. One that is not running reads them when it starts.
pub(in crate::cluster) fn wake(state: &Path) {
    // A full pipe wakes it too.
    let _ = open(state).and_then(|mut pipe| pipe.write(&[0]));
}

/// A pipe that is open for both reading and writing causes neither SIGPIPE nor an end of file.
fn open(state: &Path) -> io::Result<File> {
    File::options()
        .read(true)
        .write(true)
        .custom_flags(libc::O_NONBLOCK)
        .open(state.join(PIPE))
}

/// The supervisor's end of the pipe.
pub(in crate::cluster) struct Wakeup(File);

impl Wakeup {
    pub(super) fn create(state: &Path) -> io::Result<Self> {
        fifo::create(&state.join(PIPE))?;
        open(state).map(Self)
    }

    /// Makes SIGTERM and the exit of a child wake this process from now on.
    pub(super) fn handle_signals(self) -> io::Result<&'static Self> {
        extern "C" fn handle(signal: libc::c_int) {
            IS_TERMINATING.fetch_or(signal == libc::SIGTERM, Ordering::Relaxed);
            let errno = Errno::last_raw();
            // SAFETY: the buffer has one byte, and the descriptor is never closed.
            unsafe { libc::write(SIGNALLED.load(Ordering::Relaxed), [0_u8].as_ptr().cast(), 1) };
            Errno::set_raw(errno);
        }
        let wakeup = Box::leak(Box::new(self));
        SIGNALLED.store(wakeup.0.as_raw_fd(), Ordering::Relaxed);
        let flags = SaFlags::SA_RESTART | SaFlags::SA_NOCLDSTOP;
        let action = SigAction::new(SigHandler::Handler(handle), flags, SigSet::empty());
        for signal in [Signal::SIGTERM, Signal::SIGCHLD] {
            // SAFETY: the handler uses only atomics and write(2), which is async-signal-safe.
            unsafe { sigaction(signal, &action) }?;
            SigSet::from(signal).thread_unblock()?;
        }
        Ok(wakeup)
    }

    /// Waits for a wakeup, the `deadline`, or output in one of the `pipes`. Returns whether one of the first two has occurred.
    /// The caller must then check all that it waits for, because wakeups are merged.
    pub(in crate::cluster) fn wait(&self, deadline: Option<Instant>, pipes: &[BorrowedFd<'_>]) -> bool {
        let all = pipes.iter().copied().chain([self.0.as_fd()]);
        let mut fds = Vec::from_iter(all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)));
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        // A signal that interrupts the call has written to the pipe.
        let _ = ppoll(&mut fds, deadline.map(|it| left(it).into()), None);
        (&self.0).read(&mut [0; 256]).is_ok() || deadline.map(left) == Some(Duration::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wakeup_before_the_wait_is_kept_and_output_is_not_a_wakeup() {
        let dir = tempfile::tempdir().unwrap();
        wake(dir.path());
        let wakeup = Wakeup::create(dir.path()).unwrap();
        let (output, mut writer) = io::pipe().unwrap();
        writer.write_all(b"line").unwrap();
        assert!(!wakeup.wait(None, &[output.as_fd()]));
        wake(dir.path());
        wake(dir.path());
        assert!(wakeup.wait(None, &[]));
        assert!(!wakeup.wait(None, &[output.as_fd()]));
        assert!(wakeup.wait(Some(Instant::now()), &[output.as_fd()]));
    }

    #[test]
    fn a_supervisor_that_is_paused_or_down_does_not_block_the_harness() {
        let dir = tempfile::tempdir().unwrap();
        let wakeup = Wakeup::create(dir.path()).unwrap();
        while (&wakeup.0).write(&[0; 4096]).is_ok() {}
        wake(dir.path());
        drop(wakeup);
        wake(dir.path());
    }
}
