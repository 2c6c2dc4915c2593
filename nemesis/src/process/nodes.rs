//! The processes of all nodes, shared between the conductor and the harness.

use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};

use splitbrain_stall::Tracer;

use super::exits::Explanation;
use super::{
    ClockControl, Exited, Killed, LogFiles, Memory, NodeProcess, NodeState, ProcessError, RecordedExit,
    ThreadStates, Throttle, UnexpectedExit,
};
use crate::data::DataDirectory;
use crate::disk::Disk;
use crate::node::Node;

/// The operations that faults perform on node processes. Each call blocks until it has taken effect, usually for a few
/// milliseconds.
pub trait Nodes: Sync {
    /// All nodes, in order.
    fn nodes(&self) -> Vec<Node>;
    /// The state of a node's process.
    ///
    /// # Errors
    /// If a system call fails.
    fn state(&self, node: Node) -> Result<NodeState, ProcessError>;
    /// Starts a node, and returns its process ID.
    ///
    /// # Errors
    /// See [`NodeProcess::start`].
    fn start(&self, node: Node) -> Result<u32, ProcessError>;
    /// Kills a node, and waits until it has exited.
    ///
    /// # Errors
    /// See [`NodeProcess::kill`].
    fn kill(&self, node: Node) -> Result<Killed, ProcessError>;
    /// Kills a node and cuts the power of its disk, and waits until it has exited.
    ///
    /// # Errors
    /// See [`NodeProcess::cut_power`].
    fn cut_power(&self, node: Node) -> Result<Killed, ProcessError>;
    /// Sends SIGTERM to a node.
    ///
    /// # Errors
    /// See [`NodeProcess::terminate`].
    fn terminate(&self, node: Node) -> Result<u32, ProcessError>;
    /// Limits a node to a fifth of the CPU time.
    ///
    /// # Errors
    /// See [`NodeProcess::throttle`].
    fn throttle(&self, node: Node) -> Result<Throttle, ProcessError>;
    /// The memory usage of a node.
    ///
    /// # Errors
    /// See [`NodeProcess::memory`].
    fn memory(&self, node: Node) -> Result<Memory, ProcessError>;
    /// Prevents a node from allocating more memory, and returns its process ID.
    ///
    /// # Errors
    /// See [`NodeProcess::deny_memory`].
    fn deny_memory(&self, node: Node) -> Result<u32, ProcessError>;
    /// Extends the limit of [`deny_memory`](Self::deny_memory) to the programs that the node has started since.
    ///
    /// # Errors
    /// If it is not running, has crashed, or a system call fails.
    fn limit_new_programs(&self, _node: Node) -> Result<(), ProcessError> {
        Ok(())
    }
    /// Restores a node's memory limits.
    ///
    /// # Errors
    /// See [`NodeProcess::restore_memory`].
    fn restore_memory(&self, node: Node) -> Result<(), ProcessError>;
    /// Stops all threads of a node.
    ///
    /// # Errors
    /// See [`NodeProcess::pause`].
    fn pause(&self, node: Node) -> Result<ThreadStates, ProcessError>;
    /// Resumes a paused node.
    ///
    /// # Errors
    /// See [`NodeProcess::resume`].
    fn resume(&self, node: Node) -> Result<ThreadStates, ProcessError>;
    /// The current thread counts of a node.
    ///
    /// # Errors
    /// See [`NodeProcess::thread_states`].
    fn thread_states(&self, node: Node) -> Result<ThreadStates, ProcessError>;
    /// The control of a node's clock, if it has one.
    fn clock(&self, node: Node) -> Option<ClockControl>;
    /// The FUSE disk that holds a node's data directory, if it has one.
    fn disk(&self, node: Node) -> Option<Disk>;

    /// The tracer of its processes, if the run has one.
    fn tracer(&self, _node: Node) -> Option<Tracer> {
        None
    }

    /// Its data directory, if it belongs to the minority whose files may be corrupted.
    fn data(&self, _node: Node) -> Option<DataDirectory> {
        None
    }

    /// Whether its programs have finished their work and exited, so that a fault would have no effect on it.
    fn has_completed(&self, _node: Node) -> bool {
        false
    }

    /// Whether an exit is declared, or a fault may account for it. The node is then restarted, if possible.
    fn is_exit_explained(&self, exit: &UnexpectedExit) -> bool {
        let (disk, data) = (self.disk(exit.node), self.data(exit.node));
        Explanation::of(exit, disk.as_ref(), data.as_ref())
            .class()
            .is_some()
    }

    /// Whether its clock uses libfaketime, which affects none of its programs.
    fn ignores_libfaketime(&self, _node: Node) -> bool {
        false
    }

    /// Whether its clock uses libfaketime, which does not affect one of its programs.
    fn partly_ignores_libfaketime(&self, _node: Node) -> bool {
        false
    }

    /// Whether one of its new processes has died from SIGSEGV under a memory fault since the last call.
    fn take_failed_load(&self, _node: Node) -> bool {
        false
    }

    /// Its log files.
    fn logs(&self, node: Node) -> Option<LogFiles>;

