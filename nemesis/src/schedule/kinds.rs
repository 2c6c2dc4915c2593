//! The fault types, with their names, host requirements and variants.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::control::{ANY_ACTION, HoldVariant, UpgradeVariant};
use super::corruption;
use super::custom::CustomFault;
use super::links::{DelayVariant, LinksVariant};
use super::variants::{
    ClockVariant, DriftVariant, FaultVariant, FileCorruption, LossVariant, MembershipVariant, TraitorVariant,
};
use crate::grudge::{CutShape, PartitionShape};
use crate::host_feature::HostFeature;
use crate::node::NodeSet;

/// A fault type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultKind {
    /// Nodes drop packets from other nodes.
    Partition,
    /// Processes are killed with SIGKILL, and restarted.
    Kill,
    /// Processes are paused with SIGSTOP, and resumed.
    Pause,
    /// A fraction of the packets between nodes is dropped.
    Loss,
    /// Clocks run too fast or too slow, within the drift that lease-based protocols must tolerate.
    Drift,
    /// Clocks jump.
    Clock,
    /// Irregular, flapping or resetting partitions, and partitions between clients and nodes.
    Cut,
    /// Packets between nodes are delayed.
    Delay,
    /// Packets between nodes are reordered.
    Reorder,
    /// Packets between nodes are duplicated.
    Duplicate,
    /// Packets between nodes have a bit flipped.
    Corrupt,
    /// The bandwidth between nodes is limited.
    Slow,
    /// Processes are terminated with SIGTERM, and restarted.
    Terminate,
    /// Processes are killed repeatedly, soon after each start.
    CrashLoop,
    /// Processes get a fifth of the CPU time.
    SlowCpu,
    /// Processes cannot allocate more memory.
    Memory,
    /// A power failure: processes are killed, and unsynced data is lost.
    Power,
    /// A power failure in which part of the unsynced data survives.
    TornWrite,
    /// Disks reject writes that need more space.
    DiskFull,
    /// Disks fail with I/O errors.
    DiskError,
    /// Disks are slow to sync.
    SlowDisk,
    /// Processes are killed, and restarted with a corrupted file.
    CorruptFile,
    /// Nodes join and leave the cluster.
    Membership,
    /// Byzantine nodes send conflicting messages to their peers.
    Traitor,
    /// Messages between nodes are held, and delivered later.
    Hold,
    /// The system performs an administrative action.
    Action,
    /// A node is restarted with another version.
    Upgrade,
    /// A fault from another crate.
    Custom(&'static CustomFault),
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for FaultKind {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?
            .parse()
            .map_err(de::Error::custom)
    }
}

/// The error for an unknown fault name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown fault `{0}`; known: {known}", known = known())]
pub struct FaultKindError(String);

fn known() -> String {
    let names: Vec<&str> = FaultKind::all().into_iter().map(FaultKind::name).collect();
    names.join(", ")
}

impl FaultKind {
    /// The built-in fault types.
    pub const ALL: [Self; 27] = [
        Self::Partition,
        Self::Kill,
        Self::Pause,
        Self::Loss,
        Self::Drift,
        Self::Clock,
        Self::Cut,
        Self::Delay,
        Self::Reorder,
        Self::Duplicate,
        Self::Corrupt,
        Self::Slow,
        Self::Terminate,
        Self::CrashLoop,
        Self::SlowCpu,
        Self::Memory,
        Self::Power,
        Self::TornWrite,
        Self::DiskFull,
        Self::DiskError,
        Self::SlowDisk,
        Self::CorruptFile,
        Self::Membership,
        Self::Traitor,
        Self::Hold,
        Self::Action,
        Self::Upgrade,
    ];

    /// The built-in fault types, and those that have been [installed](CustomFault::install).
    #[must_use]
    pub fn all() -> Vec<Self> {
        let custom = CustomFault::installed().iter().copied().map(Self::Custom);
        Self::ALL.into_iter().chain(custom).collect()
    }

