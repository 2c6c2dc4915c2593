//! What the kernel reports about processes that are not children of this one.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::os::fd::{AsFd as _, AsRawFd as _, OwnedFd};

use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use procfs::KernelVersion;

use super::threads;

/// The kernel's flag of a process that has begun to exit.
const PF_EXITING: u32 = 0x4;

/// Whether a process exists, and has neither begun to exit nor been sent SIGKILL.
pub(super) fn is_alive(pid: u32) -> bool {
    threads::stat(pid)
        .is_ok_and(|stat| stat.flags & PF_EXITING == 0 && stat.signal & 1 << (libc::SIGKILL - 1) == 0)
}

/// Whether [`reaped_status`] works on this kernel.
pub(super) fn keeps_exit_statuses() -> bool {
    KernelVersion::current().is_ok_and(|version| version >= KernelVersion::new(6, 15, 0))
}

/// The listening TCP sockets in the network namespace of `pid`, named as the links in `/proc/PID/fd` name them.
pub(super) fn listening_sockets(pid: u32) -> BTreeSet<String> {
    const LISTEN: &str = "0A";
    let mut sockets = BTreeSet::new();
    for (table, counts) in [("tcp", "sockstat"), ("tcp6", "sockstat6")] {
        // To show that a table is empty, the kernel visits every bucket that the host has.
        let counts = fs::read_to_string(format!("/proc/{pid}/net/{counts}")).unwrap_or_default();
        if counts.contains(&format!("{}: inuse 0", table.to_uppercase())) {
            continue;
        }
        let Ok(file) = File::open(format!("/proc/{pid}/net/{table}")) else {
            continue;
        };
        // Listening sockets come first.
        let rows = BufReader::new(file).lines().skip(1).map_while(Result::ok);
        sockets.extend(rows.map_while(|row| {
            let fields: Vec<&str> = row.split_whitespace().collect();
            let inode = fields.get(9).filter(|_| fields[3] == LISTEN)?;
            Some(format!("socket:[{inode}]"))
        }));
    }
    sockets
}

pub(super) fn has_exited(pidfd: &OwnedFd) -> bool {
    let mut fds = [PollFd::new(pidfd.as_fd(), PollFlags::POLLIN)];
    poll(&mut fds, PollTimeout::ZERO).is_ok_and(|ready| ready > 0)
}

/// The wait status of a process that its parent has already collected (`PIDFD_INFO_EXIT`, Linux 6.15).
pub(super) fn reaped_status(pidfd: &OwnedFd) -> Option<i32> {
    /// The first version of `struct pidfd_info`.
    #[repr(C)]
    #[derive(Default)]
    struct Info {
        mask: u64,
        cgroup: u64,
        ids: [u32; 11],
        exit_code: i32,
    }
    const EXIT: u64 = 1 << 3;
    let mut info = Info {
        mask: EXIT,
        ..Info::default()
    };
    let request = libc::_IOWR::<Info>(0xFF, 11);
    // SAFETY: the request carries the size of `info`, and the kernel writes no more than that.
    let result = unsafe { libc::ioctl(pidfd.as_raw_fd(), request, &raw mut info) };
    (result == 0 && info.mask & EXIT != 0).then_some(info.exit_code)
}
