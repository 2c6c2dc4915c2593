//! How the harness starts, stops and erases the server of a node that can join and leave.
//!
//! The node's supervisor does this itself, following an order in its state directory. It keeps running while the node
//! is no member, so other faults can kill, pause and restart any node at any time, and only delay the order.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::thread;

use nix::sys::prctl;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{Pid, syncfs};
use serde::{Deserialize, Serialize};
use splitbrain_consensus::NodeId;
use splitbrain_systems::state_dir;

use crate::cluster::exec::write_atomically;
use crate::cluster::supervisor::{self, Exited, REPEAT_DELAY, Wakeup};
use crate::cluster::{isolation, restarts};

const ORDER: &str = "order.json";
/// The generation that the data directory belongs to. It is missing for the first.
const GENERATION: &str = "generation";
/// The advice for a server that exited while it joined, left or was asked to stop.
const HINT: &str = "hint";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::cluster) enum Phase {
    /// An exit of the server is a crash.
    Member,
    /// The server may exit, because it learns of its removal.
    Leaving,
    /// As `Leaving`, but a server that is down does not start, because some would join again.
    Removed,
    /// No server runs.
    Idle,
    /// The server is restarted if it exits, because it may not reach the cluster yet.
    Joining,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::cluster) struct Order {
    /// How often the node has been told to join. Each time, it starts with an empty data directory.
    pub(in crate::cluster) generation: u32,
    pub(in crate::cluster) phase: Phase,
    /// The status other than 0 with which the server may exit while it joins or leaves.
    pub(in crate::cluster) exit_status: u8,
}

impl Order {
    pub(in crate::cluster) fn write(self, state: &Path) -> io::Result<()> {
        write_atomically(&state.join(ORDER), &serde_json::to_vec(&self)?)?;
        supervisor::wake(state);
        Ok(())
    }

    fn read(state: &Path) -> io::Result<Self> {
        Ok(serde_json::from_str(&fs::read_to_string(state.join(ORDER))?)?)
    }
}

/// Whether the node of this state directory can join and leave.
pub(in crate::cluster) fn exist(state: &Path) -> bool {
    state.join(ORDER).exists()
}

/// The generation of the node's data directory. No server of an earlier one is running.
pub(super) fn generation(state: &Path) -> u32 {
    let text = fs::read_to_string(state.join(GENERATION));
    text.ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Stores advice about an exit. In the node's log, it would be mistaken for the server's error.
pub(in crate::cluster) fn leave_hint(state: &Path, hint: &str) {
    // A failure to write it must not replace the server's status.
    let _ = fs::write(state.join(HINT), hint);
}

/// That advice, if the node's server has exited.
pub(crate) fn hint(node: NodeId) -> Option<String> {
    let hint = fs::read_to_string(state_dir(node).join(HINT)).ok()?;
    Some(format!("hint: {hint} ({node})"))
}

/// Whether the server of this generation must stop.
pub(in crate::cluster) fn must_stop(state: &Path, generation: u32) -> io::Result<bool> {
    let order = Order::read(state)?;
    Ok(order.phase == Phase::Idle || order.generation != generation)
}

/// Follows the orders until the server crashes or the supervisor is terminated.
pub(in crate::cluster) fn follow(state: &Path, wakeup: &Wakeup) -> io::Result<Exited> {
    // A daemon of the server must stop with it.
    prctl::set_child_subreaper(true)?;
    let plan = supervisor::read_plan(state, 0)?;
    isolation::isolate(&plan, state)?;
    let mut has_left = None;
    while !supervisor::is_terminating() {
        let order = Order::read(state)?;
        if matches!(order.phase, Phase::Idle | Phase::Removed) || has_left == Some(order.generation) {
            restarts::publish(state, None)?;
            supervisor::reset(state, "")?;
            while !supervisor::is_terminating() && Order::read(state)? == order {
                wakeup.wait(None, &[]);
            }
            continue;
        }
        if generation(state) != order.generation {
            supervisor::reset(state, "its data to be erased")?;
            erase(&plan.data)?;
            write_atomically(&state.join(GENERATION), order.generation.to_string().as_bytes())?;
        }
        let exited = supervisor::execute(state, Some(order.generation), wakeup)?;
        let now = Order::read(state)?;
        let phase = if now.generation == order.generation {
            now.phase
        } else {
            Phase::Idle
        };
        match (&exited, phase) {
            (None, _) => {}
            (Some(_), Phase::Member) => return Ok(exited),
            (Some((name, status)), _)
                if !status.success() && status.code() != Some(order.exit_status.into()) =>
            {
                if let Some(code) = status.code() {
                    let hint = format!(
                        "`{name}` was joining or leaving; if it did not panic and that is its normal exit status then, set `exit-status = {code}` in [membership]"
                    );
                    leave_hint(state, &hint);
                }
                return Ok(exited);
            }
            (Some((name, status)), Phase::Joining) => {
                let note = format!("`{name}` was restarted after {status} while the node was joining");
                supervisor::note(state, &note)?;
                thread::sleep(REPEAT_DELAY);
            }
            (Some(_), _) => has_left = Some(order.generation),
        }
        kill_descendants()?;
    }
    Ok(None)
}

/// Empties a directory durably, so that a power failure cannot restore the old data.
pub(in crate::cluster) fn erase(directory: &Path) -> io::Result<()> {
    // The node may have replaced it with a link to a directory of the user.
    if directory.is_symlink() {
        fs::remove_file(directory)?;
    }
    fs::create_dir_all(directory)?;
    let entries = fs::read_dir(directory)?.collect::<io::Result<Vec<_>>>()?;
    for entry in &entries {
        match entry.file_type()?.is_dir() {
            true => fs::remove_dir_all(entry.path())?,
            false => fs::remove_file(entry.path())?,
        }
    }
    File::open(directory)?.sync_all()
}

/// Makes the files of a new member as durable as on a machine that was provisioned before it joined.
pub(in crate::cluster) fn sync(directory: &Path) -> io::Result<()> {
    Ok(syncfs(File::open(directory)?)?)
}

/// Kills the children of this process, and theirs, which it inherits.
fn kill_descendants() -> io::Result<()> {
    loop {
        let is_child = |stat: &procfs::process::Stat| stat.ppid.cast_unsigned() == std::process::id();
        let processes = procfs::process::all_processes().map_err(io::Error::other)?;
        let stats = processes.filter_map(|process| process.ok()?.stat().ok());
        let children: Vec<Pid> = stats.filter(is_child).map(|it| Pid::from_raw(it.pid)).collect();
        if children.is_empty() {
            return Ok(());
        }
        for child in children {
            kill(child, Signal::SIGKILL)?;
            waitpid(child, None)?;
        }
    }
}
