//! A node's data directory, with its lock and its incarnation counter.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};
use splitbrain_consensus::Incarnation;

use crate::wal::{WalError, sync_dir};

const LOCK: &str = "lock";
const INCARNATION: &str = "incarnation";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process has locked it.
    #[error("the data directory {path} is in use by another process")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// The file of the incarnation counter is invalid.
    #[error("{path} should contain this node's start count, but contains {found:?}")]
    BadIncarnation {
        /// The file.
        path: PathBuf,
        /// Its content.
        found: String,
    },
    /// An I/O operation failed.
    #[error(transparent)]
    Io(#[from] WalError),
}

/// A data directory that this process holds exclusively until the value is dropped.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    incarnation: Incarnation,
    _lock: Flock<File>,
}

impl DataDir {
    /// Locks the directory, creating it if necessary, and increments the incarnation. The new incarnation is durable
    /// before it is used.
    ///
    /// # Errors
    /// If another process has locked it, its incarnation counter is unreadable, or an I/O operation fails.
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        fs::create_dir_all(path).map_err(WalError::io("create the directory", path))?;
        let lock_path = path.join(LOCK);
        let file = File::create(&lock_path).map_err(WalError::io("open", &lock_path))?;
        let lock = match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(lock) => lock,
            Err((_, Errno::EWOULDBLOCK)) => {
                return Err(DataDirError::InUse {
                    path: path.to_owned(),
                });
            }
            Err((_, errno)) => return Err(WalError::io("lock", &lock_path)(errno.into()).into()),
        };
        let incarnation = count_start(path)?;
        Ok(Self {
            path: path.to_owned(),
            incarnation,
            _lock: lock,
        })
    }

    /// The directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The node's incarnation: 1 at its first start, and incremented at each restart.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }
}

fn count_start(dir: &Path) -> Result<Incarnation, DataDirError> {
    let path = dir.join(INCARNATION);
    let earlier: u64 = match fs::read_to_string(&path) {
        Ok(found) => match found.trim_end().parse() {
            Ok(count) => count,
            Err(_) => return Err(DataDirError::BadIncarnation { path, found }),
        },
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => 0,
        Err(error) => return Err(WalError::io("read", &path)(error).into()),
    };
    let incarnation = earlier + 1;
    let temporary = dir.join(format!("{INCARNATION}.tmp"));
    let write = || -> std::io::Result<()> {
        let mut file = File::create(&temporary)?;
        writeln!(file, "{incarnation}")?;
        file.sync_all()?;
        fs::rename(&temporary, &path)
    };
    write().map_err(WalError::io("write", &temporary))?;
    sync_dir(dir)?;
    Ok(Incarnation(incarnation))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_start_increments_the_incarnation() {
        let parent = tempfile::tempdir().unwrap();
        let path = parent.path().join("n1");
        for incarnation in 1..4 {
            assert_eq!(
                DataDir::open(&path).unwrap().incarnation(),
                Incarnation(incarnation)
            );
        }
    }

    #[test]
    fn a_directory_in_use_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let _held = DataDir::open(dir.path()).unwrap();
        let error = DataDir::open(dir.path()).unwrap_err();
        assert!(matches!(error, DataDirError::InUse { .. }), "{error}");
    }

    #[test]
    fn an_unreadable_boot_counter_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(INCARNATION), "seven").unwrap();
        let error = DataDir::open(dir.path()).unwrap_err();
        assert!(error.to_string().ends_with("but contains \"seven\""), "{error}");
    }
}
