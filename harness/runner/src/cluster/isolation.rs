//! The resources that are private to a supervised node, as on a separate machine: its host name, System V IPC
//! objects and `/tmp`.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::Path;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Gid, Uid, sethostname};
use splitbrain_systems::NodePlan;

use super::nodes::DISKS;

/// The id of `nobody`.
const UNPRIVILEGED: u32 = 65_534;

/// Moves this process, which must have one thread, into the node's namespaces. `state` is the node's state directory.
pub(super) fn isolate(plan: &NodePlan, state: &Path) -> io::Result<()> {
    unshare(CloneFlags::CLONE_NEWUTS | CloneFlags::CLONE_NEWIPC | CloneFlags::CLONE_NEWNS)?;
    sethostname(plan.hostname())?;
    if plan.container.is_some() {
        return Ok(());
    }
    // A copy of another node's mount would keep that disk alive after the harness unmounts it.
    for disk in fs::read_dir(DISKS).into_iter().flatten().flatten() {
        if disk.file_name() != plan.name.as_str() {
            let _ = umount2(&disk.path(), MntFlags::MNT_DETACH);
        }
    }
    cover_tmp(plan, &state.join("tmp"))?;
    if plan.unprivileged {
        let (uid, gid) = (Uid::effective(), Gid::effective());
        unshare(CloneFlags::CLONE_NEWUSER)?;
        fs::write("/proc/self/setgroups", "deny")?;
        fs::write("/proc/self/uid_map", format!("{UNPRIVILEGED} {uid} 1"))?;
        fs::write("/proc/self/gid_map", format!("{UNPRIVILEGED} {gid} 1"))?;
    }
    Ok(())
}

/// Mounts `own` on `/tmp`. Servers put sockets with fixed names there, through which nodes would bypass the network. What the plan
/// or the environment names stays visible.
fn cover_tmp(plan: &NodePlan, own: &Path) -> io::Result<()> {
    let bind = |from: &Path, to: &Path| {
        mount(
            Some(from),
            to,
            None::<&str>,
            MsFlags::MS_BIND | MsFlags::MS_REC,
            None::<&str>,
        )
    };
    let mut named = serde_json::to_string(plan)?;
    named.extend(std::env::vars_os().map(|(_, value)| value.to_string_lossy().into_owned()));
    for entry in fs::read_dir("/tmp")?.flatten() {
        let (path, target) = (entry.path(), own.join(entry.file_name()));
        if !named.contains(&*path.to_string_lossy()) {
            continue;
        }
        if path.is_dir() {
            fs::create_dir_all(&target)?;
        } else if path.is_file() {
            OpenOptions::new().create(true).append(true).open(&target)?;
        } else {
            continue;
        }
        bind(&path, &target)?;
    }
    Ok(bind(own, Path::new("/tmp"))?)
}
