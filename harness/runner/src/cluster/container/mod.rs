//! Nodes that run a container image.
//!
//! The harness mounts each node's overlay once, and decides where its volumes are (`prepare.rs`). At each start, the node's
//! supervisor creates a PID namespace, mounts the rest and changes its root (`enter.rs`), so every command that it starts is in the
//! container. Everything writable is in the sandbox's memory or on a fault-injecting disk, so files that belong to subordinate IDs
//! never reach the host.

mod dns;
mod enter;
mod health;
pub(crate) mod layer;
mod prepare;
mod user;
mod volumes;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use splitbrain_nemesis::node::Node;

use super::readiness::Timing;
use crate::config::plan::Plan;
use crate::recording::Containers;
pub(super) use enter::{Entered, enter};
pub(super) use prepare::{DATA, connect, prepare};
pub(crate) use prepare::{host_paths, provide};
pub(super) use volumes::save;

/// A likely cause if a container fails in a sandbox without subordinate IDs.
pub(crate) const MISSING_IDS: &str = "hint: without subordinate IDs, an entrypoint cannot chown files or switch users; set `user` to the user that it switches to, or \
     see `splitbrain doctor`";

/// What the images and volumes of a test imply. The images must have been provided.
pub(crate) fn observe(plan: &Plan) -> Containers {
    let (without_volumes, has_no_volume) = prepare::without_volumes(plan);
    let mut with_shared_volumes = Node::range(plan.all_nodes().len() as u16);
    with_shared_volumes.retain(|node| prepare::shares_volumes(plan, node.index()));
    Containers {
        description: prepare::describe(plan),
        lacks_ids: plan.spec().has_containers() && !user::has_all_ids(),
        without_volumes,
        has_no_volume,
        with_shared_volumes,
    }
}

/// The file in a node's state directory that holds its [`Runtime`].
fn runtime_file(is_upgraded: bool) -> &'static str {
    if is_upgraded {
        "upgraded-container.json"
    } else {
        "container.json"
    }
}

/// A container with the settings of its image filled in.
#[derive(Debug, Serialize, Deserialize)]
struct Runtime {
    /// Where its overlay is mounted.
    root: PathBuf,
    user: String,
    workdir: PathBuf,
    env: Vec<(String, String)>,
    stop_signal: i32,
    /// The timing of each process's readiness command at the first start.
    health: Vec<Timing>,
    /// Outer mount points come first.
    mounts: Vec<Mount>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Mount {
    target: PathBuf,
    /// What is mounted. A tmpfs has none.
    source: Option<PathBuf>,
    /// The user's files of which `source` is a copy.
    original: Option<PathBuf>,
    /// Whether it is created if it is missing, as opposed to being a path of the host.
    is_volume: bool,
    is_read_only: bool,
}
