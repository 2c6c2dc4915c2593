//! The faults of a cluster that runs outside the sandbox. The caller injects them with the user's commands.

use std::time::Duration;

use crate::node::Node;

/// The part of a fault that concerns one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The fault's number in the schedule.
    pub fault: u32,
    /// `partition`, `kill`, `pause`, or the name of an action.
    pub name: String,
    /// The node.
    pub node: Node,
    /// In a partition, the nodes whose packets it drops.
    pub others: Vec<Node>,
    /// The scheduled duration.
    pub duration: Duration,
}

/// Runs the commands of faults. Each call blocks, within a time limit, and several may run at once.
pub trait FaultCommands: Sync {
    /// Injects a fault at one node.
    ///
    /// # Errors
    /// If the command fails. The fault may be partly in effect, so it must still be healed.
    fn inject(&self, target: &Target) -> Result<(), String>;

    /// Whether the fault is in effect.
    ///
    /// # Errors
    /// If the command cannot determine that.
    fn is_in_effect(&self, target: &Target) -> Result<bool, String>;

    /// Whether the last [`is_in_effect`](Self::is_in_effect) found that the fault had applied to no packet.
    fn found_no_traffic(&self, _target: &Target) -> bool {
        false
    }

    /// Heals the fault, and confirms that it has ended. It does nothing if the fault is healed already.
    ///
    /// # Errors
    /// If the fault may still be in effect.
    fn heal(&self, target: &Target) -> Result<(), String>;

    /// Whether a kill or a pause has stopped the node.
    fn is_stopped(&self, node: Node) -> bool;
}
