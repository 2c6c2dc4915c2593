//! The versions of a register.

use std::fmt;

use serde::{Deserialize, Serialize};
use splitbrain_consensus::{Incarnation, NodeId, Version};

/// A version. The greater one belongs to the later write, and no two writes to a key share one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Stamp {
    /// Greater than the counter of every write that returned before this one began.
    pub counter: u64,
    /// The coordinator, which breaks ties between equal counters.
    pub node: NodeId,
    /// The coordinator's incarnation, because a restarted node does not know which counters it has used.
    pub life: Incarnation,
}

/// Clients see a version as one integer, whose low digits are the node and its incarnation: 60030001 is counter 6, node
/// 3, incarnation 1.
const INCARNATIONS: u64 = 10_000;
const NODES: u64 = 1_000;

impl Stamp {
    /// The version that clients see. It preserves the order of stamps.
    #[must_use]
    pub fn version(self) -> Version {
        let writer = u64::from(self.node.0) * INCARNATIONS + self.life.0;
        Version(self.counter * NODES * INCARNATIONS + writer)
    }

    /// Whether this node ID and incarnation fit in that integer.
    pub(crate) fn fits_in_version(node: NodeId, life: Incarnation) -> bool {
        u64::from(node.0) < NODES && life.0 < INCARNATIONS
    }
}

/// Formats as `6@n3`, or `6@n3.2` in the node's second incarnation.
impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.counter, self.node)?;
        match self.life.0 {
            0 | 1 => Ok(()),
            life => write!(f, ".{life}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stamps() -> impl Strategy<Value = Stamp> {
        (0..1_u64 << 40, 1..1_000_u16, 1..10_000_u64).prop_map(|(counter, node, life)| Stamp {
            counter,
            node: NodeId(node),
            life: Incarnation(life),
        })
    }

    proptest! {
        #![proptest_config(splitbrain_stage::simulation::seeded(256))]

        #[test]
        fn versions_are_ordered_as_stamps_are(a in stamps(), b in stamps(), counter: bool, node: bool) {
            // Random stamps rarely share a field, so force some to be equal.
            let b = Stamp {
                counter: if counter { a.counter } else { b.counter },
                node: if node { a.node } else { b.node },
                ..b
            };
            prop_assert!(Stamp::fits_in_version(a.node, a.life));
            prop_assert_eq!(a.version().cmp(&b.version()), a.cmp(&b));
        }
    }

    #[test]
    fn a_version_can_be_read() {
        let stamp = Stamp {
            counter: 6,
            node: NodeId(3),
            life: Incarnation(1),
        };
        assert_eq!(
            (stamp.version(), stamp.to_string().as_str()),
            (Version(60_030_001), "6@n3")
        );
    }
}