    /// The same, and the [other files](NodeProcess::with_other_logs) to which it logs.
    fn all_logs(&self, node: Node) -> Vec<PathBuf> {
        self.logs(node)
            .map_or_else(Vec::new, |logs| vec![logs.stderr, logs.stdout])
    }

    /// Whether it starts the new one of two versions; `None` if it has only one.
    fn is_upgraded(&self, node: Node) -> Option<bool>;

    /// Selects the version of its later starts.
    ///
    /// # Errors
    /// If there is no such node.
    fn set_upgraded(&self, node: Node, upgraded: bool) -> Result<(), ProcessError>;
}

/// The processes of the nodes `n1` and up.
#[derive(Debug)]
pub struct NodeProcesses {
    processes: Vec<(Node, Mutex<NodeProcess>)>,
    /// The nodes that run outside the sandbox.
    external: Vec<Node>,
    has_completed: fn(Node) -> bool,
}

impl NodeProcesses {
    /// Takes the processes of all nodes.
    #[must_use]
    pub fn new(processes: Vec<NodeProcess>) -> Self {
        Self {
            processes: processes
                .into_iter()
                .map(|process| (process.node(), Mutex::new(process)))
                .collect(),
            external: Vec::new(),
            has_completed: |_| false,
        }
    }

    /// `count` nodes that run outside the sandbox. Each counts as running, with the process ID 0, and every operation on
    /// its process fails.
    #[must_use]
    pub fn external(count: u16) -> Self {
        Self {
            external: Node::range(count),
            ..Self::new(Vec::new())
        }
    }

    /// Sets the function that implements [`Nodes::has_completed`].
    #[must_use]
    pub fn with_completion(self, has_completed: fn(Node) -> bool) -> Self {
        Self {
            has_completed,
            ..self
        }
    }

    /// Starts every node.
    ///
    /// # Errors
    /// If one cannot be started. The earlier ones keep running.
    pub fn start_all(&self) -> Result<(), ProcessError> {
        self.nodes()
            .into_iter()
            .try_for_each(|node| self.start(node).map(|_| ()))
    }

    /// Kills every running node. Returns the earlier unexpected exits, and the first failure to kill a node. It
    /// continues after a failure.
    pub fn kill_all(&self) -> (Vec<UnexpectedExit>, Result<(), ProcessError>) {
        let mut deaths = Vec::new();
        let mut killed = Ok(());
        for node in self.nodes() {
            match self.kill(node) {
                Ok(_) | Err(ProcessError::NotRunning(_)) => {}
                Err(ProcessError::Died(exit)) => deaths.push(*exit),
                Err(error) => killed = killed.and(Err(error)),
            }
        }
        deaths.retain(|exit| !self.is_expected(exit));
        (deaths, killed)
    }

    /// The nodes that exited unexpectedly and have not been restarted.
    ///
    /// # Errors
    /// If a system call fails.
    pub fn unexpected_exits(&self) -> Result<Vec<UnexpectedExit>, ProcessError> {
        let mut deaths = Vec::new();
        for node in self.nodes() {
            if let NodeState::Died(exit) = self.state(node)? {
                deaths.push(exit);
            }
        }
        deaths.retain(|exit| !self.is_expected(exit));
        Ok(deaths)
    }

    /// Whether a node may remain down after this exit. After a disk or memory fault, it must have been restarted.
    fn is_expected(&self, exit: &UnexpectedExit) -> bool {
        let explanation = self.explanation(exit);
        explanation.is_declared || explanation.is_corrupted && explanation.class().is_some()
    }

    fn explanation(&self, exit: &UnexpectedExit) -> Explanation {
        let stored = self.with(exit.node, |it| Ok(it.exits.explanations.get(&exit.pid).copied()));
        stored.ok().flatten().unwrap_or_default()
    }

    /// The exits that were not crashes.
    #[must_use]
    pub fn exits(&self) -> Vec<RecordedExit> {
        let of = |node| self.with(node, |process| Ok(process.exits.recorded.clone()));
        self.nodes().into_iter().flat_map(of).flatten().collect()
    }

    /// Whether corrupted files can have affected a node.
    #[must_use]
    pub fn is_corrupted(&self, node: Node) -> bool {
        self.data(node).is_some_and(|data| data.is_corrupted())
    }

    /// Marks the programs that currently listen on a TCP port as servers, whose failure is a crash of their node. Call
    /// it while the cluster is ready and has no faults. It affects only nodes that
    /// [watch](NodeProcess::watching_descendants) them.
    pub fn note_servers(&self) {
        let processes = || {
            self.processes
                .iter()
                .map(|(_, it)| it.lock().unwrap_or_else(PoisonError::into_inner))
        };
        let names = processes()
            .flat_map(|mut process| process.note_servers())
            .collect();
        for mut process in processes() {
            process
                .descendants
                .iter_mut()
                .for_each(|others| others.learn_servers(&names));
        }
    }

