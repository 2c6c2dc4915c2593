//! The variants of faults that change packet loss, clocks, files, the membership or the honesty of nodes.

use serde::{Deserialize, Serialize};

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
    /// The leader's clock almost stops. No generated schedule has it, because it exceeds every bound on clock drift.
    LeaderStalls,
}

impl ClockVariant {
    /// The variants that schedules are generated with.
    pub const ALL: [Self; 3] = [Self::OneAhead, Self::LeaderBack, Self::OneStrobes];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::OneAhead => "one-ahead",
            Self::LeaderBack => "leader-back",
            Self::OneStrobes => "one-strobes",
            Self::LeaderStalls => "leader-stalls",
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
    pub(crate) fn exists(self, count: usize) -> bool {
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
    pub(crate) fn exists(self, count: usize) -> bool {
        count >= 2 && (self == Self::One || self.liars(count) > 1)
    }
}
