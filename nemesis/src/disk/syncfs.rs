//! sync(2) and syncfs(2). The kernel does not forward them to an unprivileged FUSE server, so a seccomp filter in the node's processes
//! hands them to a thread of the harness instead (seccomp_unotify(2)). No other system call is affected.

use std::fs::File;
use std::io;
use std::mem::{offset_of, zeroed};
use std::os::fd::{AsFd as _, AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::process::{Child, Command};
use std::thread;

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::image::ROOT;
use super::{DATA, Disk, in_private_fd_table};

/// The `AUDIT_ARCH_*` value of this architecture. System call numbers mean something else on any other.
const ARCH: Option<u32> = if cfg!(target_arch = "x86_64") {
    Some(0xC000_003E)
} else if cfg!(target_arch = "aarch64") {
    Some(0xC000_00B7)
} else if cfg!(target_arch = "riscv64") {
    Some(0xC000_00F3)
} else {
    None
};

impl Disk {
    /// Spawns a process whose calls of sync(2) and syncfs(2), and those of its descendants, sync this disk. If the host does not allow
    /// that, the process is spawned anyway, and [`missed_syncs`](Self::missed_syncs) reports the cause.
    ///
    /// # Errors
    /// If the process or a thread cannot be spawned.
    pub fn spawn(&self, command: &mut Command) -> io::Result<Child> {
        // A filter applies to the thread that installs it and to its children, so it gets a thread of its own.
        let (listener, child) = thread::scope(|scope| {
            let spawning =
                thread::Builder::new().spawn_scoped(scope, || (install_filter(), command.spawn()))?;
            let panicked = |_| io::Error::other("the thread that spawns the process panicked");
            spawning.join().map_err(panicked)
        })?;
        let mut child = child?;
        match listener {
            Ok(listener) => {
                let (disk, epoch) = (self.clone(), self.state().image.epoch);
                let serving = thread::Builder::new().name("syncfs".to_owned());
                if let Err(error) = serving.spawn(move || serve(&listener, || disk.sync_everything(epoch))) {
                    child.kill()?;
                    child.wait()?;
                    return Err(error);
                }
            }
            Err(errno) => self.state().missed_syncs = Some(errno),
        }
        Ok(child)
    }

    /// Makes the kernel write back the pages that were changed through a shared mapping, without syncing them. It
    /// blocks while a sync of such a file is stalled.
    pub(crate) fn write_back(&self) -> io::Result<()> {
        let open_files = {
            let image = &self.state().image;
            // A node may have removed its directory.
            let data = image.find(ROOT, DATA.as_ref());
            data.map(|data| image.open_files_below(data)).unwrap_or_default()
        };
        in_private_fd_table(|| {
            // Closing a file has that effect. A file that was renamed meanwhile is missed.
            for path in open_files {
                drop(File::open(self.data().join(path)));
            }
            Ok(())
        })
    }

    /// Does what syncfs(2) promises, for a process that started in `epoch`.
    fn sync_everything(&self, epoch: u64) -> io::Result<()> {
        self.write_back()?;
        let last = self.state().image.journal.last;
        // This waits for a slow or stalled disk, and fails on a failing one.
        let synced = in_private_fd_table(|| File::open(&self.root)?.sync_all());
        let mut state = self.state();
        // The disk takes this request for one of the harness.
        if synced.is_err() && state.refusal.is_some() {
            state.refused += 1;
        }
        synced?;
        match state.image.epoch == epoch {
            true => Ok(state.image.sync_all(last)?),
            false => Err(Errno::EIO.into()),
        }
    }
}

/// Installs the filter in the calling thread, and returns the descriptor that receives its notifications.
fn install_filter() -> Result<OwnedFd, Errno> {
    let instruction = |code: u32, k: u32, jt: u8, jf: u8| libc::sock_filter {
        code: code as u16,
        jt,
        jf,
        k,
    };
    let load = |offset: usize| instruction(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, offset as u32, 0, 0);
    let skip = |value, if_equal, otherwise| {
        instruction(
            libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K,
            value,
            if_equal,
            otherwise,
        )
    };
    let finish = |action| instruction(libc::BPF_RET | libc::BPF_K, action, 0, 0);
    let mut filter = [
        load(offset_of!(libc::seccomp_data, arch)),
        skip(ARCH.ok_or(Errno::ENOSYS)?, 0, 3),
        load(offset_of!(libc::seccomp_data, nr)),
        skip(libc::SYS_sync as u32, 2, 0),
        skip(libc::SYS_syncfs as u32, 1, 0),
        finish(libc::SECCOMP_RET_ALLOW),
        finish(libc::SECCOMP_RET_USER_NOTIF),
    ];
    let program = libc::sock_fprog {
        len: filter.len() as u16,
        filter: filter.as_mut_ptr(),
    };
    let install = |more: libc::c_ulong| {
        // Without SPEC_ALLOW, some kernels enable speculation mitigations that slow the node down.
        let flags = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW | more;
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: `program` describes `filter`, and both outlive the call, which copies them.
        Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &raw const program) })
    };
    // Signals do not interrupt a real sync. The flag for that needs Linux 5.19.
    let listener = install(libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV).or_else(|_| install(0))?;
    // SAFETY: the call returned a new descriptor, which nothing else owns.
    Ok(unsafe { OwnedFd::from_raw_fd(listener as RawFd) })
}

/// Responds to each intercepted call with the result of `sync`, until no process has the filter. The listener is closed then.
fn serve(listener: &OwnedFd, sync: impl Fn() -> io::Result<()>) {
    loop {
        let mut polled = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        match poll(&mut polled, PollTimeout::NONE) {
            Err(Errno::EINTR) => continue,
            Ok(_)
                if polled[0]
                    .revents()
                    .is_some_and(|events| events.contains(PollFlags::POLLIN)) => {}
            _ => return,
        }
        // SAFETY: the structure holds only integers, and the kernel requires it to be zeroed.
        let mut call: libc::seccomp_notif = unsafe { zeroed() };
        // SAFETY: this request writes one `seccomp_notif`.
        if unsafe {
            libc::ioctl(
                listener.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_RECV,
                &raw mut call,
            )
        } != 0
        {
            // The caller was killed or interrupted.
            continue;
        }
        let mut response = libc::seccomp_notif_resp {
            id: call.id,
            val: 0,
            error: sync().map_or(-libc::EIO, |()| 0),
            flags: 0,
        };
        // SAFETY: this request reads one `seccomp_notif_resp`. It fails only if the caller is gone.
        unsafe {
            libc::ioctl(
                listener.as_raw_fd(),
                libc::SECCOMP_IOCTL_NOTIF_SEND,
                &raw mut response,
            )
        };
    }
}