    /// The supervised nodes that now run processes whose crashes this kernel does not report.
    #[must_use]
    pub fn with_unwatched_processes(&self) -> Vec<Node> {
        let mut nodes = self.nodes();
        nodes.retain(|node| {
            self.with(*node, |process| Ok(process.has_unwatched_processes()))
                .unwrap_or_default()
        });
        nodes
    }

    /// See [`NodeProcess::symptoms`].
    #[must_use]
    pub fn symptoms(&self, node: Node) -> (Vec<Exited>, Vec<String>) {
        self.with(node, |process| Ok(process.symptoms()))
            .unwrap_or_default()
    }

    fn with<T>(
        &self,
        node: Node,
        work: impl FnOnce(&mut NodeProcess) -> Result<T, ProcessError>,
    ) -> Result<T, ProcessError> {
        let found = self.processes.iter().find(|(of, _)| *of == node);
        let (_, process) = found.ok_or(ProcessError::Unknown(node))?;
        // The state remains valid after a panic in another thread, and healing must continue.
        work(&mut process.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Nodes for NodeProcesses {
    fn has_completed(&self, node: Node) -> bool {
        (self.has_completed)(node)
    }

    fn nodes(&self) -> Vec<Node> {
        let own = self.processes.iter().map(|(node, _)| *node);
        own.chain(self.external.iter().copied()).collect()
    }

    fn state(&self, node: Node) -> Result<NodeState, ProcessError> {
        match self.external.contains(&node) {
            true => Ok(NodeState::Running { pid: 0 }),
            false => self.with(node, NodeProcess::state),
        }
    }

    fn start(&self, node: Node) -> Result<u32, ProcessError> {
        self.with(node, NodeProcess::start)
    }

    fn kill(&self, node: Node) -> Result<Killed, ProcessError> {
        self.with(node, NodeProcess::kill)
    }

    fn cut_power(&self, node: Node) -> Result<Killed, ProcessError> {
        self.with(node, NodeProcess::cut_power)
    }

    fn terminate(&self, node: Node) -> Result<u32, ProcessError> {
        self.with(node, NodeProcess::terminate)
    }

    fn throttle(&self, node: Node) -> Result<Throttle, ProcessError> {
        self.with(node, NodeProcess::throttle)
    }

    fn memory(&self, node: Node) -> Result<Memory, ProcessError> {
        self.with(node, NodeProcess::memory)
    }

    fn deny_memory(&self, node: Node) -> Result<u32, ProcessError> {
        self.with(node, NodeProcess::deny_memory)
    }

    fn limit_new_programs(&self, node: Node) -> Result<(), ProcessError> {
        self.with(node, NodeProcess::limit_new_programs)
    }

    fn restore_memory(&self, node: Node) -> Result<(), ProcessError> {
        self.with(node, NodeProcess::restore_memory)
    }

    fn pause(&self, node: Node) -> Result<ThreadStates, ProcessError> {
        self.with(node, NodeProcess::pause)
    }

    fn resume(&self, node: Node) -> Result<ThreadStates, ProcessError> {
        self.with(node, NodeProcess::resume)
    }

    fn thread_states(&self, node: Node) -> Result<ThreadStates, ProcessError> {
        self.with(node, NodeProcess::thread_states)
    }

    fn clock(&self, node: Node) -> Option<ClockControl> {
        self.with(node, |process| Ok(process.clock().cloned()))
            .ok()
            .flatten()
    }

    fn is_exit_explained(&self, exit: &UnexpectedExit) -> bool {
        self.explanation(exit).class().is_some()
    }

    fn ignores_libfaketime(&self, node: Node) -> bool {
        self.with(node, |process| Ok(process.ignores_libfaketime()))
            .unwrap_or_default()
    }

    fn partly_ignores_libfaketime(&self, node: Node) -> bool {
        self.with(node, |process| Ok(process.partly_ignores_libfaketime()))
            .unwrap_or_default()
    }

    fn take_failed_load(&self, node: Node) -> bool {
        self.with(node, |process| Ok(process.take_failed_load()))
            .unwrap_or_default()
    }

    fn tracer(&self, node: Node) -> Option<Tracer> {
        self.with(node, |process| Ok(process.tracer.clone())).ok()?
    }

    fn logs(&self, node: Node) -> Option<LogFiles> {
        self.with(node, |process| Ok(process.logs.clone())).ok()
    }

    fn all_logs(&self, node: Node) -> Vec<PathBuf> {
        self.with(node, |process| Ok(process.all_logs()))
            .unwrap_or_default()
    }

    fn is_upgraded(&self, node: Node) -> Option<bool> {
        self.with(node, |process| Ok(process.is_upgraded())).ok()?
    }

    fn set_upgraded(&self, node: Node, upgraded: bool) -> Result<(), ProcessError> {
        self.with(node, |process| {
            process.set_upgraded(upgraded);
            Ok(())
        })
    }

    fn data(&self, node: Node) -> Option<DataDirectory> {
        self.with(node, |process| Ok(process.data.clone())).ok()?
    }

    fn disk(&self, node: Node) -> Option<Disk> {
        self.with(node, |process| Ok(process.disk().cloned()))
            .ok()
            .flatten()
    }
}
