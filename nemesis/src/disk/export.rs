//! Copies the content of a disk to a directory, for inspection after a run.

use std::collections::BTreeMap;
use std::fs::{self, File, FileTimes, Permissions};
use std::io;
use std::os::unix::fs::{FileExt as _, PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};

use super::image::Image;
use super::inode::{Body, Ino, Inode};

/// The permissions that the owner always has on the copies, so that they can be read and deleted.
const FILE_OWNER_BITS: u32 = 0o600;
const DIRECTORY_OWNER_BITS: u32 = 0o700;

/// Copies a directory recursively. Sockets and pipes are omitted, because they are meaningful only while in use.
pub(super) fn copy(image: &Image, directory: Ino, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    copy_names(image, directory, to, &mut BTreeMap::new())
}

fn copy_names(
    image: &Image,
    directory: Ino,
    to: &Path,
    files: &mut BTreeMap<Ino, PathBuf>,
) -> io::Result<()> {
    for (name, ino) in &image.directory(directory)?.now {
        let path = to.join(name);
        let inode = image.get(*ino)?;
        match &inode.body {
            Body::Directory(_) => {
                fs::create_dir_all(&path)?;
                copy_names(image, *ino, &path, files)?;
            }
            Body::File(file) => {
                if let Some(first) = files.get(ino) {
                    fs::hard_link(first, &path)?;
                    continue;
                }
                let copy = File::create(&path)?;
                copy.set_len(file.now.len() as u64)?;
                for (at, bytes) in file.now.parts() {
                    copy.write_all_at(bytes, at as u64)?;
                }
                files.insert(*ino, path.clone());
            }
            Body::Link(target) => {
                symlink(target, &path)?;
                continue;
            }
            Body::Socket | Body::Pipe => continue,
        }
        copy_attributes(inode, &path)?;
    }
    Ok(())
}

fn copy_attributes(inode: &Inode, path: &Path) -> io::Result<()> {
    let owner = if inode.is_directory() {
        DIRECTORY_OWNER_BITS
    } else {
        FILE_OWNER_BITS
    };
    let mode = u32::from(inode.attributes.mode) & 0o777 | owner;
    fs::set_permissions(path, Permissions::from_mode(mode))?;
    let times = FileTimes::new()
        .set_accessed(inode.attributes.accessed)
        .set_modified(inode.attributes.modified);
    File::open(path)?.set_times(times)
}
