//! Commands that run on a node or on the clients' side, with their output in a file.
//!
//! A node's supervisor starts its commands, so they are in the node's namespaces and subject to its faults. The harness and the
//! supervisor exchange files in the node's state directory:
//!
//! ```text
//! ID.PID      the task, for the supervisor with this process ID. A restarted node never runs it
//! ID.log      the output
//! ID.pipe     the pipe through which the supervisor receives that output
//! ID.cancel   asks the supervisor to kill it
//! ID.status   the wait status, or why it could not be started
//! ```

use std::fs::{self, File, Permissions};
use std::io;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};

use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use splitbrain_consensus::NodeId;
use splitbrain_nemesis::node::Node;
use splitbrain_systems::{Task, state_dir};

use super::nodes::Cluster;
use super::readiness::{CommandOf, cannot_start};
use super::{fifo, sdk, supervisor};

/// The state directory of a task's node, or of the clients' side.
pub(crate) fn state_of(node: Option<u16>) -> PathBuf {
    node.map_or_else(|| "/run/clients".into(), |node| state_dir(NodeId(node)))
}

fn requests(state: &Path) -> PathBuf {
    state.join("commands")
}

pub(super) fn write_atomically(path: &Path, content: &[u8]) -> io::Result<()> {
    let new = path.with_added_extension("new");
    fs::write(&new, content).and_then(|()| fs::rename(new, path))
}

fn open_log(base: &Path) -> io::Result<File> {
    File::options().append(true).open(base.with_extension("log"))
}

/// Completes the log of a running command with the output that its supervisor has not copied yet.
pub(crate) fn flush(log: &Path) {
    if let (Ok(pipe), Ok(log)) = (fifo::open(&log.with_extension("pipe")), open_log(log)) {
        fifo::drain(&pipe, &log);
    }
}

/// Starts a command in its own process group, with its output in `log` or else in the log at `base`.
fn spawn(mut command: Command, state: &Path, base: &Path, log: Option<&File>) -> io::Result<Child> {
    let log = log.map_or_else(|| open_log(base), File::try_clone)?;
    sdk::set_variables(
        &mut command,
        state,
        &base.file_name().unwrap_or_default().to_string_lossy(),
    );
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        .process_group(0);
    command
        .spawn()
        .map_err(|error| cannot_start(&command.get_program().to_string_lossy(), &error))
}

/// The child must not have been waited for, or its ID may be another's.
fn kill(child: &Child) {
    let _ = killpg(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL);
}

/// How a command ended.
#[derive(Debug)]
pub(crate) enum End {
    Exited(ExitStatus),
    /// Its node stopped.
    Lost,
    /// Why it could not be started.
    Unstarted(String),
}

/// A command that the harness has started. Dropping it kills the command, and removes its files.
pub(crate) struct Execution {
    /// The path of its files, without an extension.
    base: PathBuf,
    place: Place,
}

enum Place {
    Clients(io::Result<Child>),
    /// The node, and the process ID of its supervisor.
    Node(Node, u32),
}

impl Execution {
    /// Starts a task; `None` if its node is down. On the clients' side, it runs in `dir`, and `log` replaces its own log.
    pub(crate) fn start(
        cluster: &Cluster,
        task: &Task,
        dir: &Path,
        log: Option<&File>,
    ) -> io::Result<Option<Self>> {
        static STARTED: AtomicU64 = AtomicU64::new(0);
        let supervisor = task
            .node
            .map(|node| cluster.pid(Node(node)).map(|pid| (Node(node), pid)));
        if supervisor == Some(None) {
            return Ok(None);
        }
        let state = state_of(task.node);
        let base = requests(&state).join(format!("command-{}", STARTED.fetch_add(1, Ordering::Relaxed)));
        fs::create_dir_all(requests(&state))?;
        // Any user may reopen it as `/dev/stdout`.
        File::create(base.with_extension("log"))?.set_permissions(Permissions::from_mode(0o666))?;
        let place = match supervisor.flatten() {
            Some((node, pid)) => {
                write_atomically(&base.with_extension(pid.to_string()), &serde_json::to_vec(task)?)?;
                supervisor::wake(&state);
                Place::Node(node, pid)
            }
            None => {
                let mut command = task.command();
                command.current_dir(dir);
                Place::Clients(spawn(command, &state, &base, log))
            }
        };
        Ok(Some(Self { base, place }))
    }

    pub(crate) fn log(&self) -> PathBuf {
        self.base.with_extension("log")
    }

    /// The file of its own SDK output.
    pub(crate) fn sdk_output(&self, task: &Task) -> PathBuf {
        sdk::output(
            &state_of(task.node),
            &self.base.file_name().unwrap_or_default().to_string_lossy(),
        )
    }

