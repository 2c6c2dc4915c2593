//! Skewing the wall clock of a third-party program. A preloaded libfaketime intercepts its clock calls, and reads the
//! offset from a file.
//!
//! Only the wall clock is skewed, as by `date --set`. `CLOCK_MONOTONIC`, which programs use for durations, is not
//! stepped on real machines either. Programs that make system calls directly, such as those written in Go, or that are
//! statically linked, are unaffected.

use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};
use std::{fs, str};

use super::clock::{ClockCommand, ClockReading};

/// The file name of the library's thread-safe variant.
const LIBRARY: &str = "libfaketimeMT.so.1";
/// The directories where distributions install it.
const DIRECTORIES: [&str; 5] = [
    "/usr/lib/x86_64-linux-gnu/faketime",
    "/usr/lib/aarch64-linux-gnu/faketime",
    "/usr/lib64/faketime",
    "/usr/lib/faketime",
    "/usr/local/lib/faketime",
];
/// The update interval of a drifting clock. Each step is less than a millisecond.
const DRIFT_STEP: Duration = Duration::from_millis(10);
/// A reading with at most this round-trip time is precise enough. It takes two milliseconds on an idle machine.
const UNCERTAINTY_MAX: Duration = Duration::from_millis(5);
/// The maximum number of attempts to get such a reading.
const READINGS_MAX: usize = 4;

/// The path of libfaketime, if it is installed.
#[must_use]
pub fn find_faketime() -> Option<PathBuf> {
    let candidates = DIRECTORIES
        .iter()
        .map(|directory| Path::new(directory).join(LIBRARY));
    candidates.into_iter().find(|path| path.is_file())
}

/// Whether a process is known to read the clock without the library.
pub(super) fn is_unaffected(pid: u32) -> bool {
    fs::read_to_string(format!("/proc/{pid}/maps"))
        .is_ok_and(|maps| !maps.is_empty() && !maps.contains(LIBRARY))
        || section_names(&format!("/proc/{pid}/exe")).is_ok_and(|names| names.contains(".go.buildinfo"))
}

/// The table of section names of a 64-bit little-endian ELF file (elf(5)).
fn section_names(path: &str) -> io::Result<String> {
    let file = fs::File::open(path)?;
    let number = |offset: u64, size: usize| {
        let mut bytes = [0; 8];
        file.read_exact_at(&mut bytes[..size], offset)?;
        io::Result::Ok(u64::from_le_bytes(bytes))
    };
    // The fields are `e_shoff`, `e_shentsize` and `e_shstrndx`, and then `sh_size` and `sh_offset`.
    let header = number(0x28, 8)?.saturating_add(number(0x3a, 2)? * number(0x3e, 2)?);
    let mut names = vec![0; number(header.saturating_add(0x20), 2)? as usize];
    file.read_exact_at(&mut names, number(header.saturating_add(0x18), 8)?)?;
    Ok(String::from_utf8_lossy(&names).into_owned())
}

/// The wall clock of one node's program.
#[derive(Debug)]
pub(super) struct PreloadedClock {
    library: PathBuf,
    /// The offset file, which libfaketime reads on every clock call.
    file: PathBuf,
    /// The current process.
    pid: AtomicU32,
    skew: Mutex<Skew>,
}

/// The skew of a clock.
#[derive(Clone, Copy, Debug)]
struct Skew {
    since: Instant,
    /// Its offset at `since`.
    offset_us: f64,
    /// Its rate since then.
    rate: f64,
}

impl Skew {
    fn offset_us(&self, now: Instant) -> f64 {
        let elapsed_us = now.saturating_duration_since(self.since).as_secs_f64() * 1e6;
        self.offset_us + (self.rate - 1.0) * elapsed_us
    }
}

