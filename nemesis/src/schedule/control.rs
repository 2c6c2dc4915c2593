//! The variants of the faults `hold`, `action` and `upgrade`.

/// The variant of `action` that stands for any action of the system.
pub const ANY_ACTION: &str = "any";

/// Which messages are held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HoldVariant {
    /// Those in one direction of one connection.
    Connection,
    /// Those from one node to another.
    Link,
    /// Those from a node.
    FromOne,
    /// Those to a node.
    ToOne,
    /// Those from and to a node.
    One,
    /// Those from the leader.
    FromLeader,
    /// Those to the leader.
    ToLeader,
    /// Those from and to the leader.
    Leader,
}

impl HoldVariant {
    /// Every variant.
    pub const ALL: [Self; 8] = [
        Self::Connection,
        Self::Link,
        Self::FromOne,
        Self::ToOne,
        Self::One,
        Self::FromLeader,
        Self::ToLeader,
        Self::Leader,
    ];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        [
            "connection",
            "link",
            "from-one",
            "to-one",
            "one",
            "from-leader",
            "to-leader",
            "leader",
        ][self as usize]
    }

    pub(crate) fn is_of_one_link(self) -> bool {
        matches!(self, Self::Connection | Self::Link)
    }

    /// Whether it holds what its nodes send, and what they receive.
    pub(crate) fn directions(self) -> (bool, bool) {
        (
            !matches!(self, Self::ToOne | Self::ToLeader),
            !matches!(self, Self::FromOne | Self::FromLeader),
        )
    }
}

/// The direction in which nodes change their version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum UpgradeVariant {
    /// The next node is upgraded.
    Forward,
    /// Nodes are upgraded in turn, and then downgraded in turn. A named node changes to the version that it does not
    /// run.
    RoundTrip,
}

impl UpgradeVariant {
    /// Every variant.
    pub const ALL: [Self; 2] = [Self::Forward, Self::RoundTrip];

    /// Its name in schedules and reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["forward", "round-trip"][self as usize]
    }
}
