//! The page that defines a clock. It is shared with every process that uses the clock. Times are in nanoseconds.
//!
//! ```text
//! correct   = origin + (host's monotonic time - origin) * speed
//! monotonic = monotonic at the last change + (correct - changed_at) * rate
//! wall      = monotonic + offset + epoch
//! ```

use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use nix::libc;
use nix::sys::mman::{MapFlags, ProtFlags, mmap};

/// The address of the vDSO in every traced process. It lies between the ranges in which Linux places executables and
/// other mappings. These constants must match `vdso/clock.h`.
pub(crate) const BASE: u64 = 0x6a00_0000_0000;
/// The size of the vDSO. In memory and in a clock's file, the page follows it.
pub(crate) const IMAGE_SIZE: u64 = 0x4000;
pub(crate) const PAGE_SIZE: u64 = 0x1000;
/// The size of a [`Page`] with its tables, most of which is never touched.
pub(crate) const DATA_SIZE: u64 = (size_of::<Page>() as u64).next_multiple_of(PAGE_SIZE);
/// Where each process has the address of the kernel's `clock_gettime`.
pub(crate) const HOST_CLOCK_GETTIME: u64 = BASE + IMAGE_SIZE - 8;
pub(crate) const IMAGE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/vdso.so"));

/// Later times are never reached. The sum of two times does not overflow.
#[cfg(target_arch = "x86_64")]
pub(crate) const NEVER: i64 = (1 << 62) - 1;
/// The rate of a correct clock, in fixed point.
const UNIT_RATE: i64 = 1 << 20;

/// Enough for nine hours of a strobing clock. File times ignore later changes.
const CHANGES_MAX: usize = 1 << 17;
/// How long a slowdown waits for the tracers to extend the armed timers. A tracer that is too late reports that.
const TIMERS_TIMEOUT_NS: i64 = 2_000_000_000;

#[repr(C)]
pub(crate) struct Page {
    /// Odd during a change.
    sequence: AtomicI64,
    origin: AtomicI64,
    speed: AtomicI64,
    epoch: AtomicI64,
    is_adjustable: AtomicI64,
    changed_at: AtomicI64,
    monotonic: AtomicI64,
    rate: AtomicI64,
    offset: AtomicI64,
    /// Written by the first process that reads the clock after a change.
    seen_sequence: AtomicI64,
    seen_skew: AtomicI64,
    /// Whether the last change affected only the wall clock, so that a monotonic reading does not show it.
    is_jump: AtomicI64,
    /// The lowest rate that the clock will have, or 0 if that is unknown.
    slowest_rate: AtomicI64,
    /// The length of `history`. It is 0 for the shared clock.
    pub(crate) changes: AtomicI64,
    /// The vDSO does not use this field and the next three.
    pub(crate) exempts_first: AtomicI64,
    /// The rate for which timers are armed. It falls before `rate` does, and rises after it, so that none fires early.
    pub(crate) timer_rate: AtomicI64,
    /// How often `timer_rate` has fallen.
    pub(crate) slowdowns: AtomicI64,
    /// The number of tracer threads with timers, by the parity of the last slowdown that they have applied.
    pub(crate) followers: [AtomicI64; 2],
    /// The file times that programs have set. See `vdso/files.c`.
    set_times: [[AtomicI64; 2]; 1 << 14],
    /// The correct time, the wall time without `epoch`, and the rate, at each change.
    history: [[AtomicI64; 3]; CHANGES_MAX],
}

/// A consistent view of a clock.
#[cfg(target_arch = "x86_64")]
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    pub(crate) monotonic: i64,
    /// The wall time minus the monotonic time.
    pub(crate) offset: i64,
    pub(crate) rate: i64,
}

impl std::fmt::Debug for Page {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut page = f.debug_struct("Page");
        page.field("rate", &self.rate)
            .field("offset", &self.offset)
            .finish_non_exhaustive()
    }
}

fn fixed_point(rate: f64) -> i64 {
    // The vDSO divides by the rate.
    ((rate.min(1_000.0) * UNIT_RATE as f64).round() as i64).max(1)
}