    /// How it ended, if it has.
    pub(crate) fn poll(&mut self, cluster: &Cluster) -> io::Result<Option<End>> {
        match &mut self.place {
            Place::Clients(Ok(child)) => Ok(child.try_wait()?.map(End::Exited)),
            Place::Clients(Err(error)) => Ok(Some(End::Unstarted(error.to_string()))),
            Place::Node(node, pid) => {
                let is_lost = cluster.pid(*node) != Some(*pid);
                Ok(match fs::read_to_string(self.base.with_extension("status")) {
                    Ok(text) => Some(
                        text.parse()
                            .map_or(End::Unstarted(text), |raw| End::Exited(ExitStatus::from_raw(raw))),
                    ),
                    Err(_) => is_lost.then_some(End::Lost),
                })
            }
        }
    }

    /// Kills it with its process group. [`poll`](Self::poll) reports when it has ended.
    pub(crate) fn cancel(&mut self) -> io::Result<()> {
        match &mut self.place {
            Place::Clients(Ok(child)) => child.try_wait().map(|ended| {
                if ended.is_none() {
                    kill(child);
                }
            }),
            Place::Clients(Err(_)) => Ok(()),
            Place::Node(..) => {
                fs::write(self.base.with_extension("cancel"), "").map(|()| self.wake_supervisor())
            }
        }
    }

    fn wake_supervisor(&self) {
        if let Place::Node(node, _) = self.place {
            supervisor::wake(&state_of(Some(node.0)));
        }
    }
}

impl Drop for Execution {
    fn drop(&mut self) {
        if let Place::Clients(_) = self.place {
            let _ = self.cancel();
        }
        // A supervisor kills a command whose log is gone.
        for extension in ["log", "pipe", "status", "cancel"] {
            let _ = fs::remove_file(self.base.with_extension(extension));
        }
        self.wake_supervisor();
    }
}

/// The commands that a supervisor runs.
#[derive(Default)]
pub(super) struct Server {
    running: Vec<(PathBuf, Child)>,
    /// Each pipe with its log. It outlasts its command if that left a process behind.
    outputs: Vec<(File, File)>,
    /// The process groups of killed commands. A supervisor that changes members inherits their orphans.
    killed: Vec<Pid>,
}

impl Server {
    /// The pipes with the output of commands.
    pub(super) fn pipes(&self) -> impl Iterator<Item = BorrowedFd<'_>> {
        self.outputs.iter().map(|(pipe, _)| pipe.as_fd())
    }

    /// Copies that output to the logs, without waiting.
    pub(super) fn relay_output(&mut self) {
        self.outputs.retain(|(pipe, log)| fifo::drain(pipe, log));
    }

    /// Whether a killed command may have left processes to reap.
    pub(super) fn is_reaping(&self) -> bool {
        !self.killed.is_empty()
    }

    /// Starts, kills and reports commands. `is_stopping` returns whether a fault is stopping the node, which may have killed them.
    pub(super) fn serve(
        &mut self,
        state: &Path,
        command_of: CommandOf<'_>,
        is_stopping: fn() -> bool,
    ) -> io::Result<()> {
        let own = std::process::id().to_string();
        let report =
            |base: &Path, status: String| write_atomically(&base.with_extension("status"), status.as_bytes());
        for path in fs::read_dir(requests(state))
            .into_iter()
            .flatten()
            .flatten()
            .map(|entry| entry.path())
        {
            if path.extension().is_some_and(|extension| *extension == *own) && !is_stopping() {
                let (task, base) = (
                    serde_json::from_str::<Task>(&fs::read_to_string(&path)?)?,
                    path.with_extension(""),
                );
                fs::remove_file(&path)?;
                let command = command_of(&task, &task.words)?;
                let spawned = open_log(&base).and_then(|log| {
                    let (reader, writer) = fifo::create(&base.with_extension("pipe"))?;
                    self.outputs.push((reader, log));
                    spawn(command, state, &base, Some(&writer))
                });
                match spawned {
                    Ok(child) => self.running.push((base, child)),
                    Err(error) => report(&base, error.to_string())?,
                }
            }
        }
        self.killed
            .retain(|group| waitpid(*group, Some(WaitPidFlag::WNOHANG)).is_ok());
        for (base, mut child) in std::mem::take(&mut self.running) {
            match child.try_wait()? {
                Some(_) if is_stopping() => {}
                Some(status) => {
                    let group = Pid::from_raw(-child.id().cast_signed());
                    self.killed.extend(status.signal().map(|_| group));
                    flush(&base);
                    report(&base, status.into_raw().to_string())?;
                }
                None => {
                    if is_stopping()
                        || base.with_extension("cancel").exists()
                        || !base.with_extension("log").exists()
                    {
                        kill(&child);
                    }
                    self.running.push((base, child));
                }
            }
        }
        Ok(())
    }
}
