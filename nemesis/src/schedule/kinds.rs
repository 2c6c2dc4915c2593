//! The fault types. Their properties come from their definitions, in [`faults`](crate::faults).

use std::fmt;
use std::str::FromStr;

use serde::{Serialize, Serializer};

use super::custom::CustomFault;
use super::{FaultSpec, Target};
use crate::faults::Disruption;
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
    /// Single threads are stopped in the middle of their work.
    Stall,
    /// A fault from another crate.
    Custom(&'static CustomFault),
}

impl Serialize for FaultKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// The error for a name that no built-in fault has.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a built-in fault; see `splitbrain list faults`")]
pub struct FaultKindError(String);

impl FaultKind {
    /// The built-in fault types.
    pub const ALL: [Self; 28] = [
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
        Self::Stall,
    ];

    /// The type of this name among the `known` ones.
    ///
    /// # Errors
    /// A message that lists them.
    pub fn find(name: &str, known: &[Self]) -> Result<Self, String> {
        let names = || Vec::from_iter(known.iter().map(|kind| kind.name())).join(", ");
        let kind = known.iter().copied().find(|kind| kind.name() == name);
        kind.ok_or_else(|| format!("unknown fault `{name}`; known: {}", names()))
    }

    /// Its name on the command line, in schedules and in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.definition().map_or_else(|custom| custom.name, |it| it.name)
    }

    /// The random stream that generates its faults.
    pub(super) fn stream(self) -> u64 {
        self.definition().map_or_else(CustomFault::stream, |it| it.stream)
    }

    /// What it does, in a line.
    #[must_use]
    pub fn summary(self) -> &'static str {
        self.definition()
            .map_or_else(|custom| custom.summary, |it| it.summary)
    }

    pub(super) fn disruption(self) -> Disruption {
        match self.definition() {
            Ok(definition) => definition.disruption,
            Err(custom) if custom.stops_nodes => Disruption::Stops,
            Err(_) => Disruption::Degrades,
        }
    }

    /// Whether it is a network fault.
    #[must_use]
    pub fn strikes_the_network(self) -> bool {
        self.disruption() == Disruption::Network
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
        !matches!(self.disruption(), Disruption::Network | Disruption::Indirect)
    }

    /// Whether a fault of this type can begin while another of the same type is active. Only a trigger can aim a second
    /// drift at other clocks.
    #[must_use]
    pub fn may_overlap(self, has_trigger: bool) -> bool {
        self == Self::Hold || self == Self::Drift && has_trigger
    }

    /// Whether it restarts its nodes.
    #[must_use]
    pub fn restarts(self) -> bool {
        use FaultKind::{CrashLoop, Kill, Power, Terminate, TornWrite, Upgrade};
        matches!(self, CrashLoop | Kill | Power | Terminate | TornWrite | Upgrade)
    }

    /// Whether one of these values of `--nemesis` names this type, with or without a variant and a scope.
    #[must_use]
    pub fn is_named_in(self, requests: &[String]) -> bool {
        requests
            .iter()
            .any(|it| it.trim().split([':', '@']).next() == Some(self.name()))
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

    /// The host features that it needs in addition to a sandbox. A [variant](FaultSpec::needs) may need fewer.
    #[must_use]
    pub fn needs(self) -> &'static [HostFeature] {
        self.definition()
            .map_or_else(|custom| custom.needs, |it| it.needs)
    }

    /// Its variants that exist for a cluster of `count` nodes.
    #[must_use]
    pub fn variants(self, count: usize) -> Vec<FaultSpec> {
        let of_custom = |custom: &CustomFault| {
            let sets = NodeSet::ALL
                .into_iter()
                .filter(|set| custom.targets.contains(set));
            sets.map(Target::Nodes).collect()
        };
        let targets = self.definition().map_or_else(of_custom, |it| (it.targets)());
        let existing = targets.into_iter().filter(|target| target.exists(count));
        existing.map(|target| FaultSpec::new(self, target)).collect()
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
        Self::ALL
            .into_iter()
            .find(|kind| kind.name() == text)
            .ok_or_else(|| FaultKindError(text.to_owned()))
    }
}
