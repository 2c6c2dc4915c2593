//! Calls in progress in the vDSO. They run on private stacks, where no signal handler may run: a handler needs more room,
//! may never return, and may scan the stack and the registers for a garbage collector. The tracer therefore ends the call
//! first, as the kernel does. The layout must match `vdso/frame.h`.

use nix::Result;
use nix::errno::Errno;

use super::tracee::{self, NO_CALL, Registers, Tracee, with_call};
use crate::page::{BASE, PAGE_SIZE, Page};

/// The private memory of each process: a page for the arguments of the tracer's calls, the stacks, and their locks.
pub(super) const PRIVATE: u64 = BASE + 0x100_0000;
pub(super) const PRIVATE_SIZE: u64 = LOCKS + 8 * STACK_COUNT - PRIVATE;
const STACKS: u64 = PRIVATE + PAGE_SIZE;
const STACK_SIZE: u64 = 2048;
const STACK_COUNT: u64 = 16_384;
const LOCKS: u64 = STACKS + STACK_COUNT * STACK_SIZE;

const FRAME_OFFSET: u64 = STACK_SIZE - 256;
const RESULT: u64 = 16 * 8;
const WAIT: u64 = 18 * 8;
const TIMEOUT: u64 = 27 * 8;
const NO_RESULT: u64 = (-4096_i64).cast_unsigned();
const SUCCEEDED: u64 = 0x1_0000;
const WAITING: u64 = 1;
const TRANSLATING: u64 = 2;
const WALL: u64 = 1;
const SYSCALL_SIZE: u64 = 2;

/// The address of a `syscall` instruction that the filter allows, given that of `timed_entry`. It is the one in `commit`.
pub(super) fn syscall(entry: u64) -> u64 {
    entry - 16 - SYSCALL_SIZE
}

/// A call in progress.
pub(super) struct Frame {
    tracee: Tracee,
    registers: Registers,
    index: u64,
    address: u64,
}

impl Frame {
    pub(super) fn of(tracee: Tracee, registers: &Registers) -> Option<Self> {
        let index = registers.rsp.checked_sub(STACKS)? / STACK_SIZE;
        (index < STACK_COUNT).then(|| Self {
            tracee,
            registers: *registers,
            index,
            address: STACKS + index * STACK_SIZE + FRAME_OFFSET,
        })
    }

    /// Returns to the caller, so that a signal handler can run. The call is repeated afterwards if it has had no effect.
    pub(super) fn interrupt(&self, entry: u64, page: &Page) -> Result<()> {
        let [stored, mode] = self.tracee.read_words(self.address + RESULT)?;
        let is_returning = self.registers.rip == syscall(entry) + SYSCALL_SIZE;
        let result = if is_returning { self.registers.rax } else { stored };
        let caller = self.caller()?;
        self.leave(match mode {
            // Repeating it could take forever, if the disk is slow and the signal is periodic.
            TRANSLATING if is_returning && result == 0 => Registers {
                rax: caller.rax | SUCCEEDED,
                rip: entry,
                ..caller
            },
            _ if result == NO_RESULT || (mode == TRANSLATING && result == 0) => before_call(caller),
            WAITING => after_call(caller, self.end_wait(&caller, result, page)?),
            _ => after_call(caller, result),
        })
    }

    /// Returns to the caller after an invalid memory access. Like the kernel, it keeps the result of a completed wait.
    pub(super) fn fail(&self) -> Result<()> {
        let result = match self.tracee.read_words(self.address + RESULT)? {
            [result, WAITING] if result != NO_RESULT => result,
            _ => tracee::encoded(Err(Errno::EFAULT)),
        };
        self.leave(after_call(self.caller()?, result))
    }

    fn leave(&self, registers: Registers) -> Result<()> {
        self.tracee.set_registers(registers)?;
        self.tracee.write(LOCKS + 8 * self.index, 0)
    }

    /// The registers with which the call began.
    fn caller(&self) -> Result<Registers> {
        let [number, rcx, rsp, _, arguments @ .., rbx, rbp, r12, r13, r14, r15] =
            self.tracee.read_words::<16>(self.address)?;
        let caller = Registers {
            orig_rax: NO_CALL,
            rcx,
            rsp,
            rbx,
            rbp,
            r12,
            r13,
            r14,
            r15,
            ..self.registers
        };
        Ok(with_call(caller, (number & !SUCCEEDED).cast_signed(), arguments))
    }

    /// Does what remains of `wait_for` in `vdso/waits.c`, and returns its result.
    fn end_wait(&self, caller: &Registers, result: u64, page: &Page) -> Result<u64> {
        let [
            expired,
            interrupted,
            deadline,
            kind,
            target,
            unit,
            always_reports,
            copies,
            words,
        ] = self.tracee.read_words(self.address + WAIT)?;
        let now = page.read();
        let left = deadline.cast_signed() - now.monotonic - if kind == WALL { now.offset } else { 0 };
        let mut outcome = result;
        if result == expired {
            outcome = if left > 0 { interrupted } else { expired };
            for (set, index) in [caller.rsi, caller.rdx, caller.r10].into_iter().zip(0..) {
                for word in (0..words).filter(|_| set != 0) {
                    let copy = self.tracee.read(copies + 8 * (index * words + word))?;
                    self.tracee
                        .write(set + 8 * word, if left > 0 { copy } else { 0 })?;
                }
            }
        }
        if target != 0 && (always_reports != 0 || outcome != expired) {
            // An invalid address must not lose the result.
            let _ = self.tracee.write_time(target, left, unit.cast_signed().max(1));
        }
        Ok(outcome)
    }
}

fn before_call(caller: Registers) -> Registers {
    Registers {
        rip: caller.rcx - SYSCALL_SIZE,
        ..caller
    }
}

/// The kernel then decides whether an interrupted call fails or restarts.
fn after_call(caller: Registers, result: u64) -> Registers {
    Registers {
        orig_rax: caller.rax,
        rax: result,
        rip: caller.rcx,
        ..caller
    }
}

/// Returns a thread that is about to enter the vDSO to its `syscall` instruction, where thread cancellation expects it.
pub(super) fn undo_entry(registers: Registers, entry: u64) -> Option<Registers> {
    (registers.rip == entry && registers.rax & SUCCEEDED == 0).then(|| before_call(registers))
}

/// Makes an interrupted wait time out as soon as the kernel restarts it. The vDSO then computes the remaining time again.
pub(super) fn end_slice(tracee: Tracee, registers: &Registers) -> Result<()> {
    let Some(frame) = Frame::of(tracee, registers).filter(|_| registers.orig_rax != NO_CALL) else {
        return Ok(());
    };
    match tracee::arguments(registers).contains(&(frame.address + TIMEOUT)) {
        true => tracee.write_time(frame.address + TIMEOUT, 0, 1),
        false => Ok(()),
    }
}
