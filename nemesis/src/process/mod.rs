//! The processes of the nodes: starting them in their namespaces, and killing, restarting, pausing and resuming them. A
//! node consists of the spawned process's group, the processes in its network namespace, and their descendants.
//!
//! A process is never signalled after it has been reaped, and it is reaped only here, under the same lock. Its ID
//! therefore cannot have been reused.

mod byzantine;
mod cause;
mod clock;
mod descendants;
mod exits;
mod group;
mod inspection;
mod log_mark;
mod log_tail;
mod memory;
mod message;
mod nodes;
mod output;
mod preload;
mod programs;
mod reap;
mod signals;
mod tag;
mod threads;
mod throttle;
mod unexpected_exit;
mod versions;
mod virtual_clock;
mod wait_status;
mod wrapped;

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use splitbrain_stall::Tracer;

pub use byzantine::ByzantineStatus;
pub(crate) use cause::Cause;
pub use clock::{Bounds, ClockClaim, ClockCommand, ClockControl, ClockReading};
pub use descendants::Exited;
pub use exits::{ExitClass, ExpectedExits, RecordedExit, SupervisedExit};
pub(crate) use log_mark::{LogMark, matches_log};
pub use log_tail::{fatal_message, last_lines, reason_for_exit, without_colors};
pub(crate) use memory::LATE_EXIT;
pub use memory::Memory;
pub use message::is_program_error;
pub use nodes::{NodeProcesses, Nodes};
pub use preload::find_faketime;
pub use tag::{TAG_MIN, tag_in};
pub use throttle::{Throttle, Throttled};
pub use unexpected_exit::{UnexpectedExit, describe_exit_status, reported_signal};

use crate::data::DataDirectory;
use crate::disk::Disk;
use crate::network::Namespace;
use crate::node::Node;
use descendants::Descendants;
use group::Group;
use memory::{ExemptPrograms, Limit};
use throttle::Gate;

/// The environment variable that tells a supervisor that its node starts with a corrupted file, and is expected to exit.
pub const CORRUPTED: &str = "SPLITBRAIN_CORRUPTED";

/// The timeout for a signal to stop or resume a process. A thread that is waiting for a disk reacts late.
const SIGNAL_TIMEOUT: Duration = Duration::from_secs(5);
const SIGNAL_POLL: Duration = Duration::from_micros(200);
/// The time after which a program has certainly finished loading.
const STARTUP_MAX: Duration = Duration::from_millis(500);

/// Why an operation on a node's process failed.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// There is no such node.
    #[error("there is no node {0}")]
    Unknown(Node),
    /// The node is already running.
    #[error("{0} is already running")]
    Running(Node),
    /// The node is not running.
    #[error("{0} is not running")]
    NotRunning(Node),
    /// The node had already exited unexpectedly.
    #[error("{0}")]
    Died(Box<UnexpectedExit>),
    /// The node did not react to a signal in time.
    #[error("{node} was not {state} within {} s of the signal", SIGNAL_TIMEOUT.as_secs())]
    Late {
        /// The node.
        node: Node,
        /// The expected state.
        state: &'static str,
    },
    /// A system call failed.
    #[error("{step} of {node} failed")]
    Io {
        /// The node.
        node: Node,
        /// The step that failed.
        step: &'static str,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// The result of killing a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Killed {
    /// The process.
    pub pid: u32,
    /// Its exit status from wait(2), which is signal 9.
    pub status: ExitStatus,
}

/// The thread counts of all of a node's processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ThreadStates {
    /// The first process.
    pub pid: u32,
    /// The total number of threads.
    pub threads: usize,
    /// The number of stopped threads.
    pub stopped: usize,
    /// The number of threads that are running, or waiting for a CPU or a disk.
    pub busy: usize,
}

/// The state of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeState {
    /// Not started yet, or killed.
    Down,
    /// Running.
    Running {
        /// The process.
        pid: u32,
    },
    /// Stopped by SIGSTOP.
    Paused {
        /// The process.
        pid: u32,
    },
    /// Exited unexpectedly.
    Died(UnexpectedExit),
}

/// The log files of a node. Output is appended, so they cover all of its incarnations.
#[derive(Clone, Debug)]
pub struct LogFiles {
    /// Its standard output.
    pub stdout: PathBuf,
    /// Its standard error.
    pub stderr: PathBuf,
}

#[derive(Debug)]
enum State {
    Down,
    Up {
        child: Child,
        since: Instant,
        paused: bool,
        /// Whether it was sent SIGTERM.
        leaving: bool,
        /// The original limits of its processes, if a memory fault ever lowered them. A failed allocation can cause an
        /// exit after the fault.
        denied: Vec<Limit>,
    },
    Died(UnexpectedExit),
}