impl PreloadedClock {
    /// Creates a correct clock, and writes its offset to `file`, which must be specific to the node.
    pub(super) fn new(library: PathBuf, file: PathBuf) -> io::Result<Arc<Self>> {
        let clock = Self {
            library,
            file,
            pid: AtomicU32::new(0),
            skew: Mutex::new(Skew {
                since: Instant::now(),
                offset_us: 0.0,
                rate: 1.0,
            }),
        };
        clock.write(0.0)?;
        Ok(Arc::new(clock))
    }

    /// Makes a command use this clock.
    pub(super) fn load_into(&self, command: &mut Command) {
        command
            .env("LD_PRELOAD", &self.library)
            .env("FAKETIME_TIMESTAMP_FILE", &self.file)
            .env("FAKETIME_NO_CACHE", "1")
            // Versions of the library use different names for this setting.
            .env("DONT_FAKE_MONOTONIC", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            // Otherwise it adjusts monotonic deadlines too, and Java's timed waits return immediately.
            .env("FAKETIME_FORCE_MONOTONIC_FIX", "0");
    }

    /// Records the program's current process.
    pub(super) fn started(&self, pid: u32) {
        self.pid.store(pid, Ordering::Relaxed);
    }

    pub(super) fn execute(self: &Arc<Self>, order: ClockCommand) -> io::Result<ClockReading> {
        let sent = Instant::now();
        match order {
            ClockCommand::Show => return self.read(),
            ClockCommand::Jump(micros) => self.change_skew(|skew| skew.offset_us += micros as f64)?,
            ClockCommand::Rate(rate) => {
                let drifted = self.change_skew(|skew| std::mem::replace(&mut skew.rate, rate) != 1.0)?;
                if rate != 1.0 && !drifted {
                    let clock = Arc::downgrade(self);
                    let drift = thread::Builder::new().name("drift".to_owned());
                    drift.spawn(move || keep_drifting(&clock))?;
                }
            }
        }
        // The command was executed before the reading began.
        Ok(ClockReading { sent, ..self.read()? })
    }

    /// Changes the skew from now on.
    fn change_skew<T>(&self, change: impl FnOnce(&mut Skew) -> T) -> io::Result<T> {
        let mut skew = self.skew.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        (skew.offset_us, skew.since) = (skew.offset_us(now), now);
        let changed = change(&mut skew);
        self.write(skew.offset_us)?;
        Ok(changed)
    }

    /// Replaces the offset file atomically, because the program can read it at any time.
    fn write(&self, offset_us: f64) -> io::Result<()> {
        let next = self.file.with_extension("next");
        fs::write(&next, format!("{:+.6}", offset_us / 1e6))?;
        fs::rename(next, &self.file)
    }

    /// Checks that the node has loaded the library, and reads the clock through a new process that uses the same file.
    /// Starting it is slow on a busy machine, so the most precise of several readings is used.
    fn read(&self) -> io::Result<ClockReading> {
        let pid = self.pid.load(Ordering::Relaxed);
        let libraries = fs::read_to_string(format!("/proc/{pid}/maps"))?;
        if !libraries.contains(LIBRARY) {
            return Err(io::Error::other("the program has not loaded libfaketime"));
        }
        let mut best = self.read_once(pid)?;
        for _ in 1..READINGS_MAX {
            if uncertainty(&best) <= UNCERTAINTY_MAX {
                break;
            }
            let reading = self.read_once(pid)?;
            if uncertainty(&reading) < uncertainty(&best) {
                best = reading;
            }
        }
        // If the node has restarted, the reading may be of the next process's clock.
        match self.pid.load(Ordering::Relaxed) == pid {
            true => Ok(best),
            false => Err(io::Error::other(
                "the program restarted while its clock was being read",
            )),
        }
    }

    fn read_once(&self, pid: u32) -> io::Result<ClockReading> {
        let mut date = Command::new("date");
        date.arg("+%s%N").stdin(Stdio::null());
        self.load_into(&mut date);
        let sent = Instant::now();
        let output = date.output()?;
        let received = Instant::now();
        let text = str::from_utf8(&output.stdout).unwrap_or_default().trim();
        let time_ns: u64 = text
            .parse()
            .map_err(|_| io::Error::other(format!("date printed {text:?}, expected nanoseconds")))?;
        Ok(ClockReading {
            pid,
            sent,
            received,
            time_us: time_ns / 1000,
        })
    }
}

/// The uncertainty of a reading's time.
fn uncertainty(reading: &ClockReading) -> Duration {
    reading.received.saturating_duration_since(reading.sent)
}

/// Updates the offset of a drifting clock periodically, until its rate is correct or it is dropped.
fn keep_drifting(clock: &Weak<PreloadedClock>) {
    while let Some(clock) = clock.upgrade() {
        // The next step makes up for a failed write. The readings show if all failed.
        if let Ok(true) = clock.change_skew(|skew| skew.rate == 1.0) {
            return;
        }
        drop(clock);
        thread::sleep(DRIFT_STEP);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader};

    use super::*;

    /// The offset of a running program's clock from the real time, in seconds.
    fn offset_seconds(lines: &mut impl Iterator<Item = io::Result<String>>) -> f64 {
        let time_ns: f64 = lines.next().unwrap().unwrap().parse().unwrap();
        let real_time = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap();
        time_ns / 1e9 - real_time.as_secs_f64()
    }

    #[test]
    #[ignore = "needs libfaketime; run make test-systems"]
    fn a_program_reads_the_skewed_time() {
        let library = find_faketime().expect("libfaketime is not installed; run make test-systems");
        let directory = tempfile::tempdir().unwrap();
        let clock = PreloadedClock::new(library, directory.path().join("clock")).unwrap();
        let mut command = Command::new("sh");
        command
            .args(["-c", "while sleep 0.02; do date +%s%N; done"])
            .stdout(Stdio::piped());
        clock.load_into(&mut command);
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(offset_seconds(&mut lines).abs() < 600.0);
        clock.started(child.id());
        let before = clock.execute(ClockCommand::Show).unwrap();
        let ahead = clock
            .execute(ClockCommand::Jump(3_600_000_000))
            .unwrap()
            .gained_since(&before);
        assert!(ahead.min_us <= 3.6e9 && ahead.max_us >= 3.6e9, "{ahead:?}");
        // Earlier output is still in the pipe.
        assert!((0..1000).any(|_| offset_seconds(&mut lines) > 3000.0));
        clock.execute(ClockCommand::Jump(-3_600_000_000)).unwrap();
        assert!((0..1000).any(|_| offset_seconds(&mut lines) < 600.0));
        child.kill().unwrap();
        child.wait().unwrap();
        // A killed program leaves these files behind. In a run, they are removed with the sandbox.
        for object in ["faketime_shm_", "sem.faketime_sem_"] {
            fs::remove_file(format!("/dev/shm/{object}{}", child.id())).unwrap();
        }
    }

    #[test]
    fn the_clock_is_kept_and_can_be_changed_between_two_processes() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("clock");
        let clock = PreloadedClock::new("/nowhere".into(), file.clone()).unwrap();
        // There is no process to read the clock from, but the commands still take effect.
        clock.execute(ClockCommand::Jump(-500_000)).unwrap_err();
        clock.started(0);
        assert_eq!(fs::read_to_string(&file).unwrap(), "-0.500000");
    }

    #[test]
    fn only_a_known_program_is_unaffected() {
        assert!(is_unaffected(std::process::id()) && !is_unaffected(u32::MAX));
        let names = section_names("/proc/self/exe").unwrap();
        assert!(names.contains(".text") && !names.contains(".go.buildinfo"));
    }

    #[test]
    fn reading_the_clock_fails_if_the_library_is_not_loaded() {
        let directory = tempfile::tempdir().unwrap();
        let clock = PreloadedClock::new("/nowhere".into(), directory.path().join("clock")).unwrap();
        clock.started(std::process::id());
        let error = clock.execute(ClockCommand::Show).unwrap_err();
        assert_eq!(error.to_string(), "the program has not loaded libfaketime");
    }
}
