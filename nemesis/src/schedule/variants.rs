//! Fault variants: a fault type together with its targets or shape.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::control::{ActionName, HoldVariant, UpgradeVariant, action_name};
use super::links::{DelayVariant, LinksVariant};
use super::{CustomFault, FaultKind, Scope, corruption};
use crate::grudge::{CutShape, PartitionShape};
use crate::host_feature::HostFeature;
use crate::node::NodeSet;
use crate::schedule::handles::AddedVariant;

/// A fault type together with its targets or shape.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "Named", into = "Named")]
pub enum FaultVariant {
    /// A partition of this shape.
    Partition(PartitionShape),
    /// Kill these nodes.
    Kill(NodeSet),
    /// Pause these nodes.
    Pause(NodeSet),
    /// Drop a fraction of the packets.
    Loss(LossVariant),
    /// Make clocks run at a wrong rate.
    Drift(DriftVariant),
    /// Make clocks jump.
    Clock(ClockVariant),
    /// Separate nodes or clients in this shape.
    Cut(CutShape),
    /// Delay packets.
    Delay(DelayVariant),
    /// Reorder packets.
    Reorder(LinksVariant),
    /// Duplicate packets.
    Duplicate(LinksVariant),
    /// Flip bits in packets.
    Corrupt(LinksVariant),
    /// Limit bandwidth.
    Slow(LinksVariant),
    /// Send SIGTERM to these nodes.
    Terminate(NodeSet),
    /// Kill these nodes soon after each start.
    CrashLoop(NodeSet),
    /// Throttle the CPU of these nodes.
    SlowCpu(NodeSet),
    /// Prevent these nodes from allocating memory.
    Memory(NodeSet),
    /// Cut the power of these nodes.
    Power(NodeSet),
    /// Cut their power, and keep only part of their unsynced writes.
    TornWrite(NodeSet),
    /// Fill the disks of these nodes.
    DiskFull(NodeSet),
    /// Make the disks of these nodes fail.
    DiskError(NodeSet),
    /// Delay the syncs of these nodes.
    SlowDisk(NodeSet),
    /// Corrupt a file.
    CorruptFile(FileCorruption),
    /// Change the membership.
    Membership(MembershipVariant),
    /// Make nodes Byzantine.
    Traitor(TraitorVariant),
    /// [`Power`](Self::Power) under the [strict disk model](crate::disk::Model::Strict).
    StrictPower(NodeSet),
    /// [`TornWrite`](Self::TornWrite) under the strict disk model.
    StrictTornWrite(NodeSet),
    /// Hold messages.
    Hold(HoldVariant),
    /// Perform the action of this [name](action_name).
    Action(ActionName),
    /// Restart a node with another version.
    Upgrade(UpgradeVariant),
    /// A fault from another crate, at these nodes; or a variant that [corrupts a minority](Self::corrupts_minority).
    Custom(&'static CustomFault, NodeSet),
}

/// The serialized form of a [`FaultVariant`].
#[derive(Serialize, Deserialize)]
struct Named {
    kind: FaultKind,
    variant: String,
}

impl From<FaultVariant> for Named {
    fn from(variant: FaultVariant) -> Self {
        Self {
            kind: variant.kind(),
            variant: variant.name().to_owned(),
        }
    }
}

impl TryFrom<Named> for FaultVariant {
    type Error = String;

    fn try_from(Named { kind, variant }: Named) -> Result<Self, String> {
        Self::named(kind, &variant)
            .ok_or_else(|| format!("unknown variant `{variant}` of {kind}; see `splitbrain list faults`"))
    }
}

impl FaultVariant {
    /// The variant of this name. Only the system knows its actions, so any name is accepted for one. A variant that
    /// [corrupts a minority](Self::corrupts_minority) can be followed by `:` and a file pattern, and others by `@` and a
    /// [scope](Self::scope). `leader` is short for `primaries` and `isolated-leader`.
    #[must_use]
    pub fn named(kind: FaultKind, name: &str) -> Option<Self> {
        if let Some((name, scope)) = name.split_once('@').filter(|(name, _)| !name.contains(':')) {
            return Some(Self::named(kind, name)?.within(scope.parse().ok()?));
        }
        let listed = || Self::all(kind).into_iter().find(|known| known.name() == name);
        match kind {
            FaultKind::Action => Some(Self::Action(action_name(name))),
            FaultKind::CorruptFile => corruption::named(name).or_else(listed),
            FaultKind::Clock if name == Self::leader_stalls().name() => Some(Self::leader_stalls()),
            _ => listed().or_else(|| kind.of_leader().filter(|_| name == "leader")),
        }
    }

