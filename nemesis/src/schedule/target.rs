//! What a fault acts on, independently of what it does.

use super::corruption::Corruption;
use super::{
    ClockVariant, DelayVariant, DriftVariant, FileCorruption, HoldVariant, LinksVariant, LossVariant,
    MembershipVariant, Name, TraitorVariant, UpgradeVariant,
};
use crate::grudge::{CutShape, PartitionShape};
use crate::node::NodeSet;

/// The nodes, links or files that a fault affects. The manual calls this the variant of a fault type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Target {
    /// A set of nodes.
    Nodes(NodeSet),
    /// The same, under the [strict disk model](crate::disk::Model::Strict).
    Strict(NodeSet),
    /// One node of this set, which also loses its data.
    Wipe(NodeSet),
    /// The links between the sides of a partition.
    Partition(PartitionShape),
    /// The links or connections of a cut.
    Cut(CutShape),
    /// A set of links.
    Links(LinksVariant),
    /// A fraction of the packets on some links.
    Loss(LossVariant),
    /// The links with a delay, and its distribution.
    Delay(DelayVariant),
    /// The messages that are held.
    Hold(HoldVariant),
    /// The clock that runs at a wrong rate.
    Drift(DriftVariant),
    /// The clock that jumps or stalls.
    Clock(ClockVariant),
    /// The log of a node.
    Log(FileCorruption),
    /// Files on a fixed minority of the nodes.
    MinorityFiles(Corruption),
    /// The nodes that join or leave.
    Membership(MembershipVariant),
    /// The nodes that become Byzantine.
    Traitor(TraitorVariant),
    /// The administrative action of this name.
    Action(Name),
    /// The next node of an upgrade.
    Upgrade(UpgradeVariant),
}

impl Target {
    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> String {
        let name = match self {
            Self::Strict(set) => return format!("strict-{set}"),
            Self::MinorityFiles(corruption) => return corruption.to_string(),
            Self::Action(name) => return name.to_string(),
            Self::Nodes(set) => set.name(),
            Self::Wipe(NodeSet::Primaries) => "wipe-leader",
            Self::Wipe(_) => "wipe",
            Self::Partition(shape) => shape.name(),
            Self::Cut(shape) => shape.name(),
            Self::Links(variant) => variant.name(),
            Self::Loss(variant) => variant.name(),
            Self::Delay(variant) => variant.name(),
            Self::Hold(variant) => variant.name(),
            Self::Drift(variant) => variant.name(),
            Self::Clock(variant) => variant.name(),
            Self::Log(variant) => variant.name(),
            Self::Membership(variant) => variant.name(),
            Self::Traitor(variant) => variant.name(),
            Self::Upgrade(variant) => variant.name(),
        };
        name.to_owned()
    }

    /// The set that selects its nodes, if it has one.
    #[must_use]
    pub fn node_set(self) -> Option<NodeSet> {
        match self {
            Self::Nodes(set) | Self::Strict(set) | Self::Wipe(set) => Some(set),
            _ => None,
        }
    }

    /// Whether it is the leader, or its links.
    pub(crate) fn is_leader(self) -> bool {
        matches!(
            self,
            Self::Partition(PartitionShape::IsolatedLeader)
                | Self::Links(LinksVariant::LeaderLinks)
                | Self::Loss(LossVariant::Leader30Percent)
                | Self::Delay(DelayVariant::LeaderLinks)
                | Self::Hold(HoldVariant::FromLeader | HoldVariant::ToLeader | HoldVariant::Leader)
                | Self::Drift(DriftVariant::LeaderSlow)
                | Self::Clock(ClockVariant::LeaderBack | ClockVariant::LeaderStalls)
                | Self::Log(FileCorruption::LeaderBitFlip)
                | Self::Membership(MembershipVariant::LeaderLeaves)
        ) || self.node_set() == Some(NodeSet::Primaries)
    }

    /// Whether it can be chosen in a cluster of `count` nodes.
    pub(crate) fn exists(self, count: usize) -> bool {
        match self {
            Self::Nodes(set) | Self::Strict(set) | Self::Wipe(set) => set.exists(count),
            Self::Partition(shape) => shape.exists(count),
            Self::Cut(shape) => shape.exists(count),
            Self::Links(_) | Self::Loss(_) | Self::Delay(_) | Self::Hold(_) => count >= 2,
            Self::MinorityFiles(_) => NodeSet::Minority.exists(count),
            Self::Membership(variant) => variant.exists(count),
            Self::Traitor(variant) => variant.exists(count),
            Self::Drift(_) | Self::Clock(_) | Self::Log(_) | Self::Action(_) | Self::Upgrade(_) => count >= 1,
        }
    }
}