    /// Its name on the command line, in schedules and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Partition => "partition",
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Loss => "loss",
            Self::Drift => "drift",
            Self::Clock => "clock",
            Self::Cut => "cut",
            Self::Delay => "delay",
            Self::Reorder => "reorder",
            Self::Duplicate => "duplicate",
            Self::Corrupt => "corrupt",
            Self::Slow => "slow",
            Self::Terminate => "terminate",
            Self::CrashLoop => "crash-loop",
            Self::SlowCpu => "slow-cpu",
            Self::Memory => "memory",
            Self::Power => "power",
            Self::TornWrite => "torn-write",
            Self::DiskFull => "disk-full",
            Self::DiskError => "disk-error",
            Self::SlowDisk => "slow-disk",
            Self::CorruptFile => "corrupt-file",
            Self::Membership => "membership",
            Self::Traitor => "traitor",
            Self::Hold => "hold",
            Self::Action => "action",
            Self::Upgrade => "upgrade",
            Self::Custom(fault) => fault.name,
        }
    }

    /// The random stream that generates its faults. Do not renumber these, because that changes the meaning of every
    /// seed.
    pub(super) fn stream(self) -> u64 {
        match self {
            Self::Partition => 0,
            Self::Kill => 1,
            Self::Pause => 2,
            Self::Loss => 3,
            Self::Drift => 4,
            Self::Clock => 5,
            Self::Terminate => 16,
            Self::CrashLoop => 17,
            Self::SlowCpu => 18,
            Self::Memory => 31,
            Self::Power => 19,
            Self::Cut => 20,
            Self::Delay => 21,
            Self::Reorder => 22,
            Self::Duplicate => 23,
            Self::Corrupt => 24,
            Self::Slow => 25,
            Self::TornWrite => 26,
            Self::DiskFull => 27,
            Self::DiskError => 28,
            Self::SlowDisk => 29,
            Self::CorruptFile => 30,
            Self::Membership => 32,
            Self::Traitor => 33,
            Self::Hold => 34,
            Self::Action => 35,
            Self::Upgrade => 36,
            Self::Custom(fault) => fault.stream(),
        }
    }

    /// What it does, in a line.
    #[must_use]
    pub fn summary(self) -> &'static str {
        match self {
            Self::Partition => "network partition: nodes drop packets from other nodes",
            Self::Kill => "processes are killed with SIGKILL, then restarted",
            Self::Pause => "processes are paused with SIGSTOP, then resumed",
            Self::Loss => "packet loss between nodes",
            Self::Drift => "clocks run 8 % too fast or too slow, which lease reads must tolerate",
            Self::Clock => "clock skew: clocks jump ahead, stop, or alternate between the two",
            Self::Cut => {
                "nodes or clients are disconnected: a third of the nodes, random links, flapping links, connection resets"
            }
            Self::Delay => "packets between nodes are delayed, but stay in order",
            Self::Reorder => "one in four packets between nodes is delayed and arrives out of order",
            Self::Duplicate => "one in four packets between nodes is duplicated",
            Self::Corrupt => "a bit is flipped in one in ten packets between nodes, which checksums detect",
            Self::Slow => "bandwidth from each node to the others is limited to 1 Mbit/s",
            Self::Terminate => "processes get SIGTERM, are killed if they do not exit, and are restarted",
            Self::CrashLoop => "processes are killed with SIGKILL repeatedly, soon after each restart",
            Self::Power => "power failure: processes are killed with SIGKILL, and all unsynced data is lost",
            Self::TornWrite => "power failure in which a random subset of the unsynced sectors survives",
            Self::DiskFull => "disks are full: writes that extend a file fail with ENOSPC",
            Self::DiskError => "disks fail: reads, writes and syncs fail with EIO",
            Self::SlowDisk => "each sync takes 100 ms longer",
            Self::CorruptFile => {
                "a process is killed and restarted with a corrupted log, and must exit; under minority-*, it may keep running"
            }
            Self::Membership => {
                "membership changes: a spare node joins, a member leaves, or a spare replaces a member"
            }
            Self::Traitor => "Byzantine nodes send conflicting messages to their peers",
            Self::Hold => "messages between nodes are held, and arrive in order when the fault ends",
            Self::Action => {
                "an administrative action of the system, such as a compaction; the variant is its name"
            }
            Self::Upgrade => "nodes are restarted in turn with the version that --upgrade-to selects",
            Self::Custom(fault) => fault.summary,
            Self::Memory => "processes cannot allocate more memory",
            Self::SlowCpu => {
                "processes get 20 % of the CPU time: they are paused and resumed several times a second"
            }
        }
    }

    /// Whether it is a network fault.
    #[must_use]
    pub fn strikes_the_network(self) -> bool {
        matches!(
            self,
            Self::Partition
                | Self::Loss
                | Self::Cut
                | Self::Delay
                | Self::Reorder
                | Self::Duplicate
                | Self::Corrupt
                | Self::Slow
                | Self::Hold
        )
    }

    /// Whether some of its variants partition nodes from each other: see
    /// [`ScheduledFault::grudge`](super::ScheduledFault::grudge).
    #[must_use]
    pub fn parts_nodes(self) -> bool {
        matches!(self, Self::Partition | Self::Cut)
    }

    /// Whether it is one of the first six types, whose faults are never dropped or reduced in favor of a later type.
    pub(super) fn is_of_old(self) -> bool {
        self.stream() < 6
    }

    /// Whether it needs a running process when it starts.
    pub(super) fn needs_a_process(self) -> bool {
        !self.strikes_the_network()
            && !matches!(
                self,
                Self::SlowDisk | Self::Membership | Self::Traitor | Self::Action
            )
    }

    /// Whether a fault of this type can begin while another of the same type is active. Only a trigger can aim a second
    /// drift at other clocks.
    #[must_use]
    pub fn may_overlap(self, has_trigger: bool) -> bool {
        self == Self::Hold || self == Self::Drift && has_trigger
    }

    /// Whether it skews the clocks of nodes.
    #[must_use]
    pub fn strikes_clocks(self) -> bool {
        matches!(self, Self::Drift | Self::Clock) || matches!(self, Self::Custom(fault) if fault.skews_clocks)
    }

    /// The number of spare nodes that it needs, which are not initial members.
    #[must_use]
    pub fn spares(self) -> usize {
        usize::from(self == Self::Membership)
    }

    /// The host features that it needs in addition to a sandbox. A [variant](FaultVariant::needs) may need fewer.
    #[must_use]
    pub fn needs(self) -> &'static [HostFeature] {
        match self {
            Self::Custom(fault) => fault.needs,
            Self::Partition => &[HostFeature::Cuts],
            Self::Loss => &[HostFeature::Losses],
            Self::Cut => &[HostFeature::Cuts, HostFeature::Resets],
            Self::Delay | Self::Reorder | Self::Duplicate | Self::Corrupt | Self::Hold => {
                &[HostFeature::Queues]
            }
            Self::Slow => &[HostFeature::Rates],
            Self::Kill | Self::Pause | Self::Drift | Self::Clock => &[],
            Self::Terminate
            | Self::CrashLoop
            | Self::SlowCpu
            | Self::Memory
            | Self::Membership
            | Self::Traitor
            | Self::Action
            | Self::Upgrade => &[],
            Self::Power | Self::TornWrite => &[HostFeature::Disks],
            Self::DiskFull | Self::DiskError | Self::SlowDisk | Self::CorruptFile => &[HostFeature::Disks],
        }
    }

    /// Its variants that exist for a cluster of `count` nodes.
    #[must_use]
    pub fn variants(self, count: usize) -> Vec<FaultVariant> {
        let shapes = PartitionShape::ALL
            .into_iter()
            .filter(|shape| shape.exists(count));
        let sets = NodeSet::ALL.into_iter().filter(|set| set.exists(count));
        match self {
            Self::Custom(fault) => {
                let targets = sets.filter(|set| fault.targets.contains(set));
                targets.map(|set| FaultVariant::Custom(fault, set)).collect()
            }
            Self::Partition => shapes.map(FaultVariant::Partition).collect(),
            Self::Kill => sets.map(FaultVariant::Kill).collect(),
            Self::Pause => sets.map(FaultVariant::Pause).collect(),
            Self::Loss => {
                let variants = LossVariant::ALL.into_iter();
                variants.filter(|_| count >= 2).map(FaultVariant::Loss).collect()
            }
            Self::Drift if count > 0 => DriftVariant::ALL.map(FaultVariant::Drift).into(),
            Self::Clock if count > 0 => ClockVariant::ALL.map(FaultVariant::Clock).into(),
            Self::Drift | Self::Clock => Vec::new(),
            Self::Cut => {
                let shapes = CutShape::ALL.into_iter().filter(|shape| shape.exists(count));
                shapes.map(FaultVariant::Cut).collect()
            }
            Self::Delay | Self::Reorder | Self::Duplicate | Self::Corrupt | Self::Slow | Self::Hold
                if count < 2 =>
            {
                Vec::new()
            }
            Self::Delay => DelayVariant::ALL.map(FaultVariant::Delay).into(),
            Self::Reorder => LinksVariant::ALL.map(FaultVariant::Reorder).into(),
            Self::Duplicate => LinksVariant::ALL.map(FaultVariant::Duplicate).into(),
            Self::Corrupt => LinksVariant::ALL.map(FaultVariant::Corrupt).into(),
            Self::Slow => LinksVariant::ALL.map(FaultVariant::Slow).into(),
            Self::Hold => HoldVariant::ALL.map(FaultVariant::Hold).into(),
            Self::Action | Self::Upgrade if count == 0 => Vec::new(),
            Self::Action => vec![FaultVariant::Action(ANY_ACTION)],
            Self::Upgrade => UpgradeVariant::ALL.map(FaultVariant::Upgrade).into(),
            Self::Terminate => sets.map(FaultVariant::Terminate).collect(),
            Self::CrashLoop => few(count).map(FaultVariant::CrashLoop).collect(),
            Self::SlowCpu => few(count).map(FaultVariant::SlowCpu).collect(),
            Self::Memory => some(count).map(FaultVariant::Memory).collect(),
            Self::Power => {
                let strict = sets.clone().map(FaultVariant::StrictPower);
                sets.map(FaultVariant::Power).chain(strict).collect()
            }
            Self::TornWrite => {
                let strict = sets.clone().map(FaultVariant::StrictTornWrite);
                sets.map(FaultVariant::TornWrite).chain(strict).collect()
            }
            Self::DiskFull => some(count).map(FaultVariant::DiskFull).collect(),
            Self::DiskError => some(count).map(FaultVariant::DiskError).collect(),
            Self::SlowDisk => sets.map(FaultVariant::SlowDisk).collect(),
            Self::CorruptFile if count > 0 => {
                let of_minority = corruption::variants().filter(|variant| variant.exists(count));
                let of_log = FileCorruption::ALL.map(FaultVariant::CorruptFile);
                of_log.into_iter().chain(of_minority).collect()
            }
            Self::CorruptFile => Vec::new(),
            Self::Membership => {
                let variants = MembershipVariant::ALL.into_iter();
                let exist = variants.filter(|variant| variant.exists(count));
                exist.map(FaultVariant::Membership).collect()
            }
            Self::Traitor => {
                let variants = TraitorVariant::ALL.into_iter();
                let exist = variants.filter(|variant| variant.exists(count));
                exist.map(FaultVariant::Traitor).collect()
            }
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for FaultKind {
    type Err = FaultKindError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::all()
            .into_iter()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| FaultKindError(text.to_owned()))
    }
}

/// The node sets for faults that stop processes and must leave a majority.
fn some(count: usize) -> impl Iterator<Item = NodeSet> {
    let sets = [NodeSet::One, NodeSet::Minority, NodeSet::Primaries];
    sets.into_iter().filter(move |set| set.exists(count))
}

/// The node sets for faults that rarely affect many nodes at once, or would leave none to serve.
fn few(count: usize) -> impl Iterator<Item = NodeSet> {
    let sets = [NodeSet::One, NodeSet::Primaries];
    sets.into_iter().filter(move |set| set.exists(count))
}
