//! The sandbox's private `/dev/shm`, which holds POSIX shared memory and semaphores.
//!
//! Users also keep stores and programs there, because it is fast. The top-level entries of `/dev/shm` that the run uses
//! stay visible, and all others are hidden.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::libc;
use nix::mount::{MsFlags, mount};

use super::init::errno_of;

/// The mount point of shared memory.
const SHARED: &str = "/dev/shm";

/// Mounts an empty tmpfs over the host's, and binds into it the paths in `used` and in the environment.
pub(super) fn cover(used: &[PathBuf]) -> Result<(), Errno> {
    let shared = match fs::canonicalize(SHARED) {
        Ok(shared) => shared,
        // Old systems have a link to `/run/shm`, which the sandbox's `/run` lacks. If the host has neither, programs
        // cannot depend on it.
        Err(_) => match fs::read_link(SHARED) {
            Ok(target) => {
                let target = Path::new("/dev").join(target);
                fs::create_dir_all(&target).map_err(|error| errno_of(&error))?;
                target
            }
            Err(_) => return Ok(()),
        },
    };
    let kept: Vec<(PathBuf, File)> = names_in(&shared, used)
        .into_iter()
        .map(|name| shared.join(name))
        .filter_map(|path| Some((path.clone(), open_path(&path).ok()?)))
        .collect();
    mount(
        Some("tmpfs"),
        &shared,
        Some("tmpfs"),
        MsFlags::MS_NOSUID | MsFlags::MS_NODEV,
        Some("mode=1777"),
    )?;
    for (path, place) in kept {
        keep(&path, &place)?;
    }
    Ok(())
}

/// The top-level entries of `shared` that contain something the run uses.
fn names_in(shared: &Path, used: &[PathBuf]) -> BTreeSet<OsString> {
    let named: Vec<OsString> = std::env::vars_os().map(|(_, value)| value).collect();
    let named = named.iter().flat_map(std::env::split_paths);
    let own = [std::env::current_dir(), std::env::current_exe()];
    let all = named.chain(own.into_iter().flatten()).chain(used.iter().cloned());
    all.filter_map(|path| {
        let path = fs::canonicalize(path).ok()?;
        let below = path.strip_prefix(shared).ok()?;
        Some(below.components().next()?.as_os_str().to_owned())
    })
    .collect()
}

/// Opens a file or directory only as a path (`O_PATH`).
fn open_path(path: &Path) -> io::Result<File> {
    OpenOptions::new()
        .read(true)
        .custom_flags(libc::O_PATH)
        .open(path)
}

/// Binds a hidden entry back to `path`.
fn keep(path: &Path, place: &File) -> Result<(), Errno> {
    let metadata = place.metadata().map_err(|error| errno_of(&error))?;
    let created = match metadata.is_dir() {
        true => fs::create_dir(path),
        false => File::create(path).map(|_| ()),
    };
    created.map_err(|error| errno_of(&error))?;
    let before = PathBuf::from(format!("/proc/self/fd/{}", place.as_raw_fd()));
    let nothing = None::<&str>;
    mount(
        Some(&before),
        path,
        nothing,
        MsFlags::MS_BIND | MsFlags::MS_REC,
        nothing,
    )
}
