//! The conditions that postpone the steps of a schedule. Schedules differ only in their steps and in these.

use serde::{Deserialize, Serialize};

/// What the injection or the healing of a fault awaits after its scheduled time. Every wait has a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Wait {
    /// The fault has applied to a packet of the system.
    Packet,
    /// The node that lost its data has a role again, and clients are served.
    Restored,
    /// No node refuses requests that it served before.
    Service,
    /// All faults are healed, the nodes serve again, and their reads have converged.
    Recovery,
    /// The other nodes have taken over, and clients have used both sides.
    Takeover,
    /// The leader is replaced, if the system promises a failover.
    PromisedFailover,
    /// The run has seen one failover.
    FirstFailover,
    /// The time since the previous step, multiplied by how much slower than planned a failover was.
    Stretch,
}
