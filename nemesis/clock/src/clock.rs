//! A clock, as a file with the vDSO and the page that defines it.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use crate::page::{DATA_SIZE, IMAGE, IMAGE_SIZE, Page};

/// The clock of the processes in one network namespace. At most one value may change a clock.
#[derive(Debug)]
pub struct Clock {
    page: Mutex<&'static Page>,
}

/// The file of a namespace's clock, or of the clock that all other processes share.
pub(crate) fn path(directory: &Path, namespace: Option<u64>) -> PathBuf {
    directory.join(namespace.map_or_else(|| "shared".to_owned(), |number| format!("net-{number}")))
}

pub(crate) fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).write(true).open(path)
}

impl Clock {
    pub(crate) fn create_shared(directory: &Path, speed: u32) -> io::Result<Self> {
        Self::write(&path(directory, None), |page| page.start(speed.max(1)))
    }

    /// Creates a correct clock for the network namespace with this inode number. `directory` is the one that was given to
    /// [`exec`](crate::exec). The clock applies to each program that is executed in that namespace and in a new process
    /// group, and to its descendants.
    ///
    /// Waits and timers in progress follow a change only if the clock `is_adjustable`, which costs 20 wake-ups per
    /// second and thread.
    ///
    /// # Errors
    /// If `directory` has no clocks, or cannot be written.
    pub fn create(directory: &Path, namespace: u64, is_adjustable: bool) -> io::Result<Self> {
        let shared = Page::map(&open(&path(directory, None))?)?;
        Self::write(&path(directory, Some(namespace)), |page| {
            page.copy(shared, is_adjustable);
        })
    }

    fn write(path: &Path, initialize: impl FnOnce(&Page)) -> io::Result<Self> {
        let new = path.with_extension("new");
        let mut file = File::create_new(&new)?;
        file.write_all(IMAGE)?;
        file.set_len(IMAGE_SIZE + DATA_SIZE)?;
        let page = Page::map(&file)?;
        initialize(page);
        fs::rename(new, path)?;
        Ok(Self { page: page.into() })
    }

    fn page(&self) -> MutexGuard<'_, &'static Page> {
        self.page.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Leaves the first program of each process tree on the shared clock, because it only supervises the others.
    pub fn exempt_first_program(&self) {
        self.page()
            .exempts_first
            .store(1, std::sync::atomic::Ordering::SeqCst);
    }

    /// The wall time that its processes read now.
    #[must_use]
    pub fn wall(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + Duration::from_nanos(self.page().wall().unsigned_abs())
    }

    /// Sets the rate of the wall clock and the monotonic clock, where 1 is correct. It is limited to 2⁻²⁰ to 1,000.
    /// A lower rate takes effect once the armed timers have been extended, usually within 10 ms.
    pub fn set_rate(&self, rate: f64) {
        self.page().set_rate(rate);
    }

    /// Announces the lowest rate that this clock will have. A socket timeout cannot follow a change, so it is converted at
    /// this rate and never ends early.
    pub fn set_slowest_rate(&self, rate: f64) {
        self.page().set_slowest_rate(rate);
    }

    /// Steps the wall clock forward or back. The monotonic clock is not affected.
    pub fn jump(&self, nanos: i64) {
        self.page().jump(nanos);
    }

    /// Restores the correct rate and wall time. The monotonic clock continues from its current value.
    pub fn reset(&self) {
        self.page().reset();
    }

    /// If a process has read the clock since its last change, by how many nanoseconds the wall clock was
    /// ahead then. After a jump, a reading of the monotonic clock does not count.
    #[must_use]
    pub fn seen_skew(&self) -> Option<i64> {
        self.page().seen_skew()
    }
}
