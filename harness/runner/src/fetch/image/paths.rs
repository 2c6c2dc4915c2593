//! Paths within the root of an image, whose symbolic links must never lead to the host's files.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

/// As many as Linux follows.
const LINKS_MAX: usize = 40;

/// Where `path` leads if `root` is `/`, relative to `root`. No part of the result is a symbolic link, but parts may be missing.
pub(crate) fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let reversed = |path: &Path| {
        path.components()
            .rev()
            .map(|part| part.as_os_str().to_owned())
            .collect::<Vec<OsString>>()
    };
    let (mut resolved, mut pending, mut links) = (PathBuf::new(), reversed(path), 0);
    while let Some(part) = pending.pop() {
        match Path::new(&part).components().next() {
            Some(Component::RootDir) => resolved.clear(),
            Some(Component::ParentDir) => drop(resolved.pop()),
            Some(Component::Normal(name)) => match fs::read_link(root.join(&resolved).join(name)) {
                Ok(_) if links == LINKS_MAX => {
                    return Err(io::Error::other(format!(
                        "{} is a loop of symbolic links",
                        path.display()
                    )));
                }
                Ok(target) => {
                    links += 1;
                    pending.extend(reversed(&target));
                }
                Err(_) => resolved.push(name),
            },
            _ => {}
        }
    }
    Ok(resolved)
}

/// Whether `..` takes a path above the root at any point.
pub(super) fn climbs_out(path: &Path) -> bool {
    let step = |depth: usize, part| match part {
        Component::ParentDir => depth.checked_sub(1),
        Component::Normal(_) => Some(depth + 1),
        _ => Some(depth),
    };
    path.components().try_fold(0, step).is_none()
}

/// Removes whatever is at `path`, without following a symbolic link.
pub(super) fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(about) if about.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// The bytes in a file or a directory tree.
pub(super) fn size(path: &Path) -> io::Result<u64> {
    let about = fs::symlink_metadata(path)?;
    match about.is_dir() {
        true => fs::read_dir(path)?.map(|entry| size(&entry?.path())).sum(),
        false => Ok(about.len()),
    }
}