/// The process of one node. Dropping it kills the process.
#[derive(Debug)]
pub struct NodeProcess {
    node: Node,
    command: Command,
    /// The command of the inactive version, if there are two, and whether `command` is the new one.
    other_version: Option<(Command, bool)>,
    logs: LogFiles,
    /// The files to which its programs log, besides their output.
    other_logs: Vec<PathBuf>,
    output: output::Output,
    /// The end of its other logs when its programs last started.
    other_logs_at_start: LogMark,
    exits: exits::Exits,
    /// When it is restarted after a declared exit.
    restart_at: Option<Instant>,
    /// The end of all logs when it was last denied memory.
    logs_at_last_denial: LogMark,
    /// The same, or the mark of the previous memory fault if that could still cause an exit.
    logs_at_denial: LogMark,
    /// When its memory limits were last restored.
    memory_restored: Option<Instant>,
    exempt_programs: ExemptPrograms,
    clock: Option<ClockControl>,
    tracer: Option<Tracer>,
    disk: Option<Disk>,
    data: Option<DataDirectory>,
    /// The number of its network namespace.
    namespace: u64,
    gate: Gate,
    /// Its other processes, if their crashes count as the node's.
    descendants: Option<Descendants>,
    failures: Vec<wrapped::Failure>,
    /// Whether an exit is attributed to the name that the first process has when it exits.
    names_program: bool,
    /// Whether the first process is a supervisor of the harness.
    has_supervisor: bool,
    /// Whether only the first process receives SIGTERM, and stops the others.
    forwards_termination: bool,
    state: State,
}

impl NodeProcess {
    /// Prepares a process without starting it. Each start spawns `command` in `namespace` and a new process group,
    /// without standard input, and with its output appended to `logs`.
    ///
    /// # Errors
    /// If a log file cannot be opened, or the namespace cannot be identified.
    pub fn new(
        node: Node,
        mut command: Command,
        logs: LogFiles,
        namespace: &Namespace,
    ) -> Result<Self, ProcessError> {
        prepare(node, &mut command, &logs, namespace)?;
        let namespace = namespace.number().map_err(|source| ProcessError::Io {
            node,
            step: "inspecting the network namespace",
            source,
        })?;
        Ok(Self {
            node,
            command,
            other_version: None,
            logs,
            other_logs: Vec::new(),
            output: output::Output::default(),
            other_logs_at_start: LogMark::default(),
            exits: exits::Exits::default(),
            restart_at: None,
            logs_at_last_denial: LogMark::default(),
            logs_at_denial: LogMark::default(),
            memory_restored: None,
            exempt_programs: ExemptPrograms::default(),
            clock: None,
            tracer: None,
            disk: None,
            data: None,
            namespace,
            gate: Gate::default(),
            descendants: None,
            failures: Vec::new(),
            names_program: false,
            has_supervisor: false,
            forwards_termination: false,
            state: State::Down,
        })
    }

    /// Sets the files to which its programs log, besides their output. A file name may contain `*`.
    #[must_use]
    pub fn with_other_logs(mut self, paths: Vec<PathBuf>) -> Self {
        self.other_logs = paths;
        self
    }

    fn all_logs(&self) -> Vec<PathBuf> {
        let output = [self.logs.stderr.clone(), self.logs.stdout.clone()];
        [&output[..], &self.other_logs[..]].concat()
    }

    /// Gives the node a clock that faults can skew.
    #[must_use]
    pub fn with_clock(mut self, clock: ClockControl) -> Self {
        clock.prepare(&mut self.command);
        self.clock = Some(clock);
        self
    }

    /// Has its processes traced, so that their threads can be stalled. Call this after [`with_disk`](Self::with_disk).
    #[must_use]
    pub fn with_tracer(mut self, tracer: Tracer) -> Self {
        tracer.prepare(&mut self.command);
        self.disk
            .iter()
            .for_each(|disk| disk.hold_callers_with(tracer.clone()));
        self.tracer = Some(tracer);
        self
    }

    /// The control of its clock, if it has one.
    #[must_use]
    pub fn clock(&self) -> Option<&ClockControl> {
        self.clock.as_ref()
    }

    /// Sets the FUSE disk that holds its data directory.
    #[must_use]
    pub fn with_disk(mut self, disk: Option<Disk>) -> Self {
        self.disk = disk;
        self
    }

    /// The FUSE disk that holds its data directory, if it has one.
    #[must_use]
    pub fn disk(&self) -> Option<&Disk> {
        self.disk.as_ref()
    }

    /// Allows faults to corrupt the files in its data directory. Only a minority of the nodes may have one.
    #[must_use]
    pub fn with_data(mut self, data: Option<DataDirectory>) -> Self {
        self.data = data;
        self
    }

    /// With `watch`, the crash of a server that the first process started also counts as a crash of the node. Call this
    /// after [`supervising`](Self::supervising).
    #[must_use]
    pub fn watching_descendants(mut self, watch: bool) -> Self {
        self.descendants = watch.then(|| Descendants::new(self.has_supervisor));
        self.names_program |= watch;
        self
    }

    /// Declares whether the first process supervises the others, and takes the name of one that exits.
    #[must_use]
    pub fn supervising(mut self, is_supervisor: bool) -> Self {
        self.names_program |= is_supervisor;
        self.has_supervisor = is_supervisor;
        self
    }

