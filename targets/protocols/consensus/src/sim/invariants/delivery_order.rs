//! Delivery order: within an incarnation, a node applies commands in ascending version order, and none that a
//! restored snapshot already covers (Raft §5.3; ZAB's DSN paper, §III, "total order"). If the protocol allows
//! out-of-order application, no command is applied twice.

use std::collections::BTreeSet;

use super::Violation;
use crate::{NodeId, Terminology, Version};

#[derive(Debug)]
pub(super) struct DeliveryOrder {
    terminology: Terminology,
    in_order: bool,
    /// For each node, the last version applied in this incarnation. With out-of-order application, the
    /// version of the restored snapshot.
    last: Vec<Version>,
    /// For each node, with out-of-order application, the versions applied since that snapshot.
    since: Vec<BTreeSet<Version>>,
}

impl DeliveryOrder {
    pub(super) fn new(nodes: u16, terminology: Terminology, in_order: bool) -> Self {
        Self {
            terminology,
            in_order,
            last: vec![Version(0); nodes.into()],
            since: vec![BTreeSet::new(); nodes.into()],
        }
    }

    /// Resets a crashed node to the empty state.
    pub(super) fn crashed(&mut self, node: NodeId) {
        self.restored(node, Version(0));
    }

    /// Records that a node restored a snapshot.
    pub(super) fn restored(&mut self, node: NodeId, version: Version) {
        let index = usize::from(node.0) - 1;
        self.last[index] = version;
        self.since[index].clear();
    }

    pub(super) fn applied(&mut self, node: NodeId, version: Version) -> Result<(), Violation> {
        let index = usize::from(node.0) - 1;
        let last = self.last[index];
        let is_new = match self.in_order {
            true => {
                self.last[index] = version;
                true
            }
            false => self.since[index].insert(version),
        };
        if version > last && is_new {
            return Ok(());
        }
        let format_position = self.terminology.format_position;
        if !is_new {
            let description = format!("{node} applied the entry at {} twice", format_position(version));
            return Err(Violation {
                invariant: "delivery-order",
                description,
            });
        }
        Err(Violation {
            invariant: "delivery-order",
            description: format!(
                "{node} applied the entry at {} after the entry at {}",
                format_position(version),
                format_position(last)
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::invariants::TERMINOLOGY;

    #[test]
    fn out_of_order_commands_are_detected_within_an_incarnation() {
        let mut invariant = DeliveryOrder::new(2, TERMINOLOGY, true);
        let node = NodeId(2);
        assert!(invariant.applied(node, Version(3)).is_ok());
        assert!(invariant.applied(node, Version(7)).is_ok());
        assert!(invariant.applied(node, Version(5)).is_err());
        invariant.crashed(node);
        assert!(invariant.applied(node, Version(1)).is_ok());
        invariant.restored(node, Version(4));
        assert!(invariant.applied(node, Version(4)).is_err());
    }
    #[test]
    fn unordered_commands_are_applied_at_most_once() {
        let mut invariant = DeliveryOrder::new(1, TERMINOLOGY, false);
        let node = NodeId(1);
        invariant.restored(node, Version(2));
        assert!(invariant.applied(node, Version(5)).is_ok());
        assert!(invariant.applied(node, Version(3)).is_ok());
        assert!(invariant.applied(node, Version(5)).is_err());
        assert!(invariant.applied(node, Version(2)).is_err());
    }
}
