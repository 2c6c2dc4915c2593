//! Key placement and quorum sizes.

use splitbrain_consensus::NodeId;

/// N, R and W.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quorums {
    /// The number of replicas per key.
    pub n: usize,
    /// The number of responses that the query phase of a read or write needs.
    pub r: usize,
    /// The number of replicas that must make a write durable before it is acknowledged.
    pub w: usize,
}

/// An impossible quorum configuration.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum QuorumError {
    /// More replicas than nodes.
    #[error("a key cannot have n={n} replicas on {nodes} nodes; choose a smaller n, or more nodes")]
    TooManyReplicas {
        /// N.
        n: usize,
        /// The number of nodes.
        nodes: usize,
    },
    /// A quorum is larger than the number of replicas.
    #[error(
        "{name}={needed} replicas cannot respond when a key has only n={n}; choose a smaller {name}, or a \
         greater n"
    )]
    QuorumTooLarge {
        /// `r` or `w`.
        name: &'static str,
        /// R or W.
        needed: usize,
        /// N.
        n: usize,
    },
    /// Hinted handoff is enabled, but every node is a replica of every key.
    #[error("hinted hand-off needs nodes that do not hold the key, and here all {0} do; choose a smaller n")]
    NoFallbackNodes(usize),
}

impl Quorums {
    /// Whether every read quorum intersects every write quorum.
    #[must_use]
    pub fn overlap(self) -> bool {
        self.r + self.w > self.n
    }

    /// How many of `nodes` nodes must be available for every key to have `needed` available replicas.
    #[must_use]
    pub fn nodes_for(self, needed: usize, nodes: usize) -> usize {
        nodes - (self.n - needed)
    }
}

/// The ring of nodes. A key's replicas are the N consecutive nodes from its position.
#[derive(Clone, Debug)]
pub(crate) struct Ring {
    nodes: Vec<NodeId>,
    replicas: usize,
}

impl Ring {
    pub(crate) fn new(mut nodes: Vec<NodeId>, replicas: usize) -> Self {
        nodes.sort_unstable();
        assert!(
            (1..=nodes.len()).contains(&replicas),
            "a key lives on some of the nodes"
        );
        Self { nodes, replicas }
    }

    pub(crate) fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// The preference list of `key`: all nodes in ring order, starting with its replicas.
    fn preference_list(&self, key: u64) -> impl Iterator<Item = NodeId> + '_ {
        let place = (key % self.nodes.len() as u64) as usize;
        self.nodes
            .iter()
            .cycle()
            .skip(place)
            .take(self.nodes.len())
            .copied()
    }

    /// The nodes that hold `key`.
    pub(crate) fn replicas(&self, key: u64) -> Vec<NodeId> {
        self.preference_list(key).take(self.replicas).collect()
    }

    /// The nodes that are not replicas of `key`, in the order in which they serve as fallbacks.
    pub(crate) fn others(&self, key: u64) -> Vec<NodeId> {
        self.preference_list(key).skip(self.replicas).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_spread_and_each_has_its_replicas() {
        let ids = |ids: &[u16]| ids.iter().copied().map(NodeId).collect::<Vec<_>>();
        let ring = Ring::new(ids(&[4, 2, 1, 3, 5]), 3);
        assert_eq!(
            (ring.replicas(0), ring.others(0)),
            (ids(&[1, 2, 3]), ids(&[4, 5]))
        );
        assert_eq!(
            (ring.replicas(9), ring.others(9)),
            (ids(&[5, 1, 2]), ids(&[3, 4]))
        );
    }

    #[test]
    fn nodes_needed_to_serve_every_key() {
        let quorums = Quorums { n: 3, r: 2, w: 3 };
        assert_eq!([2, 3].map(|needed| quorums.nodes_for(needed, 5)), [4, 5]);
    }
}
