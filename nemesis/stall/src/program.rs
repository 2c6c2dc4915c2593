//! A program that a process has executed. Its forks share it.

use std::sync::LazyLock;
use std::{io, thread};

use nix::unistd::Pid;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::image::Image;
use crate::process::{self, BREAKPOINT, Mapped, Memory};
use crate::protocol::Order;
use crate::rotation::Sites;

/// The file names of shells, which only start the programs of a node.
pub const SHELLS: [&str; 7] = ["sh", "ash", "bash", "dash", "ksh", "zsh", "busybox"];
/// The file names of runtimes, without their versions. The code that they run is not in their executables.
const RUNTIMES: [&str; 12] = [
    "beam.smp", "bun", "deno", "dotnet", "java", "luajit", "node", "perl", "php", "pypy", "python", "ruby",
];

pub(crate) enum Program {
    /// Any of its threads that is running can be stalled.
    Runtime,
    Native {
        /// The entry point. It has a breakpoint until the dynamic linker has finished.
        entry: u64,
        /// The byte that this breakpoint replaces.
        original: u8,
        /// Known from then on.
        code: Option<Native>,
    },
}

/// The images of a native program in the memory of its processes.
pub(crate) struct Native(pub(crate) Vec<Mapped>);

/// The number of bits of an address in a site's key. The others are the index of its image.
const ADDRESS_BITS: u32 = 48;

impl Program {
    /// The program with this file name that a process is about to run; `None` if it is not stalled.
    pub(crate) fn start(process: Pid, name: &str, memory: &Memory) -> io::Result<Option<Self>> {
        if SHELLS.contains(&name) {
            return Ok(None);
        } else if RUNTIMES.contains(&name.trim_end_matches(|it: char| it.is_ascii_digit() || it == '.')) {
            return Ok(Some(Self::Runtime));
        }
        Image::open(&format!("/proc/{process}/exe"), name)?;
        let entry = process::entry_point(process)?;
        let original = memory.byte(entry)?;
        memory.write(entry, BREAKPOINT)?;
        Ok(Some(Self::Native {
            entry,
            original,
            code: None,
        }))
    }

    /// How many of its threads can work independently of a stalled one.
    pub(crate) fn workers_max(&self) -> usize {
        static CPUS: LazyLock<usize> =
            LazyLock::new(|| thread::available_parallelism().map_or(1, usize::from));
        match self {
            // The next collection of garbage waits for every thread.
            Self::Runtime => 1,
            Self::Native { code: Some(code), .. } if code.0.iter().any(|it| it.image.is_go()) => *CPUS,
            Self::Native { .. } => usize::MAX,
        }
    }
}

impl Native {
    /// The image of an address in memory that `fits`, the address in its file, and its key. A key does not depend on where the
    /// image is mapped, so it stays valid after a restart.
    pub(crate) fn find(&self, address: u64, fits: fn(&Image, u64) -> bool) -> Option<(Mapped, u64, u64)> {
        (0..).zip(&self.0).find_map(|(index, mapped)| {
            let address = address.wrapping_sub(mapped.bias);
            fits(mapped.image, address).then_some((*mapped, address, index << ADDRESS_BITS | address))
        })
    }

    /// The image and the address in its file for a key.
    pub(crate) fn resolve(&self, key: u64) -> (Mapped, u64) {
        (
            self.0[(key >> ADDRESS_BITS) as usize],
            key & ((1 << ADDRESS_BITS) - 1),
        )
    }

    /// What identifies its images.
    pub(crate) fn identity(&self) -> Vec<usize> {
        self.0
            .iter()
            .map(|it| std::ptr::from_ref(it.image).addr())
            .collect()
    }

    /// The keys of the sites of an order, shuffled.
    pub(crate) fn sites(&self, order: &Order) -> Sites {
        let of_image = |(index, it): (u64, &Mapped)| {
            it.image
                .sites(&order.sites)
                .into_iter()
                .map(move |site| index << ADDRESS_BITS | site)
        };
        let mut sites = Vec::from_iter((0..).zip(&self.0).flat_map(of_image));
        let mut rng = ChaCha8Rng::seed_from_u64(order.seed);
        for last in 1..sites.len() {
            sites.swap(last, rng.next_u64() as usize % (last + 1));
        }
        let (after_synchronization, others): (Vec<u64>, Vec<u64>) = sites.into_iter().partition(|key| {
            let (mapped, site) = self.resolve(*key);
            mapped.image.follows_synchronization(site)
        });
        [after_synchronization.into(), others.into()]
    }
}
