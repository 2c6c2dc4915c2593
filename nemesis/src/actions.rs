//! Administrative actions, such as a compaction. The caller knows the system, and performs them.

use std::sync::mpsc::Receiver;

use serde::{Deserialize, Serialize};

use crate::commands::FaultCommands;
use crate::node::Node;
use crate::schedule::Selector;

/// The prefix of an action's evidence if the system rejected the action.
pub const REJECTED: &str = "the system rejected it";

/// The response of the system, or why it rejected the action.
pub type Response = Result<String, String>;

/// The actions of a system.
pub trait Actions: Sync {
    /// The nodes that an action can target.
    fn targets(&self, name: &str) -> (Selector, Vec<Node>);

    /// Starts an action for `node`. The response must arrive within a time limit.
    fn start(&self, name: &str, node: Node) -> Receiver<Response>;

    /// Starts reverting an action. Returns `None` if the action needs no revert.
    fn revert(&self, name: &str, node: Node) -> Option<Receiver<Response>>;

    /// The commands that inject all faults, if the cluster runs outside the sandbox.
    fn commands(&self) -> Option<&dyn FaultCommands> {
        None
    }

    /// The control of single processes and of the nodes' data, if the caller offers it.
    fn node_control(&self) -> Option<&dyn NodeControl> {
        None
    }
}

/// The state that one process of a node is to have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessOrder {
    /// Running.
    Run,
    /// Killed with SIGKILL.
    Kill,
    /// Stopped with SIGSTOP.
    Pause,
}

/// What faults need from the caller, which knows the processes and the files of each node.
pub trait NodeControl: Sync {
    /// Whether a node runs a process with this name.
    fn has_process(&self, node: Node, name: &str) -> bool;

    /// Gives the processes with this name an order, which holds until the next one, and waits until they have that state.
    /// Either result is a predicate, such as "was killed by signal 9".
    ///
    /// # Errors
    /// If they do not reach the state.
    fn order(&self, node: Node, name: &str, order: ProcessOrder) -> Response;

    /// Erases the data of a node that is down, so that its next start is like its first. Returns the number of removed files.
    ///
    /// # Errors
    /// If a file cannot be removed.
    fn erase(&self, node: Node) -> std::io::Result<usize>;
}
