//! The wall clock of a program that is not ours: libfaketime, loaded before all other libraries, answers for the kernel what
//! time it is, by a file that says how wrong it is to be.
//!
//! Only the wall clock is bent, as by `date --set`: the clock by which programs measure how long something takes
//! (`CLOCK_MONOTONIC`) goes right, and never back, on real machines too. Programs that ask the kernel themselves, as those
//! written in Go do, or that are linked statically, do not load it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;
use std::time::{Duration, Instant};
use std::{fs, str};

use super::clock::{ClockOrder, ClockReading};

/// The library's name, in its variant for programs with threads.
const LIBRARY: &str = "libfaketimeMT.so.1";
/// Where distributions keep it.
const FOLDERS: [&str; 5] = [
    "/usr/lib/x86_64-linux-gnu/faketime",
    "/usr/lib/aarch64-linux-gnu/faketime",
    "/usr/lib64/faketime",
    "/usr/lib/faketime",
    "/usr/local/lib/faketime",
];
/// A clock that drifts is set anew so often: by less than a millisecond each time.
const DRIFT_STEP: Duration = Duration::from_millis(10);
/// A reading that took no longer is good enough: on an idle machine it takes two milliseconds.
const SHARP: Duration = Duration::from_millis(5);
/// How often the clock is read at most for one reading.
const READINGS_MAX: usize = 4;

/// Where libfaketime is, if it is installed.
#[must_use]
pub fn find_faketime() -> Option<PathBuf> {
    let candidates = FOLDERS.iter().map(|folder| Path::new(folder).join(LIBRARY));
    candidates.into_iter().find(|path| path.is_file())
}

/// The wall clock of one node's program.
#[derive(Debug)]
pub(super) struct PreloadedClock {
    library: PathBuf,
    /// What libfaketime reads whenever the program asks for the time.
    file: PathBuf,
    /// The present process.
    pid: AtomicU32,
    bend: Mutex<Bend>,
}

/// By how much a clock is wrong.
#[derive(Clone, Copy, Debug)]
struct Bend {
    since: Instant,
    /// What it had gained then.
    gained_us: f64,
    /// At what rate it has run since then.
    rate: f64,
}

impl Bend {
    fn gained_us(&self, now: Instant) -> f64 {
        let passed_us = now.saturating_duration_since(self.since).as_secs_f64() * 1e6;
        self.gained_us + (self.rate - 1.0) * passed_us
    }
}

impl PreloadedClock {
    /// A clock that is right. `file` is the node's own, and is written now.
    pub(super) fn new(library: PathBuf, file: PathBuf) -> io::Result<Arc<Self>> {
        let clock = Self {
            library,
            file,
            pid: AtomicU32::new(0),
            bend: Mutex::new(Bend {
                since: Instant::now(),
                gained_us: 0.0,
                rate: 1.0,
            }),
        };
        clock.write(0.0)?;
        Ok(Arc::new(clock))
    }

    /// Lets a program take its time from here.
    pub(super) fn load_into(&self, command: &mut Command) {
        command
            .env("LD_PRELOAD", &self.library)
            .env("FAKETIME_TIMESTAMP_FILE", &self.file)
            .env("FAKETIME_NO_CACHE", "1")
            // Two names of one setting: versions of the library differ.
            .env("DONT_FAKE_MONOTONIC", "1")
            .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
            // Else it takes the deadlines of waits by that clock for those of a wrong one, and Java's end at once.
            .env("FAKETIME_FORCE_MONOTONIC_FIX", "0");
    }

    /// Sets the clock right for the next process: as with other nodes, it has a clock of its own, which nobody has bent.
    pub(super) fn renew(&self) -> io::Result<()> {
        // Until the next process runs there is none whose clock could be read.
        self.pid.store(0, Ordering::Relaxed);
        self.bend(|bend| (bend.gained_us, bend.rate) = (0.0, 1.0))
    }

    /// The program runs as this process from now on.
    pub(super) fn started(&self, pid: u32) {
        self.pid.store(pid, Ordering::Relaxed);
    }

    pub(super) fn order(self: &Arc<Self>, order: ClockOrder) -> io::Result<ClockReading> {
        let asked = Instant::now();
        match order {
            ClockOrder::Show => return self.read(),
            ClockOrder::Jump(micros) => self.bend(|bend| bend.gained_us += micros as f64)?,
            ClockOrder::Rate(rate) => {
                let drifted = self.bend(|bend| std::mem::replace(&mut bend.rate, rate) != 1.0)?;
                if rate != 1.0 && !drifted {
                    let clock = Arc::downgrade(self);
                    let drift = thread::Builder::new().name("drift".to_owned());
                    drift.spawn(move || keep_drifting(&clock))?;
                }
            }
        }
        // The order was carried out before the reading began.
        Ok(ClockReading {
            asked,
            ..self.read()?
        })
    }

    /// Changes how wrong the clock is, from now on.
    fn bend<T>(&self, change: impl FnOnce(&mut Bend) -> T) -> io::Result<T> {
        let mut bend = self.bend.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        (bend.gained_us, bend.since) = (bend.gained_us(now), now);
        let changed = change(&mut bend);
        self.write(bend.gained_us)?;
        Ok(changed)
    }

    /// Says how wrong the clock is, in one step: the program may read at any moment.
    fn write(&self, gained_us: f64) -> io::Result<()> {
        let next = self.file.with_extension("next");
        fs::write(&next, format!("{:+.6}", gained_us / 1e6))?;
        fs::rename(next, &self.file)
    }