impl Page {
    /// Maps the page of a clock's file. It stays mapped, because clocks last as long as a run.
    pub(crate) fn map(file: &File) -> io::Result<&'static Self> {
        if file.metadata()?.len() != IMAGE_SIZE + DATA_SIZE {
            return Err(io::Error::other("the file is not a clock"));
        }
        let length = NonZeroUsize::new(size_of::<Self>()).expect("it has fields");
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses an unused, aligned address, and the file is long enough. Any content is a valid
        // `Page`, whose atomics allow changes by other processes.
        unsafe {
            Ok(mmap(
                None,
                length,
                access,
                MapFlags::MAP_SHARED,
                file,
                IMAGE_SIZE as i64,
            )?
            .cast()
            .as_ref())
        }
    }

    /// The page of this process's clock, if that is virtual.
    pub(crate) fn own() -> Option<&'static Self> {
        // SAFETY: getauxval has no preconditions. Only the tracer sets this value, after it has mapped the page for good.
        unsafe {
            (libc::getauxval(libc::AT_SYSINFO_EHDR) == BASE as _)
                .then(|| &*((BASE + IMAGE_SIZE) as *const Self))
        }
    }

    /// Makes a new page a clock that shows the host's time now.
    pub(crate) fn start(&self, speed: u32) {
        let origin = host(libc::CLOCK_MONOTONIC);
        self.initialize(origin, speed.into(), host_wall() - origin);
    }

    /// Makes a new page a correct clock, given another clock of the same run.
    pub(crate) fn copy(&self, other: &Self, is_adjustable: bool) {
        self.initialize(
            other.origin.load(SeqCst),
            other.speed.load(SeqCst),
            other.epoch.load(SeqCst),
        );
        self.is_adjustable.store(is_adjustable.into(), SeqCst);
        self.record();
    }

    fn initialize(&self, origin: i64, speed: i64, epoch: i64) {
        for time in [&self.origin, &self.changed_at, &self.monotonic] {
            time.store(origin, SeqCst);
        }
        self.speed.store(speed, SeqCst);
        self.epoch.store(epoch, SeqCst);
        self.rate.store(UNIT_RATE, SeqCst);
        self.timer_rate.store(UNIT_RATE, SeqCst);
    }

    /// Adds the last change to the history.
    fn record(&self) {
        let wall = self.monotonic.load(SeqCst) + self.offset.load(SeqCst);
        let change = [self.changed_at.load(SeqCst), wall, self.rate.load(SeqCst)];
        if let Some(entry) = self.history.get(self.changes.load(SeqCst) as usize) {
            entry
                .iter()
                .zip(change)
                .for_each(|(field, value)| field.store(value, SeqCst));
            self.changes.fetch_add(1, SeqCst);
        }
    }

    pub(crate) fn speed(&self) -> u32 {
        self.speed.load(SeqCst) as u32
    }

    pub(crate) fn effective_speed(&self) -> u32 {
        ((self.speed.load(SeqCst) * self.rate.load(SeqCst) + UNIT_RATE / 2) / UNIT_RATE).max(1) as u32
    }

    /// The correct time and this clock's monotonic time. The caller must not change the page meanwhile.
    fn now(&self) -> (i64, i64) {
        let origin = self.origin.load(SeqCst);
        let correct = origin + (host(libc::CLOCK_MONOTONIC) - origin) * self.speed.load(SeqCst);
        let elapsed = i128::from(correct - self.changed_at.load(SeqCst)) * i128::from(self.rate.load(SeqCst));
        (
            correct,
            self.monotonic.load(SeqCst) + (elapsed / i128::from(UNIT_RATE)) as i64,
        )
    }

    pub(crate) fn wall(&self) -> i64 {
        self.now().1 + self.offset.load(SeqCst) + self.epoch.load(SeqCst)
    }

    /// Applies a change, which receives how far the monotonic clock is ahead. Changes must not be concurrent.
    fn change(&self, apply: impl FnOnce(i64)) {
        self.sequence.fetch_add(1, SeqCst);
        let ((correct, monotonic), rate) = (self.now(), self.rate.load(SeqCst));
        self.changed_at.store(correct, SeqCst);
        self.monotonic.store(monotonic, SeqCst);
        apply(monotonic - correct);
        self.is_jump
            .store((self.rate.load(SeqCst) == rate).into(), SeqCst);
        if self.changes.load(SeqCst) > 0 {
            self.record();
        }
        self.sequence.fetch_add(1, SeqCst);
    }

    pub(crate) fn set_rate(&self, rate: f64) {
        let rate = fixed_point(rate);
        if self.timer_rate.fetch_min(rate, SeqCst) > rate {
            let behind = &self.followers[self.slowdowns.fetch_add(1, SeqCst) as usize % 2];
            let deadline = host(libc::CLOCK_MONOTONIC) + TIMERS_TIMEOUT_NS;
            while behind.load(SeqCst) > 0 && host(libc::CLOCK_MONOTONIC) < deadline {
                std::thread::sleep(crate::real(Duration::from_millis(1)));
            }
        }
        self.change(|_| self.rate.store(rate, SeqCst));
        self.timer_rate.store(rate, SeqCst);
    }

    pub(crate) fn set_slowest_rate(&self, rate: f64) {
        self.slowest_rate.store(fixed_point(rate), SeqCst);
    }

    pub(crate) fn jump(&self, nanos: i64) {
        self.change(|_| _ = self.offset.fetch_add(nanos, SeqCst));
    }

    pub(crate) fn reset(&self) {
        self.set_rate(1.0);
        self.change(|ahead| self.offset.store(-ahead, SeqCst));
    }

    pub(crate) fn seen_skew(&self) -> Option<i64> {
        (self.seen_sequence.load(SeqCst) == self.sequence.load(SeqCst)).then(|| self.seen_skew.load(SeqCst))
    }
}

