//! Makes frequent calls jump to the vDSO directly, because a stop costs two context switches.
//!
//! The five-byte instruction before `syscall` becomes a jump to a trampoline. `syscall` itself stays, so a thread that is
//! between the two, or code that jumps there, still works.

use std::collections::HashMap;

use nix::Result;
use nix::libc;

use super::tracee::{Registers, Tracee};
use crate::page::PAGE_SIZE;

/// A site is patched when one thread has stopped there this often, so that short-lived programs are left alone.
const STOPS: u32 = 8;
const BREAKPOINT: u8 = 0xCC;
/// `mov 8(%rsp), %r9`, which precedes `syscall` in the C library's function of that name.
const LOAD_LAST_ARGUMENT: [u8; 5] = [0x4C, 0x8B, 0x4C, 0x24, 0x08];

#[derive(Default)]
pub(super) struct Patcher {
    stops: HashMap<Tracee, HashMap<u64, u32>>,
    /// The instructions that were replaced, by their addresses.
    replaced: HashMap<u64, [u8; 5]>,
}

impl Patcher {
    pub(super) fn forget(&mut self, tracee: Tracee) {
        self.stops.remove(&tracee);
    }

    /// Counts a seccomp stop, and patches its site if it is due. This overwrites the registers, and consumes the call.
    pub(super) fn count(&mut self, tracee: Tracee, registers: Registers, entry: u64) -> Result<()> {
        let stops = self
            .stops
            .entry(tracee)
            .or_default()
            .entry(registers.rip)
            .or_default();
        *stops = stops.saturating_add(1);
        let number = registers.orig_rax as u32;
        if *stops != STOPS || [libc::SYS_setsockopt, libc::SYS_getsockopt].contains(&number.into()) {
            return Ok(());
        }
        let site = registers.rip - 7;
        let [before, instruction @ .., _, _] = tracee.read(site - 1)?.to_le_bytes();
        // With the prefix 0x41, the same bytes as `mov $number, %eax` would load r8d.
        let loads_number =
            before != 0x41 && instruction[0] == 0xB8 && instruction[1..] == number.to_le_bytes();
        if !loads_number && instruction != LOAD_LAST_ARGUMENT {
            return Ok(());
        }
        let trampoline = allocate(tracee, registers)?;
        let (Some(to_trampoline), Some(back)) = (
            distance(site + 5, trampoline),
            distance(trampoline + 16, site + 5),
        ) else {
            return Ok(());
        };
        let code = [
            &instruction[..],
            &[0x3D], // cmp $number, %eax
            &number.to_le_bytes(),
            &[0x0F, 0x85], // jne syscall
            &back,
            &[0x48, 0xB9], // mov $return_address, %rcx
            &registers.rip.to_le_bytes(),
            &[0x49, 0xBB], // mov $entry, %r11
            &entry.to_le_bytes(),
            &[0x41, 0xFF, 0xE3], // jmp *%r11
        ];
        tracee.write_bytes(trampoline, &code.concat())?;
        // Other threads are running, and only a single byte changes atomically. A breakpoint covers the rest meanwhile.
        self.replaced.insert(site, instruction);
        tracee.write_bytes(site, &[BREAKPOINT])?;
        tracee.write_bytes(site + 1, &to_trampoline)?;
        tracee.write_bytes(site, &[0xE9])
    }

    /// Suppresses a SIGTRAP if it came from the breakpoint of a patch. Returns whether it did.
    pub(super) fn undo_trap(&self, tracee: Tracee) -> Result<bool> {
        let registers = tracee.registers()?;
        let site = registers.rip.wrapping_sub(1);
        let Some(instruction) = self.replaced.get(&site) else {
            return Ok(false);
        };
        if nix::sys::ptrace::getsiginfo(tracee.0)?.si_code != libc::SI_KERNEL {
            return Ok(false);
        }
        // A process that was forked during the patch still has the breakpoint.
        if tracee.read(site)? as u8 == BREAKPOINT {
            tracee.write_bytes(site + 1, &instruction[1..])?;
            tracee.write_bytes(site, &instruction[..1])?;
        }
        tracee.set_registers(Registers {
            rip: site,
            ..registers
        })?;
        Ok(true)
    }
}

/// Replaces the call at which `tracee` has stopped with one that maps an executable page, if possible near that call.
fn allocate(tracee: Tracee, registers: Registers) -> Result<u64> {
    const GAP: u64 = 1 << 30;
    let near = registers.rip.checked_sub(GAP).unwrap_or(registers.rip + GAP) & !(PAGE_SIZE - 1);
    let access = (libc::PROT_READ | libc::PROT_EXEC) as u64;
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    tracee.replace_call(
        registers,
        libc::SYS_mmap,
        [near, PAGE_SIZE, access, flags, u64::MAX, 0],
    )
}

/// The operand of a relative jump, if the target is in its range.
fn distance(from: u64, to: u64) -> Option<[u8; 4]> {
    i32::try_from(to.wrapping_sub(from).cast_signed())
        .ok()
        .map(i32::to_le_bytes)
}
