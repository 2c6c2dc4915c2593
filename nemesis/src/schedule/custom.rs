//! Faults that other crates define.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use crate::faults::{Aim, Fault};
use crate::host_feature::HostFeature;
use crate::node::NodeSet;

/// A fault type that another crate defines. Its variants are the sets of nodes that it can target.
#[derive(Clone, Copy)]
pub struct CustomFault {
    /// Its name on the command line, in schedules and in reports.
    pub name: &'static str,
    /// What it does, in a line.
    pub summary: &'static str,
    /// The sets of nodes that generated schedules can target. With [`NodeSet::One`], a schedule file may also name
    /// nodes.
    pub targets: &'static [NodeSet],
    /// Whether its targets serve nothing while it is active. Schedules then leave a quorum to other faults, and a fault at the leader
    /// must cause a failover.
    pub stops_nodes: bool,
    /// Whether it skews clocks. Claims that rely on clocks are then not checked.
    pub skews_clocks: bool,
    /// The host features that it needs.
    pub needs: &'static [HostFeature],
    /// Creates one fault. The [`Aim`] selects its nodes when it starts.
    pub build: fn(Aim) -> Box<dyn Fault>,
}

impl CustomFault {
    /// Its random stream: the FNV-1a hash of its name, above the streams of the built-in faults.
    pub(super) fn stream(&self) -> u64 {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        self.name.bytes().fold(0xcbf2_9ce4_8422_2325, step) | 1 << 63
    }
}

impl fmt::Debug for CustomFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for CustomFault {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for CustomFault {}

impl PartialOrd for CustomFault {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for CustomFault {
    fn cmp(&self, other: &Self) -> Ordering {
        self.name.cmp(other.name)
    }
}

impl Hash for CustomFault {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