/// What the tracer needs.
#[cfg(target_arch = "x86_64")]
impl Page {
    pub(crate) fn is_adjustable(&self) -> bool {
        self.is_adjustable.load(SeqCst) != 0
    }

    /// Reads a clock that another process may be changing.
    pub(crate) fn read(&self) -> Reading {
        loop {
            let sequence = self.sequence.load(SeqCst);
            let reading = Reading {
                monotonic: self.now().1,
                offset: self.offset.load(SeqCst) + self.epoch.load(SeqCst),
                rate: self.rate.load(SeqCst),
            };
            if sequence % 2 == 0 && sequence == self.sequence.load(SeqCst) {
                return reading;
            }
            std::thread::yield_now();
        }
    }

    /// How long a duration takes on the host at this rate, rounded up.
    pub(crate) fn to_host(&self, duration: i64, rate: i64) -> i64 {
        let rate = (rate * self.speed.load(SeqCst)) as u128;
        (duration.max(0) as u128 * UNIT_RATE as u128)
            .div_ceil(rate)
            .min(NEVER as u128) as i64
    }

    /// How far the clock advances at this rate in a duration of the host.
    pub(crate) fn to_virtual(&self, duration: i64, rate: i64) -> i64 {
        let scaled = i128::from(duration) * i128::from(rate * self.speed.load(SeqCst));
        (scaled / i128::from(UNIT_RATE)).min(NEVER.into()) as i64
    }
}

pub(crate) fn host_wall() -> i64 {
    host(libc::CLOCK_REALTIME)
}

/// Reads a clock of the host, even if this process runs on a virtual one.
pub(crate) fn host(clock: libc::clockid_t) -> i64 {
    type Read = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int;
    // SAFETY: a timespec holds only integers. A process that has a page has the kernel's function at that address, and
    // both functions write one timespec.
    let time = unsafe {
        let read = Page::own().map_or(libc::clock_gettime as Read, |_| {
            *(HOST_CLOCK_GETTIME as *const Read)
        });
        let mut time: libc::timespec = std::mem::zeroed();
        read(clock, &raw mut time);
        time
    };
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32).as_nanos() as i64
}