    /// The host features that it needs in addition to a sandbox.
    #[must_use]
    pub fn needs(self) -> &'static [HostFeature] {
        match self.base() {
            Self::Custom(fault, _) => fault.needs,
            _ => self.kind().needs(),
        }
    }

    /// Whether it chooses one node at random. After a trigger, that is the node of the event.
    #[must_use]
    pub fn targets_one(self) -> bool {
        match self.base() {
            Self::Partition(shape) => shape == PartitionShape::One,
            Self::Hold(variant) => !variant.aims_at_leader(),
            Self::Drift(_) | Self::Clock(_) | Self::CorruptFile(_) => !self.aims_at_leader(),
            _ => self.node_set() == Some(NodeSet::One),
        }
    }

    /// Its fault type.
    #[must_use]
    pub fn kind(self) -> FaultKind {
        match self {
            Self::Partition(_) => FaultKind::Partition,
            Self::Kill(_) => FaultKind::Kill,
            Self::Pause(_) => FaultKind::Pause,
            Self::Loss(_) => FaultKind::Loss,
            Self::Drift(_) => FaultKind::Drift,
            Self::Clock(_) => FaultKind::Clock,
            Self::Cut(_) => FaultKind::Cut,
            Self::Delay(_) => FaultKind::Delay,
            Self::Reorder(_) => FaultKind::Reorder,
            Self::Duplicate(_) => FaultKind::Duplicate,
            Self::Corrupt(_) => FaultKind::Corrupt,
            Self::Slow(_) => FaultKind::Slow,
            Self::Terminate(_) => FaultKind::Terminate,
            Self::CrashLoop(_) => FaultKind::CrashLoop,
            Self::SlowCpu(_) => FaultKind::SlowCpu,
            Self::Memory(_) => FaultKind::Memory,
            Self::Power(_) | Self::StrictPower(_) => FaultKind::Power,
            Self::TornWrite(_) | Self::StrictTornWrite(_) => FaultKind::TornWrite,
            Self::DiskFull(_) => FaultKind::DiskFull,
            Self::DiskError(_) => FaultKind::DiskError,
            Self::SlowDisk(_) => FaultKind::SlowDisk,
            Self::CorruptFile(_) => FaultKind::CorruptFile,
            Self::Membership(_) => FaultKind::Membership,
            Self::Traitor(_) => FaultKind::Traitor,
            Self::Hold(_) => FaultKind::Hold,
            Self::Action(_) => FaultKind::Action,
            Self::Upgrade(_) => FaultKind::Upgrade,
            Self::Custom(fault, _) => self.added().map_or(FaultKind::Custom(fault), AddedVariant::kind),
        }
    }

