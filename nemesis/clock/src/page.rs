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

use nix::libc;
use nix::sys::mman::{MapFlags, ProtFlags, mmap};

/// The address of the vDSO in every traced process. It lies between the ranges in which Linux places executables and
/// other mappings. These constants must match `vdso/clock.h`.
pub(crate) const BASE: u64 = 0x6a00_0000_0000;
/// The size of the vDSO. In memory and in a clock's file, the page follows it.
pub(crate) const IMAGE_SIZE: u64 = 0x4000;
pub(crate) const PAGE_SIZE: u64 = 0x1000;
/// Where each process has the address of the kernel's `clock_gettime`.
pub(crate) const HOST_CLOCK_GETTIME: u64 = BASE + IMAGE_SIZE - 8;
pub(crate) const IMAGE: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/vdso.so"));

/// The rate of a correct clock, in fixed point.
const UNIT_RATE: i64 = 1 << 20;

#[derive(Debug)]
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
    /// Only the tracer reads this.
    pub(crate) exempts_first: AtomicI64,
}

impl Page {
    /// Maps the page of a clock's file. It stays mapped, because clocks last as long as a run.
    pub(crate) fn map(file: &File) -> io::Result<&'static Self> {
        if file.metadata()?.len() != IMAGE_SIZE + PAGE_SIZE {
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

    /// Reads that field from a clock's file.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn exempts_first(file: &File) -> bool {
        let (mut value, offset) = (
            [0; 8],
            IMAGE_SIZE + std::mem::offset_of!(Self, exempts_first) as u64,
        );
        std::os::unix::fs::FileExt::read_exact_at(file, &mut value, offset).is_ok() && value != [0; 8]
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
    }

    fn initialize(&self, origin: i64, speed: i64, epoch: i64) {
        for time in [&self.origin, &self.changed_at, &self.monotonic] {
            time.store(origin, SeqCst);
        }
        self.speed.store(speed, SeqCst);
        self.epoch.store(epoch, SeqCst);
        self.rate.store(UNIT_RATE, SeqCst);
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
        let (correct, monotonic) = self.now();
        self.changed_at.store(correct, SeqCst);
        self.monotonic.store(monotonic, SeqCst);
        apply(monotonic - correct);
        self.sequence.fetch_add(1, SeqCst);
    }

    pub(crate) fn set_rate(&self, rate: f64) {
        // The vDSO divides by the rate.
        let rate = ((rate.min(1_000.0) * UNIT_RATE as f64).round() as i64).max(1);
        self.change(|_| self.rate.store(rate, SeqCst));
    }

    pub(crate) fn jump(&self, nanos: i64) {
        self.change(|_| _ = self.offset.fetch_add(nanos, SeqCst));
    }

    pub(crate) fn reset(&self) {
        self.change(|ahead| {
            self.rate.store(UNIT_RATE, SeqCst);
            self.offset.store(-ahead, SeqCst);
        });
    }

    pub(crate) fn seen_skew(&self) -> Option<i64> {
        (self.seen_sequence.load(SeqCst) == self.sequence.load(SeqCst)).then(|| self.seen_skew.load(SeqCst))
    }
}

pub(crate) fn host_wall() -> i64 {
    host(libc::CLOCK_REALTIME)
}

/// Reads a clock of the host, even if this process runs on a virtual one.
fn host(clock: libc::clockid_t) -> i64 {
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
    std::time::Duration::new(time.tv_sec as u64, time.tv_nsec as u32).as_nanos() as i64
}