    /// What a program shows that was started just now and takes its time from here; and that the node's does so too. On a
    /// busy machine that takes its time, which blurs the reading: the sharpest of some is taken.
    fn read(&self) -> io::Result<ClockReading> {
        let pid = self.pid.load(Ordering::Relaxed);
        let libraries = fs::read_to_string(format!("/proc/{pid}/maps"))?;
        if !libraries.contains(LIBRARY) {
            return Err(io::Error::other("the program has not loaded libfaketime"));
        }
        let mut sharpest = self.ask(pid)?;
        for _ in 1..READINGS_MAX {
            if blur(&sharpest) <= SHARP {
                break;
            }
            let reading = self.ask(pid)?;
            if blur(&reading) < blur(&sharpest) {
                sharpest = reading;
            }
        }
        // Each process has a clock of its own: what was read may be that of the next one.
        match self.pid.load(Ordering::Relaxed) == pid {
            true => Ok(sharpest),
            false => Err(io::Error::other(
                "the program restarted while its clock was being read",
            )),
        }
    }

    fn ask(&self, pid: u32) -> io::Result<ClockReading> {
        let mut teller = Command::new("date");
        teller.arg("+%s%N").stdin(Stdio::null());
        self.load_into(&mut teller);
        let asked = Instant::now();
        let told = teller.output()?;
        let answered = Instant::now();
        let text = str::from_utf8(&told.stdout).unwrap_or_default().trim();
        let shown_ns: u64 = text
            .parse()
            .map_err(|_| io::Error::other(format!("date printed {text:?}, expected nanoseconds")))?;
        Ok(ClockReading {
            pid,
            asked,
            answered,
            shown_us: shown_ns / 1000,
        })
    }
}

/// Within what time the clock was read at some moment.
fn blur(reading: &ClockReading) -> Duration {
    reading.answered.saturating_duration_since(reading.asked)
}

/// Sets a clock a little more wrong again and again, until it runs at its right rate or is gone.
fn keep_drifting(clock: &Weak<PreloadedClock>) {
    while let Some(clock) = clock.upgrade() {
        // A step that cannot be written is made up for by the next; that there was none shows in the readings.
        if let Ok(true) = clock.bend(|bend| bend.rate == 1.0) {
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

    /// What a program shows that runs all the while, less what is right, in seconds.
    fn wrong_by(lines: &mut impl Iterator<Item = io::Result<String>>) -> f64 {
        let shown: f64 = lines.next().unwrap().unwrap().parse().unwrap();
        let right = std::time::SystemTime::now()
            .duration_since(std::time::UNIX_EPOCH)
            .unwrap();
        shown / 1e9 - right.as_secs_f64()
    }

    #[test]
    #[ignore = "needs libfaketime; run make test-systems"]
    fn a_program_shows_the_time_that_it_is_told() {
        let library = find_faketime().expect("libfaketime is not installed; run make test-systems");
        let folder = tempfile::tempdir().unwrap();
        let clock = PreloadedClock::new(library, folder.path().join("clock")).unwrap();
        let mut command = Command::new("sh");
        command
            .args(["-c", "while sleep 0.02; do date +%s%N; done"])
            .stdout(Stdio::piped());
        clock.load_into(&mut command);
        let mut child = command.spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(wrong_by(&mut lines).abs() < 600.0);
        clock.started(child.id());
        let before = clock.order(ClockOrder::Show).unwrap();
        let ahead = clock
            .order(ClockOrder::Jump(3_600_000_000))
            .unwrap()
            .gained_since(&before);
        assert!(ahead.least_us <= 3.6e9 && ahead.most_us >= 3.6e9, "{ahead:?}");
        // What it had printed before is still on its way.
        assert!((0..1000).any(|_| wrong_by(&mut lines) > 3000.0));
        clock.order(ClockOrder::Jump(-3_600_000_000)).unwrap();
        assert!((0..1000).any(|_| wrong_by(&mut lines) < 600.0));
        child.kill().unwrap();
        child.wait().unwrap();
        // A program that is killed leaves these behind; in a run they are the sandbox's, and gone with it.
        for object in ["faketime_shm_", "sem.faketime_sem_"] {
            fs::remove_file(format!("/dev/shm/{object}{}", child.id())).unwrap();
        }
    }

    #[test]
    fn the_next_process_has_a_clock_that_is_right() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("clock");
        let clock = PreloadedClock::new("/nowhere".into(), file.clone()).unwrap();
        // No process runs that could be read; the orders are carried out all the same.
        clock.order(ClockOrder::Jump(-500_000)).unwrap_err();
        clock.order(ClockOrder::Rate(1.08)).unwrap_err();
        assert_ne!(fs::read_to_string(&file).unwrap(), "+0.000000");
        clock.renew().unwrap();
        thread::sleep(3 * DRIFT_STEP);
        assert_eq!(fs::read_to_string(&file).unwrap(), "+0.000000");
    }

    #[test]
    fn a_program_that_has_not_loaded_the_library_has_no_such_clock() {
        let folder = tempfile::tempdir().unwrap();
        let clock = PreloadedClock::new("/nowhere".into(), folder.path().join("clock")).unwrap();
        clock.started(std::process::id());
        let error = clock.order(ClockOrder::Show).unwrap_err();
        assert_eq!(error.to_string(), "the program has not loaded libfaketime");
    }
}
