//! Memory while a history is read. A program that is refused memory cannot go on, and the kernel ends one that takes more
//! than there is; so reading ends before that, with an error, and other files can still be judged.

use std::fs;
use std::io::{self, ErrorKind, Read};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit};
use procfs::process::Process;
use procfs::{Current as _, Meminfo};
use splitbrain_checker::history::{Problem, ReadError};

use crate::store::limits;

/// The reason of a claim that could not be checked for lack of memory.
pub const SHORTAGE: &str = "the history does not fit into memory";

/// How much is read between two looks.
const LOOK_BYTES: usize = 1 << 20;
/// What must be left at least.
const LEFT_MIN: u64 = 32 << 20;
/// How long a measurement of the available memory is reused.
const FRESH_FOR: Duration = Duration::from_millis(100);

/// The last measurement of the available memory. One takes as long as checking several small files.
static LATEST: Mutex<Option<(Instant, u64)>> = Mutex::new(None);

/// Gives what `input` gives while there is memory left for twice what reading has taken so far: tables double when they grow,
/// and to judge what was read takes somewhat more than to hold it.
pub struct WithinRoom<R> {
    input: R,
    /// What this program held at the first look. Small files need none.
    held_at_first: Option<u64>,
    unlooked: usize,
}

impl<R> WithinRoom<R> {
    /// Watches the memory that reading `input` takes.
    pub fn new(input: R) -> Self {
        Self {
            input,
            held_at_first: None,
            unlooked: 0,
        }
    }

    fn look(&mut self) -> io::Result<()> {
        let Some(held) = Held::now() else { return Ok(()) };
        let taken = held
            .resident
            .saturating_sub(*self.held_at_first.get_or_insert(held.resident));
        let left = left(&held);
        *LATEST.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), left));
        if left >= (2 * taken).max(LEFT_MIN) {
            return Ok(());
        }
        let mebibytes = |bytes: u64| bytes >> 20;
        let message = format!(
            "out of memory: the history read so far uses {} MiB, and only {} MiB are left; provide more \
             memory or use a shorter history",
            mebibytes(taken),
            mebibytes(left)
        );
        Err(io::Error::new(ErrorKind::OutOfMemory, message))
    }
}

impl<R: Read> Read for WithinRoom<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.input.read(into)?;
        self.unlooked += read;
        if self.unlooked >= LOOK_BYTES {
            self.unlooked = 0;
            self.look()?;
        }
        Ok(read)
    }
}

/// `limit`, or where there is less memory what may still be taken of it, in bytes.
pub fn at_most(limit: usize) -> usize {
    let mut latest = LATEST.lock().unwrap_or_else(PoisonError::into_inner);
    latest.take_if(|(at, _)| at.elapsed() > FRESH_FOR);
    let (_, left) =
        *latest.get_or_insert_with(|| (Instant::now(), Held::now().map_or(u64::MAX, |held| left(&held))));
    limit.min(usize::try_from(left.saturating_sub(LEFT_MIN)).unwrap_or(usize::MAX))
}

/// Whether a history could not be read for lack of memory.
#[must_use]
pub fn is_shortage(error: &ReadError) -> bool {
    match &error.problem {
        Problem::Io(error) => error.kind() == ErrorKind::OutOfMemory,
        problem => matches!(problem, Problem::OutOfMemory),
    }
}

/// What this program holds, in bytes.
struct Held {
    addresses: u64,
    resident: u64,
}

impl Held {
    fn now() -> Option<Self> {
        let pages = Process::myself().ok()?.statm().ok()?;
        Some(Self {
            addresses: pages.size * procfs::page_size(),
            resident: pages.resident * procfs::page_size(),
        })
    }
}

/// The memory that may still be taken, within the address space limit, the configured limit, the control group and the machine.
fn left(held: &Held) -> u64 {
    let addresses = getrlimit(Resource::RLIMIT_AS).map_or(u64::MAX, |(soft, _)| soft);
    let by_limit = match addresses {
        nix::sys::resource::RLIM_INFINITY => u64::MAX,
        limit => limit.saturating_sub(held.addresses),
    };
    // Commands reject an invalid value when they start.
    let configured = limits::memory_bytes().unwrap_or(u64::MAX);
    by_limit
        .min(configured.saturating_sub(held.resident))
        .min(of_group().unwrap_or(u64::MAX))
        .min(of_machine().unwrap_or(u64::MAX))
}

fn of_machine() -> Option<u64> {
    let memory = Meminfo::current().ok()?;
    Some(memory.mem_available? + memory.swap_free)
}

/// Of a control group of version 2. What it keeps of files can be given up.
fn of_group() -> Option<u64> {
    let groups = Process::myself().ok()?.cgroups().ok()?;
    let group = groups.into_iter().find(|group| group.hierarchy == 0)?.pathname;
    let read = |name: &str| fs::read_to_string(format!("/sys/fs/cgroup{group}/{name}")).ok();
    let max: u64 = read("memory.max")?.trim().parse().ok()?;
    let current: u64 = read("memory.current")?.trim().parse().ok()?;
    let files = field(&read("memory.stat")?, "inactive_file").unwrap_or(0);
    Some(max.saturating_sub(current.saturating_sub(files)))
}

/// The number after a name at the beginning of a line.
fn field(text: &str, name: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(name))?;
    rest.split_ascii_whitespace().next()?.parse().ok()
}
