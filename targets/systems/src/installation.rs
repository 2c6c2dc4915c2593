//! Where external systems are, which are installed separately from Splitbrain.

use std::env;
use std::path::{self, PathBuf};

/// The option that selects an executable to use instead of the installed one.
pub const PROGRAM: &str = "binary";

/// The environment variable that names the cache directory.
pub const CACHE: &str = "SPLITBRAIN_CACHE";

/// A requirement of a system that is missing on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missing {
    /// What is missing, as a clause.
    pub problem: String,
    /// The command that fixes it.
    pub fix: String,
    /// An alternative fix, if there is one, as a clause that follows the command.
    pub or: Option<String>,
}

/// Whether a directory in `PATH` contains this program.
#[must_use]
pub fn is_in_path(program: &str) -> bool {
    let directories = env::var_os("PATH").unwrap_or_default();
    env::split_paths(&directories).any(|dir| dir.join(program).is_file())
}

/// The directory of downloads: `SPLITBRAIN_CACHE`, or else the user's cache. It is absolute, because nodes run in their own.
#[must_use]
pub fn cache() -> PathBuf {
    let of = |name: &str| {
        env::var_os(name)
            .filter(|value| !value.is_empty())
            .map(PathBuf::from)
    };
    let cache = of(CACHE)
        .or_else(|| Some(of("XDG_CACHE_HOME")?.join("splitbrain")))
        .or_else(|| Some(of("HOME")?.join(".cache/splitbrain")))
        .unwrap_or_else(|| env::temp_dir().join("splitbrain"));
    path::absolute(&cache).unwrap_or(cache)
}
