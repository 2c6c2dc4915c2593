//! Gives a program its clock, between exec and its first instruction.

use std::fs::File;
use std::io::IoSlice;
use std::os::fd::AsRawFd as _;

use nix::Result;
use nix::errno::Errno;
use nix::libc::{self, c_long};
use nix::sys::socket::{ControlMessage, MsgFlags, sendmsg};

use super::frame::{PRIVATE, PRIVATE_SIZE};
use super::launch::HostVdso;
use super::tracee::{NO_CALL, Registers, Tracee, with_call};
use crate::page::{BASE, DATA_SIZE, HOST_CLOCK_GETTIME, IMAGE_SIZE};

/// The code segment of 64-bit programs.
const CODE_SEGMENT: u64 = 0x33;

/// A process that has just executed a program.
pub(super) struct NewProgram {
    tracee: Tracee,
    /// Its registers at its first instruction.
    pub(super) start: Registers,
    /// The address of its `AT_SYSINFO_EHDR` value, and addresses in the kernel's vDSO.
    auxiliary: u64,
    clock_gettime: u64,
    syscall: u64,
}

impl NewProgram {
    /// Completes the exec at which `tracee` has stopped. It fails with `ENOEXEC` for a 32-bit program.
    pub(super) fn new(tracee: Tracee, host: HostVdso) -> Result<Self> {
        tracee.step()?;
        let start = Registers {
            orig_rax: NO_CALL,
            ..tracee.registers()?
        };
        if start.cs != CODE_SEGMENT {
            return Err(Errno::ENOEXEC);
        }
        // The stack has argc, the arguments, the environment and the auxiliary vector, each list ending with 0.
        let mut address = start.rsp + 8 * (tracee.read(start.rsp)? + 2);
        while tracee.read(address)? != 0 {
            address += 8;
        }
        address += 8;
        loop {
            match tracee.read(address)? {
                libc::AT_SYSINFO_EHDR => break,
                libc::AT_NULL => return Err(Errno::ENOENT),
                _ => address += 16,
            }
        }
        let vdso = tracee.read(address + 8)?;
        Ok(Self {
            tracee,
            start,
            auxiliary: address + 8,
            clock_gettime: vdso + host.clock_gettime,
            syscall: vdso + host.syscall,
        })
    }

    /// Prepares a system call, which the process makes when it is resumed.
    pub(super) fn prepare_call(&self, number: c_long, arguments: [u64; 6]) -> Result<()> {
        let registers = Registers {
            rip: self.syscall,
            ..self.start
        };
        self.tracee.set_registers(with_call(registers, number, arguments))
    }

    fn call(&self, number: c_long, arguments: [u64; 6]) -> Result<u64> {
        self.tracee.call(self.start, self.syscall, number, arguments)
    }

    fn close(&self, descriptor: u64) -> Result<u64> {
        self.call(libc::SYS_close, [descriptor, 0, 0, 0, 0, 0])
    }

    /// Gives the process a descriptor of `file`. It is sent through a socket, because a container cannot open the path.
    fn share(&self, file: &File) -> Result<u64> {
        // Unused stack space holds a msghdr (7 words), its iovec (2), one word of data and a control message (3).
        let header = self.start.rsp - 256;
        let [vector, data, control] = [7, 9, 10].map(|word| header + 8 * word);
        self.call(
            libc::SYS_socketpair,
            [libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, data, 0, 0],
        )?;
        let pair = self.tracee.read(data)?;
        let (sender, receiver) = (pair & 0xFFFF_FFFF, pair >> 32);
        let transfer = || {
            let (socket, files) = (self.tracee.descriptor(sender as i32)?, [file.as_raw_fd()]);
            let rights = [ControlMessage::ScmRights(&files)];
            sendmsg::<()>(
                socket.as_raw_fd(),
                &[IoSlice::new(&[0])],
                &rights,
                MsgFlags::empty(),
                None,
            )?;
            for (address, word) in (header..)
                .step_by(8)
                .zip([0, 0, vector, 1, control, 24, 0, data, 1, 0, 0])
            {
                self.tracee.write(address, word)?;
            }
            self.call(
                libc::SYS_recvmsg,
                [receiver, header, libc::MSG_DONTWAIT as u64, 0, 0, 0],
            )?;
            match self.tracee.read(control)? {
                0 => Err(Errno::EMFILE),
                _ => Ok(self.tracee.read(control + 16)? & 0xFFFF_FFFF),
            }
        };
        let received = transfer();
        self.close(sender).and(self.close(receiver)).and(received)
    }

    /// Maps the clock in `file`, and makes the program use it. The caller must restore the registers in any case.
    pub(super) fn map(&self, file: &File) -> Result<()> {
        let descriptor = self.share(file)?;
        let map = |offset: u64, size: u64, access: i32, sharing: i32| {
            let (access, flags) = (
                (libc::PROT_READ | access) as u64,
                (sharing | libc::MAP_FIXED_NOREPLACE) as u64,
            );
            self.call(
                libc::SYS_mmap,
                [BASE + offset, size, access, flags, descriptor, offset],
            )
        };
        let mapped = map(IMAGE_SIZE, DATA_SIZE, libc::PROT_WRITE, libc::MAP_SHARED)
            .and_then(|_| map(0, IMAGE_SIZE, libc::PROT_EXEC, libc::MAP_PRIVATE));
        self.close(descriptor).and(mapped)?;
        let access = (libc::PROT_READ | libc::PROT_WRITE) as u64;
        // MAP_STACK prevents huge pages. MAP_GROWSDOWN exempts it from RLIMIT_DATA, which the memory fault lowers.
        let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_STACK;
        let flags = (flags | libc::MAP_GROWSDOWN | libc::MAP_FIXED_NOREPLACE) as u64;
        self.call(
            libc::SYS_mmap,
            [PRIVATE, PRIVATE_SIZE, access, flags, u64::MAX, 0],
        )?;
        self.tracee.write(HOST_CLOCK_GETTIME, self.clock_gettime)?;
        self.tracee.write(self.auxiliary, BASE)
    }
}

/// Whether [`NewProgram::map`] has succeeded for this process, or for the one that it was forked from.
pub(super) fn has_clock(tracee: Tracee) -> bool {
    tracee.read(HOST_CLOCK_GETTIME).is_ok_and(|address| address != 0)
}
