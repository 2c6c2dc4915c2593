//! The variants of faults that impair links.

use serde::{Deserialize, Serialize};

/// The links that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinksVariant {
    /// All links between nodes.
    AllLinks,
    /// The links of the current leader.
    LeaderLinks,
}

impl LinksVariant {
    /// Every variant.
    pub const ALL: [Self; 2] = [Self::AllLinks, Self::LeaderLinks];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::AllLinks => "all-links",
            Self::LeaderLinks => "leader-links",
        }
    }
}

/// The size and scope of a delay. Delays are one-way, so a round trip grows by twice as much.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DelayVariant {
    /// All packets between nodes, by 40 to 60 ms.
    AllLinks,
    /// All packets between nodes, by a Pareto distribution of shape 2 from 5 ms, capped at 500 ms.
    HeavyTail,
    /// The packets from and to the current leader, by 80 to 120 ms.
    LeaderLinks,
}

impl DelayVariant {
    /// Every variant.
    pub const ALL: [Self; 3] = [Self::AllLinks, Self::HeavyTail, Self::LeaderLinks];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::AllLinks => "all-links",
            Self::HeavyTail => "heavy-tail",
            Self::LeaderLinks => "leader-links",
        }
    }
}
