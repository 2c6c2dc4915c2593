//! Assigns ops to timeline lanes, grouped by node. A client has a lane under each node that it used, so every
//! op appears under the node that received it.

use std::collections::{BTreeMap, BTreeSet};

use splitbrain_check::{Operation, Operations};

/// Which lane each op is on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lanes {
    /// The position on the page of each node that received an op.
    places: BTreeMap<u16, usize>,
    /// The position for ops without a recorded node, which is after all nodes.
    unknown: usize,
    /// Node and client of each lane, in the order of the page.
    lanes: Vec<(usize, u64)>,
    concurrency: u64,
}

impl Lanes {
    /// The lanes of `ops`. Appends to `nodes` any missing node that received an op.
    pub(crate) fn new<'a>(
        history: &Operations,
        ops: impl Iterator<Item = &'a Operation> + Clone,
        concurrency: u64,
        nodes: &mut Vec<String>,
    ) -> Self {
        let asked: BTreeSet<u16> = ops.clone().filter_map(|op| Some(op.node?.0)).collect();
        let mut places = BTreeMap::new();
        for node in asked {
            let Some(name) = history.nodes.get(usize::from(node)) else {
                continue;
            };
            let place = nodes.iter().position(|known| known == name);
            places.insert(node, place.unwrap_or(nodes.len()));
            if place.is_none() {
                nodes.push(name.clone());
            }
        }
        let mut found = Self {
            places,
            unknown: nodes.len(),
            lanes: Vec::new(),
            concurrency,
        };
        let lanes: BTreeSet<_> = ops.map(|op| found.place(op)).collect();
        found.lanes = lanes.into_iter().collect();
        found
    }

    /// The node and the client of an op.
    fn place(&self, op: &Operation) -> (usize, u64) {
        let node = op.node.and_then(|node| self.places.get(&node.0));
        let client = op.process.0.checked_rem(self.concurrency).unwrap_or(op.process.0);
        (node.copied().unwrap_or(self.unknown), client)
    }

    /// The lane of one of the ops.
    pub(crate) fn of(&self, op: &Operation) -> usize {
        let place = self.place(op);
        self.lanes.partition_point(|lane| *lane < place)
    }

    /// The first lane and the number of lanes of the node at this position.
    pub(crate) fn below(&self, node: usize) -> (usize, usize) {
        let first = self.lanes.partition_point(|lane| lane.0 < node);
        let end = self.lanes.partition_point(|lane| lane.0 <= node);
        (first, end - first)
    }

    /// The client of each lane, as a number from 0.
    pub(crate) fn clients(&self) -> Vec<usize> {
        let clients: BTreeSet<u64> = self.lanes.iter().map(|lane| lane.1).collect();
        let clients: Vec<u64> = clients.into_iter().collect();
        let number = |client: u64| clients.partition_point(|other| *other < client);
        self.lanes.iter().map(|lane| number(lane.1)).collect()
    }
}

#[cfg(test)]
mod tests {
    use splitbrain_check::OpKind;
    use splitbrain_checker::history::{Key, NodeName, Outcome, ProcessId};

    use super::*;

    fn op(process: u64, node: Option<u16>) -> Operation {
        Operation {
            process: ProcessId(process),
            key: Key(0),
            kind: OpKind::Read,
            is_local: false,
            outcome: Outcome::Ok,
            invoked_ns: 0,
            completed_ns: None,
            register: None,
            read_mode: None,
            node: node.map(NodeName),
            served_by: None,
            term: None,
            error: None,
        }
    }

    #[test]
    fn each_op_is_under_the_node_that_received_it() {
        let history = Operations {
            nodes: ["n1", "n2", "late"].map(str::to_owned).to_vec(),
            ..Operations::default()
        };
        // Client 0 stays on n2, also as process 3. Client 1 moves from n1 to a node that joined later. Client
        // 2 has no recorded node.
        let ops = [
            op(0, Some(1)),
            op(1, Some(0)),
            op(3, Some(1)),
            op(4, Some(2)),
            op(2, None),
            op(2, Some(9)),
        ];
        let mut nodes = ["n1", "n2", "n3"].map(str::to_owned).to_vec();
        let lanes = Lanes::new(&history, ops.iter(), 3, &mut nodes);
        assert_eq!(nodes, ["n1", "n2", "n3", "late"]);
        let below: Vec<_> = (0..5).map(|node| lanes.below(node)).collect();
        assert_eq!(below, [(0, 1), (1, 1), (2, 0), (2, 1), (3, 1)]);
        assert_eq!(ops.each_ref().map(|op| lanes.of(op)), [1, 0, 1, 2, 3, 3]);
        assert_eq!(lanes.clients(), [1, 0, 1, 2]);
    }
}