    /// The variant's name within its fault type.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Partition(shape) => shape.name(),
            Self::Kill(nodes) | Self::Pause(nodes) => nodes.name(),
            Self::Loss(variant) => variant.name(),
            Self::Drift(variant) => variant.name(),
            Self::Clock(variant) => variant.name(),
            Self::Cut(shape) => shape.name(),
            Self::Delay(variant) => variant.name(),
            Self::Reorder(variant)
            | Self::Duplicate(variant)
            | Self::Corrupt(variant)
            | Self::Slow(variant) => variant.name(),
            Self::Terminate(nodes) | Self::CrashLoop(nodes) | Self::SlowCpu(nodes) => nodes.name(),
            Self::Memory(nodes) => nodes.name(),
            Self::Custom(_, nodes) => self.added().map_or(nodes.name(), AddedVariant::name),
            Self::Power(nodes) | Self::TornWrite(nodes) | Self::SlowDisk(nodes) => nodes.name(),
            Self::DiskFull(nodes) | Self::DiskError(nodes) => nodes.name(),
            Self::CorruptFile(variant) => variant.name(),
            Self::Membership(variant) => variant.name(),
            Self::Traitor(variant) => variant.name(),
            Self::Hold(variant) => variant.name(),
            Self::Action(name) => name,
            Self::Upgrade(variant) => variant.name(),
            Self::StrictPower(nodes) | Self::StrictTornWrite(nodes) => match nodes {
                NodeSet::One => "strict-one",
                NodeSet::Minority => "strict-minority",
                NodeSet::Majority => "strict-majority",
                NodeSet::Primaries => "strict-primaries",
                NodeSet::All => "strict-all",
                NodeSet::Named => "strict-named",
            },
        }
    }

    /// The name of the [commands](crate::commands) that inject it into an existing cluster.
    #[must_use]
    pub fn command_name(self) -> &'static str {
        match self {
            Self::Action(name) => name,
            _ => self.kind().name(),
        }
    }

    /// Whether it is a power failure that uses the [strict disk model](crate::disk::Model::Strict) for every system.
    #[must_use]
    pub fn is_strict(self) -> bool {
        matches!(self.base(), Self::StrictPower(_) | Self::StrictTornWrite(_))
    }

    /// Whether a schedule can name its targets.
    #[must_use]
    pub fn takes_names(self) -> Naming {
        match self.base() {
            _ if self.node_set() == Some(NodeSet::Named) => Naming::Must,
            Self::Partition(shape) if !shape.takes_names() => Naming::MustNot,
            Self::Loss(LossVariant::All10Percent | LossVariant::All30Percent) => Naming::MustNot,
            Self::Cut(shape) if !shape.takes_names() => Naming::MustNot,
            Self::Delay(_) | Self::Reorder(_) | Self::Duplicate(_) | Self::Corrupt(_) | Self::Slow(_)
                if !self.aims_at_leader() =>
            {
                Naming::MustNot
            }
            _ => Naming::May,
        }
    }

    /// Whether its targets depend on the state of the cluster at injection, and not only on the schedule.
    #[must_use]
    pub fn chooses_when_it_strikes(self) -> bool {
        match self.base() {
            Self::Partition(_) if matches!(self.scope(), Some(Scope::Clients(_))) => true,
            Self::Partition(shape) => shape.seeks_leader(),
            Self::Loss(variant) => variant == LossVariant::Leader30Percent,
            Self::Cut(_) => false,
            Self::Delay(_) | Self::Reorder(_) | Self::Duplicate(_) | Self::Corrupt(_) | Self::Slow(_) => {
                self.aims_at_leader()
            }
            _ => true,
        }
    }

    /// The set that selects its targets, for the types that have one.
    fn node_set(self) -> Option<NodeSet> {
        match self.base() {
            _ if self.corrupts_minority() => None,
            Self::Kill(set) | Self::Pause(set) | Self::Terminate(set) | Self::CrashLoop(set) => Some(set),
            Self::SlowCpu(set) | Self::Memory(set) | Self::Power(set) | Self::TornWrite(set) => Some(set),
            Self::DiskFull(set) | Self::DiskError(set) | Self::SlowDisk(set) => Some(set),
            Self::StrictPower(set) | Self::StrictTornWrite(set) | Self::Custom(_, set) => Some(set),
            _ => None,
        }
    }

    /// The same fault with other targets, if it has a [set](Self::node_set) of them.
    pub(super) fn with_set(self, set: NodeSet) -> Self {
        match self {
            _ if self.added().is_some() => self,
            Self::Kill(_) => Self::Kill(set),
            Self::Pause(_) => Self::Pause(set),
            Self::Terminate(_) => Self::Terminate(set),
            Self::CrashLoop(_) => Self::CrashLoop(set),
            Self::SlowCpu(_) => Self::SlowCpu(set),
            Self::Memory(_) => Self::Memory(set),
            Self::Power(_) => Self::Power(set),
            Self::TornWrite(_) => Self::TornWrite(set),
            Self::DiskFull(_) => Self::DiskFull(set),
            Self::DiskError(_) => Self::DiskError(set),
            Self::SlowDisk(_) => Self::SlowDisk(set),
            Self::StrictPower(_) => Self::StrictPower(set),
            Self::StrictTornWrite(_) => Self::StrictTornWrite(set),
            Self::Custom(fault, _) => Self::Custom(fault, set),
            other => other,
        }
    }

    /// The nodes whose processes it pauses or terminates, for all or part of its duration.
    #[must_use]
    pub fn stops(self) -> Option<NodeSet> {
        match self.base() {
            _ if self.corrupts_minority() => Some(NodeSet::One),
            Self::SlowCpu(_) | Self::SlowDisk(_) => None,
            Self::Custom(fault, _) if !fault.stops_nodes => None,
            Self::CorruptFile(_) | Self::Upgrade(_) => Some(NodeSet::One),
            _ => self.node_set(),
        }
    }

    /// Whether those processes are paused or down for its whole duration.
    #[must_use]
    pub fn stops_all_the_while(self) -> bool {
        match self.base() {
            _ if matches!(self.scope(), Some(Scope::Process(..))) => false,
            Self::Kill(_) | Self::Pause(_) | Self::Terminate(_) | Self::Power(_) | Self::TornWrite(_) => true,
            Self::Custom(fault, _) => fault.stops_nodes,
            _ => self.is_strict(),
        }
    }

    /// Every variant of a type, for any cluster size, including those that only a schedule file can request.
    #[must_use]
    pub fn all(kind: FaultKind) -> Vec<Self> {
        // A large cluster has every variant.
        let mut variants = kind.variants(usize::MAX);
        let of_one = variants
            .iter()
            .filter(|variant| variant.node_set() == Some(NodeSet::One));
        let named: Vec<Self> = of_one.map(|variant| variant.with_set(NodeSet::Named)).collect();
        variants.extend(named);
        let others = Self::wipes()
            .into_iter()
            .chain([Self::Partition(PartitionShape::OneWayLeader)]);
        variants.extend(others.filter(|it| it.kind() == kind));
        variants
    }

    /// Whether, in a generated schedule, other faults avoid the nodes that it isolates. This applies to shapes that
    /// leave the other nodes connected.
    pub(super) fn leaves_alone(self) -> bool {
        matches!(self.base(), Self::Partition(shape) if shape.takes_names() && !shape.is_one_way())
    }

    /// Whether it is injected only on explicit request, because a correct system need not tolerate it.
    #[must_use]
    pub fn must_be_asked_for(self) -> bool {
        matches!(
            self,
            Self::Traitor(TraitorVariant::Third) | Self::Upgrade(UpgradeVariant::RoundTrip)
        ) || self.is_strict()
            || self.corrupts_minority()
            || self.erases_data()
    }

    /// Whether it targets the leader. Such variants are scheduled early, because most bugs need them.
    #[must_use]
    pub fn aims_at_leader(self) -> bool {
        match self.base() {
            Self::Partition(shape) => shape == PartitionShape::IsolatedLeader,
            Self::Cut(_) => false,
            Self::Loss(variant) => variant == LossVariant::Leader30Percent,
            Self::Drift(variant) => variant == DriftVariant::LeaderSlow,
            Self::Clock(variant) => variant == ClockVariant::LeaderBack,
            Self::Delay(variant) => variant == DelayVariant::LeaderLinks,
            Self::Reorder(variant) | Self::Duplicate(variant) => variant == LinksVariant::LeaderLinks,
            Self::Corrupt(variant) | Self::Slow(variant) => variant == LinksVariant::LeaderLinks,
            Self::CorruptFile(variant) => variant == FileCorruption::LeaderBitFlip,
            Self::Membership(variant) => variant == MembershipVariant::LeaderLeaves,
            Self::Hold(variant) => variant.aims_at_leader(),
            _ => self.node_set() == Some(NodeSet::Primaries),
        }
    }
}

