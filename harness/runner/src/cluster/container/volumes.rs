//! Where volumes are, and what they contain at first.
//!
//! A volume is on the disk of the only node with faults that mounts it. If several do, or an exempt service does, no disk fault
//! can apply to it. A writable bind mount is a volume that begins as a copy of the user's files.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, lchown, symlink};
use std::path::{Path, PathBuf};

use splitbrain_systems::{Container, ENGINE_SOCKETS, NodePlan, Volume};

use super::enter::is_common_device;
use super::{DATA, Mount};
use crate::workload::mix_seed;

/// The volumes that belong to no node.
pub(super) const SHARED: &str = "/run/volumes";
/// The size limit of a copied directory. The copy is in memory.
const COPY_MIB_MAX: u64 = 1 << 10;

/// The path of the host that a volume mounts, if it does.
fn host_path(node: &NodePlan, volume: &Volume<'_>) -> Option<PathBuf> {
    let path = volume.is_bind().then(|| node.dir.join(volume.source))?;
    Some(fs::canonicalize(&path).unwrap_or_else(|_| path.components().collect()))
}

/// Rejects bind mounts that would give a container more than files.
pub(super) fn check(node: &NodePlan, container: &Container) -> Result<(), String> {
    for path in container
        .volumes
        .iter()
        .filter_map(|text| host_path(node, &Volume::parse(text)))
    {
        let is_special = fs::metadata(&path).is_ok_and(|about| !about.is_dir() && !about.is_file())
            && !is_common_device(&path);
        let has_sockets = path.starts_with("/run") && path.is_dir() && !path.starts_with(&node.data)
            || ENGINE_SOCKETS.iter().any(|name| path.join(name).exists());
        if is_special || has_sockets || path == Path::new("/") {
            return Err(format!(
                "mounting {} would give the node access to the host's services or devices; remove the mount",
                path.display()
            ));
        }
    }
    Ok(())
}

/// A sentence for each bind mount within one that another node writes to. Each has its own copy of the files.
pub(super) fn nested_binds(nodes: &[NodePlan]) -> Vec<String> {
    let mut binds = Vec::new();
    for node in nodes {
        binds.extend(
            volumes(node).filter_map(|it| Some((node.hostname(), host_path(node, &it)?, it.is_read_only))),
        );
    }
    let sentence = |(name, path, _): &(&str, PathBuf, bool)| {
        let mut writers = binds
            .iter()
            .filter(|(other, _, is_read_only)| other != name && !is_read_only);
        let (writer, outer, _) = writers.find(|(_, outer, _)| path != outer && path.starts_with(outer))?;
        Some(format!(
            "{name} does not see what {writer} writes to {}; to share it, mount {} in both",
            path.display(),
            outer.display()
        ))
    };
    binds.iter().filter_map(sentence).collect()
}

/// A file name for a path.
fn name_of(path: &Path) -> String {
    let last = path.file_name().unwrap_or_default().to_string_lossy();
    format!("{last:.60}-{:08x}", mix_seed(0, &path.to_string_lossy()) as u32)
}

/// The volume's name among all nodes, unless it is the node's own.
fn shared_name(node: &NodePlan, volume: &Volume<'_>) -> Option<String> {
    match host_path(node, volume) {
        Some(path) => Some(name_of(&path)),
        None => (!volume.source.is_empty()).then(|| volume.source.to_owned()),
    }
}

fn volumes(node: &NodePlan) -> impl Iterator<Item = Volume<'_>> {
    node.container
        .iter()
        .flat_map(|it| &it.volumes)
        .map(|text| Volume::parse(text))
}

