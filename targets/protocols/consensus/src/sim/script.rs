//! A run that is played as it is written down, instead of being drawn from a seed: what befalls whom, and when.

use serde::{Deserialize, Serialize};

use crate::NodeId;
use crate::sim::begin::HEALTHY_SYNC_US;
use crate::sim::luck::Chance;
use crate::sim::network::NetworkConditions;

/// What a fault does, with nothing left to chance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Blow {
    /// What the first node of each pair sends to the second is lost. It takes the place of the cut before.
    Cut(Vec<(NodeId, NodeId)>),
    /// What the node sends arrives only when that is over.
    Hold(NodeId),
    /// The node loses power.
    Crash(NodeId),
    /// The node stands still.
    Pause(NodeId),
    /// The leader is told to hand over to this node.
    Transfer(NodeId),
    /// The leader is told that these are the members.
    Members(Vec<NodeId>),
    /// The node tells each other node something else.
    Lie(NodeId),
}

impl Blow {
    /// All nodes that it names.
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

/// A fault as it struck. Times are virtual microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Struck {
    /// When.
    pub at_us: u64,
    /// How long it lasts; 0 for what is only said to the leader.
    pub lasts_us: u64,
    /// What it does.
    #[serde(flatten)]
    pub blow: Blow,
}

/// A node's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockStart {
    /// What it shows when virtual time begins, microseconds.
    pub shown_us: u64,
    /// How far it runs in a million microseconds.
    pub rate_ppm: u64,
}

/// What a run is made of, beside its size, its clients and their requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// The network between the nodes.
    pub conditions: NetworkConditions,
    /// The most that a disk takes to sync, microseconds.
    pub sync_us_max: u64,
    /// The clock of each node, at least.
    pub clocks: Vec<ClockStart>,
    /// Whether whoever is elected has the slowest clock of all, and the others the fastest.
    pub slow_leaders: bool,
    /// The faults, in the order in which they strike.
    pub faults: Vec<Struck>,
    /// When everything heals.
    pub heal_us: u64,
    /// What decides the rest.
    pub chance: Chance,
}

impl Script {
    /// Messages are only delayed a little.
    pub fn calm_network(&mut self) {
        self.conditions = NetworkConditions::HEALTHY;
    }

    /// Disks sync at once.
    pub fn calm_disks(&mut self) {
        self.sync_us_max = HEALTHY_SYNC_US;
    }

    /// Clocks run as fast as virtual time.
    pub fn calm_clocks(&mut self) {
        self.slow_leaders = false;
        for clock in &mut self.clocks {
            clock.rate_ppm = 1_000_000;
        }
    }
}