/// Whether a scheduled fault names its targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Naming {
    /// It must name them.
    Must,
    /// It may name them. Otherwise its variant chooses them.
    May,
    /// It must not name them, because its variant determines them.
    MustNot,
}

impl fmt::Display for FaultVariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.name())
    }
}

/// The rate and scope of packet loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum LossVariant {
    /// One packet in ten between all nodes, as with a bad cable or an overloaded switch.
    #[serde(rename = "10-percent")]
    All10Percent,
    /// Three packets in ten between all nodes, which makes the network barely usable.
    #[serde(rename = "30-percent")]
    All30Percent,
    /// Three packets in ten from and to the current leader.
    #[serde(rename = "leader-30-percent")]
    Leader30Percent,
}

impl LossVariant {
    /// Every variant.
    pub const ALL: [Self; 3] = [Self::All10Percent, Self::All30Percent, Self::Leader30Percent];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::All10Percent => "10-percent",
            Self::All30Percent => "30-percent",
            Self::Leader30Percent => "leader-30-percent",
        }
    }

    /// The loss rate, in percent.
    #[must_use]
    pub fn percent(self) -> u8 {
        match self {
            Self::All10Percent => 10,
            Self::All30Percent | Self::Leader30Percent => 30,
        }
    }
}

/// The rate error of a drifting clock, in parts per million. It is below the 10% that the bundled lease-based systems
/// tolerate by default, so every claim must still hold.
pub const DRIFT_PPM: u64 = 80_000;
/// The same as a fraction.
pub const DRIFT: f64 = DRIFT_PPM as f64 / 1e6;