/// The mounts of the node at `index`. `declared` are the volumes of its image.
pub(super) fn place(nodes: &[NodePlan], index: usize, with_faults: usize, declared: &[String]) -> Vec<Mount> {
    let node = &nodes[index];
    let tmpfs = node.container.iter().flat_map(|it| &it.tmpfs);
    let mut mounts: Vec<Mount> = tmpfs
        .map(|target| Mount {
            target: target.into(),
            source: None,
            original: None,
            is_volume: false,
            is_read_only: false,
        })
        .collect();
    let declared = declared.iter().map(|target| Volume {
        source: "",
        target,
        is_read_only: false,
    });
    for volume in volumes(node).chain(declared) {
        let target = Path::new("/").join(volume.target);
        if mounts.iter().any(|mount| mount.target == target) {
            continue;
        }
        let (name, path) = (shared_name(node, &volume), host_path(node, &volume));
        let uses = |other: &&NodePlan, writes: bool| {
            name.is_some()
                && volumes(other).any(|it| shared_name(other, &it) == name && !(writes && it.is_read_only))
        };
        let is_written = nodes.iter().any(|other| uses(&other, true));
        let is_direct = path.as_ref().is_some_and(|path| {
            path.starts_with(&node.data) || path.starts_with("/dev") || !is_written && path.exists()
        });
        let mut users = nodes[..with_faults].iter().filter(|other| uses(other, false));
        let is_job = |other: &NodePlan| other.processes.iter().all(|task| task.oneshot);
        let is_exempt = nodes[with_faults..]
            .iter()
            .any(|other| uses(&other, false) && !is_job(other));
        let source = match (&name, users.next(), users.next()) {
            _ if is_direct => path.clone().unwrap_or_default(),
            (None, ..) => node.data.join("volumes").join(name_of(&target)),
            (Some(name), Some(owner), None) if !is_exempt => owner.data.join("volumes").join(name),
            (Some(name), ..) => Path::new(SHARED).join(name),
        };
        mounts.push(Mount {
            target,
            is_read_only: volume.is_read_only || is_direct && !source.starts_with(&node.data),
            source: Some(source),
            original: path.filter(|_| !is_direct),
            is_volume: !is_direct,
        });
    }
    mounts.sort_by_key(|mount| mount.target.components().count());
    mounts
}

/// Creates a volume unless another node has. `in_image` is what the image has at its mount point, which fills an empty volume.
pub(super) fn create(mount: &Mount, volume: &Path, in_image: &Path, owner: (u32, u32)) -> io::Result<()> {
    fs::create_dir_all(SHARED)?;
    let lock = File::open(SHARED)?;
    lock.lock()?;
    fs::create_dir_all(volume.parent().unwrap_or(volume))?;
    let mut room = COPY_MIB_MAX << 20;
    match &mount.original {
        Some(_) if volume.exists() => Ok(()),
        Some(original) if original.exists() => {
            copy(original, volume, Owner::This(owner), &mut room).map_err(|error| {
                io::Error::other(format!(
                    "cannot copy {}: {error}; mount it read-only (:ro), which needs no copy",
                    original.display()
                ))
            })
        }
        None if in_image.is_dir() && !fs::read_dir(volume).is_ok_and(|mut it| it.next().is_some()) => {
            copy(in_image, volume, Owner::Original, &mut room)
        }
        _ if volume.exists() => Ok(()),
        _ => fs::create_dir(volume).and_then(|()| lchown(volume, Some(owner.0), Some(owner.1))),
    }
}

/// Copies the data of containers from memory into the run's directory, as files of the user. The nodes must be dead.
pub(in crate::cluster) fn save(run: &Path) -> io::Result<()> {
    let mut room = u64::MAX;
    for node in fs::read_dir(DATA).into_iter().flatten() {
        let node = node?;
        copy(
            &node.path(),
            &run.join("nodes").join(node.file_name()).join("data"),
            Owner::Caller,
            &mut room,
        )?;
    }
    match fs::read_dir(SHARED).is_ok_and(|mut volumes| volumes.next().is_some()) {
        // There they are subject to the size limit.
        true => copy(
            Path::new(SHARED),
            &run.join("nodes/n1/shared-volumes"),
            Owner::Caller,
            &mut room,
        ),
        false => Ok(()),
    }
}

/// Who owns a copy.
#[derive(Clone, Copy)]
enum Owner {
    Original,
    This((u32, u32)),
    Caller,
}

/// Copies a file or a tree, except for sockets and devices.
fn copy(from: &Path, to: &Path, owner: Owner, room: &mut u64) -> io::Result<()> {
    let about = fs::symlink_metadata(from)?;
    let too_large = || io::Error::other(format!("it is larger than {COPY_MIB_MAX} MiB"));
    *room = room.checked_sub(about.len()).ok_or_else(too_large)?;
    if about.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let name = entry?.file_name();
            copy(&from.join(&name), &to.join(&name), owner, room)?;
        }
    } else if about.is_symlink() {
        symlink(fs::read_link(from)?, to)?;
    } else if about.is_file() {
        let mut file = File::create_new(to)?;
        io::copy(&mut File::open(from)?, &mut file)?;
        file.set_modified(about.modified()?)?;
    } else {
        return Ok(());
    }
    let mode = match owner {
        Owner::Original => lchown(to, Some(about.uid()), Some(about.gid())).map(|()| about.mode())?,
        Owner::This((user, group)) => lchown(to, Some(user), Some(group)).map(|()| about.mode() & 0o777)?,
        Owner::Caller => about.mode() & 0o755 | if about.is_dir() { 0o700 } else { 0o600 },
    };
    match about.is_symlink() {
        true => Ok(()),
        false => fs::set_permissions(to, Permissions::from_mode(mode & 0o7777)),
    }
}
