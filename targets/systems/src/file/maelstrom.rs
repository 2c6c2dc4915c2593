//! The `[maelstrom]` table: the options of `maelstrom test` that have no counterpart in `run`.

use serde::{Deserialize, Serialize};

/// How a program that was written for Maelstrom is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, default)]
pub struct Maelstrom {
    /// The number in the name of the first node: 0 or 1.
    pub first_node: u16,
    /// Whether the program runs in the data directory of its node.
    pub run_in_data_dir: bool,
    /// The neighbors that the `topology` message suggests.
    pub topology: Topology,
    /// The mean latency of messages that involve no client.
    pub latency_ms: u32,
    /// The distribution of that latency.
    pub latency_dist: LatencyDistribution,
    /// The maximum number of micro-operations in a transaction.
    pub max_txn_length: u16,
}

impl Default for Maelstrom {
    fn default() -> Self {
        Self {
            first_node: 1,
            run_in_data_dir: false,
            topology: Topology::Grid,
            latency_ms: 0,
            latency_dist: LatencyDistribution::Constant,
            max_txn_length: 4,
        }
    }
}

/// The distribution of message latencies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LatencyDistribution {
    /// Always the mean.
    Constant,
    /// Uniform between zero and twice the mean.
    Uniform,
    /// Exponential.
    Exponential,
}

/// Which nodes are neighbors.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Topology {
    /// The smallest square that has room for all nodes, filled row by row.
    Grid,
    /// A single row.
    Line,
    /// A binary tree, filled level by level.
    #[serde(alias = "tree")]
    Tree2,
    /// A tree with three children per node.
    Tree3,
    /// A tree with four children per node.
    Tree4,
    /// Every node is a neighbor of every other.
    Total,
}

impl Topology {
    /// The neighbors of `node` among `count` nodes, which are numbered from 0.
    #[must_use]
    pub fn neighbors(self, node: usize, count: usize) -> Vec<usize> {
        let side = (1..=count).find(|side| side * side >= count).unwrap_or(1);
        let is_neighbor = |other: &usize| {
            let (low, high) = (node.min(*other), node.max(*other));
            match self {
                _ if low == high => false,
                Self::Grid => high - low == side || (high - low == 1 && high % side != 0),
                Self::Line => high - low == 1,
                Self::Tree2 => (high - 1) / 2 == low,
                Self::Tree3 => (high - 1) / 3 == low,
                Self::Tree4 => (high - 1) / 4 == low,
                Self::Total => true,
            }
        };
        (0..count).filter(is_neighbor).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topologies_have_their_shapes() {
        let all = |topology: Topology, count| {
            format!(
                "{:?}",
                (0..count)
                    .map(|node| topology.neighbors(node, count))
                    .collect::<Vec<_>>()
            )
        };
        assert_eq!(all(Topology::Grid, 5), "[[1, 3], [0, 2, 4], [1], [0, 4], [1, 3]]");
        assert_eq!(all(Topology::Grid, 1), "[[]]");
        assert_eq!(all(Topology::Line, 3), "[[1], [0, 2], [1]]");
        assert_eq!(all(Topology::Tree3, 5), "[[1, 2, 3], [0, 4], [0], [0], [1]]");
        assert_eq!(all(Topology::Total, 3), "[[1, 2], [0, 2], [0, 1]]");
    }
}