/// Which clock drifts, and in which direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DriftVariant {
    /// A random node's clock runs fast.
    OneFast,
    /// The leader's clock runs slow, so its leases last longer than it assumes.
    LeaderSlow,
}

impl DriftVariant {
    /// Every variant.
    pub const ALL: [Self; 2] = [Self::OneFast, Self::LeaderSlow];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OneFast => "one-fast",
            Self::LeaderSlow => "leader-slow",
        }
    }
}

/// Which clock jumps, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ClockVariant {
    /// A random node's clock jumps ahead by half a second.
    OneAhead,
    /// The leader's clock jumps back by half a second. A monotonic clock freezes for that long instead.
    LeaderBack,
    /// A random node's clock alternately jumps ahead and back by a fifth of a second, four times per second.
    OneStrobes,
}

impl ClockVariant {
    /// Every variant.
    pub const ALL: [Self; 3] = [Self::OneAhead, Self::LeaderBack, Self::OneStrobes];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OneAhead => "one-ahead",
            Self::LeaderBack => "leader-back",
            Self::OneStrobes => "one-strobes",
        }
    }
}

/// Which file is corrupted, and how.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileCorruption {
    /// One bit of the leader's log is flipped.
    LeaderBitFlip,
    /// The log of a random node is truncated to zero bytes.
    OneTruncated,
}

impl FileCorruption {
    /// Every variant.
    pub const ALL: [Self; 2] = [Self::LeaderBitFlip, Self::OneTruncated];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::LeaderBitFlip => "leader-bit-flip",
            Self::OneTruncated => "one-truncated",
        }
    }
}

/// Which nodes join and leave.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MembershipVariant {
    /// A spare node joins.
    Join,
    /// A random member leaves.
    Leave,
    /// The leader leaves.
    LeaderLeaves,
    /// A spare node replaces a random member, in one change.
    Replace,
}

impl MembershipVariant {
    /// Every variant.
    pub const ALL: [Self; 4] = [Self::Join, Self::Leave, Self::LeaderLeaves, Self::Replace];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Join => "join",
            Self::Leave => "leave",
            Self::LeaderLeaves => "leader-leaves",
            Self::Replace => "replace",
        }
    }

    /// Whether it leaves at least one member in a cluster of `count` nodes.
    pub(super) fn exists(self, count: usize) -> bool {
        count >= if self == Self::Join { 1 } else { 2 }
    }
}

/// The number of Byzantine nodes. They are the same throughout a run, because a system tolerates a number of them in
/// total, not at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TraitorVariant {
    /// One node.
    One,
    /// The most that are fewer than a third: f of 3f + 1.
    UnderThird,
    /// One more than that, which no protocol without signatures can tolerate.
    Third,
}

impl TraitorVariant {
    /// Every variant.
    pub const ALL: [Self; 3] = [Self::One, Self::UnderThird, Self::Third];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::UnderThird => "under-third",
            Self::Third => "third",
        }
    }

    /// The number of Byzantine nodes in a cluster of `count`.
    #[must_use]
    pub fn liars(self, count: usize) -> usize {
        let under_third = count.saturating_sub(1) / 3;
        match self {
            Self::One => 1,
            Self::UnderThird => under_third,
            Self::Third => under_third + 1,
        }
    }

    /// Whether the cluster has at least two nodes, and the variant is `One` or differs from it.
    pub(super) fn exists(self, count: usize) -> bool {
        count >= 2 && (self == Self::One || self.liars(count) > 1)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json, to_value};

    use super::*;

    #[test]
    fn every_variant_is_stored_by_its_kind_and_name() {
        for variant in FaultKind::ALL.into_iter().flat_map(FaultVariant::all) {
            let stored = json!({"kind": variant.kind().name(), "variant": variant.name()});
            assert_eq!(to_value(variant).unwrap(), stored);
            assert_eq!(from_value::<FaultVariant>(stored).unwrap(), variant);
        }
    }

    #[test]
    fn strict_variants_are_drawn_only_by_name() {
        for kind in [FaultKind::Power, FaultKind::TornWrite] {
            let mut drawn = kind.variants(5);
            drawn.retain(|variant| !variant.must_be_asked_for());
            let names: Vec<&str> = drawn.iter().map(|variant| variant.name()).collect();
            assert_eq!(names, NodeSet::ALL.map(NodeSet::name));
            assert_eq!(FaultVariant::all(kind).last().unwrap().name(), "strict-named");
        }
    }
}
