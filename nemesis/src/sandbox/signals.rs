//! The signals that the supervisor and the sandbox's first process forward.

use nix::sys::signal::{SigSet, SigmaskHow, Signal};

use super::{SandboxError, failure};

/// Forwarded to the process inside. SIGTSTP stops it like any other job; see the supervisor.
const FORWARDED: [Signal; 9] = [
    Signal::SIGINT,
    Signal::SIGTERM,
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGWINCH,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGTSTP,
    Signal::SIGCONT,
];

/// The signals that both wait for: those to forward, and SIGCHLD.
pub(super) fn awaited() -> SigSet {
    let mut set: SigSet = FORWARDED.into_iter().collect();
    set.add(Signal::SIGCHLD);
    set
}

/// Blocks them, so that none is lost before it is awaited. Returns the previous mask.
pub(super) fn block() -> Result<SigSet, SandboxError> {
    awaited()
        .thread_swap_mask(SigmaskHow::SIG_BLOCK)
        .map_err(|errno| failure("blocking signals", errno))
}
