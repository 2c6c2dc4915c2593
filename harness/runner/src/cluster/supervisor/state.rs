//! The files in a node's state directory, through which the harness and the node's supervisor communicate.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use splitbrain_clock::{host_time, real};
use splitbrain_consensus::NodeId;
use splitbrain_systems::{NodePlan, state_dir};

use crate::cluster::exec;

/// The node's plan, whether its set-up is done, and what it waits for (nothing, once it is ready).
const PLAN: &str = "plan.json";
pub(super) const SET_UP: &str = "set-up";
pub(super) const PENDING: &str = "pending";
/// These two are named after the conditions of `depends-on`.
pub(super) const STARTED: &str = "started";
pub(super) const COMPLETED: &str = "completed";
/// Why the health check of a node that another waits for has failed permanently.
pub(super) const UNHEALTHY: &str = "unhealthy";
/// The request to repeat the readiness checks.
pub(super) const RECHECK: &str = "recheck";
/// Shows that a fault has erased the node's data.
pub(super) const ERASED: &str = "erased";
const NOTES: &str = "notes";
pub(super) const TEMPLATES: &str = "templates";

/// The variable that makes a supervisor execute the plan of the upgraded node, and the file of that plan.
pub(in crate::cluster) const UPGRADED: &str = "SPLITBRAIN_UPGRADED";
const UPGRADED_PLAN: &str = "upgraded-plan.json";

/// Stores the plan where the supervisor of `node` finds it.
pub(in crate::cluster) fn prepare(node: NodeId, plan: &NodePlan) -> io::Result<()> {
    let dir = state_dir(node);
    fs::create_dir_all(dir.join("tmp"))?;
    fs::write(dir.join(PLAN), serde_json::to_vec(plan)?)
}

/// The same for a node that has joined `generation` times, before or after an upgrade.
pub(in crate::cluster) fn prepare_later(
    node: NodeId,
    plan: &NodePlan,
    generation: u32,
    is_upgraded: bool,
) -> io::Result<()> {
    let path = plan_path(&state_dir(node), generation, is_upgraded);
    fs::write(path, serde_json::to_vec(plan)?)
}

fn plan_path(dir: &Path, generation: u32, is_upgraded: bool) -> PathBuf {
    let name = if is_upgraded { UPGRADED_PLAN } else { PLAN };
    match generation {
        0 => dir.join(name),
        _ => dir.join(format!("{generation}-{name}")),
    }
}

pub(in crate::cluster) fn read_plan(dir: &Path, generation: u32) -> io::Result<NodePlan> {
    let path = plan_path(dir, generation, is_upgraded());
    Ok(serde_json::from_str(&fs::read_to_string(path)?)?)
}

/// Makes the next start of a node its first, and sets what it waits for until then.
pub(in crate::cluster) fn reset(dir: &Path, pending: &str) -> io::Result<()> {
    exec::write_atomically(&dir.join(PENDING), pending.as_bytes())?;
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        if name == SET_UP || name.to_string_lossy().starts_with(COMPLETED) {
            fs::remove_file(dir.join(name))?;
        }
    }
    Ok(())
}

/// Makes the next start of a node its first, because its data is erased.
pub(in crate::cluster) fn replace_disk(dir: &Path) -> io::Result<()> {
    fs::write(dir.join(ERASED), "")?;
    reset(dir, "its start")
}

/// Makes a node [pending] until its readiness checks succeed again.
pub(in crate::cluster) fn recheck(node: NodeId) -> io::Result<()> {
    fs::write(state_dir(node).join(RECHECK), "")?;
    super::wake(&state_dir(node));
    Ok(())
}

/// Adds a note to the results of the run.
pub(in crate::cluster) fn note(dir: &Path, note: &str) -> io::Result<()> {
    let mut notes = OpenOptions::new()
        .create(true)
        .append(true)
        .open(dir.join(NOTES))?;
    writeln!(notes, "{note}")
}

/// What a node waits for; `None` if all its processes are ready.
pub(crate) fn pending(node: NodeId) -> Option<String> {
    let dir = state_dir(node);
    let recheck = dir
        .join(RECHECK)
        .exists()
        .then(|| "its readiness checks".to_owned());
    let pending = fs::read_to_string(dir.join(PENDING)).unwrap_or_else(|_| "its start".to_owned());
    Some(pending).filter(|pending| !pending.is_empty()).or(recheck)
}

/// Why a node will not become healthy, if its health check has failed permanently.
pub(crate) fn unhealthy(node: NodeId) -> Option<String> {
    fs::read_to_string(state_dir(node).join(UNHEALTHY)).ok()
}

/// Whether all processes of a node have exited, and will not be restarted.
pub(crate) fn has_completed(node: NodeId) -> bool {
    state_dir(node).join(COMPLETED).exists()
}

/// How long ago a node completed.
pub(in crate::cluster) fn completed_since(node: NodeId) -> Option<Duration> {
    let modified = fs::metadata(state_dir(node).join(COMPLETED))
        .ok()?
        .modified()
        .ok()?;
    Some(real(host_time().duration_since(modified).unwrap_or_default()))
}

/// The files of the test templates in the container of a node that is ready.
pub(crate) fn template_files(node: NodeId) -> Vec<PathBuf> {
    let text = fs::read_to_string(state_dir(node).join(TEMPLATES)).unwrap_or_default();
    text.lines().map(PathBuf::from).collect()
}

/// Which processes of a node exited without counting as a crash, with one sentence for each.
pub(crate) fn notes(node: NodeId) -> Vec<String> {
    let text = fs::read_to_string(state_dir(node).join(NOTES)).unwrap_or_default();
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    let note = |same: &[&str]| match same.len() {
        1 => format!("{node}: {}", same[0]),
        times => format!("{node}: {} ({times} times)", same[0]),
    };
    lines.chunk_by(|a, b| a == b).map(note).collect()
}

pub(super) fn is_upgraded() -> bool {
    std::env::var_os(UPGRADED).is_some()
}
