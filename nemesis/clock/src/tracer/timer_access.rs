//! Reads and sets one timer of a process. Times are in nanoseconds.

use std::io::IoSliceMut;
use std::os::fd::{AsRawFd as _, BorrowedFd};

use nix::Result;
use nix::errno::Errno;
use nix::libc::{self, c_long};
use nix::unistd::Pid;
use rustix::io::{ReadWriteFlags, preadv2};

use super::frame::PRIVATE;
use super::tracee::{SECOND, Tracee};
use crate::page::NEVER;

/// Where the tracer's calls have the new and the old setting of a timer.
const NEW: u64 = PRIVATE;
const OLD: u64 = PRIVATE + 32;

/// Makes a system call in the process.
pub(super) type Call<'a> = &'a dyn Fn(c_long, [u64; 6]) -> Result<u64>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Id {
    File(i32),
    Posix(i32),
    Real,
}

/// An `itimerspec` or an `itimerval`.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Setting {
    pub(super) interval: i64,
    pub(super) value: i64,
}

impl From<libc::itimerspec> for Setting {
    fn from(setting: libc::itimerspec) -> Self {
        let time = |it: libc::timespec| {
            it.tv_sec
                .saturating_mul(SECOND)
                .saturating_add(it.tv_nsec)
                .min(NEVER)
        };
        Self {
            interval: time(setting.it_interval),
            value: time(setting.it_value),
        }
    }
}

impl From<Setting> for libc::itimerspec {
    fn from(setting: Setting) -> Self {
        let time = |ns: i64| libc::timespec {
            tv_sec: ns / SECOND,
            tv_nsec: ns % SECOND,
        };
        Self {
            it_interval: time(setting.interval),
            it_value: time(setting.value),
        }
    }
}

impl Id {
    pub(super) fn unit(self) -> i64 {
        if self == Self::Real { 1_000 } else { 1 }
    }

    /// Reads a setting, if it is valid.
    pub(super) fn read(self, tracee: Tracee, address: u64) -> Option<Setting> {
        let words = tracee.read_words::<4>(address).ok()?.map(u64::cast_signed);
        let time = |seconds: i64, fraction: i64| {
            (seconds >= 0 && (0..SECOND / self.unit()).contains(&fraction)).then(|| {
                seconds
                    .saturating_mul(SECOND)
                    .saturating_add(fraction * self.unit())
                    .min(NEVER)
            })
        };
        Some(Setting {
            interval: time(words[0], words[1])?,
            value: time(words[2], words[3])?,
        })
    }

    pub(super) fn write(self, tracee: Tracee, address: u64, setting: Setting) -> Result<()> {
        tracee.write_time(address, setting.interval, self.unit())?;
        tracee.write_time(address + 16, setting.value, self.unit())
    }
}

/// The access to one timer of a process.
#[derive(Clone, Copy)]
pub(super) struct Handle<'a> {
    pub(super) id: Id,
    tracee: Tracee,
    call: Call<'a>,
    /// The tracer's own descriptor of the timer. Unlike that of the process, no other thread can close and reuse it.
    duplicate: Option<BorrowedFd<'a>>,
}

impl<'a> Handle<'a> {
    pub(super) fn new(id: Id, tracee: Tracee, call: Call<'a>, duplicate: Option<BorrowedFd<'a>>) -> Self {
        Self {
            id,
            tracee,
            call,
            duplicate,
        }
    }

    pub(super) fn get(self) -> Result<Setting> {
        if let Some(file) = self.duplicate {
            let mut old = Setting::default().into();
            // SAFETY: the call writes one `itimerspec`.
            Errno::result(unsafe { libc::timerfd_gettime(file.as_raw_fd(), &raw mut old) })?;
            return Ok(old.into());
        }
        let (number, id) = match self.id {
            Id::File(id) => (libc::SYS_timerfd_gettime, id),
            Id::Posix(id) => (libc::SYS_timer_gettime, id),
            Id::Real => (libc::SYS_getitimer, libc::ITIMER_REAL),
        };
        (self.call)(number, [id as u64, OLD, 0, 0, 0, 0])?;
        self.id.read(self.tracee, OLD).ok_or(Errno::EFAULT)
    }

    /// Returns the old setting.
    pub(super) fn set(self, flags: u64, setting: Setting) -> Result<Setting> {
        let Self {
            id,
            tracee,
            call,
            duplicate,
        } = self;
        if let Some(file) = duplicate {
            let (new, mut old) = (setting.into(), Setting::default().into());
            // SAFETY: the call reads one `itimerspec`, and writes another.
            Errno::result(unsafe {
                libc::timerfd_settime(file.as_raw_fd(), flags as i32, &raw const new, &raw mut old)
            })?;
            return Ok(old.into());
        }
        id.write(tracee, NEW, setting)?;
        match id {
            Id::File(id) => call(libc::SYS_timerfd_settime, [id as u64, flags, NEW, OLD, 0, 0]),
            Id::Posix(id) => call(libc::SYS_timer_settime, [id as u64, flags, NEW, OLD, 0, 0]),
            Id::Real => call(libc::SYS_setitimer, [libc::ITIMER_REAL as u64, NEW, OLD, 0, 0, 0]),
        }?;
        id.read(tracee, OLD).ok_or(Errno::EFAULT)
    }

    /// A number from the kernel's description of a timer descriptor.
    pub(super) fn field(self, name: &str) -> Option<u64> {
        let (process, file) = match (self.duplicate, self.id) {
            (Some(file), _) => (Tracee(Pid::this()), file.as_raw_fd()),
            (None, Id::File(file)) => (self.tracee, file),
            (None, _) => return None,
        };
        process
            .fields(&format!("fdinfo/{file}"), [name], 10)
            .map(|[it]| it)
    }

    /// The expirations that the program has not read. Setting a timer discards them, so they are added again.
    pub(super) fn take_expirations(self) -> i64 {
        let mut count = [0; 8];
        let read = |file| {
            preadv2(
                file,
                &mut [IoSliceMut::new(&mut count)],
                u64::MAX,
                ReadWriteFlags::NOWAIT,
            )
        };
        match self.duplicate.map(read) {
            Some(Ok(_)) => i64::from_ne_bytes(count),
            Some(Err(rustix::io::Errno::AGAIN)) => 0,
            // Older kernels do not support the flag for timers.
            _ => self.field("ticks").map_or(0, u64::cast_signed),
        }
    }
}
