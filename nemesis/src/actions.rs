//! Administrative actions, such as a compaction. The caller knows the system, and performs them.

use std::sync::mpsc::Receiver;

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
}
