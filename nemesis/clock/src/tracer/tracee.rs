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
pub(super) const SECOND: i64 = 1_000_000_000;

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
    /// It is new, or was interrupted or resumed.
    Interrupted,
    /// It has created a thread or a process.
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
        (libc::PTRACE_EVENT_STOP, _) => Stop::Interrupted,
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

    /// Resumes it like [`Self::resume`], until it enters or leaves a system call.
    pub(super) fn resume_until_call(self, signal: c_int) -> Result<()> {
        self.request(ptrace::Request::PTRACE_SYSCALL, signal)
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
            self.resume_until_call(signal)?;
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
            let (tracee, stop) = match receive() {
                Err(Errno::EINTR) => continue,
                received => received?,
            };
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

    /// Makes another call in place of the one at whose seccomp stop it is. The caller must restore the registers.
    pub(super) fn replace_call(
        self,
        registers: Registers,
        number: c_long,
        arguments: [u64; 6],
    ) -> Result<u64> {
        let call = with_call(registers, number, arguments);
        self.set_registers(Registers {
            orig_rax: call.rax,
            ..call
        })?;
        self.step()?;
        result(self.registers()?.rax)
    }

    /// Makes a call with the `syscall` instruction at `rip`. The caller must restore the registers.
    pub(super) fn call(
        self,
        registers: Registers,
        rip: u64,
        number: c_long,
        arguments: [u64; 6],
    ) -> Result<u64> {
        self.set_registers(with_call(
            Registers {
                rip,
                orig_rax: NO_CALL,
                ..registers
            },
            number,
            arguments,
        ))?;
        self.step()?;
        self.step()?;
        result(self.registers()?.rax)
    }

    /// Replaces its mask of blocked signals, and returns the previous one.
    pub(super) fn swap_signal_mask(self, mask: u64) -> Result<u64> {
        let (pid, mut previous) = (self.0.as_raw(), 0_u64);
        // SAFETY: each request accesses one mask of the given size.
        unsafe {
            Errno::result(libc::ptrace(
                libc::PTRACE_GETSIGMASK,
                pid,
                8_usize,
                &raw mut previous,
            ))?;
            Errno::result(libc::ptrace(
                libc::PTRACE_SETSIGMASK,
                pid,
                8_usize,
                &raw const mask,
            ))?;
        }
        Ok(previous)
    }

    /// The values of some fields in one of its files in /proc, such as `status`.
    pub(super) fn fields<const N: usize>(self, file: &str, names: [&str; N], radix: u32) -> Option<[u64; N]> {
        // The name of a thread need not be UTF-8.
        let bytes = std::fs::read(format!("/proc/{}/{file}", self.0)).ok()?;
        let (text, mut values) = (String::from_utf8_lossy(&bytes), [0; N]);
        for (value, name) in values.iter_mut().zip(names) {
            let field = text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
            *value = u64::from_str_radix(field.trim(), radix).ok()?;
        }
        Some(values)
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

    pub(super) fn read_words<const N: usize>(self, address: u64) -> Result<[u64; N]> {
        let mut words = [0; N];
        for (word, index) in words.iter_mut().zip(0..) {
            *word = self.read(address.wrapping_add(8 * index))?;
        }
        Ok(words)
    }

    /// Writes a timespec or a timeval, whose fraction has this unit in nanoseconds. It rounds up.
    pub(super) fn write_time(self, address: u64, nanos: i64, unit: i64) -> Result<()> {
        let nanos = nanos.max(0) + unit - 1;
        self.write(address, (nanos / SECOND) as u64)?;
        self.write(address.wrapping_add(8), (nanos % SECOND / unit) as u64)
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

/// The arguments of a system call.
pub(super) fn arguments(registers: &Registers) -> [u64; 6] {
    [
        registers.rdi,
        registers.rsi,
        registers.rdx,
        registers.r10,
        registers.r8,
        registers.r9,
    ]
}

/// The value of `rax` for the result of a system call.
pub(super) fn encoded(result: Result<u64>) -> u64 {
    result.unwrap_or_else(|errno| (-(errno as i64)).cast_unsigned())
}

/// The result of a system call, given `rax`.
pub(super) fn result(rax: u64) -> Result<u64> {
    match rax.cast_signed() {
        error @ -4095..0 => Err(Errno::from_raw(-error as i32)),
        _ => Ok(rax),
    }
}
