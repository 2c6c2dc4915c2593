//! An explicit description of a run, including the time and targets of each fault. It is replayed instead of
//! generated from a seed.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::sim::initial::HEALTHY_SYNC_US;
use crate::sim::network::NetworkConditions;
use crate::sim::random::RandomSource;

/// A fault with all random choices resolved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScriptedFault {
    /// Drops messages from the first node of each pair to the second. Replaces any earlier partition.
    Cut(Vec<(NodeId, NodeId)>),
    /// Delays the node's outgoing messages until the fault ends.
    Hold(NodeId),
    /// The node loses power.
    Crash(NodeId),
    /// The node is paused.
    Pause(NodeId),
    /// Asks the leader to transfer leadership to this node.
    Transfer(NodeId),
    /// Asks the leader to change the membership to these nodes.
    Members(Vec<NodeId>),
    /// The node is Byzantine, and sends conflicting messages to different nodes.
    Lie(NodeId),
}

impl ScriptedFault {
    /// All nodes that the fault names.
    #[must_use]
    pub fn nodes(&self) -> Vec<NodeId> {
        match self {
            Self::Cut(pairs) => pairs.iter().flat_map(|(from, to)| [*from, *to]).collect(),
            Self::Crash(node)
            | Self::Pause(node)
            | Self::Hold(node)
            | Self::Transfer(node)
            | Self::Lie(node) => vec![*node],
            Self::Members(nodes) => nodes.clone(),
        }
    }
}

/// An injected fault with its timing. Times are virtual microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimedFault {
    /// The injection time.
    pub at_us: u64,
    /// The duration, or 0 for an administrative request to the leader.
    pub lasts_us: u64,
    /// The fault.
    #[serde(flatten)]
    pub fault: ScriptedFault,
}

/// The initial state of a node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockStart {
    /// The clock's reading at virtual time 0, in microseconds.
    pub offset_us: u64,
    /// The clock's rate, in local microseconds per million virtual microseconds.
    pub rate_ppm: u64,
}

/// Everything that determines a run, except for its size, its clients and their requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The network between the nodes.
    pub conditions: NetworkConditions,
    /// The maximum disk sync latency in microseconds.
    pub sync_us_max: u64,
    /// One clock per node. Extra entries are ignored.
    pub clocks: Vec<ClockStart>,
    /// Whether each new leader gets the slowest clock, and the other nodes the fastest.
    pub slow_leaders: bool,
    /// The faults in order of injection.
    pub faults: Vec<TimedFault>,
    /// When everything heals.
    pub heal_us: u64,
    /// The source of all remaining randomness.
    pub random_source: RandomSource,
}

impl Script {
    /// Removes all network faults except short delays.
    pub fn heal_network(&mut self) {
        self.conditions = NetworkConditions::HEALTHY;
    }

    /// Gives disks the latency of a healthy disk.
    pub fn heal_disks(&mut self) {
        self.sync_us_max = HEALTHY_SYNC_US;
    }

    /// Removes clock drift.
    pub fn heal_clocks(&mut self) {
        self.slow_leaders = false;
        for clock in &mut self.clocks {
            clock.rate_ppm = 1_000_000;
        }
    }
}
