//! Protects the files that a node has linked into its directory from changes by the harness.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt as _, fchown};
use std::path::Path;

/// Replaces a file that has other hard links with a copy, so that a change to it leaves those intact.
///
/// # Errors
/// If it cannot be copied. It is then unchanged.
pub fn unshare(path: &Path) -> io::Result<()> {
    let original = path.symlink_metadata()?;
    if !original.is_file() || original.nlink() == 1 {
        return Ok(());
    }
    let partial = path.with_file_name(format!(".splitbrain-{}.part", original.ino()));
    let mut copy = File::create_new(&partial)?;
    let mut replace = || {
        io::copy(&mut File::open(path)?, &mut copy)?;
        // The owner may have no ID in the sandbox.
        let _ = fchown(&copy, Some(original.uid()), Some(original.gid()));
        copy.set_permissions(original.permissions())?;
        copy.set_modified(original.modified()?)?;
        fs::rename(&partial, path)
    };
    replace().inspect_err(|_| drop(fs::remove_file(&partial)))
}

/// Whether a path is a mount point, and so may show files from anywhere.
#[must_use]
pub fn is_mount_point(path: &Path) -> bool {
    use rustix::fs::{AtFlags, CWD, StatxAttributes, StatxFlags, statx};
    let about = statx(CWD, path, AtFlags::SYMLINK_NOFOLLOW, StatxFlags::empty());
    about.is_ok_and(|it| it.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}
