//! Delivery order: within an incarnation, a node applies commands in ascending version order, and none that a
//! restored snapshot already covers (Raft §5.3; ZAB's DSN paper, §III, "total order"). If the protocol allows
//! out-of-order application, no command is applied twice.

use std::collections::BTreeSet;

use super::Broken;
use crate::{NodeId, Version, Words};

#[derive(Debug)]
pub(super) struct DeliveryOrder {
    words: Words,
    in_order: bool,
    /// For each node, the last version applied in this incarnation. With out-of-order application, the
    /// version of the restored snapshot.
    last: Vec<Version>,
    /// For each node, with out-of-order application, the versions applied since that snapshot.
    since: Vec<BTreeSet<Version>>,
}

impl DeliveryOrder {
    pub(super) fn new(nodes: u16, words: Words, in_order: bool) -> Self {
        Self {
            words,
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
        let place = usize::from(node.0) - 1;
        self.last[place] = version;
        self.since[place].clear();
    }

    pub(super) fn applied(&mut self, node: NodeId, version: Version) -> Result<(), Broken> {
        let place = usize::from(node.0) - 1;
        let last = self.last[place];
        let is_new = match self.in_order {
            true => {
                self.last[place] = version;
                true
            }
            false => self.since[place].insert(version),
        };
        if version > last && is_new {
            return Ok(());
        }
        let place = self.words.place;
        if !is_new {
            let what = format!("{node} applied the entry at {} twice", place(version));
            return Err(Broken {
                invariant: "delivery-order",
                what,
            });
        }
        Err(Broken {
            invariant: "delivery-order",
            what: format!(
                "{node} applied the entry at {} after the entry at {}",
                place(version),
                place(last)
            ),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim::invariants::WORDS;

    #[test]
    fn out_of_order_commands_are_detected_within_an_incarnation() {
        let mut invariant = DeliveryOrder::new(2, WORDS, true);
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
        let mut invariant = DeliveryOrder::new(1, WORDS, false);
        let node = NodeId(1);
        invariant.restored(node, Version(2));
        assert!(invariant.applied(node, Version(5)).is_ok());
        assert!(invariant.applied(node, Version(3)).is_ok());
        assert!(invariant.applied(node, Version(5)).is_err());
        assert!(invariant.applied(node, Version(2)).is_err());
    }
}
