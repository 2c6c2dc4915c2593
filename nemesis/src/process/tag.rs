//! The tags that identify the descendants of a declared process.
//!
//! A daemon loses its parent, its process group and often its environment, and cgroups need root. A supervisor therefore
//! tags each declared process with a value of `RLIMIT_LOCKS`, which descendants inherit, and which Linux does not enforce.

use std::fs;
use std::path::Path;

/// The lowest tag.
pub const TAG_MIN: u64 = 1 << 30;

/// The tag of the process with this directory in `/proc`, if it has one.
#[must_use]
pub fn tag_in(directory: &Path) -> Option<u64> {
    let limits = fs::read_to_string(directory.join("limits")).ok()?;
    let limit = limits
        .lines()
        .find_map(|line| line.strip_prefix("Max file locks"))?;
    limit
        .split_whitespace()
        .next()?
        .parse()
        .ok()
        .filter(|tag| *tag >= TAG_MIN)
}

pub(super) fn tag_of(pid: u32) -> Option<u64> {
    tag_in(Path::new(&format!("/proc/{pid}")))
}
