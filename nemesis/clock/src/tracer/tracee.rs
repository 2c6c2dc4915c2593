//! A traced thread, and the ptrace(2) requests for it. It can be killed at any time, after which each fails with `ESRCH`.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::ffi::c_void;
use std::os::fd::{OwnedFd, RawFd};

use nix::Result;
use nix::errno::Errno;
use nix::libc::{self, c_int, c_long, user_regs_struct};
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

pub(super) type Registers = user_regs_struct;

/// The value of `orig_rax` outside a system call. At a seccomp stop, it makes the kernel skip the call.
pub(super) const NO_CALL: u64 = u64::MAX;

/// Why a thread stopped. `nix` cannot represent real-time signals, which the C libraries use between threads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    Exited,
    Exec,
    Seccomp,
    /// The entry to a system call or the exit from it.
    Call,
    /// This signal is about to be delivered.
    Signal(c_int),
    /// Its process was stopped by a signal.
    Paused,
    /// It is new, has created a thread or a process, or was interrupted or resumed.
    Other,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Tracee(pub(super) Pid);

thread_local! {
    /// The stops that were received while waiting for another thread. Like the tracees, they belong to one tracer thread.
    static DEFERRED: RefCell<VecDeque<(Tracee, Stop)>> = RefCell::default();
}

/// Waits for a stop of any thread that the calling thread traces.
pub(super) fn wait() -> Result<(Tracee, Stop)> {
    DEFERRED
        .with_borrow_mut(VecDeque::pop_front)
        .map_or_else(receive, Ok)
}

fn receive() -> Result<(Tracee, Stop)> {
    let mut status = 0;
    // SAFETY: the call writes one integer.
    let pid = Errno::result(unsafe { libc::waitpid(-1, &raw mut status, libc::__WALL | libc::__WNOTHREAD) })?;
    let stop = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => Stop::Exited,
        (libc::PTRACE_EVENT_EXEC, _) => Stop::Exec,
        (libc::PTRACE_EVENT_SECCOMP, _) => Stop::Seccomp,
        (libc::PTRACE_EVENT_STOP, signal) if signal != libc::SIGTRAP => Stop::Paused,
        (0, signal) if signal == libc::SIGTRAP | 0x80 => Stop::Call,
        (0, signal) => Stop::Signal(signal),
        _ => Stop::Other,
    };
    Ok((Tracee(Pid::from_raw(pid)), stop))
}

impl Tracee {
    /// Traces it and all that it creates. They are killed if the tracer dies, because their timed calls would fail.
    pub(super) fn seize(self) -> Result<()> {
        let events = Options::PTRACE_O_TRACECLONE
            | Options::PTRACE_O_TRACEFORK
            | Options::PTRACE_O_TRACEVFORK
            | Options::PTRACE_O_TRACEEXEC
            | Options::PTRACE_O_TRACESECCOMP;
        ptrace::seize(
            self.0,
            events | Options::PTRACE_O_TRACESYSGOOD | Options::PTRACE_O_EXITKILL,
        )
    }

    fn request(self, request: ptrace::Request, signal: c_int) -> Result<()> {
        // SAFETY: the requests that resume a thread take no pointers.
        Errno::result(unsafe { libc::ptrace(request as _, self.0.as_raw(), 0_usize, signal as usize) })
            .map(drop)
    }

    /// Resumes it, and delivers `signal` unless that is 0.
    pub(super) fn resume(self, signal: c_int) -> Result<()> {
        self.request(ptrace::Request::PTRACE_CONT, signal)
    }

    /// Leaves it stopped until its process receives SIGCONT.
    pub(super) fn listen(self) -> Result<()> {
        self.request(ptrace::Request::PTRACE_LISTEN, 0)
    }

    /// Resumes it until it enters or leaves a system call. Signals are delivered meanwhile, so it must have no handlers
    /// or be inside a call. If its process is paused, it still goes on: interrupt it afterwards to make it stop.
    pub(super) fn step(self) -> Result<()> {
        let mut signal = 0;
        loop {
            self.request(ptrace::Request::PTRACE_SYSCALL, signal)?;
            signal = match self.next_stop()? {
                Stop::Call => return Ok(()),
                Stop::Signal(signal) => signal,
                _ => 0,
            };
        }
    }

    /// Waits for its next stop. Those of all threads are received meanwhile, because the kernel reports the exit of a
    /// process's first thread only after the others.
    pub(super) fn next_stop(self) -> Result<Stop> {
        loop {
            let (tracee, stop) = receive()?;
            // At an exec, another thread has taken over its ID.
            if tracee == self && !matches!(stop, Stop::Exited | Stop::Exec) {
                return Ok(stop);
            }
            DEFERRED.with_borrow_mut(|stops| stops.push_back((tracee, stop)));
            if tracee == self {
                return Err(Errno::ESRCH);
            }
        }
    }

    pub(super) fn registers(self) -> Result<Registers> {
        ptrace::getregs(self.0)
    }

    pub(super) fn set_registers(self, registers: Registers) -> Result<()> {
        ptrace::setregs(self.0, registers)
    }

    pub(super) fn read(self, address: u64) -> Result<u64> {
        ptrace::read(self.0, address as *mut c_void).map(c_long::cast_unsigned)
    }

    /// Writes a word, even to a read-only mapping.
    pub(super) fn write(self, address: u64, word: u64) -> Result<()> {
        ptrace::write(self.0, address as *mut c_void, word.cast_signed())
    }

    /// Writes bytes. The rest of the last word is kept.
    pub(super) fn write_bytes(self, address: u64, bytes: &[u8]) -> Result<()> {
        for (address, chunk) in (address..).step_by(8).zip(bytes.chunks(8)) {
            let mut word = self.read(address)?.to_le_bytes();
            word[..chunk.len()].copy_from_slice(chunk);
            self.write(address, u64::from_le_bytes(word))?;
        }
        Ok(())
    }

    /// Duplicates one of its descriptors into this process. It must be the first thread of its process.
    pub(super) fn descriptor(self, number: RawFd) -> Result<OwnedFd> {
        let process = rustix::process::Pid::from_raw(self.0.as_raw()).ok_or(Errno::ESRCH)?;
        pidfd_open(process, PidfdFlags::empty())
            .and_then(|pidfd| pidfd_getfd(pidfd, number, PidfdGetfdFlags::empty()))
            .map_err(|error| Errno::from_raw(error.raw_os_error()))
    }
}

/// The registers for a system call.
pub(super) fn with_call(registers: Registers, number: c_long, arguments: [u64; 6]) -> Registers {
    let [rdi, rsi, rdx, r10, r8, r9] = arguments;
    Registers {
        rax: number.cast_unsigned(),
        rdi,
        rsi,
        rdx,
        r10,
        r8,
        r9,
        ..registers
    }
}

/// The result of a system call, given `rax`.
pub(super) fn result(rax: u64) -> Result<u64> {
    match rax.cast_signed() {
        error @ -4095..0 => Err(Errno::from_raw(-error as i32)),
        _ => Ok(rax),
    }
}