    /// With `forwards`, SIGTERM goes only to the first process, as it does in a container.
    #[must_use]
    pub fn forwarding_termination(mut self, forwards: bool) -> Self {
        self.forwards_termination = forwards;
        self
    }

    /// Counts its processes that listen on a TCP port now as servers, and returns their names.
    fn note_servers(&mut self) -> Vec<String> {
        let group = self.pid().map(|pid| self.group(pid));
        let watched = self.descendants.as_mut().zip(group.ok());
        watched.map_or_else(Vec::new, |(others, group)| others.note_servers(group))
    }

    /// What may explain why it does not respond: its other processes that exited, and its last log lines.
    #[must_use]
    pub fn symptoms(&self) -> (Vec<Exited>, Vec<String>) {
        let others = self.descendants.iter().flat_map(|others| &others.suspects);
        (others.cloned().collect(), self.output.last_lines(&self.logs))
    }

    /// The node.
    #[must_use]
    pub fn node(&self) -> Node {
        self.node
    }

    /// Starts a node that is down or has crashed, and returns its process ID.
    ///
    /// # Errors
    /// If it is already running, or cannot be spawned.
    pub fn start(&mut self) -> Result<u32, ProcessError> {
        self.reap_if_dead()?;
        if let State::Up { .. } = self.state {
            return Err(ProcessError::Running(self.node));
        }
        self.restart_at = None;
        self.output.restart(&self.logs);
        self.other_logs_at_start = LogMark::new(self.other_logs.clone(), self.disk.as_ref());
        self.memory_restored = None;
        self.descendants.iter_mut().for_each(Descendants::restart);
        self.failures.clear();
        if let Some(clock) = &self.clock {
            clock.started(0);
        }
        if let Some(disk) = &self.disk {
            match disk.is_corrupted() {
                true => self.command.env(CORRUPTED, "1"),
                false => self.command.env_remove(CORRUPTED),
            };
        }
        let spawned = match &self.disk {
            Some(disk) => disk.spawn(&mut self.command),
            None => self.command.spawn(),
        };
        let child = spawned.map_err(|source| self.io("starting", source))?;
        let pid = child.id();
        if let Some(clock) = &self.clock {
            clock.started(pid);
        }
        // A throttle of the previous process must not affect this one.
        self.gate = Gate::default();
        self.state = State::Up {
            child,
            since: Instant::now(),
            paused: false,
            leaving: false,
            denied: Vec::new(),
        };
        Ok(pid)
    }

    /// Its current state. This call detects unexpected exits, and restarts it after a declared one.
    ///
    /// # Errors
    /// If a system call fails.
    pub fn state(&mut self) -> Result<NodeState, ProcessError> {
        if self.restart_at.is_some_and(|at| Instant::now() >= at) {
            self.start()?;
        }
        self.reap_if_dead()?;
        Ok(match &self.state {
            State::Down => NodeState::Down,
            State::Up {
                child, paused: false, ..
            } => NodeState::Running { pid: child.id() },
            State::Up {
                child, paused: true, ..
            } => NodeState::Paused { pid: child.id() },
            State::Died(exit) => NodeState::Died(exit.clone()),
        })
    }

    /// The process ID.
    ///
    /// # Errors
    /// If it is not running, or has crashed.
    pub fn pid(&mut self) -> Result<u32, ProcessError> {
        self.reap_if_dead()?;
        match &self.state {
            State::Up { child, .. } => Ok(child.id()),
            State::Down => Err(ProcessError::NotRunning(self.node)),
            State::Died(exit) => Err(ProcessError::Died(Box::new(exit.clone()))),
        }
    }

    /// All its processes, given the first.
    fn group(&self, first: u32) -> Group {
        Group {
            first,
            namespace: self.namespace,
        }
    }

    fn late(&self, state: &'static str) -> ProcessError {
        ProcessError::Late {
            node: self.node,
            state,
        }
    }

    fn io(&self, step: &'static str, source: io::Error) -> ProcessError {
        ProcessError::Io {
            node: self.node,
            step,
            source,
        }
    }
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        // It is usually not running, and there is no caller to report another error to.
        let _ = self.kill();
    }
}

/// Sets up a command as [`NodeProcess::new`] describes.
fn prepare(
    node: Node,
    command: &mut Command,
    logs: &LogFiles,
    namespace: &Namespace,
) -> Result<(), ProcessError> {
    let open = |path: &Path| {
        open_log(path).map_err(|source| ProcessError::Io {
            node,
            step: "opening a log file",
            source,
        })
    };
    command
        .stdin(Stdio::null())
        .stdout(open(&logs.stdout)?)
        .stderr(open(&logs.stderr)?)
        .process_group(0);
    namespace.attach(command);
    Ok(())
}

fn open_log(path: &Path) -> io::Result<File> {
    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    OpenOptions::new().create(true).append(true).open(path)
}
